// The thread that turns the journal into Git history (docs/explanation/architecture.md, "History"). It follows
// the journal on its own. The main thread never waits for it, and requests succeed when it fails.
#pragma once

#include <algorithm>
#include <atomic>
#include <chrono>
#include <condition_variable>
#include <cstdint>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <thread>
#include <vector>

#include "daemon/history/history_deaths.hh"
#include "daemon/history/history_orders.hh"
#include "store/history/domain_life.hh"
#include "store/history/history_options.hh"
#include "store/journal/journal.hh"
#include "store/journal/tail.hh"
#include "store/keep_free.hh"
#include "store/tree.hh"

namespace vxs::store {
class HistoryWriter;
}

namespace vxs::daemon {

class Pace;

/// A whole tree for the thread, from the main thread.
struct HistorySnapshot {
  const store::Tree* tree = nullptr;  ///< stays alive and unchanged until Hooks::unpin()
  Seq seq = 0;
  std::int64_t time_us = 0;
  std::vector<store::DomainLife> domains{};  ///< introduced and not released
};

/// What the repository lacks at a start although the journal has lost nothing.
struct HistoryBeginning {
  /// The tree was taken from this repository and got this Seq: no record is missing before it.
  Seq taken_at = 0;
  /// History was off for a while, and its newest commits, up to the record before this one, do not
  /// lead to the present state: one commit with the present tree follows. 0: it was not off.
  Seq anew_from = 0;
  std::uint64_t missing_records = 0;  ///< that were made while it was off
};

class HistoryThread {
 public:
  struct Hooks {
    /// Runs a task on the main thread, soon.
    std::function<void(std::function<void()>)> post;
    /// Main thread: pins the newest safe version and returns it.
    std::function<HistorySnapshot()> pin;
    /// Main thread: releases that version.
    std::function<void()> unpin;
    /// Main thread: the journal need not keep records up to this one for history. Git has them, or
    /// there is no room for them.
    std::function<void(Seq)> durable;
    /// Any thread: a sentence for the operator's log.
    std::function<void(bool error, std::string sentence)> say;
  };

  /// `deaths_file` (HistoryDeaths) counts how many daemons in a row ended because of this thread,
  /// at the same record. After two, the present records become one gap commit. After a third,
  /// history is off until an orderly stop or another version. Empty: nothing is counted.
  HistoryThread(store::Env& env, store::HistoryOptions options, const store::Journal& journal,
                Hooks hooks, std::string deaths_file = {});
  ~HistoryThread();
  HistoryThread(const HistoryThread&) = delete;
  HistoryThread& operator=(const HistoryThread&) = delete;

  void start(HistoryBeginning beginning = {});
  /// Publishes all records that are safe now, then ends the thread. Gives up after `patience_ms`,
  /// and after a twentieth of that if thousands of records are left then: the next start goes on
  /// with them. Calls `pump` on the main thread meanwhile, so that posted tasks run.
  void stop(std::int64_t patience_ms, const std::function<void()>& pump);

  /// Makes the records that are safe now visible in Git within a moment: for a reader of the
  /// history, or a guest that waits for room in the journal. Otherwise it takes up to
  /// Pace::kPublishAfter. Any thread.
  void publish_soon();
  /// How much of its file system history leaves free, from the next write on. Any thread.
  void keep_free(store::KeepFree keep) noexcept { room_.set(keep); }
  /// The journal is on the same file system and may grow to `budget` bytes: history leaves them to
  /// it. Before start().
  void leave_to_journal(std::uint64_t budget) {
    room_.reserve([this, budget] { return budget - std::min(budget, journal_.bytes()); });
  }
  /// Sets HistoryOptions::redact for every record that is appended from now on, and for earlier
  /// ones that the thread has not read yet. Main thread.
  void redact(std::vector<std::string> globs);

  /// What an operator asks of it. Main thread.
  [[nodiscard]] HistoryOrders& orders() noexcept { return orders_; }

  /// False if nobody should wait for history: it rests, fails or is off, or it has stood still for
  /// long. Main thread, after start().
  [[nodiscard]] bool moves();

  // Any thread.
  [[nodiscard]] Seq durable_seq() const noexcept {
    return durable_.load(std::memory_order_relaxed);
  }
  /// True while nothing can be written.
  [[nodiscard]] bool failing() const noexcept {
    return state() == State::kFailing || state() == State::kResting;
  }
  /// True while it is failing() because its file system has no room. The journal need not keep
  /// records for it: when there is room again, one gap commit says what is missing.
  [[nodiscard]] bool resting() const noexcept { return state() == State::kResting; }
  /// True if it ended three daemons in a row. Nothing is written then.
  [[nodiscard]] bool off() const noexcept { return state() == State::kOff; }
  [[nodiscard]] store::HistoryStats stats() const;

 private:
  enum class State : std::uint8_t { kWriting, kFailing, kResting, kOff };
  /// What the journal has next.
  enum class Found : std::uint8_t {
    kMore,  ///< perhaps more records
    kEnd,   ///< nothing that is safe
    kGap,   ///< something that cannot become single commits: see cross_gap()
  };
  struct Gap {
    std::string_view reason;
    std::uint64_t records = 0;  ///< that are in no commit
  };

  [[nodiscard]] State state() const noexcept { return state_.load(std::memory_order_relaxed); }
  void run();
  void watch_deaths();
  void note_position(Seq seq) noexcept;
  [[nodiscard]] unsigned deaths_at(Seq seq) const noexcept;
  /// True if it ended too many daemons at this record to try again. Returns only when the daemon
  /// stops then.
  [[nodiscard]] bool is_hopeless(Seq seq);

  // Functions that return a bool return false after an error, which was logged: the repository is
  // to be opened again. Otherwise they say what they return.

  /// Opens the repository and follows the journal until the daemon stops.
  bool run_writer();
  bool follow(store::HistoryWriter& writer);
  /// Gives the writer the next records of `tail`, up to 512.
  tl::expected<Found, store::HistoryError> read_records(store::HistoryWriter& writer,
                                                        store::JournalTail& tail, Pace& pace);
  /// Publishes what was read if it is time to. `last`: the thread ends then.
  bool publish_if_due(store::HistoryWriter& writer, Found found, bool last, Pace& pace);
  bool publish(store::HistoryWriter& writer);
  /// If the writer lacks a summary, completes it with a pinned tree as soon as `tail` has come to
  /// that tree's last record.
  bool complete_summary(store::HistoryWriter& writer, const store::JournalTail& tail, Pace& pace);
  /// Gives the writer the patterns of the last redact(). Call it before each record and each tree.
  void take_redaction(store::HistoryWriter& writer);
  /// One step of maintenance while there is nothing to write. Returns true if there is more to do.
  tl::expected<bool, store::HistoryError> maintain(store::HistoryWriter& writer);
  /// One commit for all records from the next one of `tail` up to a tree: the empty one if another
  /// boot began with it, else the present one.
  bool cross_gap(store::HistoryWriter& writer, const store::JournalTail& tail);
  bool begin_empty(store::HistoryWriter& writer, Seq from, Seq beginning);
  bool take_snapshot(store::HistoryWriter& writer, Seq from);
  [[nodiscard]] Gap explain_gap(Seq from, std::uint64_t missing) const;

  /// Replaces `tree_` by the main thread's newest safe tree. Returns false if the thread is to end.
  bool pin_tree();
  void unpin_tree();
  /// Logs and publishes how far the writer is.
  void report(store::HistoryWriter& writer);
  void note_success();
  /// Logs the first of several errors. Returns false.
  bool fail(const store::HistoryError& error);
  /// How many bytes have to become free before history goes on: twice what is to stay free, and
  /// room for a whole tree.
  std::uint64_t missing_room();
  void rest_for_room(std::uint64_t missing);
  [[nodiscard]] bool is_stopping() const;
  /// A twentieth of stop()'s patience is over, and there is still much to read.
  [[nodiscard]] bool is_too_far_behind(const store::JournalTail& tail) const;
  /// Sleeps, or returns false at once when the daemon stops.
  bool sleep(std::int64_t milliseconds);
  /// Sleeps until there may be something to do.
  void wait_for_records(const Pace& pace);
  /// Tells `pace` of a publish_soon() since the last call.
  void take_wish(Pace& pace);

  store::Env& env_;
  store::KeepFreeEnv room_;  ///< what all of history is written through
  const store::Journal& journal_;
  Hooks hooks_;
  std::string deaths_file_;
  std::thread thread_;
  std::atomic<Seq> durable_{0};
  std::atomic<State> state_{State::kWriting};
  std::atomic<bool> redact_is_new_{false};  ///< take_redaction() has not seen redact_ yet
  std::atomic<bool> stopping_{false};       ///< becomes true while mutex_ is held
  std::atomic<bool> ended_{false};
  HistoryOrders orders_;
  std::atomic<bool> abandoned_{false};  ///< patience is over: end at the next record

  // Used by the main thread, for moves().
  Seq seen_ = 0;  ///< durable_seq() at the last call
  std::chrono::steady_clock::time_point moved_at_;

  // Used by the history thread.
  store::HistoryOptions options_;
  store::PermTable perms_;
  HistoryBeginning beginning_;
  std::unique_ptr<HistoryDeaths> deaths_;  ///< none: nothing is counted
  bool is_written_anew_ = false;           ///< the next writer goes on at once
  std::string_view skip_;                ///< why the next records are not to be read; "": they are
  Seq rested_to_ = 0;                    ///< the journal's last record when there was room again
  std::optional<HistorySnapshot> tree_;  ///< pinned until unpin_tree()

  mutable std::mutex mutex_;
  std::condition_variable wake_;
  std::chrono::steady_clock::time_point hurry_at_;  // guarded by mutex_: is_too_far_behind()
  bool wanted_ = false;                             // guarded by mutex_: publish_soon() was called
  std::optional<HistorySnapshot> snapshot_;         // guarded by mutex_
  std::vector<std::string> redact_;                 // guarded by mutex_
  store::HistoryStats stats_;                       // guarded by mutex_
};

}  // namespace vxs::daemon
