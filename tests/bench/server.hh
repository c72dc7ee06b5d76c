#pragma once
// Runs one of the daemons that are compared, on a private fake Xen machine, and measures it.

#include <chrono>
#include <filesystem>
#include <memory>
#include <string>
#include <vector>

#include "tests/bench/client.hh"
#include "tests/bench/notify_socket.hh"
#include "tests/bench/process.hh"
#include "tests/bench/systemd.hh"
#include "tests/support/temp_dir.hh"

namespace vxs::bench {

// Returns the build directory that this program belongs to.
[[nodiscard]] std::filesystem::path default_build();

// Returns the package version of the stock daemons, or "unknown".
[[nodiscard]] std::string stock_version();

// A client that has been connected for this long is in systemd's descriptor store.
inline constexpr std::chrono::milliseconds kTimeUntilStored{120};

enum class ServerKind { kStockC, kStockOcaml, kVxenstored };

struct ServerOptions {
  ServerKind kind = ServerKind::kVxenstored;
  std::filesystem::path build = default_build();  // Contains vxenstored and vxs.
  std::string state_parent = "/var/tmp";          // Holds the state directory, with the history.
  std::filesystem::path cgroup{};                 // See Command::cgroup.
  // The systemd program that runs vxenstored, in a new cgroup. If it is empty, a NotifySocket
  // receives the supervisor's messages.
  std::filesystem::path systemd{};
};

struct CpuTime {
  double main_us = 0;  // The thread that serves requests.
  double all_us = 0;   // All threads of all processes, including systemd.
  double systemd_us = 0;

  CpuTime operator-(const CpuTime& other) const {
    return {main_us - other.main_us, all_us - other.all_us, systemd_us - other.systemd_us};
  }
};

// vxenstored runs as shipped: below its supervisor, confined, and with its history process. All
// methods throw BenchError on failure.
class Server {
 public:
  // Starts the daemon and waits until it replies to a request.
  explicit Server(const ServerOptions& options);
  ~Server();

  [[nodiscard]] const ServerOptions& options() const { return options_; }
  [[nodiscard]] std::string socket_path() const { return directory_.path() + "/run/socket"; }
  [[nodiscard]] std::string machine_directory() const { return directory_.path() + "/machine"; }
  [[nodiscard]] std::string state_directory() const { return state_.path(); }
  // Returns the end of the daemon's log.
  [[nodiscard]] std::string log() const;

  // Returns the ancestor of all the daemon's processes. systemd is not one of them.
  [[nodiscard]] pid_t root_pid() const;
  // Returns the process that serves requests, or -1 while the supervisor restarts it.
  [[nodiscard]] pid_t serving_pid() const;
  [[nodiscard]] std::vector<pid_t> processes() const;

  // Returns the CPU time so far, without the main thread's time in status().
  [[nodiscard]] CpuTime cpu() const;
  // Returns the memory that the host cannot reclaim without swap: anonymous memory, page tables,
  // memfds, and the files that are in /run on a real host.
  [[nodiscard]] double unpageable_bytes() const;
  // Returns the part of unpageable_bytes() that is in the journal and its checkpoints.
  [[nodiscard]] double journal_bytes() const;

  // Returns a field of vxenstored's status. Also makes the history publish its commits.
  [[nodiscard]] std::string status(const std::string& field);
  // Waits until no thread is active.
  void wait_until_idle();
  // Waits until all deferred work is done: the history is published, and no thread is active.
  void settle();
  // Like settle(), but does not wait for timers that are about to expire.
  void publish();

 private:
  [[nodiscard]] std::unique_ptr<Process> start() const;

  ServerOptions options_;
  support::TempDir directory_{"/dev/shm"};  // Disk I/O must not affect the results.
  support::TempDir state_;
  NotifySocket notify_socket_;
  std::unique_ptr<PrivateSystemd> systemd_;  // May be null.
  std::unique_ptr<Process> process_;         // Stopped before the directories are removed.
  Client control_;
  double status_cpu_us_ = 0;
};

// Returns the command that runs vxenstored without Xen, with all its files
// below `directory`. The socket is run/socket.
[[nodiscard]] Command vxenstored_command(const std::filesystem::path& directory,
                                         const std::filesystem::path& build);

// Waits until the daemon replies to a request. Throws BenchError with the end of `log` if the
// process exits or takes five minutes.
[[nodiscard]] Client connect_when_ready(Process& process, const std::string& socket_path,
                                        const std::filesystem::path& log);

}  // namespace vxs::bench
