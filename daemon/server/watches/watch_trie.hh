// A path-compressed trie of path components that finds the watches triggered by a changed path
// (conformance D1, D2, D5, D18). The daemon uses it through watch_index.hh.
//
// Each trie node is either a watched path or a branching point, and the edge leading to it can hold
// any number of components. The memory for a watch is therefore proportional to the length of its
// path. Children are looked up in a hash table. No function is recursive, and match() does not
// allocate. Not thread-safe.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <unordered_set>
#include <utility>
#include <vector>

namespace vxs::daemon {

class WatchTrie {
 public:
  using Id = std::uint64_t;
  enum class Order : std::uint8_t { kChildrenFirst, kParentsFirst };

  WatchTrie();
  ~WatchTrie();
  WatchTrie(const WatchTrie&) = delete;
  WatchTrie& operator=(const WatchTrie&) = delete;

  /// Adds a watch on a canonical absolute path, "@name" or "@name/domid". `depth` is the watch
  /// depth (D2). `owner` is an arbitrary number that groups the watches of one client. If this
  /// throws std::bad_alloc, the trie is unchanged.
  /// REQUIRES: there is no watch with this ID on this path.
  void add(std::string_view path, std::optional<std::uint32_t> depth, Id id,
           std::uint64_t owner = 0);
  /// Returns false if `owner` has no such watch.
  bool remove(std::string_view path, Id id, std::uint64_t owner = 0) noexcept;

  /// Calls visit(context, id) for each watch that a change to `path` triggers. Watches are visited
  /// by watched path, shortest first, and then by owner; the order is otherwise unspecified. If
  /// `visit` returns false, the owner's remaining watches on that path are skipped without
  /// iterating over them. O(components + matches), with no allocation.
  ///
  /// Special paths (D18): "@name" triggers the watches on "@name" that have no depth. "@name/domid"
  /// triggers the watches on that exact path, and those on "@name" with a depth of at least 1.
  using Visit = bool (*)(void* context, Id id);
  void match(std::string_view path, Visit visit, void* context) const;

  /// Calls visit(context, id) once for each watch on one of `paths` or on an ancestor, regardless
  /// of its depth. The result of `visit` has the same meaning as for match().
  /// REQUIRES: the paths are absolute, and sorted by protocol::precedes_in_tree().
  void match_above(std::span<const std::string_view> paths, Visit visit, void* context) const;

  /// The subtrees that match_below() has already visited. Invalidated by any change to the trie.
  using VisitedSet = std::unordered_set<const void*>;
  /// Calls visit(context, id, watched path) for each watch strictly below `path`, regardless of its
  /// depth (D5). Watches on the same path are visited consecutively, and the result of `visit` has
  /// the same meaning as for match(). Siblings are visited in byte order of their names, so the
  /// order depends only on the set of watches. Takes O(watches below `path`) time and memory.
  ///
  /// If `visited` is given, subtrees covered by earlier calls with the same set are skipped. Calls
  /// for nested paths then cost no more in total than one call that covers them all.
  using VisitBelow = bool (*)(void* context, Id id, std::string_view path);
  void match_below(std::string_view path, Order order, VisitBelow visit, void* context,
                   VisitedSet* visited = nullptr) const;

  [[nodiscard]] std::size_t size() const noexcept { return size_; }
  /// Returns the trie's heap usage in bytes, excluding the caller's own watch objects.
  [[nodiscard]] std::size_t bytes() const noexcept;
  /// Returns the number of trie nodes, excluding the two roots. This is at most twice the number of
  /// watched paths.
  [[nodiscard]] std::size_t node_count() const noexcept { return node_count_; }

 private:
  struct Entry {
    // The constructor also allows Node to use this type's tail padding.
    Entry(std::uint64_t its_owner, Id its_id, std::uint32_t its_depth) noexcept
        : owner(its_owner), id(its_id), depth(its_depth) {}
    std::uint64_t owner;
    Id id;
    std::uint32_t depth;  ///< kNoDepth if the watch has no depth limit
    [[nodiscard]] auto key() const noexcept { return std::pair(owner, id); }
  };
  struct Node;
  struct Position;

  [[nodiscard]] const Node& root_of(std::string_view path) const noexcept;
  /// Returns the child of `parent` whose label starts with the first component of `rest`, or
  /// nullptr.
  [[nodiscard]] Node* child(const Node& parent, std::string_view rest) const noexcept;
  [[nodiscard]] Position locate(std::string_view path) const noexcept;
  [[nodiscard]] std::size_t bucket(const Node& parent, std::string_view component) const noexcept;
  void grow();
  void hash_insert(Node& node) noexcept;
  void hash_remove(Node& node) noexcept;
  void link(Node& parent, Node& node) noexcept;
  void unlink(Node& node) noexcept;
  Node* create_node(std::string label);
  void destroy(Node* node) noexcept;
  Node* insert_path(std::string_view path);
  Node* split(Node& node, std::size_t label_bytes);
  void prune(Node* node) noexcept;
  void merge_down(Node* node) noexcept;

  Node* absolute_ = nullptr;  ///< the root for absolute paths, "/"
  Node* special_ = nullptr;   ///< the root for "@name" paths
  std::vector<Node*> buckets_;
  std::uint64_t seed_ = 0;
  std::size_t node_count_ = 0;
  std::size_t size_ = 0;
  std::size_t bytes_ = 0;
};

}  // namespace vxs::daemon
