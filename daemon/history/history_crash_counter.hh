// Crash loop protection for the history thread. Counts consecutive crashes at the same journal
// record, so that a record that the history writer cannot process does not crash the daemon on
// every start.
#pragma once

#include <signal.h>

#include <cstdint>
#include <memory>
#include <string>

#include "protocol/ids.hh"
#include "store/base/result.hh"

namespace vxs::daemon {

/// A crash counter that is persisted in a small file.
///
/// The history thread must create, use and destroy the object. Only one may exist per process,
/// because it installs handlers for SIGSEGV, SIGBUS, SIGFPE, SIGILL and SIGABRT. It counts only
/// signals caused by its own thread, so an external kill is not counted. Every signal is forwarded
/// to the previously installed handler.
class HistoryCrashCounter {
 public:
  /// The position while the repository is being opened and the first record is not yet known.
  static constexpr Seq kOpening = ~Seq{0};

  /// Opens the counter file and installs the signal handlers. The count is reset if the file is
  /// invalid or was written by another program version, which may have fixed the bug. All of
  /// `version` counts, including the commit. Error: kIo, in which case crashes are not counted.
  [[nodiscard]] static Result<std::unique_ptr<HistoryCrashCounter>> open(
      const std::string& file, const std::string& version);
  ~HistoryCrashCounter();
  HistoryCrashCounter(const HistoryCrashCounter&) = delete;
  HistoryCrashCounter& operator=(const HistoryCrashCounter&) = delete;

  /// Sets the position to which a crash is attributed: the first record that is not yet in the
  /// repository, or kOpening.
  void set_position(Seq seq) noexcept;
  /// Returns the number of consecutive crashes at `seq`.
  [[nodiscard]] unsigned crashes_at(Seq seq) const noexcept;
  /// Resets the count, so that the next start tries again.
  void clear() noexcept;

  struct FileData;
  struct State;

 private:
  explicit HistoryCrashCounter(std::unique_ptr<State> state);

  std::unique_ptr<State> state_;
  std::unique_ptr<char[]> stack_;  ///< Alternate signal stack, to survive a stack overflow.
  stack_t previous_stack_{};
};

}  // namespace vxs::daemon
