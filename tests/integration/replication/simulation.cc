#include "tests/integration/replication/simulation.hh"

#include <fmt/format.h>

#include <array>
#include <bit>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <queue>
#include <random>
#include <set>

#include "replication/ha/journal/journal_chunks.hh"
#include "replication/ha/leader.hh"
#include "replication/ha/recovery.hh"
#include "store/base/bytes.hh"
#include "tests/integration/replication/simulated_history.hh"
#include "tests/support/replication/fake_etcd.hh"
#include "tests/support/replication/journal_builder.hh"
#include "tests/support/store/fault_env.hh"

namespace vxs::test {
namespace {

using namespace vxs::replication;
using std::chrono::milliseconds;

constexpr int kHosts = kSimulatedHosts, kKeys = 2;
constexpr Time kSimulatedTtl = milliseconds(1000), kCallTimeout = milliseconds(300);
// The copies of the history must have settled after this long without requests.
constexpr Time kSettlingTime = milliseconds(12'000);
constexpr std::size_t kRecordsPerSegment = 8;

enum class Scenario : std::uint8_t {
  kHostFaults,
  kFirewall,  // host faults, and h0 accepts no connections from other hosts
  kRestore,   // host faults, and etcd is restored from a backup
};
constexpr std::array kScenarios{Scenario::kFirewall,   Scenario::kHostFaults, Scenario::kRestore,
                                Scenario::kRestore,    Scenario::kHostFaults, Scenario::kHostFaults,
                                Scenario::kHostFaults, Scenario::kHostFaults};

struct Simulator;

// A simulated daemon that stores two registers and writes a journal with the real file layout.
class SimulatedDaemon {
 public:
  // `generation` is that of the store's lineage.
  SimulatedDaemon(Simulator& simulator, Env& env, std::uint64_t generation)
      : simulator_(simulator), env_(env), journal_(env, "/d"), generation_(generation) {
    recover();
  }

  void request(int key, bool is_write);
  void set_lease(const Lease& lease);
  // Sends the held replies that the lease permits at `local_now`, the time on the host's clock.
  void release(Time local_now);
  void stop();
  // Returns the value of the newest write. Values increase, and identify their writes.
  [[nodiscard]] std::uint64_t last_value() const { return *std::ranges::max_element(values_); }
  [[nodiscard]] std::uint64_t generation() const { return generation_; }

 private:
  struct HeldReply {
    Operation operation;
    Seq depends_on;
  };
  void recover();
  void checkpoint();

  Simulator& simulator_;
  Env& env_;
  JournalBuilder journal_;
  const std::uint64_t generation_;
  bool has_replied_ = false;
  std::array<std::uint64_t, kKeys> values_{};
  Seq seq_ = 0, checkpoint_seq_ = 0;
  std::size_t records_in_segment_ = 0;
  std::uint64_t segment_ = 0;
  Lease lease_;
  std::deque<HeldReply> held_;
};

struct SimulatedHost {
  int number = 0;
  double clock_rate = 1;
  Time clock_offset{};
  store::test::FaultEnv env;
  std::optional<LeaderKey> leader_marker;
  Lineage saved_lineage;  // survives a reboot
  std::optional<Leader> leader;
  bool is_leaving = false;  // the daemon must not be started again in this term
  std::unique_ptr<SimulatedDaemon> daemon;
  std::uint64_t generation = 0;  // incremented on each kill, which cancels pending events
  std::uint64_t request_id = 0;  // replies to earlier requests are ignored
  Time partitioned_until{}, hung_until{};
};

struct Simulator final : SimulatedWorld {
  explicit Simulator(const FaultSchedule& initial_schedule)
      : schedule(initial_schedule), random(initial_schedule.seed) {}

  SimulationResult run();
  void schedule_at(Time when, std::function<void()> handler) {
    events.push({when, ++next_id, std::move(handler)});
  }
  // Schedules an event on `host`. It is postponed while the host hangs, and cancelled if the
  // replicator is killed first.
  void schedule_on_host(SimulatedHost& host, Time when, std::function<void()> handler);
  Time random_duration(std::int64_t from_ms, std::int64_t to_ms) override {
    return Time(from_ms * 1000 +
                static_cast<std::int64_t>(
                    random() % static_cast<std::uint64_t>((to_ms - from_ms) * 1000 + 1)));
  }
  bool chance(unsigned percent) override { return random() % 100 < percent; }
  // Decides whether a message is lost or delayed. A leader must observe the reports without a long
  // interruption before it resigns, so that has a deadline only once the network is reliable.
  bool is_disturbed(unsigned percent) {
    return chance(percent) && ((scenario != Scenario::kFirewall && !sharing) || has_faults());
  }
  Time local_time(const SimulatedHost& host) const {
    return host.clock_offset +
           Time(static_cast<std::int64_t>(static_cast<double>(now.count()) * host.clock_rate));
  }

  bool has_faults() const override { return now < faults_end; }
  Time clock(int host) const override {
    return local_time(hosts.at(static_cast<std::size_t>(host)));
  }
  bool is_connected(int number) const override {
    const SimulatedHost& host = hosts.at(static_cast<std::size_t>(number));
    return now >= std::max(host.partitioned_until, host.hung_until);
  }
  Etcd* reach_etcd(int host) override {
    return is_connected(host) && now >= etcd_unavailable_until && !is_disturbed(2) ? &etcd
                                                                                   : nullptr;
  }
  void after(int host, Time delay, std::function<void()> handler) override {
    schedule_on_host(hosts.at(static_cast<std::size_t>(host)), now + delay, std::move(handler));
  }
  void pass(Time duration) override;

  void start(SimulatedHost& host);
  void kill(SimulatedHost& host);
  void power_off(SimulatedHost& host, Time until);
  void stop_daemon(SimulatedHost& host);
  void step(SimulatedHost& host);
  bool is_unreachable(const SimulatedHost& from, const std::string& leader) const;
  void update_daemon(SimulatedHost& host);
  void handle_action(SimulatedHost& host, const Wait& wait);
  void handle_action(SimulatedHost& host, const ReadRequest& read);
  void handle_action(SimulatedHost& host, const Commit& commit);
  void handle_action(SimulatedHost& host, const Install& install);
  void handle_action(SimulatedHost& host, const StepDown& step_down);
  void handle_action(SimulatedHost& host, const Fail& failure);
  void handle_action(SimulatedHost& host, const Exit& action);
  template <typename Reply>
  void call_etcd(SimulatedHost& host, std::function<Reply()> execute, Reply timeout_reply);
  void inject_fault();
  void inject_etcd_fault();
  void schedule_restore();
  void act_as_administrator(bool is_impatient);
  void send_client_request();
  void check_first_reply(const SimulatedDaemon& daemon);
  bool lacks_acknowledged_write(const SimulatedDaemon& daemon) const;
  StoreState store_state() { return *parse_state_reply("s", *etcd.read(state_request("s"))); }
  void fail(const std::string& message) override {
    if (result.violation.empty()) result.violation = message;
  }

  const FaultSchedule& schedule;
  std::mt19937_64 random;
  const Scenario scenario = schedule.shares_history
                                ? Scenario::kHostFaults
                                : kScenarios.at(schedule.seed % kScenarios.size());
  const Time faults_end = milliseconds(schedule.shares_history ? 20'000 : 3500);
  // A recovery and the detection of a firewall take longer than a failover.
  const Time end = faults_end + milliseconds(scenario == Scenario::kHostFaults ? 4500 : 10'500);
  Time now{};
  Time first_reply_at{};  // of the newest daemon
  struct Event {
    Time when;
    std::uint64_t id;
    std::function<void()> handler;
    bool operator<(const Event& other) const {
      return std::tie(when, id) > std::tie(other.when, other.id);
    }
  };
  std::priority_queue<Event> events;
  std::uint64_t next_id = 0, next_value = 0;
  FakeEtcd etcd;
  Time etcd_unavailable_until{};
  // Vary the proportion of writes. A read is held behind any write that is not yet durable, so runs
  // with few writes have more reads that could be stale.
  unsigned write_percent = static_cast<unsigned>(5 + random() % 45);
  std::array<SimulatedHost, kHosts> hosts;
  std::vector<Operation> history;
  std::map<std::uint64_t, std::uint64_t> previous_value;  // links each write to its predecessor
  // The values of the acknowledged writes, each with the generation of its daemon.
  std::map<std::uint64_t, std::uint64_t> acknowledged;
  const bool changes_cluster_id = chance(50);
  std::optional<std::uint64_t> accepted_generation;  // its writes, and older ones, may be lost
  bool has_forked = false;  // a host has served the backup because it could not detect the restore
  SimulationResult result;
  const std::unique_ptr<SimulatedHistory> sharing =
      schedule.shares_history ? SimulatedHistory::create(*this, schedule, result) : nullptr;
};

std::string encode(int key, std::uint64_t value) {
  std::string bytes(16, '\0');
  store_integer(bytes.data(), static_cast<std::uint64_t>(key), std::endian::little);
  store_integer(bytes.data() + 8, value, std::endian::little);
  return bytes;
}

std::vector<std::string> list_sorted(Env& env, const std::string& directory) {
  auto names = *env.list_directory(directory);
  std::sort(names.begin(), names.end());
  return names;
}

constexpr std::size_t kCheckpointBytes = store::kIdentityBytes + kKeys * 8;

void SimulatedDaemon::recover() {
  for (const std::string& name : list_sorted(env_, "/d")) {
    const auto checkpoint_seq = store::parse_checkpoint_name(name);
    const std::string file = *env_.read_file("/d/" + name);
    if (checkpoint_seq) {
      if (file.size() != kCheckpointBytes) simulator_.fail("a checkpoint is corrupt");
      for (std::size_t key = 0; key < kKeys; ++key) {
        values_[key] = load_integer<std::uint64_t>(file.data() + store::kIdentityBytes + key * 8,
                                                   std::endian::little);
      }
      seq_ = checkpoint_seq_ = *checkpoint_seq;
    }
    const auto number = store::parse_segment_name(name);
    if (!number) continue;
    segment_ = *number;
    const std::uint64_t published_end = store::decode_published_length(file);
    for (std::uint64_t pos = store::kSegmentHeaderBytes; pos < published_end;) {
      const char* const frame = file.data() + pos;
      pos += store::stored_frame_bytes(frame);
      const Seq seq = load_integer<Seq>(frame + 8, std::endian::little);
      if (seq <= seq_) continue;
      if (seq != seq_ + 1) simulator_.fail("the journal has a gap");
      seq_ = seq;
      values_.at(load_integer<std::uint64_t>(frame + 24, std::endian::little)) =
          load_integer<std::uint64_t>(frame + 32, std::endian::little);
    }
  }
  records_in_segment_ = kRecordsPerSegment;  // start a new segment after every restart
}

void SimulatedDaemon::request(int key, bool is_write) {
  Operation operation{.key = key,
                      .value = values_[static_cast<std::size_t>(key)],
                      .begin = simulator_.now.count(),
                      .end = kNever,
                      .is_write = is_write};
  if (is_write) {
    if (records_in_segment_++ >= kRecordsPerSegment) {
      records_in_segment_ = 1;
      journal_.begin_segment(++segment_, simulator_.random() | 1, seq_ + 1);
      if (simulator_.chance(50)) checkpoint();
    }
    simulator_.previous_value[simulator_.next_value + 1] = last_value();
    operation.value = values_[static_cast<std::size_t>(key)] = ++simulator_.next_value;
    journal_.append(++seq_, encode(key, operation.value));
  }
  held_.push_back({operation, seq_});
}

// Like the real daemon, checkpoints only durable state, and deletes the segments that the previous
// checkpoint covers.
void SimulatedDaemon::checkpoint() {
  if (lease_.seq < seq_ || seq_ <= checkpoint_seq_) return;
  for (const std::string& name : list_sorted(env_, "/d")) {
    const auto number = store::parse_segment_name(name);
    if (!number || *number >= segment_) continue;
    RecordCursor records;
    const auto file = open_journal_file(env_, "/d", name);
    (void)records.advance(*file->file, file->bytes);
    if (records.seq <= checkpoint_seq_) journal_.remove(name);
  }
  std::string state;
  for (const std::uint64_t value : values_) {
    state.append(8, '\0');
    store_integer(state.data() + state.size() - 8, value, std::endian::little);
  }
  journal_.checkpoint(seq_, static_cast<std::uint32_t>(simulator_.random() | 1), state);
  checkpoint_seq_ = seq_;
}

void SimulatedDaemon::set_lease(const Lease& lease) {
  if (lease.seq > seq_) simulator_.fail("the lease covers records that this daemon does not have");
  lease_ = lease;
}

void SimulatedDaemon::release(Time local_now) {
  while (!held_.empty()) {
    HeldReply& oldest = held_.front();
    if (!simulator_.schedule.ignores_lease_expiry && local_now >= lease_.expiry) return;
    if (!simulator_.schedule.ignores_lease_seq && lease_.seq < oldest.depends_on) return;
    if (!std::exchange(has_replied_, true)) simulator_.check_first_reply(*this);
    if (oldest.operation.is_write) simulator_.acknowledged[oldest.operation.value] = generation_;
    oldest.operation.end = simulator_.now.count();
    simulator_.history.push_back(oldest.operation);
    ++simulator_.result.replies;
    held_.pop_front();
  }
}

void SimulatedDaemon::stop() {
  for (const HeldReply& reply : held_) {
    if (reply.operation.is_write) simulator_.history.push_back(reply.operation);
  }
}

void Simulator::schedule_on_host(SimulatedHost& host, Time when, std::function<void()> handler) {
  schedule_at(when, [this, &host, generation = host.generation, callback = std::move(handler)] {
    if (host.generation != generation) return;
    if (now < host.hung_until) return schedule_on_host(host, host.hung_until, callback);
    callback();
  });
}

void Simulator::start(SimulatedHost& host) {
  ReplicatorOptions options{.store = "s",
                            .host = fmt::format("h{}", host.number),
                            .id = fmt::format("{}", ++next_id),
                            .ttl = kSimulatedTtl,
                            .interval = kSimulatedTtl / 6,
                            .journal_dir = "/d",
                            .last_written = host.leader_marker};
  host.leader.emplace(host.env, std::move(options),
                      schedule.forgets_lineage ? Lineage() : host.saved_lineage,
                      *last_seq(host.env, "/d"));
  if (sharing) sharing->start(host.number, *host.leader);
  host.is_leaving = false;
  step(host);
}

void Simulator::stop_daemon(SimulatedHost& host) {
  if (host.daemon) host.daemon->stop();
  host.daemon.reset();
  if (sharing) sharing->update(host.number, false);
}

void Simulator::kill(SimulatedHost& host) {
  stop_daemon(host);
  // New records reach the saved lineage with a delay. A new cluster ID must make up for that.
  if (host.leader &&
      (!changes_cluster_id || host.leader->witnessed().term() != host.saved_lineage.term() ||
       host.leader->witnessed().generation != host.saved_lineage.generation)) {
    host.saved_lineage = host.leader->witnessed();
  }
  if (sharing) sharing->kill(host.number);
  host.leader.reset();
  ++host.generation;
}

// The host loses its journal, and boots at `until`.
void Simulator::power_off(SimulatedHost& host, Time until) {
  kill(host);
  if (sharing && chance(50)) sharing->lose_disk(host.number);
  host.env = {};
  host.leader_marker.reset();
  schedule_on_host(host, until, [this, &host] { start(host); });
}

bool Simulator::lacks_acknowledged_write(const SimulatedDaemon& daemon) const {
  std::set<std::uint64_t> present;
  for (std::uint64_t value = daemon.last_value(); value != 0; value = previous_value.at(value)) {
    present.insert(value);
  }
  return std::ranges::any_of(acknowledged, [&](const auto& write) {
    return write.second > accepted_generation && !present.contains(write.first);
  });
}

void Simulator::check_first_reply(const SimulatedDaemon& daemon) {
  first_reply_at = now;
  if (scenario != Scenario::kRestore || !lacks_acknowledged_write(daemon)) return;
  if (changes_cluster_id) fail("a host replied although it lacks an acknowledged write");
  has_forked = true;
}

void Simulator::step(SimulatedHost& host) {
  if (sharing) sharing->update(host.number, host.daemon != nullptr);
  Action action = host.leader->next_action(local_time(host), {});
  std::visit([&](auto& alternative) { handle_action(host, alternative); }, action);
}

// The probes continue to fail for a while after a partition has ended.
bool Simulator::is_unreachable(const SimulatedHost& from, const std::string& leader) const {
  return (scenario == Scenario::kFirewall && leader == "h0") ||
         (from.partitioned_until > Time() && now < from.partitioned_until + kSimulatedTtl / 2);
}

// Updates the daemon after each reply from etcd, as the real driver does.
void Simulator::update_daemon(SimulatedHost& host) {
  host.leader->set_leader_unreachable(!schedule.skips_probes &&
                                      is_unreachable(host, host.leader->latest_seen().host));
  if (!host.leader->is_active() || host.is_leaving) return;
  if (const auto handover = host.leader->due_handover()) {
    if (handover->is_unreachable) {
      ++result.unreachable_leaders;
      if (scenario != Scenario::kFirewall || host.number != 0) fail("a reachable leader resigned");
    }
    stop_daemon(host);
    host.is_leaving = true;
    return host.leader->hand_over(local_time(host));
  }
  if (!host.daemon) {
    host.daemon =
        std::make_unique<SimulatedDaemon>(*this, host.env, host.leader->witnessed().generation);
    host.leader_marker = host.leader->key();
    ++result.failovers;
  }
  host.daemon->set_lease(host.leader->lease());
  host.daemon->release(local_time(host));
}

void Simulator::handle_action(SimulatedHost& host, const Wait& wait) {
  const double remaining =
      static_cast<double>((wait.deadline - local_time(host)).count()) / host.clock_rate;
  const Time until =
      now + std::clamp(Time(static_cast<std::int64_t>(remaining) + 1), Time(1), kSimulatedTtl);
  schedule_on_host(host, until, [this, &host] { step(host); });
}

// Simulates one call to etcd. `execute` runs when the request arrives, unless it is lost. If no
// reply arrives before the client's timeout, the host receives `timeout_reply` instead.
template <typename Reply>
void Simulator::call_etcd(SimulatedHost& host, std::function<Reply()> execute,
                          Reply timeout_reply) {
  const Time sent_at = local_time(host);
  const std::uint64_t id = ++host.request_id;
  const auto deliver = [this, &host, sent_at, id](const Reply& reply) {
    if (id != host.request_id) return;
    ++host.request_id;
    host.leader->on_reply(sent_at, local_time(host), reply);
    update_daemon(host);
    step(host);
  };
  const Time deadline = now + kCallTimeout;
  const auto time_out = [this, &host, deliver, timeout_reply, deadline] {
    schedule_on_host(host, std::max(now, deadline),
                     [deliver, timeout_reply] { deliver(timeout_reply); });
  };
  if (now < host.partitioned_until || is_disturbed(1)) return time_out();
  const Time arrival =
      std::max(now + (is_disturbed(3) ? random_duration(100, 2000) : Time(200 + random() % 5000)),
               etcd_unavailable_until);
  if (arrival >= deadline) time_out();
  const bool is_duplicated = chance(1);
  schedule_at(arrival, [this, &host, execute = std::move(execute), deliver, time_out, is_duplicated,
                        timed_out = arrival >= deadline, generation = host.generation] {
    const Reply reply = execute();
    if (is_duplicated) (void)execute();
    if (generation != host.generation || timed_out) return;
    if (now < host.partitioned_until || is_disturbed(1)) return time_out();
    schedule_on_host(host, now + Time(200 + random() % 3000), [deliver, reply] { deliver(reply); });
  });
}

void Simulator::handle_action(SimulatedHost& host, const ReadRequest& read) {
  call_etcd<Result<Page>>(
      host, [this, read] { return etcd.read(read); }, io_error("timeout"));
}
void Simulator::handle_action(SimulatedHost& host, const Commit& commit) {
  call_etcd<CommitResult>(
      host, [this, transaction = *commit.transaction] { return etcd.commit(transaction); }, {});
}
void Simulator::handle_action(SimulatedHost& host, const Install& /*install*/) {
  for (const std::string& name : list_sorted(host.env, "/d")) {
    (void)host.env.remove_file("/d/" + name);
  }
  for (const std::string& name : list_sorted(host.env, "/d.new")) {
    (void)host.env.rename_file("/d.new/" + name, "/d/" + name);
  }
  host.leader_marker.reset();
  host.leader->on_installed();
  step(host);
}
void Simulator::handle_action(SimulatedHost& host, const StepDown& /*step_down*/) {
  stop_daemon(host);
  host.is_leaving = false;
  step(host);
}
void Simulator::handle_action(SimulatedHost& /*host*/, const Fail& failure) {
  fail(failure.reason);
}
void Simulator::handle_action(SimulatedHost& /*host*/, const Exit& /*action*/) {
  fail("a replicator exited unexpectedly");
}

void Simulator::inject_fault() {
  std::size_t victim = random() % kHosts;
  for (std::size_t i = 0; i < kHosts; ++i) {  // prefer a host that is serving
    if (hosts.at(i).daemon && chance(60)) victim = i;
  }
  SimulatedHost& host = hosts.at(victim);
  const Time until = now + random_duration(50, 2500);
  if (sharing && chance(30)) return power_off(host, until);
  switch (random() % 8) {
    case 0:  // the replicator restarts, which also kills its daemon
      if (!host.leader) break;
      kill(host);
      return schedule_on_host(host, now + random_duration(1, 1500), [this, &host] { start(host); });
    case 1:
      return power_off(host, until);
    case 2:
      host.hung_until = until;
      break;
    case 3:
    case 4:
      host.partitioned_until = until;
      break;
    case 5:  // the daemon hangs or keeps crashing
      if (!host.daemon) break;
      stop_daemon(host);
      host.is_leaving = true;
      return host.leader->give_up(local_time(host), "the daemon failed");
    case 6:
      if (const auto key = store_state().key) {
        (void)etcd.commit(handover_transaction("s", *key, fmt::format("h{}", random() % kHosts)));
      }
      break;
    default:
      inject_etcd_fault();
  }
}

// etcd is full, or unavailable as during a leader election.
void Simulator::inject_etcd_fault() {
  const Time until = now + random_duration(50, chance(10) ? 4000 : 1500);
  if (chance(50)) {
    etcd_unavailable_until = std::max(etcd_unavailable_until, until);
    return;
  }
  etcd.set_full(true);
  schedule_at(until, [this] { etcd.set_full(false); });
}

void Simulator::schedule_restore() {
  const Time backup_at = random_duration(200, 3500);
  schedule_at(backup_at, [this] {
    schedule_at(now + random_duration(1, 3000), [this, backup = etcd] {
      etcd.restore(backup, changes_cluster_id);
      etcd_unavailable_until = std::max(etcd_unavailable_until, now + kSimulatedTtl);
      for (SimulatedHost& host : hosts) {
        if (chance(25)) power_off(host, now + random_duration(1, 4000));
        if (chance(25)) host.hung_until = now + random_duration(1, 4000);
      }
    });
  });
  for (Time when = backup_at; when < end - 2 * kSimulatedTtl; when += kSimulatedTtl) {
    schedule_at(when, [this] { act_as_administrator(chance(5)); });
  }
}

// Accepts the loss of data if the members cannot recover the store themselves.
void Simulator::act_as_administrator(bool is_impatient) {
  const StoreState state = store_state();
  if (!state.key || state.key->state != LeaderKey::State::kRecovering) return;
  auto reports = parse_reports(*etcd.read(reports_request("s")));
  std::erase_if(reports, [&](const auto& report) { return !report.acknowledges(*state.key); });
  const bool is_stuck =
      reports.size() == kHosts && plan_recovery("s", state, reports).source.empty();
  if (reports.empty() || !(is_stuck || is_impatient)) return;
  LeaderKey key = *state.key;
  const auto has_journal = [&](const auto& report) {
    return report.host == key.successor && report.journal;
  };
  if (key.accepts_loss && (key.successor.empty() || std::ranges::any_of(reports, has_journal)))
    return;
  const MemberReport& source = reports.at(random() % reports.size());
  key.accepts_loss = true;
  key.successor = source.journal ? source.host : "";
  ++key.heartbeat;
  (void)etcd.commit({.puts = {{leader_key_name("s"), format_leader_key(key)}}});
  accepted_generation = state.lineage.generation;
}

// Sends one request to the daemon of a random host, which may be a previous leader.
void Simulator::send_client_request() {
  SimulatedHost& host = hosts.at(random() % kHosts);
  if (host.daemon && now >= host.hung_until) {
    host.daemon->request(static_cast<int>(random() % kKeys), chance(write_percent));
    host.daemon->release(local_time(host));
    host.leader->wake();
  }
}

void Simulator::pass(Time duration) {
  const Time until = now + duration;
  while (!events.empty() && events.top().when < until && result.violation.empty()) {
    now = events.top().when;
    const std::function<void()> handler = std::move(const_cast<Event&>(events.top()).handler);
    events.pop();
    handler();
  }
}

SimulationResult Simulator::run() {
  for (int i = 0; i < kHosts; ++i) {
    SimulatedHost& host = hosts.at(static_cast<std::size_t>(i));
    host.number = i;
    (void)etcd.commit({.puts = {{member_key_name(fmt::format("h{}", i)), "address=host"}}});
    host.clock_rate = 0.9 + static_cast<double>(random() % 200) / 1000;
    host.clock_offset = random_duration(0, 1'000'000);
    schedule_at(random_duration(0, 20), [this, &host] { start(host); });
  }
  for (Time when = milliseconds(30); when < end; when += random_duration(1, 90))
    schedule_at(when, [this] { send_client_request(); });
  for (Time when = random_duration(100, 1200); when < faults_end;
       when += random_duration(50, sharing ? 3000 : 1800)) {
    schedule_at(when, [this] { inject_fault(); });
  }
  if (scenario == Scenario::kRestore) schedule_restore();
  std::size_t replies_before = 0;
  schedule_at(end - milliseconds(1000), [&] { replies_before = result.replies; });
  pass(end);
  if (sharing) {
    pass(kSettlingTime);
    sharing->check_settled(store_state().key->seq);
  }
  if (scenario == Scenario::kFirewall && hosts[0].daemon &&
      first_reply_at + 10 * kSimulatedTtl < end)
    fail("an unreachable leader did not resign");
  result.recovered = result.replies > replies_before;
  for (SimulatedHost& host : hosts) {
    if (has_forked && host.daemon && local_time(host) < host.leader->lease().expiry &&
        lacks_acknowledged_write(*host.daemon)) {
      fail("the loss of an acknowledged write was never detected");
    }
    stop_daemon(host);
  }
  if (accepted_generation) {
    ++result.accepted_restores;
  } else if (store_state().lineage.generation > 0) {
    if (scenario != Scenario::kRestore) fail("a restore was detected although there was none");
    ++result.repaired_restores;
  }
  if (scenario != Scenario::kRestore && store_state().key->state == LeaderKey::State::kRecovering) {
    fail("the store was suspended although etcd lost no data");
  }
  // A read of the backup is stale even if the lost write was never acknowledged.
  const bool may_be_stale =
      accepted_generation || (scenario == Scenario::kRestore && !changes_cluster_id);
  if (result.violation.empty() && !may_be_stale) result.violation = find_violation(history);
  return result;
}

}  // namespace

SimulationResult simulate(const FaultSchedule& schedule) { return Simulator(schedule).run(); }

}  // namespace vxs::test
