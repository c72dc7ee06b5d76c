#include "replication/app/fence_command.hh"

#include <fmt/format.h>

#include <csignal>
#include <string_view>
#include <utility>

#include "daemon/logging/spdlog.hh"
#include "replication/app/os.hh"

namespace vxs::replication {

Result<FenceCommand> FenceCommand::start(std::string command, const std::string& host,
                                         Time timeout) {
  constexpr std::string_view kPlaceholder = "{host}";
  for (std::size_t pos = 0; (pos = command.find(kPlaceholder, pos)) != std::string::npos;) {
    command.replace(pos, kPlaceholder.size(), host);
    pos += host.size();
  }
  spdlog::warn("running fence command: {}", command);
  auto shell = Subprocess::start({.arguments = {"/bin/sh", "-c", command},
                                  .parent_death_signal = SIGKILL,
                                  .new_session = true,
                                  .exec_failure_prefix = kExecFailurePrefix});
  if (!shell) return io_error(fmt::format("cannot fence {}: {}", host, shell.error().message));
  return FenceCommand(*std::move(shell), host, timeout);
}

FenceCommand::FenceCommand(Subprocess shell, std::string host, Time timeout)
    : shell_(std::move(shell)), host_(std::move(host)), started_at_(now()), timeout_(timeout) {}

FenceCommand::~FenceCommand() {
  // The ID of the group cannot be reused until the shell has been reaped.
  if (shell_.pid() > 0 && !has_exited_) (void)::kill(-shell_.pid(), SIGKILL);
}

std::optional<Result<void>> FenceCommand::poll() {
  const auto status = shell_.wait_for(std::chrono::milliseconds(0));
  has_exited_ = status.has_value();
  if (status == 0) {
    spdlog::info("fenced {}", host_);
    return Result<void>();
  }
  if (!status && now() - started_at_ < timeout_) return std::nullopt;
  const std::string cause =
      status ? fmt::format("exited with status {}", shell_status(*status))
             : fmt::format("timed out after {} ms", timeout_ / std::chrono::milliseconds(1));
  return Result<void>(io_error(fmt::format("cannot fence {}: the fence command {}", host_, cause)));
}

}  // namespace vxs::replication
