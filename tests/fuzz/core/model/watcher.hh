// The watches of one connection, with the events that it may receive and those that it must
// (conformance D1..D18).
#pragma once

#include <optional>

#include "tests/fuzz/core/model/world.hh"

namespace vxs::fuzz {

/// Something that fires watches: a changed node, or a path such as "@releaseDomain/3".
struct Trigger {
  std::string path;
  std::vector<Perms> audience;  ///< a watcher must be allowed to read one of these
  bool is_exact = false;        ///< removed with an ancestor, so only watches on `path` fire
  bool is_by_guest = false;
};

/// Applies `commit` to `tree`, and returns what it fires.
[[nodiscard]] std::vector<Trigger> apply_commit(Tree& tree, const Commit& commit,
                                                bool is_transaction);

struct Watch {
  std::string path;  ///< absolute or special
  std::string token;
  std::optional<std::int64_t> depth;
  std::size_t prefix = 0;  ///< the length of the domain's path, if its events are relative
};

class Watcher {
 public:
  [[nodiscard]] const std::vector<Watch>& watches() const { return watches_; }
  [[nodiscard]] std::int64_t bytes() const;
  [[nodiscard]] bool has(const Watch& watch) const;
  /// Also expects the initial event.
  void add(const Watch& watch);
  void remove(const Watch& watch);
  void remove_all() { watches_.clear(); }

  /// Expects the events of `trigger`, or only permits them. Returns their size in bytes.
  std::size_t fire(const Trigger& trigger, const Caller& caller, bool is_required);
  /// The size of the events since the client last read everything.
  [[nodiscard]] std::size_t backlog() const { return backlog_; }

  /// What the daemon may do to the events in the backlog.
  struct Allowance {
    bool repeats = false;
    bool coalesces_guests = false;  ///< those that guests caused
    bool loses = false;             ///< drops or coalesces any
    /// A restart fires the events again, but with the rights that a stub domain has by then.
    bool has_lost_target = false;
  };
  Allowance allowance;

  void check_event(const std::string& path, const std::string& token);
  /// Call this when the client has read everything. Ends the backlog and the allowance.
  void check_nothing_is_missing();

 private:
  struct Expected {
    int count = 0;  ///< how often it may still arrive; identical events can be merged
    bool is_owed = false;
    bool is_owed_exactly = false;       ///< because the host caused it
    bool needs_target = true;           ///< only the rights of a target permit it
    std::size_t min_length = SIZE_MAX;  ///< of a coalesced path
  };

  void expect(const Watch& watch, const Trigger& trigger, bool is_required, bool needs_target);

  std::vector<Watch> watches_;
  std::map<std::pair<std::string, std::string>, Expected> expected_;  ///< by token and path
  std::size_t backlog_ = 0;
};

}  // namespace vxs::fuzz
