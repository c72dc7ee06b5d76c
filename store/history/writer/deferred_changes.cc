#include "store/history/writer/deferred_changes.hh"

#include <cassert>
#include <vector>

#include "store/history/format/message_builder.hh"
#include "store/history/format/stale_paths.hh"
#include "store/history/writer/device_changes.hh"

namespace vxs::store {
namespace {

/// Applies the net changes of `aggregate`, without their values, and returns the new root.
Result<ObjectId> apply_aggregate(WorkingTree::Draft& draft, const PendingAggregate& aggregate) {
  ShadowTree& shadow = draft.edit_nodes();
  for (const PendingAggregate::NetChange& step : aggregate.net_changes()) {
    shadow.set_next_creation_number(step.seq, step.number);
    shadow.set_omit_values(true);
    const auto applied = shadow.apply_leniently(step.change, step.seq);
    shadow.set_omit_values(false);
    if (!applied) return tl::unexpected(applied.error());
  }
  return draft.flush();
}

}  // namespace

bool DeferredChanges::store_has_value(std::string_view path, std::string_view value) {
  // After an error the record is applied as usual, which reports any damage.
  return !is_lost_ && !aggregate_.covers(path) && tree_.has_value(path, value).value_or(false);
}

Result<void> DeferredChanges::add(const CommitRecord& record, const Payer& payer) {
  assert(payer.is_over_quota);
  aggregate_.count_record(record);
  std::vector<Change> urgent;
  for (const Change& change : record.changes) {
    if (change.kind == ChangeKind::kWrite && !aggregate_.contains(change.path)) {
      const bool is_omitted = VXS_TRY(tree_.is_already_omitted(change.path, change.value));
      if (is_omitted || store_has_value(change.path, change.value)) continue;
    }
    const bool is_urgent = VXS_TRY(outdates_device_state(change, payer));
    if (is_urgent) urgent.push_back(change);
    const bool sets_value = change.kind == ChangeKind::kCreate || change.kind == ChangeKind::kWrite;
    aggregate_.add(record, payer.domid, change,
                   sets_value ? tree_.format_omitted_value(change) : std::string());
  }
  (void)aggregate_.extract_overlapping(urgent, overlapping_);
  VXS_TRY(commit_early(payer, record.time_us));
  return mark_stale(record, payer.domid);
}

// `vxs why` would blame the side that seems not to have responded, so such a value is replaced by
// `<omitted>` at once. That happens once for each value that a commit has recorded. A backend's
// `hotplug-status` can also be created once for each aggregate commit that removes it.
Result<bool> DeferredChanges::outdates_device_state(const Change& change, const Payer& payer) {
  const bool is_status = payer.author != payer.domid && change.path.ends_with("/hotplug-status");
  const bool is_state =
      change.path.ends_with("/state") || change.path.ends_with("/control/shutdown");
  if (!(is_status || is_state) || !is_reserved_path(change.path, payer.domid)) return false;
  if (!quota_.has_overdraft(payer.domid)) return false;
  // Never force out other pending changes, which the guest could then repeat without limit.
  if (aggregate_.covers(change.path)) return false;
  if (change.kind == ChangeKind::kWrite) return tree_.has_recorded_value(change.path);
  return is_status && change.kind == ChangeKind::kCreate;
}

Result<void> DeferredChanges::mark_stale(const CommitRecord& record, DomId guest) {
  if (!aggregate_.mark_stale(guest, record.changes, quota_)) return {};
  auto draft = VXS_TRY(tree_.begin());
  VXS_TRY(write_stale_file(draft, aggregate_.stale_paths()));
  const ObjectId root = VXS_TRY(draft.flush());
  draft.append_by_daemon(
      root, record.seq, record.time_us,
      make_marker_message(kStaleMarker, record.seq, record.time_us, branches_.boot_id()));
  const auto bytes = static_cast<double>(draft.bytes());
  quota_.charge(guest, bytes);
  aggregate_.postpone(record.time_us,
                      quota_.refill_time_us(bytes, quota_.over_quota_guests().size()));
  return {};
}

Result<void> DeferredChanges::write_stale_file(WorkingTree::Draft& draft, const StalePaths& paths) {
  if (!is_lost_) lost_stale_paths_.clear();
  return draft.write_file(kStaleFile, lost_stale_paths_ + paths.format());
}

Result<bool> DeferredChanges::commit_overlapping(const CommitRecord& record, const Payer& payer) {
  const bool has_discarded = aggregate_.extract_overlapping(record.changes, overlapping_);
  VXS_TRY(commit_early(payer, record.time_us));
  return has_discarded || is_lost_;
}

Result<void> DeferredChanges::commit_early(const Payer& payer, std::int64_t time_us) {
  if (overlapping_.empty()) return {};
  const double bytes = VXS_TRY(commit(overlapping_, time_us));
  // Otherwise a guest could use its reserve to force any number of aggregate commits.
  if (payer.is_over_quota) quota_.charge(payer, bytes);
  return {};
}

Result<void> DeferredChanges::commit_all(std::int64_t time_us) {
  if (!aggregate_.empty()) VXS_TRY(commit(aggregate_, time_us));
  return {};
}

Result<double> DeferredChanges::commit(PendingAggregate& aggregate, std::int64_t time_us) {
  auto draft = VXS_TRY(tree_.begin());
  if (!aggregate.stale_paths().empty()) VXS_TRY(write_stale_file(draft, {}));
  const auto root = apply_aggregate(draft, aggregate);
  if (!root) return tree_.make_fatal(root.error());
  if (*root != branches_.head().tree) append(draft, aggregate, *root);
  VXS_TRY(draft.append_splits(branches_.head().seq, tree_.time_us()));

  const auto bytes = static_cast<double>(draft.bytes());
  std::size_t guests = 0;
  aggregate.for_each_guest([&](DomId domid, std::size_t nodes) {
    ++guests;
    quota_.charge(domid,
                  bytes * static_cast<double>(nodes) / static_cast<double>(aggregate.size()));
  });
  aggregate_.postpone(time_us, quota_.refill_time_us(bytes, guests));
  aggregate.clear();
  return bytes;
}

void DeferredChanges::append(WorkingTree::Draft& draft, const PendingAggregate& aggregate,
                             const ObjectId& root) {
  // The commit has the position of the last record, and not that of its own changes, because its
  // tree includes everything up to here.
  const Seq seq = branches_.last_seq();
  const std::int64_t time_us = tree_.time_us();
  if (!aggregate.has_changes()) {  // The deferred changes were undone or have been committed.
    return draft.append_by_daemon(
        root, seq, time_us, make_marker_message(kStaleMarker, seq, time_us, branches_.boot_id()));
  }
  const std::optional<DomId> guest = aggregate.sole_author();
  MessageParts author;
  author.origin.domid = guest.value_or(0);
  author.by_daemon = !guest;
  draft.append({.tree = root,
                .seq = seq,
                .time_us = time_us,
                .author = tree_.format_author(author),
                .message = aggregate.message(seq, time_us, branches_.boot_id())});
}

void DeferredChanges::clear() {
  is_lost_ = false;
  aggregate_.clear();
}

Result<void> DeferredChanges::read_stale_file() {
  if (!aggregate_.empty()) return {};  // The file lists this writer's own changes.
  lost_stale_paths_ = VXS_TRY(tree_.read_file(kStaleFile));
  is_lost_ |= !lost_stale_paths_.empty();  // A clone has no quota file.
  return {};
}

Result<void> DeferredChanges::recover(const Tree& tree, Seq seq, std::int64_t time_us,
                                      std::span<const DomainSnapshot> domains) {
  auto draft = VXS_TRY(tree_.begin());
  VXS_TRY(draft.import_tree(tree, seq, domains));
  clear();
  const ObjectId root = VXS_TRY(draft.flush());
  if (root == branches_.head().tree) return {};
  draft.append_by_daemon(
      root, branches_.last_seq(), time_us,
      make_snapshot_message({.seq = branches_.last_seq(),
                             .has_commit = true,
                             .time_us = time_us,
                             .reason = "a pending aggregate commit of over-quota guests was lost",
                             .boot_id = branches_.boot_id()}));
  return {};
}

}  // namespace vxs::store
