#include "daemon/history/history_thread.hh"

#include <fmt/format.h>
#include <pthread.h>
#include <sys/resource.h>

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <utility>

#include "daemon/history/pace.hh"
#include "daemon/host/process/signals.hh"
#include "store/byte_size.hh"

namespace vxs::daemon {
namespace {

using namespace std::chrono_literals;
using Clock = std::chrono::steady_clock;

constexpr std::int64_t kBusyPauseMs = 20;
constexpr std::int64_t kOffPauseMs = 10'000;
constexpr std::int64_t kRetryPauseMs = 2000;
constexpr int kRecordsPerLook = 512;
/// A backlog that takes at least 0.1 s to process.
constexpr Seq kManyRecords = 4000;
/// Gives the main thread priority when CPU time is scarce.
constexpr int kNiceness = 5;
/// Consecutive crashes at one record after which it is skipped, and after which the history is
/// disabled.
constexpr unsigned kSkipAfter = 2;
constexpr unsigned kOffAfter = 3;

/// Returns microseconds since the Unix epoch, the time base of journal records.
std::int64_t wall_us() {
  const auto now = std::chrono::system_clock::now().time_since_epoch();
  return std::chrono::duration_cast<std::chrono::microseconds>(now).count();
}

}  // namespace

HistoryThread::HistoryThread(store::Env& env, store::HistoryOptions options,
                             const store::Journal& journal, Hooks hooks, std::string deaths_file)
    : env_(env),
      room_(env),
      journal_(journal),
      hooks_(std::move(hooks)),
      deaths_file_(std::move(deaths_file)),
      options_(std::move(options)) {
  options_.stopping = &stopping_;
}

HistoryThread::~HistoryThread() {
  abandoned_.store(true, std::memory_order_relaxed);
  {
    const std::lock_guard lock(mutex_);
    stopping_ = true;
  }
  wake_.notify_all();
  if (thread_.joinable()) thread_.join();
}

void HistoryThread::start(HistoryBeginning beginning) {
  moved_at_ = std::chrono::steady_clock::now();
  beginning_ = beginning;
  const process::SignalsBlocked blocked;
  thread_ = std::thread([this] { run(); });
}

void HistoryThread::stop(std::int64_t patience_ms, const std::function<void()>& pump) {
  {
    const std::lock_guard lock(mutex_);
    stopping_ = true;
    hurry_at_ = Clock::now() + std::chrono::milliseconds(patience_ms) / 20;
  }
  wake_.notify_all();
  const auto until = Clock::now() + std::chrono::milliseconds(patience_ms);
  while (!ended_.load(std::memory_order_acquire) && Clock::now() < until) {
    pump();
    std::this_thread::sleep_for(1ms);
  }
}

void HistoryThread::redact(std::vector<std::string> globs) {
  const std::lock_guard lock(mutex_);
  redact_ = std::move(globs);
  // The history thread sees this store before it reads any record appended later, because the
  // journal publishes that record's sequence number with a subsequent release store.
  redact_is_new_.store(true, std::memory_order_release);
}

void HistoryThread::take_redaction(store::HistoryWriter& writer) {
  if (!redact_is_new_.load(std::memory_order_acquire)) return;
  {
    const std::lock_guard lock(mutex_);
    redact_is_new_.store(false, std::memory_order_relaxed);
    options_.redact = redact_;  // Also applies to future writers.
  }
  writer.redact(options_.redact);
}

store::HistoryStats HistoryThread::stats() const {
  const std::lock_guard lock(mutex_);
  return stats_;
}

bool HistoryThread::is_stopping() const { return stopping_.load(std::memory_order_relaxed); }

bool HistoryThread::is_too_far_behind(const store::JournalTail& tail) const {
  if (journal_.safe_seq() < tail.position() + kManyRecords) return false;
  const std::lock_guard lock(mutex_);
  return stopping_ && Clock::now() >= hurry_at_;
}

bool HistoryThread::sleep(std::int64_t milliseconds) {
  std::unique_lock lock(mutex_);
  wake_.wait_for(lock, std::chrono::milliseconds(milliseconds), [this] { return is_stopping(); });
  return !stopping_;
}

bool HistoryThread::moves() {
  constexpr std::chrono::seconds kStill(30);  // A single fsync can take 12 s on a busy disk.
  if (failing() || off()) return false;
  const auto now = std::chrono::steady_clock::now();
  const Seq durable = durable_seq();
  if (std::exchange(seen_, durable) != durable || durable >= journal_.safe_seq()) moved_at_ = now;
  return now - moved_at_ < kStill;
}

void HistoryThread::publish_soon() {
  {
    const std::lock_guard lock(mutex_);
    wanted_ = true;
  }
  wake_.notify_all();
}

void HistoryThread::take_wish(Pace& pace) {
  const std::lock_guard lock(mutex_);
  if (std::exchange(wanted_, false)) pace.want();
}

void HistoryThread::wait_for_records(const Pace& pace) {
  std::unique_lock lock(mutex_);
  wake_.wait_for(lock, pace.pause(), [this] { return stopping_ || wanted_; });
}

void HistoryThread::run() {
  (void)pthread_setname_np(pthread_self(), "vxs-history");
  // On Linux, this affects only the calling thread.
  (void)::setpriority(PRIO_PROCESS, 0, kNiceness);
  watch_deaths();
  // Retry if the repository cannot be written. The journal retains the records in the meantime.
  while (!run_writer() && (std::exchange(is_written_anew_, false) || sleep(kRetryPauseMs))) {
  }
  deaths_.reset();
  ended_.store(true, std::memory_order_release);
}

bool HistoryThread::fail(const store::HistoryError& error) {
  if (error.code == store::HistoryWriter::kWrittenAnew) {
    is_written_anew_ = true;
    return false;
  }
  if (error.code == ENOSPC) {
    if (const std::uint64_t missing = missing_room(); missing != 0) {
      rest_for_room(missing);
      return false;
    }
    // There is enough space for a full tree. If the pack of pending changes has failed again and
    // still does not fit, replace those changes with a gap commit.
    const bool fits = room_.refused() <= room_.space(options_.repository).free;
    if (failing() && !fits) skip_ = "not enough disk space for these changes";
  }
  if (!failing()) {
    state_.store(State::kFailing);
    hooks_.say(true, fmt::format("cannot write history: {}. Xenstore is unaffected; the history "
                                 "resumes automatically once the problem is fixed",
                                 error.message));
  }
  return false;
}

std::uint64_t HistoryThread::missing_room() {
  // A small node needs more space in Git than in memory: an object, a pack index entry, a tree
  // entry and a line in .meta.
  constexpr std::uint64_t kGitBytesPerHeapByte = 2;
  std::uint64_t needed = 0;
  if (pin_tree()) {
    needed = tree_->tree->bytes() * kGitBytesPerHeapByte;
    unpin_tree();
  }
  const store::Space space = env_.space(options_.repository);
  // Require twice the keep-free amount, so that the history is not suspended again soon. Cap the
  // extra margin so that the target stays reachable.
  const std::uint64_t kept = room_.kept(space);
  const std::uint64_t usable = space.total - std::min(space.total, kept);
  needed += kept + std::min(room_.keep().bytes(space), usable / 4);
  return needed - std::min(needed, space.free);
}

void HistoryThread::rest_for_room(std::uint64_t missing) {
  if (state_.exchange(State::kResting) == State::kResting) return;
  constexpr std::uint64_t kMib = 1U << 20;
  hooks_.say(true,
             fmt::format("history suspended: low disk space on {} (see keep-free in [history]). "
                         "Free {} to resume. Xenstore is unaffected; the history will have a gap",
                         options_.repository, store::format_size((missing / kMib + 1) * kMib)));
  hooks_.post([this, seq = journal_.safe_seq()] { hooks_.durable(seq); });
}

void HistoryThread::watch_deaths() {
  if (deaths_file_.empty()) return;
  auto deaths = HistoryDeaths::watch(deaths_file_, options_.version);
  if (!deaths) {
    hooks_.say(true, fmt::format("history: crash loop protection is disabled: cannot update {}",
                                 deaths.error()));
    return;
  }
  deaths_ = std::move(*deaths);
}

void HistoryThread::note_position(Seq seq) noexcept {
  if (deaths_) deaths_->begin(seq);
}

unsigned HistoryThread::deaths_at(Seq seq) const noexcept { return deaths_ ? deaths_->at(seq) : 0; }

bool HistoryThread::is_hopeless(Seq seq) {
  if (deaths_at(seq) < kOffAfter) return false;
  state_.store(State::kOff);
  const std::string where =
      seq == HistoryDeaths::kOpening ? "while opening the repository" : fmt::format("at #{}", seq);
  hooks_.say(true,
             fmt::format("history disabled: the history writer crashed the daemon {} times in a "
                         "row {}. It stays disabled until a clean restart or an upgrade. Xenstore "
                         "is unaffected; changes made until then will be recorded as a single gap "
                         "commit. Please report this bug and include {}",
                         deaths_at(seq), where, options_.repository));
  while (sleep(kOffPauseMs)) {
  }
  deaths_->forget();
  return true;
}

bool HistoryThread::run_writer() {
  if (is_hopeless(HistoryDeaths::kOpening)) return true;
  note_position(HistoryDeaths::kOpening);
  // Open the writer even while suspended: opening deletes superseded packs, which frees space.
  auto writer = store::open_history_writer(room_, options_);
  if (!writer) return fail(writer.error());
  if (is_hopeless((*writer)->durable_seq() + 1)) return true;
  report(**writer);
  if (resting()) {
    if (missing_room() != 0) return false;
    rested_to_ = journal_.safe_seq();
    state_.store(State::kFailing);  // Cleared by the first successful write.
  }
  const bool ended = follow(**writer);
  unpin_tree();
  return ended;
}

bool HistoryThread::publish(store::HistoryWriter& writer) {
  if (const auto done = writer.publish(); !done) return fail(done.error());
  note_success();
  report(writer);
  return true;
}

/// Ends the failing state. Called after a successful write or when nothing is left to write; merely
/// opening the repository does not prove that it is writable.
void HistoryThread::note_success() {
  if (failing()) {
    state_.store(State::kWriting);
    hooks_.say(false, "history resumed");
  }
}

void HistoryThread::report(store::HistoryWriter& writer) {
  durable_.store(writer.durable_seq(), std::memory_order_relaxed);
  note_position(writer.durable_seq() + 1);
  for (const DomId domid : writer.take_beyond_share()) {
    hooks_.say(true, fmt::format(
                         "history: dom{0} exceeded its history quota (burst {1}, then {2} per "
                         "day). Its values are omitted, and the nodes it creates and removes are "
                         "aggregated into one commit per minute. Run `vxs log --domain {0}` to see "
                         "its changes; raise guest-burst and guest-rate in [history] to allow more",
                         domid, store::format_size(options_.guest_at_once),
                         store::format_size(options_.guest_a_day)));
  }
  {
    const std::lock_guard lock(mutex_);
    stats_ = writer.stats();
    orders_.look_at(stats_);
  }
  hooks_.post([this, seq = writer.durable_seq()] { hooks_.durable(seq); });
}

tl::expected<bool, store::HistoryError> HistoryThread::maintain(store::HistoryWriter& writer) {
  const auto more = writer.maintain();
  orders_.look_at(writer.stats());
  if (!more && more.error().kind == store::HistoryError::Kind::kDamaged) {
    // Logged once per damaged pack, because the writer skips that pack afterwards.
    hooks_.say(true, fmt::format("history maintenance failed: {}. New changes are still recorded; "
                                 "run `vxs fsck` to check the repository",
                                 more.error().message));
    return true;
  }
  if (!more || *more) return more;
  note_success();
  return false;
}

bool HistoryThread::cross_gap(store::HistoryWriter& writer, const store::JournalTail& tail) {
  const Seq from = tail.position();
  const Seq beginning = from == beginning_.anew_from ? 0 : tail.next_beginning();
  return beginning == 0 ? take_snapshot(writer, from) : begin_empty(writer, from, beginning);
}

bool HistoryThread::begin_empty(store::HistoryWriter& writer, Seq from, Seq beginning) {
  std::optional<tl::expected<void, store::HistoryError>> begun;
  const auto begin = [&](const store::Record& record) {
    if (const auto* start = std::get_if<store::StartRecord>(&record)) {
      begun = writer.begin_empty(*start, from);
    }
  };
  const auto tail = store::open_tail(env_, journal_, perms_, beginning);
  auto next = tail->next(begin);
  if (next == store::JournalTail::Next::kBegins) next = tail->next(begin);
  // The record is not durable yet, so try again later.
  if (next == store::JournalTail::Next::kEnd) {
    (void)sleep(kBusyPauseMs);
    return true;
  }
  // The start record is missing if the journal was not writable when that daemon started.
  if (!begun) return take_snapshot(writer, from);
  if (!*begun) return fail(begun->error());
  if (!publish(writer)) return false;
  hooks_.say(false, fmt::format("history: recorded a reset to the empty tree at #{}", beginning));
  return true;
}

bool HistoryThread::pin_tree() {
  unpin_tree();
  hooks_.post([this] {
    const HistorySnapshot pinned = hooks_.pin();
    const std::lock_guard lock(mutex_);
    snapshot_ = pinned;
    wake_.notify_all();
  });
  // A clean shutdown waits for the tree, just as it waits for all durable records.
  std::unique_lock lock(mutex_);
  wake_.wait(lock, [this] { return snapshot_.has_value() || abandoned_.load(); });
  tree_ = std::exchange(snapshot_, std::nullopt);
  return tree_.has_value();
}

void HistoryThread::unpin_tree() {
  if (!tree_) return;
  tree_.reset();
  hooks_.post([this] { hooks_.unpin(); });
}

bool HistoryThread::complete_summary(store::HistoryWriter& writer, const store::JournalTail& tail,
                                     Pace& pace) {
  if (!writer.lacks_summary()) {
    unpin_tree();  // A reset to the empty tree may have made the pinned tree unnecessary.
    return true;
  }
  if (!tree_ && !pin_tree()) return true;
  if (tail.position() <= tree_->seq) return true;
  tl::expected<void, store::HistoryError> done;
  // If the tail is already past the pinned tree, discard the tree and pin a newer one next time.
  if (tail.position() == tree_->seq + 1) {
    take_redaction(writer);
    done = writer.complete(*tree_->tree, tree_->seq, tree_->time_us, tree_->domains);
    pace.add();
  }
  unpin_tree();
  return done ? true : fail(done.error());
}

HistoryThread::Gap HistoryThread::explain_gap(Seq from, std::uint64_t missing) const {
  if (from <= beginning_.taken_at) {
    return {"journal and checkpoints were lost; state restored from the history", 0};
  }
  if (from == beginning_.anew_from) return {"history was disabled", beginning_.missing_records};
  if (!skip_.empty()) return {skip_, missing};
  if (from <= rested_to_) return {"low disk space", missing};
  return {"records are no longer in the journal", missing};
}

bool HistoryThread::take_snapshot(store::HistoryWriter& writer, Seq from) {
  if (!pin_tree()) return true;  // The next start handles the gap.
  const HistorySnapshot snapshot = *tree_;
  if (!skip_.empty() && snapshot.seq < from) {  // There are no records to skip.
    unpin_tree();
    return true;
  }
  take_redaction(writer);
  const Seq gap_from = writer.durable_seq() == 0 ? 1 : from;
  const std::uint64_t missing =
      snapshot.seq >= gap_from ? (snapshot.seq - gap_from + 1) % store::kSeqJump : 0;
  const Gap gap = explain_gap(from, missing);
  const auto added = writer.add_snapshot(*snapshot.tree, snapshot.seq, snapshot.time_us, gap_from,
                                         snapshot.seq, gap.records, gap.reason, snapshot.domains);
  unpin_tree();
  if (!added) return fail(added.error());
  if (!publish(writer)) return false;
  hooks_.say(false, fmt::format("history: recorded #{}..#{} as a single gap commit ({})", gap_from,
                                snapshot.seq, gap.reason));
  beginning_.anew_from = 0;
  return true;
}

tl::expected<HistoryThread::Found, store::HistoryError> HistoryThread::read_records(
    store::HistoryWriter& writer, store::JournalTail& tail, Pace& pace) {
  tl::expected<void, store::HistoryError> added;
  const auto add = [&](const store::Record& record) {
    pace.add_record();
    take_redaction(writer);
    added = writer.add(record);
  };
  for (int i = 0; i < kRecordsPerLook; ++i) {
    if (abandoned_.load(std::memory_order_relaxed)) break;  // A single record can be slow.
    if (tail.position() == beginning_.anew_from) return Found::kGap;
    const auto next = tail.next(add);
    if (!added) return tl::unexpected(added.error());
    if (next == store::JournalTail::Next::kEnd) return Found::kEnd;
    if (next != store::JournalTail::Next::kRecord) return Found::kGap;
    if (writer.pack_is_full() || (tree_ && tail.position() > tree_->seq)) break;
  }
  return Found::kMore;
}

bool HistoryThread::publish_if_due(store::HistoryWriter& writer, Found found, bool last,
                                   Pace& pace) {
  const bool at_end = found == Found::kEnd;
  if (at_end && (last || !pace.has_unpublished())) {
    const auto written = writer.sum_up(last ? store::HistoryWriter::kAtTheEnd : wall_us());
    if (!written) return fail(written.error());
    if (*written) pace.add();
  }
  const bool at_once = found == Found::kGap || writer.pack_is_full() || last;
  if (!pace.has_unpublished() || !(at_once || pace.is_due())) return true;
  pace.published(at_end);
  return publish(writer);
}

bool HistoryThread::follow(store::HistoryWriter& writer) {
  Pace pace;
  auto tail = store::open_tail(env_, journal_, perms_, writer.durable_seq() + 1);
  if (deaths_at(tail->position()) >= kSkipAfter)
    skip_ = "writing these records crashed the daemon twice";
  while (true) {
    take_wish(pace);
    if (!complete_summary(writer, *tail, pace)) return false;
    writer.note_lag(pace.lag().count());
    orders_.carry_out(writer);
    // Read the flag first, so that the batch includes every record appended before the stop
    // request.
    const bool stopping = is_stopping();
    const auto found = !skip_.empty() ? Found::kGap : read_records(writer, *tail, pace);
    if (!found) return fail(found.error());
    if (abandoned_.load(std::memory_order_relaxed)) return true;
    const bool last =
        (stopping && *found == Found::kEnd) || (*found == Found::kMore && is_too_far_behind(*tail));
    if (!publish_if_due(writer, *found, last, pace)) return false;
    if (last) {
      if (*found == Found::kEnd) writer.sign_off();
      return true;
    }
    if (*found == Found::kGap) {
      const Seq before = writer.durable_seq();
      if (!cross_gap(writer, *tail)) return false;
      skip_ = {};
      if (stopping && writer.durable_seq() == before) return true;
      tail = store::open_tail(env_, journal_, perms_, writer.durable_seq() + 1);
      pace.caught_up();  // Restart the lag measurement after the gap.
    }
    if (*found != Found::kEnd) {
      pace.fell_behind();
      continue;
    }
    pace.caught_up();
    if (!pace.has_unpublished() || writer.is_redacting()) {
      const auto more = maintain(writer);
      if (!more) return fail(more.error());
      if (*more) {
        pace.want();  // Maintenance runs only when everything is published, so publish early.
        continue;
      }
      pace.rest_if_idle(writer);
    }
    wait_for_records(pace);
  }
}

}  // namespace vxs::daemon
