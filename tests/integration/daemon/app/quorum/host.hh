// A simulated host that can serve the HA store. It has its own run directory, a fake replicator,
// and a real vxenstored under a real supervisor. Failures to start or kill processes throw
// std::runtime_error.
#pragma once

#include <sys/types.h>

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "tests/integration/daemon/app/quorum/replicator.hh"
#include "tests/support/child_process.hh"
#include "tests/support/temp_dir.hh"
#include "tests/support/wire_client.hh"

namespace vxs::test {

/// The supervisor kills a restarted daemon that sends no message within this time.
inline constexpr std::chrono::milliseconds kStartTimeout{3000};

class Host {
 public:
  /// `remote` must outlive the host. `args` are extra arguments for vxenstored.
  explicit Host(RemoteStore& remote, std::vector<std::string> args = {})
      : remote_(remote), args_(std::move(args)) {}
  ~Host() { crash(); }
  Host(const Host&) = delete;
  Host& operator=(const Host&) = delete;

  /// Fails over to this host: replaces the local journal with the replicated one, starts the store,
  /// and waits until the daemon replies to requests.
  void become_leader();
  /// Starts a replicator and the supervisor with the existing local journal. Does not wait for the
  /// daemon.
  void start();
  void wait_until_ready();
  /// Sets the watchdog timeout of the supervisors that are started from now on.
  void set_watchdog(std::chrono::milliseconds timeout) { watchdog_ = timeout; }

  [[nodiscard]] Replicator& replicator() { return *replicator_; }
  void stop_replicator() { replicator_.reset(); }
  [[nodiscard]] support::ChildProcess& supervisor() { return *supervisor_; }
  /// Returns the pid of the current daemon, or 0 if no daemon is running.
  [[nodiscard]] pid_t daemon() const;
  void kill_daemon() const;
  /// Sends a signal, such as SIGSTOP or SIGCONT, to both the supervisor and the daemon.
  void signal_all(int signal_number) const;
  /// Simulates a host crash by killing the supervisor, the daemon and the replicator.
  void crash();

  [[nodiscard]] support::WireClient client() const { return support::WireClient(socket()); }
  [[nodiscard]] std::string socket() const { return dir() + "/socket"; }
  [[nodiscard]] std::string journal() const { return dir() + "/journal"; }
  [[nodiscard]] const std::string& dir() const { return dir_.path(); }
  /// Returns the log output of the supervisor and its daemons.
  [[nodiscard]] std::string output() const;

 private:
  void await_lock() const;

  RemoteStore& remote_;
  std::vector<std::string> args_;
  std::optional<std::chrono::milliseconds> watchdog_;
  support::TempDir dir_{"/dev/shm"};
  std::unique_ptr<Replicator> replicator_;
  std::optional<support::ChildProcess> supervisor_;
};

}  // namespace vxs::test
