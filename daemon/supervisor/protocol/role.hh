// The role of a vxenstored process. The supervisor and the daemon have the same binary and command
// line, so the supervisor assigns the role through one environment variable.
#pragma once

#include <cstdint>
#include <string>

namespace vxs::supervisor {

inline constexpr const char* kRoleVariable = "VXENSTORED_ROLE";

struct Role {
  enum class Kind : std::uint8_t {
    kSupervisor,            ///< Started by a user, a launcher or a stock daemon's live update.
    kReexecutedSupervisor,  ///< The new binary of a supervisor whose daemon is still running.
    kDaemon,
  };
  Kind kind = Kind::kSupervisor;
  int channel = -1;  ///< This process's end of the socket pair, unless `kind` is kSupervisor.

  /// Reads kRoleVariable and removes it from the environment. Returns kSupervisor if it is unset
  /// or invalid. Call this before starting any thread.
  [[nodiscard]] static Role from_environment();
  /// Returns the value of kRoleVariable, such as "daemon:3".
  [[nodiscard]] std::string to_text() const;
};

}  // namespace vxs::supervisor
