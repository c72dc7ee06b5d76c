// The supervisor keeps the daemon's descriptors open, accepts clients on its behalf, and restarts
// it after a crash. See docs/explanation/architecture.md, "Supervisor".
#pragma once

#include <poll.h>

#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "daemon/process/signals.hh"
#include "daemon/supervisor/acceptor.hh"
#include "daemon/supervisor/broker.hh"
#include "daemon/supervisor/child.hh"
#include "daemon/supervisor/crash_recorder.hh"
#include "daemon/supervisor/kept_descriptors.hh"
#include "daemon/supervisor/next_step.hh"
#include "daemon/supervisor/program_selector.hh"
#include "daemon/supervisor/protocol/channel.hh"
#include "daemon/supervisor/protocol/handover.hh"
#include "daemon/supervisor/restart_schedule.hh"
#include "daemon/supervisor/service_manager.hh"
#include "daemon/supervisor/transfer.hh"
#include "daemon/supervisor/watchdog.hh"
#include "store/base/descriptor.hh"
#include "store/base/result.hh"

namespace vxs::supervisor {

struct Options {
  /// The daemon's command line and executable.
  std::vector<std::string> command;
  std::string binary = "/proc/self/exe";
  /// Role::channel after a re-exec. The supervisor then adopts the running daemon.
  int channel = -1;
  /// Maximum delay before a restart. The first restart is immediate, and the delay then doubles
  /// from 10 ms. It is reset once a daemon has been ready for one second.
  std::chrono::milliseconds backoff_max{5000};
  /// A daemon that sends no message for this long receives SIGABRT, and SIGKILL two seconds later.
  /// The default is the service manager's interval (WatchdogSec=), or 30 s if there is none. Zero
  /// disables the watchdog.
  std::optional<std::chrono::milliseconds> watchdog;
  /// The watchdog timeout for a restarted daemon that is not ready yet, and for a daemon that is
  /// shutting down. It does not apply to a first start without clients, which the caller monitors.
  std::chrono::milliseconds start_timeout{300'000};
  /// Descriptors inherited from another daemon in a hot swap. run() takes ownership of them. If
  /// there are any, the daemon is restarted even if it fails before it is first ready, because
  /// existing clients would otherwise be disconnected.
  std::vector<std::pair<std::string, int>> inherited;
  /// Set in a hot swap that can be undone. If no daemon is ready within this time or after a few
  /// starts, run() fails, and leaves no process, lock or stored descriptor behind. New clients wait
  /// in the backlog of the socket meanwhile, where the previous daemon would find them.
  std::optional<std::chrono::milliseconds> takeover_timeout;
  /// The Xenstore socket. Under vxenstored.service, this supervisor replaces any other that serves
  /// the socket (transfer.hh), and runs the daemon with that supervisor's arguments.
  std::string socket;
  /// Called once, when the first daemon is ready or exits with status 0 because another instance is
  /// already running. In daemon mode this releases the waiting parent process.
  std::function<void()> on_ready;
};

/// The exit status of a supervisor that exits while a service manager may be holding connections
/// for it (EX_TEMPFAIL). This is the only status after which vxenstored.service restarts.
inline constexpr int kRestartExitCode = 75;

/// Supervises the daemon until it exits permanently. Returns the exit status for this process: the
/// daemon's exit status, 128 + n if it was killed by signal n, or 0 if it was killed by the SIGTERM
/// or SIGINT that requested the shutdown.
///
/// An exit is permanent if the status is 0, if it follows SIGTERM, SIGINT or STOPPING, or if the
/// daemon fails before the first READY and no descriptors were inherited, restored by the service
/// manager or transferred. Otherwise the daemon is restarted with all kept descriptors. A daemon
/// that is killed during shutdown is restarted up to three times to complete the shutdown. The
/// first SIGTERM or SIGINT is deferred until the daemon is ready. After EXEC the requested binary
/// is started, with a rollback to the old one if it fails to take over (see message.hh).
///
/// Under vxenstored.service, only process::request_stop() ends the service. SIGTERM and SIGINT
/// cause a shutdown with kRestartExitCode if the service manager sent them, and are otherwise
/// ignored.
///
/// The calling process must be safe to fork, with signals set up by prepare_signals(). No threads
/// may be running except the logging thread, which must have all signals blocked. This function
/// takes control of SIGTERM, SIGINT, SIGHUP, SIGUSR1 and SIGUSR2, raises the soft descriptor limit,
/// and consumes the service manager's environment variables. It fails without starting anything if
/// the binary is not found, or if a transfer or a system call fails.
[[nodiscard]] Result<int> run(const Options& options);

/// Implements run(). This class collects events and performs steps; next_step.hh chooses the step
/// that follows each exit. Not thread-safe.
class Supervisor {
 public:
  /// `max_descriptors` limits the number of kept descriptors.
  Supervisor(const Options& options, Binary binary, Descriptor signals,
             std::size_t max_descriptors);
  /// Continues after a re-exec. The running daemon is at the other end of `channel` and
  /// resends the descriptors to keep. Fails if a system call fails.
  Result<void> adopt(int channel);
  /// Replaces the supervisor of Options::socket, if there is one.
  Result<void> request_transfer();
  [[nodiscard]] Result<int> run();

 private:
  using Clock = std::chrono::steady_clock;
  using Deadline = std::optional<Clock::time_point>;

  /// Everything that ends with one daemon process. Empty between an exit and the next start.
  struct Daemon {
    Child process;
    Channel channel;
    Watchdog watchdog;
    Deadline ready_since;
    bool has_sent_stopping = false;
    Deadline repeat_stop_at;  ///< See stop_daemon().
    Deadline receive_at;      ///< While set, its messages do not end a poll(); see run_once().
    Handover handover = Handover::kNone;
    HandoverPlan plan;          ///< Valid for Handover::kPlanned.
    Descriptor reexec_channel;  ///< Received with REEXEC.
    Channel successor;          ///< The new supervisor for which this daemon was killed.
  };

  [[nodiscard]] bool may_have_clients() const noexcept { return stage_ != Stage::kFresh; }
  [[nodiscard]] bool is_ready() const noexcept { return daemon_.ready_since.has_value(); }
  [[nodiscard]] bool is_stopping() const noexcept { return shutdown_ != Shutdown::kNone; }
  [[nodiscard]] State state() const;
  /// Releases what this process leaves behind, and returns the result of run().
  [[nodiscard]] Result<int> finish(Result<int> outcome);

  // A running daemon.
  void start_daemon();
  void send_hello();
  void send_to_daemon();
  void receive(int max_messages);
  void handle(Message& message);
  void handle_ready(std::uint64_t capacity);
  void notify_ready();
  void release(const std::string& name);
  void mark_running();
  void reset_watchdog();
  /// Acts on a daemon that has been silent until the watchdog's deadline.
  void handle_silence(Clock::time_point now);

  // The steps between two daemons.
  /// `known_status` is the daemon's wait status, if it is available.
  void handle_exit(pid_t pid, std::optional<int> known_status);
  void handle_failed_fork(const Error& error);
  void exit_after(const Decision& decision);
  /// `cause` describes the last start.
  void abandon_takeover(const Decision& decision, const std::string& cause);
  /// Rolls back a live update whose new binary exited with wait status `status`.
  void roll_back_update(int status);
  void restart_now();
  void retry_load();
  void count_restart() noexcept;

  // The main loop.
  void check_deadlines(Clock::time_point now);
  [[nodiscard]] int poll_timeout(Clock::time_point now) const;
  void run_once();
  /// Accepts one client from each readable listener. Returns false if there is no such listener.
  bool accept_clients(std::span<const pollfd> listeners);

  // Shutdown, hot swap, transfer and re-exec.
  void handle_signal();
  void handle_stop(const process::Signal& signal);
  void stop_daemon();
  void begin_shutdown();
  void hold(bool held);
  void hand_over(const HandoverPlan& plan);
  /// Returns false if the service manager has not received the changes.
  [[nodiscard]] bool leave_service_manager();
  void offer_transfer();
  [[nodiscard]] bool can_transfer() const noexcept;
  void begin_transfer();
  void finish_transfer(Channel successor);
  /// If a new supervisor binary has been installed, executes it. The new supervisor then adopts the
  /// running daemon.
  void reexec();

  Options options_;
  Descriptor signals_;
  pid_t parent_;  ///< The service manager, if there is one.
  InheritedLimits limits_;
  ServiceManager manager_;
  KeptDescriptors kept_{manager_};
  Acceptor acceptor_;
  ProgramSelector selector_;
  Broker broker_;
  CrashRecorder recorder_;
  RestartSchedule restarts_;
  std::unique_ptr<TransferListener> transfer_listener_;

  Stage stage_ = Stage::kFresh;
  Clock::time_point takeover_deadline_;  ///< Valid in Stage::kTakeover.
  Shutdown shutdown_ = Shutdown::kNone;
  int shutdown_restarts_ = 0;
  std::optional<Result<int>> outcome_;  ///< Ends the main loop.

  Daemon daemon_;
  std::uint64_t starts_ = 0;
  int previous_status_ = 0;            ///< Wait status of the previous daemon.
  std::vector<Child> stuck_children_;  ///< Replaced daemons that are blocked in the kernel.
  bool sighup_pending_ = false;        ///< SIGHUP arrived before the daemon was ready.
  std::chrono::seconds limit_check_interval_;
  Clock::time_point limit_check_at_;
};

}  // namespace vxs::supervisor
