// Checks the delivery rules for watch events (docs/explanation/architecture.md, "Slow watchers")
// against a reference model, on random workloads with the real socket and ring transports and a
// simulated clock.
//
// Each round picks a reading speed for every watcher, and whether guests flood, dom0 writes in
// bulk, a quota is small, time jumps or the daemon is killed. At the end of the round all watchers
// catch up, and their events are compared with the events that the model expects. Set VXS_SEED=N to
// vary the seeds.
//
// IDs such as D14 in test names refer to docs/internals/conformance.md.
#include <fmt/format.h>

#include <random>
#include <unordered_map>
#include <unordered_set>

#include "tests/support/daemon/preserved_ring_fixture.hh"
#include "tests/support/long_run.hh"

namespace vxs::test {
namespace {

using support::RingGuest;

constexpr std::size_t kQueueLimit = 1U << 20;
const std::int64_t kTimeoutUs = daemon::ServerOptions().watch_event_timeout_us;
constexpr std::int64_t kTickUs = 250'000;
constexpr int kRounds = 24;
constexpr DomId kDriverDomid = 7;
constexpr DomId kShortLivedDomid = 9;

bool is_at_or_below(std::string_view path, std::string_view ancestor) {
  return path.starts_with(ancestor) &&
         (ancestor == "/" || path.size() == ancestor.size() || path[ancestor.size()] == '/');
}

using EventKey = std::pair<std::string_view, std::string_view>;  ///< path and token
struct HashPath {
  std::size_t operator()(const EventKey& key) const {
    return std::hash<std::string_view>()(key.first);
  }
};

/// A non-blocking client on a ring or a socket.
struct Client {
  enum class Speed : std::uint8_t { kFast, kSlow, kStalled };
  struct Watch {
    std::string path;  ///< as sent, so possibly relative
    std::string token;
  };
  struct Request {
    std::string bytes;
    std::vector<std::string> changed_paths{};  ///< the paths that the request changes
  };
  /// An event that the model expects.
  struct Expected {
    const Watch* watch;
    std::string path;
    const Client* writer;
    std::int64_t time_us;
    std::size_t received;  ///< number of events that the watcher had received at that time
  };

  std::string name;
  DomId domid = 0;
  RingGuest* ring = nullptr;
  Descriptor socket{};
  std::vector<Watch> watches{};

  std::deque<Request> requests{};
  std::string unsent{};
  std::string input{};
  int pending_replies = 0;
  std::uint32_t next_tx = 1;
  std::string last_batch{};
  bool floods = false;  ///< whether the client floods in this round

  Speed speed = Speed::kFast;
  std::vector<Expected> expected{};
  std::vector<std::pair<std::string, std::string>> received{};  ///< path and token

  [[nodiscard]] bool busy() const { return !requests.empty() || pending_replies != 0; }
  [[nodiscard]] std::string domain_path() const { return fmt::format("/local/domain/{}/", domid); }
};

class EventModel : public PreservedRingTest, public testing::WithParamInterface<unsigned> {
 protected:
  EventModel()
      : PreservedRingTest({.slots = 32, .output_limit = 2 * kQueueLimit, .log_limit = 1U << 20},
                          kQueueLimit) {}

  void SetUp() override {
    random_.seed(GetParam() + 1000 * support::run_seed(0));
    toolstack_.socket = connect_socket();
    socket_.socket = connect_socket();
    kernel_.ring = &kernel_ring_;
    for (Client* client : clients_) {
      if (client->domid != 0) client->ring = &introduce(client->domid);
    }
    for (const char* area : kBaseDirectories) queue(toolstack_, wire::kMkdir, zstrings({area}));
    queue(toolstack_, wire::kMkdir, zstrings({"/front/shared"}));
    settle();
    // Some watches share a token, as the watches of xenconsoled do.
    socket_.watches = {{"/", "t"}, {"/front/2", "t"}, {"@introduceDomain", "t"}};
    kernel_.watches = {{"backend", "t"}, {"/front", "t"}, {"@introduceDomain", "i"}};
    driver_.watches = {{"backend", "b"}, {"/front/2", "f"}, {"/front/3", "f"}, {"/front/4", "f"}};
    guest_.watches = {{"/front", "t"}};
    for (Client* watcher : watchers_) {
      for (const auto& watch : watcher->watches) {
        queue(*watcher, wire::kWatch, zstrings({watch.path, watch.token}));
        watcher->expected.push_back({&watch, watch.path, &toolstack_, clock.now_us, 0});  // B9
      }
    }
    settle();
    verify();
  }

  void run_round(int round) {
    const bool bulk = round % 6 == 2;
    const bool small_quota = round % 6 == 4;
    // Bulk rounds do not kill the daemon: events that survive a restart are not coalesced, so at
    // the queue limit they would displace other events.
    const bool kills_enabled = !bulk && chance(70);
    const bool expiry = round % 6 == 0;
    const bool time_jumps = expiry || (!bulk && chance(50));
    bulk_ = bulk;
    ASSERT_TRUE(run->server.quotas().set_quota(kDriverDomid, config::Quota::kMemory,
                                               small_quota ? 60'000 : 2'621'440));
    for (Client* watcher : watchers_) watcher->speed = static_cast<Client::Speed>(random_below(3));
    if (expiry) guest_.speed = Client::Speed::kStalled;
    for (Client* writer : {&flooder_, &other_flooder_}) writer->floods = !bulk && chance(75);
    for (int i = 0; i < (bulk ? 20 : 3); ++i) {
      for (Client* writer : clients_) queue_workload(*writer);
    }

    for (int i = 0; i < 20'000 && writers_busy(); ++i) {
      if (kills_enabled && !injector.armed() && random_below(150) == 0)
        injector.crash_after(static_cast<int>(random_below(300)));
      if (kills_enabled && random_below(300) == 0) kill();
      if (random_below(200) == 0) introduce_and_release();
      if (time_jumps && random_below(200) == 0) advance_past_timeout();
      step(bulk ? 5000 : 10'000);
    }
    ASSERT_FALSE(writers_busy()) << "a writer is throttled indefinitely";
    injector.crash_after(-1);
    if (time_jumps) advance_past_timeout();
    stalled_until_us_ = clock.now_us;
    settle();
    verify();
  }

  // Totals over all rounds.
  int exact_count_ = 0;
  int coalesced_count_ = 0;
  int expired_count_ = 0;

 private:
  static constexpr std::array kBaseDirectories = {"/front", "/local/domain/0/backend",
                                                  "/local/domain/7/backend"};

  unsigned random_below(std::size_t limit) { return static_cast<unsigned>(random_() % limit); }
  bool chance(unsigned percent) { return random_below(100) < percent; }

  // --- the workload --------------------------------------------------------------

  static void queue(Client& client, std::uint32_t type, std::string_view payload,
                    std::uint32_t tx = 0, std::vector<std::string> changed_paths = {}) {
    client.requests.push_back({RingGuest::frame(type, payload, tx), std::move(changed_paths)});
  }

  /// Queues a few single writes and one transaction that replaces the writer's previous batch.
  void queue_workload(Client& writer) {
    if (!writer.watches.empty() && &writer != &driver_) return;
    const bool large = writer.floods || (bulk_ && &writer == &toolstack_);
    if (bulk_ && !large && chance(85)) return;
    const std::string directory =
        fmt::format("{}/{}", kBaseDirectories[random_below(kBaseDirectories.size())], writer.domid);
    const std::string batch = fmt::format("{}/{}", directory, ++batches_);
    // Several writers cause these identical events.
    for (const auto& path :
         {fmt::format("/front/shared/{}", random_below(3)), directory + "/state"}) {
      queue(writer, wire::kWrite, zstrings({path}), 0, {path});
    }

    const std::uint32_t tx = writer.next_tx++;
    std::vector<std::string> changed_paths;
    queue(writer, wire::kTransactionStart, zstrings({""}));
    if (!writer.last_batch.empty()) {
      queue(writer, wire::kRm, zstrings({writer.last_batch}), tx);
      changed_paths.push_back(writer.last_batch);
    }
    const unsigned count = large ? 150 + random_below(200) : 1 + random_below(4);
    const std::string padding(large ? 300 : 0, 'p');
    for (unsigned i = 0; i < count; ++i) {
      changed_paths.push_back(fmt::format("{}/{}/{}{}", batch, i / 4, i, padding));
      queue(writer, wire::kWrite, zstrings({changed_paths.back()}), tx);
    }
    queue(writer, wire::kTransactionEnd, zstrings({"T"}), tx, std::move(changed_paths));
    writer.last_batch = batch;
  }

  void introduce_and_release() {
    injector.crash_after(-1);
    expect_events("@introduceDomain", toolstack_);
    introduce(kShortLivedDomid);
    ASSERT_TRUE(run->server.remover().release(kShortLivedDomid));
  }

  void advance_past_timeout() {
    for (std::int64_t time_us = 0; time_us < kTimeoutUs + 2'000'000; time_us += kTickUs)
      step(kTickUs);
  }

  void kill() {
    ++crash_count;
    restart();
    // Two random kills can hit one request, which must not then be rejected as poison.
    run->sessions->area().acquit_request();
  }

  // --- the simulation --------------------------------------------------------------

  void step(std::int64_t time_us) {
    for (Client* client : clients_) send(*client);
    const bool tick = clock.now_us / kTickUs != (clock.now_us + time_us) / kTickUs;
    clock.now_us += time_us;
    // An exception must not unwind through libevent.
    const CrashInjector armed = std::exchange(injector, {});
    run->loop.run_once(true);
    injector = armed;
    try {
      run->rings.poll_due_rings();
      if (tick) (void)run->server.tick();
      run->sockets->serve_backlog();
      run->rings.serve_backlog();
      run->server.end_iteration();
      flush();
      run->server.apply_throttling();
    } catch (const SimulatedCrash&) {
      kill();
    }
    for (const auto& [id, connection] : run->server.connections()) {
      ASSERT_TRUE(connection->is_open()) << connection->describe();
      ASSERT_LE(connection->outbox.unsent_event_bytes(), kQueueLimit + kQueueLimit / 8);
    }
    for (Client* client : clients_) receive(*client);
  }

  void send(Client& client) {
    // A request that fires events is sent alone, so that the model knows when it takes effect.
    while (!client.requests.empty() && client.unsent.size() < 8192 &&
           (client.requests.front().changed_paths.empty() || client.pending_replies == 0)) {
      for (const auto& path : client.requests.front().changed_paths) expect_events(path, client);
      client.unsent += client.requests.front().bytes;
      client.requests.pop_front();
      ++client.pending_replies;
    }
    if (client.unsent.empty()) return;
    if (client.ring != nullptr) {
      client.unsent.erase(0, client.ring->write_to_ring(client.unsent));
      return signal_ring(client);
    }
    const ssize_t count = ::write(client.socket.get(), client.unsent.data(), client.unsent.size());
    if (count > 0) client.unsent.erase(0, static_cast<std::size_t>(count));
  }

  void receive(Client& client) {
    if (client.speed == Client::Speed::kStalled) return;
    const bool slow = client.speed == Client::Speed::kSlow;
    if (client.ring != nullptr) {
      if (client.ring->read_from_ring(slow ? 400 : protocol::kRingSize)) signal_ring(client);
      while (const auto frame = client.ring->next_frame())
        handle(client, frame->header, frame->payload);
      return;
    }
    std::array<char, 16384> buffer;
    const ssize_t count = ::read(client.socket.get(), buffer.data(), slow ? 1024 : buffer.size());
    if (count > 0) client.input.append(buffer.data(), static_cast<std::size_t>(count));
    for (auto frame = protocol::decode_frame(client.input);
         frame.status == protocol::DecodeStatus::kFrame;
         frame = protocol::decode_frame(client.input)) {
      handle(client, frame.header, frame.payload);
      client.input.erase(0, frame.consumed);
    }
  }

  static void handle(Client& client, const protocol::Header& header, std::string_view payload) {
    ASSERT_NE(header.type, wire::kError) << client.name << ": " << payload;
    if (header.type != wire::kWatchEvent) {
      ASSERT_GT(client.pending_replies--, 0) << client.name << " received a reply twice";
      return;
    }
    const std::size_t nul = payload.find('\0');
    client.received.emplace_back(payload.substr(0, nul),
                                 payload.substr(nul + 1, payload.size() - nul - 2));
  }

  void signal_ring(const Client& client) {
    xen.signal(client.domid, client.domid == 0 ? kDom0Port : store_port(client.domid));
  }

  [[nodiscard]] bool writers_busy() const {
    return std::ranges::any_of(clients_, [](const Client* client) {
      return client->busy() && client->speed != Client::Speed::kStalled;
    });
  }

  /// Runs until all replies and events have been read.
  void settle() {
    for (Client* client : clients_) {
      if (client->speed == Client::Speed::kStalled) stalled_.insert(client);
      client->speed = Client::Speed::kFast;
    }
    const auto has_output = [](const auto& entry) { return !entry.second->outbox.empty(); };
    for (int i = 0, quiet = 0; quiet < 5; ++i) {
      ASSERT_LT(i, 100'000);
      step(100);
      const bool busy =
          writers_busy() || std::ranges::any_of(run->server.connections(), has_output);
      quiet = busy ? 0 : quiet + 1;
    }
  }

  // --- the reference model -----------------------------------------------------------

  /// D1, D3, D4: a change fires each watch at or above its path.
  void expect_events(const std::string& path, const Client& writer) {
    for (Client* watcher : watchers_) {
      for (const auto& watch : watcher->watches) {
        const bool relative = watch.path.front() != '/' && watch.path.front() != '@';
        const std::string base = relative ? watcher->domain_path() : "";
        if (!is_at_or_below(path, base + watch.path)) continue;
        watcher->expected.push_back(
            {&watch, path.substr(base.size()), &writer, clock.now_us, watcher->received.size()});
      }
    }
  }

  /// Returns whether an event from `writer` may be replaced by an event for an ancestor path. This
  /// is allowed if the writer floods, or if the watcher reaches the queue limit. dom0's watchers
  /// reach that limit only if they stop reading.
  [[nodiscard]] bool may_coalesce(const Client& watcher, const Client& writer) const {
    return writer.floods || (bulk_ && (watcher.domid != 0 || stalled_.contains(&watcher)));
  }

  void verify() {
    for (Client* watcher : watchers_) {
      SCOPED_TRACE(watcher->name);
      verify_none_lost(*watcher);
      verify_none_spurious(*watcher);
      watcher->expected.clear();
      watcher->received.clear();
    }
    stalled_.clear();
  }

  void verify_none_lost(const Client& watcher) {
    std::unordered_map<EventKey, std::size_t, HashPath> last;
    for (std::size_t i = 0; i < watcher.received.size(); ++i) last[watcher.received[i]] = i;
    const auto is_special = [](const std::string& path) { return path.front() == '@'; };
    ASSERT_GE(std::ranges::count_if(watcher.received, is_special,
                                    &std::pair<std::string, std::string>::first),
              std::ranges::count_if(watcher.expected, is_special, &Client::Expected::path));

    for (const auto& event : watcher.expected) {
      const auto arrived = [&](std::string_view path) {
        const auto found = last.find({path, event.watch->token});
        return found != last.end() && found->second >= event.received;
      };
      if (arrived(event.path)) {
        ++exact_count_;
        continue;
      }
      bool covered = false;
      for (std::string_view path = event.path; !covered && path != event.watch->path;) {
        path = protocol::parent_path(path);
        covered = arrived(path);
      }
      if (covered && may_coalesce(watcher, *event.writer)) {
        ++coalesced_count_;
        continue;
      }
      ASSERT_TRUE(watcher.domid != 0 && stalled_.contains(&watcher) &&
                  stalled_until_us_ - event.time_us >= kTimeoutUs)
          << "lost " << event.path << " from " << event.writer->name << " for watch "
          << event.watch->path << (covered ? ", but an ancestor arrived" : "");
      ++expired_count_;
    }
  }

  /// Checks that each event that the model did not predict is for the deepest common ancestor of
  /// two expected events that may be coalesced.
  void verify_none_spurious(const Client& watcher) {
    std::unordered_set<EventKey, HashPath> others(watcher.received.begin(), watcher.received.end());
    for (const auto& event : watcher.expected) others.erase({event.path, event.watch->token});
    for (const auto& [path, token] : others) {
      std::map<std::pair<const Client*, const Client::Watch*>, std::set<std::string>> children;
      for (const auto& event : watcher.expected) {
        if (event.watch->token == token && may_coalesce(watcher, *event.writer) &&
            is_at_or_below(path, event.watch->path) && is_at_or_below(event.path, path)) {
          children[{event.writer, event.watch}].insert(
              event.path.substr(0, event.path.find('/', path.size() + 1)));
        }
      }
      ASSERT_TRUE(
          std::ranges::any_of(children, [](const auto& entry) { return entry.second.size() > 1; }))
          << "unexpected event " << path << " " << token;
    }
  }

  std::mt19937 random_;
  RingGuest kernel_ring_{dom0_page()};
  Client toolstack_{.name = "toolstack"};
  Client socket_{.name = "dom0 socket"};
  Client kernel_{.name = "dom0 ring"};
  Client driver_{.name = "driver domain", .domid = kDriverDomid};
  Client guest_{.name = "watching guest", .domid = 5};
  Client flooder_{.name = "guest 2", .domid = 2};
  Client other_flooder_{.name = "guest 3", .domid = 3};
  Client quiet_{.name = "quiet guest", .domid = 4};
  const std::array<Client*, 4> watchers_ = {&socket_, &kernel_, &driver_, &guest_};
  const std::array<Client*, 8> clients_ = {&toolstack_, &socket_,  &kernel_,        &driver_,
                                           &guest_,     &flooder_, &other_flooder_, &quiet_};
  int batches_ = 0;
  bool bulk_ = false;
  /// Watchers that were stalled in this round, until `stalled_until_us_`.
  std::set<const Client*> stalled_;
  std::int64_t stalled_until_us_ = 0;
};

INSTANTIATE_TEST_SUITE_P(Seeds, EventModel, testing::Values(1U, 2U, 3U),
                         testing::PrintToStringParamName());

TEST_P(EventModel, D14_D15_D16_G5_WatchersReceiveEventsPredictedByModel) {
  for (int round = 0; round < kRounds && !HasFailure(); ++round) {
    SCOPED_TRACE(fmt::format("round {}", round));
    run_round(round);
    // A quick run ends once it has had all six kinds of round, and the rarer outcomes.
    if (round + 1 >= support::quick_or_full(6, kRounds) && expired_count_ > 0 && crash_count > 0)
      break;
  }
  std::printf("  %d exact, %d coalesced, %d expired; %d kills\n", exact_count_, coalesced_count_,
              expired_count_, crash_count);
  EXPECT_GT(exact_count_, 0);
  EXPECT_GT(coalesced_count_, 0);
  EXPECT_GT(expired_count_, 0);
  EXPECT_GT(crash_count, 0);
}

}  // namespace
}  // namespace vxs::test
