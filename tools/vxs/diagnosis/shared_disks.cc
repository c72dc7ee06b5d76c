#include "tools/vxs/diagnosis/shared_disks.hh"

#include <fmt/format.h>

#include <algorithm>

#include "store/history/reader/vm.hh"
#include "store/xen/device.hh"
#include "store/xen/paths.hh"
#include "tools/vxs/diagnosis/live_tree.hh"
#include "tools/vxs/diagnosis/model/node_role.hh"

namespace vxs::tools {

namespace reader = store::reader;

Result<std::optional<SharedDiskFinder::Disk>> SharedDiskFinder::read_disk(
    const std::string& path, const store::ObjectId& backend) const {
  const diagnosis::NodeRole role = diagnosis::classify_node(path);
  if (role.kind != diagnosis::NodeRole::Kind::kBackend) return std::nullopt;
  const bool is_blkback = role.device_class == "vbd";
  store::ObjectId settings = backend;
  std::string number;
  if (role.host_domid != 0) {
    // A driver domain can write its backends, so use the toolstack's own record of the device.
    const std::string xenops_link = fmt::format(
        "{}/{}vbd/{}/backend", xen::xenops_path(*role.domid), xen::kFrontendPrefix, role.device_id);
    if (VXS_TRY(read_whole_value(tree_, tree_.root(), xenops_link)) != path) {
      const auto record = VXS_TRY(
          tree_.find(xen::libxl_device_path(*role.domid, role.device_class, role.device_id)));
      if (!record || record->kind != reader::HistoryNode::Kind::kDirectory) return std::nullopt;
      settings = record->id;
      if (VXS_TRY(read_whole_value(tree_, settings, "/backend")) != path) return std::nullopt;
    }
  } else if (is_blkback) {
    number = VXS_TRY(read_whole_value(tree_, backend, "/physical-device"));
  }
  const std::string params = VXS_TRY(read_whole_value(tree_, settings, "/params"));
  return Disk{.domid = *role.domid,
              .id = std::string(role.device_id),
              .is_blkback = is_blkback,
              .backend = backend,
              .settings = settings,
              .image = std::string(xen::disk_image(params)),
              .device_number = std::move(number)};
}

Result<std::vector<SharedDiskFinder::Disk>> SharedDiskFinder::read_disks(DomId host) const {
  std::vector<Disk> disks;
  for (const xen::DeviceClass& row : xen::kDeviceClasses) {
    if (row.frontend != "vbd") continue;
    const std::string path = xen::backends_path(host, row.backend);
    const auto backends = VXS_TRY(tree_.find(path));
    if (!backends) continue;
    const auto guests = VXS_TRY(tree_.children(*backends));
    for (const reader::HistoryChild& guest : guests) {
      const auto devices = VXS_TRY(tree_.children(guest.node));
      for (const auto& [id, node] : devices) {
        if (node.kind != reader::HistoryNode::Kind::kDirectory) continue;
        auto disk = VXS_TRY(read_disk(fmt::format("{}/{}/{}", path, guest.name, id), node.id));
        if (disk) disks.push_back(*std::move(disk));
      }
    }
  }
  return disks;
}

Result<bool> SharedDiskFinder::is_writable(const Disk& disk) const {
  if (VXS_TRY(read_whole_value(tree_, disk.settings, "/mode")) != "w")
    return false;  // "w!" permits sharing.
  const std::string state = VXS_TRY(read_whole_value(tree_, disk.backend, "/state"));
  if (state == "4" || state == "5") return true;
  // Until then, the script or QEMU may still refuse the disk.
  const std::string number = VXS_TRY(read_whole_value(tree_, disk.backend, "/physical-device"));
  const std::string online = VXS_TRY(read_whole_value(tree_, disk.backend, "/online"));
  return (disk.is_blkback ? !number.empty() : state == "2") && online == "1";
}

Result<std::vector<diagnosis::SharedDisk>> SharedDiskFinder::find(const diagnosis::Lifecycle& vm) {
  std::vector<diagnosis::SharedDisk> shared;
  // A dump has no domain files. Otherwise, nodes without one are orphans.
  const auto has_file = [&](DomId domid) {
    return vm.has_shutdown_events &&
           !reader::domain_file(tree_.repository(), tree_.root(), domid).empty();
  };
  for (const diagnosis::DeviceRecord& device : vm.devices) {
    if (device.device_class != "vbd" || !vm.is_current(device)) continue;
    if (!disks_.contains(device.backend_domid))
      disks_[device.backend_domid] = VXS_TRY(read_disks(device.backend_domid));
    const std::vector<Disk>& disks = disks_[device.backend_domid];
    // A device can have a stale backend of another class.
    auto own = disks.begin();
    for (; own != disks.end(); ++own) {
      if (own->domid == vm.domid && own->id == device.id && VXS_TRY(is_writable(*own))) break;
    }
    if (own == disks.end()) continue;
    for (const Disk& disk : disks) {
      const bool is_same =
          (!disk.image.empty() && disk.image == own->image) ||
          (!disk.device_number.empty() && disk.device_number == own->device_number);
      if (!is_same || disk.domid == vm.domid || disk.domid == vm.device_model.domid) continue;
      if (!VXS_TRY(is_writable(disk))) continue;
      if (!VXS_TRY(runs_as_vm(tree_, vm.domid))) return shared;
      if (!VXS_TRY(runs_as_vm(tree_, disk.domid)) || (!has_file(disk.domid) && has_file(vm.domid)))
        continue;
      shared.push_back({device.name(), disk.domid,
                        reader::vm_label(reader::vm_name_in(tree_, disk.domid), disk.domid),
                        xen::device_name("vbd", disk.id)});
      break;
    }
  }
  return shared;
}

}  // namespace vxs::tools
