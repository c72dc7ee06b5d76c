// Irreversibly restricts the calling process. See docs/explanation/security.md, "Confinement".
//
// The restrictions are inherited by new threads. A forbidden action
// fails with an error and never terminates the process. A mechanism that the kernel lacks is
// skipped, and the returned Status shows which ones are in effect.
//
// Capabilities and Landlock apply per thread, so the caller must be the process's only thread.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "daemon/confinement/user.hh"

namespace vxs::confinement {

/// False in sanitizer builds, whose runtimes trace the process and run a symboliser. The functions
/// below then only change the user.
#if defined(VXS_ASAN) || defined(VXS_TSAN)
inline constexpr bool kAvailable = false;
#else
inline constexpr bool kAvailable = true;
#endif

/// The mechanisms that are in effect. The default value describes an unconfined process.
struct Status {
  bool no_capabilities = false;
  bool no_new_privs = false;
  bool seccomp = false;       ///< Only the listed system calls are allowed.
  bool landlock = false;      ///< Only the listed files are accessible (Linux 5.19).
  bool signal_scope = false;  ///< Signals reach only the process itself (Linux 6.12).

  /// The encoding is the same in all versions. from_bits() ignores unknown bits.
  [[nodiscard]] std::uint32_t to_bits() const noexcept;
  [[nodiscard]] static Status from_bits(std::uint32_t bits) noexcept;
  /// Returns the names of the mechanisms, separated by spaces, as in "no-capabilities no-new-privs
  /// seccomp landlock signal-scope". Empty for an unconfined process.
  [[nodiscard]] std::string to_text() const;

  friend bool operator==(const Status&, const Status&) = default;
};

/// Makes the daemon run as `user`, and confines it. It can still use the descriptors that it holds
/// or receives, accept Unix connections and send Unix datagrams. It cannot start or signal a
/// process, call connect(), or change the mode or owner of a file.
///
/// Apart from a few fixed system files, it can open files only in `directories` and in the open
/// `state_directory`, whose file system this call does not access. The permission belongs to their
/// inodes, so it does not extend to a replacement.
[[nodiscard]] Status confine_daemon(const User& user, const std::vector<std::string>& directories,
                                    int state_directory);

/// Makes the history process run as `user`, and confines it to the existing directory `repository`,
/// in which it may read and, if `writable`, also write. It can still use descriptors that it holds
/// or receives, allocate memory, start threads and abort. It cannot create processes or sockets,
/// execute programs or signal other processes.
[[nodiscard]] Status confine_history(const User& user, const std::string& repository,
                                     bool writable);

/// Makes the history process run as `user` without confining it. Even then it must not keep root,
/// because that user controls the contents of the repository.
void change_history_user(const User& user);

}  // namespace vxs::confinement
