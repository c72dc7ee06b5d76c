#include "replication/leader/leader.hh"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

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

bool is_released(State state) { return state == State::kResigned || state == State::kStopped; }

}  // namespace

Leader::Leader(Env& env, LeaderOptions options)
    : env_(env),
      options_(std::move(options)),
      key_name_(leader_key_name(options_.store)),
      journal_prefix_(journal_prefix(options_.store)),
      last_written_(options_.last_written),
      force_failover_(options_.force_failover),
      backoff_(kInitialBackoff) {
  for (const auto& saved_key : {options_.last_written, options_.last_seen}) {
    if (saved_key && std::pair(saved_key->term, saved_key->seq) >
                         std::pair(latest_seen_.term, latest_seen_.seq)) {
      latest_seen_ = *saved_key;
    }
  }
}

Action Leader::next_action(Time now, const std::string& timestamp) {
  if (now < next_retry_) return Wait{next_retry_, {}};
  if (pending_step_ == PendingStep::kSend) return Commit{&transaction_};
  if (pending_step_ == PendingStep::kRead) return ReadRequest{.from = key_name_};
  if (resigning_ && phase_ <= Phase::kFencing && options_.role != Role::kBootstrap) return Exit{};
  switch (phase_) {
    case Phase::kStandby:
      if (now < next_poll_) return Wait{next_poll_, {}};
      return leader_request(options_.store);
    case Phase::kFencing:
      return Fence{*observed_key_};
    case Phase::kAcquiring:  // not reached: this phase always has a pending transaction
    case Phase::kRestoring:
      if (resigning_ || now >= next_heartbeat()) return prepare_commit(timestamp, {});
      return restorer_->next();
    case Phase::kInstalling:
      return Install{restorer_->result()};
    case Phase::kListing:
      return ReadRequest{
          .from = journal_prefix_, .to = end_of_prefix(journal_prefix_), .keys_only = true};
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

/// Returns a Commit with new journal data or a heartbeat, or a Wait if neither is due.
Action Leader::replicate(Time now, const std::string& timestamp) {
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
  if (!batch && options_.role == Role::kBootstrap) return Fail{batch.error().message};
  if (!batch) {
    next_scan_ = now + options_.interval;
    if (!heartbeat_due) return Wait{next_heartbeat(), batch.error().message};
    return prepare_commit(timestamp, {});
  }
  if (batch->empty() && !heartbeat_due) {
    next_scan_ = next_heartbeat();
    if (!batch->is_postponed || !caught_up_at_) caught_up_at_ = now;
    return Wait{next_heartbeat(), {}};
  }
  return prepare_commit(timestamp, *std::move(batch));
}

Action Leader::prepare_commit(const std::string& timestamp, std::optional<Batch> batch) {
  pending_key_ = confirmed_key_;
  pending_key_.time = timestamp;
  ++pending_key_.heartbeat;
  pending_key_.state = desired_state();
  if (const MirrorBudget* const budget = options_.budget) {
    pending_key_.journal_bytes = budget->journal.used();
    pending_key_.vm_bytes = budget->vms.used();
    pending_key_.is_throttled = budget->is_throttled();
  }
  has_batch_ = batch.has_value();
  has_all_records_ = batch && batch->has_all_records;
  transaction_ = {
      .guard = key_name_, .guard_revision = revision_, .deleted_prefixes = {}, .puts = {}};
  if (batch) {
    // A batch may not cover the whole journal, so its `seq` can be lower than the previous one. The
    // earlier records are still in etcd, so keep the higher value.
    pending_key_.seq = std::max(pending_key_.seq, batch->seq);
    const bool can_resign =
        options_.role == Role::kBootstrap ? batch->is_complete : batch->has_all_records;
    if (resigning_ && !can_resign && !batch->is_postponed)
      pending_key_.state = confirmed_key_.state;
    transaction_.deleted_prefixes = std::move(batch->deleted_prefixes);
    transaction_.puts = std::move(batch->puts);
  } else if (has_queued_changes()) {
    // Do not resign yet: the journal's last records may still have to be uploaded.
    pending_key_.state = confirmed_key_.state;
    transaction_.deleted_prefixes = queued_.deleted_prefixes;
    transaction_.puts = queued_.puts;
    sending_queued_ = true;
  }
  transaction_.puts.push_back({key_name_, format_leader_key(pending_key_)});
  first_sent_at_.reset();
  pending_step_ = PendingStep::kSend;
  return Commit{&transaction_};
}

void Leader::on_reply(Time sent_at, Time now, const CommitResult& result) {
  if (!first_sent_at_) first_sent_at_ = sent_at;
  if (result.outcome == CommitResult::Outcome::kCommitted)
    return on_committed(sent_at, result.revision);
  pending_step_ = PendingStep::kRead;
  next_retry_ = now;
}

void Leader::on_reply(Time sent_at, Time now, const Result<Page>& page) {
  if (!page) {
    read_failed_ = true;
    if (restorer_) restorer_->reduce_page_size();
    back_off(now);
    return;
  }
  if (pending_step_ != PendingStep::kNone) return resolve_outcome(sent_at, now, *page);
  if (phase_ == Phase::kStandby) return evaluate_leader_key(sent_at, now, *page);
  if (phase_ == Phase::kRestoring) {
    const auto is_last = restorer_->add_page(*page);
    if (!is_last) return fail(is_last.error().message);
    if (*is_last) check_restored();
  } else if (phase_ == Phase::kListing) {
    mirror_.emplace(env_, options_.journal_dir, journal_prefix_, options_.budget);
    if (const auto resumed = mirror_->resume_from(page->keys); !resumed)
      return fail(resumed.error().message);
    phase_ = Phase::kActive;
  }
}

/// Determines from the leader key whether a rejected or unanswered transaction was committed.
void Leader::resolve_outcome(Time sent_at, Time now, const Page& page) {
  const KeyValue* const key = page.keys.empty() ? nullptr : &page.keys.front();
  if (key != nullptr && key->value == transaction_.puts.back().value) {
    return on_committed(*first_sent_at_, key->revision);
  }
  if ((key == nullptr ? 0 : key->revision) == transaction_.guard_revision) {
    // The key is unchanged, but the transaction may still be in flight. Resending is safe: only one
    // of the two can pass the guard, and both write the same value.
    pending_step_ = PendingStep::kSend;
    back_off(now);
    return;
  }
  pending_step_ = PendingStep::kNone;
  if (phase_ == Phase::kAcquiring) {
    phase_ = Phase::kStandby;
    return evaluate_leader_key(sent_at, now, page);
  }
  const auto other = key == nullptr ? std::nullopt : parse_leader_key(key->value);
  reason_ =
      other ? fmt::format("lost leadership: {} is now the leader of store '{}' (term {})",
                          other->host, options_.store, other->term)
            : fmt::format(
                  "lost leadership: the leader key of store '{}' is missing from etcd or invalid",
                  options_.store);
  phase_ = Phase::kLeadershipLost;
}

void Leader::back_off(Time now) {
  next_retry_ = now + backoff_;
  backoff_ = std::min(2 * backoff_, options_.ttl / 10);
}

void Leader::on_committed(Time sent_at, std::int64_t revision) {
  pending_step_ = PendingStep::kNone;
  backoff_ = kInitialBackoff;
  revision_ = revision;
  confirmed_key_ = latest_seen_ = pending_key_;
  confirmed_at_ = sent_at;
  if (std::exchange(sending_queued_, false)) queued_ = {};
  if (is_released(confirmed_key_.state)) {
    phase_ = Phase::kFinished;
  } else if (phase_ == Phase::kAcquiring) {
    start_term();
  } else if (phase_ == Phase::kActive && has_batch_) {
    mirror_->confirm();
    if (has_all_records_) caught_up_at_ = sent_at;
    next_scan_ = mirror_->is_complete() ? sent_at + options_.interval : sent_at;
  }
}

/// Selects the next phase after this host has acquired the leader key.
void Leader::start_term() {
  next_scan_ = confirmed_at_;
  if (owns_journal_) {
    phase_ = Phase::kListing;
  } else if (options_.role == Role::kServe) {
    restorer_.emplace(env_, options_.journal_dir + ".new", journal_prefix_);
    phase_ = Phase::kRestoring;
  } else {
    if (!options_.journal_dir.empty())
      mirror_.emplace(env_, options_.journal_dir, journal_prefix_, options_.budget);
    phase_ = Phase::kActive;
  }
}

/// Fails if the restored journal lacks records that the previous leader committed. Otherwise,
/// proceeds to install it.
void Leader::check_restored() {
  if (restorer_->result().seq < confirmed_key_.seq) {
    return fail(fmt::format(
        "cannot restore store '{}': its journal in etcd ends at #{}, but the last leader committed "
        "#{}. Its keys were modified externally; the local journal is unchanged",
        options_.store, restorer_->result().seq, confirmed_key_.seq));
  }
  phase_ = Phase::kInstalling;
}

void Leader::evaluate_leader_key(Time sent_at, Time now, const Page& page) {
  const auto leader = parse_leader_reply(options_.store, page);
  if (!leader) return fail(leader.error().message);
  const std::optional<LeaderKey>& key = *leader;
  const std::int64_t revision = key ? page.keys.front().revision : 0;
  const bool is_first_read = revision_ < 0, has_changed = revision != revision_;
  if (has_changed) unchanged_since_ = now;
  // The current leader may be configured with a longer TTL than ours.
  const Time ttl = std::max<Time>(options_.ttl, std::chrono::milliseconds(key ? key->ttl_ms : 0));
  if (read_failed_) unchanged_since_ = std::max(unchanged_since_, now - ttl + kGracePeriod);
  read_failed_ = false;
  revision_ = revision;
  observed_key_ = key;
  next_poll_ = now + options_.ttl / 10;
  if (auto allowed = check_can_acquire(key); !allowed)
    return fail(std::move(allowed.error().message));
  owns_journal_ = options_.role != Role::kBootstrap && key && last_written_ &&
                  key->id == last_written_->id && key->term == last_written_->term;
  if (key && key->term >= latest_seen_.term) latest_seen_ = *key;
  if (!key || owns_journal_ || is_released(key->state) || force_failover_) return acquire();
  if (options_.role == Role::kMirror && has_changed && !is_first_read) {
    return fail(
        fmt::format("store '{}' is already being mirrored by {} (id {}): either two hosts have the "
                    "same name, or another vxenstored-replicate is running on this host",
                    options_.store, key->host, key->id));
  }
  if (options_.role == Role::kBootstrap && has_changed && !is_first_read) {
    return fail(
        fmt::format("{} is serving store '{}': stop vxenstored-ha.service on that host first",
                    key->host, options_.store));
  }
  if (sent_at - unchanged_since_ >= ttl) phase_ = Phase::kFencing;
}

/// Returns an error if this host must not become the leader, whether or not the current leader is
/// alive.
Result<void> Leader::check_can_acquire(const std::optional<LeaderKey>& key) const {
  const bool is_ha = options_.role != Role::kMirror;
  if (key && is_mirror(key->state) == is_ha) {
    return rejected(fmt::format("store '{}' already exists in etcd as {}: choose another name",
                                options_.store, is_ha ? "a host's mirror" : "an HA store"));
  }
  if (!is_ha) return {};
  if (options_.role == Role::kBootstrap) {
    if (!key || key->term == options_.replace_term) return {};
    return rejected(fmt::format(
        "store '{}' already exists in etcd (host {}, #{}): use --replace {} to overwrite it",
        options_.store, key->host, key->seq, key->term));
  }
  if (!key && (options_.local_seq > 0 || latest_seen_.term > 0)) {
    const Seq seq = std::max(options_.local_seq, latest_seen_.seq);
    const bool is_local = options_.local_seq > 0 || latest_seen_.host == options_.host;
    const std::string owner =
        is_local ? "this host has records" : latest_seen_.host + " had records";
    const std::string location = is_local ? "on this host" : "on " + latest_seen_.host;
    return rejected(fmt::format(
        "store '{0}' is missing from etcd, but {1} up to #{2}: run 'vxs fleet bootstrap {0} "
        "--journal-dir {3}' {4} to upload them. To start with an empty store instead, remove that "
        "directory and the file 'last-leader' in the state directory on every host",
        options_.store, owner, seq, options_.journal_dir, location));
  }
  const bool is_older = key && (key->term < latest_seen_.term ||
                                (key->term == latest_seen_.term && key->seq < latest_seen_.seq));
  if (!is_older) return {};
  return rejected(
      fmt::format("etcd has term {} and #{} for store '{}', but this host has seen term {} and "
                  "#{}: etcd was probably restored from a backup. Run 'vxs fleet bootstrap {} "
                  "--replace {} --journal-dir {}' to upload this host's journal",
                  key->term, key->seq, options_.store, latest_seen_.term, latest_seen_.seq,
                  options_.store, key->term, options_.journal_dir));
}

void Leader::acquire() {
  const bool keep_journal = owns_journal_ || options_.role == Role::kServe;
  force_failover_ = false;
  phase_ = Phase::kAcquiring;
  pending_key_ = {.host = options_.host,
                  .id = options_.id,
                  .term = std::max(observed_key_ ? observed_key_->term : 0, latest_seen_.term) + 1,
                  .heartbeat = 1,
                  .seq = keep_journal && observed_key_ ? observed_key_->seq : 0,
                  .state = options_.role == Role::kMirror ? State::kMirroring : State::kRestoring,
                  .time = observed_key_ ? observed_key_->time : std::string()};
  if (options_.role != Role::kMirror) {
    pending_key_.ttl_ms = static_cast<std::uint64_t>(options_.ttl / std::chrono::milliseconds(1));
  }
  // Record the final sequence number now. If the upload is interrupted, check_restored() then
  // prevents any host from serving the partial journal.
  if (options_.role == Role::kBootstrap) pending_key_.seq = options_.local_seq;
  transaction_ = {
      .guard = key_name_, .guard_revision = revision_, .deleted_prefixes = {}, .puts = {}};
  if (!keep_journal) transaction_.deleted_prefixes.push_back(journal_prefix_);
  transaction_.puts.push_back({key_name_, format_leader_key(pending_key_)});
  first_sent_at_.reset();
  pending_step_ = PendingStep::kSend;
}

void Leader::on_fence_result(Time now, bool ok) {
  if (ok) return acquire();
  phase_ = Phase::kStandby;
  next_poll_ = now + options_.ttl;
}

void Leader::on_installed() {
  mirror_.emplace(env_, options_.journal_dir, journal_prefix_);
  mirror_->resume_from(restorer_->result().extents);
  phase_ = Phase::kActive;
}

void Leader::on_stepped_down() {
  phase_ = Phase::kStandby;
  caught_up_at_.reset();
  queued_ = {};
  sending_queued_ = false;
  revision_ = -1;
  next_poll_ = Time::min();
  // A mirror can resume where it stopped. The journal of an HA store may contain records that the
  // new leader does not have, so it must be restored from etcd.
  last_written_ = options_.role == Role::kMirror ? std::optional(confirmed_key_) : std::nullopt;
}

void Leader::abandon() noexcept {
  pending_step_ = PendingStep::kNone;
  next_retry_ = Time::min();
  phase_ = Phase::kFinished;
}

void Leader::fail(std::string reason) {
  phase_ = Phase::kFailed;
  reason_ = std::move(reason);
}

Lease Leader::lease() const {
  return {confirmed_key_.seq, confirmed_at_ + options_.ttl * kLeaseTenths / 10};
}

LeaderKey::State Leader::desired_state() const noexcept {
  if (options_.role == Role::kMirror) return resigning_ ? State::kStopped : State::kMirroring;
  if (resigning_) return State::kResigned;
  return phase_ == Phase::kActive ? State::kServing : State::kRestoring;
}

}  // namespace vxs::replication
