// Gets evidence from a running daemon that records no history.
#pragma once

#include <cstddef>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "protocol/ids.hh"
#include "store/base/result.hh"
#include "tools/vxs/ingest/history_sink.hh"

namespace vxs::tools {

/// Leads to the daemon from a domain that does not have its socket.
inline constexpr const char* kXenbusDevice = "/dev/xen/xenbus";

/// REQUIRES: the daemon at `socket` is a stock daemon. Errors: kIo.
[[nodiscard]] Result<bool> is_oxenstored(const std::string& socket);

/// Returns the names of the guests that exist now. Errors: kIo.
[[nodiscard]] Result<std::map<DomId, std::string>> list_present_guests(const std::string& socket);

/// Returns the most recently written access log at Debian's or XCP-ng's path, which may be left
/// over from an earlier daemon. Errors: kNotFound, kIo.
[[nodiscard]] Result<std::string> find_access_log();

/// Returns the access log of the stock daemon at `socket`, or nullopt unless it is oxenstored. The
/// error explains why oxenstored has no usable log.
[[nodiscard]] Result<std::optional<std::string>> find_current_access_log(const std::string& socket);

struct PresentTree {
  ingest::WorkingTree state;
  std::size_t skipped = 0;  ///< The nodes that could not be read or listed.
};

/// Reads all nodes, one at a time, so the result is not atomic. Errors: kIo, also if the daemon
/// stops replying. `on_progress` may be empty.
[[nodiscard]] Result<std::unique_ptr<PresentTree>> read_present_tree(
    const std::string& socket, const std::function<void(std::string_view activity)>& on_progress);

}  // namespace vxs::tools
