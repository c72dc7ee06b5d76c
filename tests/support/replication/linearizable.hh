// A linearizability checker for histories of reads and writes on registers. A history is
// linearizable if each operation appears to take effect at a single instant between its start and
// its end. All written values must be distinct. The zone algorithm of Gibbons and Korach ("Testing
// shared memories", 1997) then gives an exact result in O(n log n) time.
#pragma once

#include <algorithm>
#include <cstdint>
#include <limits>
#include <map>
#include <string>
#include <utility>
#include <vector>

namespace vxs::test {

inline constexpr std::int64_t kNever = std::numeric_limits<std::int64_t>::max();

struct Operation {
  int key = 0;
  std::uint64_t value = 0;  // 0 is the initial value, before any write
  std::int64_t begin = 0;
  std::int64_t end = kNever;  // kNever for a write whose outcome is unknown
  bool is_write = false;
};

// Returns a description of the first violation, or an empty string if there is none.
inline std::string find_violation(const std::vector<Operation>& history) {
  struct Zone {  // the write of one value and the reads that returned it
    std::int64_t write_begin = kNever, first_end = kNever,
                 last_begin = std::numeric_limits<std::int64_t>::min();
    bool is_observed = false;
  };
  std::map<std::pair<int, std::uint64_t>, Zone> zones;
  for (const Operation& operation : history) {
    Zone& zone = zones[{operation.key, operation.value}];
    if (operation.value == 0) zone.write_begin = zone.first_end = -1;
    if (operation.is_write) zone.write_begin = operation.begin;
    zone.first_end = std::min(zone.first_end, operation.end);
    zone.last_begin = std::max(zone.last_begin, operation.begin);
    zone.is_observed = zone.is_observed || operation.end != kNever;
  }
  const auto describe = [](const char* problem, const std::pair<int, std::uint64_t>& value) {
    return std::string(problem) + ": key " + std::to_string(value.first) + ", value " +
           std::to_string(value.second);
  };
  // If a zone's earliest end precedes its latest start (a forward zone), its value must be current
  // throughout that interval. Forward zones of the same key must not overlap.
  std::map<std::pair<int, std::int64_t>, std::int64_t> forward_zones;
  for (const auto& [value, zone] : zones) {
    if (!zone.is_observed) continue;
    if (zone.first_end < zone.write_begin)
      return describe("value read before it was written", value);
    if (zone.first_end >= zone.last_begin) continue;
    if (!forward_zones.try_emplace({value.first, zone.first_end}, zone.last_begin).second) {
      return describe("two values current at the same time", value);
    }
  }
  for (auto zone = forward_zones.begin(); zone != forward_zones.end(); ++zone) {
    const auto next = std::next(zone);
    if (next != forward_zones.end() && next->first.first == zone->first.first &&
        next->first.second < zone->second) {
      return describe("stale read", {zone->first.first, 0});
    }
  }
  // Every other zone needs an instant that is not covered by a forward zone.
  for (const auto& [value, zone] : zones) {
    if (!zone.is_observed || zone.first_end < zone.last_begin) continue;
    const auto after = forward_zones.upper_bound({value.first, zone.last_begin});
    if (after == forward_zones.begin()) continue;
    const auto enclosing = std::prev(after);
    if (enclosing->first.first == value.first && enclosing->first.second < zone.last_begin &&
        zone.first_end < enclosing->second) {
      return describe("write has no valid linearization point", value);
    }
  }
  return {};
}

}  // namespace vxs::test
