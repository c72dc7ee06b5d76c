// Derives an identity for a VM's disk that is the same on every host that can access the disk.
#pragma once

#include <optional>
#include <string>

namespace vxs::replication {

/// The nodes that describe one disk.
struct DiskNodes {
  /// libxl's `params`: a path or a script's target. For QEMU and tapdisk, it starts with "FORMAT:".
  std::string params;
  /// The backend's `physical-device`: "major:minor" in hexadecimal. Empty if there is none.
  std::string physical_device{};
  bool is_in_driver_domain = false;  ///< `params` does not refer to this domain's files
};

/// Returns one of these, at most 200 bytes long:
/// - "dm:UUID" for a logical volume or a multipath device, and "wwid:WWID" for a SCSI or NVMe disk.
///   Local disks have such identities too, and they differ between hosts.
/// - "file:SERVER:/EXPORT/PATH" for a file on a network file system.
/// - "path:PATH" if it is not known whether the path refers to the same disk on other hosts.
/// - "hash:HEX" for a target that is not a path, which may contain a password, and in place of any
///   longer identity.
///
/// Returns nullopt for a file on a local file system, and for an empty drive. Reads /sys and /proc
/// below `root`, which is empty except in tests. Never accesses a network file system, which could
/// block, or /dev, which the service's sandbox hides.
[[nodiscard]] std::optional<std::string> disk_identity(const DiskNodes& disk,
                                                       const std::string& root = {});

}  // namespace vxs::replication
