#include "daemon/transport/sessions.hh"

#include <fmt/format.h>
#include <signal.h>
#include <spdlog/spdlog.h>
#include <sys/random.h>
#include <sys/socket.h>
#include <sys/wait.h>

#include <cerrno>
#include <cstring>
#include <utility>

#include "daemon/supervisor/message.hh"
#include "store/crash_point.hh"

namespace vxs::daemon {
namespace {

/// A request that was executing during this many consecutive crashes is not retried.
constexpr unsigned kPoisonCrashes = 2;
/// The threshold after SIGKILL. It is higher because the signal may come from the OOM killer in
/// response to the request, but may equally be unrelated.
constexpr unsigned kPoisonKills = 4;
/// Preferred number of slots. It is lower under TSan, which needs much of the address space.
#if defined(VXS_TSAN)
constexpr std::uint32_t kSlots = 256;
#else
constexpr std::uint32_t kSlots = 8192;
#endif
constexpr std::uint32_t kFewestSlots = 32;

tl::expected<std::unique_ptr<SessionArea>, std::string> create_area(bool is_private) {
  for (std::uint32_t slots = kSlots;; slots /= 2) {
    auto created = SessionArea::create({.slots = slots, .is_private = is_private});
    if (created && slots < kSlots) {
      spdlog::warn("insufficient address space: limiting the number of connections to {}", slots);
    }
    if (created || slots <= kFewestSlots) return created;
  }
}

}  // namespace

tl::expected<std::unique_ptr<Sessions>, std::string> Sessions::open(
    supervisor::Client* supervisor, supervisor::Inheritance& inheritance, bool adopt_only) {
  process::Descriptor old;
  for (auto& kept : inheritance.descriptors) {
    if (kept.name == kSessionAreaName) old = std::move(kept.fd);
  }
  std::unique_ptr<SessionArea> area;
  if (old) {
    auto adopted = SessionArea::adopt(std::move(old));
    if (adopted) {
      area = std::move(*adopted);
      for (const auto& damage : area->damage()) {
        spdlog::error("cannot restore a connection after the restart, closing it: {}", damage);
      }
    } else if (adopt_only) {
      return tl::unexpected(adopted.error());
    } else {
      spdlog::error("cannot restore connections: {}; closing all of them", adopted.error());
    }
  }
  if (adopt_only && (!area || !area->damage().empty())) {
    return tl::unexpected(fmt::format("cannot restore the session area: {}",
                                      area ? area->damage().front() : "not found"));
  }
  if (!area) {
    auto created = begin_area(supervisor == nullptr);
    if (!created) return tl::unexpected(created.error());
    area = std::move(*created);
  }
  std::unique_ptr<Sessions> connections(new Sessions(supervisor, std::move(area)));
  const int status = inheritance.previous_status;
  if (WIFSIGNALED(status) && WTERMSIG(status) == SIGKILL) {
    connections->poison_deaths_ = kPoisonKills;
  }
  connections->take_clients(inheritance);
  return connections;
}

tl::expected<std::unique_ptr<SessionArea>, std::string> Sessions::begin_area(bool is_private) {
  auto area = create_area(is_private);
  if (!area) return area;
  std::uint64_t secret = 0;
  while (secret == 0) {
    if (::getrandom(&secret, sizeof secret, 0) != sizeof secret) {
      return tl::unexpected(
          fmt::format("cannot generate a random number: {}", std::strerror(errno)));
    }
  }
  (*area)->set_tag(secret);
  return area;
}

std::unique_ptr<Sessions> Sessions::over(std::unique_ptr<SessionArea> area) {
  return std::unique_ptr<Sessions>(new Sessions(nullptr, std::move(area)));
}

Sessions::Sessions(supervisor::Client* supervisor, std::unique_ptr<SessionArea> area)
    : supervisor_(supervisor), area_(std::move(area)), poison_deaths_(kPoisonCrashes) {
  find_rings();
}

void Sessions::find_rings() {
  for (SessionSlot* slot : area_->open_slots()) {
    if (slot->kind() == SessionKind::kRing) rings_.emplace(slot->peer().domid, slot);
  }
}

std::optional<std::size_t> Sessions::keep_area(std::string_view saved, Seq seq) {
  const bool begun = area_->restarts() == 0;
  std::optional<std::size_t> count = 0;
  if (begun && !saved.empty()) {
    count = restore_rings(saved, *area_);
    area_->set_published_seq(seq);
    find_rings();
    were_saved_ = true;
  }
  VXS_CRASH_POINT("start-rings-restored");
  if (begun && supervisor_ != nullptr) supervisor_->keep(kSessionAreaName, area_->fd());
  return count;
}

void Sessions::release(std::uint64_t number) {
  if (supervisor_ != nullptr) supervisor_->release(supervisor::client_name(number));
}

void Sessions::take_clients(supervisor::Inheritance& inheritance) {
  for (auto& kept : inheritance.descriptors) {
    if (!kept.fd) continue;
    if (const auto number = supervisor::client_number(kept.name)) {
      inherited_.emplace(*number, std::move(kept.fd));
    }
  }
}

void Sessions::forget_all(supervisor::Client& supervisor, supervisor::Inheritance& inheritance) {
  for (auto& kept : inheritance.descriptors) {
    const bool client = supervisor::client_number(kept.name).has_value();
    if (!client && kept.name != kSessionAreaName) continue;
    if (client && kept.fd) (void)::shutdown(kept.fd.get(), SHUT_RDWR);
    supervisor.release(kept.name);
    kept.fd.reset();
  }
}

std::size_t Sessions::forget_all() {
  std::size_t count = 0;
  for (SessionSlot* slot : area_->open_slots()) {
    if (slot->kind() != SessionKind::kSocket) continue;
    auto found = inherited_.extract(slot->descriptor());
    end(*slot, found.empty() ? process::Descriptor() : std::move(found.mapped()));
    ++count;
  }
  return count;
}

std::vector<Sessions::Survivor> Sessions::take_survivors() {
  std::vector<Survivor> survivors;
  for (SessionSlot* slot : area_->open_slots()) {
    if (slot->kind() != SessionKind::kSocket) continue;
    auto found = inherited_.extract(slot->descriptor());
    if (found.empty()) {
      area_->close_slot(*slot);
    } else {
      survivors.push_back({slot, std::move(found.mapped())});
    }
  }
  return survivors;
}

std::map<std::uint64_t, process::Descriptor> Sessions::take_newcomers() {
  auto newcomers = std::exchange(inherited_, {});
  std::size_t lost = 0;
  for (auto one = newcomers.begin(); one != newcomers.end();) {
    if (!SessionSlot::has_received(one->second.get())) {
      ++one;
      continue;
    }
    refuse(one->first, std::move(one->second));
    one = newcomers.erase(one);
    ++lost;
  }
  if (lost > 0)
    spdlog::warn("closing {} connection{}: session state was lost in the restart", lost,
                 lost == 1 ? "" : "s");
  return newcomers;
}

SessionSlot* Sessions::add(const Connection::Peer& peer, std::uint64_t number) {
  if (!has_room()) return nullptr;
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

void Sessions::end(SessionSlot& slot, process::Descriptor fd) {
  const std::uint64_t number = slot.descriptor();
  if (fd) (void)::shutdown(fd.get(), SHUT_RDWR);
  VXS_CRASH_POINT("client-shut-down");
  area_->close_slot(slot);
  release(number);
  VXS_CRASH_POINT("client-released");
}

void Sessions::refuse(std::uint64_t number, process::Descriptor fd) {
  (void)::shutdown(fd.get(), SHUT_RDWR);
  release(number);
}

// --- rings -----------------------------------------------------------------------

SessionSlot* Sessions::take_ring(ConnectionId connection, DomId domid) {
  const auto [begin, end] = rings_.equal_range(domid);
  for (auto one = begin; one != end; ++one) {
    SessionSlot* const slot = one->second;
    if (slot->connection() != connection) continue;
    rings_.erase(one);
    return slot;
  }
  return nullptr;
}

SessionSlot* Sessions::add_ring(const Connection::Peer& peer, Seq begun, bool host_ring) {
  auto slot = area_->open_slot({.connection = peer.id,
                                .kind = SessionKind::kRing,
                                .descriptor = 0,
                                .peer = {.domid = peer.caller.domid,
                                         .pid = 0,
                                         .uid = 0,
                                         .features = peer.features,
                                         .command = {}},
                                .ring_begun = begun,
                                .host_ring = host_ring});
  return slot ? *slot : nullptr;
}

void Sessions::forget_rings(const std::function<bool(const SessionSlot&)>& stays) {
  std::erase_if(rings_, [&](const auto& one) {
    if (stays && stays(*one.second)) return false;
    area_->close_slot(*one.second);
    return true;
  });
}

std::uint64_t Sessions::poison_in(const SessionSlot& slot) const noexcept {
  const auto& crash = area_->crash();
  const bool poison = crash && crash->slot == slot.index() && crash->count >= poison_deaths_;
  return poison ? crash->ordinal : 0;
}

}  // namespace vxs::daemon
