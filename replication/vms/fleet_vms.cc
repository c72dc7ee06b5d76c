#include "replication/vms/fleet_vms.hh"

#include <fmt/format.h>
#include <fnmatch.h>

#include <algorithm>
#include <map>

namespace vxs::replication {
namespace {

constexpr std::int64_t kMigrationSeconds = 60;

bool is_migrating(const VmEntry& vm) {
  const std::string name = vm.name();
  return name.ends_with("--incoming") || name.ends_with("--migratedaway");
}

}  // namespace

std::vector<DuplicateVm> find_duplicate_vms(const std::vector<FleetHost>& hosts) {
  std::map<std::string, DuplicateVm> by_uuid;
  for (const FleetHost& host : hosts) {
    if (!host.is_reachable()) continue;
    for (const VmEntry& vm : host.vms) {
      // Both timestamps come from the same host, so clock skew between hosts does not matter.
      const auto last_seen = parse_timestamp(host.last_seen), since = parse_timestamp(vm.since);
      const std::int64_t age = last_seen && since ? *last_seen - *since : 0;
      if (age <= kMigrationSeconds || is_migrating(vm)) continue;
      DuplicateVm& duplicate =
          by_uuid.try_emplace(vm.uuid, DuplicateVm{vm.uuid, vm.name(), {}, age}).first->second;
      duplicate.hosts.push_back(host.store);
      duplicate.seconds = std::min(duplicate.seconds, age);
    }
  }
  std::vector<DuplicateVm> result;
  for (auto& [uuid, duplicate] : by_uuid) {
    if (duplicate.hosts.size() > 1) result.push_back(std::move(duplicate));
  }
  return result;
}

std::string format_age(std::int64_t seconds) {
  constexpr std::int64_t kMinute = 60, kHour = 60 * kMinute, kDay = 24 * kHour;
  if (seconds < 2 * kMinute) return fmt::format("{} s", seconds);
  if (seconds < 2 * kHour) return fmt::format("{} min", seconds / kMinute);
  if (seconds < 2 * kDay) return fmt::format("{} h", seconds / kHour);
  return fmt::format("{} days", seconds / kDay);
}

bool matches_pattern(const VmEntry& vm, const std::string& pattern) {
  const auto matches = [&](const std::string& text) {
    return fnmatch(pattern.c_str(), text.c_str(), 0) == 0;
  };
  return pattern.empty() || matches(vm.name()) || matches(vm.uuid);
}

}  // namespace vxs::replication
