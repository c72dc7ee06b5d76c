#include "daemon/transport/sessions.hh"

#include <fmt/format.h>
#include <sys/socket.h>
#include <sys/wait.h>

#include <cerrno>
#include <cstring>
#include <utility>

#include "daemon/logging/spdlog.hh"
#include "daemon/supervisor/protocol/message.hh"
#include "store/base/crash_point.hh"
#include "store/base/plural.hh"
#include "store/base/random.hh"
#include "store/base/result.hh"
#include "store/base/unix_socket.hh"

namespace vxs::daemon {
namespace {

/// A request that was executing during this many consecutive crashes is not retried.
constexpr unsigned kPoisonCrashes = 2;
/// The threshold after a kill by another process. It is higher because the signal may come from the
/// OOM killer in response to the request, but may equally be unrelated.
constexpr unsigned kPoisonKills = 4;
/// Preferred number of slots: enough for every possible domain, and as many socket clients.
constexpr std::uint32_t kSlots = SessionArea::Options().slots;
constexpr std::uint32_t kMinSlots = 32;

Result<std::unique_ptr<SessionArea>> create_largest_area() {
  for (std::uint32_t slots = kSlots;; slots /= 2) {
    auto created = SessionArea::create({.slots = slots});
    if (created && slots < kSlots) {
      spdlog::warn(
          "the address space or file size limit is too low: limiting the number of connections "
          "to {}",
          slots);
    }
    if (created || slots <= kMinSlots) return created;
  }
}

}  // namespace

Result<std::unique_ptr<Sessions>> Sessions::open(supervisor::Client& supervisor,
                                                 supervisor::InheritedState& inherited_state,
                                                 bool adopt_only) {
  Descriptor area_fd = inherited_state.take(kSessionAreaName);
  std::unique_ptr<SessionArea> area;
  if (area_fd) {
    auto adopted = SessionArea::adopt(std::move(area_fd), adopt_only);
    if (adopted) {
      area = std::move(*adopted);
      for (const auto& damage : area->corruption_messages()) {
        spdlog::error("cannot restore a connection after the restart, closing it: {}", damage);
      }
    } else if (adopt_only) {
      return tl::unexpected(adopted.error());
    } else {
      spdlog::error("cannot restore connections: {}; closing all of them", adopted.error().text());
    }
  }
  if (adopt_only && !area) return damaged("cannot restore the session area: not found");
  if (!area) area = VXS_TRY(create_area());
  std::unique_ptr<Sessions> sessions(new Sessions(&supervisor, std::move(area)));
  sessions->attribute_exit(inherited_state);
  sessions->take_clients(inherited_state);
  return sessions;
}

void Sessions::attribute_exit(const supervisor::InheritedState& inherited_state) {
  CrashLedger ledger = area_->crash_ledger();
  const int status = inherited_state.previous_status;
  // An uncaught exception causes an error status instead of a signal.
  const bool is_own_fault = ledger.fault_flag() != 0 || (WIFEXITED(status) && status != 0 &&
                                                         !supervisor::is_planned_restart(status));
  if (WIFSIGNALED(status) && !is_own_fault) poison_threshold_ = kPoisonKills;
  // After a rollback, the binary that crashed is no longer running.
  const auto crash = ledger.count_previous_exit(is_own_fault && inherited_state.update ==
                                                                    supervisor::UpdateRole::kNone);
  if (!crash) return;
  spdlog::error("the previous daemon crashed while working for dom{}", crash->domid);
  // A request also runs other work, such as the rebases and the clean-up of other domains.
  const bool is_request = crash->work == Work::kRequest;
  if (is_request) crashed_domid_ = crash->domid;
  if (!is_request && crash->is_contained) area_->acquit_request();
  // Only a crash that cannot repeat indefinitely is exempt from the back-off. The host's count is
  // reset at each start, so its limit is that of poison requests.
  const bool is_bounded =
      crash->domid == CrashLedger::kHost
          ? is_request && area_->crash() && area_->crash()->count <= kPoisonCrashes
          : crash->is_contained;
  if (is_bounded) supervisor_->crash_attributed();
}

Result<std::unique_ptr<SessionArea>> Sessions::create_area() {
  auto area = VXS_TRY(create_largest_area());
  std::uint64_t secret = 0;
  while (secret == 0) secret = random_bits();
  area->set_hash_seed(secret);
  return area;
}

std::unique_ptr<Sessions> Sessions::from_area(std::unique_ptr<SessionArea> area,
                                              supervisor::InheritedState clients) {
  std::unique_ptr<Sessions> sessions(new Sessions(nullptr, std::move(area)));
  sessions->take_clients(clients);
  return sessions;
}

Sessions::Sessions(supervisor::Client* supervisor, std::unique_ptr<SessionArea> area)
    : supervisor_(supervisor), area_(std::move(area)), poison_threshold_(kPoisonCrashes) {
  index_unclaimed_rings();
}

void Sessions::index_unclaimed_rings() {
  for (SessionSlot* slot : area_->open_slots()) {
    if (slot->kind() == SessionKind::kRing) unclaimed_rings_.emplace(slot->peer().domid, slot);
  }
}

std::optional<std::size_t> Sessions::store_area(std::string_view saved, Seq seq) {
  const bool is_new = area_->restarts() == 0;
  std::optional<std::size_t> count = 0;
  if (is_new && !saved.empty()) {
    count = restore_rings(saved, *area_);
    area_->set_published_seq(seq);
    index_unclaimed_rings();
    restored_from_checkpoint_ = true;
  }
  VXS_CRASH_POINT("start-rings-restored");
  if (is_new && supervisor_ != nullptr) supervisor_->keep(kSessionAreaName, area_->fd());
  return count;
}

void Sessions::release(std::uint64_t number) {
  if (supervisor_ != nullptr) supervisor_->release(supervisor::client_name(number));
}

void Sessions::take_clients(supervisor::InheritedState& inherited_state) {
  for (auto& entry : inherited_state.descriptors) {
    if (!entry.fd) continue;
    if (const auto number = supervisor::client_number(entry.name)) {
      inherited_sockets_.emplace(*number, std::move(entry.fd));
    }
  }
}

std::size_t Sessions::close_all_clients() {
  std::size_t count = 0;
  for (SessionSlot* slot : area_->open_slots()) {
    if (slot->kind() != SessionKind::kSocket) continue;
    auto found = inherited_sockets_.extract(slot->descriptor());
    if (!found.empty() && is_connected(found.mapped())) has_dropped_clients_ = true;
    close_client(*slot, found.empty() ? Descriptor() : std::move(found.mapped()));
    ++count;
  }
  return count;
}

std::vector<Sessions::RestoredClient> Sessions::take_restored_clients() {
  std::vector<RestoredClient> clients;
  for (SessionSlot* slot : area_->open_slots()) {
    if (slot->kind() != SessionKind::kSocket) continue;
    auto found = inherited_sockets_.extract(slot->descriptor());
    if (found.empty()) {
      area_->close_slot(*slot);
    } else {
      clients.push_back({slot, std::move(found.mapped())});
    }
  }
  return clients;
}

std::map<std::uint64_t, Descriptor> Sessions::take_new_clients() {
  auto new_clients = std::exchange(inherited_sockets_, {});
  std::size_t lost = 0;
  for (auto it = new_clients.begin(); it != new_clients.end();) {
    if (!SessionSlot::has_received(it->second.get())) {
      ++it;
      continue;
    }
    // The previous daemon may have crashed while it was closing this connection.
    if (is_connected(it->second)) has_dropped_clients_ = true;
    reject(it->first, std::move(it->second));
    it = new_clients.erase(it);
    ++lost;
  }
  if (lost > 0)
    spdlog::warn("closing {}: session state was lost in the restart", plural(lost, "connection"));
  return new_clients;
}

SessionSlot* Sessions::add(const Connection::Peer& peer, std::uint64_t number) {
  if (!has_free_slot()) return nullptr;
  auto slot = area_->open_slot({.connection = peer.id,
                                .kind = SessionKind::kSocket,
                                .descriptor = number,
                                .peer = {.domid = peer.caller.domid,
                                         .pid = peer.pid,
                                         .uid = peer.uid,
                                         .features = peer.features,
                                         .command = peer.command}});
  return slot ? *slot : nullptr;
}

void Sessions::close_client(SessionSlot& slot, Descriptor fd) {
  const std::uint64_t number = slot.descriptor();
  if (fd) (void)::shutdown(fd.get(), SHUT_RDWR);
  VXS_CRASH_POINT("client-shut-down");
  area_->close_slot(slot);
  release(number);
  VXS_CRASH_POINT("client-released");
}

void Sessions::reject(std::uint64_t number, Descriptor fd) {
  (void)::shutdown(fd.get(), SHUT_RDWR);
  release(number);
}

// --- rings -----------------------------------------------------------------------

SessionSlot* Sessions::take_ring(ConnectionId connection, DomId domid) {
  const auto [begin, end] = unclaimed_rings_.equal_range(domid);
  for (auto it = begin; it != end; ++it) {
    SessionSlot* const slot = it->second;
    if (slot->connection() != connection) continue;
    unclaimed_rings_.erase(it);
    return slot;
  }
  return nullptr;
}

SessionSlot* Sessions::add_ring(const Connection::Peer& peer, Seq reset_seq, bool host_ring) {
  auto slot = area_->open_slot({.connection = peer.id,
                                .kind = SessionKind::kRing,
                                .descriptor = 0,
                                .peer = {.domid = peer.caller.domid,
                                         .pid = 0,
                                         .uid = 0,
                                         .features = peer.features,
                                         .command = {}},
                                .ring_reset_seq = reset_seq,
                                .host_ring = host_ring});
  return slot ? *slot : nullptr;
}

void Sessions::close_unclaimed_rings(const std::function<bool(const SessionSlot&)>& keep) {
  std::erase_if(unclaimed_rings_, [&](const auto& entry) {
    if (keep && keep(*entry.second)) return false;
    area_->close_slot(*entry.second);
    return true;
  });
}

std::uint64_t Sessions::poison_ordinal(const SessionSlot& slot) const noexcept {
  const auto& crash = area_->crash();
  const bool poison = crash && crash->slot == slot.index() && crash->count >= poison_threshold_;
  return poison ? crash->ordinal : 0;
}

bool Sessions::begin_replay(store::RequestId request) {
  if (!area_->crash() || area_->crash()->ordinal != request.ordinal) return true;
  for (const SessionSlot* slot : open_slots()) {
    if (slot->index() != area_->crash()->slot || slot->connection() != request.connection) continue;
    if (poison_ordinal(*slot) != 0) {
      spdlog::error(
          "discarding the journal record of request {} of connection {}: it crashes the daemon",
          request.ordinal, request.connection);
      return false;
    }
    is_replaying_crashed_request_ = true;
    area_->begin_request(*slot, request.ordinal);
    area_->crash_ledger().switch_to(crashed_domid_, Work::kRequest);
  }
  return true;
}

void Sessions::end_replay() noexcept {
  if (!std::exchange(is_replaying_crashed_request_, false)) return;
  area_->end_request();
  area_->crash_ledger().end_work();
}

}  // namespace vxs::daemon
