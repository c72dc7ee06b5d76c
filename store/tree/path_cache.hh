// Caches a value for each component of the most recently resolved path. When many paths in the same
// subtree are resolved, each one costs only the components that it does not share with the previous
// path.
#pragma once

#include <algorithm>
#include <cstddef>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "store/tree/tree.hh"

namespace vxs::store {

template <typename Value>
class PathCache {
 public:
  /// `root_value` is the value for "/".
  explicit PathCache(Value root_value) : root_value_(std::move(root_value)) {}

  /// Returns the value for an absolute canonical path. Values are computed from "/" downwards by
  /// calling child_value(parent's value, name). `path` need not outlive the call.
  template <typename ChildValue>
  const Value& resolve(std::string_view path, const ChildValue& child_value) {
    if (path.size() == 1) path = {};
    while (!is_prefix_of(path)) steps_.pop_back();
    std::size_t pos = end();
    last_path_.resize(pos);
    last_path_.append(path.substr(pos));
    while (pos < path.size()) {
      const std::size_t next = std::min(path.find('/', pos + 1), path.size());
      steps_.push_back({next, child_value(value(), path.substr(pos + 1, next - pos - 1))});
      pos = next;
    }
    return value();
  }

  /// Calls visit(value, path length) for the most recently resolved path and then for each of its
  /// ancestors, ending with "/" (length 1). Stops when `visit` returns false.
  template <typename Visit>
  void visit_upwards(const Visit& visit) const {
    for (auto step = steps_.rbegin(); step != steps_.rend(); ++step) {
      if (!visit(step->value, step->end)) return;
    }
    visit(root_value_, std::size_t{1});
  }

 private:
  struct Step {
    std::size_t end;  ///< length of the path up to this component
    Value value;
  };
  [[nodiscard]] const Value& value() const noexcept {
    return steps_.empty() ? root_value_ : steps_.back().value;
  }
  [[nodiscard]] std::size_t end() const noexcept { return steps_.empty() ? 0 : steps_.back().end; }
  [[nodiscard]] bool is_prefix_of(std::string_view path) const noexcept {
    return path.starts_with(std::string_view(last_path_).substr(0, end())) &&
           (end() == path.size() || path[end()] == '/');
  }

  Value root_value_;
  std::string last_path_;
  std::vector<Step> steps_;
};

/// Looks up nodes in one version of the tree. The tree must outlive the cache and must not be
/// modified.
class NodeCache {
 public:
  explicit NodeCache(const Tree& tree) : tree_(tree), cache_(&tree.root()) {}

  /// Like Tree::find(), but only for absolute paths.
  const Node* find(std::string_view path) {
    // Most callers only look up one path and its parent, for which the cache is not worthwhile.
    if (lookups_ < 2) {
      ++lookups_;
      return tree_.find(path);
    }
    return cache_.resolve(path, [](const Node* parent, std::string_view name) {
      return parent != nullptr ? parent->find_child(name) : nullptr;
    });
  }

 private:
  const Tree& tree_;
  PathCache<const Node*> cache_;
  unsigned lookups_ = 0;
};

}  // namespace vxs::store
