// What a walk down a path found at each component, kept for the next path: where many paths of one
// subtree are asked for, each costs what it does not share with the last one, and not its depth.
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
  /// `top`: the value of "/".
  explicit PathCache(Value top) : top_(std::move(top)) {}

  /// The value of an absolute canonical path, made from "/" down by below(value above, name). The
  /// path need not outlive the call.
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

  /// visit(value, length of the path) for the path that was followed last, then for each above it,
  /// "/" at the end (length 1), for as long as it answers true.
  template <typename Visit>
  void upwards(const Visit& visit) const {
    for (auto step = steps_.rbegin(); step != steps_.rend(); ++step) {
      if (!visit(step->value, step->end)) return;
    }
    visit(top_, std::size_t{1});
  }

 private:
  struct Step {
    std::size_t end;  ///< of its path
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

/// Finds nodes of one version, which outlives it unchanged.
class NodeCache {
 public:
  explicit NodeCache(const Tree& tree) : tree_(tree), cache_(&tree.root()) {}

  /// As Tree::find(), for absolute paths only.
  const Node* find(std::string_view path) {
    // Most are asked for one path and its parent; then a cache does not pay.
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
