// HistoryWriter: snapshot, gap and reset commits, which store a full tree because the intervening
// records are unavailable.
#include <utility>

#include "store/history/history_writer.hh"
#include "store/history/snapshot_builder.hh"

namespace vxs::store {

HistoryResult<ObjectId> HistoryWriter::take_tree(const Tree& tree, Seq seq,
                                                 std::span<const DomainLife> domains) {
  std::vector<std::string> lives;
  for (const DomainLife& domain : domains) {
    const auto before = shadow_->read_file(life_path(domain.domid));
    if (!before) return tl::unexpected(before.error());
    lives.push_back(present_life(*before, domain));
  }
  const auto is_left_out = [this](DomId owner) { return share_.is_beyond(owner); };
  auto root = build_snapshot(tree, seq, *shadow_, *objects_, options_.cache_bytes, is_left_out);
  if (!root) return root;
  shadow_ready_ = false;
  names_->clear();
  if (auto done = shadow_->open(*root); !done) return tl::unexpected(done.error());
  for (std::size_t i = 0; i < domains.size(); ++i) {
    const auto done = shadow_->write_file(life_path(domains[i].domid), lives[i]);
    if (!done) return tl::unexpected(done.error());
  }
  root = shadow_->flush();
  if (!root) return root;
  shadow_ready_ = true;
  lacks_summary_ = false;
  summary_.clear();
  return root;
}

HistoryResult<void> HistoryWriter::complete(const Tree& tree, Seq seq, std::int64_t time_us,
                                            std::span<const DomainLife> domains) {
  if (broken_) return tl::unexpected(*broken_);
  if (auto ready = ready_shadow(); !ready) return ready;
  if (auto done = close_fold(); !done) return done;
  const auto root = take_tree(tree, seq, domains);
  if (!root) return tl::unexpected(root.error());
  if (*root == head_.tree) return {};
  add_own(
      *root, last_added_, time_us,
      make_snapshot_message({.seq = last_added_,
                             .has_commit = true,
                             .time_us = time_us,
                             .reason = "a pending aggregate commit of over-quota guests was lost",
                             .boot_id = boot_id_}));
  return {};
}

HistoryResult<void> HistoryWriter::add_snapshot(const Tree& tree, Seq seq, std::int64_t time_us,
                                                Seq gap_from, Seq gap_to, std::uint64_t changes,
                                                std::string_view reason,
                                                std::span<const DomainLife> domains) {
  if (broken_) return tl::unexpected(*broken_);
  if (seq <= last_added_ && !head_.commit.is_null()) return {};
  if (auto ready = ready_shadow(); !ready) return ready;
  if (auto done = close_fold(); !done) return done;
  begin_boot(options_.boot_id);  // The start record of this boot may be among the skipped records.
  const auto root = take_tree(tree, seq, domains);
  if (!root) return tl::unexpected(root.error());
  add_own(*root, seq, time_us,
          make_snapshot_message({.seq = seq,
                                 .time_us = time_us,
                                 .gap_from = gap_from,
                                 .gap_to = gap_to,
                                 .changes = changes,
                                 .reason = reason,
                                 .boot_id = boot_id_}));
  return {};
}

void HistoryWriter::add_own(const ObjectId& tree, Seq seq, std::int64_t time_us,
                            const std::string& message) {
  MessageParts daemon;
  daemon.by_daemon = true;
  const ObjectId parent = head_.commit;
  const std::size_t parents = parent.is_null() ? 0 : 1;
  const ObjectId commit =
      write_commit(tree, std::span(&parent, 1).first(parents), author_of(daemon), time_us, message);
  advance(commit, tree, seq, time_us);
  last_added_ = seq;
}

HistoryResult<void> HistoryWriter::begin_empty(const StartRecord& start, Seq from) {
  if (broken_) return tl::unexpected(*broken_);
  if (start.seq <= last_added_) return {};
  if (auto done = summary_.empty() ? close_fold() : write_summary(summary_, start.time_us); !done)
    return done;
  const std::string before = boot_id_;
  begin_boot(plain_word(start.boot_id));
  shadow_ready_ = lacks_summary_ = false;
  summary_.clear();
  names_->clear();
  shadow_->start_empty();
  const auto root = shadow_->flush();
  if (!root) return tl::unexpected(root.error());
  const std::uint64_t lost = (start.seq - from) % kSeqJump;
  std::string_view reason = "host rebooted";
  if (head_.commit.is_null()) {
    reason = "earlier history is unavailable";
  } else if (before == boot_id_) {
    reason = "journal and checkpoints were lost";
  }
  add_own(*root, start.seq, start.time_us,
          make_beginning_message({.seq = start.seq,
                                  .time_us = start.time_us,
                                  .gap_from = lost == 0 ? 0 : from,
                                  .gap_to = start.seq - 1,
                                  .changes = lost,
                                  .reason = reason,
                                  .boot_id = boot_id_}));
  shadow_ready_ = true;
  return {};
}

}  // namespace vxs::store
