#include "replication/vms/pool_vms.hh"

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <fnmatch.h>

#include <algorithm>
#include <limits>
#include <map>
#include <unordered_map>

#include "protocol/escape.hh"

namespace vxs::replication {
namespace {

constexpr std::int64_t kMigrationSeconds = 60;

bool is_migrating(const VmEntry& vm) {
  return vm.name.ends_with("--incoming") || vm.name.ends_with("--migratedaway");
}

/// Returns how long the VM has been on its host, including reboots, which the guest controls.
std::int64_t seconds_on_host(const PoolStore& host, const VmEntry& vm) {
  // Prefer the host's own clock, so that clock skew does not matter.
  const auto last_seen = host.leader ? parse_timestamp(host.leader->time) : std::nullopt;
  const auto since = parse_timestamp(vm.first_since.empty() ? vm.since : vm.first_since);
  return since ? last_seen.value_or(host.read_at) - *since : 0;
}

using Instances = std::vector<DuplicateVm::Instance>;
using InstanceIndex = std::unordered_map<std::string, Instances>;

void add_instance(Instances& instances, DuplicateVm::Instance instance) {
  if (instances.empty() || instances.back() != instance) instances.push_back(instance);
}

}  // namespace

std::optional<std::int64_t> PoolStore::heartbeat_age() const {
  const auto last_seen = leader ? parse_timestamp(leader->time) : std::nullopt;
  if (!last_seen) return std::nullopt;
  return std::max<std::int64_t>(read_at - *last_seen, 0);
}

bool PoolStore::is_reachable() const {
  const auto age = heartbeat_age();
  return age && *age <= kUnreachableAfterSeconds;
}

std::vector<DuplicateVm> find_duplicate_vms(const std::vector<PoolStore>& hosts) {
  InstanceIndex by_uuid, by_name, by_disk;
  for (const PoolStore& host : hosts) {
    if (host.heartbeat_age().value_or(0) > kUnreachableAfterSeconds) continue;
    for (const VmEntry& vm : host.vms) {
      if (seconds_on_host(host, vm) <= kMigrationSeconds || is_migrating(vm)) continue;
      add_instance(by_uuid[vm.uuid], {&host, &vm});
      if (vm.has_unique_name && !vm.name.empty()) add_instance(by_name[vm.name], {&host, &vm});
      if (vm.may_share_disks) continue;
      for (const std::string& disk : vm.disks) {
        add_instance(by_disk[disk], {&host, &vm});
      }
    }
  }
  std::map<Instances, DuplicateVm> duplicates;
  const auto collect = [&duplicates](const InstanceIndex& index, const auto& add_evidence) {
    for (const auto& [key, instances] : index) {
      // The instances are in the order of their hosts.
      if (instances.front().host != instances.back().host) add_evidence(duplicates[instances], key);
    }
  };
  collect(by_uuid, [](DuplicateVm& found, const std::string&) { found.has_same_uuid = true; });
  collect(by_name, [](DuplicateVm& found, const std::string&) { found.has_same_name = true; });
  collect(by_disk,
          [](DuplicateVm& found, const std::string& disk) { found.disks.push_back(disk); });
  std::vector<DuplicateVm> result;
  for (auto& [instances, duplicate] : duplicates) {
    duplicate.instances = instances;
    std::ranges::sort(duplicate.disks);
    duplicate.seconds = std::numeric_limits<std::int64_t>::max();
    for (const auto& [host, vm] : instances)
      duplicate.seconds = std::min(duplicate.seconds, seconds_on_host(*host, *vm));
    result.push_back(std::move(duplicate));
  }
  return result;
}

std::string describe_instances(const DuplicateVm& duplicate) {
  std::vector<std::string> domains, evidence;
  for (const auto& [host, vm] : duplicate.instances) {
    const std::string name = protocol::escaped(vm->name);
    domains.push_back(name.empty() ? fmt::format("dom{} on {}", vm->domid, host->name)
                                   : fmt::format("{} (dom{}) on {}", name, vm->domid, host->name));
  }
  if (duplicate.has_same_uuid) evidence.emplace_back("UUID");
  if (duplicate.has_same_name) evidence.emplace_back("name");
  for (const std::string& disk : duplicate.disks)
    evidence.push_back("writable disk " + protocol::escaped(disk));
  return fmt::format("{} have been running at the same time for {}, with the same {}",
                     fmt::join(domains, " and "), format_age(duplicate.seconds),
                     fmt::join(evidence, " and "));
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
  return pattern.empty() || matches(vm.name) || matches(vm.uuid);
}

}  // namespace vxs::replication
