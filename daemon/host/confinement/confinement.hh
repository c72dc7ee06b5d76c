// Irreversibly restricts the calling process. See docs/explanation/security.md, "Confinement".
//
// The restrictions are inherited by new threads, by children and across exec. A forbidden action
// fails with an error and never terminates the process. A mechanism that the kernel lacks is
// skipped, and the returned Status shows which ones are in effect.
//
// Capabilities and Landlock apply per thread, so the caller must be the process's only thread.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

namespace vxs::confinement {

/// False in sanitizer builds, whose runtimes trace the process and run a symboliser. The functions
/// below then do nothing.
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
  bool signal_scope = false;  ///< Signals reach only the process and its children (Linux 6.12).

  /// The encoding is the same in all versions. from_bits() ignores unknown bits.
  [[nodiscard]] std::uint32_t to_bits() const noexcept;
  [[nodiscard]] static Status from_bits(std::uint32_t bits) noexcept;
  /// Returns the names of the mechanisms, separated by spaces, as in "no-capabilities no-new-privs
  /// seccomp landlock signal-scope". Empty for an unconfined process.
  [[nodiscard]] std::string to_text() const;

  friend bool operator==(const Status&, const Status&) = default;
};

/// The files that the daemon may use, apart from /proc, /dev/null, time zones and shared libraries.
///
/// A permission belongs to the inode that the path names when confine_daemon() is called, and for a
/// directory it covers everything below. Paths that do not exist are ignored.
struct DaemonPolicy {
  /// The daemon may read, create and remove files, directories and sockets here.
  std::vector<std::string> directories;
  /// More of those, as descriptors. Their file systems are not accessed. -1 is ignored.
  std::vector<int> open_directories;
  /// Files that may be read and written, and directories in which regular files may also be created
  /// and removed.
  std::vector<std::string> writable;
  std::vector<int> open_writable;  ///< More such directories; see `open_directories`.
  /// Files that may be read. Directories cannot be listed.
  std::vector<std::string> readable;
  /// Programs that may be executed, with fexecve() only. Name an open one as /proc/self/fd/N.
  std::vector<std::string> programs;
  /// Allows the event-channel, grant-table and hypercall devices, and the local ring.
  bool xen = false;
};

/// Confines the daemon. It can still accept Unix connections, send Unix datagrams, start the listed
/// programs and send them SIGKILL. It cannot call connect(), or change the mode or owner of a file.
[[nodiscard]] Status confine_daemon(const DaemonPolicy& policy);

/// Confines the history process to the existing directory `repository`, in which it may read and,
/// if `writable`, also write. It can still use descriptors that it holds or receives, allocate
/// memory, start threads and abort. It cannot create processes or sockets, execute programs or
/// signal other processes.
[[nodiscard]] Status confine_history(const std::string& repository, bool writable);

}  // namespace vxs::confinement
