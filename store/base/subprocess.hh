// Starts, signals and reaps child processes.
#pragma once

#include <sys/types.h>

#include <chrono>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "store/base/descriptor.hh"
#include "store/base/result.hh"

namespace vxs {

/// Owns a child process. The destructor kills and reaps the child unless it has been reaped or
/// released. Move-only and not thread-safe, but any thread may call start().
class Subprocess {
 public:
  struct Options {
    /// The child's argv. Must not be empty.
    std::vector<std::string> arguments;
    /// The file to execute; arguments[0] if empty. A name without a slash is looked up in PATH.
    std::string program{};
    /// An open descriptor of `program`, which is executed even if the file has since been replaced.
    /// A script is still executed by its path. PATH is not searched.
    int program_fd = -1;
    /// Changes to the inherited environment. nullopt removes a variable.
    std::map<std::string, std::optional<std::string>> environment{};
    /// Maps descriptor numbers in the child to descriptors of this process, as in
    /// {{STDOUT_FILENO, log.get()}}. Other descriptors are inherited unless they are close-on-exec.
    std::map<int, int> descriptors{};
    /// If not 0, the child receives this signal when the thread that started it exits.
    int parent_death_signal = 0;
    /// Makes the child the leader of a new session and process group.
    bool new_session = false;
    /// If not empty, start() behaves like a shell: it forks and does not wait for exec. If exec
    /// fails, the child prints "<prefix><program>: <cause>" to its standard error and exits with
    /// status 127.
    std::string exec_failure_prefix{};
  };

  /// Starts a child in which no signal is blocked or ignored. Fails if the process cannot be
  /// created or the program cannot be executed; Error::code holds the errno value.
  ///
  /// Unless `exec_failure_prefix` is set, the child borrows the memory of this process until exec,
  /// as with posix_spawn(). A large process therefore copies no page tables, and can start a child
  /// while memory is short.
  [[nodiscard]] static Result<Subprocess> start(const Options& options);

  Subprocess(Subprocess&& other) noexcept;
  Subprocess& operator=(Subprocess&& other) noexcept;
  ~Subprocess();

  [[nodiscard]] pid_t pid() const noexcept { return pid_; }

  /// Returns a descriptor that is readable once the child has exited. The first call opens it, and
  /// returns -1 and sets errno if that fails.
  [[nodiscard]] int exit_fd();

  /// Does nothing if the child has been reaped.
  void signal(int number) const noexcept;

  /// Waits for the child to exit and returns its waitpid() status. Later calls return the same
  /// status. The status is 0 if it was lost because this process ignores SIGCHLD.
  int wait() noexcept;
  /// Like wait(), but returns nullopt if the child is still running after `timeout`, which may be
  /// 0.
  std::optional<int> wait_for(std::chrono::milliseconds timeout);

  /// Returns the pid and leaves the child running. The caller becomes responsible for reaping it.
  pid_t release() && noexcept;

 private:
  explicit Subprocess(pid_t pid) noexcept : pid_(pid) {}
  [[nodiscard]] bool needs_reaping() const noexcept { return pid_ > 0 && !status_; }

  pid_t pid_ = -1;
  Descriptor exit_fd_;
  std::optional<int> status_;
};

/// Converts a waitpid() status to the number that a shell reports: the exit status, or 128 plus the
/// number of the signal that killed the process.
[[nodiscard]] int shell_status(int wait_status) noexcept;

/// Both ends are close-on-exec.
struct Pipe {
  Descriptor read_end;
  Descriptor write_end;
};
[[nodiscard]] Result<Pipe> make_pipe();

/// Writes all of `bytes` to a blocking descriptor. The error is an errno value.
[[nodiscard]] Result<void, int> write_fully(int fd, std::string_view bytes) noexcept;
/// Reads a blocking descriptor until the end of its input. The error is an errno value.
[[nodiscard]] Result<std::string, int> read_to_end(int fd);

struct CapturedOutput {
  int wait_status = 0;
  std::string text;
};
/// Runs a child to completion and returns its standard output.
[[nodiscard]] Result<CapturedOutput> capture_output(Subprocess::Options options);

}  // namespace vxs
