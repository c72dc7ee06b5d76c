// Truncates an epoch that is too large after the size limit was set or lowered: its newest commits
// are copied, and the copy replaces the epoch.
#include <sstream>

#include "store/base/result.hh"
#include "store/history/format/epochs.hh"
#include "store/history/retention/epoch_copy.hh"
#include "store/history/retention/rollup_branch.hh"
#include "store/history/writer/history_writer.hh"

namespace vxs::store {
namespace {

/// A file in vxenstored/ that exists while the copy is replacing the epoch. It contains "SEQ
/// COMMIT".
constexpr std::string_view kTruncateStateFile = "truncate-state";
constexpr std::size_t kCommitsCopiedPerStep = 1000;

}  // namespace

Result<void> HistoryWriter::finish_truncation() {
  const auto text = VXS_TRY(files_.read_state(kTruncateStateFile));
  std::istringstream fields(text);
  Seq epoch = 0;
  std::string end;
  if (fields >> epoch >> end) {
    const auto ref = VXS_TRY(files_.read_ref(epoch_ref(epoch)));
    const bool ref_updated = ref.hex() == end;
    VXS_TRY(compactor_->drop_group(ref_updated ? epoch_pack_group(epoch) : copy_pack_group(epoch)));
    return files_.remove("vxenstored/" + std::string(kTruncateStateFile));
  }
  const std::vector<std::string> groups = compactor_->pack_groups();
  for (const std::string& group : groups) {  // Delete any incomplete copy.
    if (std::ranges::find(groups, group + std::string(kCopyGroupSuffix)) == groups.end()) continue;
    VXS_TRY(compactor_->drop_group(group + std::string(kCopyGroupSuffix)));
  }
  return {};
}

Result<void> HistoryWriter::start_truncation(Seq epoch, double fraction) {
  const auto end = VXS_TRY(files_.read_ref(epoch_ref(epoch)));
  auto writer = std::make_unique<ChainWriter>(files_, *objects_, *compactor_,
                                              minute_rollup_->daemon_identity(),
                                              copy_pack_group(epoch), ChainWriter::Tip{});
  copy_ = std::make_unique<EpochCopy>(
      *objects_, std::move(writer),
      CopyRange{.end = end, .rollup_tip = minute_rollup_->tip().commit, .fraction = fraction});
  truncating_epoch_ = epoch;
  return {};
}

Result<void> HistoryWriter::abandon_truncation(const Error& error) {
  if (error.kind != Error::Kind::kDamaged) return tl::unexpected(error);
  deferred_error_ =
      Error{Error::Kind::kDamaged, 0,
            "cannot truncate the epoch that ends at #" + std::to_string(truncating_epoch_) +
                ", so all of its individual commits were deleted: " + error.message};
  copy_.reset();
  return drop_epoch(truncating_epoch_);
}

Result<void> HistoryWriter::run_copy_step() {
  const auto is_done = copy_->step(kCommitsCopiedPerStep);
  if (!is_done && !copying_pin_.empty()) return abandon_pin(is_done.error());
  if (!is_done) return abandon_truncation(is_done.error());
  if (!*is_done) return {};
  const ObjectId end = copy_->end();
  const bool is_empty = copy_->is_empty();
  copy_.reset();
  if (!copying_pin_.empty()) return finish_pin_copy(end);
  if (is_empty) return drop_epoch(truncating_epoch_);
  VXS_TRY(remove_conflicts(truncating_epoch_));
  const std::string state = std::to_string(truncating_epoch_) + ' ' + end.hex() + '\n';
  VXS_TRY(files_.write_state(kTruncateStateFile, state));
  VXS_TRY(files_.write_ref(epoch_ref(truncating_epoch_), end));
  VXS_TRY(files_.remove_commit_graph());
  indexer_->schedule_scan();
  // The remaining steps are the same as recovery after a crash at this point.
  return finish_truncation();
}

}  // namespace vxs::store
