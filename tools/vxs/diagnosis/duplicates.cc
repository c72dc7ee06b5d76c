#include "tools/vxs/diagnosis/duplicates.hh"

#include <fmt/format.h>

#include <algorithm>
#include <cctype>
#include <set>
#include <string_view>

#include "store/base/numbers.hh"
#include "store/base/text.hh"
#include "store/history/reader/vm.hh"
#include "store/xen/device.hh"
#include "store/xen/paths.hh"
#include "store/xen/uuid.hh"
#include "tools/vxs/context/missing.hh"
#include "tools/vxs/diagnosis/live_tree.hh"

namespace vxs::tools {
namespace {

namespace reader = store::reader;

/// Qubes OS gives this address to every VM, and routes their traffic.
constexpr std::string_view kQubesAddress = "00:16:3e:5e:6c:00";

/// Keeps the identities that several owners have.
void keep_duplicates(auto& owners) {
  std::set<std::string> unique;
  for (const auto& entry : owners) {
    if (owners.count(entry.first) == 1) unique.insert(entry.first);
  }
  for (const std::string& identity : unique) owners.erase(identity);
}

/// Returns "" if the domain has no UUID of its own.
Result<std::string> read_domain_uuid(const reader::TreeView& tree, DomId domid) {
  const std::string link =
      VXS_TRY(read_whole_value(tree, tree.root(), xen::domain_path(domid, "vm")));
  std::string_view uuid = link;
  const bool is_valid = consume_prefix(uuid, xen::kVmPrefix) && xen::is_uuid(uuid) &&
                        uuid.find_first_not_of("0-") != std::string_view::npos;
  return std::string(is_valid ? uuid : "");
}

/// xenopsd keeps the bridge in its private record of the device, instead of the backend.
Result<std::string> read_xenopsd_bridge(const reader::TreeView& tree, DomId domid,
                                        std::string_view id) {
  const std::string uuid = VXS_TRY(read_domain_uuid(tree, domid));
  if (uuid.empty()) return "";
  return read_whole_value(tree, tree.root(), xen::xapi_device_path(uuid, "vif", id) + "/bridge");
}

}  // namespace

Result<DuplicateFinder::Owners> DuplicateFinder::read_uuids() const {
  Owners owners;
  const auto directory = VXS_TRY(tree_.find(xen::kDomainsPath));
  if (!directory) return owners;
  const auto domains = VXS_TRY(tree_.children(*directory));
  for (const auto& [name, node] : domains) {
    const auto domid = parse_integer<DomId>(name);
    if (!domid || node.kind != reader::HistoryNode::Kind::kDirectory) continue;
    const std::string uuid = VXS_TRY(read_domain_uuid(tree_, *domid));
    if (!uuid.empty()) owners.emplace(fmt::format("the UUID {}", uuid), Owner{*domid, ""});
  }
  keep_duplicates(owners);
  return owners;
}

Result<std::string> DuplicateFinder::read_address(DomId host, DomId domid,
                                                  const reader::HistoryChild& backend) const {
  if (backend.node.kind != reader::HistoryNode::Kind::kDirectory) return "";
  store::ObjectId settings = backend.node.id;
  if (host != 0) {
    // A driver domain can write its backends, so use the toolstack's own record of the device.
    const auto record = VXS_TRY(tree_.find(xen::libxl_device_path(domid, "vif", backend.name)));
    if (!record || record->kind != reader::HistoryNode::Kind::kDirectory) return "";
    settings = record->id;
    if (VXS_TRY(read_whole_value(tree_, settings, "/backend")) !=
        xen::backend_path(host, "vif", domid, backend.name))
      return "";
  }
  std::string mac = VXS_TRY(read_whole_value(tree_, settings, "/mac"));
  for (char& c : mac) c = static_cast<char>(std::tolower(static_cast<unsigned char>(c)));
  if (mac.empty() || mac == kQubesAddress) return "";
  std::string bridge = VXS_TRY(read_whole_value(tree_, settings, "/bridge"));
  // libxl writes its default bridge also for the scripts that use none.
  const std::string script = VXS_TRY(read_whole_value(tree_, settings, "/script"));
  if (script.ends_with("vif-nat") || script.find("vif-route") != std::string::npos) return "";
  if (std::ranges::count(mac, ':') != 5) {
    // A report gives equal addresses the same placeholder, but also hides the address of Qubes OS
    // and the names of other scripts than Xen's.
    const bool is_bridged =
        bridge.empty() || script.ends_with("vif-bridge") || script.ends_with("vif-openvswitch");
    if (!is_bridged || !is_report(tree_.repository())) return "";
  }
  if (bridge.empty() && host == 0)
    bridge = VXS_TRY(read_xenopsd_bridge(tree_, domid, backend.name));
  if (bridge.empty() || VXS_TRY(read_whole_value(tree_, backend.node.id, "/online")) != "1")
    return "";
  return fmt::format("the MAC address {} on {}", mac, bridge);
}

Result<DuplicateFinder::Owners> DuplicateFinder::read_addresses(DomId host) const {
  Owners owners;
  const auto directory = VXS_TRY(tree_.find(xen::backends_path(host, "vif")));
  if (!directory) return owners;
  const auto guests = VXS_TRY(tree_.children(*directory));
  for (const reader::HistoryChild& guest : guests) {
    const auto domid = parse_integer<DomId>(guest.name);
    if (!domid) continue;
    const auto backends = VXS_TRY(tree_.children(guest.node));
    for (const reader::HistoryChild& backend : backends) {
      const std::string address = VXS_TRY(read_address(host, *domid, backend));
      if (!address.empty())
        owners.emplace(address, Owner{*domid, xen::device_name("vif", backend.name)});
    }
  }
  keep_duplicates(owners);
  return owners;
}

Result<void> DuplicateFinder::add_duplicates(const diagnosis::Lifecycle& vm, const Owners& owners,
                                             std::vector<diagnosis::Duplicate>& found) const {
  // A dump has no domain files. Otherwise, nodes without one are orphans.
  const auto has_file = [&](DomId domid) {
    return vm.has_shutdown_events &&
           !reader::domain_file(tree_.repository(), tree_.root(), domid).empty();
  };
  for (const auto& [identity, own] : owners) {
    if (own.domid != vm.domid) continue;
    if (!VXS_TRY(runs_as_vm(tree_, vm.domid))) break;
    const auto [begin, end] = owners.equal_range(identity);
    for (auto entry = begin; entry != end; ++entry) {
      const DomId other = entry->second.domid;
      if (other == vm.domid || other == vm.device_model.domid ||
          !VXS_TRY(runs_as_vm(tree_, other)) || (!has_file(other) && has_file(vm.domid)))
        continue;
      found.push_back(
          {identity, own.device, other, reader::vm_label(reader::vm_name_in(tree_, other), other)});
      break;
    }
  }
  return {};
}

Result<std::vector<diagnosis::Duplicate>> DuplicateFinder::find(const diagnosis::Lifecycle& vm) {
  std::vector<diagnosis::Duplicate> found;
  if (!vm.uuid.empty()) {
    if (!uuids_) uuids_ = VXS_TRY(read_uuids());
    VXS_TRY(add_duplicates(vm, *uuids_, found));
  }
  std::set<DomId> hosts;
  for (const diagnosis::DeviceRecord& device : vm.devices) {
    if (device.device_class == "vif" && vm.is_current(device)) hosts.insert(device.backend_domid);
  }
  for (const DomId host : hosts) {
    if (!addresses_.contains(host)) addresses_[host] = VXS_TRY(read_addresses(host));
    VXS_TRY(add_duplicates(vm, addresses_[host], found));
  }
  return found;
}

}  // namespace vxs::tools
