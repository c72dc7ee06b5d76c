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

std::string SharedDiskFinder::read(const std::string& path) const {
  const auto node = tree_.find(path).value_or(std::nullopt);
  bool is_omitted = false;
  std::string value = node ? tree_.value(*node, &is_omitted).value_or("") : "";
  if (is_omitted || value.find(store::kRedacted) != std::string::npos) value.clear();
  return value;
}

Result<std::vector<SharedDiskFinder::Disk>> SharedDiskFinder::writable_disks(DomId host) const {
  using diagnosis::NodeRole;
  std::vector<Disk> disks;
  const auto add = [&](const reader::NodeChange& node) {
    const NodeRole role = diagnosis::classify_node(node.path);
    if (role.kind != NodeRole::Kind::kBackend) return true;
    // A driver domain can write its backends, so use the toolstack's own record of the device.
    std::string settings = node.path;
    if (host != 0 && read(fmt::format("{}/{}vbd/{}/backend", xen::xenops_path(*role.domid),
                                      xen::kFrontendPrefix, role.device_id)) != node.path) {
      settings = xen::libxl_device_path(*role.domid, role.device_class, role.device_id);
      if (read(settings + "/backend") != node.path) return true;
    }
    if (read(settings + "/mode") != "w") return true;  // "w!" permits sharing.
    const std::string state = read(node.path + "/state");
    const bool is_blkback = role.device_class == "vbd";
    const std::string number = is_blkback ? read(node.path + "/physical-device") : "";
    // Until then, the script or QEMU may still refuse the disk.
    const bool is_ready = is_blkback ? !number.empty() : state == "2";
    if (state == "4" || state == "5" || (is_ready && read(node.path + "/online") == "1")) {
      disks.push_back({*role.domid, std::string(role.device_id),
                       std::string(xen::disk_image(read(settings + "/params"))),
                       host == 0 ? number : ""});
    }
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
  return disks;
}

bool SharedDiskFinder::can_write(DomId domid) const {
  // dom0 and stub domains attach a disk on behalf of its guest.
  if (domid == 0 || !read(xen::domain_path(domid, "target")).empty()) return false;
  // Only one side of a migration runs at a time.
  const std::string name = read(xen::domain_path(domid, "name"));
  if (diagnosis::migration_of_name(name) != diagnosis::Migration::kNone ||
      reader::vm_identity_in(tree_, domid).migration != reader::VmIdentity::Migration::kNone)
    return false;
  const std::string file = reader::domain_file(tree_.repository(), tree_.root(), domid);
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
    const auto [entry, is_new] = disks_.try_emplace(device.backend_domid);
    if (is_new) entry->second = VXS_TRY(writable_disks(device.backend_domid));
    const std::vector<Disk>& disks = entry->second;
    const auto own = std::ranges::find_if(
        disks, [&](const Disk& disk) { return disk.domid == vm.domid && disk.id == device.id; });
    if (own == disks.end()) continue;
    const auto other = std::ranges::find_if(disks, [&](const Disk& disk) {
      const bool is_same =
          (!disk.image.empty() && disk.image == own->image) ||
          (!disk.device_number.empty() && disk.device_number == own->device_number);
      return is_same && disk.domid != vm.domid && disk.domid != vm.device_model.domid &&
             can_write(disk.domid) && (has_file(disk.domid) || !has_file(vm.domid));
    });
    if (other == disks.end() || !can_write(vm.domid)) continue;
    shared.push_back({device.name(), other->domid,
                      reader::vm_label(reader::vm_name_in(tree_, other->domid), other->domid),
                      xen::device_name("vbd", other->id)});
  }
  return shared;
}

}  // namespace vxs::tools
