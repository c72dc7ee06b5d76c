// Waits for the daemon to publish its history, so that vxs sees every acknowledged change.
#pragma once

#include <chrono>
#include <string>

#include "store/base/descriptor.hh"
#include "store/base/result.hh"

namespace vxs::tools {

/// Asks the daemon that writes to `repository` to publish its history now, and waits until the
/// history contains every change that was acknowledged before the call. Without such a request, the
/// daemon publishes every ten seconds.
///
/// The daemon records its socket path in the repository and removes it on a clean shutdown. If
/// there is no such record, or that daemon writes another repository, returns false immediately,
/// and otherwise true. Waits up to two seconds for the history, and up to two seconds for each
/// reply. On failure, returns a message that states which changes are missing, or why some may be.
[[nodiscard]] Result<bool> sync_history(const std::string& repository);

/// Waits for new commits in a history repository, using inotify to stay idle in between. Not
/// thread-safe.
class HistoryWatcher {
 public:
  explicit HistoryWatcher(std::string repository);

  /// Blocks until commits may have been published since the previous call (or since construction),
  /// but for at most ten seconds. Asks the daemon to publish its next change immediately.
  void wait();

 private:
  /// Adds the inotify watches. Returns false if that fails, in which case wait() polls.
  bool watch_directories();

  std::string repository_;
  Descriptor inotify_fd_;
  std::chrono::steady_clock::time_point next_query_time_;
};

}  // namespace vxs::tools
