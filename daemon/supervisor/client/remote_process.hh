// A process that the supervisor runs for the daemon (MessageType::kSpawn).
#pragma once

#include <sys/types.h>

#include <chrono>
#include <functional>
#include <optional>
#include <string>
#include <utility>

#include "daemon/supervisor/protocol/channel.hh"
#include "store/base/result.hh"

namespace vxs::supervisor {

/// Passes a channel that holds a request to a Broker, without waiting; see Client::submit().
using SubmitRequest = std::function<Result<void>(Descriptor channel)>;

/// The process is killed when this object is destroyed or the daemon exits. If the supervisor exits
/// first, the process continues and can no longer be killed. Not thread-safe.
class RemoteProcess {
 public:
  /// Requests a process that runs the executable `program` under `name`, with `input` as its
  /// standard input. Does not wait for the supervisor.
  [[nodiscard]] static Result<RemoteProcess> start(const SubmitRequest& submit,
                                                   const std::string& name, int program, int input);

  /// Returns 0 until the supervisor has started the process.
  [[nodiscard]] pid_t pid();
  void kill();
  /// Returns the wait status, or nullopt if the process is still running after `timeout`. The
  /// error is ECONNRESET if the supervisor has exited or re-executed itself, and otherwise the
  /// reason why the process could not be started.
  [[nodiscard]] const std::optional<Result<int>>& wait_for(std::chrono::milliseconds timeout);

 private:
  explicit RemoteProcess(Channel channel) : channel_(std::move(channel)) {}

  Channel channel_;
  pid_t pid_ = 0;
  std::optional<Result<int>> outcome_;
};

}  // namespace vxs::supervisor
