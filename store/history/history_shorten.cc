// Truncates an epoch that is too large after the size limit was set or lowered: its newest commits
// are copied, and the copy replaces the epoch.
#include <sstream>

#include "store/history/epoch_copy.hh"
#include "store/history/history_epochs.hh"
#include "store/history/history_writer.hh"
#include "store/history/minute_line.hh"

namespace vxs::store {
namespace {

/// A file in vxenstored/ that exists while the copy is replacing the epoch. It contains "SEQ
/// COMMIT".
constexpr std::string_view kShortened = "truncate-state";
constexpr std::size_t kCopiedPerStep = 1000;

}  // namespace

HistoryResult<void> HistoryWriter::read_shortened() {
  const auto text = files_.read_own(kShortened);
  if (!text) return tl::unexpected(text.error());
  std::istringstream words(*text);
  Seq epoch = 0;
  std::string end;
  if (words >> epoch >> end) {
    const auto ref = files_.read_ref(epoch_ref(epoch));
    if (!ref) return tl::unexpected(ref.error());
    const bool has_moved = ref->hex() == end;
    if (auto done = keeper_->drop_stretch(has_moved ? epoch_stretch(epoch) : copy_stretch(epoch));
        !done) {
      return done;
    }
    return files_.remove("vxenstored/" + std::string(kShortened));
  }
  const std::vector<std::string> stretches = keeper_->stretches();
  for (const std::string& stretch : stretches) {  // Delete any incomplete copy.
    if (std::ranges::find(stretches, stretch + std::string(kCopy)) == stretches.end()) continue;
    if (auto done = keeper_->drop_stretch(stretch + std::string(kCopy)); !done) return done;
  }
  return {};
}

HistoryResult<void> HistoryWriter::begin_to_shorten(Seq epoch, double share) {
  const auto end = files_.read_ref(epoch_ref(epoch));
  if (!end) return tl::unexpected(end.error());
  auto line = std::make_unique<LineWriter>(files_, *objects_, *keeper_, minutes_->person(),
                                           copy_stretch(epoch), LineWriter::Tip{});
  copy_ = std::make_unique<EpochCopy>(
      *objects_, std::move(line),
      CopiedPart{.end = *end, .minutes = minutes_->tip().commit, .share = share});
  shortened_ = epoch;
  return {};
}

HistoryResult<void> HistoryWriter::give_up_shortening(const HistoryError& error) {
  if (error.kind != HistoryError::Kind::kDamaged) return tl::unexpected(error);
  later_error_ =
      HistoryError{HistoryError::Kind::kDamaged, 0,
                   "cannot truncate the epoch that ends at #" + std::to_string(shortened_) +
                       ", so all of its individual commits were deleted: " + error.message};
  copy_.reset();
  return drop_epoch(shortened_);
}

HistoryResult<void> HistoryWriter::go_on_copying() {
  const auto is_done = copy_->step(kCopiedPerStep);
  if (!is_done && !pinned_.empty()) return give_up_pin(is_done.error());
  if (!is_done) return give_up_shortening(is_done.error());
  if (!*is_done) return {};
  const ObjectId end = copy_->end();
  const bool is_empty = copy_->is_empty();
  copy_.reset();
  if (!pinned_.empty()) return end_pinning(end);
  if (is_empty) return drop_epoch(shortened_);
  if (auto done = forget_conflicts(shortened_); !done) return done;
  const std::string note = std::to_string(shortened_) + ' ' + end.hex() + '\n';
  if (auto done = files_.write_own(kShortened, note); !done) return done;
  if (auto done = files_.write_ref(epoch_ref(shortened_), end); !done) return done;
  if (auto done = files_.remove_commit_graph(); !done) return done;
  index_->look_again();
  // The remaining steps are the same as recovery after a crash at this point.
  return read_shortened();
}

}  // namespace vxs::store
