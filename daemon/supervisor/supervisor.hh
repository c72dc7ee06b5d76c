// The supervisor keeps the daemon's descriptors open, accepts clients on its behalf, and restarts
// it after a crash. See docs/explanation/architecture.md, "Supervisor".
#pragma once

#include <chrono>
#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "daemon/process/signals.hh"
#include "daemon/supervisor/acceptor.hh"
#include "daemon/supervisor/broker.hh"
#include "daemon/supervisor/child.hh"
#include "daemon/supervisor/kept_descriptors.hh"
#include "daemon/supervisor/program_selector.hh"
#include "daemon/supervisor/protocol/channel.hh"
#include "daemon/supervisor/protocol/handover.hh"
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

/// Implements run(). Not thread-safe.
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

  /// Returns true if clients may be connected, in which case a failed daemon must be restarted.
  [[nodiscard]] bool may_have_clients() const noexcept { return ever_ready_ || has_predecessor_; }
  [[nodiscard]] bool is_ready() const noexcept { return ready_since_.has_value(); }
  void start_child();
  void send_hello();
  void receive();
  void handle(Message& message);
  void handle_ready(std::uint64_t capacity);
  void notify_ready();
  void reset_watchdog();
  /// Acts on a daemon that has been silent until the watchdog's deadline.
  void handle_silence(Clock::time_point now);
  /// `known_status` is the daemon's wait status, if it is available.
  void handle_exit(pid_t pid, std::optional<int> known_status);
  /// Schedules the restart that the daemon has requested. Returns false if it counts as a crash.
  [[nodiscard]] bool schedule_planned_restart();
  /// Updates the crash record, once the socket is known.
  void record_crash(std::string_view cause);
  /// Writes unsaved_crashes_ to the crash record, as far as possible.
  Result<void> save_crashes();
  void record_disconnect(std::string_view cause);
  /// Sets the running marker (daemon/process/crash_record.hh), once the socket is known.
  /// Records a crash if the previous supervisor left it behind.
  void mark_running();
  void clear_running_marker();
  /// Rolls back a live update whose new binary exited with wait status `status`.
  void roll_back_update(int status);
  void restart_now();
  void schedule_restart();

  void release(const std::string& name);
  void check_deadlines(Clock::time_point now);
  [[nodiscard]] int poll_timeout(Clock::time_point now) const;
  void run_once();
  void accept(int listener);

  // Shutdown, hot swap, transfer and re-exec.
  void handle_signal();
  void handle_stop(const process::Signal& signal);
  void stop_child();
  void begin_shutdown();
  [[nodiscard]] bool must_resume_shutdown(int status);
  [[nodiscard]] bool consume_restart() noexcept;
  void hold(bool held);
  void hand_over();
  /// Returns false if the service manager has not received the changes.
  [[nodiscard]] bool leave_service_manager();
  /// Ends a takeover that has used up its time or its starts. `cause` describes the last start.
  [[nodiscard]] bool abandon_takeover_if_due(const std::string& cause);
  void offer_transfer();
  [[nodiscard]] bool can_transfer() const noexcept;
  void begin_transfer();
  void finish_transfer();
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

  // State of the current daemon process.
  Child child_;
  Channel channel_;
  Watchdog watchdog_;
  Deadline ready_since_;         ///< Unset while the daemon is not ready.
  bool child_stopping_ = false;  ///< The daemon has sent STOPPING.
  std::uint64_t starts_ = 0;
  int previous_status_ = 0;  ///< Wait status of the previous daemon.
  Deadline restart_at_;
  std::chrono::milliseconds backoff_{0};  ///< Delay before the next restart.
  /// Consecutive planned restarts of daemons that had been ready for less than a second.
  int quick_restarts_ = 0;
  std::vector<Child> stuck_children_;  ///< Replaced daemons that are blocked in the kernel.
  /// The socket whose running marker this supervisor must clear. It stays known after the daemon
  /// has released the descriptor.
  std::string marked_socket_;
  /// The wall-clock time and cause of the crashes that a full file system has not accepted yet.
  std::deque<std::pair<std::int64_t, std::string>> unsaved_crashes_;

  bool has_predecessor_ = false;  ///< Descriptors were received before the first daemon started.
  bool ever_ready_ = false;       ///< At least one daemon has become ready.
  bool sighup_pending_ = false;   ///< SIGHUP arrived before the daemon was ready.
  bool stopping_ = false;         ///< The daemon's next exit is final, unless it is killed.
  bool stop_requested_ = false;   ///< The administrator has run `vxs stop`.
  Deadline repeat_stop_at_;
  int shutdown_restarts_ = 0;
  std::optional<HandoverPlan> handover_plan_;  ///< Executed when the daemon exits.
  bool handover_invalid_ = false;              ///< HANDOVER was received but could not be parsed.
  Descriptor reexec_channel_;                  ///< Received with REEXEC.
  std::unique_ptr<TransferListener> transfer_listener_;
  Channel successor_;           ///< Receives the descriptors when the daemon exits.
  Deadline takeover_deadline_;  ///< Set until the first READY; see Options::takeover_timeout.
  std::optional<Error> takeover_error_;
  std::optional<int> exit_code_;
  Deadline receive_at_;  ///< While set, messages from the daemon do not end a poll().
  std::chrono::seconds limit_check_interval_;
  Clock::time_point limit_check_at_;
};

}  // namespace vxs::supervisor
