// The set of watches registered by one connection.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>

#include "protocol/ids.hh"

namespace vxs::store {

/// A registered watch (conformance B9, D1 to D4). Immutable once added.
struct Watch {
  ConnectionId connection = 0;
  std::string path{};  ///< canonical
  std::string token{};
  std::optional<std::uint32_t> depth{};  ///< empty for unlimited depth (D2)
  bool relative = false;                 ///< events omit the /local/domain/<domid>/ prefix (D3)
  std::uint64_t number = 0;              ///< order of registration within the connection (D10)
  friend bool operator==(const Watch&, const Watch&) = default;
};

/// A set of watches, ordered by path and token. The set is copy-on-write, so a snapshot costs one
/// pointer per connection. A watch's address is stable for as long as any set contains it. A single
/// thread must modify, copy and destroy the sets; other threads may read a copy concurrently.
class WatchSet {
  using Ref = std::shared_ptr<const Watch>;
  using Key = std::pair<std::string_view, std::string_view>;
  struct Less {
    using is_transparent = void;
    static Key key(const Ref& watch) noexcept { return {watch->path, watch->token}; }
    static Key key(const Key& key) noexcept { return key; }
    template <class A, class B>
    bool operator()(const A& a, const B& b) const noexcept {
      return key(a) < key(b);
    }
  };
  using Set = std::set<Ref, Less>;

 public:
  using const_iterator = Set::const_iterator;
  [[nodiscard]] const_iterator begin() const noexcept { return set_->begin(); }
  [[nodiscard]] const_iterator end() const noexcept { return set_->end(); }
  [[nodiscard]] std::size_t size() const noexcept { return set_->size(); }
  [[nodiscard]] bool empty() const noexcept { return set_->empty(); }

  /// Returns nullptr if there is no such watch.
  [[nodiscard]] const Watch* find(std::string_view path, std::string_view token) const;
  /// Returns false, leaving the set unchanged, if a watch with the same path and token exists.
  bool add(Watch watch);
  /// Returns false if there is no such watch.
  bool remove(std::string_view path, std::string_view token);

  friend bool operator==(const WatchSet& a, const WatchSet& b);

 private:
  [[nodiscard]] Set& unshare();

  std::shared_ptr<Set> set_ = std::make_shared<Set>();
};

}  // namespace vxs::store
