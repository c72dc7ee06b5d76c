#include "replication/locks/disk_identity.hh"

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>

#include <algorithm>
#include <cerrno>
#include <filesystem>
#include <set>
#include <string_view>

#include "store/base/numbers.hh"
#include "store/base/read_text.hh"
#include "store/base/text.hh"

namespace vxs::replication {
namespace {

bool is_identity_text(std::string_view text) {
  return !text.empty() && text.size() <= 128 &&
         text.find_first_not_of(
             "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_") ==
             std::string_view::npos;
}

/// Returns "" if the attribute does not exist.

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

}  // namespace

std::string read_attribute(const std::string& path) {
  return std::string(trim(read_text(path).value_or("")));
}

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

Result<std::string> identify_disk(const std::string& path, const std::string& names_dir) {
  struct stat disk {};
  if (::stat(path.c_str(), &disk) != 0) return os_error("cannot identify disk", path, errno);
  if (S_ISBLK(disk.st_mode)) {
    const auto identity = hardware_identity(
        fmt::format("/sys/dev/block/{}:{}", major(disk.st_rdev), minor(disk.st_rdev)));
    if (identity) return *identity;
  }
  std::set<std::string> names;
  std::error_code error;
  for (std::filesystem::directory_iterator entry(names_dir, error), end; !error && entry != end;
       entry.increment(error)) {
    struct stat named {};
    if (::stat(entry->path().c_str(), &named) == 0 && is_same_disk(disk, named)) {
      names.insert(entry->path().filename().string());
    }
  }
  if (error && error != std::errc::no_such_file_or_directory) {
    return os_error("cannot read", names_dir, error.value());
  }
  if (names.empty()) {
    return not_found(
        fmt::format("cannot identify disk {0}: it has no WWID, LV UUID or name. hint: give it the "
                    "same name on every host with 'ln -s {0} {1}/NAME'",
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

}  // namespace vxs::replication
