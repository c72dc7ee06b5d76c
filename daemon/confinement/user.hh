// The unprivileged users of the daemon and of the history process. Each process starts as root,
// gives its directories to its user, and then becomes that user (confinement.hh).
#pragma once

#include <sys/types.h>

#include <string>
#include <vector>

namespace vxs::confinement {

inline constexpr const char* kDaemonUser = "vxenstored";
inline constexpr const char* kHistoryUser = "vxenstored-history";

struct User {
  uid_t uid = 0;
  gid_t gid = 0;
  std::string name;  ///< The uid in decimal, if /etc/passwd has no entry for it.

  /// Returns the effective user of this process. Not possible after confinement.
  [[nodiscard]] static User current();
};

struct DirectoryOwner {
  User user;
  /// Explains why `user` is root although the requested user exists. Otherwise empty.
  std::string warning;
};

/// Selects the user that this process will run as, and gives `directories` to it. That is the user
/// called `name` if it exists, if it can reach all of the directories and if this process may
/// become it. Otherwise it is the current user. REQUIRES: no other thread exists.
///
/// Only /etc/passwd is read, because a name service may be unavailable at boot.
[[nodiscard]] DirectoryOwner assign_directories(const char* name,
                                                const std::vector<std::string>& directories);

/// Makes `user` the owner of `directory` and its contents, which may be hostile: symbolic links
/// inside it are not followed, and those of other users are deleted if `user` is root.
/// Returns false if the directory itself has another owner afterwards.
bool change_owner(const std::string& directory, const User& user);

/// Returns true if `directory` has an entry of root, which change_owner() would give to the user of
/// this process. Works after confinement.
[[nodiscard]] bool has_entry_of_root(const std::string& directory);

}  // namespace vxs::confinement
