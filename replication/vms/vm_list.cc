#include "replication/vms/vm_list.hh"

#include <algorithm>
#include <optional>
#include <utility>

#include "store/xen/paths.hh"
#include "store/xen/uuid.hh"

namespace vxs::replication {
namespace {

/// Maximum number of key changes per batch. It stays below etcd's limit of 128 operations per
/// transaction.
constexpr std::size_t kMaxChanges = 100;
/// A batch is closed at this size, to stay below etcd's limit of 1.5 MiB per request.
constexpr std::uint64_t kMaxBatchBytes = 256 << 10;
/// The limits of VmList::accepts_domains().
constexpr std::uint64_t kListBytesPerSecond = 8 << 10, kListBurstBytes = 1 << 20;
/// A VM that returns within this many seconds is considered to have rebooted.
constexpr std::int64_t kRebootSeconds = 30;

}  // namespace

VmList::VmList(std::string_view store, std::string boot_id)
    : prefix_(vm_prefix(store)),
      boot_id_(std::move(boot_id)),
      budget_(kListBytesPerSecond, kListBurstBytes) {}

void VmList::load(const std::vector<KeyValue>& keys) {
  in_etcd_.clear();
  LastBoot listed{.boot_id = boot_id_, .vms = {}};
  std::optional<LastBoot> last_boot;
  for (const KeyValue& key : keys) {
    const std::string_view name = std::string_view(key.key).substr(prefix_.size());
    if (name == kLastBootKey) last_boot = parse_last_boot(key.value);
    if (name != kLastBootKey && name != kXenstoreKey && !xen::is_uuid(name))
      continue;  // unknown key, written by a later version
    auto vm = parse_vm(name, key.value);
    in_etcd_[key.key] = key.value;
    if (vm) listed.vms.push_back(*std::move(vm));
  }
  const std::string key = prefix_ + std::string(kLastBootKey);
  if (last_boot && last_boot->boot_id == boot_id_) {
    desired_[key] = last_boot_to_json(*last_boot);
    if (has_domains_) return;
    // Assume that these VMs are still running until the first update from Xenstore.
    for (VmEntry& vm : listed.vms) {
      desired_[prefix_ + vm.uuid] = vm_to_json(vm);
      vms_[vm.uuid] = std::move(vm);
    }
  } else if (!desired_.contains(key)) {
    if (listed.vms.empty() && last_boot) listed.vms = std::move(last_boot->vms);
    desired_[key] = last_boot_to_json(listed);
  }
}

void VmList::update(const Domains& domains, std::string_view timestamp) {
  // Any VM may be missing from `domains` or have a new domain, so record the departure of all.
  const std::int64_t now = parse_timestamp(std::string(timestamp)).value_or(0);
  std::erase_if(departures_,
                [now](const auto& entry) { return now - entry.second.time > kRebootSeconds; });
  for (const auto& [uuid, vm] : vms_)
    departures_[uuid] = {now, vm.first_since.empty() ? vm.since : vm.first_since};
  std::map<std::string, VmEntry> vms;
  for (const auto& [domid, domain] : domains) {
    std::string uuid(xen::linked_uuid(domain.vm));
    if (uuid.empty()) continue;
    VmEntry vm{.uuid = uuid,
               .domid = domid,
               .since = std::string(timestamp),
               .name = domain.name,
               .disks = domain.disks,
               .has_unique_name = domain.has_unique_name,
               .may_share_disks = domain.may_share_disks,
               .pool_disks = domain.pool_disks};
    auto previous = vms_.find(uuid);
    if (previous == vms_.end() || previous->second.domid != domid) {
      // The UUID of a running domain can change, so also match on domid and name.
      previous = std::ranges::find_if(vms_, [&vm](const auto& entry) {
        return entry.second.domid == vm.domid && entry.second.name == vm.name;
      });
    }
    if (previous != vms_.end()) vm.since = previous->second.since;
    const auto departure = departures_.find(uuid);
    if (departure != departures_.end() && departure->second.first_since != vm.since)
      vm.first_since = departure->second.first_since;
    // A VM briefly has two domains while it reboots or migrates to the same host. The one with the
    // higher domid wins.
    vms[uuid] = std::move(vm);
  }
  for (const auto& [uuid, vm] : vms_) desired_.erase(prefix_ + uuid);
  for (const auto& [uuid, vm] : vms) desired_[prefix_ + uuid] = vm_to_json(vm);
  vms_ = std::move(vms);
  has_domains_ = true;
}

void VmList::update(const XenstoreStatus& daemon) {
  desired_[prefix_ + std::string(kXenstoreKey)] = xenstore_status_to_json(daemon);
}

Batch VmList::next(Time now) {
  Batch batch;
  // Puts come first, so that `last-boot` is written before the VMs in it are deleted.
  if (add_puts(batch)) add_deletes(batch);
  budget_.spend(ByteBudget::cost(batch), now);
  return batch;
}

bool VmList::accepts_domains(Time now) const noexcept { return budget_.overdraft(now) == Time(); }

/// Returns false if the batch is full.
bool VmList::add_puts(Batch& batch) {
  std::size_t bytes = 0;
  // In reverse order, `last-boot` is written before the entries that it saves are overwritten.
  for (auto entry = desired_.rbegin(); entry != desired_.rend(); ++entry) {
    const auto& [key, value] = *entry;
    const auto stored = in_etcd_.find(key);
    if (stored != in_etcd_.end() && stored->second == value) continue;
    if (batch.puts.size() == kMaxChanges || bytes >= kMaxBatchBytes) return false;
    bytes += key.size() + value.size();
    batch.puts.push_back({key, value});
    in_etcd_[key] = value;
  }
  return true;
}

void VmList::add_deletes(Batch& batch) {
  for (auto stored = in_etcd_.begin(); stored != in_etcd_.end();) {
    if (batch.puts.size() + batch.deleted_prefixes.size() == kMaxChanges) return;
    if (desired_.contains(stored->first)) {
      ++stored;
      continue;
    }
    batch.deleted_prefixes.push_back(stored->first);
    stored = in_etcd_.erase(stored);
  }
}

}  // namespace vxs::replication
