// Sorts items whose keys are spread evenly, such as object IDs or the offsets in a pack.
#pragma once

#include <algorithm>
#include <bit>
#include <cstdint>
#include <numeric>
#include <vector>

namespace vxs::store {

/// Sorts `items` by `less`, whose order must be consistent with that of the 64-bit `key`. Takes
/// linear time if the keys are spread evenly, and O(n log n) otherwise. Needs a temporary copy.
/// REQUIRES: items.size() < 2^32.
template <typename Item, typename Key, typename Less>
void distribution_sort(std::vector<Item>& items, Key key, Less less) {
  if (items.size() < 2) return;
  std::uint64_t min = key(items.front());
  std::uint64_t max = min;
  for (const Item& item : items) {
    min = std::min<std::uint64_t>(min, key(item));
    max = std::max<std::uint64_t>(max, key(item));
  }
  const auto shift = std::bit_width((max - min) / items.size());
  const auto bucket = [&](const Item& item) {
    return shift < 64 ? static_cast<std::size_t>((key(item) - min) >> shift) : 0;
  };
  std::vector<std::uint32_t> next(items.size() + 1);
  for (const Item& item : items) ++next[bucket(item) + 1];
  std::partial_sum(next.begin(), next.end(), next.begin());
  std::vector<Item> sorted(items.size());
  for (const Item& item : items) sorted[next[bucket(item)]++] = item;
  std::uint32_t begin = 0;
  for (const std::uint32_t end : next) {
    if (end - begin > 1) std::sort(sorted.begin() + begin, sorted.begin() + end, less);
    begin = end;
  }
  items.swap(sorted);
}

}  // namespace vxs::store
