// systemd integration without libsystemd: sd_notify(3) messages and the file descriptor store.
#pragma once

#include <chrono>
#include <deque>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "daemon/supervisor/protocol/channel.hh"
#include "store/base/descriptor.hh"

namespace vxs::supervisor {

/// A unit sets this variable to 1 to declare that it has both a descriptor store and Restart=. Most
/// units that start vxenstored (the distributions' xenstored units) have neither, and a service
/// cannot detect them: systemd exports FDSTORE= only since version 254, and exports nothing for
/// Restart=.
inline constexpr const char* kManagedVariable = "VXENSTORED_MANAGED";

/// The age at which a client enters the descriptor store. Most clients disconnect sooner, and
/// storing one costs more than serving it: systemd 257 clones itself to close each descriptor.
inline constexpr std::chrono::milliseconds kStoreDelay{100};

/// Sends notifications to the service manager over a non-blocking socket. Messages that cannot be
/// sent immediately are queued in order. The queue is bounded by a few messages per descriptor.
/// Nothing is sent if NOTIFY_SOCKET is unset. Not thread-safe.
class ServiceManager {
 public:
  /// Reads NOTIFY_SOCKET, WATCHDOG_USEC, LISTEN_FDS, their related variables and kManagedVariable,
  /// and removes them from the environment. Descriptors from the store are returned in `passed`.
  /// Those with an invalid or duplicate name are closed. Call this before starting any threads.
  [[nodiscard]] static ServiceManager from_environment(std::vector<KeptDescriptor>& passed);
  /// Returns the "NAME=VALUE" entries that from_environment() needs to reconnect to the same
  /// service manager after an exec.
  [[nodiscard]] std::vector<std::string> environment() const;

  [[nodiscard]] bool active() const noexcept { return !address_.empty(); }
  /// Returns true if the service manager stores descriptors and restarts this process when it
  /// exits.
  [[nodiscard]] bool is_managed() const noexcept { return active() && managed_; }
  /// Returns the WatchdogSec= interval, or zero if the watchdog is disabled.
  [[nodiscard]] std::chrono::microseconds watchdog() const noexcept { return watchdog_; }

  /// Queues a state such as "READY=1" or "STOPPING=1", unless it is already queued.
  void notify(const std::string& state);
  /// Like notify(), but blocks for up to 100 ms to send the message, for use outside the
  /// supervisor's loop. Returns false if it was not delivered.
  bool notify_sync(const std::string& state);
  /// Queues "WATCHDOG=1" if a quarter of the watchdog interval has passed since the last heartbeat.
  /// It is due only after half of the interval, so it rarely needs a wake-up of its own.
  void heartbeat(std::chrono::steady_clock::time_point now);
  /// Undoes the notifications that precede a hot swap to C xenstored: restarts the watchdog, if
  /// one is configured, and clears the status text.
  void resume_monitoring();
  /// Returns when heartbeat() is next due, or nullopt if the watchdog is disabled.
  [[nodiscard]] std::optional<std::chrono::steady_clock::time_point> next_heartbeat()
      const noexcept {
    if (watchdog_.count() == 0) return std::nullopt;
    return next_heartbeat_;
  }
  /// Queues FDSTORE=1 for a descriptor. FDPOLL=0 is included, because the service manager would
  /// otherwise drop a descriptor whose peer has hung up, and the daemon would never see the
  /// disconnection. Does nothing unless is_managed().
  void store(const std::string& name);
  /// Like store(), but takes effect after kStoreDelay, and only if the descriptor is still open.
  void store_later(const std::string& name);
  /// Queues every descriptor that store_later() has delayed.
  void store_delayed();
  /// Returns when send_pending() is next due for a delayed descriptor, if there is one.
  [[nodiscard]] std::optional<std::chrono::steady_clock::time_point> next_store() const noexcept {
    if (delayed_.empty()) return std::nullopt;
    return delayed_.front().due;
  }
  [[nodiscard]] bool is_stored(const std::string& name) const { return stored_.contains(name); }
  /// Stores a descriptor after all queued messages, even if it has been stored or queued before.
  void store_again(const std::string& name);
  /// Queues FDSTOREREMOVE=1 if the descriptor is in the store.
  void remove(const std::string& name);
  /// Records that the descriptor was already stored before a re-exec.
  void mark_stored(const std::string& name) {
    if (is_managed()) stored_.insert(name);
  }

  /// Returns the socket to poll for writability while has_pending(). Returns -1 if it is not
  /// connected, in which case send_pending() should be retried later.
  [[nodiscard]] int fd() const noexcept { return socket_.get(); }
  [[nodiscard]] bool has_pending() const noexcept { return !queue_.empty(); }
  /// Sends as many queued messages as possible. Reconnects if necessary, because the service
  /// manager can be briefly unavailable.
  void send_pending(const FindDescriptor& find);
  /// Blocks until all messages are sent, including the delayed descriptors. Returns false if
  /// `timeout` expires first.
  [[nodiscard]] bool send_all(const FindDescriptor& find, std::chrono::milliseconds timeout);

 private:
  struct Notification {
    enum class Kind : std::uint8_t { kState, kStore, kRemove } kind;
    std::string text;  ///< The state string or the descriptor name.
  };
  struct DelayedStore {
    std::chrono::steady_clock::time_point due;
    std::string name;
  };
  bool connect();
  void receive_stored(std::vector<KeptDescriptor>& passed);

  std::string address_;  ///< A path, or '@' followed by a name in the abstract namespace.
  bool managed_ = false;
  std::chrono::microseconds watchdog_{0};
  std::chrono::steady_clock::time_point next_heartbeat_{};
  Descriptor socket_;
  std::deque<Notification> queue_;
  std::deque<DelayedStore> delayed_;  ///< Oldest first.
  std::set<std::string> stored_;      ///< Names in the service manager's descriptor store.
};

}  // namespace vxs::supervisor
