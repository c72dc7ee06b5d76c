#include "daemon/supervisor/client/remote_process.hh"

#include <poll.h>
#include <sys/socket.h>

#include <cerrno>

namespace vxs::supervisor {

Result<RemoteProcess> RemoteProcess::start(const SubmitRequest& submit, const std::string& name,
                                           int program, int input) {
  auto pair = VXS_TRY(Channel::make_pair());
  Channel channel(std::move(pair.first));
  if (!channel.send_now({.type = MessageType::kSpawn, .name = name}, program) ||
      !channel.send_now({.type = MessageType::kKept, .name = "input"}, input)) {
    return os_error("cannot run", name, errno);
  }
  VXS_TRY(submit(std::move(pair.second)));
  return RemoteProcess(std::move(channel));
}

pid_t RemoteProcess::pid() {
  if (pid_ == 0) (void)wait_for({});
  return pid_;
}

void RemoteProcess::kill() { (void)::shutdown(channel_.fd(), SHUT_WR); }

const std::optional<Result<int>>& RemoteProcess::wait_for(std::chrono::milliseconds timeout) {
  const auto deadline = std::chrono::steady_clock::now() + timeout;
  while (!outcome_ && channel_.wait(POLLIN, deadline)) {
    Message reply;
    if (channel_.receive(reply) == Channel::ReceiveResult::kClosed) {
      outcome_ = io_error("the supervisor has exited", ECONNRESET);
    }
    const auto value = static_cast<int>(reply.value);
    if (reply.type == MessageType::kSucceeded) pid_ = value;
    if (reply.type == MessageType::kFailed) outcome_ = io_error(reply.name, value);
    if (reply.type == MessageType::kExited) outcome_ = value;
  }
  return outcome_;
}

}  // namespace vxs::supervisor
