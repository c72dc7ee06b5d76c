#include "tools/vxs/diagnosis/shared_disks.hh"

#include <fmt/format.h>

#include <algorithm>

#include "store/history/format/domain_file.hh"
#include "store/history/format/placeholders.hh"
#include "store/history/reader/tree_diff.hh"
#include "store/history/reader/vm.hh"
#include "store/xen/device.hh"
#include "store/xen/paths.hh"
#include "tools/vxs/diagnosis/model/node_role.hh"

namespace vxs::tools {

namespace reader = store::reader;

Result<std::string> SharedDiskFinder::read(const std::string& path) const {
  const auto node = VXS_TRY(tree_.find(path));
  if (!node) return std::string();
  bool is_omitted = false;
  std::string value = VXS_TRY(tree_.value(*node, &is_omitted));
  if (is_omitted || value.find(store::kRedacted) != std::string::npos) value.clear();
  return value;
}

Result<std::optional<SharedDiskFinder::Disk>> SharedDiskFinder::writable_disk(
    const std::string& backend) const {
  const diagnosis::NodeRole role = diagnosis::classify_node(backend);
  if (role.kind != diagnosis::NodeRole::Kind::kBackend) return std::nullopt;
  std::string settings = backend;
  if (role.host_domid != 0) {
    // A driver domain can write its backends, so use the toolstack's own record of the device.
    std::string link =
        VXS_TRY(read(fmt::format("{}/{}vbd/{}/backend", xen::xenops_path(*role.domid),
                                 xen::kFrontendPrefix, role.device_id)));
    if (link != backend) {
      settings = xen::libxl_device_path(*role.domid, role.device_class, role.device_id);
      link = VXS_TRY(read(settings + "/backend"));
    }
    if (link != backend) return std::nullopt;
  }
  const std::string mode = VXS_TRY(read(settings + "/mode"));
  if (mode != "w") return std::nullopt;  // "w!" permits sharing.
  const std::string state = VXS_TRY(read(backend + "/state"));
  const bool is_blkback = role.device_class == "vbd";
  std::string number;
  if (is_blkback) number = VXS_TRY(read(backend + "/physical-device"));
  if (state != "4" && state != "5") {
    // Until then, the script or QEMU may still refuse the disk.
    const bool is_ready = is_blkback ? !number.empty() : state == "2";
    const std::string online = VXS_TRY(read(backend + "/online"));
    if (!is_ready || online != "1") return std::nullopt;
  }
  const std::string params = VXS_TRY(read(settings + "/params"));
  return Disk{*role.domid, std::string(role.device_id), std::string(xen::disk_image(params)),
              role.host_domid == 0 ? number : ""};
}

Result<std::vector<SharedDiskFinder::Disk>> SharedDiskFinder::writable_disks(DomId host) const {
  using diagnosis::NodeRole;
  std::vector<std::string> paths;
  const auto add = [&](const reader::NodeChange& node) {
    paths.push_back(node.path);
    return true;
  };
  const auto is_directory = [](std::string_view path) {
    const NodeRole role = diagnosis::classify_node(path);
    return role.kind != NodeRole::Kind::kNone && role.key.empty();
  };
  for (const xen::DeviceClass& row : xen::kDeviceClasses) {
    if (row.frontend != "vbd") continue;
    VXS_TRY(reader::diff_trees({tree_.repository(), {}}, tree_,
                               xen::backends_path(host, row.backend), add, is_directory));
  }
  std::vector<Disk> disks;
  for (const std::string& path : paths) {
    auto disk = VXS_TRY(writable_disk(path));
    if (disk) disks.push_back(*std::move(disk));
  }
  return disks;
}

Result<bool> SharedDiskFinder::can_write(DomId domid) const {
  // dom0 and stub domains attach a disk on behalf of its guest.
  const std::string target = VXS_TRY(read(xen::domain_path(domid, "target")));
  if (domid == 0 || !target.empty()) return false;
  // Only one side of a migration runs at a time.
  const std::string name = VXS_TRY(read(xen::domain_path(domid, "name")));
  if (diagnosis::migration_of_name(name) != diagnosis::Migration::kNone ||
      reader::vm_identity_in(tree_, domid).migration != reader::VmIdentity::Migration::kNone)
    return false;
  const std::string file = VXS_TRY(tree_.read_file(store::domain_file_path(domid)));
  return file.empty() ? !name.empty() : store::domain_file_value(file, "shutdown").empty();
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
      disks_[device.backend_domid] = VXS_TRY(writable_disks(device.backend_domid));
    const std::vector<Disk>& disks = disks_[device.backend_domid];
    const auto own = std::ranges::find_if(
        disks, [&](const Disk& disk) { return disk.domid == vm.domid && disk.id == device.id; });
    if (own == disks.end()) continue;
    for (const Disk& disk : disks) {
      const bool is_same =
          (!disk.image.empty() && disk.image == own->image) ||
          (!disk.device_number.empty() && disk.device_number == own->device_number);
      if (!is_same || disk.domid == vm.domid || disk.domid == vm.device_model.domid) continue;
      if (!VXS_TRY(can_write(vm.domid))) return shared;
      if (!VXS_TRY(can_write(disk.domid)) || (!has_file(disk.domid) && has_file(vm.domid)))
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
