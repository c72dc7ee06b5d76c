#include "store/history/pack_keeper.hh"

#include <algorithm>
#include <array>
#include <cassert>
#include <cerrno>
#include <charconv>
#include <map>
#include <numeric>
#include <optional>
#include <ranges>
#include <set>
#include <string_view>

#include "store/history/git_processes.hh"
#include "store/history/history_epochs.hh"
#include "store/history/pack_merge.hh"

namespace vxs::store {
namespace {

// The tiers grow geometrically up to the largest pack size, so an object is copied once per tier
// regardless of the length of the history. Merging a full tier yields a pack of the next tier,
// however small the inputs are.
constexpr std::array<std::uint64_t, 3> kTierLimits{32U << 10U, 768U << 10U, 8U << 20U};
/// The number of packs in each tier that triggers a merge. At 5 changes per second, the pack
/// published every ten seconds starts in the second tier. It is copied after four minutes and again
/// at the end of the epoch.
constexpr std::array<std::size_t, kTierLimits.size() + 1> kPacksOfTier{8, 24, 14, 7};
static_assert(kTierLimits[0] * kPacksOfTier[1] >= kTierLimits[1] &&
              kTierLimits[1] * kPacksOfTier[2] >= kTierLimits[2]);
constexpr std::uint64_t kFullPack = 256U << 20U;
/// A pack is also full when it reaches 1/kFullPackDivisor of the size limit.
constexpr std::uint64_t kFullPacks = 32;
// If more packs than this await compaction, at least one tier must be merged.
constexpr std::size_t kTooMany =
    std::accumulate(kPacksOfTier.begin(), kPacksOfTier.end(), std::size_t{0}) - kPacksOfTier.size();
static_assert(kTooMany < PackKeeper::kMostPacks);
constexpr std::uint64_t kIndexBytesOfObject = 28;
constexpr std::uint64_t kIndexBytesBesides = 1072;
// Bytes copied per step. Bounded because new records wait for the step to finish.
constexpr std::uint64_t kBytesPerStep = 8U << 20U;
constexpr std::chrono::seconds kLookPause{1};

/// Returns true if no more packs will be added to the group.
bool has_ended(std::string_view stretch) noexcept {
  return stretch.starts_with(kEpoch) || stretch.starts_with(kPin);
}

std::size_t tier_of(std::uint64_t bytes) noexcept {
  return static_cast<std::size_t>(std::ranges::upper_bound(kTierLimits, bytes) -
                                  kTierLimits.begin());
}

constexpr std::int64_t kGraceSeconds = std::chrono::seconds(PackKeeper::kGrace).count();
constexpr std::int64_t kPatienceSeconds = std::chrono::seconds(PackKeeper::kPatience).count();

std::int64_t epoch_seconds() {
  return std::chrono::duration_cast<std::chrono::seconds>(
             std::chrono::system_clock::now().time_since_epoch())
      .count();
}

/// Looks up a pack's deadline in a list of superseded packs, which has "<name> <deadline>" lines.
std::optional<std::int64_t> deadline_of(std::string_view list, std::string_view name) {
  for (std::string_view rest = list; !rest.empty();) {
    const std::string_view line = rest.substr(0, rest.find('\n'));
    rest.remove_prefix(std::min(rest.size(), line.size() + 1));
    if (!line.starts_with(name)) continue;
    const std::string_view number = line.substr(std::min(line.size(), name.size() + 1));
    std::int64_t deadline = 0;
    std::from_chars(number.data(), number.data() + number.size(), deadline);
    return deadline;
  }
  return std::nullopt;
}

std::uint64_t index_bytes(std::size_t objects) noexcept {
  return kIndexBytesBesides + objects * kIndexBytesOfObject;
}

}  // namespace

struct PackKeeper::Joining {
  Joining(std::vector<std::string> which, PackMerge into)
      : names(std::move(which)), merge(std::move(into)) {}
  std::vector<std::string> names;
  PackMerge merge;
  std::size_t next = 0;    // index into `names` of the current input
  bool has_begun = false;  // true once that input has been opened
};

PackKeeper::PackKeeper(RepositoryFiles& files, ObjectStore& objects, std::size_t pack_memory,
                       std::size_t most_objects)
    : files_(files),
      objects_(objects),
      times_(files),
      pack_memory_(pack_memory),
      most_objects_(most_objects) {}
PackKeeper::~PackKeeper() = default;

HistoryResult<void> PackKeeper::open() {
  joining_.reset();
  packs_.clear();
  obsolete_.clear();
  if (auto done = times_.open(); !done) return done;
  auto names = files_.pack_names();
  if (!names) return tl::unexpected(names.error());
  std::ranges::sort(*names);  // makes a merge repeated after a crash produce the same pack
  const auto listed = files_.read_own("obsolete");
  if (!listed) return tl::unexpected(listed.error());
  const auto joined = files_.read_own("repack-state");
  if (!joined) return tl::unexpected(joined.error());
  const std::string newest = joined->substr(0, joined->find('\n'));
  const bool is_published = std::ranges::binary_search(*names, newest + ".idx");
  for (const std::string& file : *names) {
    if (!file.ends_with(".idx")) continue;
    std::string name = file.substr(0, file.size() - 4);
    const bool is_whole = files_.env().exists(path_of(name, ".pack"));
    const auto bytes = is_whole ? size_of(name, ".pack") : HistoryResult<std::uint64_t>();
    auto deadline = deadline_of(*listed, name);
    if (!deadline && is_published && name != newest) deadline = deadline_of(*joined, name);
    if (deadline) {
      // Restore the remaining grace period or, if negative, the time already spent waiting for
      // readers. Clamp it in case the system clock was changed.
      const auto left = std::clamp(*deadline - epoch_seconds(), -kPatienceSeconds, kGraceSeconds);
      obsolete_.push_back({std::move(name), Clock::now() + std::chrono::seconds(left), *deadline,
                           bytes.value_or(0)});
      continue;
    }
    const auto index = size_of(name, ".idx");
    if (!bytes) return tl::unexpected(bytes.error());
    if (!index) return tl::unexpected(index.error());
    const std::uint64_t rows = std::max(*index, kIndexBytesBesides) - kIndexBytesBesides;
    auto stretch = files_.label_of_pack(name);
    if (!stretch) return tl::unexpected(stretch.error());
    packs_.push_back(
        {std::move(name), *bytes, rows / kIndexBytesOfObject, !is_whole, *std::move(stretch)});
  }
  return {};
}

HistoryResult<std::uint64_t> PackKeeper::size_of(const std::string& name, std::string_view suffix) {
  const auto file = files_.env().open_file(path_of(name, suffix), false);
  const auto bytes = file ? (*file)->size() : tl::unexpected(file.error());
  if (!bytes) return io_failed(bytes.error());
  return *bytes;
}

void PackKeeper::added(const FinishedPack& pack, std::int64_t since, std::string_view stretch) {
  std::string name = "pack-" + pack.pack.checksum.hex();
  if (std::ranges::find(packs_, name, &Pack::name) != packs_.end()) return;
  // Ignore errors: only `vxs retention` uses this time.
  if (bytes_of(stretch) == 0) (void)times_.begin(stretch, since);
  // After a crash, a superseded pack may be written again with identical contents.
  std::erase_if(obsolete_, [&](const Obsolete& old) { return old.name == name; });
  packs_.push_back({std::move(name), pack.pack.size, pack.objects, false, std::string(stretch)});
}

HistoryResult<void> PackKeeper::end_stretch(const std::string& name) {
  for (Pack& pack : packs_) {
    if (!pack.stretch.empty()) continue;
    if (auto done = files_.label_pack(pack.name, name); !done) return done;
    pack.stretch = name;
  }
  return times_.rename({}, name);
}

HistoryResult<void> PackKeeper::drop_stretch(std::string_view name, Clock::time_point now) {
  const auto is_of_it = [name](const Pack& pack) { return pack.stretch == name; };
  if (joining_ && std::ranges::any_of(packs_, [&](const Pack& pack) {
        return is_of_it(pack) && pack.name == joining_->names.front();
      })) {
    joining_.reset();
  }
  for (const Pack& pack : packs_) {
    if (!is_of_it(pack)) continue;
    obsolete_.push_back({pack.name, now + kGrace, epoch_seconds() + kGraceSeconds,
                         pack.bytes + index_bytes(pack.objects)});
  }
  std::erase_if(packs_, is_of_it);
  if (auto done = write_obsolete(); !done) return done;
  return times_.remove(name);
}

std::vector<std::pair<std::string, std::string>> PackKeeper::packs() const {
  std::vector<std::pair<std::string, std::string>> found;
  for (const Pack& pack : packs_) found.emplace_back(pack.name, pack.stretch);
  return found;
}

std::vector<std::string> PackKeeper::stretches() const {
  std::set<std::string> names;
  for (const Pack& pack : packs_) {
    if (!pack.stretch.empty()) names.insert(pack.stretch);
  }
  return {names.begin(), names.end()};
}

std::uint64_t PackKeeper::bytes_of(std::string_view stretch) const noexcept {
  std::uint64_t bytes = 0;
  for (const Pack& pack : packs_) {
    if (pack.stretch == stretch) bytes += pack.bytes + index_bytes(pack.objects);
  }
  return bytes;
}

std::uint64_t PackKeeper::bytes_in_use() const noexcept {
  std::uint64_t bytes = 0;
  for (const Pack& pack : packs_) bytes += pack.bytes + index_bytes(pack.objects);
  return bytes;
}

std::uint64_t PackKeeper::bytes() const noexcept {
  std::uint64_t bytes = bytes_in_use();
  for (const Obsolete& old : obsolete_) bytes += old.bytes;
  return bytes;
}

std::uint64_t PackKeeper::full_pack() const noexcept {
  return size_ == 0 ? kFullPack : std::min(kFullPack, size_ / kFullPacks);
}

HistoryResult<bool> PackKeeper::step(Clock::time_point now) {
  const auto removed = remove_due(now);
  if (!removed || *removed) return removed;
  return join_next(now);
}

HistoryResult<bool> PackKeeper::join_next(Clock::time_point now) {
  if (!joining_) {
    std::vector<std::string> names = choose();
    if (names.empty()) return false;
    if (const auto begun = begin_joining(std::move(names)); !begun) {
      return tl::unexpected(begun.error());
    }
  }
  if (const auto joined = go_on_joining(now); !joined) return tl::unexpected(joined.error());
  return true;
}

void PackKeeper::shorten_grace(Clock::time_point now) noexcept {
  std::uint64_t bytes = 0;
  for (Obsolete& old : obsolete_ | std::views::reverse) {  // newest first
    bytes += old.bytes;
    if (bytes > std::min(kMostSuperseded, full_pack())) old.until = std::min(old.until, now);
  }
}

HistoryResult<bool> PackKeeper::remove_due(Clock::time_point now) {
  shorten_grace(now);
  const auto any_until = [this](Clock::time_point time) {
    return std::ranges::any_of(obsolete_, [time](const Obsolete& o) { return o.until <= time; });
  };
  if (!any_until(now)) return false;
  const Clock::time_point until = is_being_read(now) ? now - kPatience : now;
  if (!any_until(until)) return false;
  // An administrator may have created a multi-pack-index, which would refer to the deleted packs.
  if (const auto gone = files_.remove("objects/pack/multi-pack-index"); !gone) {
    return tl::unexpected(gone.error());
  }
  for (std::size_t i = 0; i < obsolete_.size();) {
    if (obsolete_[i].until > until) {
      ++i;
      continue;
    }
    // Delete the index first. Git ignores a pack without one, and the next start-up removes it.
    for (const char* suffix : {".idx", ".pack", ".keep"}) {
      const auto done = files_.remove("objects/pack/" + obsolete_[i].name + suffix);
      if (!done) return tl::unexpected(done.error());
    }
    obsolete_.erase(obsolete_.begin() + static_cast<std::ptrdiff_t>(i));
  }
  if (const auto done = objects_.reopen(); !done) return tl::unexpected(done.error());
  if (const auto done = write_obsolete(); !done) return tl::unexpected(done.error());
  return true;
}

bool PackKeeper::is_being_read(Clock::time_point now) {
  if (now < look_due_) return true;
  if (!is_read_by_git(files_.path())) return false;
  look_due_ = now + kLookPause;
  return true;
}

bool PackKeeper::is_settled(const Pack& pack) const noexcept {
  return pack.untouchable || pack.bytes > full_pack() || pack.objects > most_objects_ / 2;
}

std::size_t PackKeeper::unsettled_count() const noexcept {
  // A sealed group is compacted into one pack, which does not count towards the backlog.
  std::set<std::string_view> ended;
  std::size_t count = 0;
  for (const Pack& pack : packs_) {
    if (is_settled(pack)) continue;
    const bool remains = has_ended(pack.stretch) && ended.insert(pack.stretch).second;
    if (!remains) ++count;
  }
  return count;
}

bool PackKeeper::has_room(std::uint64_t bytes) const {
  return files_.env().space(files_.path()).free >= bytes &&
         (size_ == 0 || bytes_in_use() > size_ || this->bytes() + bytes <= size_);
}

std::vector<std::string> PackKeeper::choose() const {
  struct Tier {
    std::vector<std::string> names;
    std::uint64_t bytes = 0;
    std::size_t objects = 0;
  };
  std::map<std::pair<std::string_view, std::size_t>, Tier> tiers;
  const auto fits = [this](std::uint64_t bytes, std::size_t objects) {
    return has_room(bytes + objects * kIndexBytesOfObject);
  };
  for (const Pack& pack : packs_) {
    if (is_settled(pack)) continue;
    const bool is_last = has_ended(pack.stretch);  // merge the whole group into one pack
    const std::size_t number = is_last ? 0 : tier_of(pack.bytes);
    Tier& tier = tiers[{pack.stretch, number}];
    // Include as many packs as there is space for, so that none is copied twice.
    if (is_last && !tier.names.empty() &&
        !fits(tier.bytes + pack.bytes, tier.objects + pack.objects)) {
      continue;
    }
    tier.names.push_back(pack.name);
    tier.bytes += pack.bytes;
    tier.objects += pack.objects;
    // Also merge when the inputs add up to a full pack. A single input never does.
    const bool is_due = (!is_last && tier.names.size() == kPacksOfTier.at(number)) ||
                        tier.bytes > full_pack() || tier.objects > most_objects_ / 2;
    if (!is_due) continue;
    // The inputs coexist with the merged pack during the grace period. If there is not enough space
    // for both, look for smaller packs to merge instead.
    if (fits(tier.bytes, tier.objects)) return std::move(tier.names);
    tier = {};
  }
  for (auto& [key, tier] : tiers) {
    if (!has_ended(key.first) || tier.names.size() < 2) continue;
    if (fits(tier.bytes, tier.objects)) return std::move(tier.names);
  }
  // Several pack groups grow at the same time, so there can be too many packs overall although no
  // tier is full. Merge the tier with the most packs.
  if (tiers.empty() || unsettled_count() <= kTooMany) return {};
  const auto count = [](const auto& entry) { return entry.second.names.size(); };
  Tier& largest = std::ranges::max_element(tiers, {}, count)->second;
  const bool is_due = largest.names.size() > 1 && fits(largest.bytes, largest.objects);
  return is_due ? std::move(largest.names) : std::vector<std::string>();
}

HistoryResult<void> PackKeeper::begin_joining(std::vector<std::string> names) {
  std::size_t objects = 0;
  for (const std::string& name : names) {
    objects += std::ranges::find(packs_, name, &Pack::name)->objects;
  }
  joining_ = std::make_unique<Joining>(std::move(names),
                                       PackMerge(objects_, files_.spool("merge", pack_memory_)));
  joining_->merge.expect(objects);
  return {};
}

HistoryResult<bool> PackKeeper::go_on_joining(Clock::time_point now) {
  assert(joining_ != nullptr);
  auto done = join_some(now);
  if (!done || *done) joining_.reset();
  return done;
}

HistoryResult<bool> PackKeeper::join_some(Clock::time_point now) {
  Joining& joining = *joining_;
  std::uint64_t left = kBytesPerStep;
  for (; joining.next < joining.names.size(); ++joining.next, joining.has_begun = false) {
    const auto copied = copy(joining.names[joining.next], left);
    if (!copied) return tl::unexpected(copied.error());
    if (!*copied) break;
  }
  if (left == 0) {
    if (const auto synced = joining.merge.sync(); !synced) return tl::unexpected(synced.error());
    return false;
  }
  const auto merged = joining.merge.finish();
  if (!merged) return tl::unexpected(merged.error());
  // Persist any entries that open() recovered from repack-state before that file is overwritten.
  if (auto done = write_obsolete(); !done) return tl::unexpected(done.error());
  // Record the merge, in case of a crash between publishing the new pack and superseding its
  // inputs. Merging them again in another order would create a duplicate pack, and a full pack is
  // never merged away.
  std::string note = "pack-" + merged->pack.checksum.hex() + '\n';
  for (const std::string& name : joining.names) {
    note += name + ' ' + std::to_string(epoch_seconds() + kGraceSeconds) + '\n';
  }
  if (auto done = files_.write_own("repack-state", note, false); !done) {
    return tl::unexpected(done.error());
  }
  // Look up the group now, because it may have been sealed during the merge.
  const std::string stretch = std::ranges::find(packs_, joining.names[0], &Pack::name)->stretch;
  if (auto done = files_.publish_pack(*merged, stretch); !done) {
    return tl::unexpected(done.error());
  }
  if (auto done = replace(joining.names, *merged, now); !done) return tl::unexpected(done.error());
  if (auto done = files_.remove("vxenstored/repack-state"); !done)
    return tl::unexpected(done.error());
  return true;
}

HistoryResult<bool> PackKeeper::copy(const std::string& name, std::uint64_t& left) {
  PackMerge& merge = joining_->merge;
  const auto begin = [&]() -> HistoryResult<void> {
    auto pack = files_.env().open_file(path_of(name, ".pack"), false);
    if (!pack) return cannot_read(name, pack.error());
    const auto index = files_.env().read_file(path_of(name, ".idx"));
    if (!index) return cannot_read(name, index.error());
    return merge.begin(name, *std::move(pack), *index);
  };
  const auto begun = joining_->has_begun ? HistoryResult<void>{} : begin();
  joining_->has_begun = true;
  auto copied = begun ? merge.copy(left) : tl::unexpected(begun.error());
  if (!copied && copied.error().kind == HistoryError::Kind::kDamaged) set_aside(name);
  return copied;
}

HistoryResult<void> PackKeeper::replace(const std::vector<std::string>& names,
                                        const FinishedPack& merged, Clock::time_point now) {
  const std::string merged_name = "pack-" + merged.pack.checksum.hex();
  std::string stretch;
  for (const std::string& name : names) {
    const auto old = std::ranges::find(packs_, name, &Pack::name);
    const std::uint64_t bytes = old->bytes + index_bytes(old->objects);
    stretch = old->stretch;
    packs_.erase(old);
    if (name != merged_name) {
      obsolete_.push_back({name, now + kGrace, epoch_seconds() + kGraceSeconds, bytes});
    }
  }
  // The pack may already be listed if a previous daemon crashed before recording the same merge.
  std::erase_if(packs_, [&](const Pack& pack) { return pack.name == merged_name; });
  packs_.insert(packs_.begin(),
                Pack{merged_name, merged.pack.size, merged.objects, false, std::move(stretch)});
  std::erase_if(obsolete_, [&](const Obsolete& old) { return old.name == merged_name; });
  return write_obsolete();
}

std::string PackKeeper::path_of(const std::string& name, std::string_view suffix) const {
  return files_.path() + "/objects/pack/" + name + std::string(suffix);
}

void PackKeeper::set_aside(const std::string& name) {
  std::ranges::find(packs_, name, &Pack::name)->untouchable = true;
}

tl::unexpected<HistoryError> PackKeeper::cannot_read(const std::string& name,
                                                     const IoError& error) {
  if (error.code != ENOENT) return io_failed(error);
  set_aside(name);
  return damaged("cannot compact incomplete pack " + name + ": " + error.what);
}

HistoryResult<bool> PackKeeper::make_room(Clock::time_point now) {
  if (!joining_ && unsettled_count() <= kTooMany) return false;
  const auto joined = join_next(now);
  return joined && *joined ? unsettled_count() >= kMostPacks : joined;
}

HistoryResult<void> PackKeeper::write_obsolete() {
  std::string text;
  for (const Obsolete& old : obsolete_) {
    text += old.name + ' ' + std::to_string(old.deadline) + '\n';
  }
  // No fsync is needed: if a power failure loses the file, the superseded packs are merged again.
  return files_.write_own("obsolete", text, false);
}

}  // namespace vxs::store
