// The boots in which this machine has run the HA store. A lock from one of its earlier boots is
// obsolete. The host's name is not enough to decide that, because another machine may use it by
// mistake.
#pragma once

#include <set>
#include <string>

#include "store/base/result.hh"

namespace vxs::replication {

/// Returns the kernel's ID of the current boot.
[[nodiscard]] Result<std::string> current_boot_id();

/// Durably adds `boot_id` to the log in `state_dir`, unless it is there already.
[[nodiscard]] Result<void> record_boot(const std::string& state_dir, const std::string& boot_id);

/// Returns the recorded IDs, or none if the log cannot be read.
[[nodiscard]] std::set<std::string> recorded_boots(const std::string& state_dir);

}  // namespace vxs::replication
