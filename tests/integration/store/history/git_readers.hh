// Reads a repository with stock git and libgit2 while it is being written.
#pragma once

#include <atomic>
#include <string>
#include <thread>

namespace vxs::history_test {

/// Starts a thread that waits for the first commit and then repeatedly runs fsck, clone, log,
/// blame, verify-pack and the libgit2 indexer.
class GitReaders {
 public:
  explicit GitReaders(std::string repository);
  ~GitReaders() { (void)stop(); }
  GitReaders(const GitReaders&) = delete;
  GitReaders& operator=(const GitReaders&) = delete;

  /// Number of completed rounds. A round runs every reader once.
  [[nodiscard]] int rounds() const { return rounds_; }
  /// True if a reader has reported an error.
  [[nodiscard]] bool failed() const { return failed_; }
  /// Waits for the current reader to finish and stops the thread. Returns the first error, or an
  /// empty string if all readers succeeded.
  std::string stop();

 private:
  void run();

  std::string repository_;
  std::string error_;  // Accessed only by thread_ until it is joined.
  std::atomic<bool> stop_ = false;
  std::atomic<bool> failed_ = false;
  std::atomic<int> rounds_ = 0;
  std::thread thread_;  // Declared last because it uses the other members.
};

}  // namespace vxs::history_test
