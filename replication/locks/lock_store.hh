// Reads and updates the disk locks in etcd. Each function makes one attempt. It fails with kIo if
// etcd is unavailable or another client has interfered, and the outcome of a write is then unknown.
#pragma once

#include <algorithm>
#include <chrono>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <thread>
#include <vector>

#include "replication/etcd/etcd.hh"
#include "replication/locks/disk_lock.hh"
#include "replication/locks/generation.hh"
#include "replication/locks/heartbeat.hh"
#include "replication/locks/release_list.hh"
#include "replication/pool/members.hh"
#include "store/base/result.hh"

namespace vxs::replication {

/// The key of a lock is this prefix and the disk's identity.
inline constexpr const char* kLockPrefix = "/vxs/lock/disk/";
/// Deleting this key starts a new generation.
inline constexpr const char* kGenerationKey = "/vxs/lock/epoch";
inline constexpr const char* kClusterChanged = "the etcd cluster changed during the request";

/// The holders of each disk, by identity; nullopt if the value is malformed.
using LockTable = std::map<std::string, std::optional<Holders>>;
[[nodiscard]] Result<LockTable> read_lock_table(Etcd& etcd);
/// Returns the error message, with advice, for a malformed lock.
[[nodiscard]] Error malformed_lock(const std::string& disk);

/// Returns the guard that holds while `key` is as in `page`, the reply to a read of that key.
[[nodiscard]] Guard guard_unchanged(const std::string& key, const Page& page);

/// Passes the holders of `disk` to `change`. If they change, commits them as part of `transaction`.
/// Errors: that of `change`; kDamaged if the lock is malformed.
[[nodiscard]] Result<void> update_lock(Etcd& etcd, const std::string& disk, Transaction transaction,
                                       const std::function<Result<void>(Holders&)>& change);

/// The state of the locking protocol, apart from the locks.
struct LockView {
  LockGeneration generation;
  Guard generation_guard;  ///< holds until the generation's key changes
  std::vector<LockReport> reports;
  Observation observation;
  std::int64_t added_at = 0;  ///< the revision of the host's member key
  ReleaseList releases;
  Guard releases_guard;
  std::vector<PoolMachine> machines;
  std::vector<EtcdMember> voters;

  [[nodiscard]] bool has_voter(const std::string& name) const;
  [[nodiscard]] bool has_witness(const std::string& name) const;
  /// Returns the report of a boot, or nullptr.
  [[nodiscard]] const LockReport* find_report(const std::string& boot_id) const;
};
/// Reads the view with the reports of `host`, or of all hosts if `host` is empty.
[[nodiscard]] Result<LockView> read_lock_view(Etcd& etcd, const std::string& host);
/// Replaces the generation in etcd and in `view`, unless it is equal to `generation` already.
[[nodiscard]] Result<void> write_generation(Etcd& etcd, LockView& view,
                                            const LockGeneration& generation);
/// Adds those of `releases` that are missing to the list in etcd and in `view`.
[[nodiscard]] Result<void> publish_releases(Etcd& etcd, LockView& view,
                                            const ReleaseList& releases);

/// Commits `transaction` and returns its revision. The error code is EAGAIN if a guard has failed.
[[nodiscard]] Result<std::int64_t> commit_or_fail(Etcd& etcd, const Transaction& transaction);

/// Returns etcd's voting members, and then the machines that are registered as running etcd, with
/// the ID 0. After a restore, those include servers that the cluster does not list.
[[nodiscard]] std::vector<EtcdMember> etcd_machines(const LockView& view);
/// Returns whether the machine `name` changes clusters with `vxs pool confirm --restored` instead
/// of `vxs pool join`. One that is not among `machines` counts as such if all of them do.
[[nodiscard]] bool is_registered_by_hand(const std::vector<PoolMachine>& machines,
                                         const std::string& name);
/// Returns the advice, without a full stop, for bringing the machines `names` into this cluster.
[[nodiscard]] std::string rejoin_advice(const LockView& view, const std::set<std::string>& names);
/// Explains why `generation` grants no locks, with advice.
/// The kind is kIo, and the code is EBUSY while hosts are awaited.
[[nodiscard]] Error blocked_error(const LockGeneration& generation, const LockView& view);
/// Adds a hint to a kIo error that has none.
[[nodiscard]] Error with_outage_advice(Error error, bool uses_own_etcd);

/// The locks of the whole pool, for display and for health checks.
struct PoolLocks {
  LockTable table;
  std::vector<LockReport> reports;
  std::optional<std::string> blocked;  ///< why no new lock is granted, with advice
  std::set<std::string> awaited{};     ///< the hosts that have not reported since a restore
  bool is_restoring = false;           ///< see LockGeneration
  std::uint64_t cluster = 0;           ///< the ID of the etcd cluster
  std::vector<PoolMachine> machines{};
  /// The etcd machines that are not voting members, and for which a boot nevertheless waits.
  std::set<std::string> outside_etcd{};
};
[[nodiscard]] Result<PoolLocks> read_pool_locks(Etcd& etcd);

/// Repeats `attempt` for as long as it fails with kIo, and returns its last result. No attempt but
/// the first starts after `timeout`.
template <typename Attempt>
auto retry_for(std::chrono::milliseconds timeout, const Attempt& attempt) {
  constexpr std::chrono::milliseconds kMaxPause{250};
  const auto deadline = std::chrono::steady_clock::now() + timeout;
  for (std::chrono::milliseconds pause{1};; pause = std::min(pause * 2, kMaxPause)) {
    auto result = attempt();
    if (result || result.error().kind != Error::Kind::kIo) return result;
    if (std::chrono::steady_clock::now() + pause >= deadline) return result;
    std::this_thread::sleep_for(pause);
  }
}

}  // namespace vxs::replication
