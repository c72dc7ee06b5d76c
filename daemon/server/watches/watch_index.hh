// A type-safe wrapper around WatchTrie that identifies watches by a caller-chosen ID type (a
// pointer or an integer). See watch_trie.hh for the matching rules, ordering and complexity.
#pragma once

#include <bit>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string_view>
#include <type_traits>
#include <utility>

#include "daemon/server/watches/watch_trie.hh"
#include "store/state/watch_set.hh"

namespace vxs::daemon {

/// IDs are opaque and never dereferenced. A visitor must not modify the index. It returns either
/// void or a bool, where false skips the same owner's remaining watches on that path. Not
/// thread-safe.
template <typename WatchId>
class BasicWatchIndex {
  static_assert(sizeof(WatchId) == sizeof(WatchTrie::Id) && std::is_trivially_copyable_v<WatchId>);

 public:
  void add(std::string_view path, std::optional<std::uint32_t> depth, WatchId id,
           std::uint64_t owner = 0) {
    trie_.add(path, depth, std::bit_cast<WatchTrie::Id>(id), owner);
  }
  bool remove(std::string_view path, WatchId id, std::uint64_t owner = 0) noexcept {
    return trie_.remove(path, std::bit_cast<WatchTrie::Id>(id), owner);
  }

  /// Calls visitor(WatchId) for each watch that a change to `path` triggers (D1, D2, D18).
  template <typename Visitor>
  void match(std::string_view path, Visitor&& visitor) const {
    trie_.match(path, visit_id<std::remove_reference_t<Visitor>>, address(visitor));
  }
  /// Calls visitor(WatchId) for each watch that WatchTrie::match_above() finds.
  template <typename Visitor>
  void match_above(std::span<const std::string_view> paths, Visitor visitor) const {
    trie_.match_above(paths, visit_id<Visitor>, address(visitor));
  }
  /// Calls visitor(WatchId) or visitor(WatchId, watched path) for each watch strictly below `path`
  /// (D5), skipping the subtrees in `visited`. The caller must check which of those paths existed
  /// (D6).
  template <typename Visitor>
  void match_subtree_exact(std::string_view path, bool children_first, Visitor&& visitor,
                           WatchTrie::VisitedSet* visited = nullptr) const {
    using VisitorType = std::remove_reference_t<Visitor>;
    const auto order =
        children_first ? WatchTrie::Order::kChildrenFirst : WatchTrie::Order::kParentsFirst;
    trie_.match_below(
        path, order,
        [](void* context, WatchTrie::Id id, std::string_view watched) {
          VisitorType& visit = *static_cast<VisitorType*>(context);
          if constexpr (std::is_invocable_v<VisitorType&, WatchId, std::string_view>) {
            return invoke_visitor(visit, std::bit_cast<WatchId>(id), watched);
          } else {
            return invoke_visitor(visit, std::bit_cast<WatchId>(id));
          }
        },
        address(visitor), visited);
  }

  [[nodiscard]] std::size_t size() const noexcept { return trie_.size(); }
  [[nodiscard]] std::size_t bytes() const noexcept { return trie_.bytes(); }

 private:
  template <typename Visitor>
  static void* address(Visitor& visitor) noexcept {
    return const_cast<void*>(static_cast<const void*>(std::addressof(visitor)));
  }
  template <typename Visitor, typename... Args>
  static bool invoke_visitor(Visitor& visitor, Args... args) {
    if constexpr (std::is_void_v<std::invoke_result_t<Visitor&, Args...>>) {
      visitor(args...);
      return true;
    } else {
      return visitor(args...);
    }
  }
  template <typename Visitor>
  static bool visit_id(void* context, WatchTrie::Id id) {
    return invoke_visitor(*static_cast<Visitor*>(context), std::bit_cast<WatchId>(id));
  }

  WatchTrie trie_;
};

using WatchIndex = BasicWatchIndex<const store::Watch*>;

}  // namespace vxs::daemon
