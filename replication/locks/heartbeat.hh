// The heartbeat that shows that a machine may still be using its locks.
#pragma once

#include <chrono>
#include <cstdint>
#include <optional>
#include <string>

#include "replication/etcd/etcd.hh"

namespace vxs::replication {

inline constexpr std::chrono::milliseconds kLockHeartbeatInterval{2000};

/// A key that a machine rewrites for each heartbeat. Every boot has its own key, so that two
/// machines with the same name cannot hide each other.
struct LockReport {
  std::string host, boot_id;
  std::uint64_t sequence = 0;  ///< counts the host's successful syncs, across its boots
  std::chrono::milliseconds interval = kLockHeartbeatInterval;  ///< between its heartbeats
  std::int64_t time = 0;      ///< in Unix seconds by the host's clock; never affects a lock
  std::string error{};        ///< a problem with the host's locks, in printable ASCII
  std::int64_t revision = 0;  ///< of the key; 0 if it does not exist
  bool is_confirmed = false;  ///< the machine has confirmed this cluster; see confirmation.hh

  [[nodiscard]] std::string key() const;
  [[nodiscard]] std::string value() const;
};
/// Returns the request for the reports of `host`, or of all hosts if `host` is empty.
[[nodiscard]] ReadRequest lock_reports_request(const std::string& host);
/// Returns nullopt for a key of another kind. A malformed value still counts as a heartbeat.
[[nodiscard]] std::optional<LockReport> parse_lock_report(const KeyValue& entry);

/// Decides from repeated reads of a key's revision whether its writer has stopped. Start again with
/// a new object after any error from etcd, which may also have held up the writer.
class HeartbeatWatch {
 public:
  enum class Verdict : std::uint8_t { kUndecided, kAlive, kSilent };
  static constexpr int kMissedHeartbeats = 5;

  /// Returns kAlive if `revision` has advanced since the previous call. Each call counts for at
  /// most one `interval` of silence, because etcd may have been unavailable since the previous one.
  [[nodiscard]] Verdict observe(std::int64_t revision, std::chrono::milliseconds interval);

 private:
  std::optional<std::int64_t> revision_;
  std::chrono::steady_clock::time_point observed_at_;
  std::chrono::steady_clock::duration silence_{};
};

}  // namespace vxs::replication
