#include "replication/pool/replicator.hh"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

namespace vxs::replication {
namespace {

/// Length of the lease, in tenths of the TTL. The lease expires before another host can fail over,
/// even if the two clocks run at different rates.
constexpr int kLeaseTenths = 8;
/// Initial delay before retrying after an etcd error. It doubles with each error, up to a tenth of
/// the TTL.
constexpr Time kInitialBackoff = std::chrono::milliseconds(5);

}  // namespace

Replicator::Replicator(ReplicatorOptions options)
    : options_(std::move(options)),
      key_name_(leader_key_name(options_.store)),
      latest_seen_(options_.last_written.value_or(LeaderKey())),
      highest_term_(latest_seen_.term),
      backoff_(kInitialBackoff) {}

Action Replicator::next_action(Time now, const std::string& timestamp) {
  if (interruption_) {
    const bool is_final = !std::holds_alternative<StepDown>(*interruption_);
    return is_final ? *interruption_ : *std::exchange(interruption_, std::nullopt);
  }
  if (now < next_retry_) return Wait{next_retry_};
  if (pending_ && pending_->needs_read) return ReadRequest{.from = key_name_};
  if (pending_) return Commit{&pending_->transaction};
  timestamp_ = timestamp;
  return step(now);
}

void Replicator::on_reply(Time sent_at, Time now, const Result<Page>& page) {
  if (!page) back_off(now);
  if (!pending_) return on_read(sent_at, now, page);
  if (page) resolve_outcome(now, *page);
}

void Replicator::on_reply(Time sent_at, Time now, const CommitResult& result) {
  const bool is_committed = result.outcome == CommitResult::Outcome::kCommitted;
  if (!pending_) return on_unguarded_commit(now, is_committed);
  if (is_committed && result.cluster == expected_.cluster)
    return confirm(sent_at, now, result.revision);
  if (!pending_->first_sent_at) pending_->first_sent_at = sent_at;
  pending_->needs_read = true;
}

Lease Replicator::lease() const {
  return {key_.seq, committed_at_ + options_.ttl * kLeaseTenths / 10};
}

void Replicator::observe(const StoreState& state) {
  expected_ = {state.value, state.revision, state.cluster};
  if (state.key) latest_seen_ = *state.key;
  highest_term_ = std::max(highest_term_, latest_seen_.term);
}

LeaderKey Replicator::next_term_key(LeaderKey::State state) const {
  return {.host = options_.host,
          .id = options_.id,
          .term = highest_term_ + 1,
          .heartbeat = 1,
          .state = state,
          .ttl_ms = is_agent(state)
                        ? 0
                        : static_cast<std::uint64_t>(options_.ttl / std::chrono::milliseconds(1)),
          .time = latest_seen_.time};  // the data is no newer than before
}

LeaderKey Replicator::next_key(LeaderKey::State state, Seq seq) const {
  LeaderKey next = key_;
  next.time = timestamp_;
  ++next.heartbeat;
  next.state = state;
  // A batch may not cover the whole journal, but the earlier records are still in etcd.
  next.seq = std::max(next.seq, seq);
  return next;
}

Action Replicator::send(LeaderKey key, Batch changes, std::optional<Lineage> lineage) {
  Transaction transaction{.guards = {{key_name_, expected_.revision, expected_.value}},
                          .deleted_prefixes = std::move(changes.deleted_prefixes),
                          .puts = std::move(changes.puts)};
  if (lineage) {
    lineage->cluster = expected_.cluster;
    lineage->members.clear();
    transaction.puts.push_back({lineage_key_name(options_.store), format_lineage(*lineage)});
  }
  transaction.puts.push_back({key_name_, format_leader_key(key)});
  pending_ = Pending{std::move(transaction), std::move(key), std::move(lineage)};
  return Commit{&pending_->transaction};
}

/// Determines from the leader key whether a rejected or unanswered transaction was committed.
void Replicator::resolve_outcome(Time now, const Page& page) {
  const auto lose = [this](const std::string& cause) {
    pending_.reset();
    on_guard_failed("lost leadership: " + cause);
  };
  // A backup can contain this host's last key although other leaders have followed it.
  if (page.cluster != expected_.cluster) return lose("etcd's cluster ID has changed");
  const KeyValue found = page.keys.empty() ? KeyValue() : page.keys.front();
  if (found.value == pending_->transaction.puts.back().value)
    return confirm(*pending_->first_sent_at, now, found.revision);
  if (found.revision == expected_.revision && found.value == expected_.value) {
    // The key is unchanged, but the transaction may still be in flight. Resending is safe: only one
    // of the two can pass the guard, and both write the same value.
    pending_->needs_read = false;
    return back_off(now);
  }
  const auto other = parse_leader_key(found.value);
  if (other && other->id != options_.id && other->state != LeaderKey::State::kRecovering) {
    return lose(fmt::format("{} is now the leader of store '{}' (term {})", other->host,
                            options_.store, other->term));
  }
  lose(fmt::format("the leader key of store '{}' is missing from etcd or was replaced",
                   options_.store));
}

void Replicator::confirm(Time sent_at, Time now, std::int64_t revision) {
  Pending done = *std::exchange(pending_, std::nullopt);
  backoff_ = kInitialBackoff;
  expected_.revision = revision;
  expected_.value = std::move(done.transaction.puts.back().value);
  key_ = latest_seen_ = std::move(done.key);
  highest_term_ = key_.term;
  committed_at_ = sent_at;
  on_committed({sent_at, now, revision, std::move(done.lineage)});
}

void Replicator::back_off(Time now) {
  next_retry_ = now + backoff_;
  backoff_ = std::min(2 * backoff_, options_.ttl / 10);
}

}  // namespace vxs::replication
