#include "daemon/transport/transports.hh"

#include <chrono>
#include <cstdint>
#include <thread>
#include <utility>

#include "daemon/logging/spdlog.hh"
#include "daemon/transport/quorum.hh"
#include "daemon/transport/saved_rings.hh"
#include "store/base/byte_size.hh"
#include "store/base/crash_point.hh"
#include "store/base/plural.hh"
#include "store/journal/checkpoint/checkpoint.hh"

namespace vxs::daemon {
namespace {

constexpr std::int64_t kSyncTimeoutUs = 2'000'000;
constexpr std::int64_t kBacklogTimeoutUs = 1'000'000;
/// Time allowed for guests to read their replies and complete partial requests.
constexpr std::int64_t kRingDrainTimeoutUs = 200'000;

}  // namespace

void Transports::start() {
  if (deps_.lease != nullptr) {
    lease_readable_ = deps_.loop.readable(deps_.lease->fd(), [this] { receive_lease(); });
    lease_readable_.enable();
  }
  deps_.sockets.start();
}

void Transports::flush() {
  // Do not use Journal::durable_seq() here. Another thread can advance it at any time, and the
  // outboxes contain only the output of released records.
  const Seq released = deps_.server.end_iteration();
  if (deps_.lease != nullptr) deps_.lease->request(deps_.journal.last_seq());
  deps_.sockets.flush();
  if (deps_.rings != nullptr) deps_.rings->flush();
  VXS_CRASH_POINT("events-queued");
  deps_.sessions.set_published_seq(released);
}

bool Transports::sync_and_flush() {
  deps_.server.refusals().flush();
  store::Journal& journal = deps_.journal;
  flush();
  const auto deadline = deps_.clock.monotonic_us() + kSyncTimeoutUs;
  while (journal.durable_seq() < journal.last_seq() && !journal.failing() &&
         deps_.clock.monotonic_us() < deadline) {
    deps_.supervisor.heartbeat();
    std::this_thread::sleep_for(std::chrono::milliseconds(1));
    if (deps_.lease != nullptr) receive_lease();
  }
  flush();
  return journal.durable_seq() == journal.last_seq();
}

void Transports::finish_backlog() {
  const auto deadline = deps_.clock.monotonic_us() + kBacklogTimeoutUs;
  deps_.sockets.drain();
  while ((has_backlog() || deps_.server.has_more_work() ||
          deps_.server.admission().has_space_waiters()) &&
         deps_.clock.monotonic_us() < deadline) {
    deps_.supervisor.heartbeat();
    deps_.sockets.serve_backlog();
    if (deps_.rings != nullptr) deps_.rings->serve_backlog();
    flush();
    deps_.server.apply_throttling();
  }
}

void Transports::stop_reading() {
  deps_.sockets.stop_reading();
  if (deps_.rings != nullptr) deps_.rings->stop_reading();
}

void Transports::drain_rings() {
  if (deps_.rings == nullptr) return;
  const auto deadline = deps_.clock.monotonic_us() + kRingDrainTimeoutUs;
  while (deps_.rings->has_pending_io() && deps_.clock.monotonic_us() < deadline) {
    std::this_thread::sleep_for(std::chrono::milliseconds(1));
    deps_.loop.run_once(true);
    deps_.rings->serve_backlog();
    flush();
    deps_.server.apply_throttling();
  }
}

std::string Transports::save_rings() {
  if (deps_.rings == nullptr) return {};
  deps_.rings->record_indices();
  SavedRings saved = deps_.sessions.save(store::kMaxRingsBytes);
  if (saved.lost_events != 0) {
    spdlog::warn(
        "in-flight guest data exceeds {}: dropping the unread watch events of {}, largest first",
        format_size(store::kMaxRingsBytes), plural(saved.lost_events, "guest"));
  }
  if (saved.omitted != 0) {
    spdlog::warn(
        "in-flight guest data exceeds the limit: dropping the open transactions and unread replies "
        "of {}, largest first",
        plural(saved.omitted, "guest"));
  }
  return std::move(saved.bytes);
}

void Transports::receive_lease() {
  receive_lease_or_exit(*deps_.lease, deps_.journal, deps_.supervisor);
  deps_.sockets.on_lease_renewed();
}

}  // namespace vxs::daemon
