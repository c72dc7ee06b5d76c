// Replaces the supervisor process with another program while preserving its pid and selected
// descriptors. Used for a hot swap to C xenstored and for supervisor re-exec.
#pragma once

#include <sys/stat.h>

#include <functional>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "store/base/descriptor.hh"
#include "store/base/result.hh"

namespace vxs::supervisor {

/// Describes the program to execute in a hot swap. The daemon sends it to the supervisor in a memfd
/// attached to HANDOVER.
struct HandoverPlan {
  std::string file{};  ///< Absolute path of the executable.
  /// The file_identity() of the executable when the daemon validated it. The exec is refused if the
  /// file has changed since. An empty string disables the check.
  std::string identity{};
  std::vector<std::string> arguments{};  ///< Includes argv[0].
  /// Names of the kept descriptors that the program inherits. They retain the numbers reported by
  /// FD_NUMBER. They are switched to blocking mode, because C xenstored treats EAGAIN as a closed
  /// connection.
  std::vector<std::string> descriptors{};
  /// Files to rename (from, to), in order, immediately before the exec. If the exec fails, the
  /// renames are undone and the supervisor removes the files. The presence of a target name
  /// therefore shows that the supervisor is no longer running.
  std::vector<std::pair<std::string, std::string>> renames{};
  friend bool operator==(const HandoverPlan&, const HandoverPlan&) = default;
};

/// Returns a string that identifies a file and changes when the file is modified.
[[nodiscard]] std::string file_identity(const struct stat& status);

/// Serialises `plan` into a memfd. Fails if memory is exhausted, a string contains a NUL byte, or
/// the result exceeds 1 MiB.
[[nodiscard]] Result<Descriptor> write_handover_plan(const HandoverPlan& plan);
/// Returns nullopt if the file is not a handover plan or is truncated.
[[nodiscard]] std::optional<HandoverPlan> read_handover_plan(int fd);

/// Removes the source files of `plan.renames`. Call this if the plan is abandoned.
void remove_staged_files(const HandoverPlan& plan) noexcept;

/// Executes the program described by `plan`, with no signals blocked or caught and with all
/// VXENSTORED_* variables removed from the environment. `find` returns the descriptor that is kept
/// under a name, or -1. `variables` contains additional "NAME=VALUE" environment entries.
///
/// Returns only on failure, after undoing all changes. A missing descriptor and an executable that
/// has changed since validation are also failures.
[[nodiscard]] Error exec_handover(const HandoverPlan& plan,
                                  const std::function<int(const std::string&)>& find,
                                  std::vector<std::string> variables = {});

/// Returns the path of this process's executable if a different file has since been installed
/// there. Otherwise returns an empty string.
[[nodiscard]] std::string upgraded_binary_path();

/// Executes `file` with the current command line. The new supervisor adopts the daemon at the other
/// end of `channel` (see role.hh). Signals remain blocked so that none is lost. `variables`
/// contains additional "NAME=VALUE" environment entries. Returns only on failure, after undoing all
/// changes.
[[nodiscard]] Error exec_supervisor(const std::string& file, int channel,
                                    std::vector<std::string> variables);

/// Returns the command line of this process.
[[nodiscard]] std::vector<std::string> current_args();

}  // namespace vxs::supervisor
