// Keeps the daemon's descriptors, accepts for it, and starts it again (docs/architecture.md,
// "Supervisor").
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "daemon/host/process/descriptor.hh"
#include "daemon/host/process/start_error.hh"
#include "daemon/supervisor/acceptor.hh"
#include "daemon/supervisor/channel.hh"
#include "daemon/supervisor/child.hh"
#include "daemon/supervisor/hand_over.hh"
#include "daemon/supervisor/kept_descriptors.hh"
#include "daemon/supervisor/programs.hh"
#include "daemon/supervisor/service_manager.hh"
#include "daemon/supervisor/watchdog.hh"

namespace vxs::supervisor {

struct Options {
  /// The daemon's program and arguments; it stays in the foreground.
  std::vector<std::string> command;
  /// What is run, if it is not what command[0] names: "/proc/self/exe" for a daemon of this binary.
  std::string binary;
  /// The first restart is immediate, the next ones after 10 ms, 20 ms … up to this; from the
  /// beginning again once a daemon has been ready for a second.
  std::chrono::milliseconds backoff_max{5000};
  /// A daemon that says nothing for so long gets SIGABRT, two seconds later SIGKILL. Zero: the
  /// service manager's interval (WatchdogSec=), off without one.
  std::chrono::milliseconds watchdog{0};
  /// The same for a restarted daemon until it is ready, and for a daemon that stops. The caller
  /// watches the first start.
  std::chrono::milliseconds start_timeout{300'000};
  /// Descriptors that another program left to this process (hot swap). run() owns and keeps them.
  /// If there are any, the daemon is started again even if it fails before it is ever ready,
  /// because their clients would be lost.
  std::vector<std::pair<std::string, int>> inherited;
  /// Called once, when the first daemon is ready, or ends with status 0 because another one serves
  /// already: for the parent of the daemon form, which waits.
  std::function<void()> on_ready;
};

/// Runs until the daemon has ended for good. Returns the exit status for this process: the
/// daemon's, 128 + n if it died of signal n, or 0 if it died of the signal that was to stop it.
///
/// The daemon has ended for good after exit status 0, SIGTERM, SIGINT or STOPPING, and when it
/// fails before the first READY and nothing was inherited. In every other case it is started again,
/// with all descriptors. If it is killed while it stops, it is started again to finish that, three
/// times at most. The first SIGTERM or SIGINT waits until the daemon is ready. After EXEC the
/// program that the daemon named follows, and if that one does not take over, the old one again
/// (message.hh).
///
/// Call it in a process that may be forked, with signals as prepare_signals() leaves them and
/// before any thread is started, except for the one that logs, with all signals blocked. It takes
/// over the signals TERM, INT, HUP, USR1 and USR2, the soft limit of descriptors, and the variables
/// of the service manager. Errors (nothing was started then): no such binary, system calls.
[[nodiscard]] process::StartResult<int> run(const Options& options);

/// One thread. What it does from day to day is in supervisor.cc, in the order in which it happens.
/// How it ends is in supervisor_stop.cc.
class Supervisor {
 public:
  /// `most_kept`: descriptors that can be kept.
  Supervisor(const Options& options, Binary binary, process::Descriptor signals,
             std::size_t most_kept);
  /// Goes on for a supervisor that died: its daemon started this process, is at the other end of
  /// `channel`, and tells what there is to keep. Errors: system calls.
  process::StartResult<void> adopt(int channel);
  [[nodiscard]] int run();

 private:
  using Clock = std::chrono::steady_clock;
  using Deadline = std::optional<Clock::time_point>;

  /// There are clients to lose: a daemon that ends with an error is started again.
  [[nodiscard]] bool must_go_on() const noexcept {
    return ever_ready_ || !options_.inherited.empty();
  }
  [[nodiscard]] bool is_ready() const noexcept { return ready_since_.has_value(); }
  void start_child();
  void greet();
  void receive();
  void handle(Message& message);
  void child_is_ready(std::uint64_t room);
  void tell_ready();
  void heard_child();
  void handle_end();
  /// Updates the crash record next to the socket. `status` is the wait status, if it is known.
  void record_crash(std::optional<int> status) const;
  /// The new program of a live update ended, with this wait status.
  void end_trial(int status);
  void retry_now();
  void retry_later();

  void release(const std::string& name);
  void check_times(Clock::time_point now);
  [[nodiscard]] int poll_timeout(Clock::time_point now) const;
  void wait();

  // supervisor_stop.cc
  void handle_signal();
  void handle_stop(int number);
  void stop();
  [[nodiscard]] bool must_finish_stop(int status);
  [[nodiscard]] bool may_retry() noexcept;
  void hold(bool held);
  void hand_over();
  /// Becomes the program that was installed in the place of this one, if there is one, and goes on
  /// with the daemon as after adopt().
  void renew();

  Options options_;
  process::Descriptor signals_;
  InheritedLimits limits_;
  ServiceManager manager_;
  KeptDescriptors kept_{manager_};
  Acceptor acceptor_;
  Programs programs_;

  // The daemon.
  Child child_;
  Channel channel_;
  Watchdog watchdog_;
  Deadline ready_since_;  ///< none: it is not ready
  bool ending_ = false;   ///< of its own accord or because it was told to
  std::uint64_t starts_ = 0;
  int previous_status_ = 0;  ///< how the daemon before ended
  Deadline restart_at_;
  std::chrono::milliseconds backoff_{0};  ///< before the next restart

  bool ever_ready_ = false;   ///< a daemon was
  bool owes_hangup_ = false;  ///< SIGHUP came before the daemon was ready
  bool stopping_ = false;     ///< the next end is the last, if the daemon is not killed
  int deaths_in_stop_ = 0;
  std::optional<HandOver> hand_over_;  ///< what to become when the daemon has ended
  bool order_lost_ = false;            ///< HAND_OVER came, and cannot be read
  process::Descriptor renewal_;        ///< of RENEW
  std::optional<int> exit_code_;
  Clock::time_point housekeeping_at_;
};

}  // namespace vxs::supervisor
