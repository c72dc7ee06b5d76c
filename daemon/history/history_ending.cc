#include "daemon/history/history_ending.hh"

#include <algorithm>
#include <utility>

#include "daemon/logging/spdlog.hh"

namespace vxs::daemon::history {
namespace {

using namespace std::chrono_literals;

/// The records that arrive during a slower round get another one, which may leave none to finish().
constexpr std::chrono::milliseconds kQuickRound = 500ms;
/// A client that keeps writing would otherwise use up the timeout.
constexpr unsigned kMaxRounds = 3;
/// Enough for one publication if each sync takes half a second.
constexpr std::chrono::milliseconds kMaxPause = 5s;
/// The process gets this long to exit even if there is no reason or no time left to wait for it.
constexpr std::chrono::milliseconds kExitTime = 200ms;

}  // namespace

HistoryEnding::Ending& HistoryEnding::begin() {
  if (ending_) return *ending_;
  process_->begin_ending();
  return ending_.emplace(Ending{.deadline = Clock::now() + timeout_});
}

void HistoryEnding::cancel() {
  if (std::exchange(ending_, std::nullopt)) process_->cancel_ending();
}

std::chrono::milliseconds HistoryEnding::time_left() const {
  if (!ending_) return 0ms;
  return std::max(std::chrono::ceil<std::chrono::milliseconds>(ending_->deadline - Clock::now()),
                  0ms);
}

bool HistoryEnding::catch_up() {
  if (process_ == nullptr) return true;
  if (has_last_record()) return finish_now();
  Ending& ending = begin();
  if (process_->durable_seq() >= journal_->durable_seq() || time_left() == 0ms) return true;
  if (ending.rounds > 0) {
    if (process_->cannot_publish()) return true;
    if (process_->durable_seq() < ending.round_seq) return false;
    if (ending.rounds == kMaxRounds || Clock::now() - ending.round_start < kQuickRound ||
        time_left() < timeout_ / 2)
      return true;
  }
  ++ending.rounds;
  ending.round_start = Clock::now();
  ending.round_seq = journal_->durable_seq();
  process_->publish_soon();
  process_->tick();
  return process_->cannot_publish();
}

void HistoryEnding::finish(bool has_waiting_clients, const std::function<void()>& pump) {
  if (process_ == nullptr) return;
  begin();
  const std::chrono::milliseconds timeout = std::max(time_left(), kExitTime);
  has_waiting_clients ? process_->stop(std::min(timeout, kMaxPause), pump, kExitTime)
                      : process_->stop(timeout, pump);
  report_missing_records();
}

bool HistoryEnding::finish_now() {
  if (process_ == nullptr) return true;
  Ending& ending = begin();
  if (!ending.last_seq) {
    ending.last_seq = journal_->durable_seq();
    spdlog::info("history: recording ends at #{}", *ending.last_seq);
    process_->request_stop(time_left(), ending.last_seq);
  }
  if (!process_->has_stopped() && time_left() > 0ms) return false;
  report_missing_records();
  return true;
}

void HistoryEnding::report_missing_records() {
  Ending& ending = begin();
  const Seq last_seq = ending.last_seq.value_or(journal_->durable_seq());
  if (process_->durable_seq() >= last_seq || std::exchange(ending.is_reported, true)) return;
  const char* cause = "timed out waiting for the history process";
  if (process_->cannot_publish()) {
    cause = process_->status().state == HistoryProcess::State::kSuspended
                ? "the disk is full"
                : "the history cannot be written";
  }
  spdlog::warn(
      "cannot record #{}..#{} before the history ends: {}. The history will have a gap, unless the "
      "journal still has these changes when recording resumes",
      process_->durable_seq() + 1, last_seq, cause);
}

}  // namespace vxs::daemon::history
