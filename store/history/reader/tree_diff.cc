#include "store/history/reader/tree_diff.hh"

#include <algorithm>
#include <array>
#include <map>

#include "store/base/result.hh"

namespace vxs::store::reader {
namespace {

using MaybeNode = std::optional<HistoryNode>;

struct NodePair {
  std::string path;
  MaybeNode from, to;
  bool parent_removed = false;
};

/// Maps each child name to its old and new node while two directories are compared.
using ChildPairs = std::map<std::string, std::pair<MaybeNode, MaybeNode>, std::less<>>;

class Differ {
 public:
  Differ(const TreeView& from, const TreeView& to,
         const std::function<bool(std::string_view)>& includes)
      : from_(from), to_(to), includes_(includes) {}

  Result<void> start(std::string_view path) {
    if (path == "/") {
      VXS_TRY(push("@releaseDomain"));
      VXS_TRY(push("@introduceDomain"));
    }
    return push(path);
  }

  Result<void> run(const std::function<bool(const NodeChange&)>& visit) {
    while (!stack_.empty()) {
      const NodePair pair = std::move(stack_.back());
      stack_.pop_back();
      if (pair.from == pair.to) continue;
      auto change = VXS_TRY(compare(pair));
      if (differs(change) && !visit(change)) return {};
      VXS_TRY(push_children(pair));
    }
    return {};
  }

 private:
  static bool differs(const NodeChange& change) {
    return change.created || change.removed || change.value_changed() || change.perms_changed();
  }

  Result<void> push(std::string_view path) {
    auto from = VXS_TRY(from_.find(path));
    auto to = VXS_TRY(to_.find(path));
    stack_.push_back({std::string(path), std::move(from), std::move(to), false});
    return {};
  }

  /// Reads a node's value and permissions, and returns its creation key.
  static Result<CreationKey> read_side(const TreeView& view, const HistoryNode& node,
                                       std::optional<std::string>& value,
                                       std::vector<protocol::PermEntry>& perms) {
    auto bytes = VXS_TRY(view.value(node));
    auto meta = VXS_TRY(view.meta(node));
    value = std::move(bytes);
    perms = std::move(meta.perms);
    return meta.created;
  }

  /// Returns true if both nodes are directories with identical `.value` and `.meta` files, so that
  /// only their children can differ.
  [[nodiscard]] Result<bool> only_children_differ(const NodePair& pair) const {
    const auto is_directory = [](const MaybeNode& node) {
      return node && node->kind == HistoryNode::Kind::kDirectory;
    };
    if (!is_directory(pair.from) || !is_directory(pair.to)) return false;
    const auto from = VXS_TRY(from_.repository().tree(pair.from->id));
    const auto to = VXS_TRY(to_.repository().tree(pair.to->id));
    return std::ranges::all_of(std::array{".value", ".meta"}, [&](const char* name) {
      const auto before = find_entry(from, name);
      const auto after = find_entry(to, name);
      if (!before || !after) return !before && !after;
      return before->id == after->id && before->mode == after->mode;
    });
  }

  Result<NodeChange> compare(const NodePair& pair) const {
    NodeChange change;
    change.path = pair.path;
    const auto is_same = VXS_TRY(only_children_differ(pair));
    if (is_same) return change;
    CreationKey old_creation_key;
    CreationKey new_creation_key;
    if (pair.from) {
      const auto creation_key =
          VXS_TRY(read_side(from_, *pair.from, change.old_value, change.old_perms));
      old_creation_key = creation_key;
    }
    if (pair.to) {
      const auto creation_key =
          VXS_TRY(read_side(to_, *pair.to, change.new_value, change.new_perms));
      new_creation_key = creation_key;
    }
    const bool recreated = pair.from && pair.to && old_creation_key != new_creation_key;
    change.created = !pair.from || recreated;
    change.removed = !pair.to || recreated;
    change.parent_removed = pair.parent_removed;
    return change;
  }

  Result<void> push_children(const NodePair& pair) {
    const auto tree_of = [](const MaybeNode& node) {
      return node && node->kind == HistoryNode::Kind::kDirectory ? node->id : ObjectId{};
    };
    auto changed =
        VXS_TRY(changed_children(to_.repository(), tree_of(pair.from), tree_of(pair.to)));
    ChildPairs child_pairs;
    for (HistoryChild& child : changed.from)
      child_pairs[std::move(child.name)].first = std::move(child.node);
    for (HistoryChild& child : changed.to)
      child_pairs[std::move(child.name)].second = std::move(child.node);
    const std::string prefix = pair.path == "/" ? "/" : pair.path + "/";
    // Push in reverse, so that the children are popped in name order.
    for (auto side = child_pairs.rbegin(); side != child_pairs.rend(); ++side) {
      auto& [from_node, to_node] = side->second;
      if (from_node == to_node) continue;
      std::string path = prefix + side->first;
      if (includes_ && !includes_(path)) continue;
      stack_.push_back({std::move(path), std::move(from_node), std::move(to_node), !pair.to});
    }
    return {};
  }

  const TreeView& from_;
  const TreeView& to_;
  const std::function<bool(std::string_view)>& includes_;
  std::vector<NodePair> stack_;
};

}  // namespace

Result<void> diff_trees(const TreeView& from, const TreeView& to, std::string_view path,
                        const std::function<bool(const NodeChange&)>& visit,
                        const std::function<bool(std::string_view)>& includes) {
  Differ differ(from, to, includes);
  VXS_TRY(differ.start(path));
  return differ.run(visit);
}

}  // namespace vxs::store::reader
