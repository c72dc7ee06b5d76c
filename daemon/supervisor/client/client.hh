// The daemon's side of the supervisor protocol (protocol/message.hh). The daemon uses it to deposit
// named descriptors that must outlive it, to receive new clients, and to request live updates and
// hot swaps.
#pragma once

#include <sys/types.h>

#include <chrono>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "daemon/logging/rate_limiter.hh"
#include "daemon/loop/event_loop.hh"
#include "daemon/supervisor/protocol/channel.hh"
#include "daemon/supervisor/protocol/handover.hh"
#include "daemon/supervisor/protocol/role.hh"
#include "store/base/descriptor.hh"
#include "store/base/result.hh"

namespace vxs::supervisor {

/// The role of this process in a live update (see message.hh).
enum class UpdateRole : std::uint8_t {
  kNone,
  kTrial,     ///< The new binary. It must call taken_over() before it modifies any state.
  kFailed,    ///< The old binary, restarted after the new one exited with `previous_status`.
  kTimedOut,  ///< The old binary, restarted because the new one was not ready in time.
};

/// The descriptors and status that a daemon receives from the supervisor at start-up.
struct InheritedState {
  /// Sorted by name. Empty if this is the first daemon or the previous one kept no descriptors.
  std::vector<KeptDescriptor> descriptors;
  /// Number of daemons that this supervisor has started, including this one.
  std::uint64_t starts = 0;
  int previous_status = 0;  ///< Wait status of the previous daemon, or 0 if there was none.
  UpdateRole update = UpdateRole::kNone;

  /// Moves out the descriptor called `name`. Returns an empty descriptor if there is no such name.
  [[nodiscard]] Descriptor take(std::string_view name);
};

/// The daemon's connection to the supervisor. Use it only from the event loop thread. Unless a
/// method states otherwise, nothing blocks after adopt(): messages that do not fit in the socket
/// buffer are queued and sent from the event loop.
///
/// A message that has been written to the socket is delivered even if the daemon is killed, but a
/// queued message is lost (see has_pending()). Messages are queued only if the supervisor is not
/// reading, because it is stopped or about 200 messages behind.
class Client {
 public:
  struct Callbacks {
    /// Called for each new client. The supervisor already keeps the connection under `name`. `fd`
    /// is non-blocking and close-on-exec.
    std::function<void(std::string name, Descriptor fd)> accepted;
    /// Called when the supervisor has exited while the daemon is still running. `accepted` is not
    /// called again, and the daemon will not be restarted after a crash. If managed(), the service
    /// manager terminates the daemon and restarts both processes.
    std::function<void()> exited;
    /// Called when the supervisor has re-executed itself.
    std::function<void()> replaced;
  };

  /// Takes ownership of `fd`, which is Role::channel, and waits up to ten seconds to receive
  /// `inherited`.
  ///
  /// Fails if the descriptor is not a supervisor channel, if the supervisor exits, times out or
  /// uses an older protocol, or if this process runs out of descriptors.
  [[nodiscard]] static Result<std::unique_ptr<Client>> adopt(int fd, InheritedState& inherited);
  /// Creates a client whose supervisor has exited.
  Client() = default;
  ~Client();
  Client(const Client&) = delete;
  Client& operator=(const Client&) = delete;

  /// Starts invoking the callbacks. Clients accepted earlier are queued in the socket until then.
  /// Call this only once. `loop` must outlive this object.
  void start(daemon::EventLoop& loop, Callbacks callbacks);

  /// Asks the supervisor to keep `fd` under `name`, replacing any descriptor with that name. The
  /// caller retains ownership of `fd` and must leave it open until the name is released or reused.
  /// The supervisor accepts connections on listening sockets whose names start with "listen". Names
  /// that start with "client-" are assigned by the supervisor. Returns false if `name` fails
  /// is_valid_name() or `fd` is negative.
  bool keep(const std::string& name, int fd);
  /// Asks the supervisor to close its copy of a descriptor. To close a connection, call
  /// shutdown(SHUT_RDWR), journal the disconnection, call release(), and then call close().
  void release(const std::string& name);
  /// Returns the descriptor that was passed to keep() under `name`, or -1.
  [[nodiscard]] int find_kept(const std::string& name) const noexcept;

  /// Reports that the daemon is serving requests. systemd, and the parent process in daemon mode,
  /// wait for this. `capacity` limits the number of concurrent clients that the supervisor accepts;
  /// 0 means no limit.
  void ready(std::uint64_t capacity = 0);
  /// Announces a clean shutdown. From now on the supervisor restarts the daemon only if it is
  /// killed, and only to complete the shutdown.
  void stopping();
  /// Exempts the previous daemon's crash from the back-off; see MessageType::kCrashAttributed.
  void crash_attributed();
  /// Sends a heartbeat to the supervisor's watchdog. Call this frequently during any wait.
  /// Heartbeats are rate-limited internally.
  void heartbeat();
  /// Like heartbeat(), but without the rate limit.
  void heartbeat_now();
  /// Returns the longest permitted interval between calls to heartbeat_now(), or `limit` if that is
  /// shorter.
  [[nodiscard]] std::chrono::microseconds max_idle_time(std::chrono::microseconds limit) const;

  // --- Privileged operations ---------------------------------------------------
  /// Sets the permit that accompanies each request(). Call this before dropping privileges.
  void set_permit(Descriptor permit) { permit_ = std::move(permit); }
  /// Sends a request for a file, and returns the reply. Blocks for up to two seconds. After a
  /// timeout, fails immediately until the supervisor has caught up.
  [[nodiscard]] Result<Message> request(const Message& message);
  /// Like request(), but returns only the reply's descriptor.
  [[nodiscard]] Result<Descriptor> open(MessageType type, const std::string& path,
                                        std::uint64_t value = 0);
  /// Fails if the supervisor reports that it could not load another daemon, in which case this one
  /// must not exit voluntarily. Blocks like request().
  [[nodiscard]] Result<void> check_restart();
  /// Sends a channel that holds a request. Fails if the supervisor has exited or is not reading.
  [[nodiscard]] Result<void> submit(Descriptor channel);

  // --- Live update -------------------------------------------------------------
  /// Asks the supervisor to start `program` with `args` (including argv[0]) after this process
  /// exits. If the new binary exits early or does not call ready() within `timeout`, the supervisor
  /// restarts the current binary. Unless `same_formats` is set, this rollback is possible only
  /// until the new binary calls taken_over().
  ///
  /// Blocks until all queued messages have been sent. Returns false if the supervisor has exited or
  /// is not reading, or if `args` exceeds the protocol limits. The caller should exit only on
  /// success.
  [[nodiscard]] bool exec(Descriptor program, const std::vector<std::string>& args,
                          std::chrono::microseconds timeout, bool same_formats = false);
  /// Reports that the new binary has recovered the old daemon's state and is about to modify it.
  /// Blocks until the message has been sent. If this returns false, the state must not be modified.
  [[nodiscard]] bool taken_over();

  // --- Hot swap (protocol/handover.hh) -----------------------------------------
  /// Makes the supervisor stop accepting clients. Clients that it has already accepted are first
  /// reported through the `accepted` callback. Returns the descriptor number, in the supervisor's
  /// process, of every kept descriptor. Blocks for up to two seconds and must not be called from a
  /// callback. Fails if there is no supervisor, if it does not reply, or if it exits.
  [[nodiscard]] Result<std::map<std::string, int>> hold();
  /// Undoes hold().
  void resume();
  /// Tells the supervisor which program to execute once this process has exited. After a successful
  /// call the supervisor does so regardless of the exit status, and the caller must exit
  /// immediately. Fails for the same reasons as hold(), if the supervisor has been replaced since
  /// hold(), or if the plan cannot be serialised.
  [[nodiscard]] Result<void> hand_over(const HandoverPlan& plan);
  /// Call this before exiting in order to be restarted. If the supervisor is re-executing, waits up
  /// to five seconds for it to receive all descriptors. Returns false if no supervisor
  /// will restart the daemon, although a service manager still may.
  [[nodiscard]] bool await_supervisor();

  /// Returns true if a service manager holds copies of all kept descriptors and restarts both
  /// processes when the supervisor exits.
  [[nodiscard]] bool managed() const noexcept { return managed_; }
  /// Returns the pid to write to the pid file. The value is stale after the supervisor exits.
  [[nodiscard]] pid_t supervisor_pid() const noexcept { return supervisor_pid_; }
  /// Returns false while there is no channel to a supervisor.
  [[nodiscard]] bool connected() const noexcept { return static_cast<bool>(channel_); }
  [[nodiscard]] bool has_pending() const noexcept { return channel_.has_pending(); }

 private:
  explicit Client(Descriptor socket) : channel_(std::move(socket)) {}

  Result<void> receive_inherited_state(InheritedState& inherited);
  void handle_hello(const Message& hello);
  void on_readable();
  void handle(Message& message);
  void handle_disconnect();
  /// Asks the supervisor to re-exec after a live update, so that it also runs the new version.
  void request_reexec();
  void send_current_program();
  void register_events();
  void send(Message message);
  void send_pending();
  /// Blocks until all queued messages have been sent. Returns false on timeout or disconnection.
  [[nodiscard]] bool drain();
  void queue_args(const std::vector<std::string>& args);

  Channel channel_;
  daemon::EventLoop* loop_ = nullptr;
  Callbacks callbacks_;
  daemon::EventHandle readable_;
  daemon::EventHandle writable_;
  std::map<std::string, int> kept_;        ///< The descriptors are not owned.
  std::map<std::string, int> fd_numbers_;  ///< Descriptor numbers in the supervisor's process.
  bool held_ = false;                      ///< The current supervisor has sent HELD.
  std::uint64_t disconnects_ = 0;          ///< Number of times that the channel has been closed.
  Descriptor plan_fd_;                     ///< Attached to the queued HANDOVER.
  Descriptor permit_;
  Channel unanswered_request_;
  Descriptor program_;  ///< Attached to the queued EXEC.
  pid_t supervisor_pid_ = 0;
  std::chrono::microseconds watchdog_timeout_{0};  ///< Zero if the watchdog is disabled.
  std::chrono::steady_clock::time_point next_heartbeat_{};
  bool managed_ = false;
  bool hello_received_ = false;  ///< The current supervisor has sent HELLO.
  bool ready_ = false;
  bool reexec_when_ready_ =
      false;                ///< True in the new binary of a live update until ready() is called.
  Channel reexec_channel_;  ///< Our end of the channel to use after REEXEC.
  Descriptor reexec_peer_;  ///< The supervisor's end, until it has been sent.
  std::uint64_t capacity_ = 0;             ///< The value passed to ready().
  logging::RateLimiter drop_log_limiter_;  ///< Limits log messages about dropped clients.
};

}  // namespace vxs::supervisor
