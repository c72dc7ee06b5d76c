#include "replication/vms/disk_identity.hh"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <cstdint>
#include <filesystem>
#include <string_view>
#include <vector>

#include "replication/locks/disk_identity.hh"
#include "store/base/numbers.hh"
#include "store/base/read_text.hh"
#include "store/base/text.hh"

namespace vxs::replication {
namespace {

constexpr std::size_t kMaxIdentityBytes = 200;
constexpr int kMaxSymlinks = 16;
/// File systems that only one host can mount at a time.
constexpr std::array<std::string_view, 11> kLocalFileSystems{
    "ext2", "ext3", "ext4", "xfs", "btrfs", "zfs", "f2fs", "jfs", "tmpfs", "ramfs", "overlay"};

/// Uses 64-bit FNV-1a, because every build must compute the same value.
std::string hashed_identity(std::string_view text) {
  std::uint64_t hash = 0xcbf29ce484222325;
  for (const char c : text) hash = (hash ^ static_cast<unsigned char>(c)) * 0x100000001b3;
  return fmt::format("hash:{:016x}", hash);
}

/// Returns the identity of the block device with the sysfs directory `device`, if it has one.
std::optional<std::string> block_identity(const std::string& device) {
  const std::string partition = read_attribute(device + "/partition");
  const std::string disk = partition.empty() ? device : device + "/..";
  for (const auto& [kind, attribute] : {std::pair("dm", "/dm/uuid"), std::pair("wwid", "/wwid"),
                                        std::pair("wwid", "/device/wwid")}) {
    const std::string value = read_attribute(disk + attribute);
    if (value.empty()) continue;
    return fmt::format("{}:{}{}{}", kind, value, partition.empty() ? "" : "-part", partition);
  }
  return std::nullopt;
}

struct MountEntry {
  std::string device;  ///< "major:minor" in decimal
  std::string root, point, type, source;

  [[nodiscard]] bool is_local() const {
    return std::ranges::find(kLocalFileSystems, type) != kLocalFileSystems.end();
  }
};

/// Decodes the octal escapes in a field of mountinfo, such as \040 for a space.
std::string decode_mount_field(std::string_view field) {
  std::string text(consume_until(field, '\\'));
  while (field.size() >= 3) {
    text += static_cast<char>(parse_integer<std::uint8_t>(field.substr(0, 3), 8).value_or('?'));
    field.remove_prefix(3);
    text += consume_until(field, '\\');
  }
  return text;
}

/// See proc_pid_mountinfo(5).
std::vector<MountEntry> read_mounts(const std::string& root) {
  std::vector<MountEntry> mounts;
  const std::string table = read_text(root + "/proc/self/mountinfo").value_or("");
  for (const std::string_view line : split_lines(table)) {
    const auto halves = split_once(line, " - ");
    if (!halves) continue;
    const auto mount = split(halves->first, ' '), system = split(halves->second, ' ');
    if (mount.size() < 5 || system.size() < 2) continue;
    mounts.push_back({std::string(mount[2]), decode_mount_field(mount[3]),
                      decode_mount_field(mount[4]), std::string(system[0]),
                      decode_mount_field(system[1])});
  }
  return mounts;
}

const MountEntry* find_mount(const std::vector<MountEntry>& mounts, const std::string& path) {
  const MountEntry* found = nullptr;
  for (const MountEntry& mount : mounts) {
    if (mount.point != "/" && !(path + "/").starts_with(mount.point + "/")) continue;
    if (found == nullptr || mount.point.size() >= found->point.size()) found = &mount;
  }
  return found;
}

/// Resolves the symbolic links in `path` that are on local file systems.
std::string resolve_local_links(const std::string& root, const std::vector<MountEntry>& mounts,
                                std::filesystem::path path) {
  for (int links = 0; links < kMaxSymlinks; ++links) {
    std::filesystem::path resolved;
    bool is_searching = true, has_link = false;
    for (const std::filesystem::path& component : path) {
      resolved /= component;
      if (!is_searching) continue;
      resolved = resolved.lexically_normal();
      const MountEntry* const mount = find_mount(mounts, resolved);
      is_searching = mount != nullptr && mount->is_local();
      if (!is_searching) continue;
      std::error_code error;
      const auto target = std::filesystem::read_symlink(root + resolved.string(), error);
      if (error) continue;
      resolved = resolved.parent_path() / target;
      has_link = true;
      is_searching = false;
    }
    path = resolved;
    if (!has_link) break;
  }
  return path.lexically_normal();
}

std::optional<std::string> file_identity(const std::string& root, const std::string& name) {
  const std::vector<MountEntry> mounts = read_mounts(root);
  const std::string path = resolve_local_links(root, mounts, name);
  const MountEntry* const mount = find_mount(mounts, path);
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
  const auto device = block_identity(root + "/sys/dev/block/" + mount->device);
  return device ? *device + inside : "path:" + path;
}

std::optional<std::string> unbounded_identity(const DiskNodes& disk, const std::string& root) {
  std::string_view target = disk.params;
  for (const std::string_view format : {"aio:", "qcow:", "qcow2:", "qed:", "vhd:"}) {
    if (consume_prefix(target, format)) break;
  }
  if (target.empty()) return std::nullopt;
  std::string_view numbers = disk.physical_device;
  const auto major = parse_integer<std::uint32_t>(consume_until(numbers, ':'), 16);
  const auto minor = parse_integer<std::uint32_t>(numbers, 16);
  if (major && minor && !disk.is_in_driver_domain) {
    const std::string device = fmt::format("{}/sys/dev/block/{}:{}", root, *major, *minor);
    if (auto identity = block_identity(device)) return identity;
  }
  if (!target.starts_with('/')) return hashed_identity(target);
  if (disk.is_in_driver_domain) return fmt::format("path:{}", target);
  return file_identity(root, std::string(target));
}

}  // namespace

std::optional<std::string> disk_identity(const DiskNodes& disk, const std::string& root) {
  auto identity = unbounded_identity(disk, root);
  if (identity && identity->size() > kMaxIdentityBytes) return hashed_identity(*identity);
  return identity;
}

}  // namespace vxs::replication
