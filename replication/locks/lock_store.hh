// Reads and updates the disk locks in the HA store. Unlike libxenstore, these functions never block
// beyond a deadline, even if the store hangs.
#pragma once

#include <chrono>
#include <functional>
#include <map>
#include <optional>
#include <string>

#include "replication/locks/disk_lock.hh"
#include "store/base/result.hh"

namespace vxs::replication {

/// Has one child per locked disk, which is named after the disk's identity.
inline constexpr const char* kLockDirectory = "/disk-locks";

/// The holders of each disk, by identity; nullopt if the value is malformed.
using LockTable = std::map<std::string, std::optional<Holders>>;

/// Each operation uses its own connection, and is retried after any error until the deadline. It
/// then fails with kIo. Thread-safe.
class LockStore {
 public:
  using Deadline = std::chrono::steady_clock::time_point;

  LockStore(std::string socket, Deadline deadline)
      : socket_(std::move(socket)), deadline_(deadline) {}

  /// Returns the locks of which `host` is a holder, and possibly others, or all locks if `host` is
  /// empty. Each lock costs one round trip.
  [[nodiscard]] Result<LockTable> list(const std::string& host = {}) const;

  /// Reads the holders of `disk`, passes them to `change` and writes the result, in one
  /// transaction. `change` must be idempotent: it is called for every attempt, and an attempt that
  /// failed may still have been applied. An error from `change` is returned without a retry.
  ///
  /// Errors: kDamaged if the lock is malformed. After kIo, the outcome is unknown.
  [[nodiscard]] Result<void> update(const std::string& disk,
                                    const std::function<Result<void>(Holders&)>& change) const;

 private:
  std::string socket_;
  Deadline deadline_;
};

}  // namespace vxs::replication
