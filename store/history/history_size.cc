// HistoryWriter: enforces the size limit. At the end of each epoch, main restarts from the tip of
// rollup/1m, so that the oldest epoch of individual commits can be deleted when space is needed.
#include <algorithm>
#include <bit>
#include <optional>

#include "store/history/epoch_copy.hh"
#include "store/history/history_epochs.hh"
#include "store/history/history_writer.hh"
#include "store/history/minute_line.hh"
#include "store/history/time_text.hh"

namespace vxs::store {
namespace {

/// An epoch has one record for every this many bytes of the size limit. At a typical 2,400 bytes
/// per change, an epoch uses less than a fortieth of the limit.
constexpr std::uint64_t kBytesOfRecord = 100'000;
/// An epoch ends early once it reaches the size limit divided by this. That happens if its records
/// are very large, or after the limit was set or lowered. A clone of main, including its rollup
/// commits, stays below this threshold.
constexpr std::uint64_t kLargestEpoch = 4;
/// Commits that the rollup may process to catch up at the end of an epoch. This is large enough
/// that a host also ends the epoch directly after a failover.
constexpr std::size_t kCommitsAtEnd = 200'000;

/// An epoch ends before each record whose sequence number is a multiple of the result. Every host
/// therefore produces the same commit for a record, regardless of when it writes it.
Seq records_of_epoch(std::uint64_t size) {
  return std::bit_floor(std::max<std::uint64_t>(size / kBytesOfRecord, 1));
}

}  // namespace

HistoryResult<void> HistoryWriter::open_minutes() {
  constexpr std::int64_t kMinuteUs = 60 * kSecondUs;
  MinuteLine::Kind hours{std::string(kHourRollup), 60 * kMinuteUs, true, 8,
                         options_.size / kHoursPart};
  MinuteLine::Kind minutes{std::string(kMinuteRollup), kMinuteUs, false, 30,
                           options_.size / kMinutesPart};
  minutes_ = std::make_unique<MinuteLine>(
      files_, *objects_, *keeper_, std::move(minutes),
      std::make_unique<MinuteLine>(files_, *objects_, *keeper_, std::move(hours)));
  keeper_->hold(options_.size);
  if (auto done = minutes_->open(head_.commit); !done) return done;
  if (auto done = read_shortened(); !done) return done;
  if (auto done = drop_unpinned(); !done) return done;
  const auto epochs = files_.numbered_refs(std::string(kEpochs));
  if (!epochs) return tl::unexpected(epochs.error());
  // Finish deleting any epoch that the previous writer was deleting when it crashed.
  for (const std::string& stretch : keeper_->stretches()) {
    const auto is_it = [&](Seq seq) {
      return stretch == epoch_stretch(seq) || stretch == copy_stretch(seq);
    };
    if (!stretch.starts_with(kEpoch) || std::ranges::any_of(*epochs, is_it)) continue;
    if (auto done = keeper_->drop_stretch(stretch); !done) return done;
  }
  if (auto done = drop_unused_lines(); !done) return done;
  if (epochs->empty()) return {};
  const auto end = files_.read_ref(epoch_ref(epochs->back()));
  if (!end) return tl::unexpected(end.error());
  const bool has_begun = *end == head_.commit && minutes_->tip().tree == head_.tree &&
                         minutes_->tip().seq == epochs->back();
  return has_begun ? go_on_from_minutes(epochs->back()) : HistoryResult<void>{};
}

HistoryResult<void> HistoryWriter::hold_size() {
  if (options_.size == 0 || minutes_->is_behind() || main_moved_) return {};
  keeper_->hold(options_.size - std::min(options_.size, index_->bytes()));
  const auto hold = [this]() -> HistoryResult<void> {
    if (auto done = minutes_->publish_if_due(); !done) return done;
    if (keeper_->bytes_of({}) >= options_.size / kLargestEpoch) {
      if (auto done = end_epoch(); !done) return done;
    }
    return copy_ ? go_on_copying() : drop_epochs();
  };
  auto done = hold();
  if (auto damage = minutes_->take_damage()) later_error_ = std::move(damage);
  if (!done) broken_ = done.error();  // The operation may be incomplete; open() repairs that.
  return done;
}

HistoryResult<void> HistoryWriter::end_epoch_before(Seq seq) {
  const Seq records = records_of_epoch(options_.size);
  if (options_.size == 0 || seq / records == last_added_ / records) return {};
  // A rewrite keeps each commit in the pack group where it found it, so commits must not change
  // groups while it runs. This epoch is merged into the next one.
  if (is_redacting()) return {};
  if (auto done = publish(); !done) return done;
  // publish() may have completed a rewrite. Further changes here would not match the new history.
  if (broken_) return tl::unexpected(*broken_);
  if (minutes_->is_behind()) {
    if (auto done = follow_minutes(kCommitsAtEnd); !done) return done;
  }
  // If the rollup still has a large backlog, end the epoch later.
  if (options_.size == 0 || minutes_->is_behind()) return {};
  auto done = end_epoch();
  if (!done) broken_ = done.error();
  return done;
}

HistoryResult<void> HistoryWriter::end_epoch() {
  if (head_.commit == minutes_->tip().commit) return {};  // No commits since the last epoch ended.
  // Conflicts recorded after main's last commit also belong to this epoch.
  const Seq last = last_added_;
  const auto present = files_.read_ref(epoch_ref(last));
  if (!present) return tl::unexpected(present.error());
  if (!present->is_null()) return {};  // No records since the last epoch ended.
  if (auto done = minutes_->end_epoch(last, boot_id_); !done) return done;
  // Once this ref exists, a new writer completes the remaining steps after a crash.
  if (auto done = files_.write_ref(epoch_ref(last), head_.commit); !done) return done;
  if (auto done = minutes_->go_over(last); !done) return done;
  return go_on_from_minutes(last);
}

HistoryResult<void> HistoryWriter::go_on_from_minutes(Seq epoch) {
  if (auto done = keeper_->end_stretch(epoch_stretch(epoch)); !done) return done;
  const ObjectId tip = minutes_->tip().commit;
  if (auto done = files_.write_ref(RepositoryFiles::kMain, tip); !done) return done;
  // Transactions that started earlier now use a rollup/1m commit as their base, because the epoch's
  // commits will eventually be deleted.
  window_ = std::make_unique<CommitWindow>(*objects_);
  if (const auto taken = take_head(tip); !taken) return tl::unexpected(taken.error());
  report_later(index_->begin_at(tip));
  return note_newest();
}

HistoryResult<void> HistoryWriter::drop_epochs() {
  const std::uint64_t most = options_.size - options_.size / kReservePart;
  const std::uint64_t largest = options_.size / kLargestEpoch;
  if (keeper_->bytes() > most) {
    if (const auto removed = keeper_->remove_due(); !removed) {
      return tl::unexpected(removed.error());
    }
  }
  for (std::uint64_t all = keeper_->bytes_in_use(); all > most; all = keeper_->bytes_in_use()) {
    const auto epochs = files_.numbered_refs(std::string(kEpochs));
    if (!epochs) return tl::unexpected(epochs.error());
    if (epochs->empty()) return {};
    const Seq oldest = epochs->front();
    if (auto done = begin_to_pin(oldest); !done || copy_) return done;
    const std::uint64_t bytes = keeper_->bytes_of(epoch_stretch(oldest));
    const std::uint64_t kept = all - bytes + largest / 4;  // Includes headroom for new commits.
    if (bytes > largest / 2 && kept + largest / 8 < most) {
      // The epoch and its copy exist side by side for a while, so copy at most half.
      const double fits = static_cast<double>(most - kept) / static_cast<double>(bytes);
      return begin_to_shorten(oldest, std::min(fits, 0.5));
    }
    if (auto done = drop_epoch(oldest); !done) return done;
  }
  return {};
}

HistoryResult<void> HistoryWriter::drop_epoch(Seq epoch) {
  if (auto done = forget_conflicts(epoch); !done) return done;
  if (auto done = files_.remove_ref(epoch_ref(epoch)); !done) return done;
  // The commit graph refers to the deleted commits. vxenstored-commit-graph.timer rebuilds it.
  if (auto done = files_.remove_commit_graph(); !done) return done;
  for (const std::string& stretch : {epoch_stretch(epoch), copy_stretch(epoch)}) {
    if (auto done = keeper_->drop_stretch(stretch); !done) return done;
  }
  index_->look_again();
  if (auto done = drop_unused_lines(); !done) return done;
  const auto removed = keeper_->remove_due();
  return removed ? HistoryResult<void>{} : tl::unexpected(removed.error());
}

HistoryResult<void> HistoryWriter::drop_unused_lines() {
  const auto epochs = files_.numbered_refs(std::string(kEpochs));
  if (!epochs) return tl::unexpected(epochs.error());
  return minutes_->drop_unused(epochs->empty() ? std::nullopt : std::optional(epochs->front()));
}

void HistoryWriter::follow_commit(const ObjectId& commit) {
  if (options_.size != 0) minutes_->follow(commit);
}

HistoryResult<bool> HistoryWriter::go_on_to_size() {
  if (options_.size == 0 || (!minutes_->has_more() && !copy_)) return false;
  if (auto done = follow_minutes(kCommitsPerStep); !done) return tl::unexpected(done.error());
  if (auto done = hold_size(); !done) return tl::unexpected(done.error());
  return true;
}

HistoryResult<void> HistoryWriter::follow_minutes(std::size_t most) {
  if (options_.size == 0) return {};
  const auto done = minutes_->take_in(most);
  if (done) return {};
  if (done.error().kind != HistoryError::Kind::kDamaged) {
    broken_ = done.error();
    return done;
  }
  // Existing damage must not prevent new records from being written. Disable the size limit until
  // the next writer is opened.
  options_.size = 0;
  keeper_->hold(0);
  later_error_ = HistoryError{HistoryError::Kind::kDamaged, 0,
                              "cannot enforce the size limit: " + done.error().message};
  return {};
}

}  // namespace vxs::store
