#include "daemon/history/history_thread.hh"

#include <fmt/format.h>
#include <pthread.h>
#include <sys/resource.h>

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <utility>

#include "daemon/history/publish_scheduler.hh"
#include "daemon/host/process/signals.hh"
#include "store/base/byte_size.hh"
#include "store/history/format/newest_seq.hh"
#include "store/history/format/seq_jump.hh"

namespace vxs::daemon {
namespace {

using namespace std::chrono_literals;
using Clock = std::chrono::steady_clock;

constexpr std::int64_t kBusyPauseMs = 20;
constexpr std::int64_t kDisabledPauseMs = 10'000;
constexpr std::int64_t kRetryPauseMs = 2000;
constexpr int kRecordsPerBatch = 512;
/// Number of unread records that take at least 0.1 s to process.
constexpr Seq kLargeBacklog = 4000;
/// Gives the main thread priority when CPU time is scarce.
constexpr int kNiceness = 5;
/// A record is skipped after this many consecutive crashes at that record.
constexpr unsigned kSkipAfterCrashes = 2;
/// The history is disabled after this many consecutive crashes at one record.
constexpr unsigned kDisableAfterCrashes = 3;

/// Returns microseconds since the Unix epoch, the time base of journal records.
std::int64_t wall_us() {
  const auto now = std::chrono::system_clock::now().time_since_epoch();
  return std::chrono::duration_cast<std::chrono::microseconds>(now).count();
}

}  // namespace

HistoryThread::HistoryThread(Env& env, store::HistoryOptions options, const store::Journal& journal,
                             Hooks hooks, std::string crash_count_file)
    : env_(env),
      keep_free_env_(env),
      journal_(journal),
      hooks_(std::move(hooks)),
      crash_count_file_(std::move(crash_count_file)),
      options_(std::move(options)) {
  options_.stopping = &stopping_;
}

HistoryThread::~HistoryThread() {
  aborted_.store(true, std::memory_order_relaxed);
  {
    const std::lock_guard lock(mutex_);
    stopping_ = true;
  }
  wake_.notify_all();
  if (thread_.joinable()) thread_.join();
}

void HistoryThread::start(HistoryStartInfo start_info) {
  last_progress_at_ = std::chrono::steady_clock::now();
  start_info_ = start_info;
  const process::ScopedSignalBlock blocked;
  thread_ = std::thread([this] { run(); });
}

void HistoryThread::stop(std::int64_t timeout_ms, const std::function<void()>& pump) {
  {
    const std::lock_guard lock(mutex_);
    stopping_ = true;
    backlog_deadline_ = Clock::now() + std::chrono::milliseconds(timeout_ms) / 20;
  }
  wake_.notify_all();
  const auto deadline = Clock::now() + std::chrono::milliseconds(timeout_ms);
  while (!finished_.load(std::memory_order_acquire) && Clock::now() < deadline) {
    pump();
    std::this_thread::sleep_for(1ms);
  }
}

void HistoryThread::redact(std::vector<std::string> globs) {
  const std::lock_guard lock(mutex_);
  redaction_rules_ = std::move(globs);
  // The history thread sees this store before it reads any record appended later, because the
  // journal publishes that record's sequence number with a subsequent release store.
  redact_changed_.store(true, std::memory_order_release);
}

void HistoryThread::update_redaction_rules(store::HistoryWriter& writer) {
  if (!redact_changed_.load(std::memory_order_acquire)) return;
  {
    const std::lock_guard lock(mutex_);
    redact_changed_.store(false, std::memory_order_relaxed);
    options_.redact = redaction_rules_;  // Also applies to future writers.
  }
  writer.redact(options_.redact);
}

store::HistoryStats HistoryThread::stats() const {
  const std::lock_guard lock(mutex_);
  return stats_;
}

bool HistoryThread::is_stopping() const { return stopping_.load(std::memory_order_relaxed); }

bool HistoryThread::is_too_far_behind(const store::JournalTail& tail) const {
  if (journal_.durable_seq() < tail.position() + kLargeBacklog) return false;
  const std::lock_guard lock(mutex_);
  return stopping_ && Clock::now() >= backlog_deadline_;
}

bool HistoryThread::sleep(std::int64_t milliseconds) {
  std::unique_lock lock(mutex_);
  wake_.wait_for(lock, std::chrono::milliseconds(milliseconds), [this] { return is_stopping(); });
  return !stopping_;
}

bool HistoryThread::is_progressing() {
  constexpr std::chrono::seconds kStallTimeout(30);  // A single fsync can take 12 s on a busy disk.
  if (failing() || disabled()) return false;
  const auto now = std::chrono::steady_clock::now();
  const Seq durable = durable_seq();
  if (std::exchange(last_seen_seq_, durable) != durable || durable >= journal_.durable_seq())
    last_progress_at_ = now;
  return now - last_progress_at_ < kStallTimeout;
}

void HistoryThread::publish_soon() {
  {
    const std::lock_guard lock(mutex_);
    publish_requested_ = true;
  }
  wake_.notify_all();
}

void HistoryThread::forward_publish_request(PublishScheduler& scheduler) {
  const std::lock_guard lock(mutex_);
  if (std::exchange(publish_requested_, false)) scheduler.request_publish();
}

void HistoryThread::wait_for_records(const PublishScheduler& scheduler) {
  std::unique_lock lock(mutex_);
  wake_.wait_for(lock, scheduler.wait_time(), [this] { return stopping_ || publish_requested_; });
}

void HistoryThread::run() {
  (void)pthread_setname_np(pthread_self(), "vxs-history");
  // On Linux, this affects only the calling thread.
  (void)::setpriority(PRIO_PROCESS, 0, kNiceness);
  open_crash_counter();
  // Retry if the repository cannot be written. The journal retains the records in the meantime.
  while (!run_writer() && (std::exchange(reopen_immediately_, false) || sleep(kRetryPauseMs))) {
  }
  crash_counter_.reset();
  finished_.store(true, std::memory_order_release);
}

bool HistoryThread::fail(const Error& error) {
  if (error.code == store::HistoryWriter::kRewritten) {
    reopen_immediately_ = true;
    return false;
  }
  if (error.code == ENOSPC) {
    if (const std::uint64_t shortfall = space_shortfall(); shortfall != 0) {
      suspend(shortfall);
      return false;
    }
    // There is enough space for a full tree. If the pack of pending changes has failed again and
    // still does not fit, replace those changes with a gap commit.
    const bool fits =
        keep_free_env_.last_rejected_bytes() <= keep_free_env_.space(options_.repository).free;
    if (failing() && !fits) skip_reason_ = "not enough disk space for these changes";
  }
  if (!failing()) {
    state_.store(State::kFailing);
    hooks_.log(true, fmt::format("cannot write history: {}. Xenstore is unaffected; the history "
                                 "resumes automatically once the problem is fixed",
                                 error.message));
  }
  return false;
}

std::uint64_t HistoryThread::space_shortfall() {
  // A small node needs more space in Git than in memory: an object, a pack index entry, a tree
  // entry and a line in .meta.
  constexpr std::uint64_t kGitBytesPerHeapByte = 2;
  std::uint64_t needed = 0;
  if (pin_tree()) {
    needed = pinned_snapshot_->tree->bytes() * kGitBytesPerHeapByte;
    unpin_tree();
  }
  const DiskSpace space = env_.space(options_.repository);
  // Require twice the keep-free amount, so that the history is not suspended again soon. Cap the
  // extra margin so that the target stays reachable.
  const std::uint64_t reserved = keep_free_env_.min_free_bytes(space);
  const std::uint64_t usable = space.total - std::min(space.total, reserved);
  needed += reserved + std::min(keep_free_env_.limit().bytes(space), usable / 4);
  return needed - std::min(needed, space.free);
}

void HistoryThread::suspend(std::uint64_t shortfall) {
  if (state_.exchange(State::kSuspended) == State::kSuspended) return;
  constexpr std::uint64_t kMib = 1U << 20;
  hooks_.log(true,
             fmt::format("history suspended: low disk space on {} (see keep-free in [history]). "
                         "Free {} to resume. Xenstore is unaffected; the history will have a gap",
                         options_.repository, format_size((shortfall / kMib + 1) * kMib)));
  hooks_.post([this, seq = journal_.durable_seq()] { hooks_.on_durable(seq); });
}

void HistoryThread::open_crash_counter() {
  if (crash_count_file_.empty()) return;
  auto counter = HistoryCrashCounter::open(crash_count_file_, options_.version);
  if (!counter) {
    hooks_.log(true, fmt::format("history: crash loop protection is disabled: cannot update {}",
                                 counter.error().message));
    return;
  }
  crash_counter_ = std::move(*counter);
}

void HistoryThread::set_crash_position(Seq seq) noexcept {
  if (crash_counter_) crash_counter_->set_position(seq);
}

unsigned HistoryThread::crashes_at(Seq seq) const noexcept {
  return crash_counter_ ? crash_counter_->crashes_at(seq) : 0;
}

bool HistoryThread::disable_if_crash_looping(Seq seq) {
  if (crashes_at(seq) < kDisableAfterCrashes) return false;
  state_.store(State::kDisabled);
  const std::string where = seq == HistoryCrashCounter::kOpening ? "while opening the repository"
                                                                 : fmt::format("at #{}", seq);
  hooks_.log(true,
             fmt::format("history disabled: the history writer crashed the daemon {} times in a "
                         "row {}. It stays disabled until a clean restart or an upgrade. Xenstore "
                         "is unaffected; changes made until then will be recorded as a single gap "
                         "commit. Please report this bug and include {}",
                         crashes_at(seq), where, options_.repository));
  while (sleep(kDisabledPauseMs)) {
  }
  crash_counter_->clear();
  return true;
}

bool HistoryThread::run_writer() {
  if (disable_if_crash_looping(HistoryCrashCounter::kOpening)) return true;
  set_crash_position(HistoryCrashCounter::kOpening);
  // Open the writer even while suspended: opening deletes superseded packs, which frees space.
  auto writer = store::open_history_writer(keep_free_env_, options_);
  if (!writer) return fail(writer.error());
  if (disable_if_crash_looping((*writer)->durable_seq() + 1)) return true;
  report_progress(**writer);
  if (suspended()) {
    if (space_shortfall() != 0) return false;
    suspended_until_seq_ = journal_.durable_seq();
    state_.store(State::kFailing);  // Cleared by the first successful write.
  }
  const bool finished = follow(**writer);
  unpin_tree();
  return finished;
}

bool HistoryThread::publish(store::HistoryWriter& writer) {
  if (const auto result = writer.publish(); !result) return fail(result.error());
  clear_failure();
  report_progress(writer);
  return true;
}

/// Ends the failing state. Called after a successful write or when nothing is left to write; merely
/// opening the repository does not prove that it is writable.
void HistoryThread::clear_failure() {
  if (failing()) {
    state_.store(State::kWriting);
    hooks_.log(false, "history resumed");
  }
}

void HistoryThread::report_progress(store::HistoryWriter& writer) {
  durable_seq_.store(writer.durable_seq(), std::memory_order_relaxed);
  set_crash_position(writer.durable_seq() + 1);
  for (const std::string& warning : writer.take_warnings()) hooks_.log(true, warning);
  for (const DomId domid : writer.take_newly_over_quota()) {
    hooks_.log(true, fmt::format(
                         "history: dom{0} exceeded its history quota (burst {1}, then {2} per "
                         "day). Its values are omitted, and the nodes it creates and removes are "
                         "aggregated into one commit per minute. Run 'vxs log --domain {0}' to see "
                         "its changes; raise guest-burst and guest-rate in [history] to allow more",
                         domid, format_size(options_.guest_burst_bytes),
                         format_size(options_.guest_bytes_per_day)));
  }
  {
    const std::lock_guard lock(mutex_);
    stats_ = writer.stats();
    commands_.update_progress(stats_);
  }
  hooks_.post([this, seq = writer.durable_seq()] { hooks_.on_durable(seq); });
}

Result<bool> HistoryThread::maintain(store::HistoryWriter& writer) {
  auto more = writer.maintain();
  for (const std::string& warning : writer.take_warnings()) hooks_.log(true, warning);
  commands_.update_progress(writer.stats());
  if (!more && more.error().kind == Error::Kind::kDamaged) {
    // Logged once per damaged pack, because the writer skips that pack afterwards.
    hooks_.log(true, fmt::format("history maintenance failed: {}. New changes are still recorded; "
                                 "run 'vxs fsck' to check the repository",
                                 more.error().message));
    return true;
  }
  if (!more || *more) return more;
  clear_failure();
  return false;
}

bool HistoryThread::handle_gap(store::HistoryWriter& writer, const store::JournalTail& tail) {
  const Seq from = tail.position();
  if (writer.needs_snapshot()) return write_gap_commit(writer, from);
  const Seq reset_seq = from == start_info_.resync_from ? 0 : tail.next_reset();
  return reset_seq == 0 ? write_gap_commit(writer, from)
                        : write_reset_commit(writer, from, reset_seq);
}

bool HistoryThread::write_reset_commit(store::HistoryWriter& writer, Seq from, Seq reset_seq) {
  std::optional<Result<void>> result;
  const auto on_record = [&](const store::Record& record) {
    if (const auto* start = std::get_if<store::StartRecord>(&record)) {
      result = writer.add_reset(*start, from);
    }
  };
  const auto tail = store::open_tail(env_, journal_, perms_, reset_seq);
  auto next = tail->next(on_record);
  if (next == store::JournalTail::Next::kReset) next = tail->next(on_record);
  // The record is not durable yet, so try again later.
  if (next == store::JournalTail::Next::kEnd) {
    (void)sleep(kBusyPauseMs);
    return true;
  }
  // The start record is missing if the journal was not writable when that daemon started.
  if (!result) return write_gap_commit(writer, from);
  if (!*result) return fail(result->error());
  if (!publish(writer)) return false;
  hooks_.log(false, fmt::format("history: recorded a reset to the empty tree at #{}", reset_seq));
  return true;
}

bool HistoryThread::pin_tree() {
  unpin_tree();
  hooks_.post([this] {
    const HistorySnapshot pinned = hooks_.pin();
    const std::lock_guard lock(mutex_);
    pending_snapshot_ = pinned;
    wake_.notify_all();
  });
  // A clean shutdown waits for the tree, just as it waits for all durable records.
  std::unique_lock lock(mutex_);
  wake_.wait(lock, [this] { return pending_snapshot_.has_value() || aborted_.load(); });
  pinned_snapshot_ = std::exchange(pending_snapshot_, std::nullopt);
  return pinned_snapshot_.has_value();
}

void HistoryThread::unpin_tree() {
  if (!pinned_snapshot_) return;
  pinned_snapshot_.reset();
  hooks_.post([this] { hooks_.unpin(); });
}

bool HistoryThread::recover_lost_aggregate(store::HistoryWriter& writer,
                                           const store::JournalTail& tail,
                                           PublishScheduler& scheduler) {
  if (!writer.has_lost_aggregate()) {
    unpin_tree();  // A reset to the empty tree may have made the pinned tree unnecessary.
    return true;
  }
  if (!pinned_snapshot_ && !pin_tree()) return true;
  if (tail.position() <= pinned_snapshot_->seq) return true;
  Result<void> result;
  // If the tail is already past the pinned tree, discard the tree and pin a newer one next time.
  if (tail.position() == pinned_snapshot_->seq + 1) {
    update_redaction_rules(writer);
    result = writer.recover_aggregate(*pinned_snapshot_->tree, pinned_snapshot_->seq,
                                      pinned_snapshot_->time_us, pinned_snapshot_->domains);
    scheduler.mark_unpublished();
  }
  unpin_tree();
  return result ? true : fail(result.error());
}

HistoryThread::Gap HistoryThread::explain_gap(Seq from, std::uint64_t missing) const {
  if (from <= start_info_.restored_seq) {
    return {"journal and checkpoints were lost; state restored from the history", 0};
  }
  if (from == start_info_.resync_from) return {"history was disabled", start_info_.missing_records};
  if (!skip_reason_.empty()) return {skip_reason_, missing};
  if (from <= suspended_until_seq_) return {"low disk space", missing};
  return {"records are no longer in the journal", missing};
}

bool HistoryThread::write_gap_commit(store::HistoryWriter& writer, Seq from) {
  if (!pin_tree()) return true;  // The next start handles the gap.
  const HistorySnapshot snapshot = *pinned_snapshot_;
  const bool is_repair = writer.needs_snapshot();
  if (!is_repair && !skip_reason_.empty() && snapshot.seq < from) {  // No records to skip.
    unpin_tree();
    return true;
  }
  update_redaction_rules(writer);
  const bool is_first_commit = writer.durable_seq() == 0;
  const Seq gap_from = is_first_commit ? 1 : from;
  const std::uint64_t missing =
      snapshot.seq >= gap_from ? (snapshot.seq - gap_from + 1) % store::kSeqJump : 0;
  const bool is_import = !is_repair && snapshot.seq == start_info_.imported_seq;
  const Gap gap = is_import   ? Gap{"state imported from another Xenstore daemon", 0}
                  : is_repair ? Gap{"the repository was damaged", 0}
                              : explain_gap(from, missing);
  // A history that begins with an import has no gap.
  const bool has_gap = !is_import || !is_first_commit;
  const auto added =
      writer.add_snapshot(*snapshot.tree, snapshot.seq, snapshot.time_us, has_gap ? gap_from : 0,
                          snapshot.seq, gap.records, gap.reason, snapshot.domains);
  unpin_tree();
  if (!added) return fail(added.error());
  if (!publish(writer)) return false;
  hooks_.log(false, is_import || is_repair
                        ? fmt::format("history: recorded the {} state at #{}",
                                      is_import ? "imported" : "current", snapshot.seq)
                        : fmt::format("history: recorded #{}..#{} as a single gap commit ({})",
                                      gap_from, snapshot.seq, gap.reason));
  start_info_.resync_from = 0;
  return true;
}

Result<HistoryThread::BatchResult> HistoryThread::read_records(store::HistoryWriter& writer,
                                                               store::JournalTail& tail,
                                                               PublishScheduler& scheduler) {
  Result<void> added;
  const auto add = [&](const store::Record& record) {
    scheduler.add_record();
    update_redaction_rules(writer);
    added = writer.add(record);
  };
  for (int i = 0; i < kRecordsPerBatch; ++i) {
    if (aborted_.load(std::memory_order_relaxed)) break;  // A single record can be slow.
    if (tail.position() == start_info_.resync_from) return BatchResult::kGap;
    const auto next = tail.next(add);
    if (!added) return tl::unexpected(added.error());
    if (next == store::JournalTail::Next::kEnd) return BatchResult::kEnd;
    if (next != store::JournalTail::Next::kRecord) return BatchResult::kGap;
    if (writer.pack_is_full() || (pinned_snapshot_ && tail.position() > pinned_snapshot_->seq))
      break;
  }
  return BatchResult::kMore;
}

bool HistoryThread::publish_if_due(store::HistoryWriter& writer, BatchResult batch_result,
                                   bool is_final, PublishScheduler& scheduler) {
  const bool at_end = batch_result == BatchResult::kEnd;
  if (at_end && (is_final || !scheduler.has_unpublished())) {
    const auto written =
        writer.flush_aggregate(is_final ? store::HistoryWriter::kShutdownTime : wall_us());
    if (!written) return fail(written.error());
    if (*written) scheduler.mark_unpublished();
  }
  const bool immediately = batch_result == BatchResult::kGap || writer.pack_is_full() || is_final;
  if (!scheduler.has_unpublished() || !(immediately || scheduler.is_due())) return true;
  scheduler.on_publish(at_end);
  return publish(writer);
}

bool HistoryThread::follow(store::HistoryWriter& writer) {
  PublishScheduler scheduler;
  auto tail = store::open_tail(env_, journal_, perms_, writer.durable_seq() + 1);
  if (crashes_at(tail->position()) >= kSkipAfterCrashes)
    skip_reason_ = "writing these records crashed the daemon twice";
  while (true) {
    forward_publish_request(scheduler);
    if (!recover_lost_aggregate(writer, *tail, scheduler)) return false;
    writer.set_lag(scheduler.lag().count());
    commands_.execute_pending(writer);
    // Read the flag first, so that the batch includes every record appended before the stop
    // request.
    const bool stopping = is_stopping();
    const auto batch_result = !skip_reason_.empty() || writer.needs_snapshot()
                                  ? BatchResult::kGap
                                  : read_records(writer, *tail, scheduler);
    if (!batch_result) return fail(batch_result.error());
    if (aborted_.load(std::memory_order_relaxed)) return true;
    const bool is_final = (stopping && *batch_result == BatchResult::kEnd) ||
                          (*batch_result == BatchResult::kMore && is_too_far_behind(*tail));
    if (!publish_if_due(writer, *batch_result, is_final, scheduler)) return false;
    if (is_final) {
      if (*batch_result == BatchResult::kEnd) writer.remove_socket_file();
      return true;
    }
    if (*batch_result == BatchResult::kGap) {
      const Seq previous_seq = writer.durable_seq();
      if (!handle_gap(writer, *tail)) return false;
      skip_reason_ = {};
      if (stopping && writer.durable_seq() == previous_seq) return true;
      tail = store::open_tail(env_, journal_, perms_, writer.durable_seq() + 1);
      scheduler.mark_caught_up();  // Restart the lag measurement after the gap.
    }
    if (*batch_result != BatchResult::kEnd) {
      scheduler.mark_behind();
      continue;
    }
    scheduler.mark_caught_up();
    if (!scheduler.has_unpublished() || writer.is_redacting()) {
      const auto more = maintain(writer);
      if (!more) return fail(more.error());
      if (*more) {
        // Most maintenance runs only when all commits are published, so publish early.
        scheduler.request_publish();
        continue;
      }
      scheduler.release_memory_if_idle(writer);
    }
    wait_for_records(scheduler);
  }
}

}  // namespace vxs::daemon
