// HistoryWriter: snapshot, gap and reset commits, which store a full tree because the intervening
// records are unavailable.
#include <utility>

#include "store/base/result.hh"
#include "store/history/shadow/snapshot_builder.hh"
#include "store/history/writer/history_writer.hh"

namespace vxs::store {

Result<ObjectId> HistoryWriter::import_tree(const Tree& tree, Seq seq,
                                            std::span<const DomainSnapshot> domains) {
  std::vector<std::string> domain_files;
  for (const DomainSnapshot& domain : domains) {
    const auto previous = VXS_TRY(shadow_->read_file(domain_file_path(domain.domid)));
    domain_files.push_back(snapshot_domain_file(previous, domain));
  }
  const auto should_omit_values = [this](DomId owner) { return quota_.is_over_quota(owner); };
  auto root =
      build_snapshot(tree, seq, *shadow_, *objects_, options_.cache_bytes, should_omit_values);
  if (!root) return root;
  shadow_ready_ = false;
  vm_names_->clear();
  VXS_TRY(shadow_->open(*root));
  for (std::size_t i = 0; i < domains.size(); ++i) {
    VXS_TRY(shadow_->write_file(domain_file_path(domains[i].domid), domain_files[i]));
  }
  root = shadow_->flush();
  if (!root) return root;
  shadow_ready_ = true;
  has_lost_aggregate_ = false;
  aggregate_.clear();
  return root;
}

Result<void> HistoryWriter::recover_aggregate(const Tree& tree, Seq seq, std::int64_t time_us,
                                              std::span<const DomainSnapshot> domains) {
  if (fatal_error_) return tl::unexpected(*fatal_error_);
  VXS_TRY(prepare_shadow());
  VXS_TRY(flush_squash());
  const auto root = VXS_TRY(import_tree(tree, seq, domains));
  if (root == head_.tree) return {};
  add_daemon_commit(
      root, last_added_seq_, time_us,
      make_snapshot_message({.seq = last_added_seq_,
                             .has_commit = true,
                             .time_us = time_us,
                             .reason = "a pending aggregate commit of over-quota guests was lost",
                             .boot_id = boot_id_}));
  return {};
}

Result<void> HistoryWriter::add_snapshot(const Tree& tree, Seq seq, std::int64_t time_us,
                                         Seq gap_from, Seq gap_to, std::uint64_t changes,
                                         std::string_view reason,
                                         std::span<const DomainSnapshot> domains) {
  if (fatal_error_) return tl::unexpected(*fatal_error_);
  if (seq <= last_added_seq_ && !head_.commit.is_null()) return {};
  VXS_TRY(prepare_shadow());
  VXS_TRY(flush_squash());
  // This boot's start record, which normally sets the boot ID, may have been skipped.
  set_boot_id(options_.boot_id);
  const auto root = VXS_TRY(import_tree(tree, seq, domains));
  add_daemon_commit(root, seq, time_us,
                    make_snapshot_message({.seq = seq,
                                           .time_us = time_us,
                                           .gap_from = gap_from,
                                           .gap_to = gap_to,
                                           .changes = changes,
                                           .reason = reason,
                                           .boot_id = boot_id_}));
  return {};
}

void HistoryWriter::add_daemon_commit(const ObjectId& tree, Seq seq, std::int64_t time_us,
                                      const std::string& message) {
  MessageParts daemon;
  daemon.by_daemon = true;
  const ObjectId parent = head_.commit;
  const std::size_t parents = parent.is_null() ? 0 : 1;
  const ObjectId commit = write_commit(tree, std::span(&parent, 1).first(parents),
                                       format_author(daemon), time_us, message);
  advance_head(commit, tree, seq, time_us);
  last_added_seq_ = seq;
}

Result<void> HistoryWriter::add_reset(const StartRecord& start, Seq from) {
  if (fatal_error_) return tl::unexpected(*fatal_error_);
  if (start.seq <= last_added_seq_) return {};
  VXS_TRY(aggregate_.empty() ? flush_squash() : write_aggregate(aggregate_, start.time_us));
  const std::string previous_boot_id = boot_id_;
  set_boot_id(sanitise_name(start.boot_id));
  shadow_ready_ = has_lost_aggregate_ = false;
  aggregate_.clear();
  vm_names_->clear();
  shadow_->start_empty();
  const auto root = VXS_TRY(shadow_->flush());
  const std::uint64_t lost_records = (start.seq - from) % kSeqJump;
  std::string_view reason = "host rebooted";
  if (head_.commit.is_null()) {
    reason = "earlier history is unavailable";
  } else if (previous_boot_id == boot_id_) {
    reason = "journal and checkpoints were lost";
  }
  add_daemon_commit(root, start.seq, start.time_us,
                    make_reset_message({.seq = start.seq,
                                        .time_us = start.time_us,
                                        .gap_from = lost_records == 0 ? 0 : from,
                                        .gap_to = start.seq - 1,
                                        .changes = lost_records,
                                        .reason = reason,
                                        .boot_id = boot_id_}));
  shadow_ready_ = true;
  return {};
}

}  // namespace vxs::store
