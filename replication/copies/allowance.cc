#include "replication/copies/allowance.hh"

#include <algorithm>
#include <bit>
#include <vector>

#include "store/history/format/epochs.hh"

namespace vxs::replication {
namespace {

constexpr std::uint64_t kUnlimitedBytes = std::uint64_t{1} << 56;

/// Keeps five significant bits, so that a small change on the disk causes no fetch or deletion.
std::uint64_t coarsen(std::uint64_t bytes) {
  return bytes - bytes % std::max<std::uint64_t>(1, std::bit_floor(bytes) / 16);
}

/// Even a small copy needs room for a burst of changes.
std::uint64_t demand_of(const CopySpace::Usage& usage) {
  if (usage.wanted_bytes == 0) return kUnlimitedBytes;
  return std::min(std::max(usage.wanted_bytes, usage.bytes), kUnlimitedBytes) + (4U << 20U);
}

/// `demands` is sorted, and contains `own`.
std::uint64_t fair_share(const std::vector<std::uint64_t>& demands, std::uint64_t own,
                         std::uint64_t total) {
  for (std::size_t i = 0; i < demands.size(); total -= demands[i++]) {
    const std::uint64_t equal_share = total / (demands.size() - i);
    // Without the extra room, a guest's burst would evict all older changes from a small copy.
    if (demands[i] > equal_share) return std::min(own + equal_share / demands.size(), equal_share);
  }
  return own + total / demands.size();
}

}  // namespace

Allowance CopySpace::allowance(const std::string& host) const {
  const Usage own = copies.contains(host) ? copies.at(host) : Usage();
  std::vector<std::uint64_t> demands{demand_of(own)};
  std::uint64_t others = 0;
  for (const auto& [name, usage] : copies) {
    if (name == host) continue;
    demands.push_back(demand_of(usage));
    others += usage.bytes;
  }
  std::ranges::sort(demands);
  const std::uint64_t total = limit == 0 ? kUnlimitedBytes : limit;
  const std::uint64_t entitled = coarsen(fair_share(demands, demand_of(own), total));
  // A copy grows into its share only once the others have vacated it.
  const std::uint64_t vacant = std::max(own.bytes, coarsen(total - std::min(total, others)));
  const std::uint64_t share = std::min(entitled, vacant);
  // This must not be the copy's own size: a worker leaves a margin, so it would keep shrinking.
  const std::uint64_t floor = std::min(kProtectedCopyBytes, entitled);
  if (share < floor && store::retained_bytes(share) < own.bytes) return {floor, true};
  return {share, is_low()};
}

}  // namespace vxs::replication
