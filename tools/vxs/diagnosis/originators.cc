#include "tools/vxs/diagnosis/originators.hh"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <optional>
#include <vector>

#include "protocol/escape.hh"
#include "store/history/format/commit_message.hh"

namespace vxs::tools {
namespace {

bool is_anonymous_parent(std::string_view command) {
  constexpr std::array kNames{"", "sh", "bash", "dash", "zsh", "fish", "systemd", "init"};
  return std::ranges::count(kNames, command) != 0;
}

Originator describe_action(std::string_view key, std::string_view action,
                           const std::optional<diagnosis::Stamp>& stamp) {
  Originator result{.key = key, .action = action};
  if (!stamp || stamp->is_inferred || stamp->actor.is_daemon) return result;
  result.client = stamp->actor.name;
  const auto field = [&](std::string_view name) {
    const std::string text(store::process_field(stamp->actor.started_by, name));
    return protocol::unescape(text).value_or(text);
  };
  const std::string command = field("command"), unit = field("unit"), login = field("login");
  std::vector<std::string> parts;
  // A tool such as xenstore-write already has the name of its parent.
  const std::string parent = fmt::format("{}[{}]", command, field("pid"));
  const bool has_parent = !command.empty() && !result.client.starts_with(parent);
  if (has_parent) parts.push_back("run by " + parent);
  if (!unit.empty()) parts.push_back("unit " + unit);
  if (!login.empty()) parts.push_back("login uid " + login);
  result.launcher = fmt::format("{}", fmt::join(parts, ", "));
  if (has_parent && !is_anonymous_parent(command)) {
    result.summary = command;
    result.is_script = true;
  } else if (!login.empty()) {
    result.summary = "login uid " + login;
  } else if (unit.ends_with(".service")) {
    result.summary = unit;
  }
  return result;
}

}  // namespace

std::string Originator::describe() const {
  return launcher.empty() ? client : client + ", " + launcher;
}

std::array<Originator, 3> find_originators(const diagnosis::Lifecycle& vm) {
  std::optional<diagnosis::Stamp> request;
  if (!vm.requests.empty()) request = vm.requests.back().requested_at;
  const bool is_removed = vm.ended_at && !vm.has_outlived_nodes;
  // The toolstack that started a VM also removes it after a failure or a shutdown.
  const bool is_cleanup =
      vm.shut_down_at || (vm.removed_at && vm.removed_at->actor == vm.created_at.actor &&
                          vm.cutoff.kind == diagnosis::Cutoff::Kind::kAborted);
  return {describe_action("started_by", "Started", vm.created_at),
          describe_action("shutdown_requested_by", "Shutdown requested", request),
          describe_action("destroyed_by", is_cleanup ? "Cleaned up" : "Destroyed",
                          is_removed ? vm.removed_at : std::nullopt)};
}

}  // namespace vxs::tools
