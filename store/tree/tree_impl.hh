// Low-level operations on nodes. Internal to store/tree*.cc and store/child_*.cc.
#pragma once

#include <cstdint>
#include <cstring>
#include <span>
#include <string_view>

#include "store/tree/allocator.hh"
#include "store/tree/child_name.hh"
#include "store/tree/tree.hh"

namespace vxs::store {

/// Frees unreferenced nodes without recursing over the tree's depth or allocating memory. Dead
/// nodes are linked into a list through their generation field and freed by the destructor.
class Reaper {
 public:
  explicit Reaper(TreeStats& stats) noexcept : stats_(stats) {}
  Reaper(const Reaper&) = delete;
  Reaper& operator=(const Reaper&) = delete;
  ~Reaper() { run(); }

  /// Releases one reference to `node`, which may be nullptr.
  void drop(Node* node) noexcept;
  void free(void* block, std::size_t chunk) noexcept { free_block(stats_, block, chunk); }

 private:
  void run() noexcept;
  TreeStats& stats_;
  Node* dead_ = nullptr;
};

/// Gives the implementation files access to the private members of Node and Tree.
class TreeImpl {
 public:
  struct NodeContent {
    std::string_view name;
    std::uint32_t name_hash = 0;
    std::string_view value;
    PermRef perms;
    Seq generation = 0;
  };
  /// Creates a node with one reference and no children. REQUIRES: the name and value are within the
  /// size limits.
  [[nodiscard]] static Node* make(NodeContent content, Allocator& allocator);
  /// Copies `node` with a new value and generation. The copy has one reference and shares the
  /// original's children.
  [[nodiscard]] static Node* clone(const Node& node, std::string_view value, Seq generation,
                                   Allocator& allocator);
  /// Replaces the node at `link` with a private copy if it is shared. The block that contains
  /// `link` must not be shared.
  static void unshare(Node*& link, Allocator& allocator);

  static void destroy(Node& node) noexcept { node.~Node(); }
  static void add_ref(Node* node) noexcept { ++node->references_; }
  [[nodiscard]] static std::size_t chunk(const Node& node) noexcept { return node.units_ * kUnit; }
  [[nodiscard]] static std::uint32_t hash(const Node& node) noexcept { return node.name_hash_; }
  [[nodiscard]] static ChildSet* children(const Node& node) noexcept { return node.children_; }

  /// Returns true if the node's name is `name`. The node's block is always large enough to load a
  /// whole word of the name.
  [[nodiscard, gnu::always_inline]] static bool has_name(const Node& node,
                                                         const ChildName& name) noexcept {
    if (node.name_size_ != name.size) return false;
    const std::uint64_t word = detail::load_word(node.text());
    if (name.size >= 8) {
      return word == name.first_word &&
             std::memcmp(node.text() + 8, name.data + 8, name.size - 8) == 0;
    }
    return (word & ((std::uint64_t{1} << (8 * name.size)) - 1)) == name.first_word;
  }

  // The implementation of Tree::apply() and Tree::load().

  /// Unshares the ancestors of `path` and returns the slot that points to its node, or nullptr if
  /// the node does not exist. The node itself may still be shared.
  [[nodiscard]] static Node** unshare_path(Tree& tree, std::string_view path, Allocator& allocator);
  /// Unshares and returns the node at `path`, or returns nullptr if it does not exist.
  [[nodiscard]] static Node* unshare_node(Tree& tree, std::string_view path, Allocator& allocator);
  /// Creates the nodes of a run, deepest first, and returns the topmost node with one reference.
  /// Provides the strong exception guarantee.
  [[nodiscard]] static Node* make_run(std::span<const Change> run, Seq seq, Seq step,
                                      Allocator& allocator);
  /// Creates all nodes of a run atomically.
  [[nodiscard]] static bool create(Tree& tree, std::span<const Change> run, Seq seq, Seq step);
  [[nodiscard]] static bool write(Tree& tree, const Change& change, Seq seq);
  [[nodiscard]] static bool remove(Tree& tree, const Change& change, Seq seq);
  [[nodiscard]] static bool set_perms(Tree& tree, const Change& change, Seq seq);
  [[nodiscard]] static bool set_special(Tree& tree, std::string_view path, PermRef perms, Seq seq);
  static void set_value(Node*& link, std::string_view value, Seq generation, Allocator& allocator);
  [[nodiscard]] static bool load(Tree& tree, std::string_view path, std::string_view value,
                                 PermRef perms, Seq generation);
  class RollbackGuard;
  [[nodiscard]] static Node* load_parent(Tree& tree, std::string_view path, Allocator& allocator);

 private:
  [[nodiscard]] static Node* construct(const NodeContent& content, Allocator& allocator);
};

}  // namespace vxs::store
