// Determines the identity of a disk, which is the same on every host of the pool. Both the locks
// and the VM list use it. It is the first of these that applies:
// - "lvm-UUID" for a logical volume.
// - "wwid-WWID" for a SCSI or NVMe disk and its multipath device. A partition adds "-partN".
// - "name-NAME", where NAME is a symbolic link to the disk in /etc/vxenstored/disks.
#pragma once

#include <optional>
#include <string>

#include "store/base/result.hh"

namespace vxs::replication {

/// Returns the identity of the block device or file at `path`, with the names in `names_dir`. It
/// consists of letters, digits, '-' and '_'. Fails if the disk has no identity, or several names.
/// Blocks only on the disk's own file server: the names that lead to another one are skipped if
/// that server does not respond.
[[nodiscard]] Result<std::string> identify_disk(const std::string& path,
                                                const std::string& names_dir);

/// The nodes that describe one disk.
struct DiskNodes {
  /// libxl's `params`: a path or a script's target. For QEMU and tapdisk, it starts with "FORMAT:".
  std::string params;
  /// The backend's `physical-device`: "major:minor" in hexadecimal. Empty if there is none.
  std::string physical_device{};
  bool is_in_driver_domain = false;  ///< `params` does not refer to this domain's files
  /// The backend's `pool-disk`, in which block-pool records the result of identify_disk().
  std::string pool_disk{};
};

/// Returns the identity of an attached disk. For a disk that has none, returns its location, which
/// is good enough for a warning but not for a lock, because two hosts may spell it differently:
/// - "file:SERVER:/EXPORT/PATH" or "file:IDENTITY/PATH" on a network or cluster file system.
/// - "path:PATH" if it is not known whether the path refers to the same disk on other hosts.
/// - "hash:HEX" for a vendor's serial number, for a target that is not a path and may contain a
///   password, and in place of a location of more than 200 bytes.
///
/// Returns nullopt for an unnamed file on a local file system, and for an empty drive. `root` is a
/// prefix for all paths, and empty except in tests. Never accesses a network file system, which
/// could block, and does not need /dev, which the service's sandbox hides.
[[nodiscard]] std::optional<std::string> disk_identity(const DiskNodes& disk,
                                                       const std::string& root = {});

}  // namespace vxs::replication
