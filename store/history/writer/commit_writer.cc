#include "store/history/writer/commit_writer.hh"
#include "protocol/path.hh"

#include <array>
#include <chrono>
#include <numeric>
#include <utility>
#include <variant>

#include "store/base/clocks.hh"
#include "store/history/format/clock.hh"
#include "store/history/format/history_source.hh"
#include "store/history/format/missing_periods.hh"
#include "store/history/format/newest_seq.hh"
#include "store/history/format/op.hh"
#include "store/history/format/refusal.hh"
#include "store/history/format/secrets.hh"
#include "store/history/format/subject.hh"
#include "store/history/shadow/snapshot_builder.hh"
#include "store/history/writer/device_changes.hh"
#include "store/state/seq_jump.hh"

namespace vxs::store {
namespace {

/// Approximate size of a directory that is stored as a delta.
constexpr std::uint64_t kBytesPerDirectory = 112;
/// Limits the memory for the values of an open squashed commit.
constexpr std::size_t kMaxSquashedValueBytes = 1U << 20U;

MessageParts message_parts_of(const CommitRecord& record) {
  MessageParts parts;
  parts.seq = record.seq;
  parts.time_us = record.time_us;
  if (!record.is_cleanup()) parts.origin = record.origin;
  parts.by_daemon = record.kind == CommitKind::kDaemon;
  parts.in_transaction =
      record.kind == CommitKind::kTransaction || record.kind == CommitKind::kMerge;
  parts.tx_id = record.tx_id;
  parts.base_seq = record.base_seq;
  parts.note = record.note;
  parts.details = record.details;
  return parts;
}

}  // namespace

CommitWriter::CommitWriter(RepositoryFiles& files, ObjectStore& objects, Branches& branches,
                           const Redaction& redaction, const HistoryOptions& options)
    : files_(files),
      objects_(objects),
      branches_(branches),
      redaction_(redaction),
      cache_bytes_(options.cache_bytes),
      formatter_(objects, redaction),
      shadow_(objects),
      vm_names_(shadow_, options.exempt_domains),
      squash_policy_(options.squash_rate, options.exempt_domains),
      quota_(options.guest_burst_bytes, options.guest_bytes_per_day, options.exempt_domains),
      quota_file_(files),
      records_watches_(options.record_watches),
      watches_(watch_log_, quota_, has_value_,
               options.exempt_domains.empty() ? DomId{0} : options.exempt_domains.front(),
               options.exempt_domains.empty() ? DomId{0} : options.exempt_domains.back()) {
  shadow_.set_redaction(&redaction);
}

Result<void> CommitWriter::open() {
  const auto saved = VXS_TRY(quota_file_.load());
  has_lost_aggregate_ = saved.aggregate_pending && !branches_.head().commit.is_null();
  for (const auto& guest : saved.guests) quota_.restore(guest);
  return {};
}

Result<void> CommitWriter::prepare_shadow() {
  if (shadow_ready_) return {};
  vm_names_.clear();
  if (branches_.head().tree.is_null()) {
    shadow_.start_empty();
  } else {
    VXS_TRY(shadow_.open(branches_.head().tree));
  }
  if (aggregate_.empty()) {
    lost_stale_paths_ = VXS_TRY(shadow_.read_file(kStaleFile));
    has_lost_aggregate_ |= !lost_stale_paths_.empty();  // A clone has no quota file.
  }
  if (records_watches_ && !watch_log_.is_open()) VXS_TRY(watch_log_.open());
  shadow_ready_ = true;
  return {};
}

Result<ObjectId> CommitWriter::flush_with_watches() {
  const std::uint64_t bytes_before = objects_.pack().bytes();
  VXS_TRY(watch_log_.write());
  charged_pack_bytes_ += objects_.pack().bytes() - bytes_before;  // The watchers have paid.
  return shadow_.flush();
}

Result<void> CommitWriter::add_to_watch_log(const StateRecord& record) {
  VXS_TRY(prepare_shadow());
  watches_.add(record);
  if (watch_log_.is_full()) VXS_TRY(flush_squash());
  if (!watch_log_.is_full()) return {};
  const ObjectId root = VXS_TRY(flush_with_watches());
  add_daemon_commit(
      root, record.seq, record.time_us,
      make_marker_message("record watches", record.seq, record.time_us, branches_.boot_id()));
  return {};
}

Result<void> CommitWriter::add(const Record& record) {
  const auto [seq, time_us] = std::visit(
      [](const auto& typed_record) { return std::pair(typed_record.seq, typed_record.time_us); },
      record);
  VXS_TRY(flush_aggregate(time_us));
  // Readers detect a step of the clock only between commits.
  if (is_set_back(clock_us_, time_us) || is_set_back(time_us, clock_us_)) VXS_TRY(flush_squash());
  clock_us_ = time_us;
  if (squash_.empty()) charged_pack_bytes_ = objects_.pack().bytes();
  auto result = add_record(record);
  if (!result) {
    shadow_ready_ = false;  // The record may have been partially applied.
    if (!squash_.empty()) fatal_error_ = result.error();
    return result;
  }
  branches_.set_last_seq(seq);
  if (!squash_.empty()) return {};  // The shadow tree has unflushed changes and cannot be trimmed.
  trim_cache();
  return {};
}

Result<void> CommitWriter::add_record(const Record& record) {
  if (const auto* state = std::get_if<StateRecord>(&record)) return add_state(*state);
  VXS_TRY(prepare_shadow());
  if (const auto* commit = std::get_if<CommitRecord>(&record)) return add_commit(*commit);
  if (const auto* attempt = std::get_if<AttemptRecord>(&record)) return add_attempt(*attempt);
  return add_start(std::get<StartRecord>(record));
}

bool CommitWriter::has_value(std::string_view path, std::string_view value) {
  // After an error the record is applied as usual, which reports any damage.
  return !has_lost_aggregate_ && !aggregate_.covers(path) &&
         shadow_.has_value(path, value).value_or(false);
}

bool CommitWriter::is_redundant(const CommitRecord& record) {
  if (record.kind != CommitKind::kSingle || record.changes.size() != 1 ||
      !quota_.is_guest(record.origin.domid)) {
    return false;
  }
  const Change& change = record.changes.front();
  // An ingested log has no live counters, and its earlier values may be unknown.
  return change.kind == ChangeKind::kWrite && !is_signal_path(change.path) &&
         has_value(change.path, change.value) &&
         !parse_history_source(branches_.boot_id()).is_ingested();
}

void CommitWriter::set_changes(MessageParts& parts, std::span<const FormattedChange> changes) {
  parts.changes = changes;
  parts.is_unconfirmed = has_unconfirmed_backend(parts, has_value_);
}

Result<void> CommitWriter::add_commit(const CommitRecord& record) {
  if (record.is_cleanup()) return add_cleanup(record);
  const bool by_guest = record.kind != CommitKind::kDaemon && !branches_.head().commit.is_null();
  if (by_guest && is_redundant(record)) {
    squash_policy_.charge_omitted(record.origin.domid, record.time_us);
    return {};
  }
  const Payer payer =
      by_guest ? quota_.find_payer(record.origin, record.changes, record.time_us, has_value_)
               : Payer{.domid = record.origin.domid, .author = record.origin.domid};
  if (payer.is_over_quota &&
      !(quota_.has_reserve(payer.domid) && fits_reserve(record.changes, payer.domid))) {
    squash_policy_.charge_omitted(payer.domid, record.time_us);
    return add_to_aggregate(record, payer);
  }
  return write_changes(record, payer);
}

// A dead driver domain takes other VMs' devices with it, which its quota must not hide. Changes to
// shallow nodes that the history holds are therefore never deferred. The guest has paid for the
// creation of each such node, and can have it removed only once.
Result<void> CommitWriter::add_cleanup(const CommitRecord& record) {
  const Payer payer = quota_.author_as_payer(record.origin, record.changes, record.time_us);
  if (!payer.is_over_quota) return write_changes(record, payer);
  std::vector<Change> urgent;
  std::vector<Change> deferred;
  for (const Change& change : record.changes) {
    bool is_urgent = may_hold_device(change.path);
    if (is_urgent && change.path != "/" && !protocol::is_special(change.path)) {
      const auto found = VXS_TRY(shadow_.locate(change.path));
      is_urgent = found.entry.has_value();
    }
    (is_urgent ? urgent : deferred).push_back(change);
  }
  CommitRecord part = record;
  part.changes = urgent;
  // These changes do not use the reserve, which the guest's next boot needs.
  if (!urgent.empty()) VXS_TRY(write_changes(part, {.domid = payer.domid, .author = payer.domid}));
  part.changes = deferred;
  return deferred.empty() ? Result<void>{} : add_to_aggregate(part, payer);
}

Result<void> CommitWriter::write_changes(const CommitRecord& record, const Payer& payer) {
  MessageParts parts = message_parts_of(record);
  parts.boot_id = branches_.boot_id();
  parts.lookup_vm_name = &lookup_vm_name_;
  parts.redaction = &redaction_;
  if (payer.is_over_quota) parts.details.steps = {};  // The reserve is for changes.
  const bool best_effort =
      aggregate_.extract_overlapping(record.changes, partial_aggregate_) || has_lost_aggregate_;
  VXS_TRY(write_partial_aggregate(payer, record.time_us));
  if (!parts.by_daemon && !branches_.head().commit.is_null()) {
    const unsigned max_records = squash_policy_.admit(payer.domid, record.time_us, lag_us_);
    if (max_records > 1) return add_to_squash(record, parts, payer, max_records, best_effort);
  }
  VXS_TRY(flush_squash());
  // This must follow flush_squash(), whose commit message may look up VM names.
  vm_names_.begin_record(record.changes);
  std::array<ObjectId, 2> parents{branches_.head().commit, ObjectId{}};
  std::size_t parent_count = branches_.head().commit.is_null() ? 0 : 1;
  if (record.kind == CommitKind::kMerge && parent_count == 1) {
    const auto base = VXS_TRY(branches_.find_base(record.base_seq));
    if (base.commit != branches_.head().commit) {
      parts.kind = MessageKind::kBranch;
      const auto branch = VXS_TRY(write_branch(base, record.changes, parts));
      parents[parent_count++] = branch.commit;
      parts.kind = MessageKind::kMerge;
    }
  }

  const auto formatted =
      VXS_TRY(formatter_.apply_all(shadow_, record.changes, record.seq, best_effort));
  const auto root = VXS_TRY(flush_with_watches());
  set_changes(parts, formatted);
  const ObjectId commit =
      branches_.write_commit(root, std::span(parents).first(parent_count), format_author(parts),
                             record.time_us, make_message(parts));
  vm_names_.end_record();
  branches_.advance(commit, root, record.seq, record.time_us);
  auto result = add_splits(record.seq, record.time_us);
  if (!parts.by_daemon || record.is_cleanup()) charge(payer);
  return result;
}

Result<CommitWriter::Branch> CommitWriter::write_branch(const CommitWindow::Match& base,
                                                        std::span<const Change> changes,
                                                        MessageParts parts) {
  ShadowTree tree(objects_, &shadow_);
  VXS_TRY(tree.open(base.tree));
  const auto formatted = VXS_TRY(formatter_.apply_all(tree, changes, parts.seq, true));
  const auto root = VXS_TRY(tree.flush());
  set_changes(parts, formatted);
  // Record which base was used if the transaction's real base is outside the commit window or was
  // squashed with later records.
  if (base.seq > parts.base_seq || base.predates_seq) parts.base_used = base.seq;
  const std::string message = make_message(parts);
  return Branch{
      branches_.write_commit(root, {&base.commit, 1}, format_author(parts), parts.time_us, message),
      base};
}

void CommitWriter::omit_attempt(const AttemptRecord& record, std::string_view reason) {
  const std::uint64_t bytes_before = objects_.pack().bytes();
  branches_.omit_failed(record, reason);
  const std::uint64_t bytes = objects_.pack().bytes() - bytes_before;
  quota_.charge(record.origin.domid, static_cast<double>(bytes));
  charged_pack_bytes_ += bytes;
}

Result<void> CommitWriter::add_attempt(const AttemptRecord& record) {
  if (branches_.head().commit.is_null()) return {};  // There is no commit to use as the base.
  const Payer payer = quota_.author_as_payer(record.origin, record.changes, record.time_us);
  if (payer.is_over_quota) {
    squash_policy_.charge_omitted(payer.domid, record.time_us);
    omit_attempt(record, "over history quota");
    return {};
  }
  // Skip the attempts of a guest that exceeds its commit rate, because each one would end the
  // current squashed commit.
  if (quota_.is_guest(payer.domid) && squash_policy_.admit(payer.domid, record.time_us, 0) > 1) {
    omit_attempt(record, "above commit rate");
    return {};
  }
  VXS_TRY(flush_squash());
  const auto base = VXS_TRY(branches_.find_base(record.base_seq));
  MessageParts parts;
  parts.kind = MessageKind::kFailed;
  parts.seq = record.seq;
  parts.time_us = record.time_us;
  parts.origin = record.origin;
  parts.in_transaction = true;
  parts.tx_id = record.tx_id;
  parts.base_seq = record.base_seq;
  parts.attempt = &record;
  parts.details = record.details;
  parts.redaction = &redaction_;
  parts.boot_id = branches_.boot_id();
  parts.lookup_vm_name = &lookup_vm_name_;
  // The branch copies cached directories but does not fill the cache. Load them here, or a guest
  // could make the writer read a deep path from the packs again for each conflict.
  for (const Change& change : record.changes) {
    if (change.path != "/" && !protocol::is_special(change.path))
      VXS_TRY(shadow_.locate(change.path));
  }
  const auto branch = VXS_TRY(write_branch(base, record.changes, parts));
  branches_.add_failed(branch.commit, record.seq, record.time_us);
  charge(payer);
  ++stats_.conflicts;
  return {};
}

Result<void> CommitWriter::add_start(const StartRecord& record) {
  VXS_TRY(flush_squash());
  branches_.set_boot_id(sanitise_name(record.boot_id));
  return {};
}

Result<void> CommitWriter::add_state(const StateRecord& record) {
  quota_.track_lifecycle(record);
  if (const auto* refused = std::get_if<RequestRefused>(&record.change)) {
    return add_refusal(record, *refused);
  }
  const auto domid = affected_domain(record.change);
  if (!domid) return records_watches_ ? add_to_watch_log(record) : Result<void>{};
  VXS_TRY(prepare_shadow());
  const std::string path = domain_file_path(*domid);
  const auto text = VXS_TRY(shadow_.read_file(path));
  const auto update = update_domain_file(text, record.change, record.time_us);
  if (!update) return {};
  VXS_TRY(flush_squash());
  VXS_TRY(shadow_.write_file(path, update->text));
  if (DomainEvent::parse(update->event).op == Op::kReleased) {
    watches_.add_release(*domid, record.seq, record.time_us);
    omitted_refusals_.erase(*domid);
  }
  const auto root = VXS_TRY(flush_with_watches());
  const std::string_view contents = update->text.empty() ? text : update->text;
  const std::string name = *domid == 0 ? std::string() : vm_names_.lookup(*domid);
  add_daemon_commit(
      root, record.seq, record.time_us,
      make_domain_event_message({.seq = record.seq,
                                 .time_us = record.time_us,
                                 .domid = *domid,
                                 .name = name,
                                 .incarnation = domain_file_value(contents, "incarnation"),
                                 .connection = record.request.connection,
                                 .event = update->event,
                                 .boot_id = branches_.boot_id()}));
  return {};
}

Result<void> CommitWriter::add_refusal(const StateRecord& record, const RequestRefused& refused) {
  if (branches_.head().commit.is_null()) return {};  // There is no tree to repeat.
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
  // The reserve is for changes.
  VXS_TRY(write_refusal(record, omitted.record(), {.domid = payer.domid, .author = payer.domid}));
  omitted.on_recorded(record.time_us);
  return {};
}

Result<void> CommitWriter::write_refusal(const StateRecord& record, const RequestRefused& refused,
                                         const Payer& payer) {
  VXS_TRY(prepare_shadow());
  VXS_TRY(flush_squash());
  MessageParts parts;
  parts.seq = record.seq;
  parts.time_us = record.time_us;
  parts.origin = record.watcher;
  parts.origin.domid = refused.domid;
  parts.origin.incarnation = refused.incarnation;
  parts.boot_id = branches_.boot_id();
  parts.lookup_vm_name = &lookup_vm_name_;
  const std::string event = format_refusal({.request = std::string(refused.request),
                                            .error = std::string(refused.error),
                                            .path = std::string(refused.path),
                                            .quota = std::string(refused.quota),
                                            .limit = refused.limit,
                                            .count = refused.count});
  const ObjectId tree = branches_.head().tree;
  const ObjectId parent = branches_.head().commit;
  const ObjectId commit = branches_.write_commit(
      tree, {&parent, 1}, format_author(parts), record.time_us, make_refusal_message(parts, event));
  branches_.advance(commit, tree, record.seq, record.time_us);
  charge(payer);
  return {};
}

Result<void> CommitWriter::add_to_squash(const CommitRecord& record, MessageParts parts,
                                         const Payer& payer, unsigned max_records,
                                         bool best_effort) {
  const std::size_t directories = shadow_.changed_directories();
  const std::uint64_t bytes = objects_.pack().bytes() + shadow_.pending_value_bytes();
  vm_names_.begin_record(record.changes);
  const auto formatted =
      VXS_TRY(formatter_.apply_all(shadow_, record.changes, record.seq, best_effort));
  // The changed directories are not written until the flush, so estimate their size.
  const std::uint64_t cost = objects_.pack().bytes() + shadow_.pending_value_bytes() - bytes +
                             kBytesPerDirectory * (1 + shadow_.changed_directories() - directories);
  set_changes(parts, formatted);
  squash_.add(parts, format_author(parts), payer, cost);
  vm_names_.end_record();
  const bool is_full = squash_.is_full() || shadow_.pending_value_bytes() > kMaxSquashedValueBytes;
  return squash_.count() >= max_records || is_full ? flush_squash() : Result<void>{};
}

Result<void> CommitWriter::flush_squash() {
  if (squash_.empty()) return {};
  const auto root = flush_with_watches();
  if (!root) {
    fatal_error_ = root.error();
    return tl::unexpected(root.error());
  }
  const ObjectId parent = branches_.head().commit;
  const std::string author =
      squash_.author().empty() ? format_daemon_identity(branches_.host()) : squash_.author();
  const Seq seq = squash_.seq();
  const Seq first_seq = squash_.parts().seq;
  const std::int64_t time_us = squash_.time_us();
  const ObjectId commit =
      branches_.write_commit(*root, {&parent, 1}, author, time_us, squash_.message());
  if (squash_.count() > 1) stats_.squashed += squash_.count();
  branches_.advance(commit, *root, seq, time_us, first_seq);
  auto result = add_splits(seq, time_us);
  charge(squash_.payers(), squash_.costs());
  squash_.clear();
  return result;
}

Result<void> CommitWriter::add_to_aggregate(const CommitRecord& record, const Payer& payer) {
  aggregate_.count_record(record);
  std::vector<Change> urgent;
  for (const Change& change : record.changes) {
    const bool sets_value = change.kind == ChangeKind::kCreate || change.kind == ChangeKind::kWrite;
    if (change.kind == ChangeKind::kWrite && !aggregate_.contains(change.path)) {
      const auto unchanged = VXS_TRY(shadow_.is_already_omitted(change.path, change.value));
      if (unchanged || has_value(change.path, change.value)) continue;
    }
    const bool is_urgent = VXS_TRY(outdates_device_state(change, payer));
    if (is_urgent) urgent.push_back(change);
    aggregate_.add(
        record, payer.domid, change,
        sets_value ? formatter_.format_omitted_value(change.path, change.value) : std::string());
  }
  (void)aggregate_.extract_overlapping(urgent, partial_aggregate_);
  VXS_TRY(write_partial_aggregate(payer, record.time_us));
  return mark_stale(record, payer.domid);
}

Result<void> CommitWriter::mark_stale(const CommitRecord& record, DomId guest) {
  if (!aggregate_.mark_stale(guest, record.changes, quota_)) return {};
  VXS_TRY(flush_squash());
  const std::uint64_t bytes_before = objects_.pack().bytes();
  VXS_TRY(write_stale_file(aggregate_.stale_paths()));
  const ObjectId root = VXS_TRY(shadow_.flush());
  add_daemon_commit(
      root, record.seq, record.time_us,
      make_marker_message(kStaleMarker, record.seq, record.time_us, branches_.boot_id()));
  const auto bytes = static_cast<double>(objects_.pack().bytes() - bytes_before);
  quota_.charge(guest, bytes);
  aggregate_.postpone(record.time_us,
                      quota_.refill_time_us(bytes, quota_.over_quota_guests().size()));
  return {};
}

Result<void> CommitWriter::write_stale_file(const StalePaths& paths) {
  if (!has_lost_aggregate_) lost_stale_paths_.clear();
  return shadow_.write_file(kStaleFile, lost_stale_paths_ + paths.format());
}

// `vxs why` would blame the side that seems not to have responded, so such a value is replaced by
// `<omitted>` at once. That happens once for each value that a commit has recorded. A backend's
// `hotplug-status` can also be created once for each aggregate commit that removes it.
Result<bool> CommitWriter::outdates_device_state(const Change& change, const Payer& payer) {
  const bool is_status = payer.author != payer.domid && change.path.ends_with("/hotplug-status");
  const bool is_state =
      change.path.ends_with("/state") || change.path.ends_with("/control/shutdown");
  if (!(is_status || is_state) || !is_reserved_path(change.path, payer.domid)) return false;
  if (!quota_.has_overdraft(payer.domid)) return false;
  // Never force out other pending changes, which the guest could then repeat without limit.
  if (aggregate_.covers(change.path)) return false;
  if (change.kind == ChangeKind::kWrite) return shadow_.has_recorded_value(change.path);
  return is_status && change.kind == ChangeKind::kCreate;
}

Result<void> CommitWriter::write_partial_aggregate(const Payer& payer, std::int64_t time_us) {
  if (partial_aggregate_.empty()) return {};
  VXS_TRY(flush_squash());
  const std::uint64_t bytes_before = objects_.pack().bytes();
  VXS_TRY(write_aggregate(partial_aggregate_, time_us));
  // Otherwise a guest could use its reserve to force any number of aggregate commits.
  if (payer.is_over_quota) {
    quota_.charge(payer, static_cast<double>(objects_.pack().bytes() - bytes_before));
  }
  return {};
}

Result<bool> CommitWriter::flush_aggregate(std::int64_t time_us) {
  const bool at_shutdown = time_us == kShutdownTime;
  if (at_shutdown ? aggregate_.empty() : !aggregate_.is_due(time_us, quota_)) return false;
  const ObjectId previous_head = branches_.head().commit;
  VXS_TRY(write_aggregate(aggregate_, at_shutdown ? 0 : time_us));
  return branches_.head().commit != previous_head;
}

Result<void> CommitWriter::write_aggregate(PendingAggregate& aggregate, std::int64_t time_us) {
  VXS_TRY(flush_squash());
  VXS_TRY(prepare_shadow());
  const std::uint64_t bytes_before = objects_.pack().bytes();
  if (!aggregate.stale_paths().empty()) VXS_TRY(write_stale_file({}));
  Result<ObjectId> root;
  vm_names_.clear();
  shadow_.set_omit_values(true);
  for (const PendingAggregate::NetChange& step : aggregate.net_changes()) {
    shadow_.set_next_creation_number(step.seq, step.number);
    if (const auto result = shadow_.apply_leniently(step.change, step.seq); !result) {
      root = tl::unexpected(result.error());
      break;
    }
  }
  shadow_.set_omit_values(false);
  if (root) root = shadow_.flush();
  if (!root) {
    fatal_error_ = root.error();
    return tl::unexpected(root.error());
  }
  if (*root != branches_.head().tree) commit_aggregate(aggregate, *root);
  VXS_TRY(add_splits(branches_.head().seq, clock_us_));
  const auto bytes = static_cast<double>(objects_.pack().bytes() - bytes_before);
  std::size_t guests = 0;
  aggregate.for_each_guest([&](DomId domid, std::size_t nodes) {
    ++guests;
    quota_.charge(domid,
                  bytes * static_cast<double>(nodes) / static_cast<double>(aggregate.size()));
  });
  aggregate_.postpone(time_us, quota_.refill_time_us(bytes, guests));
  aggregate.clear();
  charged_pack_bytes_ = objects_.pack().bytes();  // These bytes have been charged above.
  return {};
}

void CommitWriter::commit_aggregate(const PendingAggregate& aggregate, const ObjectId& tree) {
  const std::int64_t time_us = clock_us_;
  if (!aggregate.has_changes()) {  // The deferred changes were undone or have been committed.
    const Seq seq = branches_.last_seq();
    return add_daemon_commit(tree, seq, time_us,
                             make_marker_message(kStaleMarker, seq, time_us, branches_.boot_id()));
  }
  const std::optional<DomId> guest = aggregate.sole_author();
  MessageParts author;
  author.origin.domid = guest.value_or(0);
  author.by_daemon = !guest;
  const ObjectId parent = branches_.head().commit;
  const ObjectId commit =
      branches_.write_commit(tree, {&parent, 1}, format_author(author), time_us,
                             aggregate.message(branches_.last_seq(), time_us, branches_.boot_id()));
  branches_.advance(commit, tree, branches_.last_seq(), time_us);
}

Result<void> CommitWriter::recover_aggregate(const Tree& tree, Seq seq, std::int64_t time_us,
                                             std::span<const DomainSnapshot> domains) {
  VXS_TRY(prepare_shadow());
  VXS_TRY(flush_squash());
  VXS_TRY(import_tree(tree, seq, domains));
  const auto root = VXS_TRY(shadow_.flush());
  if (root == branches_.head().tree) return {};
  add_daemon_commit(
      root, branches_.last_seq(), time_us,
      make_snapshot_message({.seq = branches_.last_seq(),
                             .has_commit = true,
                             .time_us = time_us,
                             .reason = "a pending aggregate commit of over-quota guests was lost",
                             .boot_id = branches_.boot_id()}));
  return {};
}

Result<void> CommitWriter::add_snapshot(const Tree& tree, Seq seq, std::int64_t time_us,
                                        Seq gap_from, Seq gap_to, std::uint64_t changes,
                                        std::string_view reason,
                                        std::span<const DomainSnapshot> domains,
                                        WatchSnapshot watches) {
  if (seq <= branches_.last_seq() && !branches_.head().tree.is_null()) return {};
  VXS_TRY(prepare_shadow());
  VXS_TRY(flush_squash());
  // This boot's start record, which normally sets the boot ID, may have been skipped.
  const std::string previous_boot_id = branches_.boot_id();
  branches_.use_own_boot_id();
  if (gap_from != 0) VXS_TRY(record_gap(cause_of_reason(reason), gap_from, gap_to, time_us));
  if (previous_boot_id != branches_.boot_id()) quota_.retire_all(time_us);
  watches.keeps_connections &= previous_boot_id == branches_.boot_id();
  if (gap_from != 0 && gap_hides_reset(reason, branches_.boot_id(), previous_boot_id))
    VXS_TRY(clear_shadow());
  VXS_TRY(import_tree(tree, seq, domains));
  VXS_TRY(watches_.add_snapshot(watches, seq, time_us));
  const auto root = VXS_TRY(flush_with_watches());
  add_daemon_commit(root, seq, time_us,
                    make_snapshot_message({.seq = seq,
                                           .time_us = time_us,
                                           .gap_from = gap_from,
                                           .gap_to = gap_to,
                                           .changes = changes,
                                           .reason = reason,
                                           .boot_id = branches_.boot_id()}));
  return {};
}

Result<void> CommitWriter::clear_shadow() {
  shadow_ready_ = false;
  return watch_log_.keep_across([this] {
    shadow_.start_empty();
    return Result<void>{};
  });
}

Result<void> CommitWriter::record_gap(LossCause cause, Seq first, Seq last, std::int64_t end_us) {
  // After a pause, this can be long after the end of the gap.
  const std::int64_t now_us = unix_time_us();
  return record_missing_periods(files_, std::array{MissingPeriod{cause, first, last, 0, end_us,
                                                                 now_us, branches_.boot_id()}});
}

Result<void> CommitWriter::add_gap(Seq seq, std::int64_t time_us, std::string_view reason) {
  VXS_TRY(flush_squash());
  const ObjectId tree = branches_.head().tree;
  add_daemon_commit(tree, seq, time_us,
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
  VXS_TRY(prepare_shadow());
  VXS_TRY(aggregate_.empty() ? flush_squash() : write_aggregate(aggregate_, start.time_us));
  const std::string previous_boot_id = branches_.boot_id();
  branches_.set_boot_id(sanitise_name(start.boot_id));
  has_lost_aggregate_ = false;
  aggregate_.clear();
  vm_names_.clear();
  VXS_TRY(clear_shadow());
  quota_.retire_all(start.time_us);
  watches_.add_reset(start.seq, start.time_us);
  const auto root = VXS_TRY(flush_with_watches());
  std::string reason(kRebootReason);
  if (branches_.head().commit.is_null()) {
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
  add_daemon_commit(root, start.seq, start.time_us,
                    make_reset_message({.seq = start.seq,
                                        .time_us = start.time_us,
                                        .gap_from = lost.records == 0 ? 0 : from,
                                        .gap_to = start.seq - 1,
                                        .changes = lost.has_jump ? 0 : lost.records,
                                        .reason = reason,
                                        .boot_id = branches_.boot_id()}));
  shadow_ready_ = true;
  return {};
}

Result<void> CommitWriter::add_epoch_marker(std::int64_t time_us) {
  VXS_TRY(flush_squash());
  VXS_TRY(prepare_shadow());
  watch_log_.request_compaction();
  const ObjectId tree = VXS_TRY(flush_with_watches());
  add_daemon_commit(
      tree, branches_.last_seq(), time_us,
      make_marker_message(kEpochMarker, branches_.last_seq(), time_us, branches_.boot_id()));
  return {};
}

Result<void> CommitWriter::redact_tree(std::int64_t time_us) {
  VXS_TRY(flush_aggregate(kShutdownTime));  // It holds hashes of values.
  VXS_TRY(flush_squash());
  VXS_TRY(prepare_shadow());
  const Seq seq = branches_.last_seq();
  const auto write_again = [&](std::string_view path, std::string_view value) -> Result<void> {
    Change change;
    change.kind = ChangeKind::kWrite;
    change.path = path;
    change.value = value;
    VXS_TRY(shadow_.apply(change, seq));
    return {};
  };
  shadow_ready_ = false;  // In case of an error. Reloading also forgets the names of VMs.
  VXS_TRY(for_each_secret(objects_.reader(), redaction_, branches_.head().tree, {}, write_again));
  const ObjectId root = VXS_TRY(shadow_.flush());
  if (root == branches_.head().tree) return {};
  add_daemon_commit(root, seq, time_us,
                    make_snapshot_message({.seq = seq,
                                           .has_commit = true,
                                           .time_us = time_us,
                                           .reason = "values were redacted",
                                           .boot_id = branches_.boot_id()}));
  return {};
}

Result<void> CommitWriter::import_tree(const Tree& tree, Seq seq,
                                       std::span<const DomainSnapshot> domains) {
  std::vector<std::string> domain_files;
  for (const DomainSnapshot& domain : domains) {
    const auto previous = VXS_TRY(shadow_.read_file(domain_file_path(domain.domid)));
    domain_files.push_back(snapshot_domain_file(previous, domain));
  }
  const auto should_omit_values = [this](DomId owner) { return quota_.is_over_quota(owner); };
  const ObjectId nodes =
      VXS_TRY(build_snapshot(tree, seq, shadow_, objects_, cache_bytes_, should_omit_values));
  shadow_ready_ = false;
  vm_names_.clear();
  VXS_TRY(watch_log_.keep_across([&] { return shadow_.open(nodes); }));
  for (std::size_t i = 0; i < domains.size(); ++i) {
    VXS_TRY(shadow_.write_file(domain_file_path(domains[i].domid), domain_files[i]));
  }
  shadow_ready_ = true;
  has_lost_aggregate_ = false;
  aggregate_.clear();
  return {};
}

Result<void> CommitWriter::add_splits(Seq seq, std::int64_t time_us) {
  for (const std::string& path : shadow_.take_pending_splits()) {
    const auto split = VXS_TRY(shadow_.split(path));
    if (!split) continue;
    const auto root = VXS_TRY(shadow_.flush());
    MessageParts daemon;
    daemon.by_daemon = true;
    const ObjectId parent = branches_.head().commit;
    const ObjectId commit =
        branches_.write_commit(root, {&parent, 1}, format_author(daemon), time_us,
                               make_split_message(path, seq, time_us, branches_.boot_id()));
    branches_.advance(commit, root, seq, time_us);
  }
  return {};
}

void CommitWriter::add_daemon_commit(const ObjectId& tree, Seq seq, std::int64_t time_us,
                                     const std::string& message) {
  MessageParts daemon;
  daemon.by_daemon = true;
  const ObjectId parent = branches_.head().commit;
  const std::size_t parents = parent.is_null() ? 0 : 1;
  const ObjectId commit = branches_.write_commit(tree, std::span(&parent, 1).first(parents),
                                                 format_author(daemon), time_us, message);
  branches_.advance(commit, tree, seq, time_us);
  branches_.set_last_seq(seq);
  clock_us_ = time_us;
}

std::string CommitWriter::format_author(const MessageParts& parts) {
  if (parts.by_daemon) return format_daemon_identity(branches_.host());
  const DomId domid = parts.origin.domid;
  const bool is_vm = domid != 0 && parts.origin.command.empty();
  return format_identity(
      is_vm ? vm_label(vm_names_.lookup_trusted(domid), domid) : format_actor(parts), domid,
      branches_.host());
}

void CommitWriter::charge(std::span<const Payer> payers, std::span<const std::uint64_t> costs) {
  const std::uint64_t pack_size = objects_.pack().bytes();
  const std::uint64_t bytes = pack_size - std::exchange(charged_pack_bytes_, pack_size);
  std::vector<DomId> domains;
  domains.reserve(payers.size());
  for (const Payer& payer : payers) domains.push_back(payer.domid);
  squash_policy_.charge(domains, bytes);
  const double total_cost = std::accumulate(costs.begin(), costs.end(), 0.0);
  for (std::size_t i = 0; i < payers.size(); ++i) {
    quota_.charge(payers[i],
                  static_cast<double>(bytes) * static_cast<double>(costs[i]) / total_cost);
  }
}

void CommitWriter::charge(const Payer& payer) {
  constexpr std::uint64_t kFullCost = 1;
  charge({&payer, 1}, {&kFullCost, 1});
}

Result<void> CommitWriter::save_quota_state() {
  return quota_file_.save({has_pending_aggregate(), quota_.guests_to_save()});
}

void CommitWriter::trim_cache() {
  if (shadow_ready_) shadow_.trim(cache_bytes_);
}

HistoryStats CommitWriter::stats() const {
  HistoryStats stats = stats_;
  stats.cache_bytes = shadow_.memory();
  for (const auto& guest : quota_.over_quota_guests()) {
    stats.over_quota_domains.push_back(guest.domid);
  }
  return stats;
}

}  // namespace vxs::store
