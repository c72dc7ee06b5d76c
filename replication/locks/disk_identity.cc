#include "replication/locks/disk_identity.hh"

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>

#include <algorithm>
#include <cerrno>
#include <cstdint>
#include <filesystem>
#include <functional>
#include <set>
#include <string_view>

#include "replication/locks/mount_table.hh"
#include "store/base/numbers.hh"
#include "store/base/read_text.hh"
#include "store/base/text.hh"
#include "store/xen/device.hh"

namespace vxs::replication {
namespace {

constexpr std::size_t kMaxLocationBytes = 200;

bool is_identity_text(std::string_view text) {
  return !text.empty() && text.size() <= 128 &&
         text.find_first_not_of(
             "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_") ==
             std::string_view::npos;
}

/// Returns "" if the attribute does not exist.
std::string read_attribute(const std::string& path) {
  return std::string(trim(read_text(path).value_or("")));
}

/// `wwid` is in the notation of multipath: "3" (NAA) or "2" (EUI-64) followed by hexadecimal digits
/// for SCSI, and "eui." or "uuid." followed by the identifier for NVMe. Other kinds consist of
/// vendor strings and serial numbers, which the kernel and multipath format differently.
std::optional<std::string> wwid_identity(std::string wwid) {
  if (!wwid.starts_with('2') && !wwid.starts_with('3') && !wwid.starts_with("eui.") &&
      !wwid.starts_with("uuid.")) {
    return std::nullopt;
  }
  std::ranges::replace(wwid, '.', '-');
  return is_identity_text(wwid) ? std::optional("wwid-" + wwid) : std::nullopt;
}

std::optional<std::string> partition_identity(const std::optional<std::string>& disk,
                                              std::string_view number) {
  if (!disk || !parse_integer<unsigned>(number)) return std::nullopt;
  return fmt::format("{}-part{}", *disk, number);
}

std::optional<std::string> device_mapper_identity(std::string_view uuid) {
  if (consume_prefix(uuid, "part")) {
    const std::string_view number = consume_until(uuid, '-');
    return partition_identity(device_mapper_identity(uuid), number);
  }
  if (consume_prefix(uuid, "mpath-")) return wwid_identity(std::string(uuid));
  if (consume_prefix(uuid, "LVM-") && is_identity_text(uuid)) return fmt::format("lvm-{}", uuid);
  return std::nullopt;
}

bool is_same_disk(const struct stat& a, const struct stat& b) {
  if (S_ISBLK(a.st_mode) && S_ISBLK(b.st_mode)) return a.st_rdev == b.st_rdev;
  return a.st_dev == b.st_dev && a.st_ino == b.st_ino;
}

/// Returns nullopt if the block device has no globally unique identifier.
std::optional<std::string> hardware_identity(const std::string& sysfs_dir) {
  if (const std::string number = read_attribute(sysfs_dir + "/partition"); !number.empty()) {
    return partition_identity(hardware_identity(sysfs_dir + "/.."), number);
  }
  if (const std::string uuid = read_attribute(sysfs_dir + "/dm/uuid"); !uuid.empty()) {
    return device_mapper_identity(uuid);
  }
  const std::string scsi = read_attribute(sysfs_dir + "/device/wwid");
  if (scsi.starts_with("naa.")) return wwid_identity("3" + scsi.substr(4));
  if (scsi.starts_with("eui.")) return wwid_identity("2" + scsi.substr(4));
  return wwid_identity(read_attribute(sysfs_dir + "/wwid"));
}

/// Finds the one link in `names_dir` for which `is_disk` is true. `path` is for messages.
Result<std::string> named_identity(const std::string& path, const std::string& names_dir,
                                   const std::function<bool(const std::string&)>& is_disk) {
  std::set<std::string> names;
  std::error_code error;
  for (std::filesystem::directory_iterator entry(names_dir, error), end; !error && entry != end;
       entry.increment(error)) {
    if (is_disk(entry->path())) names.insert(entry->path().filename().string());
  }
  if (error && error != std::errc::no_such_file_or_directory) {
    return os_error("cannot read", names_dir, error.value());
  }
  if (names.empty()) {
    return not_found(fmt::format("cannot identify disk {}: it has no WWID, LV UUID or name", path),
                     fmt::format("give it the same name on every host with 'ln -s {} {}/NAME'",
                                 path, names_dir));
  }
  if (names.size() > 1) {
    return invalid(fmt::format("cannot identify disk {}: it has several names in {}: {}", path,
                               names_dir, fmt::join(names, ", ")));
  }
  if (!is_identity_text(*names.begin())) {
    return invalid(
        fmt::format("invalid disk name '{}' in {}: expected up to 128 letters, digits, '-' or '_'",
                    *names.begin(), names_dir));
  }
  return "name-" + *names.begin();
}

/// Uses 64-bit FNV-1a, because every build must compute the same value.
std::string hashed_location(std::string_view text) {
  std::uint64_t hash = 0xcbf29ce484222325;
  for (const char c : text) hash = (hash ^ static_cast<unsigned char>(c)) * 0x100000001b3;
  return fmt::format("hash:{:016x}", hash);
}

/// Uses any identifier of the block device, so that local disks with the same path differ.
std::optional<std::string> device_location(const std::string& sysfs_dir) {
  const std::string partition = read_attribute(sysfs_dir + "/partition");
  const std::string disk = partition.empty() ? sysfs_dir : sysfs_dir + "/..";
  for (const char* const attribute : {"/dm/uuid", "/wwid", "/device/wwid"}) {
    const std::string value = read_attribute(disk + attribute);
    if (!value.empty()) return hashed_location(fmt::format("{}/{}", value, partition));
  }
  return std::nullopt;
}

std::optional<std::string> file_location(const std::string& root, const MountEntry* mount,
                                         const std::string& path) {
  if (mount == nullptr || path.starts_with("/dev/")) return "path:" + path;
  if (mount->is_local()) return std::nullopt;
  const std::string inside = (mount->root == "/" ? "" : mount->root) +
                             path.substr(mount->point == "/" ? 0 : mount->point.size());
  std::string_view source = mount->source;
  if (source.starts_with("//") || source.find(":/") != std::string_view::npos) {
    if (source.ends_with('/')) source.remove_suffix(1);
    return fmt::format("file:{}{}", source, inside);
  }
  // A cluster file system, such as OCFS2 or GFS2, is identified by its block device.
  const auto device = hardware_identity(root + "/sys/dev/block/" + mount->device);
  return device ? fmt::format("file:{}{}", *device, inside) : "path:" + path;
}

/// Returns the sysfs directory of the disk's block device, if it has one in this domain.
std::optional<std::string> sysfs_directory(const DiskNodes& disk, const std::string& root) {
  std::string_view numbers = disk.physical_device;
  const auto major = parse_integer<std::uint32_t>(consume_until(numbers, ':'), 16);
  const auto minor = parse_integer<std::uint32_t>(numbers, 16);
  if (!major || !minor || disk.is_in_driver_domain) return std::nullopt;
  return fmt::format("{}/sys/dev/block/{}:{}", root, *major, *minor);
}

std::optional<std::string> identity_or_location(const DiskNodes& disk, const std::string& root) {
  const std::string_view target = xen::disk_image(disk.params);
  if (target.empty()) return std::nullopt;
  const auto device = sysfs_directory(disk, root);
  if (auto identity = device ? hardware_identity(*device) : std::nullopt) return identity;
  const auto location = device ? device_location(*device) : std::nullopt;
  if (!target.starts_with('/')) return location.value_or(hashed_location(target));
  if (disk.is_in_driver_domain) return fmt::format("path:{}", target);
  const MountTable mounts(root);
  const std::string path = mounts.resolve(target);
  const auto name = named_identity(
      path, root + "/etc/vxenstored/disks",
      [&](const std::string& link) { return mounts.resolve(link.substr(root.size())) == path; });
  if (name) return *name;
  return location ? location : file_location(root, mounts.find(path), path);
}

}  // namespace

Result<std::string> identify_disk(const std::string& path, const std::string& names_dir) {
  struct stat disk {};
  if (::stat(path.c_str(), &disk) != 0) return os_error("cannot identify disk", path, errno);
  if (S_ISBLK(disk.st_mode)) {
    const auto identity = hardware_identity(
        fmt::format("/sys/dev/block/{}:{}", major(disk.st_rdev), minor(disk.st_rdev)));
    if (identity) return *identity;
  }
  return named_identity(path, names_dir, [&disk](const std::string& link) {
    struct stat named {};
    return ::stat(link.c_str(), &named) == 0 && is_same_disk(disk, named);
  });
}

std::optional<std::string> disk_identity(const DiskNodes& disk, const std::string& root) {
  if (!disk.pool_disk.empty()) return disk.pool_disk;
  auto result = identity_or_location(disk, root);
  if (result && result->size() > kMaxLocationBytes) return hashed_location(*result);
  return result;
}

}  // namespace vxs::replication
