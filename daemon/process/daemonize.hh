// Runs the process in the foreground or as a daemon, and reports the result of start-up to the
// waiting parent (conformance I5, I8).
#pragma once

#include <string_view>

#include "store/base/descriptor.hh"
#include "store/base/result.hh"

namespace vxs::process {

/// Reports the success or failure of start-up to the parent process, which waits for it in daemon
/// mode. In foreground mode there is no waiting parent.
class Startup {
 public:
  /// Foreground mode (-N). Does not fork, and leaves the working directory and descriptors
  /// unchanged.
  [[nodiscard]] static Startup in_foreground();

  /// Daemon mode. Forks twice, calls setsid() and changes to "/". On success, returns only in the
  /// daemon. The original process waits and exits with status 0 after succeed(). It prints an error
  /// and exits with status 1 after fail(), or if the daemon terminates first. Call this before
  /// starting any thread. Returns an error in the original process if pipe2() or fork() fails.
  [[nodiscard]] static Result<Startup> in_background();

  /// Reports that the socket and pid file are ready. In daemon mode, redirects standard input,
  /// output and error to /dev/null and then releases the parent. Call this only once.
  void succeed();

  /// Prints "vxenstored: <text>\n" on standard error, through the waiting parent if there is one.
  /// The caller must then exit with status 1.
  void fail(std::string_view text);

  [[nodiscard]] bool background() const noexcept { return static_cast<bool>(to_parent_); }

 private:
  Startup() = default;
  Descriptor to_parent_;
};

/// Returns true if this process or its supervisor runs in daemon mode and therefore has no
/// terminal. The flag is stored in the environment so that child processes inherit it.
[[nodiscard]] bool is_daemon_mode() noexcept;
/// Sets the daemon mode flag. The supervisor calls this before it starts the daemon.
void set_daemon_mode();

/// Redirects standard input, output and error to /dev/null.
void redirect_stdio_to_null() noexcept;

/// Sets the umask to 077 and opens /dev/null on any of descriptors 0 to 2 that are closed, so that
/// a file opened later cannot become standard error. Call this first in both modes.
void normalise_process();

}  // namespace vxs::process
