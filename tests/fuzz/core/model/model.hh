// A naive Xenstore that judges everything the daemon does, and aborts if it violates an invariant.
//
// The daemon chooses the order of the requests, and the moment at which it notices that a domain
// has started or ended. The model learns both from the daemon's replies and journal records. It
// computes the effect of each request from the request alone, and keeps its state across crashes.
#pragma once

#include "store/state/record.hh"
#include "tests/fuzz/core/model/request.hh"
#include "tests/fuzz/core/model/transaction.hh"

namespace vxs::fuzz {

struct Session {
  /// The latest request that the daemon has read.
  struct Exchange {
    Request request;
    std::uint64_t ordinal = 0;
    std::optional<Reply> reply{};
    bool has_record = false;    ///< its effect is in the journal
    bool was_rejected = false;  ///< the journal has rejected a record while it was running
    /// The state to return to if a crash makes the daemon execute the request again.
    std::optional<std::map<TxId, Transaction>> undo{};
  };

  [[nodiscard]] bool may_repeat_request() const { return latest && latest->undo; }

  Sender sender;
  Watcher watcher{};
  std::map<TxId, Transaction> transactions{};
  std::optional<Exchange> latest{};
  /// The requests of the transactions that have failed in a row, since time last passed.
  std::vector<std::vector<std::string>> conflicts{};
  std::int64_t stalled_us = 0;  ///< since the daemon last wrote to the ring
  // Since the client last read everything:
  std::size_t reply_bytes = 0;
  std::size_t highest_memory_quota = UINT32_MAX;
};

class Model {
 public:
  /// `conditions` must outlive this object.
  explicit Model(const Conditions& conditions) : world_(conditions) {}

  [[nodiscard]] const World& world() const { return world_; }
  [[nodiscard]] const std::map<ConnectionId, Session>& sessions() const { return sessions_; }

  // --- what the daemon does ----------------------------------------------------
  /// `ordinal` counts the connection's requests. It repeats if a crash interrupted the request.
  void on_request(ConnectionId id, std::uint64_t ordinal, Request request);
  void on_reply(ConnectionId id, const Reply& reply) { complete(id, reply, false); }
  void on_record(const store::Record& record);
  void on_rejected_record();
  /// The daemon has been told that domains changed, and has asked Xen for their state.
  void on_domain_scan();
  /// The daemon has finished a loop iteration, so a crash no longer repeats its events.
  void on_events_saved();
  void on_restart();
  void on_ring_written(ConnectionId id) { sessions_.at(id).stalled_us = 0; }
  void on_started();
  /// The next daemon starts with only the tree. It may adopt the domains that are still running.
  void on_journal_lost();
  /// The daemon has discarded these, with a reason that Host has checked.
  void on_session_lost(ConnectionId id) { sessions_.at(id).latest.reset(); }
  void on_transactions_lost(ConnectionId id) { sessions_.at(id).transactions.clear(); }

  // --- what clients do ---------------------------------------------------------
  void on_connect(ConnectionId socket) { sessions_[socket].sender = {.domid = 0, .features = 14}; }
  void on_disconnect(ConnectionId socket) { sessions_.erase(socket); }
  void on_event(ConnectionId id, const std::string& path, const std::string& token);
  void on_everything_read(ConnectionId id);
  void on_time_passed(std::int64_t us);

 private:
  // Requests from any client (model.cc).
  /// Checks the outcome of the latest request, and applies its effect.
  void complete(ConnectionId id, const Reply& reply, bool has_record);
  /// These apply a request and return the correct reply. If several are correct, that is `actual`.
  Reply execute(Session& session, const Reply& actual);
  Reply execute_operation(Session& session, const Reply& actual);
  Reply execute_watch(Session& session, const Reply& actual);
  Reply start_transaction(Session& session, const Reply& actual);
  Reply end_transaction(Session& session, const Reply& actual);
  /// Checks that guests do not starve a privileged client, whose `failed` transaction conflicted.
  void check_starvation(Session& session, const Transaction& failed);
  void commit(Commit commit, bool is_transaction, bool is_by_guest);
  void fire(const std::vector<Trigger>& triggers, bool is_required = true);
  /// Call this after a guest has increased the memory that is charged to `domid`.
  void check_memory(DomId domid) const;
  /// Returns a lower bound on the part of the `memory` quota that is left for unread events.
  [[nodiscard]] std::int64_t spare_memory(const Session& session) const;
  /// Returns whether the daemon may refuse to charge `bytes` more to the session.
  [[nodiscard]] bool may_refuse_memory(const Session& session, std::size_t bytes) const;
  /// Returns whether a guest's write may take the owner of the node over its `memory` quota.
  [[nodiscard]] bool may_refuse_write(const Caller& caller, const Operation& operation) const;
  /// Returns the backlog up to which the session must receive every event.
  [[nodiscard]] std::int64_t room_for_events(const Session& session) const;
  /// Checks that the generation in a reply to DIRECTORY_PART identifies the list of children.
  void check_generation(const std::string& path, const std::string& generation);

  // The domains' life cycle, and the privileged requests that drive it (model_domains.cc).
  Reply execute_privileged(const Request& request, const Reply& actual);
  Reply execute_domain_request(DomId domid, const Request& request, const Reply& actual);
  Reply execute_quota_request(const Request& request);
  void on_state_change(const store::StateRecord& record);
  void on_discovery(const store::DomainDiscovered& discovery);
  void on_introduction(const store::DomainIntroduced& introduction);
  void on_clean_up(const store::CommitRecord& record);
  void on_removal(DomId domid);
  void set_target(DomId stub, DomId target);
  void on_quotas_changed();
  void fire_special(const std::string& name, DomId domid, bool is_shutdown = false);

  World world_;
  config::QuotaSettings configured_quotas_;
  std::map<ConnectionId, Session> sessions_;
  std::vector<Trigger> unsaved_triggers_;
  /// The children that each path had in each generation that a client has seen.
  std::map<std::pair<std::string, std::string>, std::vector<std::string>> listings_;
  /// The commits of each domain that made dom0's transactions fail, since time last passed.
  std::map<Incarnation, std::set<std::size_t>> conflicts_caused_;
  std::set<std::pair<DomId, Incarnation>> incarnations_;  ///< all that the daemon has assigned
};

}  // namespace vxs::fuzz
