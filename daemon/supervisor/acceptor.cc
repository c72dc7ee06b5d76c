#include "daemon/supervisor/acceptor.hh"

#include <fmt/format.h>
#include <sys/socket.h>
#include <time.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <string>
#include <utility>

#include "daemon/logging/spdlog.hh"
#include "store/base/clocks.hh"
#include "store/base/crash_point.hh"

namespace vxs::supervisor {
namespace {

constexpr std::chrono::milliseconds kMinAcceptBackoff{10};
constexpr std::chrono::milliseconds kMaxBackoff{1000};

/// Used as the first client number. No earlier supervisor can have reached this number since boot,
/// because a supervisor accepts fewer than a million connections per second. Names must be unique
/// because a daemon may treat two descriptors with the same name as the same connection.
std::uint64_t microseconds_since_boot() { return static_cast<std::uint64_t>(since_boot_us()); }

}  // namespace

Acceptor::Acceptor(KeptDescriptors& kept, std::size_t max_descriptors)
    : kept_(kept),
      max_descriptors_(max_descriptors),
      capacity_(max_descriptors),
      next_client_(microseconds_since_boot()) {}

void Acceptor::reserve_name(std::string_view name) noexcept {
  if (const auto number = client_number(name)) next_client_ = std::max(next_client_, *number + 1);
}

void Acceptor::set_capacity(std::size_t capacity) noexcept {
  capacity_ = capacity == 0 ? max_descriptors_ : std::min(capacity, max_descriptors_);
}

// An accept4() that finds no connection still allocates a socket, and costs more than a poll().
void Acceptor::accept(int listener, Channel& daemon) {
  if (is_full()) return back_off("descriptor limit reached");
  Descriptor client(::accept4(listener, nullptr, nullptr, SOCK_NONBLOCK | SOCK_CLOEXEC));
  if (!client) {
    if (errno == EAGAIN || errno == EINTR || errno == ECONNABORTED) return;
    return back_off(std::strerror(errno));
  }
  VXS_CRASH_POINT("supervisor-accepting");
  backoff_ = std::chrono::milliseconds(0);
  const std::string name = client_name(next_client_++);
  kept_.keep_new_client(name, std::move(client));
  daemon.queue(Message{.type = MessageType::kAccepted, .name = name});
  VXS_CRASH_POINT("supervisor-accepted");
}

void Acceptor::back_off(const char* reason) {
  // Rate-limit the warning, because each short-lived client could otherwise trigger one.
  const auto text = fmt::format("supervisor: cannot accept new clients: {}; retrying", reason);
  if (const auto line = limiter_.filter(0, Clock::now(), text)) spdlog::warn("{}", *line);
  backoff_ = std::clamp(2 * backoff_, kMinAcceptBackoff, kMaxBackoff);
  retry_at_ = Clock::now() + backoff_;
}

}  // namespace vxs::supervisor
