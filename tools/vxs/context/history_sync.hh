// Waits for the daemon to publish its history, so that vxs sees every acknowledged change.
#pragma once

#include <chrono>
#include <string>

#include "daemon/client/status.hh"
#include "store/base/descriptor.hh"
#include "store/base/result.hh"

namespace vxs::tools {

inline constexpr std::chrono::milliseconds kSyncTimeout{2000};

/// Returns whether both paths name one directory, which need not exist yet.
[[nodiscard]] bool is_same_directory(const std::string& first, const std::string& second);

/// Returns the socket that the daemon records in `repository` and removes on a clean shutdown, or
/// "" if there is no such record or the repository is a saved history.
[[nodiscard]] std::string find_daemon_socket(const std::string& repository);

/// Waits until `repository` contains every change that the daemon at `socket` had acknowledged when
/// it sent `status`. A status query makes the daemon publish at once.
///
/// Returns false immediately if the daemon writes another repository, and otherwise true. Waits up
/// to kSyncTimeout for each reply and for the history, or ten seconds for a history that is being
/// created. On failure, the message states which changes are missing, or why some may be.
[[nodiscard]] Result<bool> sync_history(const std::string& repository, const std::string& socket,
                                        client::Status status);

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
