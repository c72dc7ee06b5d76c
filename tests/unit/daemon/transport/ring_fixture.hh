// The fixture for ring transport tests. It connects in-memory guests to the real RingServer and
// Server, and lets the test run each loop iteration explicitly.
#pragma once

#include <gtest/gtest.h>

#include <map>
#include <memory>
#include <string>
#include <vector>

#include "daemon/server/server.hh"
#include "daemon/transport/ring_server.hh"
#include "tests/support/daemon/core_fixture.hh"
#include "tests/support/daemon/memory_hypervisor.hh"
#include "tests/support/daemon/ring_guest.hh"
#include "tests/support/daemon/session_area.hh"

namespace vxs::test {

// Runs a callback in the middle of Server::handle(), and collects warnings.
class InterruptingObserver final : public daemon::Observer {
 public:
  std::vector<std::string> warnings;
  /// Calls `callback` once, while the next TRANSACTION_START is executing. At that point the
  /// request no longer needs its payload, as is the case when RELEASE detaches a ring.
  void interrupt(std::function<void()> callback) { interruption_ = std::move(callback); }
  void object_event(bool created, std::string_view kind, const void*) override {
    if (created && kind == "transaction" && interruption_) std::exchange(interruption_, nullptr)();
  }
  void request_in(const daemon::Peer&, const protocol::Header&, std::string_view) override {}
  /// Calls `callback` after each write to a ring, before the daemon continues with the next one.
  void after_each_write(std::function<void()> callback) {
    enabled_switches_ = static_cast<std::uint8_t>(logging::TraceSwitch::kIo);
    after_write_ = std::move(callback);
  }
  void message_out(logging::TraceDirection, const daemon::Peer&, const protocol::Header&,
                   std::string_view) override {
    after_write_();
  }
  void warn(std::string_view message) override { warnings.emplace_back(message); }
  void info(std::string_view) override {}
  void error(std::string_view) override {}

 private:
  std::function<void()> interruption_;
  std::function<void()> after_write_;
};

class RingTest : public testing::Test {
 protected:
  explicit RingTest(FakeJournal::Mode mode = FakeJournal::Mode::kImmediate,
                    const daemon::ServerOptions& options = {})
      : journal(mode),
        head(stats, perms,
             store::Tree(stats, make_perms({{.domid = 0}, any_domain_read_write()}),
                         make_perms({{.domid = 0}}), make_perms({{.domid = 0}})),
             0),
        domains(0, {}),
        rings(loop, xen),
        server(options, journal, clock, head, domains, observer) {
    rings.start(server, {.sessions = *sessions, .report = report, .resets = resets});
  }
  ~RingTest() override {
    for (auto& [domid, guest] : guests) rings.detach(domid);
  }

  static protocol::PermEntry any_domain_read_write() {
    return {.domid = kDomIdAny, .access = protocol::Access::kBoth};
  }
  store::PermRef make_perms(const std::vector<protocol::PermEntry>& entries) {
    return perms.intern(entries);
  }

  struct Guest {
    DomId domid = 0;
    daemon::Port port = 0;
    // Keeps the page alive for as long as the guest exists. The daemon has its own mapping.
    std::shared_ptr<MemoryHypervisor::Page> memory;
    std::unique_ptr<support::RingGuest> ring;
    daemon::Connection* connection = nullptr;
    std::vector<std::string> received;  // messages, formatted as in CoreTest::take_output()
  };

  // Creates a domain with a ring page, but does not attach the ring.
  Guest& create(DomId domid) {
    Guest& guest = guests[domid];
    guest.domid = domid;
    guest.port = domid + 10U;
    guest.memory = xen.add_domain(domid, guest.port).page;
    guest.ring =
        std::make_unique<support::RingGuest>(protocol::RingPageView(guest.memory->bytes.data()));
    return guest;
  }
  daemon::Connection& connect(DomId domid, std::uint32_t features = daemon::kOfferedFeatures) {
    daemon::Connection::Peer peer;
    peer.id = server.new_connection_id();
    peer.caller.domid = domid;
    peer.caller.privileged = domid == 0;
    peer.features = features;
    peer.ring = true;
    return server.add_connection(std::move(peer));
  }
  using StartMode = daemon::Rings::StartMode;
  // Introduces a domain, creating it if necessary, and runs one loop iteration.
  Guest& introduce(DomId domid, StartMode start_mode = StartMode::kFresh,
                   std::uint32_t features = daemon::kOfferedFeatures) {
    Guest& guest = guests.contains(domid) ? guests.at(domid) : create(domid);
    EXPECT_TRUE(rings.attach(domid, guest.port, true));
    guest.connection = &connect(domid, features);
    rings.serve(domid, *guest.connection, start_mode);
    iterate();
    return guest;
  }
  // Detaches the ring and removes the connection, as RELEASE and domain destruction do.
  void release(Guest& guest) {
    rings.detach(guest.domid);
    server.remove_connection(*guest.connection);
    guest.connection = nullptr;
  }

  /// Runs one loop iteration.
  void iterate() {
    loop.run_once(true);
    rings.serve_backlog();
    server.end_iteration();
    rings.flush();
  }
  // Runs loop iterations until no work is left, but at most `limit`. Returns the number of
  // iterations.
  int run_until_idle(int limit = 1000) {
    int count = 0;
    do {
      iterate();
      ++count;
    } while (rings.has_backlog() && count < limit);
    return count;
  }
  void signal(const Guest& guest) { xen.signal(guest.domid, guest.port); }
  static protocol::RingPageView page(const Guest& guest) { return guest.ring->page(); }

  // Reads all available replies and events from the ring into `guest.received`.
  void drain(Guest& guest) {
    bool read_any = false;
    while (guest.ring->read_from_ring()) read_any = true;
    if (read_any) signal(guest);
    while (const auto frame = guest.ring->next_frame()) {
      std::string text = frame->payload;
      if (frame->header.type == wire::kWatchEvent) {
        text = "event " + text;
        std::replace(text.begin(), text.end(), '\0', ' ');
      }
      while (!text.empty() && (text.back() == '\0' || text.back() == ' ')) text.pop_back();
      guest.received.push_back(std::move(text));
    }
  }
  std::vector<std::string> take_messages(Guest& guest) {
    drain(guest);
    return std::exchange(guest.received, {});
  }

  // Writes `bytes` to the ring in chunks of at most `chunk_size`, running the loop and reading
  // replies after each chunk.
  void send(Guest& guest, std::string_view bytes, std::size_t chunk_size = protocol::kRingSize) {
    for (int i = 0; i < 100'000 && !bytes.empty(); ++i) {
      bytes.remove_prefix(guest.ring->write_to_ring(bytes, chunk_size));
      signal(guest);
      iterate();
      drain(guest);
    }
    EXPECT_TRUE(bytes.empty()) << "the daemon stopped consuming the request";
  }
  // Sends a request and returns the first message received, which is normally its reply.
  std::string call(Guest& guest, std::uint32_t type, std::string_view payload,
                   std::uint32_t tx_id = 0) {
    (void)take_messages(guest);
    send(guest, support::RingGuest::frame(type, payload, tx_id));
    for (int i = 0; i < 1000 && guest.received.empty(); ++i) {
      iterate();
      drain(guest);
    }
    if (guest.received.empty()) return "no reply";
    const std::string reply = guest.received.front();
    guest.received.erase(guest.received.begin());
    return reply;
  }
  std::string write(Guest& guest, const std::string& path, std::string_view value) {
    return call(guest, wire::kWrite, zstrings({path}).append(value));
  }
  std::string read(Guest& guest, const std::string& path) {
    return call(guest, wire::kRead, zstrings({path}));
  }

  store::PermTable perms;
  store::TreeStats stats;
  FakeJournal journal;
  ManualClock clock;
  InterruptingObserver observer;
  transactions::Head head;
  daemon::Domains domains;
  MemoryHypervisor xen;
  daemon::EventLoop loop;
  std::map<DomId, Guest> guests;
  std::unique_ptr<daemon::Sessions> sessions =
      daemon::Sessions::from_area(daemon::test::make_area({.slots = 256}));
  store::RecoveryReport report;
  daemon::RingResets resets;
  daemon::RingServer rings;
  daemon::Server server;
};

}  // namespace vxs::test
