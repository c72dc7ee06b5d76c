// The list of subtrees in which a commit's tree may lack the deferred changes of over-quota guests
// (docs/reference/git-format.md, "Stale values"). No I/O.
#pragma once

#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "protocol/ids.hh"

namespace vxs::store {

/// The Git path of the list. The file is absent if the list is empty.
inline constexpr std::string_view kStaleFile = ".special/stale";
/// The `Marker` of a commit that changes only this file.
inline constexpr std::string_view kStaleMarker = "update the list of stale paths";

class StalePaths {
 public:
  struct Entry {
    DomId guest = 0;  ///< The over-quota guest.
    std::string path;
  };

  /// Ignores malformed lines.
  [[nodiscard]] static StalePaths parse(std::string_view text);
  [[nodiscard]] std::string format() const;

  [[nodiscard]] bool empty() const noexcept { return entries_.empty(); }
  /// Returns true if the node at `path` is in a listed subtree.
  [[nodiscard]] bool covers(std::string_view path) const noexcept;
  /// Returns a guest whose deferred changes may affect `path` or one of its descendants.
  [[nodiscard]] std::optional<DomId> find_guest(std::string_view path) const noexcept;

  /// Adds a subtree that contains `path`, or returns false if there already is one. Each addition
  /// costs a commit, so a guest's subtrees become larger as their number grows.
  bool add(DomId guest, std::string_view path);
  void erase_if(const std::function<bool(const Entry&)>& predicate);

 private:
  std::vector<Entry> entries_;
};

}  // namespace vxs::store
