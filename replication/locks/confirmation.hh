// The rule that keeps a pool from working in two etcd clusters, for the locks and the HA store:
// a machine uses only the cluster that it joined, and only once that is confirmed for this boot.
// docs/explanation/pool-restore.md explains it, and tests/system/model checks it.
//
//   STATE_DIR/cluster        the ID of the cluster that the machine has joined
//   RUN_DIR/confirmation     that cluster's confirmation for one boot
//
// Several processes may call these functions at once. While the rule forbids work, the error is kIo
// with EBUSY, and includes advice. An error in these files is kDamaged.
#pragma once

#include <cstdint>

#include "replication/locks/local_locks.hh"
#include "replication/locks/lock_store.hh"

namespace vxs::replication {

/// Returns whether `cluster` is already confirmed. Reads only the run directory.
[[nodiscard]] bool is_confirmed(const Machine& machine, std::uint64_t cluster);

/// Makes one attempt to confirm `cluster`, which has just replied through `etcd`. Another machine's
/// heartbeat counts only if it follows the first attempt of this boot.
[[nodiscard]] Result<void> check_confirmed(Etcd& etcd, const Machine& machine,
                                           std::uint64_t cluster);

/// Makes `cluster` the only one that the machine uses. This does not confirm it.
[[nodiscard]] Result<void> join_cluster(const Machine& machine, std::uint64_t cluster);

/// Makes the restored cluster at `etcd` wait for all machines, and then joins and confirms it.
[[nodiscard]] Result<void> adopt_restored_cluster(Etcd& etcd, const Machine& machine);

/// Confirms the cluster that the machine has joined, on the administrator's word. Fails with
/// kRejected if another cluster replies, at `etcd` or on one of the etcd machines.
[[nodiscard]] Result<void> confirm_by_hand(Etcd& etcd, const Machine& machine);

/// Calls adopt_restored_cluster() for a host that was registered by hand. Fails with kRejected for
/// any other machine, for the cluster that it has joined or an older one, and while an etcd machine
/// replies from another cluster.
[[nodiscard]] Result<void> adopt_by_hand(Etcd& etcd, const Machine& machine);

/// Fails while a restored pool waits for some of its machines.
[[nodiscard]] Result<void> check_restore_is_complete(const LockView& view);

/// The HA store's connection. Its reads and commits fail unless the rule permits work, and the
/// cluster that has replied is still the confirmed one.
class ConfirmedEtcd final : public Etcd {
 public:
  /// `etcd` must outlive this object.
  ConfirmedEtcd(Etcd& etcd, Machine machine) : etcd_(etcd), machine_(std::move(machine)) {}

  Result<Page> read(const ReadRequest& query) override;
  CommitResult commit(const Transaction& transaction) override;
  Result<EtcdMembership> membership() override { return etcd_.membership(); }
  Result<EtcdHealth> health() override { return etcd_.health(); }

 private:
  Result<void> check_request();
  Result<void> check_reply(std::uint64_t cluster);

  Etcd& etcd_;
  const Machine machine_;
  std::uint64_t cluster_ = 0;  ///< in which work is permitted, or 0
};

}  // namespace vxs::replication
