#include "tests/crash/preserved/ring_link.hh"

#include <sys/eventfd.h>
#include <unistd.h>

#include <atomic>
#include <cerrno>
#include <cstring>
#include <optional>
#include <thread>
#include <utility>

#include "tests/crash/preserved/clock.hh"
#include "tests/crash/preserved/request_tracker.hh"

namespace vxs::test::preserved {
namespace {

using support::GuestPage;

// Bounds the wait, in case the notifying process is killed before it wakes the futex.
constexpr std::chrono::milliseconds kMaxWait{50};

class EventFd {
 public:
  EventFd() : fd_(eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK)) {
    if (fd_ < 0) throw Violation(std::string("eventfd: ") + std::strerror(errno));
  }
  ~EventFd() { close(fd_); }
  EventFd(const EventFd&) = delete;
  EventFd& operator=(const EventFd&) = delete;

  [[nodiscard]] int fd() const { return fd_; }
  void set() const { (void)eventfd_write(fd_, 1); }
  // Returns true if the eventfd was set.
  [[nodiscard]] bool clear() const {
    eventfd_t value = 0;
    return eventfd_read(fd_, &value) == 0;
  }

 private:
  int fd_;
};

// Turns the guest's event channel notifications into pollable descriptors, using a thread that
// waits for them. There is no thread under a simulated clock, because simulated time would advance
// while the thread is not scheduled.
class Interrupts {
 public:
  Interrupts(fakexen::Machine& machine, std::uint32_t domid) : machine_(machine), domid_(domid) {
    if (!Clock::is_simulated()) thread_ = std::thread([this] { run(); });
  }
  ~Interrupts() {
    if (!thread_.joinable()) return;
    stop_ = true;
    machine_.wake(domid_);
    thread_.join();
  }
  Interrupts(const Interrupts&) = delete;
  Interrupts& operator=(const Interrupts&) = delete;

  // Checks for new notifications. Does nothing if the thread is handling them.
  void poll_doorbell() const {
    if (thread_.joinable()) return;
    const std::uint32_t doorbell = machine_.doorbell(domid_);
    if (std::exchange(last_doorbell_, doorbell) == doorbell) return;
    readable.set();
    writable.set();
  }

  // Every notification sets both descriptors.
  EventFd readable, writable;

 private:
  void run() {
    const auto initial = machine_.domain(domid_);
    std::uint32_t seen = machine_.doorbell(domid_);
    while (initial && !stop_) {
      readable.set();
      writable.set();
      std::uint32_t doorbell = seen;
      while (doorbell == seen && !stop_) {
        doorbell = machine_.wait(domid_, seen, kMaxWait);
        const auto current = machine_.domain(domid_);
        if (current && current->instance_id == initial->instance_id && !current->dying) continue;
        readable.set();
        return;
      }
      seen = doorbell;
    }
  }

  fakexen::Machine& machine_;
  std::uint32_t domid_;
  mutable std::optional<std::uint32_t> last_doorbell_;
  std::atomic<bool> stop_ = false;
  std::thread thread_;
};

class RingLink : public Link {
 public:
  RingLink(fakexen::Machine& machine, support::FakeGuest& guest, OnDisconnect on_disconnect)
      : machine_(machine), guest_(guest), on_disconnect_(std::move(on_disconnect)) {
    interrupts_.emplace(machine, guest.domid());
  }

  [[nodiscard]] int fd() const override {
    interrupts_->poll_doorbell();
    return interrupts_->readable.fd();
  }
  [[nodiscard]] pollfd output_pollfd() const override {
    interrupts_->poll_doorbell();
    return {interrupts_->writable.fd(), POLLIN, 0};
  }
  [[nodiscard]] std::uint32_t domid() const override { return guest_.domid(); }

  long send(std::string_view bytes) override {
    if (full_ && !interrupts_->writable.clear()) return 0;
    check_error();
    std::size_t sent = 0;
    try {
      sent = guest_.send_some(bytes);
    } catch (const support::WireError&) {
      throw Violation("the request ring has invalid indices");
    }
    full_ = sent < bytes.size();
    return static_cast<long>(sent);
  }

  bool receive(std::string& bytes) override {
    if (!interrupts_->readable.clear()) return true;
    const auto domain = machine_.domain(guest_.domid());
    if (!domain || domain->dying) return false;
    check_error();
    const auto count = guest_.page().read_responses(bytes);
    if (!count) throw Violation("the reply ring has invalid indices");
    if (*count > 0) guest_.notify();
    return true;
  }

  void before_disconnect(bool domain_dies) override {
    interrupts_.reset();
    on_disconnect_(domain_dies);
  }

 private:
  void check_error() const {
    const auto error = guest_.page().get(GuestPage::kError);
    if (error != 0) throw Violation("the ring was disabled with error " + std::to_string(error));
  }

  fakexen::Machine& machine_;
  support::FakeGuest& guest_;
  OnDisconnect on_disconnect_;
  std::optional<Interrupts> interrupts_;
  bool full_ = false;
};

}  // namespace

std::unique_ptr<Link> make_ring_link(fakexen::Machine& machine, support::FakeGuest& guest,
                                     OnDisconnect on_disconnect) {
  return std::make_unique<RingLink>(machine, guest, std::move(on_disconnect));
}

}  // namespace vxs::test::preserved
