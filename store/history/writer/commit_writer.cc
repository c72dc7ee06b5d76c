#include "store/history/writer/commit_writer.hh"

#include <array>
#include <cassert>
#include <string>
#include <utility>
#include <variant>

#include "store/base/clocks.hh"
#include "store/history/format/commit_message.hh"
#include "store/history/format/history_source.hh"
#include "store/history/format/message_builder.hh"
#include "store/history/format/missing_periods.hh"
#include "store/history/format/newest_seq.hh"
#include "store/history/format/op.hh"
#include "store/history/format/refusal.hh"
#include "store/history/format/secrets.hh"
#include "store/history/writer/device_changes.hh"
#include "store/history/writer/pack_meter.hh"
#include "store/state/seq_jump.hh"

namespace vxs::store {
namespace {

/// Returns a payer whose main bucket is charged, even if the domain is over quota.
Payer without_reserve(DomId domid) noexcept { return {.domid = domid, .author = domid}; }

}  // namespace

CommitWriter::CommitWriter(RepositoryFiles& files, ObjectStore& objects, Branches& branches,
                           const Redaction& redaction, const HistoryOptions& options)
    : files_(files),
      objects_(objects),
      branches_(branches),
      redaction_(redaction),
      records_watches_(options.record_watches),
      squash_policy_(options.squash_rate, options.exempt_domains),
      quota_(options.guest_burst_bytes, options.guest_bytes_per_day, options.exempt_domains),
      quota_file_(files),
      tree_({.files = files,
             .objects = objects,
             .branches = branches,
             .redaction = redaction,
             .quota = quota_,
             .squash_policy = squash_policy_,
             .store_has_value = store_has_value_,
             .on_load = [this] { return deferred_.read_stale_file(); }},
            options),
      deferred_(tree_, branches, quota_),
      watches_(tree_.watch_log(), quota_, store_has_value_,
               options.exempt_domains.empty() ? DomId{0} : options.exempt_domains.front(),
               options.exempt_domains.empty() ? DomId{0} : options.exempt_domains.back()) {}

Result<void> CommitWriter::open() {
  const auto saved = VXS_TRY(quota_file_.load());
  if (saved.aggregate_pending && has_head()) deferred_.mark_as_lost();
  for (const auto& guest : saved.guests) quota_.restore(guest);
  return {};
}

Result<void> CommitWriter::add(const Record& record) {
  const auto [seq, time_us] =
      std::visit([](const auto& typed) { return std::pair(typed.seq, typed.time_us); }, record);
  assert(seq > branches_.last_seq() && !fatal_error());

  // 1. Write the commits that have become due before this record.
  VXS_TRY(flush_aggregate(time_us));
  VXS_TRY(tree_.set_time(time_us));

  // 2. Commit, squash, defer or skip the record.
  if (auto result = add_record(record); !result) {
    tree_.abandon_record(result.error());
    return result;
  }

  // 3. Advance the position, even if the record has no commit.
  branches_.set_last_seq(seq);
  tree_.trim_cache();
  return {};
}

Result<void> CommitWriter::add_record(const Record& record) {
  if (const auto* state = std::get_if<StateRecord>(&record)) return add_state(*state);
  VXS_TRY(tree_.load());
  if (const auto* commit = std::get_if<CommitRecord>(&record)) return add_commit(*commit);
  if (const auto* attempt = std::get_if<AttemptRecord>(&record)) return add_attempt(*attempt);
  return add_start(std::get<StartRecord>(record));
}

Result<void> CommitWriter::add_commit(const CommitRecord& record) {
  const Decision decision = VXS_TRY(decide(record));
  switch (decision.treatment) {
    case Treatment::kSkip:
      break;
    case Treatment::kDefer:
      return deferred_.add(record, decision.payer);
    case Treatment::kDeferInPart:
      return add_over_quota_cleanup(record, decision.payer);
    case Treatment::kSquash:
      return tree_.add_to_squash(make_edit(record, decision), decision.payer, decision.max_records);
    case Treatment::kOwnCommit:
      return add_own_commit(record, decision);
  }
  return {};
}

// The first case that applies decides. The limits apply to clients, and not to the daemon's own
// changes or to the root commit.
Result<CommitWriter::Decision> CommitWriter::decide(const CommitRecord& record) {
  const bool is_limited = record.kind != CommitKind::kDaemon && has_head();

  // 1. Skip a write that changes nothing, so that it does not use up the guest's quota.
  if (is_limited && is_redundant(record)) {
    squash_policy_.charge_omitted(record.origin.domid, record.time_us);
    return Decision{Treatment::kSkip};
  }

  Payer payer = without_reserve(record.origin.domid);
  if (record.is_cleanup()) {
    payer = quota_.author_as_payer(record.origin, record.changes, record.time_us);
  } else if (is_limited) {
    payer = quota_.find_payer(record.origin, record.changes, record.time_us, store_has_value_);
  }

  // 2. Defer only a part of the clean-up after an over-quota guest. A dead driver domain takes
  // other VMs' devices with it, which its quota must not hide.
  if (payer.is_over_quota && record.is_cleanup()) return Decision{Treatment::kDeferInPart, payer};

  // 3. Defer the changes of an over-quota guest, so that it cannot displace the history of others.
  // Its reserve still pays for changes to its devices, which `vxs why` needs.
  if (payer.is_over_quota &&
      !(quota_.has_reserve(payer.domid) && fits_reserve(record.changes, payer.domid))) {
    squash_policy_.charge_omitted(payer.domid, record.time_us);
    return Decision{Treatment::kDefer, payer};
  }

  // The record is applied now, so the deferred changes that it builds on come first. They can
  // close the squashed commit, whose cost counts towards the commit rate in the next case.
  const bool best_effort = VXS_TRY(deferred_.commit_overlapping(record, payer));

  // 4. Squash the record if its payer exceeds the commit rate or makes the history lag.
  const unsigned max_records =
      is_limited ? squash_policy_.admit(payer.domid, record.time_us, lag_us_) : 1;
  if (max_records > 1) return Decision{Treatment::kSquash, payer, best_effort, max_records};

  // 5. Any other record gets its own commit.
  return Decision{Treatment::kOwnCommit, payer, best_effort};
}

bool CommitWriter::is_redundant(const CommitRecord& record) const {
  if (record.kind != CommitKind::kSingle || record.changes.size() != 1 ||
      !quota_.is_guest(record.origin.domid)) {
    return false;
  }
  const Change& change = record.changes.front();
  // An ingested log has no live counters, and its earlier values may be unknown.
  return change.kind == ChangeKind::kWrite && !is_signal_path(change.path) &&
         store_has_value_(change.path, change.value) &&
         !parse_history_source(branches_.boot_id()).is_ingested();
}

WorkingTree::Edit CommitWriter::make_edit(const CommitRecord& record,
                                          const Decision& decision) const {
  MessageParts parts =
      tree_.describe(record.seq, record.time_us, record.is_cleanup() ? Origin{} : record.origin);
  parts.by_daemon = record.kind == CommitKind::kDaemon;
  parts.in_transaction =
      record.kind == CommitKind::kTransaction || record.kind == CommitKind::kMerge;
  parts.tx_id = record.tx_id;
  parts.base_seq = record.base_seq;
  parts.note = record.note;
  parts.details = record.details;
  if (decision.payer.is_over_quota) parts.details.steps = {};  // The reserve is for changes.
  return {record.changes, parts, decision.best_effort};
}

Result<void> CommitWriter::add_own_commit(const CommitRecord& record, const Decision& decision) {
  auto draft = VXS_TRY(tree_.begin());
  std::optional<CommitWindow::Match> base;
  if (record.kind == CommitKind::kMerge && has_head())
    base = VXS_TRY(branches_.find_base(record.base_seq));
  VXS_TRY(draft.append_record(make_edit(record, decision), base));
  if (record.kind != CommitKind::kDaemon || record.is_cleanup()) draft.charge(decision.payer);
  return {};
}

// Changes to shallow nodes that the history holds are never deferred. The guest has paid for the
// creation of each such node, and can have it removed only once.
Result<void> CommitWriter::add_over_quota_cleanup(const CommitRecord& record, const Payer& payer) {
  std::vector<Change> urgent;
  std::vector<Change> deferred;
  for (const Change& change : record.changes) {
    bool is_urgent = false;
    if (may_hold_device(change.path)) is_urgent = VXS_TRY(tree_.contains(change.path));
    (is_urgent ? urgent : deferred).push_back(change);
  }
  CommitRecord part = record;
  if (!urgent.empty()) {
    part.changes = urgent;
    // The guest's next boot needs the reserve.
    Decision decision{Treatment::kOwnCommit, without_reserve(payer.domid)};
    decision.best_effort = VXS_TRY(deferred_.commit_overlapping(part, decision.payer));
    VXS_TRY(add_own_commit(part, decision));
  }
  part.changes = deferred;
  return deferred.empty() ? Result<void>{} : deferred_.add(part, payer);
}

Result<void> CommitWriter::add_attempt(const AttemptRecord& record) {
  if (!has_head()) return {};  // There is no commit to use as the base.
  const Payer payer = quota_.author_as_payer(record.origin, record.changes, record.time_us);
  if (payer.is_over_quota) {
    squash_policy_.charge_omitted(payer.domid, record.time_us);
    return omit_attempt(record, "over history quota");
  }
  // Each attempt of a guest that exceeds its commit rate would end the squashed commit.
  if (quota_.is_guest(payer.domid) && squash_policy_.admit(payer.domid, record.time_us, 0) > 1)
    return omit_attempt(record, "above commit rate");

  auto draft = VXS_TRY(tree_.begin());
  const auto base = VXS_TRY(branches_.find_base(record.base_seq));
  MessageParts parts = tree_.describe(record.seq, record.time_us, record.origin);
  parts.kind = MessageKind::kFailed;
  parts.in_transaction = true;
  parts.tx_id = record.tx_id;
  parts.base_seq = record.base_seq;
  parts.attempt = &record;
  parts.details = record.details;
  // The transaction's tree copies cached directories but does not fill the cache. Load them here,
  // or a guest could make the writer read a deep path from the packs again for each conflict.
  for (const Change& change : record.changes) VXS_TRY(tree_.contains(change.path));
  const ObjectId commit = VXS_TRY(draft.write_transaction(base, {record.changes, parts}));
  branches_.add_failed(commit, record.seq, record.time_us);
  draft.charge(payer);
  ++conflicts_;
  return {};
}

// This needs no draft, because the marker depends on neither the tree nor the head of `main`.
Result<void> CommitWriter::omit_attempt(const AttemptRecord& record, std::string_view reason) {
  const PackMeter meter(objects_);
  branches_.omit_failed(record, reason);
  quota_.charge(record.origin.domid, static_cast<double>(meter.bytes()));
  return {};
}

Result<void> CommitWriter::add_start(const StartRecord& record) {
  VXS_TRY(tree_.close_squash());  // A commit belongs to one run of the daemon.
  branches_.set_boot_id(sanitise_name(record.boot_id));
  return {};
}

Result<void> CommitWriter::add_state(const StateRecord& record) {
  quota_.track_lifecycle(record);
  if (const auto* refused = std::get_if<RequestRefused>(&record.change))
    return add_refusal(record, *refused);
  if (const auto domid = affected_domain(record.change)) return add_domain_event(record, *domid);
  return records_watches_ ? add_to_watch_log(record) : Result<void>{};
}

Result<void> CommitWriter::add_domain_event(const StateRecord& record, DomId domid) {
  VXS_TRY(tree_.load());
  const std::string path = domain_file_path(domid);
  const auto text = VXS_TRY(tree_.read_file(path));
  const auto update = update_domain_file(text, record.change, record.time_us);
  if (!update) return {};

  auto draft = VXS_TRY(tree_.begin());
  VXS_TRY(draft.write_file(path, update->text));
  if (DomainEvent::parse(update->event).op == Op::kReleased) {
    watches_.add_release(domid, record.seq, record.time_us);
    omitted_refusals_.erase(domid);
  }
  const ObjectId root = VXS_TRY(draft.flush_with_watches());
  const std::string_view contents = update->text.empty() ? text : update->text;
  const std::string name = domid == 0 ? std::string() : tree_.vm_name(domid);
  draft.append_by_daemon(
      root, record.seq, record.time_us,
      make_domain_event_message({.seq = record.seq,
                                 .time_us = record.time_us,
                                 .domid = domid,
                                 .name = name,
                                 .incarnation = domain_file_value(contents, "incarnation"),
                                 .connection = record.request.connection,
                                 .event = update->event,
                                 .boot_id = branches_.boot_id()}));
  return {};
}

Result<void> CommitWriter::add_to_watch_log(const StateRecord& record) {
  VXS_TRY(tree_.load());
  watches_.add(record);
  if (!watch_log().is_full()) return {};
  auto draft = VXS_TRY(tree_.begin());
  if (!watch_log().is_full()) return {};  // The squashed commit has taken the events.
  const ObjectId root = VXS_TRY(draft.flush_with_watches());
  draft.append_by_daemon(
      root, record.seq, record.time_us,
      make_marker_message("record watches", record.seq, record.time_us, branches_.boot_id()));
  return {};
}

Result<void> CommitWriter::add_refusal(const StateRecord& record, const RequestRefused& refused) {
  if (!has_head()) return {};  // There is no tree to repeat.
  const Payer payer{
      .domid = refused.domid,
      .author = refused.domid,
      .is_over_quota = quota_.is_over_quota(refused.domid, refused.incarnation, record.time_us)};
  const bool is_vital =
      refused.request == kRingRequest || is_reserved_path(refused.path, payer.domid);
  if (!payer.is_over_quota || (is_vital && quota_.has_reserve(payer.domid)))
    return write_refusal(record, refused, payer);

  OmittedRefusals& omitted = omitted_refusals_[refused.domid];
  omitted.add(refused, record.time_us);
  if (!omitted.is_due(record.time_us)) return {};
  VXS_TRY(write_refusal(record, omitted.record(), without_reserve(payer.domid)));
  omitted.on_recorded(record.time_us);
  return {};
}

Result<void> CommitWriter::write_refusal(const StateRecord& record, const RequestRefused& refused,
                                         const Payer& payer) {
  auto draft = VXS_TRY(tree_.begin());
  MessageParts parts = tree_.describe(record.seq, record.time_us, record.watcher);
  parts.origin.domid = refused.domid;
  parts.origin.incarnation = refused.incarnation;
  const std::string event = format_refusal({.request = std::string(refused.request),
                                            .error = std::string(refused.error),
                                            .path = std::string(refused.path),
                                            .quota = std::string(refused.quota),
                                            .limit = refused.limit,
                                            .count = refused.count});
  draft.append({.tree = branches_.head().tree,
                .seq = record.seq,
                .time_us = record.time_us,
                .author = tree_.format_author(parts),
                .message = make_refusal_message(parts, event)});
  draft.charge(payer);
  return {};
}

Result<bool> CommitWriter::flush_aggregate(std::int64_t time_us) {
  const bool at_shutdown = time_us == kShutdownTime;
  if (!at_shutdown && !deferred_.is_due(time_us)) return false;
  const ObjectId previous_head = branches_.head().commit;
  VXS_TRY(deferred_.commit_all(at_shutdown ? 0 : time_us));
  return branches_.head().commit != previous_head;
}

Result<void> CommitWriter::add_snapshot(const Tree& tree, Seq seq, std::int64_t time_us,
                                        Seq gap_from, Seq gap_to, std::uint64_t changes,
                                        std::string_view reason,
                                        std::span<const DomainSnapshot> domains,
                                        WatchSnapshot watches) {
  if (seq <= branches_.last_seq() && !branches_.head().tree.is_null()) return {};
  auto draft = VXS_TRY(tree_.begin());
  // This boot's start record, which normally sets the boot ID, may have been skipped.
  const std::string previous_boot_id = branches_.boot_id();
  branches_.use_own_boot_id();
  if (gap_from != 0) VXS_TRY(record_gap(cause_of_reason(reason), gap_from, gap_to, time_us));
  if (previous_boot_id != branches_.boot_id()) quota_.retire_all(time_us);
  watches.keeps_connections &= previous_boot_id == branches_.boot_id();
  if (gap_from != 0 && gap_hides_reset(reason, branches_.boot_id(), previous_boot_id))
    VXS_TRY(draft.clear());
  VXS_TRY(draft.import_tree(tree, seq, domains));
  deferred_.clear();
  VXS_TRY(watches_.add_snapshot(watches, seq, time_us));
  const ObjectId root = VXS_TRY(draft.flush_with_watches());
  draft.append_by_daemon(root, seq, time_us,
                         make_snapshot_message({.seq = seq,
                                                .time_us = time_us,
                                                .gap_from = gap_from,
                                                .gap_to = gap_to,
                                                .changes = changes,
                                                .reason = reason,
                                                .boot_id = branches_.boot_id()}));
  return {};
}

Result<void> CommitWriter::add_gap(Seq seq, std::int64_t time_us, std::string_view reason) {
  auto draft = VXS_TRY(tree_.begin());
  draft.append_by_daemon(branches_.head().tree, seq, time_us,
                         make_snapshot_message({.seq = seq,
                                                .time_us = time_us,
                                                .gap_from = seq,
                                                .gap_to = seq,
                                                .reason = reason,
                                                .boot_id = branches_.boot_id()}));
  return {};
}

Result<void> CommitWriter::add_reset(const StartRecord& start, Seq from, LossCause cause) {
  if (start.seq <= branches_.last_seq()) return {};
  VXS_TRY(deferred_.commit_all(start.time_us));
  auto draft = VXS_TRY(tree_.begin());
  const std::string previous_boot_id = branches_.boot_id();
  branches_.set_boot_id(sanitise_name(start.boot_id));
  deferred_.clear();
  VXS_TRY(draft.clear());
  quota_.retire_all(start.time_us);
  watches_.add_reset(start.seq, start.time_us);
  const ObjectId root = VXS_TRY(draft.flush_with_watches());

  std::string reason(kRebootReason);
  if (!has_head()) {
    reason = kFirstResetReason;
  } else if (previous_boot_id == branches_.boot_id()) {
    reason = loss_info(LossCause::kJournalLost).reason;
  }
  const SeqDistance lost = seq_distance(from, start.seq);
  if (lost.records != 0) {
    if (cause != LossCause::kUnknown && cause_of_reason(reason) == LossCause::kUnknown)
      reason.append("; ").append(loss_info(cause).reason);
    VXS_TRY(record_gap(cause_of_reason(reason), from, start.seq - 1, start.time_us));
  }
  draft.append_by_daemon(root, start.seq, start.time_us,
                         make_reset_message({.seq = start.seq,
                                             .time_us = start.time_us,
                                             .gap_from = lost.records == 0 ? 0 : from,
                                             .gap_to = start.seq - 1,
                                             .changes = lost.has_jump ? 0 : lost.records,
                                             .reason = reason,
                                             .boot_id = branches_.boot_id()}));
  return {};
}

Result<void> CommitWriter::record_gap(LossCause cause, Seq first, Seq last, std::int64_t end_us) {
  // After a pause, this can be long after the end of the gap.
  const std::int64_t now_us = unix_time_us();
  return record_missing_periods(files_, std::array{MissingPeriod{cause, first, last, 0, end_us,
                                                                 now_us, branches_.boot_id()}});
}

Result<void> CommitWriter::add_epoch_marker(std::int64_t time_us) {
  auto draft = VXS_TRY(tree_.begin());
  watch_log().request_compaction();
  const ObjectId root = VXS_TRY(draft.flush_with_watches());
  const Seq seq = branches_.last_seq();
  draft.append_by_daemon(root, seq, time_us,
                         make_marker_message(kEpochMarker, seq, time_us, branches_.boot_id()));
  return {};
}

Result<void> CommitWriter::redact_tree(std::int64_t time_us) {
  VXS_TRY(flush_aggregate(kShutdownTime));  // It holds hashes of values.
  auto draft = VXS_TRY(tree_.begin());
  ShadowTree& shadow = draft.edit_nodes();
  const Seq seq = branches_.last_seq();
  const auto write_again = [&](std::string_view path, std::string_view value) -> Result<void> {
    Change change;
    change.kind = ChangeKind::kWrite;
    change.path = path;
    change.value = value;
    VXS_TRY(shadow.apply(change, seq));
    return {};
  };
  VXS_TRY(for_each_secret(objects_.reader(), redaction_, branches_.head().tree, {}, write_again));
  const ObjectId root = VXS_TRY(draft.flush());
  if (root != branches_.head().tree) {
    draft.append_by_daemon(root, seq, time_us,
                           make_snapshot_message({.seq = seq,
                                                  .has_commit = true,
                                                  .time_us = time_us,
                                                  .reason = "values were redacted",
                                                  .boot_id = branches_.boot_id()}));
  }
  tree_.unload();  // The next epoch starts with an empty cache.
  return {};
}

Result<void> CommitWriter::save_quota_state() {
  return quota_file_.save({has_pending_aggregate(), quota_.guests_to_save()});
}

HistoryStats CommitWriter::stats() const {
  HistoryStats stats{.conflicts = conflicts_,
                     .squashed = tree_.squashed_records(),
                     .cache_bytes = tree_.cache_usage()};
  for (const auto& guest : quota_.over_quota_guests()) {
    stats.over_quota_domains.push_back(guest.domid);
  }
  return stats;
}

}  // namespace vxs::store
