// Matches changes against the watches of all connections, and generates the watch events
// (conformance B9..B11, D1..D19).
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "daemon/server/common/observer.hh"
#include "daemon/server/connection/connection.hh"
#include "daemon/server/watches/event_plan.hh"
#include "daemon/server/watches/watch_index.hh"
#include "store/tree/tree.hh"
#include "transactions/fired.hh"

namespace vxs::daemon {

/// The watches are owned by Domains, and this class only holds pointers to them. A watch must be
/// removed here before Domains destroys it. Main thread only.
class Watches {
 public:
  /// `connections` holds the current connections by ID. `observer` is notified when a watch is
  /// added or removed. Both must outlive this object.
  Watches(const Connections& connections, Observer& observer)
      : connections_(connections), observer_(observer) {}

  /// Activates a watch and charges it to the connection's account. Does nothing if the connection
  /// does not exist.
  void add(const store::Watch& watch);
  /// Undoes add(). Does nothing if the watch was not added.
  void remove(const store::Watch& watch);

  [[nodiscard]] std::size_t size() const noexcept { return index_.size(); }
  /// Returns the number of permission checks so far (D8). Each fired path takes one check per
  /// connection and watched path, regardless of how many watches the connection has on that path.
  [[nodiscard]] std::uint64_t permission_checks() const noexcept { return permission_checks_; }

  /// Called for each event to queue. Connections are visited in order of creation, and each
  /// connection's watches in order of registration (D10). `path` is in the form that the watcher
  /// sees (D3).
  using Emit =
      std::function<void(Connection& watcher, const store::Watch& watch, std::string_view path)>;

  /// Emits the events for the paths that one commit fired, in order. `before` and `after` are the
  /// trees before and after the commit.
  void fire(std::span<const transactions::FiredPath> fired, const store::Tree& before,
            const store::Tree& after, const Emit& emit);
  /// Like fire(), but coalesces the events of the watchers that do not fit into `budget`, and
  /// returns those watchers. See event_plan.hh.
  std::vector<EventPlan::Coalesced> fire_within(EventBudget budget,
                                                std::span<const transactions::FiredPath> fired,
                                                const store::Tree& before, const store::Tree& after,
                                                const Emit& emit);

  /// Emits "@name", or "@name/<domid>" if `domid` is given (D18), to the watchers that may read the
  /// special node (D19).
  void fire_special(std::string_view name, std::optional<DomId> domid, const store::Tree& tree,
                    const Emit& emit);

  using Visit = std::function<void(const store::Watch& watch, bool is_below)>;
  /// Visits the watches that a change to `path` triggers. Then visits the watches below `path`,
  /// which only trigger if `path` is removed.
  void visit(std::string_view path, const Visit& visit) const;

  /// Returns `path` as it appears in events for `watch`, which may be a relative path (D3).
  [[nodiscard]] static std::string_view visible_path(const store::Watch& watch,
                                                     std::string_view path);

 private:
  /// Lookup caches shared by all paths of one commit, so that lookups need not start at the root.
  struct CommitContext;
  void fire_node(const transactions::FiredPath& fired, CommitContext& commit, const Emit& emit);
  void fire_below(const transactions::FiredPath& fired, CommitContext& commit, const Emit& emit);

  /// A watcher receives an event if any of these permission lists gives it read access (D8). Lists
  /// that do not apply are nullptr.
  struct WatchAcl {
    const store::PermSet* current = nullptr;
    const store::PermSet* before = nullptr;
    const store::PermSet* parent = nullptr;
    [[nodiscard]] bool allows_read(const transactions::Caller& caller) const noexcept;
  };
  /// Adds `watch` to matches_ and returns true if its connection may receive the event. `get_acl`
  /// is only called if the connection is unprivileged.
  template <class GetAcl>
  bool collect(const store::Watch* watch, const GetAcl& get_acl);
  /// Emits an event for each watch in matches_, in the required order (D10), and clears matches_.
  void emit_matches(std::string_view path, const Emit& emit);

  struct Match {
    Connection* watcher;
    const store::Watch* watch;
  };

  const Connections& connections_;
  Observer& observer_;
  WatchIndex index_;
  std::uint64_t permission_checks_ = 0;
  std::vector<Match> matches_;
  ConnectionId last_checked_ = 0;          ///< the connection that collect() checked last, or 0
  Connection* allowed_watcher_ = nullptr;  ///< that connection, or nullptr if it failed the check
};

}  // namespace vxs::daemon
