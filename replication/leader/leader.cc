#include "replication/leader/leader.hh"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "protocol/escape.hh"
#include "replication/leader/recovery.hh"
#include "store/journal/format/checkpoint_format.hh"
#include "store/journal/format/segment_format.hh"
#include "store/state/seq_jump.hh"

namespace vxs::replication {
namespace {

using State = LeaderKey::State;
using Role = LeaderOptions::Role;

/// Length of the lease, in tenths of the TTL. The lease expires before another host can fail over,
/// even if the two clocks run at different rates.
constexpr int kLeaseTenths = 8;
/// A leader cannot send heartbeats while etcd is unavailable. Once etcd is back, it has at least
/// this long to send one.
constexpr Time kGracePeriod = std::chrono::milliseconds(300);
/// Initial delay before retrying after an etcd error. It doubles with each error, up to a tenth of
/// the TTL.
constexpr Time kInitialBackoff = std::chrono::milliseconds(5);
/// A leader resigns after this many TTLs in which it could not read any part of the journal.
constexpr int kMaxStalledTtls = 4;
/// Limit of the back-off after a host has failed to serve, unless the TTL is longer.
constexpr Time kMaxFailureBackoff = std::chrono::seconds(5);
/// The back-off starts again at one TTL if a host has not failed for this long.
constexpr Time kFailureMemory = std::chrono::minutes(1);

/// Returns LeaderKey::journal_format for this version of the program.
std::string supported_format() {
  return fmt::format("{}.{}", store::kJournalVersion, store::kCheckpointVersion);
}

bool is_released(State state) { return state == State::kResigned || state == State::kStopped; }

}  // namespace

Leader::Leader(Env& env, LeaderOptions options)
    : env_(env),
      options_(std::move(options)),
      key_name_(leader_key_name(options_.store)),
      journal_prefix_(journal_prefix(options_.store)),
      last_written_(options_.last_written),
      force_failover_(options_.force_failover),
      latest_seen_(options_.last_written.value_or(LeaderKey())),
      witnessed_(options_.witnessed),
      backoff_(kInitialBackoff) {
  if (!is_member() || !last_written_) return;
  // The marker in the journal directory is saved more often than the lineage.
  const Lineage::Term own{last_written_->term, last_written_->id, last_written_->seq};
  if (witnessed_ == Lineage()) witnessed_ = {.since = own.number, .terms = {own}};
  if (!witnessed_.terms.empty() && witnessed_.term() == own.number &&
      witnessed_.terms.back().id == own.id) {
    witnessed_.set_seq(std::max(witnessed_.seq(), own.seq));
  }
}

Action Leader::next_action(Time now, const std::string& timestamp) {
  if (now < next_retry_) return Wait{next_retry_, {}};
  if (pending_step_ == PendingStep::kSend) return Commit{&transaction_};
  if (pending_step_ == PendingStep::kRead) return ReadRequest{.from = key_name_};
  switch (phase_) {
    case Phase::kStandby:
      return stand_by(now);
    case Phase::kAcquiring:  // not reached: this phase always has a pending transaction
    case Phase::kFencing:
    case Phase::kRestoring:
    case Phase::kVerifying:
    case Phase::kInstalling:
    case Phase::kListing:
      return prepare_to_serve(now, timestamp);
    case Phase::kActive:
      return replicate(now, timestamp);
    case Phase::kLeadershipLost:
      return StepDown{reason_};
    case Phase::kFailed:
      return Fail{reason_};
    case Phase::kFinished:
      break;
  }
  return Exit{};
}

void Leader::on_reply(Time sent_at, Time now, const CommitResult& result) {
  const bool is_committed = result.outcome == CommitResult::Outcome::kCommitted;
  record_reply(now, is_committed);
  if (phase_ == Phase::kStandby) return on_reported(now, is_committed);
  if (!first_sent_at_) first_sent_at_ = sent_at;
  if (is_committed && result.cluster == observed_.cluster)
    return on_committed(sent_at, now, result.revision);
  pending_step_ = PendingStep::kRead;
  next_retry_ = now;
}

void Leader::on_reply(Time sent_at, Time now, const Result<Page>& page) {
  has_just_committed_ = false;
  // A full etcd serves the read that follows a failed commit, but accepts no reports.
  record_reply(now, page.has_value() && pending_step_ != PendingStep::kRead);
  if (!page) {
    read_failed_ = true;
    standby_step_ = StandbyStep::kPoll;
    if (restorer_) restorer_->reduce_page_size();
    back_off(now);
    return;
  }
  if (pending_step_ != PendingStep::kNone) return resolve_outcome(now, *page);
  if (phase_ == Phase::kStandby) {
    if (standby_step_ == StandbyStep::kReadReports) return evaluate_reports(now, *page);
    return evaluate_leader_key(sent_at, now, *page);
  }
  if (phase_ == Phase::kFencing) return evaluate_fence_report(sent_at, now, *page);
  if (phase_ == Phase::kRestoring) return add_journal_page(now, *page);
  if (phase_ == Phase::kListing) {
    mirror_.emplace(env_, options_.journal_dir, journal_prefix_, options_.budget);
    if (const auto resumed = mirror_->resume_from(page->keys); !resumed)
      return fail(now, resumed.error().message);
    phase_ = Phase::kActive;
  } else if (phase_ == Phase::kActive) {
    successor_ = parse_handover(*page, confirmed_key_);
  }
}

/// The fence delay counts only the time in which etcd works. The previous leader cannot report
/// during an outage.
void Leader::record_reply(Time now, bool ok) {
  if (!ok && phase_ == Phase::kFencing) fence_at_ += now - last_reply_at_;
  last_reply_at_ = now;
}

// --- Standing by -------------------------------------------------------------

Action Leader::stand_by(Time now) {
  if (exiting_ && options_.role != Role::kBootstrap) return Exit{};
  if (standby_step_ == StandbyStep::kReport) return Commit{&report_};
  if (standby_step_ == StandbyStep::kReadReports) return reports_request(options_.store);
  if (now < next_poll_) return Wait{next_poll_, {}};
  return state_request(options_.store);
}

void Leader::evaluate_leader_key(Time sent_at, Time now, const Page& page) {
  next_poll_ = now + options_.ttl / 10;
  auto state = parse_state_reply(options_.store, page);
  if (!state) return fail(now, std::move(state.error().message));
  const bool is_first_read = !std::exchange(has_observed_, true);
  const bool has_changed =
      is_first_read || state->revision != observed_.revision || state->value != observed_.value;
  observed_ = *std::move(state);
  const std::optional<LeaderKey>& key = observed_.key;
  if (has_changed) unchanged_since_ = now;
  // The current leader may be configured with a longer TTL than ours.
  const Time ttl = std::max<Time>(options_.ttl, std::chrono::milliseconds(key ? key->ttl_ms : 0));
  if (read_failed_) unchanged_since_ = std::max(unchanged_since_, now - ttl + kGracePeriod);
  read_failed_ = false;
  has_expired_ = sent_at - unchanged_since_ >= ttl;
  if (auto allowed = check_can_acquire(); !allowed)
    return fail(now, std::move(allowed.error().message));
  owns_journal_ = options_.role != Role::kBootstrap && may_resume_ && key && last_written_ &&
                  key->id == last_written_->id && key->term == last_written_->term;
  if (key && (is_member() || key->term >= latest_seen_.term)) latest_seen_ = *key;
  if (is_member()) return evaluate_as_member(now);
  if (may_take_over()) return acquire();
  if (!has_changed || is_first_read) return;
  if (options_.role == Role::kMirror) {
    return fail(
        now,
        fmt::format("store '{}' is already being mirrored by {} (id {}): either two hosts have the "
                    "same name, or another vxenstored-replicate is running on this host",
                    options_.store, key->host, key->id));
  }
  fail(now, fmt::format("{} is serving store '{}': stop vxenstored-ha.service on that host first",
                        key->host, options_.store));
}

void Leader::evaluate_as_member(Time now) {
  const std::optional<LeaderKey>& key = observed_.key;
  std::string evidence = detect_rollback(observed_, witnessed_);
  if (evidence.empty() && !key && options_.local_seq > 0) {
    evidence = fmt::format("this host has a journal up to #{}, which is missing from etcd",
                           options_.local_seq);
  }
  const bool has_tried = std::exchange(has_tried_to_suspend_, false);
  if (!evidence.empty() && has_tried && key && key->state == State::kServing) {
    // A busy leader modifies the key faster than this host can read and replace it.
    report_ = handover_transaction(options_.store, *key, options_.host);
    standby_step_ = StandbyStep::kReport;
    return;
  }
  if (key && key->state == State::kUploading && (has_expired_ || !evidence.empty())) {
    return suspend_store("the upload of its journal was interrupted", observed_.lineage, 0);
  }
  if (!evidence.empty()) return suspend_store(evidence, observed_.lineage, key ? key->seq : 0);
  if (key && key->state == State::kRecovering) {
    standby_step_ = StandbyStep::kReadReports;
    return queue_report(now);
  }
  if (key) witnessed_ = observed_.lineage;
  obstacle_ = find_obstacle(now);
  const bool is_uploading = key && key->state == State::kUploading;
  const bool has_turn = now >= not_before_ || (key && key->successor == options_.host);
  if (obstacle_.empty() && has_turn && !is_uploading && may_take_over()) return acquire();
  if (key) queue_report(now);
}

/// Returns an error if this host must not become the leader, whether or not the current leader is
/// alive.
Result<void> Leader::check_can_acquire() const {
  const std::optional<LeaderKey>& key = observed_.key;
  const bool is_ha = options_.role != Role::kMirror;
  if (key && is_mirror(key->state) == is_ha) {
    return rejected(fmt::format("store '{}' already exists in etcd as {}: choose another name",
                                options_.store, is_ha ? "a host's mirror" : "an HA store"));
  }
  if (options_.role != Role::kBootstrap || !key || key->term == options_.replace_term) return {};
  return rejected(fmt::format(
      "store '{}' already exists in etcd (host {}, #{}): use --replace {} to overwrite it",
      options_.store, key->host, key->seq, key->term));
}

/// Returns the reason why this member must leave the leadership to others, or "".
std::string Leader::find_obstacle(Time now) const {
  const std::string format = observed_.key ? observed_.key->journal_format : std::string();
  if (!format.empty() && format != supported_format()) {
    return fmt::format(
        "unsupported journal format {} of store '{}' (expected {}): install the same version of "
        "vxenstored on all members",
        protocol::escaped(format), options_.store, supported_format());
  }
  return now < not_before_ ? failure_ : std::string();
}

/// Returns whether no other host can hold a lease or has priority.
bool Leader::may_take_over() const {
  const std::optional<LeaderKey>& key = observed_.key;
  if (!key || has_expired_ || force_failover_) return true;
  if (!is_released(key->state)) return owns_journal_;
  return key->successor.empty() || key->successor == options_.host;
}

MemberReport Leader::make_report() const {
  MemberReport report{.host = options_.host,
                      .term = observed_.key->term,
                      .id = observed_.key->id,
                      .obstacle = obstacle_};
  if (observed_.key->state != State::kRecovering) return report;
  report.members = options_.members;
  report.witnessed = witnessed_;
  report.journal = local_journal();
  return report;
}

/// Makes this host's report the next step, if it has changed or is due.
void Leader::queue_report(Time now) {
  Transaction report = report_transaction(options_.store, make_report());
  if (now < next_report_ && report.puts.front().value == report_.puts.front().value) return;
  report_ = std::move(report);
  standby_step_ = StandbyStep::kReport;
}

void Leader::on_reported(Time now, bool ok) {
  standby_step_ = StandbyStep::kPoll;
  next_report_ = ok ? now + options_.ttl : now;
}

// --- Recovering from data loss in etcd ---------------------------------------

/// Returns the contents of `journal_dir`, or nullopt if it has no usable journal.
std::optional<Lineage> Leader::local_journal() const {
  if (!last_written_) return std::nullopt;
  Lineage journal = witnessed_;
  const auto own = std::ranges::find_if(journal.terms, [this](const Lineage::Term& term) {
    return term.number == last_written_->term && term.id == last_written_->id;
  });
  const auto seq = last_seq(env_, options_.journal_dir);
  if (own == journal.terms.end() || !seq || *seq < own->seq) return std::nullopt;
  // If there was a later term, it has replaced this journal's uncommitted records.
  if (own + 1 == journal.terms.end()) own->seq = *seq;
  journal.terms.erase(own + 1, journal.terms.end());
  return journal;
}

/// Puts the store into the state kRecovering, which deposes any leader. `stored` and `seq` describe
/// the journal in etcd.
void Leader::suspend_store(const std::string& evidence, Lineage stored, Seq seq) {
  obstacle_ = fmt::format(
      "etcd has lost data of store '{}', or was restored from a backup: {}. Suspending the store",
      options_.store, evidence);
  has_tried_to_suspend_ = true;
  pending_key_ = next_term_key(State::kRecovering);
  pending_key_.seq = seq;
  Batch changes;
  if (const std::optional<LeaderKey>& key = observed_.key) {
    // The next leader must outlast the lease of the leader that is being deposed.
    pending_key_.ttl_ms = std::max(pending_key_.ttl_ms, key->ttl_ms);
    pending_key_.journal_format = key->journal_format;
    if (key->state == State::kUploading) changes.deleted_prefixes.push_back(journal_prefix_);
  }
  stored.generation = std::max(stored.generation, witnessed_.generation);
  phase_ = Phase::kAcquiring;
  send(std::move(changes), std::move(stored));
}

/// Ends the recovery if this host's journal is the one to use, or if the administrator has selected
/// the journal in etcd.
void Leader::evaluate_reports(Time now, const Page& page) {
  standby_step_ = StandbyStep::kPoll;
  const LeaderKey& key = *observed_.key;
  std::vector<MemberReport> reports = parse_reports(page);
  // This host's report in etcd can predate a reboot.
  std::erase_if(reports, [this](const auto& report) { return report.host == options_.host; });
  const std::optional<Lineage> journal = reports.emplace_back(make_report()).journal;
  const RecoveryPlan plan = plan_recovery(options_.store, observed_, std::move(reports));
  obstacle_ = fmt::format("store '{}' is suspended because etcd has lost data; {}", options_.store,
                          plan.advice);
  if (!has_expired_ || !find_obstacle(now).empty()) return;
  const std::string& source = key.accepts_loss ? key.successor : plan.source;
  if (source == options_.host && journal) return acquire_to_upload(*journal);
  if (source.empty() && key.accepts_loss) acquire();
}

// --- Starting a term ---------------------------------------------------------

LeaderKey Leader::next_term_key(State state) const {
  const std::optional<LeaderKey>& previous = observed_.key;
  LeaderKey key{
      .host = options_.host,
      .id = options_.id,
      .term = std::max({previous ? previous->term : 0, latest_seen_.term, witnessed_.term()}) + 1,
      .heartbeat = 1,
      .state = state,
      .time = previous ? previous->time : std::string()};
  if (options_.role == Role::kMirror) return key;
  key.ttl_ms = static_cast<std::uint64_t>(options_.ttl / std::chrono::milliseconds(1));
  key.journal_format = supported_format();
  return key;
}

void Leader::acquire() {
  if (options_.role == Role::kBootstrap) return acquire_to_upload({});
  const std::optional<LeaderKey>& previous = observed_.key;
  const bool is_forced = std::exchange(force_failover_, false);
  const bool keep_journal = owns_journal_ || is_member();
  phase_ = Phase::kAcquiring;
  pending_key_ = next_term_key(is_member() ? State::kRestoring : State::kMirroring);
  if (keep_journal && previous) pending_key_.seq = previous->seq;
  Batch changes;
  if (!keep_journal) changes.deleted_prefixes.push_back(journal_prefix_);
  if (!is_member()) return send(std::move(changes), std::nullopt);
  if (previous && options_.fence_delay && !is_forced) {
    // A leader that never reached kServing has not served, but may have inherited the duty.
    const std::string& host = previous->state == State::kServing ? previous->host : previous->fence;
    if (host != options_.host) pending_key_.fence = host;
    if (!pending_key_.fence.empty()) pending_key_.state = State::kFencing;
  }
  Lineage lineage = observed_.lineage;
  if (previous && previous->state == State::kRecovering) ++lineage.generation;
  skip_lost_records(lineage);
  send(std::move(changes), std::move(lineage));
}

/// Starts a term that replaces the journal in etcd with `journal_dir`, whose contents are
/// `lineage`.
void Leader::acquire_to_upload(Lineage lineage) {
  force_failover_ = false;
  phase_ = Phase::kAcquiring;
  pending_key_ = next_term_key(State::kUploading);
  if (!is_member()) lineage.add({pending_key_.term, pending_key_.id, options_.local_seq});
  pending_key_.seq = lineage.seq();
  // Creating a missing store must not supersede a newer state that the members have witnessed.
  lineage.generation = observed_.key ? observed_.lineage.generation + 1 : 0;
  skip_lost_records(lineage);
  send({.deleted_prefixes = {journal_prefix_}, .puts = {}}, std::move(lineage));
}

/// Sets Lineage::min_seq if the term that is being acquired discards acknowledged records.
void Leader::skip_lost_records(Lineage& lineage) const {
  const std::optional<LeaderKey>& key = observed_.key;
  if (!key || (is_member() && !key->accepts_loss)) return;
  lineage.min_seq = std::max({lineage.seq(), witnessed_.seq(), key->seq}) + store::kSeqJump;
}

/// Selects the next phase after this host has acquired the leader key.
void Leader::start_term(Time now) {
  obstacle_.clear();
  next_scan_ = confirmed_at_;
  if (confirmed_key_.fence.empty()) return load_journal(now);
  phase_ = Phase::kFencing;
  fence_step_ = FenceStep::kWaiting;
  fence_at_ = now + *options_.fence_delay;
  next_poll_ = now;
}

void Leader::load_journal(Time now) {
  progress_at_ = now;
  if (owns_journal_) {
    phase_ = Phase::kListing;
  } else if (is_member() && confirmed_key_.state != State::kUploading) {
    restorer_.emplace(env_, options_.journal_dir + ".new", journal_prefix_);
    phase_ = Phase::kRestoring;
  } else {
    if (!options_.journal_dir.empty())
      mirror_.emplace(env_, options_.journal_dir, journal_prefix_, options_.budget);
    phase_ = Phase::kActive;
  }
}

/// Returns the next action of a leader that does not have the journal yet.
Action Leader::prepare_to_serve(Time now, const std::string& timestamp) {
  if (is_member()) {
    if (phase_ != Phase::kFencing && now - progress_at_ > kMaxStalledTtls * options_.ttl) {
      give_up(now, fmt::format("cannot download the journal from etcd: no progress for {} ms",
                               (now - progress_at_) / std::chrono::milliseconds(1)));
    }
    const bool is_fenced = phase_ == Phase::kFencing && fence_step_ == FenceStep::kDone;
    if (resigning_ || is_fenced || phase_ == Phase::kVerifying)
      return prepare_commit(timestamp, {});
    if (phase_ == Phase::kFencing && fence_step_ == FenceStep::kDue) return fence(now);
    if (now >= next_heartbeat() && !has_just_committed_) return prepare_commit(timestamp, {});
  }
  if (phase_ == Phase::kFencing) {
    const bool is_polling = fence_step_ == FenceStep::kWaiting;
    if (is_polling && now >= next_poll_)
      return reports_request(options_.store, confirmed_key_.fence);
    has_just_committed_ = false;
    return Wait{is_polling ? std::min(next_poll_, next_heartbeat()) : next_heartbeat(), {}};
  }
  if (phase_ == Phase::kInstalling) return Install{restorer_->result()};
  if (phase_ == Phase::kListing) {
    return ReadRequest{
        .from = journal_prefix_, .to = end_of_prefix(journal_prefix_), .keys_only = true};
  }
  // Read the latest revision, which a compaction cannot remove. The pages are consistent, because
  // only the holder of the key modifies the journal, and kVerifying confirms that this was us.
  ReadRequest request = restorer_->next();
  request.revision = 0;
  return request;
}

void Leader::evaluate_fence_report(Time sent_at, Time now, const Page& page) {
  next_poll_ = now + options_.ttl / 10;
  const auto reports = parse_reports(page);
  if (!reports.empty() && reports.front().acknowledges(confirmed_key_)) {
    fence_step_ = FenceStep::kDone;
  } else if (sent_at >= fence_at_) {
    fence_step_ = FenceStep::kDue;
  }
}

Action Leader::fence(Time now) {
  fence_step_ = FenceStep::kWaiting;
  // After a stall, the host to be fenced may be the leader again.
  if (now >= lease().expiry) return Wait{now, {}};
  if (std::ranges::count(options_.members, confirmed_key_.fence) == 0) {
    give_up(now,
            fmt::format("cannot fence {}: it is not in 'members'. If that host is down, restart "
                        "one member with --force-failover",
                        confirmed_key_.fence));
    return Wait{now, {}};
  }
  fence_step_ = FenceStep::kRunning;
  return Fence{confirmed_key_.fence};
}

void Leader::on_fenced() noexcept {
  if (phase_ == Phase::kFencing) fence_step_ = FenceStep::kDone;
}

void Leader::add_journal_page(Time now, const Page& page) {
  progress_at_ = now;
  const auto is_last = restorer_->add_page(page);
  if (!is_last) return fail(now, is_last.error().message);
  if (!*is_last) return;
  const Seq seq = restorer_->result().seq;
  if (seq >= confirmed_key_.seq) {
    phase_ = Phase::kVerifying;
    return;
  }
  suspend_store(fmt::format("its journal ends at #{}, but the last leader committed #{}", seq,
                            confirmed_key_.seq),
                witnessed_, seq);
}

void Leader::on_installed() {
  last_written_.reset();
  mirror_.emplace(env_, options_.journal_dir, journal_prefix_, options_.budget);
  mirror_->resume_from(restorer_->result().extents);
  phase_ = Phase::kActive;
}

// --- Transactions ------------------------------------------------------------

/// Returns a Commit with new journal data or a heartbeat, or a Wait if neither is due.
Action Leader::replicate(Time now, const std::string& timestamp) {
  const bool accepts_handover = is_member() && is_active() && !resigning_ && successor_.empty();
  if (std::exchange(has_just_committed_, false) && accepts_handover && now >= next_poll_) {
    next_poll_ = now + options_.ttl / 3;
    return handover_request(options_.store);
  }
  const bool heartbeat_due =
      resigning_ || now >= next_heartbeat() || confirmed_key_.state != desired_state();
  // Queued changes get their own transaction. Combined with a journal batch, they could exceed
  // etcd's limit of 128 operations per transaction.
  if (has_queued_changes() || (heartbeat_due && !mirror_)) return prepare_commit(timestamp, {});
  if (!mirror_) return Wait{next_heartbeat(), {}};
  if (!heartbeat_due && !wake_requested_ && now < next_scan_)
    return Wait{std::min(next_scan_, next_heartbeat()), {}};
  wake_requested_ = false;
  auto batch = mirror_->next();
  if (!batch) {
    const std::string& error = batch.error().message;
    const bool is_stalled = is_member() && now - progress_at_ > kMaxStalledTtls * options_.ttl;
    if (is_stalled || confirmed_key_.state == State::kUploading)
      return step_down_at_once(now, error);
    next_scan_ = now + options_.interval;
    if (!heartbeat_due) return Wait{next_heartbeat(), error};
    return prepare_commit(timestamp, {});
  }
  progress_at_ = now;
  if (batch->empty() && !heartbeat_due) {
    next_scan_ = next_heartbeat();
    if (!batch->is_postponed || !caught_up_at_) caught_up_at_ = now;
    return Wait{next_heartbeat(), {}};
  }
  return prepare_commit(timestamp, *std::move(batch));
}

/// Leaves the key to expire. The state kResigned would declare that the journal is complete and
/// that the daemon has stopped.
Action Leader::step_down_at_once(Time now, const std::string& error) {
  if (!is_member()) return Fail{error};
  give_up(now, error);
  phase_ = Phase::kLeadershipLost;
  return StepDown{reason_};
}

Action Leader::prepare_commit(const std::string& timestamp, std::optional<Batch> batch) {
  pending_key_ = confirmed_key_;
  pending_key_.time = timestamp;
  ++pending_key_.heartbeat;
  pending_key_.state = desired_state();
  if (fence_step_ == FenceStep::kDone) pending_key_.fence.clear();
  if (const MirrorBudget* const budget = options_.budget) {
    pending_key_.journal_bytes = budget->journal.used();
    pending_key_.vm_bytes = budget->vms.used();
    pending_key_.is_throttled = budget->is_throttled();
  }
  has_batch_ = batch.has_value();
  has_all_records_ = batch && batch->has_all_records;
  if (batch) {
    // A batch may not cover the whole journal, so its `seq` can be lower than the previous one. The
    // earlier records are still in etcd, so keep the higher value.
    pending_key_.seq = std::max(pending_key_.seq, batch->seq);
    const bool must_continue = confirmed_key_.state == State::kUploading
                                   ? !batch->is_complete
                                   : resigning_ && !batch->has_all_records && !batch->is_postponed;
    if (must_continue) pending_key_.state = confirmed_key_.state;
  } else if (has_queued_changes()) {
    // Do not resign yet: the journal's last records may still have to be uploaded.
    pending_key_.state = confirmed_key_.state;
    batch = queued_;
    sending_queued_ = true;
  }
  if (pending_key_.state == State::kResigned) pending_key_.successor = successor_;
  std::optional<Lineage> lineage;
  if (pending_key_.state == State::kServing && confirmed_key_.state != State::kServing) {
    lineage = witnessed_;
    lineage->add({pending_key_.term, pending_key_.id, pending_key_.seq});
  }
  send(std::move(batch).value_or(Batch()), std::move(lineage));
  return Commit{&transaction_};
}

/// Starts a transaction that writes `pending_key_`, with `changes` and `lineage`.
void Leader::send(Batch changes, std::optional<Lineage> lineage) {
  transaction_ = {.guard = key_name_,
                  .guard_revision = observed_.revision,
                  .deleted_prefixes = std::move(changes.deleted_prefixes),
                  .puts = std::move(changes.puts),
                  .guard_value = observed_.value};
  if (lineage) {
    lineage->cluster = observed_.cluster;
    transaction_.puts.push_back({lineage_key_name(options_.store), format_lineage(*lineage)});
  }
  pending_lineage_ = std::move(lineage);
  transaction_.puts.push_back({key_name_, format_leader_key(pending_key_)});
  first_sent_at_.reset();
  pending_step_ = PendingStep::kSend;
}

/// Determines from the leader key whether a rejected or unanswered transaction was committed.
void Leader::resolve_outcome(Time now, const Page& page) {
  // A backup can contain this host's last key although other leaders have followed it.
  if (page.cluster != observed_.cluster) return on_guard_failed("etcd's cluster ID has changed");
  const KeyValue key = page.keys.empty() ? KeyValue() : page.keys.front();
  if (key.value == transaction_.puts.back().value) {
    return on_committed(*first_sent_at_, now, key.revision);
  }
  if (key.revision == transaction_.guard_revision && key.value == transaction_.guard_value) {
    // The key is unchanged, but the transaction may still be in flight. Resending is safe: only one
    // of the two can pass the guard, and both write the same value.
    pending_step_ = PendingStep::kSend;
    back_off(now);
    return;
  }
  const auto other = parse_leader_key(key.value);
  if (other && other->id != options_.id && other->state != State::kRecovering) {
    return on_guard_failed(fmt::format("{} is now the leader of store '{}' (term {})", other->host,
                                       options_.store, other->term));
  }
  on_guard_failed(fmt::format("the leader key of store '{}' is missing from etcd or was replaced",
                              options_.store));
}

void Leader::on_guard_failed(const std::string& reason) {
  pending_step_ = PendingStep::kNone;
  if (phase_ == Phase::kAcquiring) return return_to_standby();
  reason_ = "lost leadership: " + reason;
  phase_ = Phase::kLeadershipLost;
}

void Leader::back_off(Time now) {
  next_retry_ = now + backoff_;
  backoff_ = std::min(2 * backoff_, options_.ttl / 10);
}

void Leader::on_committed(Time sent_at, Time now, std::int64_t revision) {
  pending_step_ = PendingStep::kNone;
  backoff_ = kInitialBackoff;
  if (pending_key_.state == State::kRecovering) return return_to_standby();
  has_just_committed_ = true;
  observed_.revision = revision;
  observed_.value = transaction_.puts.back().value;
  confirmed_key_ = latest_seen_ = pending_key_;
  confirmed_at_ = sent_at;
  if (pending_lineage_) witnessed_ = *std::move(pending_lineage_);
  witnessed_.set_seq(confirmed_key_.seq);
  witnessed_.revision = revision;
  if (is_active()) last_written_ = confirmed_key_;
  if (std::exchange(sending_queued_, false)) queued_ = {};
  if (is_released(confirmed_key_.state)) {
    phase_ = exiting_ ? Phase::kFinished : Phase::kLeadershipLost;
  } else if (phase_ == Phase::kAcquiring) {
    start_term(now);
  } else if (phase_ == Phase::kFencing && confirmed_key_.fence.empty()) {
    load_journal(now);
  } else if (phase_ == Phase::kVerifying) {
    phase_ = Phase::kInstalling;
    progress_at_ = now;
  } else if (phase_ == Phase::kActive && has_batch_) {
    mirror_->confirm();
    if (has_all_records_) caught_up_at_ = sent_at;
    next_scan_ = mirror_->is_complete() ? sent_at + options_.interval : sent_at;
  }
}

// --- Ending a term -----------------------------------------------------------

void Leader::hand_over(Time now) {
  if (!holds_key() || resigning_) return;
  resigning_ = true;
  reason_ = fmt::format("handed store '{}' over to {}", options_.store, successor_);
  failure_.clear();
  // If the successor does not take over within a TTL, the other members have priority.
  not_before_ = now + 2 * options_.ttl;
}

void Leader::give_up(Time now, const std::string& reason) {
  if (!holds_key() || resigning_) return;
  resigning_ = true;
  reason_ = fmt::format("resigned as the leader of store '{}'", options_.store);
  obstacle_ = failure_ = reason;
  if (now - kFailureMemory > not_before_) failure_backoff_ = {};
  failure_backoff_ = std::max(options_.ttl, std::min(2 * failure_backoff_, kMaxFailureBackoff));
  not_before_ = now + failure_backoff_;
}

void Leader::on_stepped_down() {
  caught_up_at_.reset();
  queued_ = {};
  sending_queued_ = false;
  has_observed_ = false;
  return_to_standby();
}

void Leader::return_to_standby() {
  // A mirror can resume where it stopped. The journal of an HA store may be the cause of a failure,
  // or contain records that the new leader does not have, so it must be restored from etcd.
  if (is_member() && phase_ != Phase::kAcquiring) may_resume_ = false;
  phase_ = Phase::kStandby;
  resigning_ = exiting_;
  successor_.clear();
  restorer_.reset();
  next_poll_ = Time::min();
}

void Leader::abandon() noexcept {
  pending_step_ = PendingStep::kNone;
  next_retry_ = Time::min();
  phase_ = Phase::kFinished;
}

/// A member keeps running, because its host's clients can still use another leader.
void Leader::fail(Time now, std::string reason) {
  if (!is_member()) {
    phase_ = Phase::kFailed;
    reason_ = std::move(reason);
  } else if (holds_key()) {
    give_up(now, reason);
  } else {
    obstacle_ = std::move(reason);
  }
}

Lease Leader::lease() const {
  return {confirmed_key_.seq, confirmed_at_ + options_.ttl * kLeaseTenths / 10};
}

LeaderKey::State Leader::desired_state() const noexcept {
  if (options_.role == Role::kMirror) return resigning_ ? State::kStopped : State::kMirroring;
  if (resigning_) return State::kResigned;
  if (phase_ == Phase::kFencing && fence_step_ != FenceStep::kDone) return State::kFencing;
  return phase_ == Phase::kActive ? State::kServing : State::kRestoring;
}

}  // namespace vxs::replication
