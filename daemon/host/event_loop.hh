// The main thread's event loop: RAII wrappers around libevent.
#pragma once

#include <algorithm>
#include <cstdint>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <utility>
#include <vector>

struct event;
struct event_base;

namespace vxs::daemon {

class EventLoop;

/// Owns the registration of a file descriptor, signal or timer event. Destroying the handle
/// unregisters the event, and the event's own callback may do so. A handle must not outlive its
/// EventLoop.
class Interest {
 public:
  Interest() noexcept;
  Interest(Interest&&) noexcept;
  Interest& operator=(Interest&&) noexcept;
  ~Interest();

  /// Starts or stops waiting for the event. Timers are started with enable_after().
  void enable();
  void disable();
  /// Arms a timer to fire once after `microseconds`. Only valid for timers.
  void enable_after(std::int64_t microseconds);

 private:
  friend class EventLoop;
  struct State;
  std::unique_ptr<State> state_;
};

/// Not thread-safe, except for post().
class EventLoop {
 public:
  /// Throws std::system_error if the epoll instance or the eventfd cannot be created, which makes
  /// start-up fail.
  EventLoop();
  ~EventLoop();
  EventLoop(const EventLoop&) = delete;
  EventLoop& operator=(const EventLoop&) = delete;

  using Callback = std::function<void()>;
  /// These four functions return a disabled handle. Descriptor events are level-triggered.
  [[nodiscard]] Interest readable(int fd, Callback callback);
  [[nodiscard]] Interest writable(int fd, Callback callback);
  [[nodiscard]] Interest timer(Callback callback);
  [[nodiscard]] Interest signal(int number, Callback callback);

  /// Schedules `task` to run on the loop's thread in the next iteration. Thread-safe.
  void post(Callback task);

  /// Runs one loop iteration: waits for events, unless `non_blocking` is set, and runs their
  /// callbacks.
  void run_once(bool poll);

 private:
  [[nodiscard]] Interest make(int fd, short what, Callback callback);
  void run_posted();

  event_base* base_;
  int wake_fd_;
  Interest wake_;
  std::mutex mutex_;
  std::vector<Callback> posted_;
};

/// A one-shot timer that tracks its deadline. All times are in microseconds and must come from the
/// same monotonic clock.
class Alarm {
 public:
  Alarm(EventLoop& loop, EventLoop::Callback ring)
      : timer_(loop.timer([this, ring = std::move(ring)] {
          at_us_.reset();
          ring();
        })) {}
  Alarm(Alarm&&) = delete;

  /// Returns true if the alarm is armed with a deadline at or before `us`.
  [[nodiscard]] bool fires_by(std::int64_t us) const noexcept { return at_us_ && *at_us_ <= us; }
  void set(std::int64_t at_us, std::int64_t now_us) {
    at_us_ = at_us;
    timer_.enable_after(std::max<std::int64_t>(at_us - now_us, 0));
  }

 private:
  Interest timer_;
  std::optional<std::int64_t> at_us_;
};

}  // namespace vxs::daemon
