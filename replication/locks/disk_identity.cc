#include "replication/locks/disk_identity.hh"

#include <fcntl.h>
#include <fmt/format.h>
#include <fmt/ranges.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <csignal>
#include <cstdint>
#include <filesystem>
#include <map>
#include <set>
#include <string_view>

#include "replication/locks/mount_table.hh"
#include "store/base/numbers.hh"
#include "store/base/read_text.hh"
#include "store/base/subprocess.hh"
#include "store/base/text.hh"
#include "store/xen/device.hh"

namespace vxs::replication {
namespace {

constexpr std::size_t kMaxLocationBytes = 200;
/// How long to wait for other file servers while the disk has no name, and once it has one. A
/// second name only reveals a mistake in the configuration.
constexpr std::chrono::milliseconds kFirstNameTimeout{5000}, kSecondNameTimeout{300};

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

using NameLinks = std::vector<std::filesystem::path>;

Result<NameLinks> list_name_links(const std::string& names_dir) {
  NameLinks links;
  std::error_code error;
  for (std::filesystem::directory_iterator entry(names_dir, error), end; !error && entry != end;
       entry.increment(error)) {
    links.push_back(entry->path());
  }
  if (error && error != std::errc::no_such_file_or_directory) {
    return os_error("cannot read", names_dir, error.value());
  }
  return links;
}

/// Follows links to one file server in a child process. A thread would not do, because a process
/// cannot exit while one of its threads is in an uninterruptible wait.
Result<Subprocess> start_server_probe(const NameLinks& links) {
  const Descriptor null(::open("/dev/null", O_WRONLY | O_CLOEXEC));
  if (!null) return os_error("cannot open", "/dev/null", errno);
  Subprocess::Options options{
      .arguments = {"stat", "-L", "-c", "%i%s", "--"},
      .descriptors = {{STDOUT_FILENO, null.get()}, {STDERR_FILENO, null.get()}}};
  options.arguments.insert(options.arguments.end(), links.begin(), links.end());
  return Subprocess::start(options);
}

/// Returns those of `links` that lead to `disk`. A link to another file server can still do so,
/// through a symbolic link on that server.
Result<NameLinks> find_links_to(const struct stat& disk, const NameLinks& links,
                                const MountTable& mounts) {
  NameLinks found;
  const auto compare = [&](const std::filesystem::path& link) {
    struct stat named {};
    if (::stat(link.c_str(), &named) == 0 && is_same_disk(disk, named)) found.push_back(link);
  };
  std::map<std::string, NameLinks> remote;  // by mount point
  for (const std::filesystem::path& link : links) {
    std::error_code ignored;
    const MountEntry* const mount =
        mounts.find(mounts.resolve(std::filesystem::absolute(link, ignored)));
    if (mount == nullptr || (mounts.may_access(mount) && mount->type != "autofs")) {
      compare(link);
    } else {
      remote[mount->point].push_back(link);
    }
  }
  std::map<std::string, Subprocess> probes;
  for (const auto& [point, group] : remote) {
    Subprocess probe = VXS_TRY(start_server_probe(group));
    probes.emplace(point, std::move(probe));
  }
  const auto start = std::chrono::steady_clock::now();
  while (!probes.empty() && std::chrono::steady_clock::now() - start <
                                (found.empty() ? kFirstNameTimeout : kSecondNameTimeout)) {
    for (auto probe = probes.begin(); probe != probes.end();) {
      const bool has_responded = probe->second.wait_for(std::chrono::milliseconds(5)).has_value();
      if (has_responded) std::ranges::for_each(remote[probe->first], compare);
      probe = has_responded ? probes.erase(probe) : std::next(probe);
    }
  }
  for (auto& [point, probe] : probes) {
    probe.signal(SIGKILL);
    (void)std::move(probe).release();
  }
  if (!found.empty() || probes.empty()) return found;
  return not_found(
      fmt::format("it has no name, unless one leads through {}, which does not respond",
                  probes.begin()->first));
}

/// Returns the identity of the disk to which `links` lead. The other arguments are for messages.
Result<std::string> named_identity(const std::string& path, const std::string& names_dir,
                                   const NameLinks& links) {
  std::set<std::string> names;
  for (const std::filesystem::path& link : links) names.insert(link.filename().string());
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
  const std::string names_dir = root + "/etc/vxenstored/disks";
  NameLinks links = list_name_links(names_dir).value_or(NameLinks{});
  std::erase_if(links, [&](const std::filesystem::path& link) {
    return mounts.resolve(link.string().substr(root.size())) != path;
  });
  if (const auto name = named_identity(path, names_dir, links)) return *name;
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
  const NameLinks links = VXS_TRY(list_name_links(names_dir));
  MountTable mounts("");
  for (const std::string& needed : {path, names_dir, std::string("/dev")}) {
    std::error_code ignored;
    mounts.allow(std::filesystem::canonical(needed, ignored));
  }
  const Result<NameLinks> found = find_links_to(disk, links, mounts);
  if (!found) return with_context("cannot identify disk " + path, found.error());
  return named_identity(path, names_dir, *found);
}

std::optional<std::string> disk_identity(const DiskNodes& disk, const std::string& root) {
  if (!disk.pool_disk.empty()) return disk.pool_disk;
  auto result = identity_or_location(disk, root);
  if (result && result->size() > kMaxLocationBytes) return hashed_location(*result);
  return result;
}

}  // namespace vxs::replication
