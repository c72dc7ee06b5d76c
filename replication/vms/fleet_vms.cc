#include "replication/vms/fleet_vms.hh"

#include <fmt/format.h>
#include <fnmatch.h>

#include <algorithm>
#include <map>

namespace vxs::replication {
namespace {

constexpr std::int64_t kMigrationSeconds = 60;

bool migrates(const VmEntry& vm) {
  const std::string name = vm.name();
  return name.ends_with("--incoming") || name.ends_with("--migratedaway");
}

}  // namespace

std::vector<DoubleStart> find_double_starts(const std::vector<FleetHost>& hosts) {
  std::map<std::string, DoubleStart> found;
  for (const FleetHost& host : hosts) {
    if (!host.is_live()) continue;
    for (const VmEntry& vm : host.vms) {
      // Both timestamps come from the same host, so clock skew between hosts does not matter.
      const auto heard = parse_clock(host.heard), since = parse_clock(vm.since);
      const std::int64_t age = heard && since ? *heard - *since : 0;
      if (age <= kMigrationSeconds || migrates(vm)) continue;
      DoubleStart& one =
          found.try_emplace(vm.uuid, DoubleStart{vm.uuid, vm.name(), {}, age}).first->second;
      one.hosts.push_back(host.store);
      one.seconds = std::min(one.seconds, age);
    }
  }
  std::vector<DoubleStart> result;
  for (auto& [uuid, one] : found) {
    if (one.hosts.size() > 1) result.push_back(std::move(one));
  }
  return result;
}

std::string span_text(std::int64_t seconds) {
  constexpr std::int64_t kMinute = 60, kHour = 60 * kMinute, kDay = 24 * kHour;
  if (seconds < 2 * kMinute) return fmt::format("{} s", seconds);
  if (seconds < 2 * kHour) return fmt::format("{} min", seconds / kMinute);
  if (seconds < 2 * kDay) return fmt::format("{} h", seconds / kHour);
  return fmt::format("{} days", seconds / kDay);
}

bool fits(const VmEntry& vm, const std::string& pattern) {
  const auto is_it = [&](const std::string& text) {
    return fnmatch(pattern.c_str(), text.c_str(), 0) == 0;
  };
  return pattern.empty() || is_it(vm.name()) || is_it(vm.uuid);
}

}  // namespace vxs::replication
