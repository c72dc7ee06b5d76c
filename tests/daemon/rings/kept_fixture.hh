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
#include "store/env.hh"
#include "tests/daemon/core/core_fixture.hh"
#include "tests/daemon/session/support.hh"
#include "tests/support/memory_hypervisor.hh"
#include "tests/support/ring_guest.hh"

namespace vxs::test {

// Thrown to simulate a crash of the daemon.
struct Killed {};

// Counts the crash points that the daemon reaches, and throws SimulatedCrash at a chosen one.
class Death {
 public:
  // Crashes after `calls` more crash points have been passed. -1 disarms the injector.
  void in(int calls) {
    left_ = calls;
    in_request_ = false;
  }
  // Crashes at the start of the next request.
  void in_request() { in_request_ = true; }
  void request() {
    if (in_request_) throw Killed{};
    call();
  }
  [[nodiscard]] bool due() const { return left_ >= 0; }
  void call() {
    ++calls_;
    if (left_ < 0) return;
    if (left_-- == 0) throw Killed{};
  }
  [[nodiscard]] int calls() const { return calls_; }

 private:
  int left_ = -1;
  bool in_request_ = false;
  int calls_ = 0;
};

/// Adds crash points to request handling, and collects warnings and errors in `messages`.
class DeadlyObserver final : public daemon::Observer {
 public:
  explicit DeadlyObserver(Death& death) : death_(death) {
    wanted_ = static_cast<std::uint8_t>(logging::TraceSwitch::kIo) |
              static_cast<std::uint8_t>(logging::TraceSwitch::kAcc);
  }
  std::vector<std::string> said;
  void request_in(const daemon::Connection&, const protocol::Header&, std::string_view) override {
    death_.request();
  }
  void message_out(logging::TraceDirection, const daemon::Connection&, const protocol::Header&,
                   std::string_view) override {
    death_.call();
  }
  // Usage increases include every reply and event that is queued for a guest. Decreases are not
  // crash points, because they also happen in destructors.
  void usage(DomId, std::string_view, std::uint64_t, std::int64_t difference) override {
    if (difference > 0) death_.call();
  }
  void object(bool, std::string_view, const void*) override {}
  void warn(std::string_view sentence) override { said.emplace_back(sentence); }
  void info(std::string_view) override {}
  void error(std::string_view sentence) override { said.emplace_back(sentence); }

 private:
  Death& death_;
};

// Wraps a real journal and adds a crash point before and after each append.
class DeadlyJournal final : public store::Journal {
 public:
  /// Requests, each identified by its connection and ordinal.
  using Requests = std::multiset<std::pair<ConnectionId, std::uint64_t>>;
  DeadlyJournal(std::unique_ptr<store::Journal> real, Death& death, Requests& done)
      : real_(std::move(real)), death_(death), done_(done) {}
  Seq last_seq() const noexcept override { return real_->last_seq(); }
  Seq safe_seq() const noexcept override { return real_->safe_seq(); }
  bool append_is_durable() const noexcept override { return real_->append_is_durable(); }
  store::IoResult<void> append(const store::Record& record) override {
    death_.call();
    auto appended = real_->append(record);
    if (const auto* commit = std::get_if<store::CommitRecord>(&record)) {
      if (commit->origin.connection != 0) {
        done_.emplace(commit->origin.connection, commit->origin.ordinal);
      }
    }
    death_.call();
    return appended;
  }
  store::IoResult<void> flush() override { return real_->flush(); }
  bool failing() const noexcept override { return real_->failing(); }
  bool probe() override { return real_->probe(); }
  bool wants_preparation() const noexcept override { return real_->wants_preparation(); }
  void prepare() override { real_->prepare(); }
  std::uint64_t bytes() const noexcept override { return real_->bytes(); }
  std::uint64_t bytes_since_checkpoint() const noexcept override {
    return real_->bytes_since_checkpoint();
  }
  void checkpoint_done(Seq seq) override { real_->checkpoint_done(seq); }
  void history_done(Seq seq) override { real_->history_done(seq); }

 private:
  std::unique_ptr<store::Journal> real_;
  Death& death_;
  Requests& done_;
};

class KeptRingTest : public testing::Test {
 protected:
  // The state of one daemon process.
  struct Run {
    Run(KeptRingTest& test, std::unique_ptr<store::Journal> opened, store::Tree tree)
        : journal(std::move(opened), test.death, test.done),
          observer(test.death),
          domains(0, {}),
          head(test.stats, test.perms, std::move(tree), journal.last_seq()),
          rings(loop, test.xen),
          server({.first_connection = test.report.last_connection + 1,
                  .run = ++test.runs_,
                  .max_event_bytes = test.max_event_bytes_},
                 journal, test.clock, head, domains, observer,
                 daemon::Xen{.hypervisor = &test.xen, .rings = &rings}) {}
    DeadlyJournal journal;
    DeadlyObserver observer;
    daemon::Domains domains;
    daemon::EventLoop loop;
    transactions::Head head;
    std::unique_ptr<daemon::Sessions> kept;
    daemon::RingBeginnings beginnings;
    daemon::RingServer rings;
    daemon::Server server;
    std::unique_ptr<daemon::SocketServer> sockets;
  };

  explicit KeptRingTest(const daemon::SessionArea::Options& area_options = kArea,
                        std::size_t max_event_bytes = daemon::ServerOptions().max_event_bytes)
      : max_event_bytes_(max_event_bytes) {
    char name[] = "/dev/shm/vxs-kept-rings-XXXXXX";
    directory_ = ::mkdtemp(name);
    pages_[0] = xen.add_domain(0, kDom0Port).page;
    xen.own_port = kDom0Port;
    guests_[0] = std::make_unique<support::RingGuest>(dom0_page());
    auto area = daemon::test::make_area(area_options);
    area_fd_ = process::Descriptor(::dup(area->fd()));
    open(std::move(area));
  }
  ~KeptRingTest() override {
    xen.at_each_call = nullptr;
    run.reset();
    dead_.clear();
    std::error_code ignored;
    std::filesystem::remove_all(directory_, ignored);
  }

  // Starts a daemon with the same steps as the real start-up code.
  void open(std::unique_ptr<daemon::SessionArea> area) {
    open(daemon::Sessions::over(std::move(area)));
  }
  void open(std::unique_ptr<daemon::Sessions> kept) {
    store::JournalOptions where;
    where.directory = directory_ + "/journal";
    where.segment_bytes = 1U << 20;
    where.budget_bytes = 64U << 20;
    where.boot_id = "boot";
    report = {};
    daemon::ReplayedEvents replayed(0);
    daemon::RingBeginnings beginnings;
    store::ReplayHook hook;
    const bool again = kept->restarts() > 0;
    if (again) {
      hook.from = kept->published_seq();
      hook.tell = [&](const store::ReplayedRecord& record) {
        replayed.add(record);
        if (kept->published_seq() != 0) beginnings.add(record);
      };
    }
    const std::vector<protocol::PermEntry> anybody{
        {.domid = 0}, {.domid = kDomIdAny, .access = protocol::Access::kBoth}};
    const auto list = perms.intern(anybody);
    store::Tree tree(stats, list, list, list);
    auto opened = store::open_journal(
        *env_, where, perms, tree, report, [] {}, hook);
    ASSERT_TRUE(opened.has_value()) << opened.error().message;
    run = std::make_unique<Run>(*this, std::move(*opened), std::move(tree));
    run->kept = std::move(kept);
    run->beginnings = std::move(beginnings);
    restored = run->kept->keep_area(std::exchange(saved_, {}), report.last_seq);
    ASSERT_TRUE(run->server.record_start("boot", 1, "test").has_value());
    run->rings.start(run->server,
                     {.sessions = *run->kept, .report = report, .beginnings = run->beginnings});
    const auto now = xen.domains();
    run->server.recover(report.system, *now, [this] { return run->rings.attach_own(0); });
    run->rings.resume();
    run->sockets =
        std::make_unique<daemon::SocketServer>(run->loop, run->server, listener_.get(), *run->kept);
    run->sockets->resume(report);
    run->server.fire_again(replayed);
    run->server.clean_up_dead_domains();
    run->server.lifecycle().drop_unclaimed_channels();
    run->server.forget_lost_sessions();
    run->server.end_of_pass();
    flush();
    xen.at_each_call = [this] { death.call(); };
  }
  // Abandons the current daemon without any clean-up, as in a crash. `keep_event_fd` is whether the
  // event-channel descriptor, and with it the port bindings, survives.
  void die(bool descriptor_kept = true) {
    death.in(-1);
    xen.daemon_died(descriptor_kept);
    run->rings.stop_reading();
    dead_.push_back(std::move(run));
  }
  void restart(bool descriptor_kept = true) {
    die(descriptor_kept);
    start();
  }
  /// Starts a daemon that inherits the session area and the sockets.
  void start() {
    if (sockets_.empty()) return open(daemon::test::adopt(area_fd_.get()));
    supervisor::Inheritance inherited;
    const auto keep = [&](const std::string& name, const process::Descriptor& fd) {
      inherited.descriptors.push_back({.name = name, .fd = process::Descriptor(::dup(fd.get()))});
    };
    keep(daemon::kSessionAreaName, area_fd_);
    for (std::size_t i = 0; i < sockets_.size(); ++i)
      keep(supervisor::client_name(i + 1), sockets_[i]);
    open(daemon::Sessions::open(nullptr, inherited).value());
  }
  // Returns the non-blocking client end of a new socket connection, which survives restart(). Its
  // buffer is small, so that unread output stays in the daemon.
  process::Descriptor connect_socket() {
    int ends[2] = {-1, -1};
    EXPECT_EQ(::socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, ends), 0);
    const int buffer_bytes = 4096;
    EXPECT_EQ(::setsockopt(ends[0], SOL_SOCKET, SO_SNDBUF, &buffer_bytes, sizeof buffer_bytes), 0);
    sockets_.emplace_back(ends[0]);
    run->sockets->accepted(sockets_.size(), process::Descriptor(::dup(ends[0])));
    return process::Descriptor(ends[1]);
  }
  // Simulates a clean shutdown, which saves at most `max_bytes` of ring state. The session area is
  // lost, because the supervisor exits too.
  void stop(std::size_t most = 1U << 20) {
    run->rings.note_indices();
    saved_ = run->kept->save(most).bytes;
    die(false);
  }
  // Starts a daemon with an empty session area, as a new supervisor does.
  void start_anew() {
    auto area = daemon::test::make_area(kArea);
    area_fd_ = process::Descriptor(::dup(area->fd()));
    open(std::move(area));
  }

  void flush() {
    const Seq released = run->server.delivery().delivered_seq();
    run->sockets->flush();
    run->rings.flush();
    run->kept->published(released);
  }
  /// Runs one loop iteration.
  void pass() {
    run->loop.run_once(true);
    run->sockets->serve_backlog();
    run->rings.serve_backlog();
    run->server.end_of_pass();
    flush();
  }
  // Runs one loop iteration, and restarts the daemon if it crashes.
  void pass_or_restart() {
    try {
      pass();
    } catch (const Killed&) {
      ++deaths;
      restart();
    }
  }

  // Creates a domain with a ring page, but does not introduce it.
  support::RingGuest& create(DomId domid) {
    auto& domain = xen.add_domain(domid, port_of(domid));
    domain.info.handle[0] = static_cast<std::uint8_t>(domid);
    pages_[domid] = domain.page;
    guests_[domid] =
        std::make_unique<support::RingGuest>(protocol::RingPageView(domain.page->bytes.data()));
    return *guests_[domid];
  }
  static daemon::Port port_of(DomId domid) { return domid == 0 ? kDom0Port : domid + 10U; }
  support::RingGuest& introduce(DomId domid) {
    auto& guest = create(domid);
    EXPECT_TRUE(run->server.lifecycle().introduce(domid, 0, port_of(domid)).has_value());
    pass();
    return guest;
  }
  support::RingGuest& guest(DomId domid) { return *guests_.at(domid); }
  protocol::RingPageView dom0_page() { return protocol::RingPageView(pages_.at(0)->bytes.data()); }
  void signal(DomId domid) { xen.signal(domid, port_of(domid)); }
  daemon::Connection* connection(DomId domid) {
    const daemon::Domain* known = run->domains.find(domid);
    return known == nullptr ? nullptr : run->server.find_connection(known->connection);
  }
  static std::uint32_t word(support::RingGuest& guest, std::size_t offset) {
    return guest.page().load(offset);
  }

  // Sends a request and returns its reply, restarting the daemon if it crashes. Watch events are
  // collected in `events`.
  std::string call(DomId domid, std::uint32_t type, std::string_view payload,
                   std::uint32_t tx_id = 0) {
    auto& from = guest(domid);
    const std::uint32_t id = ++last_id_;
    std::string bytes = support::RingGuest::frame(type, payload, tx_id, id);
    for (int i = 0; i < 2000; ++i) {
      bytes.erase(0, from.put(bytes));
      signal(domid);
      pass_or_restart();
      clock.now_us += 1000;
      while (from.take()) signal(domid);
      while (auto frame = from.next()) {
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
  void take_copies() {
    const std::string copy = directory_ + "-" + std::to_string(::getpid());
    std::filesystem::copy(directory_, copy, std::filesystem::copy_options::recursive);
    auto area = daemon::test::make_area(kArea);
    {
      const daemon::test::RawArea from(area_fd());
      const daemon::test::RawArea to(area->fd());
      const auto where = from.geometry();
      std::memcpy(to.at(0), from.at(0), where.block(where.slots));
      for (std::uint32_t index = 0; index < where.slots; ++index) {
        if (from.state(index) == 0) continue;
        const auto log =
            where.data(index) + kArea.output_limit * daemon::session_layout::kRegionFactor;
        std::memcpy(to.at(where.data(index)), from.at(where.data(index)), 16384);
        std::memcpy(to.at(log), from.at(log), 16384);
      }
    }
    for (const auto& [domid, page] : pages_) {
      // Map the copy at the same address, so that existing pointers to the page refer to it.
      const auto bytes = page->bytes;
      void* const at = ::mmap(page->bytes.data(), bytes.size(), PROT_READ | PROT_WRITE,
                              MAP_PRIVATE | MAP_ANONYMOUS | MAP_FIXED, -1, 0);
      ASSERT_EQ(at, page->bytes.data());
      page->bytes = bytes;
    }
    die();
    directory_ = copy;
    area_fd_ = process::Descriptor(::dup(area->fd()));
    start();
    // Clean up now, because the child exits without running destructors.
    std::filesystem::remove_all(copy);
  }
  /// Returns the index of a ring's slot. Also works while no daemon is running.
  std::uint32_t slot_of(DomId domid) {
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

  Death death;
  int deaths = 0;
  std::optional<std::size_t> restored;  // number of saved rings that the last start restored
  DeadlyJournal::Requests done;         // requests that made a commit; each must appear only once
  store::PermTable perms;
  store::TreeStats stats;
  ManualClock clock;
  MemoryHypervisor xen;
  store::RecoveryReport report;
  std::map<DomId, std::vector<std::string>> events;
  std::unique_ptr<Run> run;

 private:
  std::unique_ptr<store::Env> env_ = store::make_posix_env();
  const std::size_t max_event_bytes_;
  const process::Descriptor listener_{::eventfd(0, 0)};  // never readable
  std::vector<process::Descriptor> sockets_;  // the daemon's ends, as the supervisor keeps them
  std::string directory_;
  process::Descriptor area_fd_;
  std::map<DomId, std::unique_ptr<support::RingGuest>> guests_;
  std::map<DomId, std::shared_ptr<MemoryHypervisor::Page>> pages_;
  std::uint32_t last_id_ = 0;
  std::string saved_;
  std::uint64_t runs_ = 0;
  std::vector<std::unique_ptr<Run>> dead_;
};

}  // namespace vxs::test
