#include "replication/app/fence_command.hh"

#include <fmt/format.h>

#include <csignal>
#include <string_view>

#include "replication/pool/os.hh"
#include "store/base/subprocess.hh"

namespace vxs::replication {

Result<void> run_fence_command(std::string command, const std::string& host,
                               std::chrono::milliseconds timeout) {
  constexpr std::string_view kPlaceholder = "{host}";
  for (std::size_t pos = 0; (pos = command.find(kPlaceholder, pos)) != std::string::npos;) {
    command.replace(pos, kPlaceholder.size(), host);
    pos += host.size();
  }
  // If SIGCHLD were ignored, a failed command would appear to have succeeded.
  std::signal(SIGCHLD, SIG_DFL);
  auto shell = Subprocess::start({.arguments = {"/bin/sh", "-c", command},
                                  .parent_death_signal = SIGKILL,
                                  .new_session = true,
                                  .exec_failure_prefix = kExecFailurePrefix});
  if (!shell) return rejected("cannot run the fence command: " + shell.error().text());
  const auto status = shell->wait_for(timeout);
  if (status == 0) return {};
  if (status)
    return rejected(fmt::format("the fence command exited with status {}", shell_status(*status)));
  // The ID of the group cannot be reused until the shell has been reaped.
  (void)::kill(-shell->pid(), SIGKILL);
  return rejected(fmt::format("the fence command timed out after {} ms", timeout.count()));
}

}  // namespace vxs::replication
