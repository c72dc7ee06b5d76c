// This machine's record of the disk locks that it needs, which is available without etcd:
//
//   RUN_DIR/attached         all locks; disappears when the host reboots
//   STATE_DIR/saved          the machine's boots and the locks of its saved VMs
//   STATE_DIR/last-seen      its latest observation of etcd
//   STATE_DIR/releases       its copy of the pool's forced releases
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "replication/locks/disk_lock.hh"
#include "replication/locks/generation.hh"
#include "replication/locks/release_list.hh"
#include "store/base/descriptor.hh"
#include "store/base/env.hh"
#include "store/base/result.hh"

namespace vxs::replication {

/// One boot of a machine that takes locks.
struct Machine {
  std::string host;  ///< its name in the pool, which another machine may use by mistake
  std::string boot_id;
  /// The firmware's system UUID, which reveals a cloned system disk. Empty if there is none.
  std::string hardware_id;
  std::string run_dir, state_dir;
  std::shared_ptr<Env> env = make_posix_env();  ///< for the files in those directories
};
/// Returns the machine on which this process runs.
[[nodiscard]] Result<Machine> this_machine(std::string host, std::string run_dir,
                                           std::string state_dir);
/// Creates the machine's directories, and locks the file `name` in its run directory.
[[nodiscard]] Result<Descriptor> lock_local_files(const Machine& machine, const std::string& name);

struct LocalLock {
  enum class State : char {
    kPending = 'p',   ///< the lock has been requested, and the disk is not in use yet
    kLocked = 'l',    ///< the lock has been granted
    kUnlocked = 'u',  ///< the disk is in use without exclusive access, such as after an override
  };
  std::string disk;
  State state = State::kPending;
  std::uint32_t domid = 0;
  /// The backend devices that use the disk. Each is one word without commas.
  std::set<std::string> devices{};
  /// Until this time, the lock is kept for the next domain of a rebooting VM.
  std::chrono::steady_clock::time_point kept_until{};
  Holder holder;  ///< running or saved; only etcd records a migration

  /// Returns whether the VM is saved and its last device has gone. This state is final.
  [[nodiscard]] bool is_saved() const noexcept { return holder.is_saved() && devices.empty(); }
  /// Returns whether a domain may write to the disk without consulting etcd again.
  [[nodiscard]] bool is_in_use() const noexcept { return state != State::kPending && !is_saved(); }
  friend bool operator==(const LocalLock&, const LocalLock&) = default;
};

struct LocalLocks {
  /// These return nullptr if there is no lock with this holder ID.
  [[nodiscard]] LocalLock* find(const std::string& id);
  [[nodiscard]] const LocalLock* find(const std::string& id) const;

  std::string id_prefix;  ///< random; the start of every holder ID that this record has issued
  /// The generation to which the host has last started to report its locks.
  std::string generation_id;
  std::set<std::string> boots;  ///< of this machine, including the current one
  std::vector<LocalLock> locks;
  std::uint64_t version = 0;  ///< counts the changes of `locks`
  Observation last_seen;
  ReleaseList releases;  ///< `locks` already reflects those that name this host
  /// Why the state directory could not be updated. That does not fail the update, so that VMs can
  /// start and stop while the host's disk is full.
  std::string warning;
};

enum class LockUpdate : std::uint8_t {
  kNormal,  ///< fails if any file is damaged
  kDetach,  ///< skips a damaged file in the state directory, because a detach is never repeated
};

/// Loads the record, calls `change` if it is not empty, and saves and returns the result. Creates
/// the directories if necessary. Other processes and threads wait in the meantime, so `change` must
/// not block. Locks that have no devices and are neither kept nor saved are deleted, both before
/// and after the call. Every error is kDamaged, which sets it apart from an outage of etcd.
[[nodiscard]] Result<LocalLocks> update_local_locks(
    const Machine& machine, const std::function<void(LocalLocks&)>& change = {},
    LockUpdate update = LockUpdate::kNormal);

/// Reads the record in the run directory, which need not exist, without changing it.
[[nodiscard]] Result<LocalLocks> read_local_locks(const std::string& run_dir);

}  // namespace vxs::replication
