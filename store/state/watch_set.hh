// The set of watches registered by one connection.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string_view>
#include <vector>

#include "protocol/ids.hh"

namespace vxs::store {

/// The arguments of WatchSet::add(), which copies the strings. See Watch for their meaning.
struct NewWatch {
  ConnectionId connection = 0;
  std::string_view path{};
  std::string_view token{};
  std::optional<std::uint32_t> depth{};
  bool relative = false;
  std::uint64_t number = 0;
};

/// A registered watch (conformance B9, D1 to D4). Immutable. Its path and token follow it in the
/// same heap block, because a host can have tens of thousands of watches.
class Watch {
 public:
  /// Far larger than any request can carry.
  static constexpr std::size_t kMaxPathBytes = 0x7FFF;
  static constexpr std::size_t kMaxTokenBytes = 0xFFFF;

  Watch(const Watch&) = delete;
  Watch& operator=(const Watch&) = delete;

  /// The canonical path.
  [[nodiscard]] std::string_view path() const noexcept { return {text(), path_size_}; }
  [[nodiscard]] std::string_view token() const noexcept {
    return {text() + path_size_, token_size_};
  }
  /// True if events omit the /local/domain/<domid>/ prefix (D3).
  [[nodiscard]] bool relative() const noexcept { return relative_ != 0; }

  const ConnectionId connection;
  const std::uint64_t number;                ///< order of registration within the connection (D10)
  const std::optional<std::uint32_t> depth;  ///< empty for unlimited depth (D2)

 private:
  friend class WatchSet;
  explicit Watch(const NewWatch& watch) noexcept;
  [[nodiscard]] const char* text() const noexcept {
    return reinterpret_cast<const char*>(this + 1);
  }

  std::uint16_t path_size_ : 15;
  std::uint16_t relative_ : 1;
  std::uint16_t token_size_;
  mutable std::uint32_t references_ = 1;
};

/// A set of watches, ordered by path and token. The set is copy-on-write, so a snapshot costs one
/// pointer per connection. A watch's address is stable for as long as any set contains it. A single
/// thread must modify, copy and destroy the sets; other threads may read a copy concurrently.
///
/// The set is a sorted array, so a modification moves 8 bytes for each later watch.
class WatchSet {
 public:
  using const_iterator = std::vector<const Watch*>::const_iterator;
  [[nodiscard]] const_iterator begin() const noexcept { return set_->watches.begin(); }
  [[nodiscard]] const_iterator end() const noexcept { return set_->watches.end(); }
  [[nodiscard]] std::size_t size() const noexcept { return set_->watches.size(); }
  [[nodiscard]] bool empty() const noexcept { return set_->watches.empty(); }

  /// Returns nullptr if there is no such watch.
  [[nodiscard]] const Watch* find(std::string_view path, std::string_view token) const;
  /// Returns false, leaving the set unchanged, if a watch with the same path and token exists, or
  /// if either is too long.
  bool add(const NewWatch& watch);
  /// Returns false if there is no such watch.
  bool remove(std::string_view path, std::string_view token);

  friend bool operator==(const WatchSet& a, const WatchSet& b);

 private:
  struct Release {
    void operator()(const Watch* watch) const noexcept;
  };
  /// Holds one reference to each watch.
  struct Set {
    Set() noexcept;
    Set(const Set& other);
    Set& operator=(const Set&) = delete;
    ~Set();
    std::vector<const Watch*> watches;
  };
  /// The position of a watch, or the position at which to insert it.
  struct Position {
    std::ptrdiff_t index;
    bool found;
  };
  [[nodiscard]] Position locate(std::string_view path, std::string_view token) const;
  [[nodiscard]] std::vector<const Watch*>& unshare();

  std::shared_ptr<Set> set_ = std::make_shared<Set>();
};

}  // namespace vxs::store
