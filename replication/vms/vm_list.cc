#include "replication/vms/vm_list.hh"

#include <algorithm>
#include <optional>
#include <utility>

namespace vxs::replication {
namespace {

constexpr std::string_view kLastBoot = "last-boot";
constexpr std::string_view kVmPath = "/vm/";
/// Maximum number of key changes per batch. It stays below etcd's limit of 128 operations per
/// transaction.
constexpr std::size_t kMaxChanges = 100;

}  // namespace

VmList::VmList(std::string_view store, std::string boot_id)
    : prefix_(vm_prefix(store)), boot_id_(std::move(boot_id)) {}

void VmList::load(const std::vector<KeyValue>& keys) {
  in_etcd_.clear();
  LastBoot listed{.boot_id = boot_id_, .vms = {}};
  std::optional<LastBoot> last_boot;
  for (const KeyValue& key : keys) {
    const std::string_view name = std::string_view(key.key).substr(prefix_.size());
    if (name == kLastBoot) last_boot = parse_last_boot(key.value);
    if (name != kLastBoot && name != kXenstoreKey && !is_uuid(name))
      continue;  // unknown key, written by a later version
    in_etcd_[key.key] = key.value;
    if (auto vm = parse_vm(name, key.value)) listed.vms.push_back(*std::move(vm));
  }
  const std::string key = prefix_ + std::string(kLastBoot);
  if (last_boot && last_boot->boot_id == boot_id_) {
    desired_[key] = in_etcd_[key];
    if (has_domains_) return;
    // Assume that these VMs are still running until the first update from Xenstore.
    for (VmEntry& vm : listed.vms) {
      desired_[prefix_ + vm.uuid] = in_etcd_[prefix_ + vm.uuid];
      vms_[vm.uuid] = std::move(vm);
    }
  } else if (!desired_.contains(key)) {
    desired_[key] = last_boot_to_json(listed);
  }
}

void VmList::update(const Domains& domains, std::string_view timestamp) {
  std::map<std::string, VmEntry> vms;
  for (const auto& [domid, domain] : domains) {
    if (!domain.vm.starts_with(kVmPath)) continue;
    std::string uuid = domain.vm.substr(kVmPath.size());
    if (!is_uuid(uuid)) continue;
    VmEntry vm{
        .uuid = uuid, .domid = domid, .since = std::string(timestamp), .nodes = domain.nodes};
    auto previous = vms_.find(uuid);
    if (previous == vms_.end() || previous->second.domid != domid) {
      // The UUID of a running domain can change, so also match on domid and name.
      previous = std::ranges::find_if(vms_, [&vm](const auto& entry) {
        return entry.second.domid == vm.domid && entry.second.name() == vm.name();
      });
    }
    if (previous != vms_.end()) vm.since = previous->second.since;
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

Batch VmList::next() {
  Batch batch;
  // Puts come first, so that `last-boot` is written before the VMs in it are deleted.
  for (const auto& [key, value] : desired_) {
    if (batch.puts.size() == kMaxChanges) return batch;
    const auto [stored, inserted] = in_etcd_.try_emplace(key);
    if (!inserted && stored->second == value) continue;
    stored->second = value;
    batch.puts.push_back({key, value});
  }
  for (auto stored = in_etcd_.begin(); stored != in_etcd_.end();) {
    if (batch.puts.size() + batch.deleted_prefixes.size() == kMaxChanges) return batch;
    if (desired_.contains(stored->first)) {
      ++stored;
      continue;
    }
    batch.deleted_prefixes.push_back(stored->first);
    stored = in_etcd_.erase(stored);
  }
  return batch;
}

}  // namespace vxs::replication
