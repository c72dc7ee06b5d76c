// Test harness for the supervisor: a supervisor process, a client for the fake daemon, and a fake
// systemd. None of the classes is thread-safe.
#pragma once

#include <sys/types.h>

#include <chrono>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "store/base/descriptor.hh"
#include "tests/support/eventually.hh"
#include "tests/support/supervisor/fake_request.hh"
#include "tests/support/temp_dir.hh"

namespace vxs::supervisor_test {

using std::chrono::milliseconds;
using support::eventually;
using support::kDefaultTimeout;

/// Options for starting the supervisor, which is test_supervisor unless `program` is set.
struct LaunchOptions {
  std::vector<std::string> options{};
  std::map<std::string, std::string> env{};
  std::vector<std::string> command{};       ///< Daemon command; the fake daemon if empty.
  std::map<std::string, int> listen_fds{};  ///< Passed by name as LISTEN_FDS. Not owned.
  std::optional<unsigned long> fd_limit{};  ///< Hard and soft RLIMIT_NOFILE.
  std::string program{};                    ///< A real vxenstored, which ignores `command`.
};

/// Runs a supervisor and its daemon. The destructor kills all child processes of the test, and
/// fails the test if a real daemon has crashed (support::find_crash_report()).
class Supervised {
 public:
  explicit Supervised(LaunchOptions launch = {});
  ~Supervised();
  Supervised(const Supervised&) = delete;
  Supervised& operator=(const Supervised&) = delete;

  [[nodiscard]] pid_t pid() const { return pid_; }
  /// Returns the daemon's pid, or 0 if no daemon is running.
  [[nodiscard]] pid_t daemon() const;
  [[nodiscard]] std::string socket() const { return dir_.path() + "/socket"; }
  [[nodiscard]] std::string dir() const { return dir_.path(); }
  [[nodiscard]] std::string output() const;
  /// Makes each daemon start fail with exit code `number`, or with signal -`number` if it is
  /// negative. nullopt lets starts succeed again. See FAKE_FAIL in fake_daemon.cc.
  void fail_with(std::optional<int> number) const;
  /// Lets the daemon selected by FAKE_HELD become ready (see fake_daemon.cc).
  void unblock_daemon() const;
  /// Waits until the log, which is written asynchronously, contains `text`. Returns false on
  /// timeout.
  [[nodiscard]] bool wait_for_log(const std::string& text) const;
  /// Suspends the supervisor with SIGSTOP while no daemon is running, after at least `count`
  /// starts. Returns false on timeout.
  [[nodiscard]] bool stop_between_starts(std::size_t count) const;
  /// Returns the number of times that the fake daemon has started.
  [[nodiscard]] std::size_t starts() const;
  /// Waits until the supervisor is asleep, and counts its descriptors. The daemon can answer a
  /// client before the supervisor has handled READY, for which it opens another socket.
  [[nodiscard]] std::size_t fds_when_idle() const;

  void signal(int number) const;
  /// Arms a crash point (docs/internals/crash-points.md). The supervisor is terminated by SIGTRAP
  /// when it reaches the point. Returns false if the point cannot be armed.
  [[nodiscard]] bool arm_crash_point(const std::string& point) const;
  /// Waits for the supervisor to exit and returns its wait status, or nullopt on timeout.
  std::optional<int> wait(milliseconds timeout = kDefaultTimeout);
  /// Starts a new supervisor with the same socket path. Like systemd, first kills any remaining
  /// processes of the old one.
  void restart(LaunchOptions launch);

 private:
  void start(const LaunchOptions& launch);
  void kill_all();
  support::TempDir dir_;
  std::string program_;
  bool is_real_ = false;
  pid_t pid_ = -1;
  std::optional<int> status_;
};

/// Returns the supervisor's crash points that are reached while a daemon is serving or, if
/// `serving` is false, all of its other points except those of a hot swap.
std::vector<std::string> supervisor_crash_points(bool serving);

/// A connection to the fake daemon. All blocking calls time out after kDefaultTimeout.
class Client {
 public:
  explicit Client(const std::string& path);
  /// Sends a request and returns the value in its reply. Returns nullopt if the connection is
  /// closed or the request times out.
  std::optional<std::uint64_t> call(Op op, std::uint64_t value = 0);
  /// Sends a request without waiting for the reply.
  bool send(Op op, std::uint64_t value = 0);
  /// Waits for the peer to close the connection. Returns false on timeout or if data arrives.
  [[nodiscard]] bool closed() const;
  [[nodiscard]] int fd() const { return fd_.get(); }

 private:
  Descriptor fd_;
  std::uint32_t sequence_ = 0;
};

/// Returns the number of descriptors that the process has open.
std::size_t count_open_fds(pid_t pid);

/// Simulates systemd's end of NOTIFY_SOCKET. Notifications are only processed by read().
class FakeSystemd {
 public:
  FakeSystemd();
  /// Returns the value for NOTIFY_SOCKET.
  [[nodiscard]] std::string address() const { return address_; }
  /// Processes up to `max` pending notifications without blocking, and returns their number.
  std::size_t read(std::size_t max = 1'000'000);
  /// Fills the socket's queue, so that the supervisor can send nothing until the next read().
  void fill_queue() const;
  /// Returns true if the store contains the other end of the connection `client`.
  [[nodiscard]] bool stores_peer_of(int client) const;
  /// Notifications in order of arrival, excluding those for the descriptor store.
  std::vector<std::string> states;
  /// The descriptor store, by name. An attempt to store a name twice increments `collisions`.
  std::map<std::string, Descriptor> store;
  std::size_t collisions = 0;
  std::size_t polled_fd_count = 0;   ///< Number of descriptors stored without FDPOLL=0.
  std::size_t unknown_removals = 0;  ///< Number of removals of names that were not in the store.
  /// Names for which removal was requested, in order.
  std::vector<std::string> removed;
  /// Returns the stored descriptors for use as LaunchOptions::listen_fds. The store still owns
  /// them.
  [[nodiscard]] std::map<std::string, int> listen_fds() const;

 private:
  void handle(const std::string& text, Descriptor fd);
  std::string address_;
  Descriptor socket_;
};

}  // namespace vxs::supervisor_test
