// Translates the web UI's API queries into vxs command lines. Only an allowlist of read-only
// commands and options is available.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace vxs::web {

/// The decoded parameters of a URL's query string, in order.
using QueryParams = std::vector<std::pair<std::string, std::string>>;

/// Returns the vxs arguments for `/api/<command>?<params>`, without global options. For example,
/// "log" with limit=20 and path=/a becomes `log --limit=20 -- /a`. A parameter value is always
/// passed within a single argument and cannot inject an option. Returns nullopt if the command or a
/// parameter is unknown, or if a value contains a NUL byte.
///
/// A query about one host gets --host with its parameter `host`, or else with `default_host`. If
/// that is empty, the parameter is unknown.
[[nodiscard]] std::optional<std::vector<std::string>> query_to_args(
    std::string_view command, const QueryParams& params, std::string_view default_host = {});

}  // namespace vxs::web
