#include "replication/vms/vm_list.hh"

#include <algorithm>
#include <optional>
#include <utility>

namespace vxs::replication {
namespace {

constexpr std::string_view kLastBoot = "last-boot";
constexpr std::string_view kVmPath = "/vm/";
/// etcd accepts at most 128 operations per transaction.
constexpr std::size_t kMostChanges = 100;

}  // namespace

VmList::VmList(std::string_view store, std::string boot)
    : prefix_(vm_prefix(store)), boot_(std::move(boot)) {}

void VmList::adopt(const std::vector<KeyValue>& keys) {
  in_etcd_.clear();
  LastBoot found{.boot = boot_, .vms = {}};
  std::optional<LastBoot> last;
  for (const KeyValue& key : keys) {
    const std::string_view name = std::string_view(key.key).substr(prefix_.size());
    if (name == kLastBoot) last = parse_last_boot(key.value);
    if (name != kLastBoot && name != kXenstoreKey && !is_uuid(name))
      continue;  // unknown key, written by a later version
    in_etcd_[key.key] = key.value;
    if (auto vm = parse_vm(name, key.value)) found.vms.push_back(*std::move(vm));
  }
  const std::string key = prefix_ + std::string(kLastBoot);
  if (last && last->boot == boot_) {
    wanted_[key] = in_etcd_[key];
    if (is_updated_) return;
    // Assume that these VMs are still running until the first update from Xenstore.
    for (VmEntry& vm : found.vms) {
      wanted_[prefix_ + vm.uuid] = in_etcd_[prefix_ + vm.uuid];
      vms_[vm.uuid] = std::move(vm);
    }
  } else if (!wanted_.contains(key)) {
    wanted_[key] = last_boot_to_json(found);
  }
}

void VmList::update(const Domains& domains, std::string_view clock) {
  std::map<std::string, VmEntry> vms;
  for (const auto& [domid, domain] : domains) {
    if (!domain.vm.starts_with(kVmPath)) continue;
    std::string uuid = domain.vm.substr(kVmPath.size());
    if (!is_uuid(uuid)) continue;
    VmEntry vm{.uuid = uuid, .domid = domid, .since = std::string(clock), .nodes = domain.nodes};
    auto before = vms_.find(uuid);
    if (before == vms_.end() || before->second.domid != domid) {
      // The UUID of a running domain can change, so also match on domid and name.
      before = std::ranges::find_if(vms_, [&vm](const auto& one) {
        return one.second.domid == vm.domid && one.second.name() == vm.name();
      });
    }
    if (before != vms_.end()) vm.since = before->second.since;
    // A VM briefly has two domains while it reboots or migrates to the same host. The one with the
    // higher domid wins.
    vms[uuid] = std::move(vm);
  }
  for (const auto& [uuid, vm] : vms_) wanted_.erase(prefix_ + uuid);
  for (const auto& [uuid, vm] : vms) wanted_[prefix_ + uuid] = vm_to_json(vm);
  vms_ = std::move(vms);
  is_updated_ = true;
}

void VmList::update(const XenstoreNote& daemon) {
  wanted_[prefix_ + std::string(kXenstoreKey)] = xenstore_to_json(daemon);
}

Batch VmList::next() {
  Batch batch;
  // Puts come first, so that `last-boot` is written before the VMs in it are deleted.
  for (const auto& [key, value] : wanted_) {
    if (batch.puts.size() == kMostChanges) return batch;
    const auto [there, is_new] = in_etcd_.try_emplace(key);
    if (!is_new && there->second == value) continue;
    there->second = value;
    batch.puts.push_back({key, value});
  }
  for (auto there = in_etcd_.begin(); there != in_etcd_.end();) {
    if (batch.puts.size() + batch.removed.size() == kMostChanges) return batch;
    if (wanted_.contains(there->first)) {
      ++there;
      continue;
    }
    batch.removed.push_back(there->first);
    there = in_etcd_.erase(there);
  }
  return batch;
}

}  // namespace vxs::replication
