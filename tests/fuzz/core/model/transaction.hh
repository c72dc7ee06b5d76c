// The merge rule and the quotas of one open transaction (docs/explanation/transactions.md).
//
// The daemon may move a transaction to a newer version of the tree without telling its client. The
// model does not ask the daemon which one: once that is allowed, it searches all versions for one
// that explains a reply.
#pragma once

#include <functional>
#include <memory>
#include <set>
#include <span>

#include "tests/fuzz/core/model/world.hh"

namespace vxs::fuzz {

class Transaction {
 public:
  /// `world` must outlive this object. `domid` is 0 for a privileged client.
  Transaction(const World& world, DomId domid);

  void check_request(const Operation& operation, const Reply& reply);
  /// Checks a commit that changed the head, and returns what it must have done.
  [[nodiscard]] Commit check_commit() const;
  /// Checks the reply to a commit that did not change the head.
  void check_no_commit(const Reply& reply) const;

  void pass_time(std::int64_t us);
  void on_restart() { may_rebase_ = has_restarted_ = true; }
  /// Call this when a stub domain's target has changed.
  void on_rights_changed();
  /// A lower bound on the memory that the daemon needs for the transaction.
  [[nodiscard]] std::int64_t bytes() const { return bytes_; }

  /// The type and the path of each request.
  [[nodiscard]] std::vector<std::string> requests() const;
  /// Whether the client had no other transaction at the start, and three had just failed.
  bool is_guarded = false;

  [[nodiscard]] std::span<const Commit> concurrent_commits() const {
    return std::span(world_->commits).subspan(start_commits_);
  }

 private:
  struct Entry {
    Operation operation;
    Reply reply;  ///< if it was refused, the reply that it would have had
    bool is_refused = false;
  };
  /// The result of repeating the log on one version of the tree.
  struct Replay {
    Tree tree;
    std::int64_t base_nodes = 0;  ///< how many nodes the client owned in that version
    std::vector<Operation> writes{};
    bool differs = false;          ///< in a reply that the client has received
    bool refusal_differs = false;  ///< in the reply that a refused request would have had
    bool has_large_node = false;
  };

  [[nodiscard]] Replay replay(const Tree& base) const;
  /// Returns whether `holds` for the replay on any version that can have been the base.
  [[nodiscard]] bool on_any_base(const std::function<bool(Replay&)>& holds) const;
  /// The number of nodes that the client would own after committing `state`.
  [[nodiscard]] std::int64_t owned_nodes(const Replay& state) const;
  [[nodiscard]] bool exceeds_node_count(const Replay& state) const;
  /// Counts a request towards `transaction-nodes` and `transaction-requests`, and returns whether
  /// one of them can explain a refusal.
  bool count_request(const Operation& operation, bool is_refused);
  /// Returns whether a replay on another version can exceed a quota.
  [[nodiscard]] bool may_outgrow_quotas() const;
  [[nodiscard]] bool gives_node_to_dead_domain() const;
  /// Returns whether one of `writes` gives a domain a name that another has been given meanwhile.
  [[nodiscard]] bool duplicates_name(const std::vector<Operation>& writes) const;
  /// Like duplicates_name(), but also if the other domain had the name before.
  [[nodiscard]] bool shares_name(const std::vector<Operation>& writes) const;

  const World* world_;
  DomId domid_;
  std::shared_ptr<const Tree> start_;
  std::size_t start_commits_;  ///< the size of World::commits at the start
  std::vector<Entry> log_;
  Replay state_;                    ///< the latest replay that explained a reply
  std::set<std::string> accessed_;  ///< by the requests that were not refused
  std::set<std::string> refused_;   ///< the other nodes, which the daemon may have counted too
  std::size_t refusals_ = 0;
  std::vector<std::string> access_order_;
  std::int64_t base_age_us_;
  std::int64_t bytes_ = 0;
  std::int64_t size_ = 0;       ///< an upper bound on the size of the log in the daemon
  std::uint32_t memory_quota_;  ///< at the start
  bool may_rebase_;
  bool has_restarted_ = false;
  bool have_rights_changed_ = false;
  bool may_be_poisoned_ = false;  ///< by exceeding `transaction-nodes`
  bool is_poisoned_ = false;      ///< because nothing else explains a refusal
};

}  // namespace vxs::fuzz
