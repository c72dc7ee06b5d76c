// Descriptors that outlive the daemon: kept by the supervisor, by name.
#pragma once

#include <sys/types.h>

#include <chrono>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "daemon/host/event_loop.hh"
#include "daemon/host/logging/rate_limiter.hh"
#include "daemon/host/process/descriptor.hh"
#include "daemon/host/process/start_error.hh"
#include "daemon/supervisor/channel.hh"
#include "daemon/supervisor/hand_over.hh"
#include "daemon/supervisor/successor.hh"

namespace vxs::supervisor {

/// The role of this start in a live update (supervisor/message.hh).
enum class UpdateRole : std::uint8_t {
  kNone,
  kTrial,     ///< the new program: it says taken_over() before it changes anything
  kFailed,    ///< the old one again: previous_status says how the new one ended
  kTimedOut,  ///< the same, because the new one took too long
};

/// What a daemon finds at its start.
struct Inheritance {
  /// In the order of their names. Empty: this is the first daemon, or the one before kept nothing.
  std::vector<KeptDescriptor> descriptors;
  std::uint64_t starts = 0;  ///< by this supervisor; 1: it never started another
  int previous_status = 0;   ///< how the daemon before ended, as wait(2) tells; 0: there was none
  UpdateRole update = UpdateRole::kNone;

  /// Moves the descriptor of this name out; none if there is none.
  [[nodiscard]] process::Descriptor take(std::string_view name);
};

/// The supervisor as the daemon sees it. One thread, the loop's. After adopt() nothing waits: what
/// the socket does not take at once is queued and sent by the loop.
///
/// What was handed to the socket survives a kill of the daemon, what is still queued does not;
/// has_pending() tells, and only a supervisor that does not read (it is stopped, or 200 messages
/// behind) lets anything be queued.
class Client {
 public:
  struct Callbacks {
    /// A client connected, and is kept under this name already. Non-blocking, close-on-exec.
    std::function<void(std::string name, process::Descriptor fd)> accepted;
    /// The supervisor died, and the daemon goes on. `successor`: another supervisor was started and
    /// gets all that is kept. Without one, no client is accepted and the daemon is not restarted,
    /// unless a service manager ends this daemon and starts both again.
    std::function<void(bool successor)> died;
    /// Another supervisor took over; supervisor_pid() is new (pid file).
    std::function<void()> replaced;
  };

  /// Takes VXENSTORED_SUPERVISOR_FD out of the environment and waits, at most ten seconds, until
  /// the supervisor has filled `inheritance`. Null if there is no such variable, and so no
  /// supervisor. Call it before any thread is started. Errors: the descriptor is no supervisor's;
  /// the supervisor died.
  [[nodiscard]] static process::StartResult<std::unique_ptr<Client>> adopt(
      Inheritance& inheritance);
  ~Client();
  Client(const Client&) = delete;
  Client& operator=(const Client&) = delete;

  /// Begins to call back. Clients that connect before wait in the socket. Once; the loop outlives
  /// this object.
  void start(daemon::EventLoop& loop, Callbacks callbacks);

  /// Keeps a descriptor from now on; one of the same name is replaced. The caller still owns `fd`,
  /// which stays open until release(), or until the name is kept anew. Names as
  /// is_valid_name has them; those that begin with "listen" are accepted on if they
  /// listen; those that begin with "client-" are the supervisor's to give. False: no such name.
  bool keep(const std::string& name, int fd);
  /// Ends the keeping. For a connection: shutdown(SHUT_RDWR), the record of its end, this, close.
  void release(const std::string& name);
  /// The descriptor that keep() was given under this name; -1: none.
  [[nodiscard]] int kept(const std::string& name) const noexcept;

  /// Requests are answered from now on: what systemd, and the parent of the daemon form, wait for.
  /// The supervisor accepts no more clients than there is `room` for at once; 0: any number.
  void ready(std::uint64_t room = 0);
  /// An orderly end: another daemon is started only if this one is killed, and to end in order.
  void stopping();
  /// This process does not hang. Call it often from ready() on, and while a start waits: the
  /// supervisor, which kills a silent daemon, is told no more often than it needs.
  void alive();

  // --- live update -------------------------------------------------------------
  /// Asks for `program` to be started with these words, the first of which is its argv[0], when
  /// this process has ended. If it is not ready() within `patience`, or ends before, this program
  /// is started again; without `same_formats` only until it says taken_over(). False: the
  /// supervisor is not there, does not read, or cannot be told that many words; end only if that is
  /// well. All that was said before has arrived then.
  [[nodiscard]] bool exec(process::Descriptor program, const std::vector<std::string>& words,
                          std::chrono::microseconds patience, bool same_formats = false);
  /// The new program reproduced the state, and begins to change it. False: the supervisor was not
  /// told, and nothing may be changed.
  [[nodiscard]] bool taken_over();
  /// The words of this process's own command line.
  [[nodiscard]] static std::vector<std::string> own_words();

  // --- hot swap (supervisor/hand_over.hh) --------------------------------------
  /// Makes the supervisor stop accepting. accepted() first reports the clients accepted so far.
  /// Returns the numbers that all kept descriptors have at the supervisor. Waits at most two
  /// seconds; do not call it from a callback. Errors: there is no supervisor, it does not answer,
  /// or it died (a successor knows nothing of this call).
  [[nodiscard]] process::StartResult<std::map<std::string, int>> hold();
  /// Takes that back.
  void go_on();
  /// What the supervisor is to become when this process has ended, which is to be the next thing it
  /// does: from success on it becomes that, however this process ends. Errors: as
  /// hold(), also if it is not the supervisor any more that hold() asked; the order cannot be
  /// written down.
  [[nodiscard]] process::StartResult<void> hand_over(const HandOver& order);
  /// Call it before this process ends to be started again. If the supervisor died, waits at most
  /// five seconds until its successor has all descriptors. False: no supervisor will start another
  /// daemon, though a service manager may.
  [[nodiscard]] bool await_supervisor();

  /// A service manager has all that is kept, and starts supervisor and daemon again when the former
  /// dies.
  [[nodiscard]] bool managed() const noexcept { return managed_; }
  /// The pid for the pid file. Of a dead one until replaced().
  [[nodiscard]] pid_t supervisor_pid() const noexcept { return supervisor_pid_; }
  /// False between died() and replaced().
  [[nodiscard]] bool connected() const noexcept { return static_cast<bool>(channel_); }
  [[nodiscard]] bool has_pending() const noexcept { return channel_.has_pending(); }

 private:
  explicit Client(process::Descriptor socket) : channel_(std::move(socket)) {}

  process::StartResult<void> receive_inheritance(Inheritance& inheritance);
  void take_hello(const Message& hello);
  void on_readable();
  void handle(Message& message);
  void handle_death();
  /// After a live update: the supervisor is to be of the new version, too.
  void renew_supervisor();
  void tell_program();
  void watch();
  void send(Message message);
  void send_pending();
  /// Until the socket has taken everything. False: it does not.
  [[nodiscard]] bool drain();
  void queue_words(const std::vector<std::string>& words);

  Channel channel_;
  daemon::EventLoop* loop_ = nullptr;
  Callbacks callbacks_;
  daemon::Interest readable_;
  daemon::Interest writable_;
  std::map<std::string, int> kept_;     ///< not owned
  std::map<std::string, int> numbers_;  ///< of what is kept, at the supervisor
  bool held_ = false;                   ///< HELD came, and its sender lives
  std::uint64_t deaths_ = 0;            ///< of supervisors
  process::Descriptor order_;           ///< of HAND_OVER, on its way
  process::Descriptor program_;         ///< that exec() or a new supervisor is told of
  pid_t supervisor_pid_ = 0;
  std::chrono::microseconds patience_{0};  ///< the supervisor's with a silent daemon; 0: no end
  std::chrono::steady_clock::time_point next_alive_{};
  bool managed_ = false;  ///< by a service manager
  bool greeted_ = false;  ///< this supervisor said HELLO
  bool ready_ = false;
  Successor successor_;
  bool updated_ = false;                ///< the new program of a live update, until it is ready
  process::Descriptor renewal_;         ///< RENEW: our end
  process::Descriptor renewal_theirs_;  ///< the other one, on its way
  bool renewed_ = false;                ///< this supervisor was renewed, and has yet to say HELLO
  std::uint64_t room_ = 0;              ///< of ready()
  logging::RateLimiter lost_;           ///< of lines about clients that did not arrive
};

}  // namespace vxs::supervisor
