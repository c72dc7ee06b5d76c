#pragma once
// Starts the daemons to be compared. Each runs in a separate scratch directory and listens on a
// socket there.

#include <filesystem>
#include <memory>
#include <string>
#include <vector>

#include "tests/bench/process.hh"

namespace vxs::bench {

// kVxenstored runs without a supervisor and does not preserve connections. kSupervised runs under
// vxenstored-supervise and preserves them. kBaseline is like kSupervised, but uses the binary of
// another build.
enum class ServerKind { kEcho, kStockC, kStockOcaml, kVxenstored, kSupervised, kBaseline };

// Locations of the programs. default_server_paths() returns those of the current build.
struct ServerPaths {
  std::filesystem::path vxenstored;
  std::filesystem::path baseline;          // The vxenstored binary for kBaseline.
  std::filesystem::path run_stock;         // tests/fakexen/run-stock
  std::filesystem::path fakexen;           // libfakexen.so
  std::vector<std::string> extra_options;  // Appended to vxenstored's command line.
};
[[nodiscard]] ServerPaths default_server_paths();

[[nodiscard]] std::string server_name(ServerKind kind);
// Throws BenchError unless `name` is echo, c, o, vxs, supervised or baseline.
[[nodiscard]] ServerKind server_kind(const std::string& name);

class Server {
 public:
  // Starts the daemon and waits until it replies to a request. If it does not within 20 s, throws
  // BenchError with the end of its log. If `guests` is set, the daemon uses the fake Xen library,
  // whose machine initially has only dom0.
  Server(ServerKind kind, const ServerPaths& paths, bool guests = false);
  ~Server();
  Server(const Server&) = delete;
  Server& operator=(const Server&) = delete;

  [[nodiscard]] ServerKind kind() const { return kind_; }
  [[nodiscard]] bool is_supervised() const {
    return kind_ == ServerKind::kSupervised || kind_ == ServerKind::kBaseline;
  }
  // Returns the PID of the daemon itself, not that of its supervisor.
  [[nodiscard]] pid_t pid() const { return pid_; }
  [[nodiscard]] const std::string& socket_path() const { return socket_path_; }
  // Returns the directory of the fake Xen machine (FAKEXEN_DIR), if guests are enabled.
  [[nodiscard]] std::string machine_directory() const;
  // Throws BenchError if the daemon has exited.
  void require_alive();

 private:
  ServerKind kind_;
  ScratchDirectory directory_;
  std::string socket_path_;
  // Declared after directory_, so that it is killed before the directory is removed.
  std::unique_ptr<Process> process_;
  pid_t pid_ = -1;
};

// Returns the command that runs vxenstored with all its files under `directory`.
[[nodiscard]] Command vxenstored_command(const std::filesystem::path& directory,
                                         const ServerPaths& paths);

// Wraps `daemon` in vxenstored-supervise. The parent-death signal is SIGTERM, so that both
// processes stop when the benchmark exits. If the supervisor received SIGKILL instead, the daemon
// would survive.
[[nodiscard]] Command supervised_command(Command daemon, const ServerPaths& paths);
// Returns the PID of the supervisor's daemon, or -1 if no daemon is running.
[[nodiscard]] pid_t find_daemon_pid(pid_t supervisor);

// Waits until a DIRECTORY request for / gets a reply on `socket_path`. Throws BenchError with the
// end of `log` if the process exits or the timeout expires.
void wait_until_ready(Process& process, const std::string& socket_path,
                      const std::filesystem::path& log, int timeout_ms);

}  // namespace vxs::bench
