// Watches of all connections and the events they get (conformance B9..B11, D1..D19).
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "daemon/server/connection.hh"
#include "daemon/server/observer.hh"
#include "daemon/server/watch_index.hh"
#include "store/tree.hh"
#include "transactions/fired.hh"

namespace vxs::daemon {

/// One thread. Finds the watches that a change concerns. They lie in the state (Domains), and this
/// holds pointers to them: a watch is removed here before it goes there.
class Watches {
 public:
  using Connections = std::map<ConnectionId, std::unique_ptr<Connection>>;

  /// `connections`: those that are there, by number. `observer` is told of each watch that comes or
  /// goes. Both outlive this object.
  Watches(const Connections& connections, Observer& observer)
      : connections_(connections), observer_(observer) {}

  /// From now on its connection hears of changes, and its account pays. Nothing, if the connection
  /// is not there.
  void add(const store::Watch& watch);
  /// The end of that. Nothing, if the watch was not added.
  void remove(const store::Watch& watch);

  [[nodiscard]] std::size_t size() const noexcept { return index_.size(); }
  [[nodiscard]] std::size_t bytes() const noexcept { return index_.bytes(); }
  /// How often permission was asked (D8): for each fired path once per connection and path that it
  /// watches, with however many watches.
  [[nodiscard]] std::uint64_t questions() const noexcept { return questions_; }

  /// Called with each event to queue, connections in order of creation, each connection's watches
  /// in order of registration (D10). `path` is as the watcher sees it (D3).
  using Emit =
      std::function<void(Connection& watcher, const store::Watch& watch, std::string_view path)>;

  /// Reports what one commit fired, in turn. `before` and `after` are the tree around it. After
  /// `most` events it ends at the next path; returns how many of `fired` were reported. So a
  /// transaction whose events take long is reported in portions. An event can come twice then,
  /// where removed nodes lie within each other (D14).
  std::size_t fire(std::span<const transactions::Fired> fired, const store::Tree& before,
                   const store::Tree& after, const Emit& emit, std::size_t most = ~std::size_t{0});

  /// Reports "@name", or with `domid` "@name/<domid>" (D18), to the watchers that may read the
  /// special node or "/" (D19).
  void fire_special(std::string_view name, std::optional<DomId> domid, const store::Tree& tree,
                    const Emit& emit);

  using Visit = std::function<void(const store::Watch& watch, bool is_below)>;
  /// Visits the watches that a change at `path` concerns, and then those on paths below it, which
  /// hear only if `path` is removed.
  void visit(std::string_view path, const Visit& visit) const;

  /// The path a watcher is told for `path` (D3).
  [[nodiscard]] static std::string_view visible_path(const store::Watch& watch,
                                                     std::string_view path);

 private:
  /// Lookups that the paths of one commit share, so that not each of them starts at the root.
  struct Commit;
  void fire_node(const transactions::Fired& fired, Commit& commit, const Emit& emit);
  void fire_below(const transactions::Fired& fired, Commit& commit, const Emit& emit);

  /// D8: a watcher hears of a change if any of these lists lets it read. nullptr: no such list.
  struct Audience {
    const store::PermSet* now = nullptr;
    const store::PermSet* before = nullptr;
    const store::PermSet* parent = nullptr;
    [[nodiscard]] bool includes(const transactions::Caller& caller) const noexcept;
  };
  /// Keeps a watch for tell() if its connection may hear, and answers so. `audience()` is called if
  /// that is a guest.
  template <class FindAudience>
  bool collect(const store::Watch* watch, const FindAudience& audience);
  /// Tells those that were kept, in order (D10), and forgets them.
  void tell(std::string_view path, const Emit& emit);

  struct Match {
    Connection* watcher;
    const store::Watch* watch;
  };

  const Connections& connections_;
  Observer& observer_;
  WatchIndex index_;
  std::uint64_t questions_ = 0;
  std::vector<Match> matches_;
  std::size_t told_ = 0;          ///< events since fire() began, and what finding them took
  ConnectionId asked_ = 0;        ///< the connection that collect() checked last; 0: none
  Connection* hearer_ = nullptr;  ///< the same, if it may hear
};

}  // namespace vxs::daemon
