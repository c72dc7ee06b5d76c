// The result of the pool's checks (replication/health). The replicator passes it to `vxs status`
// and `vxs metrics` in a file, so that they need neither gRPC nor a quorum.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "daemon/client/problem_kinds.hh"
#include "daemon/client/status.hh"

namespace vxs::client {

struct PoolProblem {
  ProblemKind kind;
  std::string message, advice;  ///< sentences in printable ASCII
};

struct PoolStatus {
  std::vector<PoolProblem> problems;
  bool is_witness = false;  ///< This machine runs no VMs, and so needs no Xenstore.
  // for_each_field() describes these figures. Each is nullopt if it is unknown.
  std::optional<Count> hosts, hosts_up, disk_locks, certificate_expiry;
  std::optional<Count> etcd_members, etcd_members_up, etcd_database_bytes, etcd_quota_bytes;

  /// Appends a problem. The texts may contain any bytes; they are escaped and limited in length.
  void add(KnownProblem problem, std::string_view message, std::string_view advice);
  /// Appends the problem "Cannot check SUBJECT: CAUSE."
  void add_failed_check(std::string_view subject, std::string_view cause, std::string_view advice);
  /// Returns a line such as "3 of 3 hosts up, 2 of 3 etcd members up, 1 disk lock".
  [[nodiscard]] std::string summary() const;

  /// Calls `visit(field, member)` for each figure of `self`, which may be const.
  static void for_each_field(auto& self, const auto& visit) {
    const auto gauge = [&visit](auto& member, const char* name, const char* help) {
      visit(Field{name, Field::kOptional, Field::gauge(name), help}, member);
    };
    gauge(self.hosts, "pool_hosts", "Members of the pool.");
    gauge(self.hosts_up, "pool_hosts_up", "Members that are sending heartbeats.");
    gauge(self.disk_locks, "pool_disk_locks", "Locked disks in the pool.");
    gauge(self.certificate_expiry, "pool_certificate_expiry_timestamp_seconds",
          "Unix time at which the first of the pool's certificates expires.");
    gauge(self.etcd_members, "etcd_members", "Voting members of etcd.");
    gauge(self.etcd_members_up, "etcd_members_up", "Voting members of etcd that are working.");
    gauge(self.etcd_database_bytes, "etcd_database_bytes",
          "Database size of the etcd member with the least free space.");
    gauge(self.etcd_quota_bytes, "etcd_quota_bytes",
          "Size at which the etcd member with the least free space rejects all writes.");
  }
};

/// Returns the path of the file on the host whose own Xenstore daemon listens on `socket`.
[[nodiscard]] std::string pool_status_path(const std::string& socket);
/// Returns the contents of that file.
[[nodiscard]] std::string to_text(const PoolStatus& status);
/// Reads the file. If it is missing, stale or invalid, the result has a problem that reports this.
/// Returns nullopt only if it is missing and `is_expected` is false.
[[nodiscard]] std::optional<PoolStatus> read_pool_status(const std::string& socket,
                                                         bool is_expected);

}  // namespace vxs::client
