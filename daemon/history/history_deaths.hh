// How often in a row the history thread ended the whole process at one place: so that one record
// that it cannot take does not end the daemon for ever.
#pragma once

#include <signal.h>

#include <cstdint>
#include <memory>
#include <string>

#include <tl/expected.hpp>

#include "protocol/ids.hh"

namespace vxs::daemon {

/// A file of a few words that outlives the process. The history thread makes, uses and ends it.
/// There is one in a process at a time, because it handles SIGSEGV, SIGBUS, SIGFPE, SIGILL and
/// SIGABRT. It counts only the signals that its own thread caused, and passes all of them on to the
/// handlers that were there before. So a kill from outside counts nothing.
class HistoryDeaths {
 public:
  /// The thread opens the repository, and does not know yet with which record it will begin.
  static constexpr Seq kOpening = ~Seq{0};

  /// Opens the file, or begins a new one if it is not ours, or if it is of another version of the
  /// program, which may have mended the defect. Errors: a sentence; nothing is counted then.
  [[nodiscard]] static tl::expected<std::unique_ptr<HistoryDeaths>, std::string> watch(
      const std::string& file, const std::string& version);
  ~HistoryDeaths();
  HistoryDeaths(const HistoryDeaths&) = delete;
  HistoryDeaths& operator=(const HistoryDeaths&) = delete;

  /// Notes what the thread works at from now on: the first record that Git does not hold, or
  /// kOpening.
  void begin(Seq seq) noexcept;
  /// How often in a row it died at `seq`.
  [[nodiscard]] unsigned at(Seq seq) const noexcept;
  /// Forgets all deaths, so that the next start tries again.
  void forget() noexcept;

  struct Words;
  struct Note;

 private:
  explicit HistoryDeaths(std::unique_ptr<Note> note);

  std::unique_ptr<Note> note_;
  std::unique_ptr<char[]> stack_;  ///< for the handler: the thread's own may be used up
  stack_t stack_before_{};
};

}  // namespace vxs::daemon
