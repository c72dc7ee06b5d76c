#include "store/history/format/expiry.hh"

#include <fmt/format.h>
#include <algorithm>

#include "store/base/numbers.hh"
#include "store/base/text.hh"
#include "store/history/git/repository_files.hh"

namespace vxs::store {
namespace {

/// Also applies without a size limit, because damage and secrets cost whole epochs.
constexpr std::uint64_t kMaxEpochCapacity = 256U << 20U;
constexpr std::uint64_t kMinEpochCapacity = 16U << 10U;

/// Contains "0 BYTES". The first number, which was an inode number in 0.4.0, is ignored.
constexpr std::string_view kDiskSizeFile = "disk-size";

std::uint64_t read_disk_size(RepositoryFiles& files) {
  const std::string text = files.read_verified_state(kDiskSizeFile).value_or("");
  std::string_view rest = text;
  consume_until(rest, ' ');
  return consume_integer<std::uint64_t>(rest).value_or(0);
}

}  // namespace

std::uint64_t ExpiryRules::capacity(const Epoch& epoch) const noexcept {
  // Copies of a large tree should take at most a quarter of the space, unless that would leave too
  // few epochs. In any case, they must not multiply the disk writes by more than five.
  const std::uint64_t tree = std::min(epoch.tree_bytes, std::uint64_t{1} << 60U);
  return std::max(std::clamp(max_size_ / kEpochsPerSizeLimit, kMinEpochCapacity, kMaxEpochCapacity),
                  std::clamp(max_size_ / 8, tree / 4, 3 * tree));
}

std::int64_t ExpiryRules::span_us() const noexcept {
  return has_max_age() ? std::min(max_age_us_ / kEpochsPerAgeLimit, kMaxEpochSpanUs)
                       : kMaxEpochSpanUs;
}

bool ExpiryRules::is_too_old(const EpochDates& dates, const AgeClock& clock) const noexcept {
  if (!has_max_age() || clock.trusted_us() - dates.last_recorded_us <= max_age_us_) return false;
  // The AgeClock keeps any time that it has gained from a wrong system clock, so the date of the
  // change must agree, unless that date is in the future. No change is newer than its recording.
  if (dates.newest_us > clock.system_us() && clock.wait_us() == 0) return true;
  return clock.trusted_system_us() - std::min(dates.newest_us, dates.last_recorded_us) >
         max_age_us_;
}

std::map<EpochNumber, LossCause> ExpiryRules::select(std::span<const Candidate> ended,
                                                     std::uint64_t current_bytes,
                                                     const AgeClock& clock) const {
  std::map<EpochNumber, LossCause> expired;
  std::uint64_t total = current_bytes;
  std::uint64_t pinned = 0;
  bool keeps_older = false;
  for (const Candidate& epoch : ended) {
    // An epoch without changes still links its neighbours.
    if (!epoch.is_pinned && is_too_old(epoch.dates, clock) &&
        !(epoch.dates.empty() && keeps_older)) {
      expired[epoch.number] = LossCause::kMaxAge;
      continue;
    }
    keeps_older |= !epoch.is_pinned;
    total += epoch.bytes;
    if (epoch.is_pinned) pinned += epoch.bytes;
  }
  const auto shrink_to = [&](std::uint64_t target, std::uint64_t pinned_limit) {
    for (const Candidate& epoch : ended) {
      if (total <= target) return;
      if (epoch.is_pinned && pinned <= pinned_limit) continue;
      if (!expired.emplace(epoch.number, LossCause::kMaxSize).second) continue;
      total -= epoch.bytes;
      if (epoch.is_pinned) pinned -= epoch.bytes;
    }
  };
  shrink_to(retained_bytes(max_size_), max_size_ / kPinnedSizeDivisor);
  shrink_to(max_size_, 0);
  return expired;
}

std::uint64_t file_system_size(Env& env, const std::string& repository) {
  RepositoryFiles files(env, repository, false);
  return std::max(env.space(repository).total, read_disk_size(files));
}

Result<void> save_file_system_size(Env& env, const std::string& repository) {
  RepositoryFiles files(env, repository, true);
  const std::uint64_t size = env.space(repository).total;
  if (size <= read_disk_size(files)) return {};
  return files.write_state(kDiskSizeFile, fmt::format("0 {}\n", size));
}

}  // namespace vxs::store
