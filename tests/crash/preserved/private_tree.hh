// Workload on a subtree that only one client modifies. The correct reply to each request is
// therefore known when it is queued, even with other requests in flight. The subtree also holds the
// client's heartbeat node, which other clients watch.
#pragma once

#include <deque>
#include <optional>
#include <random>
#include <string>
#include <vector>

#include "tests/crash/model.hh"
#include "tests/crash/preserved/request_tracker.hh"
#include "tests/crash/preserved/shared_state.hh"

namespace vxs::test::preserved {

class PrivateTree {
 public:
  // The caller must already have created the root (an empty node with `perms`) and its heartbeat
  // node with the value "0".
  PrivateTree(std::size_t client, const std::string& perms, SharedState& shared,
              std::uint64_t seed);

  [[nodiscard]] const std::string& root() const { return expected_.root(); }
  // False while a TRANSACTION_END is in flight, because the contents depend on its outcome.
  [[nodiscard]] bool is_predictable() const { return tx_state_ != TxState::kEnding; }

  // Queue a random request outside any transaction. queue_change() requires that no transaction is
  // open.
  void queue_change(RequestTracker& tracker);
  void queue_read(RequestTracker& tracker);
  // Queues a READ of a large node, or a WRITE that creates or occasionally replaces it.
  void queue_large_read(RequestTracker& tracker);
  // Increments the heartbeat. Returns false, and does nothing, if a transaction is open or a
  // watcher has not observed the previous value.
  bool advance_heartbeat(RequestTracker& tracker);

  // At most one transaction is open on the subtree at a time.
  [[nodiscard]] bool in_transaction() const { return tx_state_ != TxState::kNone; }
  [[nodiscard]] bool is_transaction_ready() const { return tx_state_ == TxState::kOpen; }
  void begin_transaction(RequestTracker& tracker);
  void queue_transaction_operation(RequestTracker& tracker);
  void end_transaction(RequestTracker& tracker, bool commit);

  // Number of modifications and TRANSACTION_END requests that are waiting for a reply.
  [[nodiscard]] std::size_t pending_change_count() const { return pending_.size(); }

  // Discards the open transaction. If changes were in flight, their outcome is unknown and the
  // caller must call resync().
  void on_disconnected();
  [[nodiscard]] bool is_in_sync() const { return pending_.empty(); }
  // Called when the guest's domain is destroyed. Only the root and the heartbeat node remain.
  void on_domain_destroyed();
  // Resets the model for a new domain. The subtree holds only the root and the heartbeat node,
  // whose value is taken from the shared state.
  void on_domain_created(std::uint32_t domid);
  // Adopts `dump` if it matches the acknowledged state plus some prefix of the unanswered changes.
  // Returns an error message, or "" on success.
  std::string resync(const StoreDump& dump, Time now);
  // Returns "" if `dump` exactly matches the acknowledged state, otherwise the difference. No
  // changes may be in flight.
  [[nodiscard]] std::string compare(const StoreDump& dump) const {
    return acknowledged_.compare(dump);
  }
  // Records the generations in `dump`, which must have passed compare().
  void adopt_generations(const StoreDump& dump);

  struct Counts {
    std::uint64_t changes = 0;              // Acknowledged modifications.
    std::uint64_t commits = 0;              // Acknowledged commits.
    std::uint64_t commits_across_kill = 0;  // Commits whose transaction spanned a kill.
    std::uint64_t doomed = 0;               // Commits rejected with EAGAIN after a kill.
  };
  [[nodiscard]] const Counts& counts() const { return counts_; }

 private:
  enum class TxState : std::uint8_t { kNone, kStarting, kOpen, kEnding };

  ModelRequest random_change(const Model& model);
  std::string random_path(const Model& model);
  std::string make_value(std::size_t length);
  void submit(RequestTracker& tracker, ModelRequest request);
  void queue_model_read(RequestTracker& tracker, const Model& model, std::uint32_t tx_id);
  std::string on_transaction_end(const support::Frame& reply, bool commit, bool updates_heartbeat);
  std::uint64_t random_below(std::uint64_t n) { return random_() % n; }

  std::size_t client_;
  std::string root_perms_;
  std::uint32_t domid_ = 0;  // 0 for a socket client.
  SharedState& shared_;
  std::mt19937_64 random_;
  Model expected_;      // Includes all queued requests.
  Model acknowledged_;  // Includes only acknowledged requests.
  std::deque<std::vector<ModelRequest>> pending_;
  std::uint64_t serial_ = 0;
  Counts counts_;

  TxState tx_state_ = TxState::kNone;
  std::uint32_t tx_id_ = 0;
  std::uint64_t kills_at_start_ = 0;
  std::optional<Model> tx_model_;
  std::vector<ModelRequest> operations_;
};

}  // namespace vxs::test::preserved
