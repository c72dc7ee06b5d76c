#include "store/history/retention/pack_compactor.hh"

#include <algorithm>
#include <array>
#include <cassert>
#include <map>
#include <numeric>
#include <optional>
#include <ranges>
#include <set>
#include <string_view>

#include "store/base/clocks.hh"
#include "store/base/numbers.hh"
#include "store/base/result.hh"
#include "store/base/text.hh"
#include "store/base/time_text.hh"
#include "store/history/format/epochs.hh"
#include "store/history/git/pack_file.hh"
#include "store/history/git/pack_merger.hh"

namespace vxs::store {
namespace {

// The tiers grow geometrically up to the largest pack size, so an object is copied once per tier
// regardless of the length of the history. Merging a full tier yields a pack of the next tier,
// however small the inputs are.
constexpr std::array<std::uint64_t, 3> kTierLimits{32U << 10U, 768U << 10U, 8U << 20U};
/// The number of packs in each tier that triggers a merge. At 5 changes per second, the pack
/// published every ten seconds starts in the second tier. It is copied after four minutes and again
/// at the end of the epoch.
constexpr std::array<std::size_t, kTierLimits.size() + 1> kPacksPerTier{8, 24, 14, 7};
static_assert(kTierLimits[0] * kPacksPerTier[1] >= kTierLimits[1] &&
              kTierLimits[1] * kPacksPerTier[2] >= kTierLimits[2]);
constexpr std::uint64_t kFullPackBytes = 128U << 20U;
/// A pack is also full when it reaches 1/kFullPackDivisor of the size limit.
constexpr std::uint64_t kFullPackDivisor = 32;
// If more packs than this await compaction, the packs of at least one tier must be merged.
constexpr std::size_t kBacklogThreshold =
    std::accumulate(kPacksPerTier.begin(), kPacksPerTier.end(), std::size_t{0}) -
    kPacksPerTier.size();
static_assert(kBacklogThreshold < PackCompactor::kMaxPacks);
constexpr std::uint64_t kIndexOverhead = 1072;
// The number of bytes copied per step. It is limited because new records wait for the step to
// finish.
constexpr std::uint64_t kBytesPerStep = 8U << 20U;

std::size_t size_tier(std::uint64_t bytes) noexcept {
  return static_cast<std::size_t>(std::ranges::upper_bound(kTierLimits, bytes) -
                                  kTierLimits.begin());
}

constexpr std::int64_t kGraceSeconds = std::chrono::seconds(PackCompactor::kGracePeriod).count();

std::int64_t unix_seconds() { return unix_time_us() / kSecondUs; }

/// Looks up a pack's deadline in a list of superseded packs, which has "<name> <deadline>" lines.
std::optional<std::int64_t> find_deadline(std::string_view list, std::string_view name) {
  while (!list.empty()) {
    std::string_view line = consume_until(list, '\n');
    if (!consume_prefix(line, name)) continue;
    consume_prefix(line, " ");
    return consume_integer<std::int64_t>(line).value_or(0);
  }
  return std::nullopt;
}

std::uint64_t index_bytes(std::size_t objects) noexcept {
  return kIndexOverhead + objects * kIndexBytesPerObject;
}

}  // namespace

struct PackCompactor::Compaction {
  Compaction(std::vector<std::string> inputs, PackMerger output)
      : names(std::move(inputs)), merge(std::move(output)) {}
  std::vector<std::string> names;
  PackMerger merge;
};

PackCompactor::PackCompactor(RepositoryFiles& files, ObjectStore& objects, std::size_t pack_memory,
                             std::size_t max_objects)
    : files_(files), objects_(objects), pack_memory_(pack_memory), max_objects_(max_objects) {}
PackCompactor::~PackCompactor() = default;

Result<void> PackCompactor::open() {
  compaction_.reset();
  packs_.clear();
  obsolete_.clear();
  auto names = VXS_TRY(files_.pack_names());
  std::ranges::sort(names);  // makes a merge repeated after a crash produce the same pack
  const auto obsolete_list = VXS_TRY(files_.read_state("obsolete"));
  const auto repack_state = VXS_TRY(files_.read_state("repack-state"));
  const std::string merged_name = repack_state.substr(0, repack_state.find('\n'));
  const bool is_published = std::ranges::binary_search(names, merged_name + ".idx");
  const auto deadline_of = [&](const std::string& name) {
    const auto deadline = find_deadline(obsolete_list, name);
    return deadline || !is_published || name == merged_name ? deadline
                                                            : find_deadline(repack_state, name);
  };
  std::erase_if(names, [](const std::string& file) { return !file.ends_with(".idx"); });
  for (std::string& name : names) name.resize(name.rfind('.'));
  const auto unmerged = VXS_TRY(find_unmerged_epochs(
      names, [&](const std::string& name) { return deadline_of(name).has_value(); }));
  for (std::string& name : names) {
    const EpochNumber epoch = parse_epoch_file(name).epoch;
    const bool has_pack_file = files_.env().exists(pack_path(name, ".pack"));
    const auto bytes = has_pack_file ? file_size(name, ".pack") : Result<std::uint64_t>();
    const auto index = file_size(name, ".idx");
    if (const auto deadline = deadline_of(name); deadline && !unmerged.contains(epoch)) {
      // Restore the remaining grace period. Clamp it in case the system clock was changed.
      const auto remaining = std::clamp(*deadline - unix_seconds(), std::int64_t{0}, kGraceSeconds);
      obsolete_.push_back({std::move(name), Clock::now() + std::chrono::seconds(remaining),
                           *deadline, bytes.value_or(0) + index.value_or(0)});
      continue;
    }
    if (!bytes) return tl::unexpected(bytes.error());
    if (!index) return tl::unexpected(index.error());
    const std::uint64_t entry_bytes = std::max(*index, kIndexOverhead) - kIndexOverhead;
    newest_epoch_ = std::max(newest_epoch_, epoch);
    packs_.push_back({std::move(name), epoch, *bytes, entry_bytes / kIndexBytesPerObject,
                      !has_pack_file || epoch == 0});
  }
  if (!unmerged.empty()) (void)write_obsolete();  // The next open() would repeat the check.
  return {};
}

Result<std::set<EpochNumber>> PackCompactor::find_unmerged_epochs(
    std::span<const std::string> names,
    const std::function<bool(const std::string&)>& is_superseded) {
  std::set<EpochNumber> epochs, unmerged;
  for (const std::string& name : names) {
    if (is_superseded(name)) epochs.insert(parse_epoch_file(name).epoch);
  }
  for (const EpochNumber epoch : epochs) {
    const auto visit_packs = [&](bool superseded, const auto& visit) -> Result<void> {
      for (const std::string& name : names) {
        if (parse_epoch_file(name).epoch != epoch || is_superseded(name) != superseded) continue;
        auto visited = visit_packed_ids(files_.env(), pack_path(name, ""), visit);
        if (!visited && visited.error().code != EIO) return visited;  // Repair handles it.
      }
      return {};
    };
    std::vector<ObjectId> ids;
    VXS_TRY(visit_packs(true, [&ids](const ObjectId& id) { ids.push_back(id); }));
    std::sort(ids.begin(), ids.end());
    ids.erase(std::unique(ids.begin(), ids.end()), ids.end());
    std::vector<bool> is_merged(ids.size());
    VXS_TRY(visit_packs(false, [&](const ObjectId& id) {
      const auto found = std::lower_bound(ids.begin(), ids.end(), id);
      if (found != ids.end() && *found == id)
        is_merged[static_cast<std::size_t>(found - ids.begin())] = true;
    }));
    if (std::count(is_merged.begin(), is_merged.end(), false) != 0) unmerged.insert(epoch);
  }
  return unmerged;
}

Result<std::uint64_t> PackCompactor::file_size(const std::string& name, std::string_view suffix) {
  return files_.file_size("objects/pack/" + name + std::string(suffix));
}

Result<void> PackCompactor::publish_pack(const FinishedPack& pack, EpochNumber epoch) {
  std::string name = pack_name(epoch, pack.pack.checksum);
  VXS_TRY(files_.publish_pack(pack, name));
  newest_epoch_ = epoch;
  if (std::ranges::find(packs_, name, &Pack::name) != packs_.end()) return {};
  // After a crash, a superseded pack may be written again with identical contents.
  std::erase_if(obsolete_, [&](const ObsoletePack& old) { return old.name == name; });
  packs_.push_back({std::move(name), epoch, pack.pack.size, pack.objects});
  return {};
}

Result<void> PackCompactor::import_pack(const FinishedPack& pack, EpochNumber epoch) {
  VXS_TRY(publish_pack(pack, epoch));
  const auto obsolete_list = VXS_TRY(files_.read_state("obsolete"));
  if (find_deadline(obsolete_list, pack_name(epoch, pack.pack.checksum))) VXS_TRY(write_obsolete());
  return open();
}

void PackCompactor::forget(const std::function<bool(EpochNumber)>& is_selected) {
  const auto matches = [&](const std::string& name) {
    return is_selected(parse_epoch_file(name).epoch);
  };
  if (compaction_ && matches(compaction_->names.front())) compaction_.reset();
  std::erase_if(packs_, [&](const Pack& pack) { return matches(pack.name); });
  std::erase_if(obsolete_, [&](const ObsoletePack& pack) { return matches(pack.name); });
}

Result<void> PackCompactor::remove_superseded() {
  VXS_TRY(remove_expired(Clock::now() + kGracePeriod));
  return {};
}

std::uint64_t PackCompactor::bytes_in_use(const Epoch& epoch) const noexcept {
  std::uint64_t bytes = 0;
  for (const Pack& pack : packs_) {
    if (epoch.owns(pack.epoch)) bytes += pack.bytes + index_bytes(pack.objects);
  }
  return bytes;
}

std::uint64_t PackCompactor::bytes_in_use() const noexcept {
  std::uint64_t bytes = 0;
  for (const Pack& pack : packs_) bytes += pack.bytes + index_bytes(pack.objects);
  return bytes;
}

std::uint64_t PackCompactor::bytes() const noexcept {
  std::uint64_t bytes = bytes_in_use();
  for (const ObsoletePack& old : obsolete_) bytes += old.bytes;
  return bytes;
}

std::uint64_t PackCompactor::full_pack_bytes() const noexcept {
  return size_limit_ == 0 ? kFullPackBytes
                          : std::min(kFullPackBytes, size_limit_ / kFullPackDivisor);
}

Result<bool> PackCompactor::step(Clock::time_point now) {
  auto removed = remove_expired(now);
  if (!removed || *removed) return removed;
  return compact_next(now);
}

Result<bool> PackCompactor::compact_next(Clock::time_point now) {
  if (!compaction_) {
    std::vector<std::string> names = pick_compaction();
    if (names.empty()) return false;
    start_compaction(std::move(names));
  }
  VXS_TRY(continue_compaction(now));
  return true;
}

void PackCompactor::shorten_grace(Clock::time_point now) noexcept {
  std::uint64_t bytes = 0;
  for (ObsoletePack& old : obsolete_ | std::views::reverse) {  // newest first
    bytes += old.bytes;
    if (bytes > std::min(kMaxSupersededBytes, full_pack_bytes()))
      old.expiry = std::min(old.expiry, now);
  }
}

Result<bool> PackCompactor::remove_expired(Clock::time_point now) {
  shorten_grace(now);
  const auto is_expired = [now](const ObsoletePack& old) { return old.expiry <= now; };
  if (std::ranges::none_of(obsolete_, is_expired)) return false;
  // Remove any multi-pack-index that an administrator has created, because it would refer to the
  // deleted packs.
  VXS_TRY(files_.remove_multi_pack_index());
  for (std::size_t i = 0; i < obsolete_.size();) {
    if (!is_expired(obsolete_[i])) {
      ++i;
      continue;
    }
    // Delete the index first. If a crash follows, git ignores the pack that has no index, and the
    // next start-up removes that pack.
    for (const char* suffix : {".idx", ".pack", ".keep"}) {
      VXS_TRY(files_.remove("objects/pack/" + obsolete_[i].name + suffix));
    }
    obsolete_.erase(obsolete_.begin() + static_cast<std::ptrdiff_t>(i));
  }
  objects_.close();
  (void)write_obsolete();  // This must work on a full disk, and open() ignores missing packs.
  return true;
}

bool PackCompactor::is_final(const Pack& pack) const noexcept {
  return pack.excluded || pack.bytes > full_pack_bytes() || pack.objects > max_objects_ / 2;
}

std::size_t PackCompactor::backlog_size() const noexcept {
  // An epoch that has ended is compacted into one pack, which does not count towards the backlog.
  std::set<EpochNumber> ended_epochs;
  std::size_t count = 0;
  for (const Pack& pack : packs_) {
    if (is_final(pack)) continue;
    const bool is_first_of_ended =
        pack.epoch < newest_epoch_ && ended_epochs.insert(pack.epoch).second;
    if (!is_first_of_ended) ++count;
  }
  return count;
}

bool PackCompactor::has_space(std::uint64_t bytes) const {
  return files_.env().space(files_.path()).free >= bytes &&
         (size_limit_ == 0 || bytes_in_use() > size_limit_ || this->bytes() + bytes <= size_limit_);
}

std::vector<std::string> PackCompactor::pick_compaction() const {
  struct Tier {
    std::vector<std::string> names;
    std::uint64_t bytes = 0;
    std::size_t objects = 0;
  };
  std::map<std::pair<EpochNumber, std::size_t>, Tier> tiers;
  const auto fits = [this](std::uint64_t bytes, std::size_t objects) {
    return has_space(bytes + objects * kIndexBytesPerObject);
  };
  for (const Pack& pack : packs_) {
    if (is_final(pack)) continue;
    const bool has_ended = pack.epoch < newest_epoch_;  // merge the whole epoch into one pack
    const std::size_t level = has_ended ? 0 : size_tier(pack.bytes);
    Tier& tier = tiers[{pack.epoch, level}];
    // Merge as much of such an epoch as there is space for in one pass, so that no pack is copied
    // twice.
    if (has_ended && !tier.names.empty() &&
        !fits(tier.bytes + pack.bytes, tier.objects + pack.objects)) {
      continue;
    }
    tier.names.push_back(pack.name);
    tier.bytes += pack.bytes;
    tier.objects += pack.objects;
    // Also merge when the inputs add up to a full pack. This needs at least two inputs, because
    // full packs were skipped above.
    const bool is_due = (!has_ended && tier.names.size() == kPacksPerTier.at(level)) ||
                        tier.bytes > full_pack_bytes() || tier.objects > max_objects_ / 2;
    if (!is_due) continue;
    // The inputs coexist with the merged pack during the grace period. If there is not enough space
    // for both, look for smaller packs to merge instead.
    if (fits(tier.bytes, tier.objects)) return std::move(tier.names);
    tier = {};
  }
  for (auto& [key, tier] : tiers) {
    if (key.first >= newest_epoch_ || tier.names.size() < 2) continue;
    if (fits(tier.bytes, tier.objects)) return std::move(tier.names);
  }
  return {};
}

void PackCompactor::start_compaction(std::vector<std::string> names) {
  std::vector<std::string> stems;
  stems.reserve(names.size());
  for (const std::string& name : names) stems.push_back(pack_path(name, ""));
  compaction_ = std::make_unique<Compaction>(
      std::move(names), PackMerger(objects_, files_.spool("merge", pack_memory_), stems));
}

Result<bool> PackCompactor::continue_compaction(Clock::time_point now) {
  assert(compaction_ != nullptr);
  auto result = run_compaction_step(now);
  if (!result || *result) compaction_.reset();
  return result;
}

Result<bool> PackCompactor::run_compaction_step(Clock::time_point now) {
  Compaction& compaction = *compaction_;
  std::uint64_t budget = kBytesPerStep;
  const auto is_copied = compaction.merge.copy(budget);
  if (!is_copied) {
    if (is_copied.error().kind == Error::Kind::kDamaged) {
      const std::string& name = compaction.names[compaction.merge.last_input()];
      std::ranges::find(packs_, name, &Pack::name)->excluded = true;
    }
    return tl::unexpected(is_copied.error());
  }
  if (budget == 0) {
    VXS_TRY(compaction.merge.sync());
    return false;
  }
  const auto merged = VXS_TRY(compaction.merge.finish());
  // Persist any entries that open() recovered from repack-state before that file is overwritten.
  VXS_TRY(write_obsolete());
  // Record the merge, in case of a crash between publishing the new pack and superseding its
  // inputs. Merging the inputs again in another order would create a duplicate pack, which would
  // remain indefinitely if it is full.
  const std::string merged_name =
      pack_name(parse_epoch_file(compaction.names[0]).epoch, merged.pack.checksum);
  std::string state = merged_name + '\n';
  for (const std::string& name : compaction.names) {
    state += name + ' ' + std::to_string(unix_seconds() + kGraceSeconds) + '\n';
  }
  VXS_TRY(files_.write_state("repack-state", state, false));
  VXS_TRY(files_.publish_pack(merged, merged_name));
  VXS_TRY(replace(compaction.names, merged_name, merged, now));
  VXS_TRY(files_.remove("vxenstored/repack-state"));
  return true;
}

Result<void> PackCompactor::replace(const std::vector<std::string>& names,
                                    const std::string& merged_name, const FinishedPack& merged,
                                    Clock::time_point now) {
  for (const std::string& name : names) {
    const auto old = std::ranges::find(packs_, name, &Pack::name);
    const std::uint64_t bytes = old->bytes + index_bytes(old->objects);
    packs_.erase(old);
    if (name != merged_name) {
      obsolete_.push_back({name, now + kGracePeriod, unix_seconds() + kGraceSeconds, bytes});
    }
  }
  // The pack may already be listed if a previous daemon crashed before recording the same merge.
  std::erase_if(packs_, [&](const Pack& pack) { return pack.name == merged_name; });
  packs_.insert(packs_.begin(), Pack{merged_name, parse_epoch_file(merged_name).epoch,
                                     merged.pack.size, merged.objects});
  std::erase_if(obsolete_, [&](const ObsoletePack& old) { return old.name == merged_name; });
  return write_obsolete();
}

std::string PackCompactor::pack_path(const std::string& name, std::string_view suffix) const {
  return files_.path() + "/objects/pack/" + name + std::string(suffix);
}

Result<bool> PackCompactor::reduce_backlog(Clock::time_point now) {
  if (!compaction_ && backlog_size() <= kBacklogThreshold) return false;
  const auto progress = compact_next(now);
  return progress && *progress ? backlog_size() >= kMaxPacks : progress;
}

Result<void> PackCompactor::write_obsolete() {
  std::string text;
  for (const ObsoletePack& old : obsolete_) {
    text += old.name + ' ' + std::to_string(old.deadline) + '\n';
  }
  // No fsync is needed: if a power failure loses the file, the superseded packs are merged again.
  return files_.write_state("obsolete", text, false);
}

}  // namespace vxs::store
