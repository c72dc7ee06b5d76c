// The list of watches that the daemon reports to `vxs watches`.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "daemon/client/page.hh"
#include "protocol/ids.hh"

namespace vxs::client {

/// The CONTROL command whose reply is a page of Watchers. Its arguments are a path and, optionally,
/// the index of the first watch to list.
inline constexpr const char* kWatchesCommand = "vxs-watches";

/// A watch and the client that registered it.
struct Watcher {
  /// Counts for all watches of the connection.
  struct Events {
    std::uint64_t sent = 0;
    std::uint64_t merged = 0;     ///< Into an identical queued event.
    std::uint64_t coalesced = 0;  ///< Replaced by an event for an ancestor.
    std::uint64_t dropped = 0;
    std::uint64_t unread = 0;
    friend bool operator==(const Events&, const Events&) = default;
  };

  ConnectionId connection = 0;
  DomId domid = 0;
  std::int32_t pid = 0;   ///< 0 for a ring.
  std::string command{};  ///< The process name; arbitrary bytes.
  Events events{};
  bool is_descendant = false;  ///< The watch is below the requested path.
  std::string path{};
  std::string token{};  ///< Arbitrary bytes.
  friend bool operator==(const Watcher&, const Watcher&) = default;
};

/// Returns one line of tab-separated fields, with its newline.
[[nodiscard]] std::string to_text(const Watcher& watcher);

/// Missing and malformed fields keep their default values, and additional fields are ignored.
[[nodiscard]] Page<Watcher> parse_watchers(std::string_view text);

}  // namespace vxs::client
