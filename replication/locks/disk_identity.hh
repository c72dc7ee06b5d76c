// Determines the identity of a disk, which is the same on every host of the pool.
#pragma once

#include <optional>
#include <string>

#include "store/base/result.hh"

namespace vxs::replication {

/// Returns the identity of the block device or file at `path`, which is a valid name for a
/// Xenstore node. This is hardware_identity() if there is one. Otherwise it is "name-NAME", where
/// NAME is a symbolic link to the disk in `names_dir`. Fails if the disk has no identity, or more
/// than one name.
[[nodiscard]] Result<std::string> identify_disk(const std::string& path,
                                                const std::string& names_dir);

/// Returns "lvm-UUID" or "wwid-WWID" for a block device, given its directory in sysfs. A partition
/// has the suffix "-partN". A multipath device and its paths have the same identity. Returns
/// nullopt if the device has no globally unique identifier.
[[nodiscard]] std::optional<std::string> hardware_identity(const std::string& sysfs_dir);

/// Returns the trimmed contents of a sysfs attribute, or "" if it cannot be read.
[[nodiscard]] std::string read_attribute(const std::string& path);

}  // namespace vxs::replication
