// A history that lacks nothing of what was done before somebody looks at it.
#pragma once

#include <chrono>
#include <string>

#include <tl/expected.hpp>

#include "daemon/host/process/descriptor.hh"

namespace vxs::tools {

/// A daemon publishes its history every ten seconds, and at once for who asks. Asks the one that
/// writes to `repository`, which names its socket until it stops in order, and waits until what was
/// acknowledged before the call is there: for two seconds, and as long for an answer. Error: a
/// sentence that says what is missing, or why something may be.
[[nodiscard]] tl::expected<void, std::string> bring_up_to_date(const std::string& repository);

/// Waits for the next changes of a history, at no cost while there are none. One thread.
class HistoryWatch {
 public:
  explicit HistoryWatch(std::string repository);

  /// Returns when something may have been published since the call before, or since the
  /// constructor; after ten seconds in any case. The daemon publishes its next change at once.
  void wait();

 private:
  /// False: the kernel will not tell of changes.
  bool watch_folders();

  std::string repository_;
  process::Descriptor events_;  ///< of inotify
  std::chrono::steady_clock::time_point ask_at_;
};

}  // namespace vxs::tools
