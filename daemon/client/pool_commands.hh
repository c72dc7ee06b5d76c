// The subcommands of `vxs pool`. Two other programs implement them, and vxs uses this table to list
// them, to correct a mistyped name and to select the program.
#pragma once

#include <algorithm>
#include <array>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "store/base/cli11/suggestion.hh"

namespace vxs::client {

struct PoolCommand {
  enum class Kind : std::uint8_t {
    kQuery,   ///< changes nothing, except through the options of `copies`
    kChange,  ///< any other command of vxenstored-replicate
    kSetup,   ///< a command of vxs-pool-setup(8)
  };
  std::string_view name, operands;
  Kind kind;
  std::string_view summary;
  std::string_view heading{};  ///< starts a section of the help
};

inline constexpr auto kPoolCommands = [] {
  using enum PoolCommand::Kind;
  return std::to_array<PoolCommand>({
      {"status", "", kQuery, "Show the hosts, the HA store and any problems", "Inspect the pool"},
      {"vms", "[PATTERN]", kQuery, "List VMs and the hosts they run on"},
      {"watch", "", kQuery, "Print all VMs, then each change, as JSON lines"},
      {"copies", "", kQuery, "List and manage the copies of the hosts' histories"},
      {"locks", "", kQuery, "List the disk locks", "Manage the disk locks"},
      {"release", "HOST...", kChange, "Release the disk locks of a host"},
      {"confirm", "", kChange, "Resume work after a boot without an etcd machine"},
      {"transfer", "[HOST]", kChange, "Move the leadership of an HA store to another member",
       "Manage the HA store"},
      {"recover", "", kChange, "Resume an HA store after etcd has lost data"},
      {"bootstrap", "STORE", kChange, "Create an HA store in etcd from a journal"},
      {"create", "ADDRESS", kSetup, "Create a pool on this host", "Set up and maintain the pool"},
      {"add", "NAME ADDRESS", kSetup, "Write the join file for a new host"},
      {"join", "FILE", kSetup, "Join this host to a pool"},
      {"remove", "NAME", kSetup, "Remove a host from the pool"},
      {"renew", "", kSetup, "Renew the certificates"},
      {"replace-ca", "", kSetup, "Replace the CA and all keys"},
      {"backup", "FILE", kSetup, "Save the pool's data and credentials to a file"},
      {"restore", "FILE", kSetup, "Rebuild the pool from a backup"},
  });
}();

/// Returns nullptr for an unknown name.
[[nodiscard]] inline const PoolCommand* find_pool_command(std::string_view name) {
  const auto* const found = std::ranges::find(kPoolCommands, name, &PoolCommand::name);
  return found == kPoolCommands.end() ? nullptr : found;
}

[[nodiscard]] inline bool is_pool_setup(std::string_view name) {
  const PoolCommand* const command = find_pool_command(name);
  return command != nullptr && command->kind == PoolCommand::Kind::kSetup;
}

/// Returns a usage error that names the most similar command, or else all commands.
[[nodiscard]] inline std::string describe_unknown_pool_command(const std::string& name) {
  std::vector<std::string> names;
  std::string list;
  for (const PoolCommand& command : kPoolCommands) {
    names.emplace_back(command.name);
    list.append(list.empty() ? ": expected one of " : ", ").append(command.name);
  }
  const std::string suggestion = cli11::did_you_mean(name, names, "vxs pool ");
  return "unknown command 'pool " + name + "'" + (suggestion.empty() ? list : suggestion);
}

}  // namespace vxs::client
