// The main thread's event loop: RAII wrappers around libevent.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <mutex>
#include <vector>

struct event;
struct event_base;

namespace vxs::daemon {

class EventLoop;

/// Owns the registration of a file descriptor, signal or timer event. Destroying the handle
/// unregisters the event, and the event's own callback may do so. A handle must not outlive its
/// EventLoop.
class EventHandle {
 public:
  EventHandle() noexcept;
  EventHandle(EventHandle&&) noexcept;
  EventHandle& operator=(EventHandle&&) noexcept;
  ~EventHandle();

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
  [[nodiscard]] EventHandle readable(int fd, Callback callback);
  [[nodiscard]] EventHandle writable(int fd, Callback callback);
  [[nodiscard]] EventHandle timer(Callback callback);
  [[nodiscard]] EventHandle signal(int number, Callback callback);

  /// Schedules `task` to run on the loop's thread in the next iteration. Thread-safe.
  void post(Callback task);

  /// Runs one loop iteration: waits for events, unless `non_blocking` is set, and runs their
  /// callbacks.
  void run_once(bool non_blocking);

 private:
  [[nodiscard]] EventHandle create_event(int fd, short events, Callback callback);
  void run_posted();

  event_base* base_;
  int wake_fd_;
  EventHandle wake_;
  std::mutex mutex_;
  std::vector<Callback> posted_;
};

}  // namespace vxs::daemon
