// Publishes a host's heartbeat and its VM list. There is no failover: the
// leader key only keeps out a second replicator with the same name.
#pragma once

#include <variant>

#include "replication/pool/key_poller.hh"
#include "replication/pool/replicator.hh"

namespace vxs::replication {

class Agent final : public Replicator {
 public:
  explicit Agent(ReplicatorOptions replicator);

  /// Queues changes to other keys of this host, such as its VM list, for the next transaction.
  /// REQUIRES: is_active() && !has_queued_changes()
  void queue_changes(Batch changes);
  /// Returns whether the changes passed to queue_changes() are still uncommitted.
  [[nodiscard]] bool has_queued_changes() const noexcept;
  /// Uploads the remaining changes, releases the leader key and exits.
  void resign() noexcept { is_exiting_ = true; }

  [[nodiscard]] bool is_active() const noexcept override {
    return std::holds_alternative<Publishing>(phase_);
  }

 private:
  /// Writing the key for a new term.
  struct Acquiring {};
  struct Publishing {
    Batch queued{};
    bool is_sending_queued = false;
  };

  [[nodiscard]] Action step(Time now) override;
  void on_read(Time sent_at, Time now, const Result<Page>& page) override;
  void on_committed(const Committed& committed) override;
  void on_guard_failed(const std::string& reason) override;

  void try_to_acquire(const KeyPoller& poller);

  std::variant<KeyPoller, Acquiring, Publishing> phase_;
  bool is_exiting_ = false;
};

}  // namespace vxs::replication
