// Fuzzes the ring transport. The input is a sequence of actions by three hostile guests and the
// toolstack, each encoded as an opcode byte followed by its operands. A fourth, well-behaved guest
// must still receive a reply afterwards.
#include <array>
#include <cstring>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "daemon/server/server.hh"
#include "daemon/transport/ring_server.hh"
#include "tests/fuzz/check.hh"
#include "tests/support/daemon/fake_journal.hh"
#include "tests/support/daemon/memory_hypervisor.hh"
#include "tests/support/daemon/ring_guest.hh"

namespace {

using namespace vxs;
using fuzz::check;
using test::MemoryHypervisor;

constexpr DomId kHostileGuests = 3;
constexpr DomId kVictim = 4;
constexpr int kMaxSteps = 2000;
// Simulated time per loop iteration. Longer than the maximum delay before a ring is polled again.
constexpr std::int64_t kIterationUs = 2'000'000;
constexpr std::size_t kMaxOutbox = 256 * 1024 + 4112;

// A clock that advances only once per loop iteration, so that runs are deterministic.
class ManualClock final : public daemon::Clock {
 public:
  std::int64_t now_us = 1;
  std::int64_t wall_us() override { return now_us; }
  std::int64_t monotonic_us() override { return now_us; }
};

// Reads operands from the input. Returns zeros once the input is exhausted.
class Input {
 public:
  Input(const unsigned char* data, std::size_t size) : data_(data), size_(size) {}
  [[nodiscard]] bool empty() const { return size_ == 0; }
  std::uint8_t byte() {
    if (size_ == 0) return 0;
    --size_;
    return *data_++;
  }
  std::uint32_t word() {
    std::uint32_t value = 0;
    for (int i = 0; i < 4; ++i) value = value << 8 | byte();
    return value;
  }
  std::string bytes(std::size_t count) {
    std::string text;
    while (text.size() < count && size_ > 0) text.push_back(static_cast<char>(byte()));
    return text;
  }

 private:
  const unsigned char* data_;
  std::size_t size_;
};

class Harness {
 public:
  explicit Harness(test::FakeJournal::Mode mode)
      : journal_(mode),
        head_(stats_, perms_, store::Tree(stats_, open_perms(), open_perms(), open_perms()), 0),
        domains_(0, {}),
        rings_(loop_, xen_),
        server_({}, journal_, clock_, head_, domains_, observer_) {
    rings_.start(server_, {.sessions = *sessions_, .report = report_, .resets = resets_});
    for (DomId domid = 1; domid <= kVictim; ++domid) {
      Guest& guest = guests_[domid];
      auto& domain = xen_.add_domain(domid, 10U + domid);
      domain.channels[20U + domid] = 0;
      guest.memory = domain.page;
      guest.ring.emplace(protocol::RingPageView(guest.memory->bytes.data()));
      introduce(domid, true);
    }
  }
  ~Harness() {
    for (DomId domid = 1; domid <= kVictim; ++domid) rings_.detach(domid);
    check(xen_.mapped_pages == 0 && xen_.bound_port_count() == 0,
          "all pages must be unmapped and all ports unbound");
  }

  void run(Input& input) {
    for (int steps = 0; !input.empty() && steps < kMaxSteps; ++steps) step(input);
    for (DomId domid = 1; domid <= kVictim; ++domid) {
      if (guests_[domid].connection == nullptr) continue;
      check(guests_[domid].connection->outbox.unsent_bytes() <= kMaxOutbox,
            "unsent output must be bounded");
    }
    check_victim();
  }

 private:
  struct Guest {
    std::shared_ptr<MemoryHypervisor::Page> memory;
    std::optional<support::RingGuest> ring;
    daemon::Connection* connection = nullptr;
  };

  store::PermRef open_perms() {
    const std::vector<protocol::PermEntry> entries{
        {.domid = 0}, {.domid = kDomIdAny, .access = protocol::Access::kBoth}};
    return perms_.intern(entries);
  }

  static std::unique_ptr<daemon::Sessions> open_sessions() {
    auto area = daemon::SessionArea::create({.slots = 8, .output_limit = 1U << 20});
    check(area.has_value(), "creating the session area must succeed");
    return daemon::Sessions::from_area(std::move(*area));
  }

  void introduce(DomId domid, bool fresh) {
    if (guests_[domid].connection != nullptr) return;
    if (!rings_.attach(domid, 10U + domid, true)) return;
    daemon::Connection::Peer peer;
    peer.id = server_.new_connection_id();
    peer.caller.domid = domid;
    peer.features = daemon::kOfferedFeatures;
    peer.ring = true;
    guests_[domid].connection = &server_.add_connection(std::move(peer));
    rings_.serve(domid, *guests_[domid].connection,
                 fresh ? daemon::Rings::StartMode::kFresh : daemon::Rings::StartMode::kResumed);
  }
  void release(DomId domid) {
    if (guests_[domid].connection == nullptr) return;
    rings_.detach(domid);
    server_.remove_connection(*std::exchange(guests_[domid].connection, nullptr));
  }
  void signal(DomId domid) {
    for (const auto& [port, local] : xen_.at(domid).channels) xen_.signal(domid, port);
  }
  void run_iteration() {
    clock_.now_us += kIterationUs;
    loop_.run_once(true);
    rings_.poll_due_rings();  // called directly, because the loop's timer uses the real clock
    rings_.serve_backlog();
    server_.end_iteration();
    rings_.flush();
  }

  void step(Input& input) {
    const std::uint8_t opcode = input.byte();
    const DomId domid = static_cast<DomId>(1 + (opcode >> 4) % kHostileGuests);
    Guest& guest = guests_[domid];
    const auto page = guest.ring->page();
    switch (opcode & 15) {
      case 0:
        page.store(std::size_t{input.byte()} * 8 % 2080 & ~std::size_t{3}, input.word());
        break;
      case 1:  // overwrite a control field after the ring buffers
        page.store(2048 + std::size_t{input.byte()} % 8 * 4, input.word());
        break;
      case 2: {  // set the indices to consistent values
        const bool requests = input.byte() % 2 == 0;
        const std::uint32_t cons = input.word();
        page.store(requests ? protocol::kRingReqCons : protocol::kRingRspCons, cons);
        page.store(requests ? protocol::kRingReqProd : protocol::kRingRspProd,
                   cons + input.byte() * 4U);
        break;
      }
      case 3:
        (void)guest.ring->write_to_ring(input.bytes(input.byte()));
        break;
      case 4:
      case 5: {  // send a request with a random payload and transaction ID
        const std::uint32_t type = input.byte() % 27U;
        const std::uint32_t tx_id = input.byte() % 4U;
        (void)guest.ring->write_to_ring(
            support::RingGuest::frame(type, input.bytes(input.byte() % 40U), tx_id));
        signal(domid);
        break;
      }
      case 6: {  // send a large request
        const std::string big(std::size_t{input.byte()} * 17, 'x');
        (void)guest.ring->write_to_ring(
            support::RingGuest::frame(11, std::string("/a\0", 3) + big));
        signal(domid);
        break;
      }
      case 7:
        page.set_connection(1);
        signal(domid);
        break;
      case 8:
        release(domid);
        break;
      case 9:
        introduce(domid, input.byte() % 2 == 0);
        break;
      case 10:
        if (guest.connection == nullptr) break;
        server_.reset_ring(*guest.connection);
        rings_.reintroduce(domid, (input.byte() % 2 == 0 ? 10U : 20U) + domid);
        break;
      case 11:
        rings_.set_throttled(domid, input.byte() % 2 == 0);
        break;
      case 12:
        rings_.scan(input.byte() % 5U);
        break;
      case 13:
        (void)guest.ring->read_from_ring(input.byte() * 8U);
        guest.ring->clear_buffer();
        signal(domid);
        break;
      case 14:
        journal_.mark_durable(journal_.last_seq());
        break;
      default:
        run_iteration();
        break;
    }
    if ((opcode & 15) < 14 && opcode % 3 == 0) {
      signal(domid);
      run_iteration();
    }
  }

  // Checks that the well-behaved guest receives a reply within a few loop iterations. The guest
  // sends the second part of its request without signalling the event channel, which is allowed.
  void check_victim() {
    Guest& victim = guests_[kVictim];
    const std::string request = support::RingGuest::frame(2, std::string_view("/\0", 2), 0, 4711);
    constexpr std::size_t kSplitOffset = 7;
    (void)victim.ring->write_to_ring(request, kSplitOffset);
    signal(kVictim);
    for (int i = 0; i < 5; ++i) run_iteration();
    (void)victim.ring->write_to_ring(request.substr(kSplitOffset));
    for (int i = 0; i < 10; ++i) {
      run_iteration();
      journal_.mark_durable(journal_.last_seq());
      while (victim.ring->read_from_ring()) {
      }
      const auto frame = victim.ring->next_frame();
      if (!frame) continue;
      check(frame->header.req_id == 4711, "the reply must match the request id");
      return;
    }
    check(false, "the well-behaved guest must receive a reply");
  }

  store::PermTable perms_;
  store::TreeStats stats_;
  test::FakeJournal journal_;
  ManualClock clock_;
  daemon::NullObserver observer_;
  transactions::Head head_;
  daemon::Domains domains_;
  MemoryHypervisor xen_;
  daemon::EventLoop loop_;
  std::array<Guest, kVictim + 1> guests_;
  std::unique_ptr<daemon::Sessions> sessions_ = open_sessions();
  store::RecoveryReport report_;
  daemon::RingResets resets_;
  daemon::RingServer rings_;
  daemon::Server server_;
};

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const unsigned char* data, std::size_t size) {
  Input input(data, size);
  using Mode = test::FakeJournal::Mode;
  Harness harness(input.byte() % 3U == 2 ? Mode::kDeferred : Mode::kImmediate);
  harness.run(input);
  return 0;
}
