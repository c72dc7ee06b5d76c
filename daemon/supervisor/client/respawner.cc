#include "daemon/supervisor/client/respawner.hh"

#include <fcntl.h>
#include <spdlog/spdlog.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cstring>

#include "daemon/supervisor/protocol/channel.hh"
#include "store/base/read_text.hh"
#include "store/base/subprocess.hh"
#include "store/base/text.hh"

namespace vxs::supervisor {

void Respawner::capture(pid_t supervisor) {
  const std::string proc_dir = "/proc/" + std::to_string(supervisor);
  binary_.reset(::open((proc_dir + "/exe").c_str(), O_PATH | O_CLOEXEC));
  const std::string command_line = read_text(proc_dir + "/cmdline").value_or("");
  arguments_.clear();
  for (std::string_view rest = command_line; !rest.empty();) {
    arguments_.emplace_back(consume_until(rest, '\0'));
  }
}

Descriptor Respawner::spawn() {
  if (spawned_ > 0 && ::waitpid(spawned_, nullptr, WNOHANG) != 0) spawned_ = -1;
  if (!binary_ || arguments_.empty()) return {};
  auto pair = supervisor::Channel::make_pair();
  if (!pair) {
    spdlog::error("cannot start a new supervisor: {}", pair.error().message);
    return {};
  }
  const int child_fd = pair->second.get();
  auto supervisor = Subprocess::start({.arguments = arguments_,
                                       .program = "/proc/self/fd/" + std::to_string(binary_.get()),
                                       .environment = {{kAdoptVariable, std::to_string(child_fd)}},
                                       .descriptors = {{child_fd, child_fd}}});
  if (!supervisor) {
    spdlog::error("cannot start a new supervisor: {}", std::strerror(supervisor.error().code));
    return {};
  }
  spawned_ = std::move(*supervisor).release();  // The supervisor must outlive this process.
  return std::move(pair->first);
}

}  // namespace vxs::supervisor
