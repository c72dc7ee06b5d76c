// HistoryWriter: pins. A pin preserves a revision and the ten minutes before it, even after the
// epochs that contain them expire.
#include <algorithm>
#include <limits>
#include <utility>

#include "protocol/escape.hh"
#include "store/history/epoch_copy.hh"
#include "store/history/history_epochs.hh"
#include "store/history/history_writer.hh"
#include "store/history/minute_line.hh"
#include "store/history/pin_names.hh"
#include "store/history/stretch_finder.hh"

namespace vxs::store {
namespace {

/// Seconds of history that are preserved before the pinned commit.
constexpr std::int64_t kBeforePin = 600;
/// All pins together may use the size limit divided by this.
constexpr std::uint64_t kPinsOfSize = 20;
/// Estimated size of an individual commit (measured: 1,750 to 2,370 bytes).
constexpr std::uint64_t kBytesOfCommit = 2048;

}  // namespace

HistoryResult<void> HistoryWriter::pin(const std::string& name, const ObjectId& commit) {
  // If a rewrite has completed, the new history would replace this one and lose the pin.
  if (broken_) return tl::unexpected(*broken_);
  if (!is_pin_name(name) || name.starts_with(kCrashPin)) {
    return mismatch(
        "invalid pin name '" + protocol::escaped(name) +
        "': expected up to 100 letters, digits, '-', '_' or '.', starting with a letter; it must "
        "not start with 'crash-', contain '..' or end with '.' or '.lock'");
  }
  const auto names = files_.ref_names(std::string(kPins));
  if (!names) return tl::unexpected(names.error());
  if (std::ranges::binary_search(*names, name)) {
    return mismatch("pin '" + name + "' already exists; remove it first or choose another name");
  }
  if (const auto others = std::ranges::count_if(
          *names, [](const std::string& one) { return !one.starts_with(kCrashPin); });
      others >= kMostPins) {
    return mismatch("cannot create pin '" + name + "': the limit of " + std::to_string(kMostPins) +
                    " pins is reached; remove a pin first");
  }
  const auto stretch = StretchFinder(files_, *keeper_).find(commit);
  if (!stretch) return tl::unexpected(stretch.error());
  const auto read = read_commit(*objects_, commit, scratch_);
  if (!*stretch || !read || newest_seq_trailer(read->message) == 0) {
    return mismatch("cannot pin commit " + commit.hex() +
                    ": it is not in the history or has expired");
  }
  // The epoch is being truncated, and the copy that will replace it does not account for this pin.
  if (copy_ && pinned_.empty() && *stretch == epoch_stretch(shortened_)) {
    return mismatch("cannot pin commit " + commit.hex() +
                    ": its epoch is being rewritten with new commit IDs; try again in a minute");
  }
  return files_.write_ref(pin_ref(name), commit);
}

HistoryResult<void> HistoryWriter::unpin(const std::string& name) {
  if (broken_) return tl::unexpected(*broken_);
  const auto commit = is_pin_name(name) ? files_.read_ref(pin_ref(name)) : ObjectId{};
  if (!commit) return tl::unexpected(commit.error());
  if (commit->is_null()) return mismatch("pin '" + protocol::escaped(name) + "' does not exist");
  return remove_pin(name);
}

HistoryResult<void> HistoryWriter::remove_pin(const std::string& name) {
  if (pinned_ == name) {
    copy_.reset();
    pinned_.clear();
  }
  if (auto done = files_.remove_ref(pin_ref(name)); !done) return done;
  if (keeper_->bytes_of(pin_stretch(name)) == 0) return {};
  if (auto done = files_.remove_commit_graph(); !done) return done;
  return keeper_->drop_stretch(pin_stretch(name));
}

void HistoryWriter::pin_crash(DomId domid, Seq seq) {
  crashes_.push_back({crash_pin_name(names_->of(domid), domid, seq), head_.commit});
}

HistoryResult<void> HistoryWriter::publish_crashes() {
  if (crashes_.empty()) return {};
  for (const auto& [name, commit] : crashes_) {
    if (auto done = files_.write_ref(pin_ref(name), commit); !done) return done;
  }
  const auto names = files_.ref_names(std::string(kPins));
  if (!names) return tl::unexpected(names.error());
  for (const std::string& name : superfluous_crash_pins(*names)) {
    if (auto done = remove_pin(name); !done) return done;
  }
  crashes_.clear();
  return {};
}

HistoryResult<void> HistoryWriter::begin_to_pin(Seq epoch) {
  const auto names = files_.ref_names(std::string(kPins));
  if (!names || names->empty())
    return names ? HistoryResult<void>{} : tl::unexpected(names.error());
  const auto end = files_.read_ref(epoch_ref(epoch));
  if (!end) return tl::unexpected(end.error());
  const auto last = read_commit(*objects_, *end, scratch_);
  const std::int64_t until = last ? last->committer_time : std::numeric_limits<std::int64_t>::max();
  StretchFinder finder(files_, *keeper_);
  std::string text;
  // Copy manual pins first, then crash pins from newest to oldest, because the oldest crash pins
  // are evicted when space runs out.
  struct Next {
    std::string name;
    ObjectId commit;
    std::pair<bool, std::int64_t> rank{};
  } next;
  for (const std::string& name : *names) {
    const auto commit = files_.read_ref(pin_ref(name));
    if (!commit) return tl::unexpected(commit.error());
    const auto is_copied = finder.has(pin_stretch(name), *commit);
    if (!is_copied) return tl::unexpected(is_copied.error());
    if (*is_copied) continue;
    const auto stretch = finder.find(*commit);
    if (!stretch) return tl::unexpected(stretch.error());
    const auto read = read_commit(*objects_, *commit, text);
    if (!*stretch || !read) {  // The ref is invalid, for example after a manual `git update-ref`.
      if (auto done = remove_pin(name); !done) return done;
      continue;
    }
    if (read->committer_time - kBeforePin > until) continue;
    const std::pair rank(!name.starts_with(kCrashPin), read->committer_time);
    if (next.name.empty() || rank > next.rank) next = {name, *commit, rank};
  }
  if (next.name.empty()) return {};
  auto line = std::make_unique<LineWriter>(files_, *objects_, *keeper_, minutes_->person(),
                                           pin_stretch(next.name), LineWriter::Tip{});
  const std::uint64_t share = options_.size / kPinsOfSize;
  const std::uint64_t taken = next.rank.first ? bytes_of_pins(false) : 0;
  const std::uint64_t room =
      std::max(share - std::min(share, taken), share / std::uint64_t{kMostPins});
  copy_ = std::make_unique<EpochCopy>(
      *objects_, std::move(line),
      CopiedPart{.end = next.commit,
                 .most = std::max<std::size_t>(1, room / kBytesOfCommit),
                 .since = next.rank.second - kBeforePin,
                 .end_of = [this](Seq before) { return files_.read_ref(epoch_ref(before)); }});
  pinned_ = next.name;
  return {};
}

HistoryResult<void> HistoryWriter::give_up_pin(const HistoryError& error) {
  if (error.kind != HistoryError::Kind::kDamaged) return tl::unexpected(error);
  later_error_ = HistoryError{
      HistoryError::Kind::kDamaged, 0,
      "cannot copy the commits of pin '" + pinned_ + "', so the pin was removed: " + error.message};
  return remove_pin(std::string(pinned_));
}

HistoryResult<void> HistoryWriter::end_pinning(const ObjectId& end) {
  const std::string name = std::exchange(pinned_, {});
  if (auto done = files_.write_ref(pin_ref(name), end); !done) return done;
  const auto names = files_.ref_names(std::string(kPins));
  if (!names) return tl::unexpected(names.error());
  for (const std::string& crash : crash_pins_by_age(*names)) {
    if (bytes_of_pins(true) <= options_.size / kPinsOfSize) break;
    if (auto done = remove_pin(crash); !done) return done;
  }
  return {};
}

std::uint64_t HistoryWriter::bytes_of_pins(bool with_crashes) const {
  std::uint64_t bytes = 0;
  for (const std::string& stretch : keeper_->stretches()) {
    if (!stretch.starts_with(kPin)) continue;
    const bool is_crash = stretch.substr(kPin.size()).starts_with(kCrashPin);
    if (with_crashes || !is_crash) bytes += keeper_->bytes_of(stretch);
  }
  return bytes;
}

HistoryResult<void> HistoryWriter::drop_unpinned() {
  StretchFinder finder(files_, *keeper_);
  for (const std::string& stretch : keeper_->stretches()) {
    if (!stretch.starts_with(kPin)) continue;
    const auto commit = files_.read_ref(pin_ref(stretch.substr(kPin.size())));
    if (!commit) return tl::unexpected(commit.error());
    const auto is_copied = finder.has(stretch, *commit);
    if (!is_copied) return tl::unexpected(is_copied.error());
    if (*is_copied) continue;
    if (auto done = keeper_->drop_stretch(stretch); !done) return done;
  }
  return {};
}

}  // namespace vxs::store
