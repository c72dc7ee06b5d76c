// This host's record of the disk locks that it needs. It is a file in the HA store's run directory,
// so it is available without a quorum and disappears when the host reboots.
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <set>
#include <string>
#include <vector>

#include "replication/locks/disk_lock.hh"
#include "store/base/result.hh"

namespace vxs::replication {

struct LocalLock {
  enum class State : char {
    kPending = 'p',   ///< the lock has been requested, and the disk is not in use yet
    kLocked = 'l',    ///< the HA store has granted the lock
    kUnlocked = 'u',  ///< the disk is in use without the lock, such as after an override
  };
  std::string disk;
  State state = State::kPending;
  std::uint32_t domid = 0;
  /// The backend devices that use the disk. Each is one word without commas.
  std::set<std::string> devices{};
  /// Until this time, the lock is kept for the next domain of a rebooting VM.
  std::chrono::steady_clock::time_point kept_until{};
  Holder holder;
};

struct LocalLocks {
  /// Returns nullptr if there is no lock with this holder ID.
  [[nodiscard]] LocalLock* find(const std::string& id);

  std::string id_prefix;  ///< random; the start of every holder ID that this record has issued
  std::vector<LocalLock> locks;
};

/// Loads the record from `directory`, calls `change` if it is not empty, and saves and returns the
/// result. Creates the directory if necessary. Other processes and threads wait in the meantime, so
/// `change` must not block. Locks that have no devices and are no longer kept are deleted, both
/// before and after the call. A record from another boot is discarded.
[[nodiscard]] Result<LocalLocks> update_local_locks(
    const std::string& directory, const std::string& boot_id,
    const std::function<void(LocalLocks&)>& change = {});

/// Returns 16 random hexadecimal digits.
[[nodiscard]] std::string random_lock_id();

}  // namespace vxs::replication
