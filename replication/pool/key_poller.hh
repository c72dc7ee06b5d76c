// Polls a leader key that this process does not hold, and measures how long it stays unchanged.
#pragma once

#include <optional>

#include "replication/pool/replicator.hh"

namespace vxs::replication {

class KeyPoller {
 public:
  /// `replicator` must outlive this object.
  explicit KeyPoller(const ReplicatorOptions& replicator) : options_(&replicator) {}

  /// Returns the next read, or a Wait until it is due.
  [[nodiscard]] Action next(Time now) const;
  /// Processes the reply. Fails if the store has an unsupported format, or if it is a host's and
  /// `expects_agent` is false or vice versa.
  [[nodiscard]] Result<void> update(Time sent_at, Time now, const Page& page, bool expects_agent);
  /// Records that etcd did not reply, so that the holder may have been unable to send heartbeats.
  void record_failure() noexcept { has_failed_ = true; }

  [[nodiscard]] const StoreState& state() const noexcept { return state_; }
  /// Returns whether the key changed between the last two reads.
  [[nodiscard]] bool has_changed() const noexcept { return has_changed_; }
  /// Returns whether the key had not changed for `ttls` TTLs when it was last read.
  [[nodiscard]] bool has_expired(int ttls = 1) const { return unchanged_for_ >= ttls * ttl(); }
  /// Returns whether the key belongs to the same term as `own`.
  [[nodiscard]] bool is_term_of(const std::optional<LeaderKey>& own) const;
  /// Returns whether no other host can hold a lease or has priority. `is_own` is true if an earlier
  /// process on this host, which has exited, wrote the key.
  [[nodiscard]] bool may_take_over(bool is_own) const;

 private:
  [[nodiscard]] Time ttl() const;

  const ReplicatorOptions* options_;
  StoreState state_;
  std::optional<Time> unchanged_since_;  ///< unset before the first read
  Time unchanged_for_{}, next_poll_ = Time::min();
  bool has_changed_ = false, has_failed_ = false;
};

}  // namespace vxs::replication
