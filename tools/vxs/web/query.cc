#include "tools/vxs/web/query.hh"

#include <fmt/format.h>

#include <algorithm>
#include <array>

#include "store/base/text.hh"

namespace vxs::web {
namespace {

/// An API endpoint and the parameters that it accepts. Lists are space-separated.
struct Endpoint {
  std::string_view name;
  std::string_view options{};     ///< limit=20 becomes --limit=20
  std::string_view flags{};       ///< patch=1 becomes --patch
  std::string_view operands{};    ///< Positional arguments, in command-line order.
  std::string_view subcommand{};  ///< The vxs subcommand, if it differs from `name`.
  bool is_pool_wide = false;
};

constexpr std::array kEndpoints{
    Endpoint{.name = "vms",
             .options = "since until at limit",
             .flags = "failed existing orphans names period",
             .operands = "vm"},
    Endpoint{.name = "why", .options = "since at", .flags = "period", .operands = "vm device"},
    Endpoint{.name = "log",
             .options = "since until by vm op value limit",
             .flags = "patch follow graph failed overwrites races transactions",
             .operands = "path"},
    Endpoint{.name = "show", .operands = "commit"},
    Endpoint{.name = "ls", .options = "at depth", .operands = "path"},
    Endpoint{.name = "read", .options = "at", .operands = "path"},
    Endpoint{.name = "diff", .flags = "starts", .operands = "from to path"},
    Endpoint{.name = "blame", .options = "at", .flags = "no-children", .operands = "path"},
    Endpoint{.name = "top",
             .options = "since until by vm op value limit intervals",
             .operands = "grouping path"},
    Endpoint{.name = "watches", .options = "at by", .flags = "all", .operands = "path"},
    Endpoint{.name = "status", .flags = "history"},
    Endpoint{.name = "quota", .operands = "vm"},
    Endpoint{.name = "pins", .subcommand = "pin list"},
    Endpoint{.name = "pool", .subcommand = "pool vms", .is_pool_wide = true},
    Endpoint{.name = "pool-status", .subcommand = "pool status", .is_pool_wide = true},
    Endpoint{.name = "pool-copies", .subcommand = "pool copies", .is_pool_wide = true},
    Endpoint{.name = "pool-why", .operands = "vm", .subcommand = "why", .is_pool_wide = true},
};

bool contains_name(std::string_view names, std::string_view name) {
  const auto list = split_nonempty(names, ' ');
  return std::ranges::find(list, name) != list.end();
}

}  // namespace

std::optional<std::vector<std::string>> query_to_args(std::string_view command,
                                                      const QueryParams& params,
                                                      std::string_view default_host) {
  const auto* const endpoint = std::ranges::find(kEndpoints, command, &Endpoint::name);
  if (endpoint == kEndpoints.end()) return std::nullopt;
  std::vector<std::string> args;
  for (const auto word :
       split_nonempty(endpoint->subcommand.empty() ? endpoint->name : endpoint->subcommand, ' ')) {
    args.emplace_back(word);
  }
  std::string_view host = endpoint->is_pool_wide ? "" : default_host;
  for (const auto& [name, value] : params) {
    // A NUL byte would truncate the argument.
    if (value.find('\0') != std::string::npos) return std::nullopt;
    if (name == "host" && !host.empty() && !value.empty()) {
      host = value;
    } else if (contains_name(endpoint->options, name)) {
      args.push_back(fmt::format("--{}={}", name, value));
    } else if (contains_name(endpoint->flags, name)) {
      args.push_back("--" + name);
    } else if (!contains_name(endpoint->operands, name)) {
      return std::nullopt;
    }
  }
  if (!host.empty()) args.insert(args.begin(), fmt::format("--host={}", host));
  if (endpoint->operands.empty()) return args;
  args.emplace_back("--");
  for (const std::string_view operand : split_nonempty(endpoint->operands, ' ')) {
    for (const auto& [name, value] : params) {
      if (name == operand) args.push_back(value);
    }
  }
  return args;
}

}  // namespace vxs::web
