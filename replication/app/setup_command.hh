// Passes the `vxs pool` commands that set up and maintain a pool to the pool-setup program.
#pragma once

#include <array>
#include <string>
#include <vector>

namespace vxs::replication {

struct SetupCommand {
  const char* name;
  const char* description;  ///< for the list of commands in `pool --help`
};
inline constexpr std::array kSetupCommands{
    SetupCommand{"create", "Create a pool on this host"},
    SetupCommand{"add", "Write the join file for a new host"},
    SetupCommand{"join", "Join this host to a pool"},
    SetupCommand{"remove", "Remove a host from the pool"},
    SetupCommand{"renew", "Renew the certificates"},
    SetupCommand{"replace-ca", "Replace the CA and all keys"},
    SetupCommand{"backup", "Save the pool's data and credentials to a file"},
    SetupCommand{"restore", "Rebuild the pool from a backup"}};

/// If `arguments` (without the program's name) select one of kSetupCommands, returns the arguments
/// for pool-setup. Otherwise returns an empty vector.
[[nodiscard]] std::vector<std::string> setup_arguments(std::vector<std::string> arguments);

/// Replaces this process with pool-setup. Returns an exit status only if that fails.
int execute_setup(std::vector<std::string> arguments);

}  // namespace vxs::replication
