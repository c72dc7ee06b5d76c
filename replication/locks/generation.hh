// Detects that etcd may have lost locks, because it was restored from a backup or forced into a new
// cluster. Each such event starts a generation, in which no lock is granted until every host has
// reported its locks or has been declared dead. These functions do no I/O.
#pragma once

#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <string_view>

namespace vxs::replication {

/// The identity of an etcd cluster.
struct ClusterIdentity {
  std::uint64_t id = 0;
  std::set<std::string> voters{};  ///< the IDs of the members, except learners
  friend bool operator==(const ClusterIdentity&, const ClusterIdentity&) = default;
};

/// A period in which etcd has lost no lock. The current generation is a key in etcd.
struct LockGeneration {
  static constexpr const char* kRestored = "etcd was restored from a backup";

  std::uint64_t number = 0;  ///< 0 if etcd has no valid generation
  std::string id{};          ///< random, because a restore can cause a number to be used twice
  ClusterIdentity cluster{};
  /// Machines that are awaited although they are not members: hosts whose membership the restore
  /// has lost, and witnesses that have yet to join.
  std::set<std::string> lost_hosts{};
  std::set<std::string> reported{};  ///< includes the hosts that have been declared dead
  std::string blocked_by{};  ///< the event that started the generation; empty once it is open

  [[nodiscard]] bool is_open() const noexcept { return number != 0 && blocked_by.empty(); }
  /// Returns whether it is blocked by a definite restore, which also stops the HA store.
  [[nodiscard]] bool is_restoring() const noexcept { return blocked_by == kRestored; }
  /// Returns the hosts that have yet to report, given the members of the pool.
  [[nodiscard]] std::set<std::string> awaited(std::set<std::string> members) const;
  /// Records the report or the death of `host`, and opens the generation if no host is awaited.
  void account_for(const std::string& host, const std::set<std::string>& members);
  friend bool operator==(const LockGeneration&, const LockGeneration&) = default;
};
[[nodiscard]] std::string format_generation(const LockGeneration& generation);
[[nodiscard]] std::optional<LockGeneration> parse_generation(std::string_view value);

/// The state of etcd as one host has observed it. Each host keeps its latest observation on disk.
struct Observation {
  std::uint64_t generation_number = 0;  ///< 0 if there is no observation
  std::string generation_id{};
  ClusterIdentity cluster{};
  std::int64_t revision = 0;
  /// The host's LockReport::sequence. After a restore, the writes of other clients soon make up for
  /// the lost revisions, but they cannot advance this number.
  std::uint64_t sequence = 0;
  std::set<std::string> members{};  ///< of the pool

  /// Returns whether etcd has lost a write that it had at the time of `earlier`.
  [[nodiscard]] bool is_behind(const Observation& earlier) const noexcept {
    return revision < earlier.revision || sequence < earlier.sequence;
  }
  friend bool operator==(const Observation&, const Observation&) = default;
};
[[nodiscard]] std::string format_observation(const Observation& observation);
[[nodiscard]] std::optional<Observation> parse_observation(std::string_view line);

/// Returns whether the host was removed after `last`, and added again at the revision `added_at`.
/// The removal has deleted its heartbeats, so `last` is then no evidence of a restore.
[[nodiscard]] bool has_rejoined(const LockGeneration& stored, const Observation& current,
                                const Observation& last, std::int64_t added_at);

/// Returns the generation that etcd should have instead of `stored`: a new, blocked one if locks
/// may have been lost, and otherwise the same one with the current cluster.
/// REQUIRES: `last` was loaded before `stored` and `current` were read.
[[nodiscard]] LockGeneration check_generation(const LockGeneration& stored,
                                              const Observation& current, const Observation& last);

/// Returns the advice, without a full stop, for ending the wait for the `awaited` machines.
[[nodiscard]] std::string release_advice(const std::set<std::string>& awaited);

}  // namespace vxs::replication
