// The part of Leader that runs while this host does not hold the key.
#include <fmt/format.h>

#include <algorithm>
#include <set>
#include <utility>

#include "protocol/escape.hh"
#include "replication/ha/leader.hh"
#include "replication/ha/recovery.hh"
#include "store/state/seq_jump.hh"

namespace vxs::replication {

Action Leader::act(Standby& standby, Time now) {
  if (is_exiting_) return Exit{};
  if (standby.step == Standby::Step::kReport) return Commit{&standby.report};
  if (standby.step == Standby::Step::kReadReports) return reports_request(options().store);
  if (now >= membership_.next_read) return request_members(now);
  return standby.poller.next(now);
}

void Leader::evaluate_key(Standby& standby, Time sent_at, Time now, const Page& page) {
  KeyPoller& poller = standby.poller;
  if (auto updated = poller.update(sent_at, now, page, /*expects_agent=*/false); !updated) {
    obstacle_ = updated.error().text();
    return;
  }
  const StoreState& state = poller.state();
  if (state.key && state.key->term != latest_seen().term) standby.cannot_reach_leader = false;
  observe(state);
  if (handle_data_loss(standby)) return;
  if (state.key && state.key->state == LeaderKey::State::kRecovering) {
    standby.step = Standby::Step::kReadReports;
    return queue_report(standby, now);
  }
  if (state.key) {
    witnessed_ = state.lineage;
    witness_members();
  }
  obstacle_ = find_obstacle(state, now);
  const bool owns_journal = local_.may_resume && poller.is_term_of(local_.last_written);
  if (obstacle_.empty() && has_turn(poller, now) && poller.may_take_over(owns_journal))
    return acquire(state, owns_journal);
  if (state.key) queue_report(standby, now);
}

/// Returns the reason why this member must leave the leadership to others, or "".
std::string Leader::find_obstacle(const StoreState& state, Time now) const {
  if (const auto address = own_address(); !address) return address.error().text();
  // A store that has never been served has no format.
  const std::string format = state.key ? state.key->journal_format : "";
  if (!format.empty() && format != kJournalFormat) {
    return fmt::format(
        "unsupported journal format {} of store '{}' (expected {}): upgrade vxenstored on this "
        "host",
        protocol::escaped(format), options().store, kJournalFormat);
  }
  return now < backoff_.until ? backoff_.failure : std::string();
}

/// Returns false while other members should have the first chance to acquire the key.
bool Leader::has_turn(const KeyPoller& poller, Time now) const {
  const std::optional<LeaderKey>& current = poller.state().key;
  if (!current) return now >= backoff_.until;
  if (current->state == LeaderKey::State::kUploading) return false;
  if (current->successor == options().host) return true;
  if (is_yielding_ && !poller.has_expired(is_released(current->state) ? 1 : 2)) return false;
  return now >= backoff_.until;
}

// --- Reports -----------------------------------------------------------------

void Leader::set_leader_unreachable(bool is_unreachable) noexcept {
  if (auto* const standby = std::get_if<Standby>(&phase_))
    standby->cannot_reach_leader = is_unreachable;
}

MemberReport Leader::make_report(const Standby& standby, Time now) const {
  const LeaderKey& current = *standby.poller.state().key;
  MemberReport report{.host = options().host,
                      .term = current.term,
                      .id = current.id,
                      .obstacle = obstacle_,
                      .cannot_reach_leader = standby.cannot_reach_leader,
                      .was_unreachable = now < backoff_.unreachable_until};
  if (current.state != LeaderKey::State::kRecovering) return report;
  // A backup lacks the members that were added later, and one of them may have the newest journal.
  std::set<std::string> names(witnessed_.members.begin(), witnessed_.members.end());
  for (const Member& member : members()) names.insert(member.name);
  report.witnessed = witnessed_;
  report.witnessed.members.assign(names.begin(), names.end());
  report.journal = local_lineage();
  return report;
}

/// Makes this host's report the next step, if it has changed or is due.
void Leader::queue_report(Standby& standby, Time now) const {
  Transaction report = report_transaction(options().store, make_report(standby, now));
  if (now < standby.next_report && report.puts.front().value == standby.report.puts.front().value)
    return;
  standby.report = std::move(report);
  standby.step = Standby::Step::kReport;
}

void Leader::on_unguarded_commit(Time now, bool is_committed) {
  auto& standby = std::get<Standby>(phase_);
  standby.step = Standby::Step::kPoll;
  standby.next_report = is_committed ? now + options().ttl : now;
}

// --- Recovering from data loss in etcd ---------------------------------------

/// Returns true if etcd has lost data and this host has started to suspend the store.
bool Leader::handle_data_loss(Standby& standby) {
  const StoreState& state = standby.poller.state();
  const std::optional<LeaderKey>& current = state.key;
  std::string evidence = detect_rollback(state, witnessed_);
  if (evidence.empty() && !current && local_.initial_seq > 0) {
    evidence = fmt::format("this host has a journal up to #{}, which is missing from etcd",
                           local_.initial_seq);
  }
  const bool has_failed = std::exchange(standby.has_failed_to_suspend, false);
  if (current && current->state == LeaderKey::State::kUploading &&
      (standby.poller.has_expired() || !evidence.empty())) {
    suspend_store("the upload of its journal was interrupted", current, state.lineage, 0);
    return true;
  }
  if (evidence.empty()) return false;
  if (has_failed && current && current->state == LeaderKey::State::kServing) {
    // A busy leader modifies the key faster than this host can read and replace it.
    standby.report = handover_transaction(options().store, *current, options().host);
    standby.step = Standby::Step::kReport;
  } else {
    suspend_store(evidence, current, state.lineage, current ? current->seq : 0);
  }
  return true;
}

/// Puts the store into the state kRecovering, which deposes any leader. `stored` and `seq` describe
/// the journal in etcd.
void Leader::suspend_store(const std::string& evidence, const std::optional<LeaderKey>& previous,
                           Lineage stored, Seq seq) {
  obstacle_ = fmt::format(
      "etcd has lost data of store '{}', or was restored from a backup: {}. Suspending the store",
      options().store, evidence);
  LeaderKey first = first_key(LeaderKey::State::kRecovering, previous);
  first.seq = seq;
  // The next leader must outlast the lease of the leader that is being deposed.
  if (previous) first.ttl_ms = std::max(first.ttl_ms, previous->ttl_ms);
  Batch changes;
  if (previous && previous->state == LeaderKey::State::kUploading)
    changes.deleted_prefixes.push_back(journal_prefix(options().store));
  stored.generation = std::max(stored.generation, witnessed_.generation);
  send(std::move(first), std::move(changes), std::move(stored));
  phase_ = Suspending{};
}

/// Returns the contents of the journal directory, or nullopt if it has no usable journal.
std::optional<Lineage> Leader::local_lineage() const {
  const std::optional<LeaderKey>& written = local_.last_written;
  if (!written) return std::nullopt;
  Lineage journal = witnessed_;
  const auto own = std::ranges::find_if(journal.terms, [&written](const Lineage::Term& term) {
    return term.number == written->term && term.id == written->id;
  });
  const auto seq = last_seq(env_, options().journal_dir);
  if (own == journal.terms.end() || !seq || *seq < own->seq) return std::nullopt;
  // If there was a later term, it has replaced this journal's uncommitted records.
  if (own + 1 == journal.terms.end()) own->seq = *seq;
  journal.terms.erase(own + 1, journal.terms.end());
  return journal;
}

/// Ends the recovery if this host's journal is the one to use, or if the administrator has selected
/// the journal in etcd.
void Leader::evaluate_reports(Standby& standby, Time now, const Page& page) {
  standby.step = Standby::Step::kPoll;
  const StoreState& state = standby.poller.state();
  std::vector<MemberReport> reports = parse_reports(page);
  // This host's report in etcd can predate a reboot.
  std::erase_if(reports, [this](const auto& report) { return report.host == options().host; });
  const std::optional<Lineage> journal = reports.emplace_back(make_report(standby, now)).journal;
  const RecoveryPlan plan = plan_recovery(options().store, state, std::move(reports));
  obstacle_ = fmt::format("store '{}' is suspended because etcd has lost data; {}", options().store,
                          plan.advice);
  if (const std::string own = find_obstacle(state, now); !own.empty()) {
    obstacle_ += ". In addition, " + own;
    return;
  }
  if (!standby.poller.has_expired()) return;
  const std::string& source = state.key->accepts_loss ? state.key->successor : plan.source;
  if (source == options().host && journal) return acquire_to_upload(state, *journal);
  if (source.empty() && state.key->accepts_loss) acquire(state, false);
}

// --- Acquiring the key -------------------------------------------------------

/// Returns the key with which this host replaces `previous`. It describes the same journal.
LeaderKey Leader::first_key(LeaderKey::State state,
                            const std::optional<LeaderKey>& previous) const {
  LeaderKey first = next_term_key(state);
  first.term = std::max(first.term, witnessed_.term() + 1);
  first.address = own_address().value_or("");
  if (previous) {
    first.seq = previous->seq;
    first.journal_format = previous->journal_format;
  }
  return first;
}

void Leader::acquire(const StoreState& state, bool owns_journal) {
  Lineage lineage = state.lineage;
  if (state.key && state.key->state == LeaderKey::State::kRecovering) end_recovery(state, lineage);
  send(first_key(LeaderKey::State::kRestoring, state.key), {}, std::move(lineage));
  phase_ = Acquiring{owns_journal};
}

/// Starts a term that replaces the journal in etcd with this host's, whose contents are `lineage`.
void Leader::acquire_to_upload(const StoreState& state, Lineage lineage) {
  LeaderKey first = first_key(LeaderKey::State::kUploading, state.key);
  first.seq = lineage.seq();
  end_recovery(state, lineage);
  send(std::move(first), {.deleted_prefixes = {journal_prefix(options().store)}, .puts = {}},
       std::move(lineage));
  phase_ = Acquiring{false};
}

/// Makes `lineage` supersede all others, and skip the numbers of any records that it discards.
void Leader::end_recovery(const StoreState& state, Lineage& lineage) const {
  lineage.generation = state.lineage.generation + 1;
  if (!state.key->accepts_loss) return;
  lineage.min_seq = std::max({lineage.seq(), witnessed_.seq(), state.key->seq}) + store::kSeqJump;
}

}  // namespace vxs::replication
