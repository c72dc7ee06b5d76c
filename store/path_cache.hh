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

#include "store/tree.hh"

namespace vxs::store {

template <typename Value>
class PathCache {
 public:
  /// `root_value` is the value for "/".
  explicit PathCache(Value top) : top_(std::move(top)) {}

  /// Returns the value for an absolute canonical path. Values are computed from "/" downwards by
  /// calling child_value(parent's value, name). `path` need not outlive the call.
  template <typename Below>
  const Value& follow(std::string_view path, const Below& below) {
    if (path.size() == 1) path = {};
    while (!leads_to(path)) steps_.pop_back();
    std::size_t at = end();
    last_.resize(at);
    last_.append(path.substr(at));
    while (at < path.size()) {
      const std::size_t next = std::min(path.find('/', at + 1), path.size());
      steps_.push_back({next, below(value(), path.substr(at + 1, next - at - 1))});
      at = next;
    }
    return value();
  }

  /// Calls visit(value, path length) for the most recently resolved path and then for each of its
  /// ancestors, ending with "/" (length 1). Stops when `visit` returns false.
  template <typename Visit>
  void upwards(const Visit& visit) const {
    for (auto step = steps_.rbegin(); step != steps_.rend(); ++step) {
      if (!visit(step->value, step->end)) return;
    }
    visit(top_, std::size_t{1});
  }

 private:
  struct Step {
    std::size_t end;  ///< length of the path up to this component
    Value value;
  };
  [[nodiscard]] const Value& value() const noexcept {
    return steps_.empty() ? top_ : steps_.back().value;
  }
  [[nodiscard]] std::size_t end() const noexcept { return steps_.empty() ? 0 : steps_.back().end; }
  [[nodiscard]] bool leads_to(std::string_view path) const noexcept {
    return path.starts_with(std::string_view(last_).substr(0, end())) &&
           (end() == path.size() || path[end()] == '/');
  }

  Value top_;
  std::string last_;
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
    if (asked_ < 2) {
      ++asked_;
      return tree_.find(path);
    }
    return cache_.follow(path, [](const Node* above, std::string_view name) {
      return above != nullptr ? above->find_child(name) : nullptr;
    });
  }

 private:
  const Tree& tree_;
  PathCache<const Node*> cache_;
  unsigned asked_ = 0;
};

}  // namespace vxs::store
