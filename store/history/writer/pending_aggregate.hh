// Collects the changes of over-quota guests, per path, until they are written as one aggregate
// commit (docs/reference/git-format.md, "Aggregate commits"). Only the net effect is stored, so the
// number of paths is bounded by the number of nodes that these guests may own before and after the
// changes. Not thread-safe.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "store/history/format/message_builder.hh"
#include "store/history/format/redaction.hh"
#include "store/history/format/stale_paths.hh"
#include "store/history/writer/history_quota.hh"
#include "store/state/record.hh"

namespace vxs::store {

class PendingAggregate {
 public:
  /// How long after its first change an aggregate becomes due, measured in record time.
  static constexpr std::int64_t kDelayUs = 60'000'000;

  /// Returns true if there are neither pending changes nor stale paths.
  [[nodiscard]] bool empty() const noexcept { return nodes_.empty() && stale_.empty(); }
  [[nodiscard]] bool has_changes() const noexcept { return !nodes_.empty(); }
  /// The number of nodes with pending changes.
  [[nodiscard]] std::size_t size() const noexcept { return nodes_.size(); }
  /// Returns true if there is a pending change to the node at `path` itself.
  [[nodiscard]] bool contains(std::string_view path) const { return nodes_.contains(path); }
  /// Returns true if there is a pending change to the node at `path` or to an ancestor.
  [[nodiscard]] bool covers(std::string_view path) { return nearest(path) != nodes_.end(); }
  /// Call this before applying changes that are not part of the aggregate. Entries for nodes that
  /// they remove are discarded. For all other changes, the entries for the node and its ancestors
  /// are moved to `overlapping`, which must be applied to the tree first and must not outlive this
  /// object. Returns true if an entry was discarded, in which case the tree may lack a node that
  /// the changes remove.
  [[nodiscard]] bool extract_overlapping(std::span<const Change> changes,
                                         PendingAggregate& overlapping);

  /// Counts a record of an over-quota guest. Call it even if none of the record's changes is added.
  void count_record(const CommitRecord& record);
  /// Adds one change of that record. For kCreate and kWrite, `value` is the text that the commit
  /// message shows for the value. `payer` is the over-quota guest, which need not be the author.
  void add(const CommitRecord& record, DomId payer, const Change& change, std::string value);
  /// Delays the next aggregate by `duration_us`, the time that the history quota needs to recover
  /// the cost of the last one.
  void postpone(std::int64_t from_us, std::int64_t duration_us) noexcept;
  /// A large aggregate also waits until `quota` has refilled by its estimated size.
  [[nodiscard]] bool is_due(std::int64_t time_us, const HistoryQuota& quota);

  /// Extends stale_paths() to those of `changes` that are pending. Returns true if it has changed.
  [[nodiscard]] bool mark_stale(DomId payer, std::span<const Change> changes,
                                const HistoryQuota& quota);
  [[nodiscard]] const StalePaths& stale_paths() const noexcept { return stale_; }

  /// One net change and the record to which it is attributed. The value is either empty or
  /// `<omitted>`.
  struct NetChange {
    Change change;
    Seq seq = 0;
    std::uint64_t number = 0;  // kCreate: position among the nodes that the record created
  };
  /// Returns the net changes: removals, then new nodes in creation order, then the remaining
  /// changes. They are valid until the next add() or clear().
  [[nodiscard]] std::vector<NetChange> net_changes() const;
  /// Calls `visit` with each paying guest and its number of pending nodes.
  void for_each_guest(const std::function<void(DomId domid, std::size_t nodes)>& visit) const;
  /// Returns the guest that both made and pays for all pending changes, if there is one.
  [[nodiscard]] std::optional<DomId> sole_author() const noexcept;
  /// Returns the message of the aggregate commit that follows record `after_seq`.
  [[nodiscard]] std::string message(Seq after_seq, std::int64_t time_us,
                                    std::string_view boot_id) const;
  void clear();

 private:
  struct Node {
    Origin origin;  // origin of the last change, with the strings cleared
    DomId payer = 0;
    Seq seq = 0;  // record of the last change
    std::int64_t first_us = 0, last_us = 0;
    std::uint64_t writes = 0;
    std::string value;     // the last value, formatted for the commit message
    bool is_empty = true;  // the last value is empty
    bool removed = false;  // the node in the history must be removed first
    bool created = false;  // the node must be created in the history
    bool written = false;  // the value of a node in the history was overwritten
    Seq created_seq = 0;
    std::uint64_t number = 0;  // position among the nodes created by record created_seq
    PermRef perms;             // set if the node was created or its permissions changed
  };
  using Nodes = std::map<std::string, Node, std::less<>>;
  /// Returns the entry for `path` or, failing that, for its nearest ancestor that has one.
  [[nodiscard]] Nodes::iterator nearest(std::string_view path);
  void remove(std::string_view path, Node& node);
  /// Erases the entries of all descendants of `path`. Returns true if there were any.
  bool erase_descendants(std::string_view path);
  void append_lines(std::string& out, std::string_view path, const Node& node) const;

  PermTable perms_;  // declared first because nodes_ refers to it
  Nodes nodes_;
  StalePaths stale_;
  std::uint64_t created_count_ = 0;  // number of nodes created by the last record
  Seq first_seq_ = 0, last_seq_ = 0;
  std::uint64_t records_ = 0;
  std::int64_t checked_us_ = 0;     // time of the last is_due()
  std::int64_t first_us_ = 0;       // time of the first pending change
  std::int64_t not_before_us_ = 0;  // earliest time for the next aggregate
};

}  // namespace vxs::store
