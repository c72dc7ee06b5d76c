// Incremental path hashes, computed component by component. One walk yields the hashes of a path
// and all its ancestors, and therefore of the whole chain of nodes that a request creates.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <string_view>

#include "store/tree/path_cache.hh"

namespace vxs::transactions {

/// The hash of a path. A special name is hashed as a path with one component.
class PathHash {
 public:
  /// Constructs the hash of "/".
  constexpr PathHash() noexcept = default;
  /// Calls visit(hash, prefix length) for each ancestor of `path`, starting with "/" (length 1),
  /// and finally for `path` itself. A special name is visited once, without "/".
  template <typename Visit>
  static void for_each_prefix(std::string_view path, const Visit& visit) {
    PathHash hash;
    if (!path.starts_with('/')) {
      visit(hash.child(path), path.size());
      return;
    }
    visit(hash, std::size_t{1});
    for (std::size_t begin = 1; begin < path.size();) {
      const std::size_t end = std::min(path.find('/', begin), path.size());
      hash = hash.child(path.substr(begin, end - begin));
      visit(hash, end);
      begin = end + 1;
    }
  }
  [[nodiscard]] static PathHash of(std::string_view path) {
    PathHash last;
    for_each_prefix(path, [&last](PathHash hash, std::size_t) { last = hash; });
    return last;
  }
  [[nodiscard]] PathHash child(std::string_view name) const noexcept {
    PathHash result;
    const std::uint64_t mixed = (value_ ^ (value_ >> 29)) * 0xbf58476d1ce4e5b9U;
    result.value_ = mixed + std::hash<std::string_view>{}(name);
    return result;
  }
  [[nodiscard]] std::uint64_t value() const noexcept { return value_; }

 private:
  std::uint64_t value_ = 0x9e3779b97f4a7c15U;
};

/// Hashes many absolute paths in one subtree efficiently by reusing the prefix that each path
/// shares with the previous one.
class HashCache {
 public:
  PathHash of(std::string_view path) {
    return cache_.resolve(
        path, [](PathHash parent, std::string_view name) { return parent.child(name); });
  }
  /// Calls visit(hash, path length) for the path last passed to of() and then for each of its
  /// ancestors, until `visit` returns false. See store::PathCache::visit_upwards().
  template <typename Visit>
  void walk_up(const Visit& visit) const {
    cache_.visit_upwards(visit);
  }

 private:
  store::PathCache<PathHash> cache_{PathHash()};
};

}  // namespace vxs::transactions
