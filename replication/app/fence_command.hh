// Runs the administrator's fence command in the background.
#pragma once

#include <optional>
#include <string>

#include "replication/leader/leader.hh"
#include "store/base/result.hh"
#include "store/base/subprocess.hh"

namespace vxs::replication {

/// The destructor kills a command that is still running, together with its process group.
class FenceCommand {
 public:
  /// Starts `command` with sh, replacing each {host} with `host`. REQUIRES: is_valid_name(host)
  [[nodiscard]] static Result<FenceCommand> start(std::string command, const std::string& host,
                                                  Time timeout);
  FenceCommand(FenceCommand&&) noexcept = default;
  FenceCommand& operator=(FenceCommand&&) noexcept = default;
  ~FenceCommand();

  /// Returns a descriptor that is readable once the command has exited.
  [[nodiscard]] int exit_fd() { return shell_.exit_fd(); }
  /// Returns nullopt while the command is running and has not timed out. Never blocks.
  [[nodiscard]] std::optional<Result<void>> poll();

 private:
  FenceCommand(Subprocess shell, std::string host, Time timeout);

  Subprocess shell_;
  std::string host_;
  Time started_at_, timeout_;
  bool has_exited_ = false;
};

}  // namespace vxs::replication
