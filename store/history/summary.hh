// What guests beyond their share of history did, path by path, until it becomes one commit
// (docs/git-layout.md, "Summaries"). Holds the outcome and not each step, so that it never has more
// paths than these guests may have nodes, before and after.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "store/history/commit_message.hh"
#include "store/history/redaction.hh"
#include "store/record.hh"

namespace vxs::store {

class Summary {
 public:
  /// How long the first record of a summary waits for its commit, by the records' times.
  static constexpr std::int64_t kWaitUs = 60'000'000;

  [[nodiscard]] bool empty() const noexcept { return nodes_.empty(); }
  /// The number of nodes.
  [[nodiscard]] std::size_t size() const noexcept { return nodes_.size(); }
  /// True if something is known of the node at `path` itself.
  [[nodiscard]] bool has(std::string_view path) const { return nodes_.contains(path); }
  /// Call it before changes from outside the summary are applied. The summary forgets the nodes
  /// that they remove. For the other changes `touched` gets the summary's entries for the nodes and
  /// their ancestors, which the tree needs first; `touched` must not outlive this object. True if
  /// an entry was forgotten: the tree may then lack a node that the changes remove.
  [[nodiscard]] bool make_way(std::span<const Change> changes, Summary& touched);

  /// A record of a guest beyond its share, whether or not any of its changes is added.
  void count(const CommitRecord& record);
  /// When the last of them was made.
  [[nodiscard]] std::int64_t last_us() const noexcept { return last_us_; }
  /// One of its changes. `value`: what a commit says of its value (kCreate, kWrite).
  void add(const CommitRecord& record, const Change& change, std::string value);
  /// A summary took so long to earn: the next one waits for that.
  void wait(std::int64_t from_us, std::int64_t duration_us) noexcept;
  [[nodiscard]] bool is_due(std::int64_t time_us) noexcept;

  /// One change of the outcome and the record that it counts as. Values are "" or not "".
  struct Step {
    Change change;
    Seq seq = 0;
    std::uint64_t number = 0;  // kCreate: among the nodes that this record made
  };
  /// Removals first, then new nodes in the order of their creation, then the rest. Valid until the
  /// next add() or clear().
  [[nodiscard]] std::vector<Step> steps() const;
  /// Calls `visit` for each guest with its number of nodes here.
  void for_each_guest(const std::function<void(DomId domid, std::size_t nodes)>& visit) const;
  /// Subject and trailers of the commit after record `after_seq`.
  [[nodiscard]] std::string message(Seq after_seq, std::string_view boot_id) const;
  void clear();

 private:
  struct Node {
    Origin origin;  // of the last change; without its texts
    Seq seq = 0;    // of the last change
    std::int64_t first_us = 0, last_us = 0;
    std::uint64_t writes = 0;
    std::string value;     // as the message shows the last one
    bool is_empty = true;  // the last one is
    bool removed = false;  // the node that history has goes first
    bool created = false;  // one that history does not have is there
    bool written = false;  // it has another value than in history
    Seq created_seq = 0;
    std::uint64_t number = 0;  // among those that this record created
    PermRef perms;             // of a created one, or new ones
  };
  using Nodes = std::map<std::string, Node, std::less<>>;
  /// The node, or else the nearest one above it, of which something is known.
  [[nodiscard]] Nodes::iterator nearest(std::string_view path);
  void remove(std::string_view path, Node& node);
  /// True if there was something.
  bool forget_below(std::string_view path);
  void append_lines(std::string& out, std::string_view path, const Node& node) const;

  PermTable perms_;  // outlives what is in nodes_
  Nodes nodes_;
  std::uint64_t created_ = 0;  // by the last record
  Seq first_seq_ = 0, last_seq_ = 0;
  std::uint64_t records_ = 0;
  std::int64_t last_us_ = 0;
  std::int64_t first_us_ = 0;       // of the first node's first change
  std::int64_t not_before_us_ = 0;  // the next summary
};

}  // namespace vxs::store
