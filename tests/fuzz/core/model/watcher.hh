// The watches of one connection, with the events that it may receive and those that it must
// (conformance D1..D18).
#pragma once

#include <deque>
#include <optional>
#include <tuple>

#include "tests/fuzz/core/model/world.hh"

namespace vxs::fuzz {

/// Something that fires watches: a changed node, or a path such as "@releaseDomain/3".
struct Trigger {
  std::string path;
  std::vector<Perms> audience;  ///< a watcher must be allowed to read one of these
  bool is_exact = false;        ///< removed with an ancestor, so only watches on `path` fire
  bool is_by_guest = false;
  bool may_merge = true;  ///< with an identical event that is still queued (D14)
  /// Its place among the triggers of the same commit, if the model knows it (D5, D11).
  std::optional<std::size_t> rank{};
};

/// Applies `commit` to `tree`, and returns what it fires.
[[nodiscard]] std::vector<Trigger> apply_commit(Tree& tree, const Commit& commit,
                                                bool is_transaction);

/// Slightly less than the `watch-event` timeout, because each loop iteration also takes time.
inline constexpr std::int64_t kEventTimeoutUs = 19'000'000;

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
  /// Also expects the initial event. See fire() for `room`.
  void add(const Watch& watch, std::int64_t room);
  void remove(const Watch& watch);
  void remove_all() { watches_.clear(); }

  /// Expects the events of one commit, and returns their size in bytes. Events that take the
  /// backlog beyond `room` bytes are permitted, but not required.
  std::size_t fire(const std::vector<Trigger>& triggers, const Caller& caller, std::int64_t room);
  /// With `may_expire`, events that are older than the timeout are no longer required (D15).
  void pass_time(std::int64_t us, bool may_expire);
  void on_events_saved();
  /// The daemon fires the unsaved events again, and they need room again.
  void on_restart(std::int64_t room);
  /// The size of the events since the client last read everything.
  [[nodiscard]] std::size_t backlog() const { return backlog_; }

  /// What the daemon may do to the events in the backlog.
  struct Allowance {
    bool repeats = false;
    bool coalesces_guests = false;  ///< those that guests caused
    bool coalesces_all = false;
    /// A restart fires the events again, but with the rights that a stub domain has by then.
    bool has_lost_target = false;
  };
  Allowance allowance;

  void check_event(const std::string& path, const std::string& token);
  /// Call this when the client has read everything. Ends the backlog and the allowance.
  void check_nothing_is_missing();

 private:
  /// The commit, the trigger's rank and the watch's index, by which events are ordered (D10).
  using Place = std::tuple<std::size_t, std::size_t, std::size_t>;
  struct Expected {
    /// The earliest place of each event that may still arrive.
    std::deque<Place> permitted;
    unsigned owed = 0;
    unsigned saved = 0;  ///< how many of those survive a crash
    Place due;           ///< the latest place of the first one that is owed
    std::int64_t fired_us = 0;
    bool is_owed_exactly = false;       ///< because the host caused it
    bool needs_target = true;           ///< only the rights of a target permit it
    std::size_t min_length = SIZE_MAX;  ///< of a coalesced path
  };

  void expect(std::size_t index, const Trigger& trigger, std::int64_t room, bool needs_target);

  std::vector<Watch> watches_;
  std::map<std::pair<std::string, std::string>, Expected> expected_;  ///< by token and path
  std::size_t backlog_ = 0;
  std::size_t commits_ = 0;
  std::size_t saved_commits_ = 0;  ///< those whose events survive a crash
  Place reached_;                  ///< by the events that have arrived
  std::int64_t now_us_ = 0;
};

}  // namespace vxs::fuzz
