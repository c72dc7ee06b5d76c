// HistoryWriter: records failed transactions under refs/conflicts.
#include "store/history/writer/history_writer.hh"

#include "store/base/result.hh"

namespace vxs::store {

Result<void> HistoryWriter::add_conflict(const ConflictRecord& record) {
  if (head_.commit.is_null()) return {};  // There is no commit to use as the base.
  if (quota_.is_over_quota(record.origin.domid, record.origin.incarnation, record.time_us))
    return {};
  // Skip the conflicts of a domain that exceeds its commit rate, because each one would end the
  // current squashed commit.
  if (squash_policy_.admit(record.origin.domid, record.time_us, 0) > 1) return {};
  VXS_TRY(flush_squash());
  VXS_TRY(load_conflicts());
  const auto base = VXS_TRY(window_->find(record.base_seq));
  MessageParts parts;
  parts.kind = MessageKind::kConflict;
  parts.seq = record.seq;
  parts.time_us = record.time_us;
  parts.origin = record.origin;
  parts.in_transaction = true;
  parts.tx_id = record.tx_id;
  parts.base_seq = record.base_seq;
  parts.conflict = &record;
  parts.boot_id = boot_id_;
  parts.lookup_vm_name = &lookup_vm_name_;
  const auto branch = VXS_TRY(write_branch(base, record.changes, parts));
  conflicts_.add(record.seq, record.origin.domid, branch.commit);
  conflicts_changed_ = true;
  charge(record.origin.domid);
  ++stats_.conflicts;
  return {};
}

Result<void> HistoryWriter::load_conflicts() {
  if (conflicts_loaded_) return {};
  const auto packed = VXS_TRY(files_.read_packed_refs());
  conflicts_.load(packed, *objects_);
  conflicts_loaded_ = true;
  return {};
}

Result<void> HistoryWriter::publish_conflicts() {
  if (!conflicts_changed_) return {};
  const auto merged = [this](std::string_view packed) { return conflicts_.merged_into(packed); };
  VXS_TRY(files_.change_packed_refs(merged));
  conflicts_changed_ = false;
  return {};
}

Result<void> HistoryWriter::remove_conflicts(Seq up_to) {
  VXS_TRY(load_conflicts());
  conflicts_changed_ |= conflicts_.remove_up_to(up_to);
  return publish_conflicts();
}

}  // namespace vxs::store
