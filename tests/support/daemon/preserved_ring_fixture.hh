// The fixture for rings that are preserved across daemon restarts. The daemon runs inside the test
// process, and a crash can be injected at each of its calls to the hypervisor, the journal or the
// observer. The ring pages, event channels, session area and journal survive the crash.
#pragma once

#include <gtest/gtest.h>
#include <sys/eventfd.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <cstdlib>
#include <cstring>
#include <deque>
#include <filesystem>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <system_error>
#include <utility>
#include <vector>

#include "daemon/server/server.hh"
#include "daemon/transport/ring_server.hh"
#include "daemon/transport/sessions.hh"
#include "daemon/transport/socket_server.hh"
#include "store/base/env.hh"
#include "store/journal/writer/open_journal.hh"
#include "tests/support/daemon/core_fixture.hh"
#include "tests/support/daemon/memory_hypervisor.hh"
#include "tests/support/daemon/ring_guest.hh"
#include "tests/support/daemon/session_area.hh"

namespace vxs::test {

// Thrown to simulate a crash of the daemon.
struct SimulatedCrash {};

// Counts the crash points that the daemon reaches, and throws SimulatedCrash at a chosen one.
class CrashInjector {
 public:
  // Crashes after `calls` more crash points have been passed. -1 disarms the injector.
  void crash_after(int calls) {
    remaining_ = calls;
    crash_in_request_ = false;
  }
  // Crashes at the start of the next request.
  void crash_in_next_request() { crash_in_request_ = true; }
  void on_request() {
    if (crash_in_request_) throw SimulatedCrash{};
    crash_point();
  }
  [[nodiscard]] bool armed() const { return remaining_ >= 0; }
  void crash_point() {
    ++calls_;
    if (remaining_ < 0) return;
    if (remaining_-- == 0) throw SimulatedCrash{};
  }
  [[nodiscard]] int calls() const { return calls_; }

 private:
  int remaining_ = -1;
  bool crash_in_request_ = false;
  int calls_ = 0;
};

/// Adds crash points to request handling, and collects warnings and errors in `messages`.
class CrashingObserver final : public daemon::Observer {
 public:
  explicit CrashingObserver(CrashInjector& injector) : injector_(injector) {
    enabled_switches_ = static_cast<std::uint8_t>(logging::TraceSwitch::kIo) |
                        static_cast<std::uint8_t>(logging::TraceSwitch::kAcc);
  }
  std::vector<std::string> messages;
  void request_in(const daemon::Peer&, const protocol::Header&, std::string_view) override {
    injector_.on_request();
  }
  void message_out(logging::TraceDirection, const daemon::Peer&, const protocol::Header&,
                   std::string_view) override {
    injector_.crash_point();
  }
  // Usage increases include every reply and event that is queued for a guest. Decreases are not
  // crash points, because they also happen in destructors.
  void usage_changed(DomId, std::string_view, std::uint64_t, std::int64_t delta) override {
    if (delta > 0) injector_.crash_point();
  }
  void object_event(bool, std::string_view, const void*) override {}
  void warn(std::string_view message) override { messages.emplace_back(message); }
  void info(std::string_view) override {}
  void error(std::string_view message) override { messages.emplace_back(message); }

 private:
  CrashInjector& injector_;
};

// Wraps a real journal and adds a crash point before and after each append.
class CrashingJournal final : public store::Journal {
 public:
  /// Requests, each identified by its connection and ordinal.
  using Requests = std::multiset<std::pair<ConnectionId, std::uint64_t>>;
  CrashingJournal(std::unique_ptr<store::Journal> real, CrashInjector& injector,
                  Requests& committed_requests)
      : real_(std::move(real)), injector_(injector), committed_requests_(committed_requests) {}

  /// Crashes the daemon as soon as the next record has been appended.
  bool crash_after_append = false;

  Seq last_seq() const noexcept override { return real_->last_seq(); }
  Seq durable_seq() const noexcept override { return real_->durable_seq(); }
  bool append_is_durable() const noexcept override { return real_->append_is_durable(); }
  Result<void> append(const store::Record& record) override {
    injector_.crash_point();
    auto appended = real_->append(record);
    if (const auto* commit = std::get_if<store::CommitRecord>(&record)) {
      if (commit->origin.connection != 0) {
        committed_requests_.emplace(commit->origin.connection, commit->origin.ordinal);
      }
    }
    if (crash_after_append) throw SimulatedCrash{};
    injector_.crash_point();
    return appended;
  }
  bool failing() const noexcept override { return real_->failing(); }
  bool probe() override { return real_->probe(); }
  bool wants_preparation() const noexcept override { return real_->wants_preparation(); }
  void prepare() override { real_->prepare(); }
  std::optional<store::LocatedSegment> find_segment(Seq seq) const override {
    return real_->find_segment(seq);
  }
  std::uint64_t bytes() const noexcept override { return real_->bytes(); }
  std::uint64_t bytes_since_checkpoint() const noexcept override {
    return real_->bytes_since_checkpoint();
  }
  void checkpoint_done(Seq seq) override { real_->checkpoint_done(seq); }
  void history_done(Seq seq) override { real_->history_done(seq); }

 private:
  std::unique_ptr<store::Journal> real_;
  CrashInjector& injector_;
  Requests& committed_requests_;
};

class PreservedRingTest : public testing::Test {
 protected:
  // The state of one daemon process.
  struct DaemonRun {
    DaemonRun(PreservedRingTest& test, std::unique_ptr<store::Journal> opened, store::Tree tree,
              daemon::CrashLedger crashes)
        : journal(std::move(opened), test.injector, test.committed_requests),
          observer(test.injector),
          domains(0, {}),
          head(test.stats, test.perms, std::move(tree), journal.last_seq()),
          rings(loop, test.xen),
          server({.first_connection = test.report.last_connection + 1,
                  .start_count = ++test.start_count_,
                  .max_event_bytes = test.max_event_bytes_,
                  .crashes = crashes},
                 journal, test.clock, head, domains, observer,
                 daemon::Xen{.hypervisor = &test.xen, .rings = &rings}) {}
    CrashingJournal journal;
    CrashingObserver observer;
    daemon::Domains domains;
    daemon::EventLoop loop;
    transactions::Head head;
    std::unique_ptr<daemon::Sessions> sessions;
    daemon::RingResets resets;
    daemon::RingServer rings;
    daemon::Server server;
    std::unique_ptr<daemon::SocketServer> sockets;
  };

  explicit PreservedRingTest(const daemon::SessionArea::Options& area_options = kArea,
                             std::size_t max_event_bytes = daemon::ServerOptions().max_event_bytes)
      : max_event_bytes_(max_event_bytes) {
    char name[] = "/dev/shm/vxs-preserved-rings-XXXXXX";
    directory_ = ::mkdtemp(name);
    pages_[0] = xen.add_domain(0, kDom0Port).page;
    xen.host_port = kDom0Port;
    guests_[0] = std::make_unique<support::RingGuest>(dom0_page());
    auto area = daemon::test::make_area(area_options);
    area_fd_ = Descriptor(::dup(area->fd()));
    open(std::move(area));
  }
  ~PreservedRingTest() override {
    xen.on_each_call = nullptr;
    run.reset();
    crashed_runs_.clear();
    std::error_code ignored;
    std::filesystem::remove_all(directory_, ignored);
  }

  // Starts a daemon with the same steps as the real start-up code.
  void open(std::unique_ptr<daemon::SessionArea> area) {
    open(daemon::Sessions::from_area(std::move(area)));
  }
  void open(std::unique_ptr<daemon::Sessions> sessions) {
    store::JournalOptions options;
    options.directory = directory_ + "/journal";
    options.segment_bytes = 1U << 20;
    options.budget_bytes = 64U << 20;
    options.boot_id = "boot";
    report = {};
    daemon::ReplayedEvents replayed(0);
    daemon::RingResets resets;
    store::ReplayHook hook;
    const bool restarted = sessions->restarts() > 0;
    if (restarted) {
      hook.from = sessions->published_seq();
      hook.on_record = [&](const store::ReplayedRecord& record) {
        replayed.add(record);
        if (sessions->published_seq() != 0) resets.add(record);
      };
    }
    const std::vector<protocol::PermEntry> world_writable{
        {.domid = 0}, {.domid = kDomIdAny, .access = protocol::Access::kBoth}};
    const auto list = perms.intern(world_writable);
    store::Tree tree(stats, list, list, list);
    auto opened = store::open_journal(*env_, options, perms, tree, report, hook);
    ASSERT_TRUE(opened.has_value()) << opened.error().message;
    run = std::make_unique<DaemonRun>(*this, std::move(*opened), std::move(tree),
                                      sessions->area().crash_ledger());
    run->sessions = std::move(sessions);
    run->resets = std::move(resets);
    restored_ring_count =
        run->sessions->store_area(std::exchange(saved_rings_, {}), report.last_seq);
    ASSERT_TRUE(run->server.record_start("boot", 1, "test").has_value());
    run->rings.start(run->server,
                     {.sessions = *run->sessions, .report = report, .resets = run->resets});
    const auto live_domains = xen.domains(xen.domids());
    run->server.recover(report.system, *live_domains,
                        [this] { return run->rings.attach_store_ring(0); });
    run->rings.resume();
    run->sockets = std::make_unique<daemon::SocketServer>(run->loop, run->server, listener_.get(),
                                                          *run->sessions);
    run->sockets->resume(report);
    run->server.refire_events(replayed);
    run->server.clean_up_dead_domains();
    run->server.remover().drop_unclaimed_channels();
    run->server.close_lost_sessions();
    run->server.end_iteration();
    flush();
    xen.on_each_call = [this] { injector.crash_point(); };
  }
  // Abandons the current daemon without any clean-up, as in a crash. `keep_event_fd` is whether the
  // event-channel descriptor, and with it the port bindings, survives.
  void crash(bool keep_event_fd = true) {
    injector.crash_after(-1);
    xen.simulate_daemon_crash(keep_event_fd);
    run->rings.stop_reading();
    crashed_runs_.push_back(std::move(run));
  }
  void restart(bool keep_event_fd = true) {
    crash(keep_event_fd);
    start();
  }
  /// Starts a daemon that inherits the session area and the sockets. If `is_own_fault`, the crash
  /// counts against the domain for which the previous daemon was working.
  void start(bool is_own_fault = false) {
    supervisor::InheritedState inherited;
    for (std::size_t i = 0; i < sockets_.size(); ++i) {
      inherited.descriptors.push_back(
          {.name = supervisor::client_name(i + 1), .fd = Descriptor(::dup(sockets_[i].get()))});
    }
    auto area = daemon::test::adopt(area_fd_.get());
    (void)area->crash_ledger().count_previous_exit(is_own_fault);
    open(daemon::Sessions::from_area(std::move(area), std::move(inherited)));
  }
  // Returns the non-blocking client end of a new socket connection, which survives restart(). Its
  // buffer is small, so that unread output stays in the daemon.
  Descriptor connect_socket() {
    int fds[2] = {-1, -1};
    EXPECT_EQ(::socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, fds), 0);
    const int buffer_bytes = 4096;
    EXPECT_EQ(::setsockopt(fds[0], SOL_SOCKET, SO_SNDBUF, &buffer_bytes, sizeof buffer_bytes), 0);
    sockets_.emplace_back(fds[0]);
    run->sockets->on_accepted(sockets_.size(), Descriptor(::dup(fds[0])));
    return Descriptor(fds[1]);
  }
  // Simulates a clean shutdown, which saves at most `max_bytes` of ring state. The session area is
  // lost, because the supervisor exits too.
  void stop(std::size_t max_bytes = 1U << 20) {
    run->rings.record_indices();
    saved_rings_ = run->sessions->save(max_bytes).bytes;
    crash(false);
  }
  // Starts a daemon with an empty session area, as a new supervisor does.
  void cold_start() {
    auto area = daemon::test::make_area(kArea);
    area_fd_ = Descriptor(::dup(area->fd()));
    open(std::move(area));
  }

  void flush() {
    const Seq released = run->server.log().released_seq();
    run->sockets->flush();
    run->rings.flush();
    run->sessions->set_published_seq(released);
  }
  /// Runs one loop iteration.
  void iterate() {
    run->loop.run_once(true);
    run->sockets->serve_backlog();
    run->rings.serve_backlog();
    run->server.end_iteration();
    flush();
  }
  // Runs one loop iteration, and restarts the daemon if it crashes.
  void iterate_or_restart() {
    try {
      iterate();
    } catch (const SimulatedCrash&) {
      ++crash_count;
      restart();
    }
  }

  // Creates a domain with a ring page, but does not introduce it.
  support::RingGuest& create(DomId domid) {
    auto& domain = xen.add_domain(domid, store_port(domid));
    domain.info.handle = daemon::DomainHandle{static_cast<std::uint8_t>(domid)};
    pages_[domid] = domain.page;
    guests_[domid] =
        std::make_unique<support::RingGuest>(protocol::RingPageView(domain.page->bytes.data()));
    return *guests_[domid];
  }
  static daemon::Port store_port(DomId domid) { return domid == 0 ? kDom0Port : domid + 10U; }
  support::RingGuest& introduce(DomId domid) {
    auto& guest = create(domid);
    EXPECT_TRUE(run->server.lifecycle().introduce(domid, 0, store_port(domid)).has_value());
    iterate();
    return guest;
  }
  support::RingGuest& guest(DomId domid) { return *guests_.at(domid); }
  protocol::RingPageView dom0_page() { return protocol::RingPageView(pages_.at(0)->bytes.data()); }
  void signal(DomId domid) { xen.signal(domid, store_port(domid)); }
  daemon::Connection* connection(DomId domid) {
    const daemon::Domain* domain = run->domains.find(domid);
    return domain == nullptr ? nullptr : run->server.find_connection(domain->connection);
  }
  static std::uint32_t load_word(support::RingGuest& guest, std::size_t offset) {
    return guest.page().load(offset);
  }

  // Sends a request and returns its reply, restarting the daemon if it crashes. Watch events are
  // collected in `events`.
  std::string call(DomId domid, std::uint32_t type, std::string_view payload,
                   std::uint32_t tx_id = 0) {
    auto& sender = guest(domid);
    const std::uint32_t id = ++last_id_;
    std::string bytes = support::RingGuest::frame(type, payload, tx_id, id);
    for (int i = 0; i < 2000; ++i) {
      bytes.erase(0, sender.write_to_ring(bytes));
      signal(domid);
      iterate_or_restart();
      clock.now_us += 1000;
      while (sender.read_from_ring()) signal(domid);
      while (auto frame = sender.next_frame()) {
        if (frame->header.type == wire::kWatchEvent) {
          std::string text = frame->payload.substr(0, frame->payload.size() - 1);
          std::replace(text.begin(), text.end(), '\0', ' ');
          events[domid].push_back(text);
          continue;
        }
        EXPECT_EQ(frame->header.req_id, id);
        std::string text = frame->payload;
        while (!text.empty() && text.back() == '\0') text.pop_back();
        return text;
      }
    }
    return "no reply";
  }
  std::string write(DomId domid, const std::string& path, const std::string& value,
                    std::uint32_t tx_id = 0) {
    return call(domid, wire::kWrite, zstrings({path}) + value, tx_id);
  }
  std::string read(DomId domid, const std::string& path, std::uint32_t tx_id = 0) {
    return call(domid, wire::kRead, zstrings({path}), tx_id);
  }

  [[nodiscard]] int area_fd() const { return area_fd_.get(); }
  // Simulates a crash and restart on private copies of the journal, session area and ring pages,
  // leaving the originals unchanged. Call it only in a forked child. The guests' ring views stay
  // valid.
  void restart_on_copies() {
    const std::string copy = directory_ + "-" + std::to_string(::getpid());
    std::filesystem::copy(directory_, copy, std::filesystem::copy_options::recursive);
    auto area = daemon::test::make_area(kArea);
    {
      const daemon::test::RawArea from(area_fd());
      const daemon::test::RawArea to(area->fd());
      const auto geometry = from.geometry();
      std::memcpy(to.at(0), from.at(0), geometry.block(geometry.slots));
      for (std::uint32_t index = 0; index < geometry.slots; ++index) {
        if (from.state(index) == 0) continue;
        for (const auto region :
             {geometry.output(index), geometry.log(index), geometry.input(index)}) {
          std::memcpy(to.at(region), from.at(region), 16384);
        }
      }
    }
    for (const auto& [domid, page] : pages_) {
      // Map the copy at the same address, so that existing pointers to the page refer to it.
      const auto bytes = page->bytes;
      void* const mapping = ::mmap(page->bytes.data(), bytes.size(), PROT_READ | PROT_WRITE,
                                   MAP_PRIVATE | MAP_ANONYMOUS | MAP_FIXED, -1, 0);
      ASSERT_EQ(mapping, page->bytes.data());
      page->bytes = bytes;
    }
    crash();
    directory_ = copy;
    area_fd_ = Descriptor(::dup(area->fd()));
    start();
    // Clean up now, because the child exits without running destructors.
    std::filesystem::remove_all(copy);
  }
  /// Returns the index of a ring's slot. Also works while no daemon is running.
  std::uint32_t slot_index(DomId domid) {
    const daemon::test::RawArea raw(area_fd());
    for (std::uint32_t index = 0; index < raw.header().slots; ++index) {
      if (raw.state(index) != 0 && raw.control(index).domid == domid) return index;
    }
    ADD_FAILURE() << "no slot for domain " << domid;
    return 0;
  }

  static constexpr daemon::Port kDom0Port = 1;
  static constexpr daemon::SessionArea::Options kArea{
      .slots = 8, .output_limit = 1U << 20, .log_limit = 1U << 18};

  CrashInjector injector;
  int crash_count = 0;
  std::optional<std::size_t>
      restored_ring_count;  // number of saved rings that the last start restored
  CrashingJournal::Requests
      committed_requests;  // requests that made a commit; each must appear only once
  store::PermTable perms;
  store::TreeStats stats;
  ManualClock clock;
  MemoryHypervisor xen;
  store::RecoveryReport report;
  std::map<DomId, std::vector<std::string>> events;
  std::unique_ptr<DaemonRun> run;

 private:
  std::unique_ptr<Env> env_ = make_posix_env();
  const std::size_t max_event_bytes_;
  const Descriptor listener_{::eventfd(0, 0)};  // never readable
  std::vector<Descriptor> sockets_;             // the daemon's ends, as the supervisor keeps them
  std::string directory_;
  Descriptor area_fd_;
  std::map<DomId, std::unique_ptr<support::RingGuest>> guests_;
  std::map<DomId, std::shared_ptr<MemoryHypervisor::Page>> pages_;
  std::uint32_t last_id_ = 0;
  std::string saved_rings_;
  std::uint64_t start_count_ = 0;
  std::vector<std::unique_ptr<DaemonRun>> crashed_runs_;
};

}  // namespace vxs::test
