// Releases the locks of a host at an administrator's request.
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <set>
#include <string>
#include <vector>

#include "replication/locks/host_locks.hh"
#include "store/base/result.hh"

namespace vxs::replication {

struct ReleaseRequest {
  std::string host;
  /// Empty to declare the host dead, and to release all disks except those of its saved VMs. A
  /// release that ends a generation's wait includes those, because the table may be out of date.
  std::string disk{};
  /// Makes sure that the host is powered off. Empty if the administrator has already done so.
  std::function<Result<void>()> fence{};
  /// Optionally returns the latest revision at which the host's other services wrote to etcd.
  std::function<Result<std::int64_t>()> other_heartbeats{};
  /// Optional. Fails if the host, which must be dead and will not be fenced, shows a sign of life.
  std::function<Result<void>()> check_is_off{};
  /// Optional. Called for each released holder, so also if the release of another disk fails.
  std::function<void(const std::string& disk, const Holder& holder)> on_released{};
  /// Optional. Called for each saved holder that a successful release leaves.
  std::function<void(const std::string& disk, const Holder& holder)> on_kept{};
  std::chrono::milliseconds timeout{15'000};  ///< for each operation in etcd
};

/// Confirms that the hosts send no heartbeats, fences them, and releases the locks that they held
/// before the call. Returns those for which a blocked generation has waited. Such a generation's
/// missing machines must be released together and without `fence`: one that is running, or has only
/// been reset, could confirm an obsolete cluster for the others.
///
/// A live host's lock on one disk can be released in two cases: the VM is saved; or the lock is
/// from a boot that sends no heartbeats, and `fence` is empty. Neither case fences the host.
///
/// Errors: kNotFound if there is nothing to release; kRejected if the host is alive; that of
/// `fence`.
/// REQUIRES: `requests` is not empty.
[[nodiscard]] Result<std::set<std::string>> release_hosts(
    Etcd& etcd, const Machine& caller, const std::vector<ReleaseRequest>& requests);

}  // namespace vxs::replication
