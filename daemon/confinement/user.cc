#include "daemon/confinement/user.hh"

#include <dirent.h>
#include <fcntl.h>
#include <fmt/format.h>
#include <grp.h>
#include <linux/capability.h>
#include <pwd.h>
#include <sys/fsuid.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <cstdio>
#include <filesystem>
#include <memory>
#include <optional>
#include <string_view>

#include "store/base/descriptor.hh"
#include "store/base/result.hh"

namespace vxs::confinement {
namespace {

/// Deeper than any directory that we create.
constexpr int kMaxDepth = 16;

template <typename Predicate>
std::optional<User> find_user(Predicate matches) {
  const std::unique_ptr<FILE, int (*)(FILE*)> file(std::fopen("/etc/passwd", "re"), &std::fclose);
  while (const passwd* entry = file ? ::fgetpwent(file.get()) : nullptr) {
    if (matches(*entry)) return User{entry->pw_uid, entry->pw_gid, entry->pw_name};
  }
  return std::nullopt;
}

/// The supervisor has the same capabilities, and needs CAP_KILL to stop this process.
bool may_change_user() {
  constexpr unsigned kNeeded = 1U << CAP_SETUID | 1U << CAP_SETGID | 1U << CAP_CHOWN |
                               1U << CAP_KILL | 1U << CAP_DAC_OVERRIDE;
  __user_cap_header_struct header{.version = _LINUX_CAPABILITY_VERSION_3, .pid = 0};
  std::array<__user_cap_data_struct, _LINUX_CAPABILITY_U32S_3> sets{};
  return ::syscall(SYS_capget, &header, sets.data()) == 0 &&
         (sets[0].effective & kNeeded) == kNeeded && ::setgroups(0, nullptr) == 0;
}

/// A system call filter or a user namespace can deny the change despite the capabilities. The saved
/// IDs have no other effect on this process.
bool may_become(const User& user) {
  constexpr auto kSame = static_cast<uid_t>(-1);
  return ::setresgid(kSame, kSame, user.gid) == 0 && ::setresgid(kSame, kSame, ::getegid()) == 0 &&
         ::setresuid(kSame, kSame, user.uid) == 0 && ::setresuid(kSame, kSame, 0) == 0;
}

/// The result does not depend on the mode of `path` itself, which `user` could change in order to
/// make its next process keep root.
bool can_reach(const User& user, const std::string& path) {
  const auto gid = static_cast<gid_t>(::setfsgid(user.gid));
  const auto uid = static_cast<uid_t>(::setfsuid(user.uid));
  const Descriptor directory(::open(path.c_str(), O_PATH | O_CLOEXEC));
  (void)::setfsuid(uid);
  (void)::setfsgid(gid);
  return static_cast<bool>(directory);
}

/// `was_owned` is true if `user` could have created the entry. A hard link may then refer to any
/// other file on the file system.
bool change_entry_owner(const Descriptor& entry, const User& user, bool was_owned, int depth) {
  struct stat status {};
  if (::fstat(entry.get(), &status) != 0) return false;
  if (S_ISDIR(status.st_mode) && depth < kMaxDepth) {
    const std::unique_ptr<DIR, int (*)(DIR*)> directory(
        ::fdopendir(::openat(entry.get(), ".", O_RDONLY | O_CLOEXEC)), &::closedir);
    while (const dirent* child = directory ? ::readdir(directory.get()) : nullptr) {
      if (const std::string_view name = child->d_name; name == "." || name == "..") continue;
      // Root would follow a link that the previous owner has planted.
      if (struct stat link{};
          user.uid == 0 && ::fstatat(entry.get(), child->d_name, &link, AT_SYMLINK_NOFOLLOW) == 0 &&
          S_ISLNK(link.st_mode) && link.st_uid != 0) {
        (void)::unlinkat(entry.get(), child->d_name, 0);
      }
      (void)change_entry_owner(
          Descriptor(::openat(entry.get(), child->d_name, O_PATH | O_NOFOLLOW | O_CLOEXEC)), user,
          was_owned || status.st_uid == user.uid, depth + 1);
    }
  } else if (was_owned && status.st_nlink != 1) {
    return false;
  }
  return status.st_uid == user.uid ||
         ::fchownat(entry.get(), "", user.uid, user.gid, AT_EMPTY_PATH) == 0;
}

Result<void> give_directories(const User& user, const std::vector<std::string>& directories) {
  if (!may_change_user()) return rejected("the process lacks the capabilities to change its user");
  if (!may_become(user)) return os_error("cannot change the user", errno);
  for (const std::string& directory : directories) {
    if (!can_reach(user, directory)) return rejected("that user cannot reach " + directory);
  }
  for (const std::string& directory : directories) {
    if (!change_owner(directory, user))
      return os_error("cannot change the owner of", directory, errno);
  }
  return {};
}

}  // namespace

User User::current() {
  const uid_t uid = ::geteuid();
  const auto entry = find_user([uid](const passwd& other) { return other.pw_uid == uid; });
  return {uid, ::getegid(), entry ? entry->name : std::to_string(uid)};
}

bool change_owner(const std::string& directory, const User& user) {
  return change_entry_owner(Descriptor(::open(directory.c_str(), O_PATH | O_DIRECTORY | O_CLOEXEC)),
                            user, false, 0);
}

bool has_entry_of_root(const std::string& directory) {
  std::error_code error;
  for (std::filesystem::recursive_directory_iterator entry(directory, error), end;
       !error && entry != end; entry.increment(error)) {
    struct stat status {};
    if (::lstat(entry->path().c_str(), &status) == 0 && status.st_uid == 0 &&
        (S_ISDIR(status.st_mode) || status.st_nlink == 1))
      return true;
    if (entry.depth() + 1 >= kMaxDepth) entry.disable_recursion_pending();
  }
  return false;
}

DirectoryOwner assign_directories(const char* name, const std::vector<std::string>& directories) {
  DirectoryOwner owner{.user = User::current(), .warning = {}};
  if (owner.user.uid != 0) return owner;
  if (const auto user = find_user(
          [name](const passwd& entry) { return std::string_view(entry.pw_name) == name; })) {
    const auto given = give_directories(*user, directories);
    if (given) return {.user = *user, .warning = {}};
    owner.warning = fmt::format("running as root instead of {}: {}", name, given.error().text());
  }
  // Without its capabilities, root cannot use the files that an earlier process left.
  for (const std::string& directory : directories) {
    struct stat status {};
    if (::stat(directory.c_str(), &status) == 0 && status.st_uid != 0) {
      (void)change_owner(directory, owner.user);
    }
  }
  return owner;
}

}  // namespace vxs::confinement
