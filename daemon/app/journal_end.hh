// The end of a daemon whose journal lost records. It leaves a note (store::LostRecords) for the
// next daemon. Without a supervisor it starts that one itself, by executing the program again.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <utility>

#include "daemon/host/process/descriptor.hh"
#include "daemon/supervisor/client.hh"
#include "store/journal/journal.hh"

namespace vxs::daemon {

/// Its name at the supervisor.
inline constexpr const char* kJournalEndName = "journal-end";

struct JournalEnd {
  store::LostRecords lost;
  std::int64_t ended_us = 0;  ///< monotonic
  bool again = false;         ///< the daemon before it had ended so just before

  /// Long enough for a disk that fails at once again, which must not end one daemon after another.
  static constexpr std::int64_t kJustNowUs = 10'000'000;
  [[nodiscard]] bool just_now(std::int64_t now_us) const noexcept {
    return now_us - ended_us < kJustNowUs;
  }
};

/// Lets the next daemon go on when this one's journal lost records, and this one go on after the
/// daemon before. One thread.
class JournalLoss {
 public:
  /// Ends this process, and lets another one go on with this JournalEnd (-1: none is to go on).
  /// Does not return.
  using EndProcess = std::function<void(int journal_end)>;
  /// `supervisor` may be nullptr, and outlives this object.
  JournalLoss(EndProcess end, supervisor::Client* supervisor)
      : end_(std::move(end)), supervisor_(supervisor) {}

  /// Takes what the daemon before left.
  void take_former(supervisor::Inheritance& inheritance);
  [[nodiscard]] const std::optional<JournalEnd>& former() const noexcept { return former_; }
  /// The journal is written again, and says itself from its first segment on what does not count.
  void forget_former();

  /// Ends this process. `is_last`: the daemon was about to stop, so no other one is to follow.
  void end_process(const store::LostRecords& lost, std::int64_t now_us, bool is_last);

 private:
  EndProcess end_;
  supervisor::Client* supervisor_;
  std::optional<JournalEnd> former_;
  process::Descriptor file_;  ///< of former_, until it is forgotten
};

/// The environment variable by which execute_again() hands over the descriptor.
inline constexpr const char* kJournalEndVariable = "VXENSTORED_JOURNAL_END";

/// Runs this program again in this process, in the foreground, with the same words, and hands it
/// `journal_end`. Returns if that cannot be done.
void execute_again(int journal_end);
/// Adds the note of execute_again() to `inheritance`, as if a supervisor had kept it. Call it
/// before any thread is started.
void take_handed_over(supervisor::Inheritance& inheritance);

}  // namespace vxs::daemon
