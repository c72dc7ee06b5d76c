// The last thing a supervisor does: it becomes another program, a C xenstored for example, with its
// own pid and some of the descriptors it keeps (hot swap).
#pragma once

#include <sys/stat.h>

#include <functional>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "daemon/host/process/descriptor.hh"
#include "daemon/host/process/start_error.hh"

namespace vxs::supervisor {

/// A plain value, which a daemon sends in a file that was never named (HAND_OVER).
struct HandOver {
  std::string file{};  ///< absolute
  /// identity_of() the file that was examined: no other is executed. Empty: any.
  std::string identity{};
  std::vector<std::string> arguments{};  ///< its command line, the program's name included
  /// Names of kept descriptors that stay open. They have the numbers that NUMBER told, and block
  /// (a C xenstored takes EAGAIN for the end of a connection).
  std::vector<std::string> descriptors{};
  /// Files to rename when all else is done, in this order; renamed back if the program cannot be
  /// started, and then removed by the supervisor. So the new name says that the supervisor is gone.
  std::vector<std::pair<std::string, std::string>> renames{};
  friend bool operator==(const HandOver&, const HandOver&) = default;
};

/// Tells a file from every other one, and from itself with another content.
[[nodiscard]] std::string identity_of(const struct stat& status);

/// Errors: no memory; a NUL in a string, or more than 1 MiB.
[[nodiscard]] process::StartResult<process::Descriptor> write_hand_over(const HandOver& order);
/// Nothing: the file is not one of ours, or not whole.
[[nodiscard]] std::optional<HandOver> read_hand_over(int fd);

/// The files that were to get other names, if the order is not carried out.
void remove_prepared(const HandOver& order) noexcept;

/// Becomes the program. Returns only if that failed, with everything as it was; it fails, too,
/// where the path names another file than the one that was examined. `find`: the descriptor kept
/// under a name, -1 if there is none, which is a failure. No signal is blocked or handled then, and
/// nothing of ours is in the environment.
[[nodiscard]] process::StartError become(const HandOver& order,
                                         const std::function<int(const std::string&)>& find);

/// The path of this process's program, if another file lies there by now; else empty.
[[nodiscard]] std::string installed_since();

/// Becomes the program in this file, with the same command line, as a supervisor that goes on with
/// the daemon at the other end of `channel` (kAdoptVariable). Signals stay blocked, so that none is
/// lost. `variables`: "NAME=VALUE", besides the environment. Returns only if that failed, with
/// everything as it was.
[[nodiscard]] process::StartError become_installed(const std::string& file, int channel,
                                                   std::vector<std::string> variables);

}  // namespace vxs::supervisor
