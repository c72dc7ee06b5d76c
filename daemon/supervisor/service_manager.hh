// systemd's side of the supervisor, without libsystemd: sd_notify(3) and the descriptor store.
#pragma once

#include <chrono>
#include <deque>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "daemon/host/process/descriptor.hh"
#include "daemon/supervisor/channel.hh"

namespace vxs::supervisor {

/// Most units that start us (those of the distributions, for xenstored) have neither a descriptor
/// store nor Restart=, and a manager does not tell a service which of the two it has: systemd has
/// FDSTORE= since version 254, and for Restart= nothing. So the unit says that it has both.
inline constexpr const char* kManagedVariable = "VXENSTORED_MANAGED";

/// Speaks to the service manager through a socket that never blocks: what it does not take is
/// queued, in order, and is never more than a few messages per descriptor. Without NOTIFY_SOCKET
/// nothing happens. One thread.
class ServiceManager {
 public:
  /// Reads NOTIFY_SOCKET, WATCHDOG_USEC and LISTEN_FDS with their companions, and kManagedVariable,
  /// and takes them out of the environment. What the store held comes back in `passed`: valid,
  /// unique names only, anything else is closed and removed from the store. Call it before any
  /// thread is started.
  [[nodiscard]] static ServiceManager from_environment(std::vector<KeptDescriptor>& passed);
  /// "NAME=VALUE" for the environment of the program that this process becomes, so that its
  /// from_environment() goes on with the same manager. REQUIRES !has_pending().
  [[nodiscard]] std::vector<std::string> variables() const;

  [[nodiscard]] bool active() const noexcept { return !address_.empty(); }
  /// The service manager keeps descriptors, and starts this process again when it dies.
  [[nodiscard]] bool restarts_us() const noexcept { return active() && restarts_us_; }
  /// WatchdogSec=; zero: off.
  [[nodiscard]] std::chrono::microseconds watchdog() const noexcept { return watchdog_; }

  /// "READY=1", "STOPPING=1". One that waits already is not queued again.
  void say(const std::string& state);
  /// Like say(), but at once, for a process that is no supervisor. False: it was not delivered.
  bool tell(const std::string& state);
  /// Says "WATCHDOG=1" if half of watchdog() is over since the last time.
  void say_alive(std::chrono::steady_clock::time_point now);
  /// When that is to be called next; nothing: never.
  [[nodiscard]] std::optional<std::chrono::steady_clock::time_point> next_alive() const noexcept {
    if (watchdog_.count() == 0) return std::nullopt;
    return next_alive_;
  }
  /// FDSTORE=1 with FDPOLL=0: otherwise the manager drops a descriptor whose other end hung up, and
  /// the daemon would never learn that it did. Does nothing unless restarts_us().
  void store(const std::string& name);
  /// FDSTOREREMOVE=1, if it is in the store.
  void remove(const std::string& name);
  /// The program that this process was before has stored it.
  void note_stored(const std::string& name) {
    if (restarts_us()) stored_.insert(name);
  }

  /// The socket, for when has_pending(): wants to become writable. -1: call again in a while.
  [[nodiscard]] int fd() const noexcept { return socket_.get(); }
  [[nodiscard]] bool has_pending() const noexcept { return !queue_.empty(); }
  /// Connects if need be (a manager may be away for a moment) and sends what is taken.
  void send_pending(const FindDescriptor& find);
  /// The same until nothing is pending, or so much time is over: false then.
  [[nodiscard]] bool send_all(const FindDescriptor& find, std::chrono::milliseconds patience);

 private:
  struct Order {
    enum class Kind : std::uint8_t { kSay, kStore, kRemove } kind;
    std::string text;  ///< the state, or the name
  };
  void take_passed(std::vector<KeptDescriptor>& passed);
  bool connect();

  std::string address_;  ///< a path, or '@' and a name of the abstract namespace
  bool restarts_us_ = false;
  std::chrono::microseconds watchdog_{0};
  std::chrono::steady_clock::time_point next_alive_{};
  process::Descriptor socket_;
  std::deque<Order> queue_;
  std::set<std::string> stored_;  ///< names the manager's store holds
};

}  // namespace vxs::supervisor
