#include "store/history/retention/rollup_trimmer.hh"

#include "store/base/result.hh"
#include "store/base/time_text.hh"
#include "store/history/format/commit_message.hh"
#include "store/history/format/message_builder.hh"

namespace vxs::store {
namespace {

constexpr std::size_t kTrimFlushBytes = 4U << 20U;

}  // namespace

Result<void> RollupTrimmer::step(std::size_t budget) {
  VXS_TRY(copier_.step(*this, budget));
  return {};
}

Result<CommitCopier::Selection> RollupTrimmer::select(const ObjectId& /*id*/,
                                                      const Result<ParsedCommit>& commit) {
  // Stop at a corrupt commit. Its descendants are readable, and they are the part to keep.
  const bool is_damaged = !commit && commit.error().kind == Error::Kind::kDamaged;
  if (!commit && (!is_damaged || copier_.queued_commits() == 0))
    return tl::unexpected(commit.error());
  const bool is_start = is_damaged || is_rollup_start_commit(commit->message);
  if (is_start) return CommitCopier::Selection{};
  return CommitCopier::Selection{.is_selected = true, .next = first_parent_of(*commit)};
}

Result<void> RollupTrimmer::start_from(const ObjectId& id, const ParsedCommit& base) {
  const Seq seq = newest_seq_trailer(base.message);
  writer_->start_at({id, base.tree, seq, base.committer_time});
  const std::string author = format_daemon_identity(base.host);
  ParsedCommit prototype = base;
  prototype.author = author;
  prototype.author_time = base.committer_time;
  return writer_->write(prototype, make_rollup_start_message(seq, base.committer_time * kSecondUs,
                                                             boot_id_trailer(base.message)));
}

Result<void> RollupTrimmer::copy(const ObjectId& id) {
  const auto commit = VXS_TRY(read_commit(objects_, id, scratch_));
  const Seq seq = newest_seq_trailer(commit.message);
  const Seq base = writer_->tip().seq;
  // Skip commits that the base already covers, except for an epoch boundary at the base, because
  // `main` may continue from it.
  if (!copy_started_ && (seq < base || (seq == base && !is_boundary_commit(commit.message))))
    return {};
  copy_started_ = true;
  std::string message(commit.message);
  if (writer_->tip().commit.is_null()) {
    message = make_snapshot_message({.seq = seq,
                                     .has_commit = true,
                                     .time_us = commit.author_time * kSecondUs,
                                     .reason = "earlier history expired (size limit)",
                                     .boot_id = boot_id_trailer(commit.message)});
  }
  VXS_TRY(writer_->write(commit, message));
  return writer_->flush_at(kTrimFlushBytes);
}

}  // namespace vxs::store
