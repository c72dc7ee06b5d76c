#include "replication/locks/mount_table.hh"

#include <algorithm>
#include <array>
#include <cstdint>
#include <string_view>

#include "protocol/path.hh"
#include "store/base/numbers.hh"
#include "store/base/read_text.hh"
#include "store/base/text.hh"

namespace vxs::replication {
namespace {

constexpr int kMaxSymlinks = 16;
constexpr std::array<std::string_view, 11> kLocalFileSystems{
    "ext2", "ext3", "ext4", "xfs", "btrfs", "zfs", "f2fs", "jfs", "tmpfs", "ramfs", "overlay"};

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

}  // namespace

bool MountEntry::is_local() const {
  return std::ranges::find(kLocalFileSystems, type) != kLocalFileSystems.end();
}

MountTable::MountTable(std::string root) : root_(std::move(root)) {
  const std::string table = read_text(root_ + "/proc/self/mountinfo").value_or("");
  for (const std::string_view line : split_lines(table)) {
    const auto halves = split_once(line, " - ");
    if (!halves) continue;
    const auto mount = split(halves->first, ' '), system = split(halves->second, ' ');
    if (mount.size() < 5 || system.size() < 2) continue;
    mounts_.push_back({std::string(mount[2]), decode_mount_field(mount[3]),
                       decode_mount_field(mount[4]), std::string(system[0]),
                       decode_mount_field(system[1])});
  }
}

const MountEntry* MountTable::find(const std::string& path) const {
  const MountEntry* found = nullptr;
  for (const MountEntry& mount : mounts_) {
    if (mount.point != "/" && !protocol::is_within(path, mount.point)) continue;
    if (found == nullptr || mount.point.size() >= found->point.size()) found = &mount;
  }
  return found;
}

void MountTable::allow(const std::string& path) {
  for (const MountEntry& mount : mounts_) {
    if (mount.point == "/" || protocol::is_within(path, mount.point))
      allowed_devices_.insert(mount.device);
  }
}

bool MountTable::may_access(const MountEntry* mount) const {
  return mount != nullptr && (mount->is_local() || allowed_devices_.contains(mount->device));
}

std::string MountTable::resolve(std::filesystem::path path) const {
  for (int links = 0; links < kMaxSymlinks; ++links) {
    std::filesystem::path resolved;
    bool is_searching = true, has_link = false;
    for (const std::filesystem::path& component : path) {
      resolved /= component;
      if (!is_searching) continue;
      resolved = resolved.lexically_normal();
      is_searching = may_access(find(resolved));
      if (!is_searching) continue;
      std::error_code error;
      const auto target = std::filesystem::read_symlink(root_ + resolved.string(), error);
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

}  // namespace vxs::replication
