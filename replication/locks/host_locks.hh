// Takes and releases disk locks on behalf of one machine. README.md explains why these operations
// are safe to interrupt, and to run in several processes at once.
#pragma once

#include <chrono>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "replication/locks/duplicate_vm.hh"
#include "replication/locks/local_locks.hh"
#include "replication/locks/lock_store.hh"
#include "store/base/result.hh"

namespace vxs::replication {

/// A request to write to a disk.
struct Attachment {
  std::string disk;    ///< the result of identify_disk()
  std::string device;  ///< identifies the backend on this host; one word without commas
  /// The guest, also if the device belongs to its stub domain. 0 for a boot loader in dom0.
  std::uint32_t domid = 0;
  std::string uuid;                   ///< of the VM; one word
  std::string vm;                     ///< the VM's name; any bytes
  bool is_receiver = false;           ///< the toolstack is receiving the VM in a migration
  bool is_restore = false;            ///< the toolstack is restoring the VM from a saved image
  bool override_unavailable = false;  ///< proceed without the lock instead of failing with kIo
  NameExemption may_share_name{};
};

/// The removal of a device. By default, its lock is released unless another device needs it.
struct Detachment {
  std::string device;
  std::chrono::milliseconds keep{};  ///< keep the lock this long for the VM's next domain
  bool is_saved = false;             ///< keep the lock until the VM is restored
  bool has_drained = false;  ///< do nothing if the device is no longer draining; see begin_drain()
};

/// The findings of a sync.
struct LockSyncResult {
  std::vector<std::string> problems;  ///< these need an administrator
  bool is_watching = false;           ///< it is not certain yet that an earlier boot has ended
};

/// Each operation retries until its timeout, and then fails with kIo. Not thread-safe.
class HostLocks {
 public:
  /// `etcd` must outlive this object. `interval` is that of the machine's heartbeats.
  HostLocks(Etcd& etcd, Machine machine,
            std::chrono::milliseconds interval = kLockHeartbeatInterval)
      : etcd_(etcd), machine_(std::move(machine)), interval_(interval) {}

  /// Takes the lock. The device may write to the disk only if this succeeds. Returns kLocked, or
  /// kUnlocked if the override was used. A lock that this host has kept for the VM, or already
  /// holds for the same domain, is reused without contacting etcd.
  ///
  /// Errors: kRejected with a message such as "in use by web1 on host-a since 11:40"; kIo if etcd
  /// is unavailable or the generation is blocked; kDamaged.
  [[nodiscard]] Result<LocalLock::State> attach(const Attachment& attachment,
                                                std::chrono::milliseconds timeout);

  /// Records locally that a device has closed. Returns its disk if the caller must wait for the
  /// last writes before detach(), which the next sync() reports to the pool. Returns nullopt if the
  /// device never wrote, or if another device of this host keeps the disk locked.
  ///
  /// A device that attaches the disk in the meantime takes over the lock, and the duty to wait.
  [[nodiscard]] Result<std::optional<std::string>> begin_drain(const std::string& device);
  /// Returns false once `device` has been detached, or another device has taken over its lock.
  [[nodiscard]] bool is_draining(const std::string& device) const;

  /// Records that a device no longer writes to its disk. Does nothing for an unknown device. After
  /// kIo, the change is recorded locally, and sync() passes it on to etcd.
  [[nodiscard]] Result<void> detach(const Detachment& detachment,
                                    std::chrono::milliseconds timeout);

  /// Makes this machine's holders in etcd match its local record, reports to a blocked generation,
  /// and sends a heartbeat. Call it on the same object once per interval: it releases the locks of
  /// an earlier boot only after several calls have found no heartbeat from that boot.
  [[nodiscard]] Result<LockSyncResult> sync(std::chrono::milliseconds timeout);

  /// Replaces sync() on a witness, whose heartbeats only confirm the cluster for other machines.
  [[nodiscard]] Result<LockSyncResult> sync_witness();

  /// Makes one attempt to show that this machine is running, although `problem` keeps it from
  /// reporting its locks.
  [[nodiscard]] Result<void> send_heartbeat_only(const std::string& problem);

  /// Makes one attempt to confirm that this host can be granted new locks. Fails like attach().
  [[nodiscard]] Result<LockView> check_ready();

  /// Makes one attempt to read this host's view. Starts a new generation if etcd may have lost
  /// locks. Fails unless the cluster is confirmed.
  [[nodiscard]] Result<LockView> checked_view();

 private:
  /// The latest complete comparison of the local record with etcd.
  struct Scan {
    std::string generation_id;
    std::uint64_t version = 0;  ///< of the local record
    std::vector<std::string> problems;
    std::chrono::steady_clock::time_point time;
  };

  Result<void> try_grant(const Attachment& attachment, const std::string& id);
  Result<LockSyncResult> try_sync();
  /// Deletes the reports of silent boots, from etcd and from `view`.
  Result<void> watch_other_boots(LockView& view, LockSyncResult& result);
  /// Ends this host's saved locks that `release` has ended before etcd was restored.
  Result<void> repeat_release(const ForcedRelease& release, const LockView& view);
  Result<Scan> scan(const LockView& view);
  /// Makes one lock match the local record, and returns its holders.
  Result<Holders> sync_disk(const std::string& disk, const LockView& view);
  /// Writes this boot's report with the sequence number in `view`, and updates `view`.
  /// Set `confirms` only if the cluster of `view` is confirmed.
  Result<void> send_heartbeat(LockView& view, const std::string& error, bool confirms);

  Etcd& etcd_;
  Machine machine_;
  std::chrono::milliseconds interval_;
  std::map<std::string, HeartbeatWatch> watches_;  ///< by boot ID
  std::optional<Scan> scan_;
};

}  // namespace vxs::replication
