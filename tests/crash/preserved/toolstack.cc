#include "tests/crash/preserved/toolstack.hh"

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <sstream>
#include <utility>

#include "tests/crash/preserved/reply_checks.hh"
#include "tests/crash/preserved/ring_link.hh"
#include "tests/support/fake_machine.hh"

namespace vxs::test::preserved {
namespace {

using std::chrono::milliseconds;
using support::Frame;
using support::GuestPage;
using support::zstrings;

// Each guest alternates between two domids. These must lie outside the range 1 to 9, which the
// clients use in permission lists. Otherwise, destroying a guest would remove its entries from
// those lists (C16), which the clients do not expect.
constexpr std::uint32_t kFirstDomid = 100;
constexpr std::uint32_t kReconnectFeature = 1;  // A19
const std::string kIntroduceDomainPath = "@introduceDomain", kReleaseDomainPath = "@releaseDomain";

template <class T>
T checked(const fakexen::Result<T>& result, const char* what) {
  if (!result) throw Violation(std::string(what) + ": " + std::strerror(result.error()));
  if constexpr (!std::is_void_v<T>) return *result;
}

}  // namespace

Toolstack::Toolstack(const ToolstackConfig& config, fakexen::Machine& machine, SharedState& shared,
                     const Connect& connect)
    : machine_(machine),
      shared_(shared),
      random_(config.seed ^ 0x9e3779b9),
      first_index_(config.first_index),
      stock_compatible_(config.stock_compatible),
      link_(connect()),
      tracker_(true, [this](const support::Event& event) { on_event(event); }, {}) {
  if (!link_) throw Violation("the toolstack cannot connect");
  for (std::size_t n = 0; n < config.guests; ++n) {
    Guest guest;
    guest.client = config.first_index + n;
    guest.domid = kFirstDomid + 2 * static_cast<std::uint32_t>(n);
    guests_.push_back(std::move(guest));
  }
  // With a depth, the event path includes the domid (D18).
  for (const std::string& special : {kIntroduceDomainPath, kReleaseDomainPath}) {
    queue_expecting_ok(
        support::kWatch,
        stock_compatible_ ? zstrings({special, special}) : zstrings({special, special, "1"}), {});
  }
}

Toolstack::~Toolstack() = default;

void Toolstack::count_operation(std::uint64_t& counter) {
  ++counter;
  if (shared_.daemon_down) ++counts_.while_down;
}

Toolstack::Guest* Toolstack::find_guest(std::uint32_t domid) {
  const auto n = (domid - kFirstDomid) / 2;
  return domid < kFirstDomid || n >= guests_.size() ? nullptr : &guests_[n];
}

// Communication with the daemon.

void Toolstack::queue_expecting_ok(std::uint32_t type, std::string payload,
                                   std::function<void()> on_success) {
  tracker_.queue_request(type, std::move(payload), 0,
                         [on_success = std::move(on_success)](const Frame& reply) {
                           std::string error = check_status(reply, "");
                           if (error.empty() && on_success) on_success();
                           return error;
                         });
}

// The event does not identify the domain, and one event may cover several domains.
void Toolstack::on_event_without_domid(const std::string& special) {
  const auto seen = std::find(initial_events_.begin(), initial_events_.end(), special);
  if (seen == initial_events_.end()) return initial_events_.push_back(special);
  for (Guest& guest : guests_) {
    (special == kIntroduceDomainPath ? guest.awaiting_introduce_event
                                     : guest.awaiting_release_event)
        .reset();
  }
}

void Toolstack::on_event(const support::Event& event) {
  if (event.path == event.token) {
    if (stock_compatible_) on_event_without_domid(event.token);
    return;  // This is the initial event, or an event without a domid.
  }
  const bool known = event.token == kIntroduceDomainPath || event.token == kReleaseDomainPath;
  const auto domid = known && event.path.starts_with(event.token + '/')
                         ? parse_decimal(event.path.substr(event.token.size() + 1))
                         : -1;
  Guest* const guest = domid < 0 ? nullptr : find_guest(static_cast<std::uint32_t>(domid));
  if (guest == nullptr) {
    throw Violation("watch event for an unknown domain: " + event.path + " " + event.token);
  }
  // A late event for the guest's other domid is not a violation, but does not count as the expected
  // event.
  if (event.token == kIntroduceDomainPath && guest->domid == domid)
    guest->awaiting_introduce_event.reset();
  if (event.token == kReleaseDomainPath &&
      (guest->domid == domid || guest->previous_domid == static_cast<std::uint32_t>(domid))) {
    guest->awaiting_release_event.reset();
  }
}

void Toolstack::exchange_messages(Time now) {
  std::string bytes;
  const bool open = link_->receive(bytes);
  tracker_.on_received(bytes, now);
  if (!open) throw Violation("the daemon closed the connection");
  while (tracker_.wants_to_send(now)) {
    const long sent = link_->send(tracker_.sendable_bytes(now));
    if (sent < 0) throw Violation("the daemon closed the connection");
    if (sent == 0) return;
    tracker_.on_sent(static_cast<std::size_t>(sent), now);
  }
}

void Toolstack::run_once(Time now) {
  try {
    exchange_messages(now);
    shared_.toolstack_overdue = false;
    for (Guest& guest : guests_) {
      advance(guest, now);
      if (check_overdue(guest, Time{}, now).empty()) continue;
      shared_.toolstack_overdue = true;
      if (shared_.daemon_down) continue;
      if (const auto error = check_overdue(guest, shared_.up_since, now); !error.empty())
        throw Violation(error);
    }
    exchange_messages(now);
  } catch (const Violation& violation) {
    throw Violation("toolstack: " + std::string(violation.what()) + "\nRecent messages:\n" +
                    tracker_.transcript());
  }
}

milliseconds Toolstack::max_wait() const {
  const bool busy = std::any_of(guests_.begin(), guests_.end(), [](const Guest& guest) {
    return guest.phase != Phase::kConnected && guest.phase != Phase::kIntroducing;
  });
  return milliseconds(busy ? 1 : 50);
}

// Domain lifecycle.

void Toolstack::set_phase(Guest& guest, Phase phase, Time now, std::uint64_t max_delay_ms) {
  guest.phase = phase;
  guest.since = now;
  guest.due = now + milliseconds(max_delay_ms == 0 ? 0 : random_below(max_delay_ms));
}

void Toolstack::advance(Guest& guest, Time now) {
  if (now < guest.due) return;
  switch (guest.phase) {
    case Phase::kAwaitingRemoval:
      return poll_removal(guest, now);
    case Phase::kAbsent:
      return create_domain(guest, now);
    case Phase::kReconnecting:
      if (guest.ring->page().get(GuestPage::kConnection) == 0) {
        set_phase(guest, Phase::kReady, now);
      }
      return;
    case Phase::kShutDown:
      return destroy(guest, now);
    case Phase::kIntroducing:
    case Phase::kReady:
    case Phase::kConnected:
    case Phase::kReleasing:
      return;
  }
}

std::string Toolstack::check_overdue(const Guest& guest, Time from, Time now) const {
  const auto is_overdue = [&](const std::optional<Time>& since) {
    return since && now - std::max(*since, from) > shared_.timeout;
  };
  const std::string domain = "domain " + std::to_string(guest.domid);
  const std::string previous_domain = "domain " + std::to_string(guest.previous_domid);
  if (is_overdue(guest.since)) {
    switch (guest.phase) {
      case Phase::kAwaitingRemoval:
        return previous_domain + " is dead but still introduced";
      case Phase::kAbsent:
        return "the page of a dead domain is still mapped: " + domain;
      case Phase::kReconnecting:
        return domain + " requested a reconnection, but the daemon ignored it (A20)";
      case Phase::kIntroducing:
      case Phase::kReleasing:
        return "no reply to the toolstack's request for " + domain;
      case Phase::kReady:
      case Phase::kConnected:
      case Phase::kShutDown:
        break;
    }
  }
  if (is_overdue(guest.awaiting_introduce_event))
    return "no " + kIntroduceDomainPath + " event for " + domain;
  if (is_overdue(guest.awaiting_release_event))
    return "no " + kReleaseDomainPath + " event for " + previous_domain;
  return "";
}

void Toolstack::poll_removal(Guest& guest, Time now) {
  if (guest.query_in_flight) return;
  guest.query_in_flight = true;
  guest.due = now + milliseconds(3);
  tracker_.queue_request(support::kIsDomainIntroduced,
                         zstrings({std::to_string(guest.previous_domid)}), 0,
                         [this, &guest](const Frame& reply) {
                           guest.query_in_flight = false;
                           if (reply.payload == std::string("F\0", 2)) {
                             set_phase(guest, Phase::kAbsent, Clock::now(), 20);
                           } else if (reply.payload != std::string("T\0", 2)) {
                             return std::string("expected T or F");
                           }
                           return std::string();
                         });
}

void Toolstack::create_domain(Guest& guest, Time now) {
  fakexen::Uuid handle{};
  const std::uint64_t number = ++handle_counter_;
  std::memcpy(handle.data(), &number, sizeof number);
  const auto result = machine_.create_domain(guest.domid, handle);
  if (!result && result.error() == EEXIST) {
    guest.due = now + milliseconds(2);  // The previous domain with this domid is still dying.
    return;
  }
  checked(result, "create_domain");
  count_operation(counts_.created);
  guest.ring = std::make_unique<support::FakeGuest>(machine_, guest.domid);
  // Sometimes start in the state that init-dom0less leaves its guests in (A21).
  if (random_below(8) == 0) guest.ring->page().set(GuestPage::kConnection, 1);
  set_phase(guest, Phase::kIntroducing, now);
  guest.awaiting_introduce_event = now;
  introduce(guest, true);
}

void Toolstack::introduce(Guest& guest, bool is_new_domain) {
  queue_expecting_ok(support::kIntroduce, guest.ring->introduce_payload(),
                     [this, &guest, is_new_domain] {
                       if (is_new_domain) return verify_subtree(guest);
                       clear_subtree(guest);
                     });
}

// Removes the guest's nodes after a soft reset. They may or may not still exist: if Xen does not
// provide unique domain IDs, the daemon treats a closed event channel as the death of the domain.
void Toolstack::clear_subtree(Guest& guest) {
  tracker_.queue_request(
      support::kDirectory, zstrings({client_root(guest.client)}), 0,
      [this, &guest](const Frame& reply) {
        if (reply.is_error()) return std::string("the guest's root node is missing");
        std::istringstream names(reply.payload);
        for (std::string name; std::getline(names, name, '\0');) {
          if (name == "beat") continue;
          queue_expecting_ok(support::kRm, zstrings({client_root(guest.client) + '/' + name}), {});
        }
        verify_subtree(guest);
        return std::string();
      });
}

// Checks that only the root and the heartbeat node remain from the subtree's previous owner.
void Toolstack::verify_subtree(Guest& guest) {
  tracker_.queue_request(
      support::kDirectory, zstrings({client_root(guest.client)}), 0, [](const Frame& reply) {
        return !reply.is_error() && reply.payload == zstrings({"beat"})
                   ? ""
                   : "nodes of a dead domain remain, or the heartbeat node is missing";
      });
  tracker_.queue_request(support::kRead, zstrings({heartbeat_path(guest.client)}), 0,
                         [this, &guest](const Frame& reply) {
                           const Time now = Clock::now();
                           const auto number = reply.is_error() ? -1 : parse_decimal(reply.payload);
                           if (number < 0 || !shared_.heartbeats[guest.client].resync(
                                                 static_cast<std::uint64_t>(number), now)) {
                             return std::string("unexpected heartbeat value for this guest");
                           }
                           set_phase(guest, Phase::kReady, now);
                           return std::string();
                         });
}

std::unique_ptr<Link> Toolstack::connect(std::size_t client) {
  Guest& guest = guests_.at(client - first_index_);
  if (guest.phase != Phase::kReady) return nullptr;
  // Wait for the expected events, so that the events of a later domain cannot mask a lost one.
  if (guest.awaiting_introduce_event || guest.awaiting_release_event) return nullptr;
  const GuestPage& page = guest.ring->page();
  if (page.get(GuestPage::kConnection) != 0)
    throw Violation("the ring is not in the connected state (A21)");
  if (!stock_compatible_ && (page.get(GuestPage::kFeatures) & kReconnectFeature) == 0) {
    throw Violation("the ring page has lost its feature bits (A19)");
  }
  set_phase(guest, Phase::kConnected, Clock::now());
  return make_ring_link(machine_, *guest.ring, [this, &guest](bool domain_dies) {
    on_guest_disconnect(guest, domain_dies);
  });
}

// Guest disconnection.

void Toolstack::on_guest_disconnect(Guest& guest, bool domain_dies) {
  const Time now = Clock::now();
  if (!domain_dies) return reconnect(guest, now);
  // No soft reset with C xenstored: after a repeated INTRODUCE it still replies to requests that
  // were pending (F3).
  const auto roll = random_below(stock_compatible_ ? 4 : 5);
  if (roll == 4) return soft_reset(guest, now);
  guest.awaiting_release_event = now;
  guest.previous_domid = guest.domid;
  switch (roll) {
    case 0: {
      count_operation(counts_.shut_down);
      const auto reason = random_below(2) == 0 ? support::kPoweroff : support::kCrash;
      checked(machine_.shutdown(guest.domid, reason), "shutdown");
      return set_phase(guest, Phase::kShutDown, now, 40);
    }
    case 1:
      return release(guest, now);
    default:
      return destroy(guest, now);
  }
}

void Toolstack::reconnect(Guest& guest, Time now) {
  count_operation(counts_.reconnected);
  guest.ring->page().set(GuestPage::kConnection, 1);
  guest.ring->notify();
  set_phase(guest, Phase::kReconnecting, now);
}

void Toolstack::soft_reset(Guest& guest, Time now) {
  count_operation(counts_.reintroduced);
  checked(machine_.reset_ports(guest.domid), "reset_ports");
  checked(machine_.alloc_store_port(guest.domid), "alloc_store_port");
  guest.ring->reinitialise();
  set_phase(guest, Phase::kIntroducing, now);
  introduce(guest, false);
}

void Toolstack::destroy(Guest& guest, Time now) {
  count_operation(counts_.destroyed);
  guest.ring.reset();
  const std::uint32_t domid = guest.domid;
  checked(machine_.destroy(std::span(&domid, 1)), "destroy");
  if (random_below(2) == 0) {
    ++counts_.reused;
    // C xenstored does not compare domain handles. Until it has noticed the death, it would mistake
    // the new domain for the old one.
    if (!stock_compatible_) return set_phase(guest, Phase::kAbsent, now, 40);
  } else {
    guest.domid = kFirstDomid + ((guest.domid - kFirstDomid) ^ 1U);
  }
  set_phase(guest, Phase::kAwaitingRemoval, now);
}

// The domain keeps running, and is introduced again as if it were a new one (F6).
void Toolstack::release(Guest& guest, Time now) {
  count_operation(counts_.released);
  set_phase(guest, Phase::kReleasing, now);
  queue_expecting_ok(support::kRelease, zstrings({std::to_string(guest.domid)}), [this, &guest] {
    const Time released_at = Clock::now();
    set_phase(guest, Phase::kIntroducing, released_at);
    guest.awaiting_introduce_event = released_at;
    introduce(guest, true);
  });
}

// Status.

std::string Toolstack::format_statistics() const {
  return "guests: " + std::to_string(counts_.created) + " domains, " +
         std::to_string(counts_.reused) + " with a reused domid; " +
         std::to_string(counts_.destroyed) + " destroyed, " + std::to_string(counts_.shut_down) +
         " of those after a shutdown, " + std::to_string(counts_.released) + " released; " +
         std::to_string(counts_.reconnected) + " rings reconnected, " +
         std::to_string(counts_.reintroduced) + " reintroduced; " +
         std::to_string(counts_.while_down) + " operations while the daemon was down";
}

bool Toolstack::is_quiesced() const {
  return tracker_.pending_count() == 0 &&
         std::all_of(guests_.begin(), guests_.end(), [](const Guest& guest) {
           return guest.phase == Phase::kConnected && !guest.awaiting_introduce_event &&
                  !guest.awaiting_release_event;
         });
}

std::string Toolstack::describe_busy() const {
  for (const Guest& guest : guests_) {
    if (guest.phase == Phase::kConnected && !guest.awaiting_introduce_event &&
        !guest.awaiting_release_event)
      continue;
    return "guest " + std::to_string(guest.client) + ", domain " + std::to_string(guest.domid) +
           ", phase " + std::to_string(static_cast<int>(guest.phase)) +
           (guest.awaiting_introduce_event ? ", no " + kIntroduceDomainPath : "") +
           (guest.awaiting_release_event ? ", no " + kReleaseDomainPath : "") +
           "\nRecent toolstack messages:\n" + tracker_.transcript();
  }
  return "the toolstack is waiting for a reply\n" + tracker_.transcript();
}

}  // namespace vxs::test::preserved
