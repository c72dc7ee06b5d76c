#include "tests/replication/simulation.hh"

#include <fmt/format.h>

#include <array>
#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <queue>
#include <random>

#include "replication/copy/journal_copy.hh"
#include "replication/writer/writer.hh"
#include "tests/fuzz/memory_env.hh"
#include "tests/replication/fake_etcd.hh"
#include "tests/replication/journal_maker.hh"

namespace vxs::test {
namespace {

using namespace vxs::replication;
using std::chrono::milliseconds;

constexpr int kHosts = 3, kKeys = 2;
constexpr Time kSimulatedTtl = milliseconds(1000), kPatience = milliseconds(300);
constexpr Time kFaultsEnd = milliseconds(3500), kEnd = milliseconds(7000);
constexpr std::size_t kRecordsOfSegment = 8;

struct World;

// A simulated daemon that stores two registers and writes a journal with the real file layout.
class Daemon {
 public:
  Daemon(World& world, store::Env& env) : world_(world), env_(env), journal_(env, "/d") {
    recover();
  }

  void request(int key, bool is_write);
  void grant(const Grant& grant);
  // Sends the held replies that the lease permits at `local_now`, the time on the host's clock.
  void release(Time local);
  void end();
  [[nodiscard]] Seq last() const { return seq_; }

 private:
  struct Waiting {
    Operation operation;
    Seq depends_on;
  };
  void recover();
  void checkpoint();

  World& world_;
  store::Env& env_;
  JournalMaker journal_;
  std::array<std::uint64_t, kKeys> values_{};
  Seq seq_ = 0, covered_ = 0;
  std::size_t records_ = 0;
  std::uint64_t segment_ = 0;
  Grant grant_;
  std::deque<Waiting> waiting_;
};

struct SimulatedHost {
  int number = 0;
  double rate = 1;
  Time offset{};
  fuzz::MemoryEnv env;
  std::optional<WriterKey> note;
  std::optional<Writer> writer;
  std::unique_ptr<Daemon> daemon;
  std::uint64_t life = 0;      // incremented on each kill, which cancels pending events
  std::uint64_t question = 0;  // replies to earlier requests are ignored
  Time cut_off_until{}, hangs_until{};
};

struct World {
  explicit World(const Schedule& wanted) : schedule(wanted), random(wanted.seed) {}

  Outcome run();
  void at(Time when, std::function<void()> what) { events.push({when, ++count, std::move(what)}); }
  // Schedules an event on `host`. It is postponed while the host hangs, and cancelled if the
  // replicator is killed first.
  void on(SimulatedHost& host, Time when, std::function<void()> what);
  Time span(std::int64_t from_ms, std::int64_t to_ms) {
    return Time(from_ms * 1000 +
                static_cast<std::int64_t>(
                    random() % static_cast<std::uint64_t>((to_ms - from_ms) * 1000 + 1)));
  }
  bool chance(unsigned percent) { return random() % 100 < percent; }
  Time local(const SimulatedHost& host) const {
    return host.offset +
           Time(static_cast<std::int64_t>(static_cast<double>(now.count()) * host.rate));
  }

  void start(SimulatedHost& host);
  void kill(SimulatedHost& host);
  void step(SimulatedHost& host);
  void progress(SimulatedHost& host);
  void carry_out(SimulatedHost& host, const Wait& wait);
  void carry_out(SimulatedHost& host, const Read& read);
  void carry_out(SimulatedHost& host, const Commit& commit);
  void carry_out(SimulatedHost& host, const Fence& fence);
  void carry_out(SimulatedHost& host, const Install& install);
  void carry_out(SimulatedHost& host, const Stop& stop);
  void carry_out(SimulatedHost& host, const Refuse& refuse);
  void carry_out(SimulatedHost& host, const End& end);
  template <typename Answer>
  void ask(SimulatedHost& host, std::function<Answer()> question, Answer lost);
  void fault();
  void client();
  void fail(const std::string& what) {
    if (outcome.violation.empty()) outcome.violation = what;
  }

  const Schedule& schedule;
  std::mt19937_64 random;
  Time now{};
  struct Event {
    Time when;
    std::uint64_t count;
    std::function<void()> what;
    bool operator<(const Event& other) const {
      return std::tie(when, count) > std::tie(other.when, other.count);
    }
  };
  std::priority_queue<Event> events;
  std::uint64_t count = 0, next_value = 0;
  FakeEtcd etcd;
  Time etcd_away_until{};
  // Vary the share of writes. Every read waits behind a write that is not yet durable, so runs with
  // few writes have more reads that could be stale.
  unsigned write_percent = static_cast<unsigned>(5 + random() % 45);
  std::array<SimulatedHost, kHosts> hosts;
  std::vector<Operation> history;
  Outcome outcome;
};

std::string encode(int key, std::uint64_t value) {
  std::string bytes(16, '\0');
  store::store_le(bytes.data(), static_cast<std::uint64_t>(key));
  store::store_le(bytes.data() + 8, value);
  return bytes;
}

std::vector<std::string> names_in(store::Env& env, const std::string& directory) {
  auto names = *env.list_directory(directory);
  std::sort(names.begin(), names.end());
  return names;
}

constexpr std::size_t kCheckpointBytes = store::kIdentityBytes + kKeys * 8;

void Daemon::recover() {
  for (const std::string& name : names_in(env_, "/d")) {
    const auto covered = store::parse_checkpoint_name(name);
    const std::string file = *env_.read_file("/d/" + name);
    if (covered) {
      if (file.size() != kCheckpointBytes) world_.fail("a checkpoint is corrupt");
      for (std::size_t key = 0; key < kKeys; ++key) {
        values_[key] = store::load_le<std::uint64_t>(file.data() + store::kIdentityBytes + key * 8);
      }
      seq_ = covered_ = *covered;
    }
    const auto number = store::parse_segment_name(name);
    if (!number) continue;
    segment_ = *number;
    const std::uint64_t end = store::decode_published(file);
    for (std::uint64_t at = store::kSegmentHeaderBytes; at < end;) {
      const char* const frame = file.data() + at;
      at += store::framed_bytes(frame);
      const Seq seq = store::load_le<Seq>(frame + 8);
      if (seq <= seq_) continue;
      if (seq != seq_ + 1) world_.fail("the journal has a gap");
      seq_ = seq;
      values_.at(store::load_le<std::uint64_t>(frame + 24)) =
          store::load_le<std::uint64_t>(frame + 32);
    }
  }
  records_ = kRecordsOfSegment;  // start a new segment after every restart
}

void Daemon::request(int key, bool is_write) {
  Operation operation{.key = key,
                      .value = values_[static_cast<std::size_t>(key)],
                      .begin = world_.now.count(),
                      .end = kNever,
                      .is_write = is_write};
  if (is_write) {
    if (records_++ >= kRecordsOfSegment) {
      records_ = 1;
      journal_.begin_segment(++segment_, world_.random() | 1, seq_ + 1);
      if (world_.chance(50)) checkpoint();
    }
    operation.value = values_[static_cast<std::size_t>(key)] = ++world_.next_value;
    journal_.append(++seq_, encode(key, operation.value));
  }
  waiting_.push_back({operation, seq_});
}

// Like the real daemon, checkpoints only durable state, and deletes the segments that the previous
// checkpoint covers.
void Daemon::checkpoint() {
  if (grant_.seq < seq_ || seq_ <= covered_) return;
  for (const std::string& name : names_in(env_, "/d")) {
    const auto number = store::parse_segment_name(name);
    if (!number || *number >= segment_) continue;
    RecordCursor records;
    const auto file = open_journal_file(env_, "/d", name);
    (void)records.advance(*file->file, file->bytes);
    if (records.seq <= covered_) journal_.remove(name);
  }
  std::string state;
  for (const std::uint64_t value : values_) {
    state.append(8, '\0');
    store::store_le(state.data() + state.size() - 8, value);
  }
  journal_.checkpoint(seq_, static_cast<std::uint32_t>(world_.random() | 1), state);
  covered_ = seq_;
}

void Daemon::grant(const Grant& grant) {
  if (grant.seq > seq_) world_.fail("the lease covers records that this daemon does not have");
  grant_ = grant;
}

void Daemon::release(Time local) {
  while (!waiting_.empty()) {
    Waiting& first = waiting_.front();
    if (!world_.schedule.ignores_until && local >= grant_.until) return;
    if (!world_.schedule.ignores_seq && grant_.seq < first.depends_on) return;
    first.operation.end = world_.now.count();
    world_.history.push_back(first.operation);
    ++world_.outcome.answered;
    waiting_.pop_front();
  }
}

void Daemon::end() {
  for (const Waiting& each : waiting_) {
    if (each.operation.is_write) world_.history.push_back(each.operation);
  }
}

void World::on(SimulatedHost& host, Time when, std::function<void()> what) {
  at(when, [this, &host, generation = host.life, callback = std::move(what)] {
    if (host.life != generation) return;
    if (now < host.hangs_until) return on(host, host.hangs_until, callback);
    callback();
  });
}

void World::start(SimulatedHost& host) {
  host.writer.emplace(host.env, WriterOptions{.store = "s",
                                              .host = fmt::format("h{}", host.number),
                                              .id = fmt::format("{}", ++count),
                                              .role = WriterOptions::Role::kServe,
                                              .ttl = kSimulatedTtl,
                                              .interval = kSimulatedTtl / 6,
                                              .journal_dir = "/d",
                                              .last = host.note,
                                              .local_seq = *last_seq(host.env, "/d")});
  step(host);
}

void World::kill(SimulatedHost& host) {
  if (host.daemon) host.daemon->end();
  host.daemon.reset();
  host.writer.reset();
  ++host.life;
}

void World::step(SimulatedHost& host) {
  Action action = host.writer->next(local(host), {});
  std::visit([&](auto& each) { carry_out(host, each); }, action);
}

// Updates the daemon after each reply from etcd, as the real driver does.
void World::progress(SimulatedHost& host) {
  if (!host.writer->is_serving()) return;
  if (!host.daemon) {
    host.daemon = std::make_unique<Daemon>(*this, host.env);
    host.note = host.writer->key();
    ++outcome.takeovers;
  }
  host.daemon->grant(host.writer->grant());
  host.daemon->release(local(host));
}

void World::carry_out(SimulatedHost& host, const Wait& wait) {
  const double left = static_cast<double>((wait.until - local(host)).count()) / host.rate;
  const Time until =
      now + std::clamp(Time(static_cast<std::int64_t>(left) + 1), Time(1), kSimulatedTtl);
  on(host, until, [this, &host] { step(host); });
}

// Simulates one call to etcd. `execute` runs when the request arrives, unless it is lost. If no
// reply arrives before the client's timeout, the host receives `timeout_reply` instead.
template <typename Answer>
void World::ask(SimulatedHost& host, std::function<Answer()> question, Answer lost) {
  const Time sent = local(host);
  const std::uint64_t number = ++host.question;
  const auto answer = [this, &host, sent, number](const Answer& what) {
    if (number != host.question) return;
    ++host.question;
    host.writer->answer(sent, local(host), what);
    progress(host);
    step(host);
  };
  const Time late = now + kPatience;
  const auto miss = [this, &host, answer, lost, late] {
    on(host, std::max(now, late), [answer, lost] { answer(lost); });
  };
  if (now < host.cut_off_until || chance(1)) return miss();
  const Time arrives =
      std::max(now + (chance(3) ? span(100, 2000) : Time(200 + random() % 5000)), etcd_away_until);
  if (arrives >= late) miss();
  const bool is_doubled = chance(1);
  at(arrives, [this, &host, execute = std::move(question), answer, miss, is_doubled,
               timed_out = arrives >= late, generation = host.life] {
    const Answer what = execute();
    if (is_doubled) (void)execute();
    if (generation != host.life || timed_out) return;
    if (now < host.cut_off_until || chance(1)) return miss();
    on(host, now + Time(200 + random() % 3000), [answer, what] { answer(what); });
  });
}

void World::carry_out(SimulatedHost& host, const Read& read) {
  ask<tl::expected<Page, std::string>>(
      host, [this, read] { return etcd.read(read); }, tl::unexpected(std::string("late")));
}
void World::carry_out(SimulatedHost& host, const Commit& commit) {
  ask<Committed>(
      host, [this, transaction = *commit.transaction] { return etcd.commit(transaction); }, {});
}
void World::carry_out(SimulatedHost& host, const Fence& /*fence*/) {
  host.writer->fenced(local(host), !chance(5));
  step(host);
}
void World::carry_out(SimulatedHost& host, const Install& /*install*/) {
  for (const std::string& name : names_in(host.env, "/d")) {
    (void)host.env.remove_file("/d/" + name);
  }
  for (const std::string& name : names_in(host.env, "/d.new")) {
    (void)host.env.rename_file("/d.new/" + name, "/d/" + name);
  }
  host.note.reset();
  host.writer->installed();
  step(host);
}
void World::carry_out(SimulatedHost& host, const Stop& /*stop*/) {
  if (host.daemon) host.daemon->end();
  host.daemon.reset();
  host.writer->stopped();
  step(host);
}
void World::carry_out(SimulatedHost& /*host*/, const Refuse& refuse) { fail(refuse.why); }
void World::carry_out(SimulatedHost& /*host*/, const End& /*end*/) {
  fail("a replicator exited unexpectedly");
}

void World::fault() {
  std::size_t victim = random() % kHosts;
  for (std::size_t i = 0; i < kHosts; ++i) {  // prefer a host that is serving
    if (hosts.at(i).daemon && chance(60)) victim = i;
  }
  SimulatedHost& host = hosts.at(victim);
  const Time until = now + span(50, 2500);
  switch (random() % 6) {
    case 0:  // the replicator crashes, which also kills its daemon
      kill(host);
      on(host, now + span(1, 1500), [this, &host] { start(host); });
      break;
    case 1:  // the host crashes and loses its journal
      kill(host);
      host.env = {};
      host.note.reset();
      on(host, until, [this, &host] { start(host); });
      break;
    case 2:
      host.hangs_until = until;
      break;
    case 3:
    case 4:
      host.cut_off_until = until;
      break;
    default:  // etcd is unavailable during a leader election
      etcd_away_until = now + span(50, 1500);
  }
}

// Sends one request to the daemon of a random host, which may be a previous leader.
void World::client() {
  SimulatedHost& host = hosts.at(random() % kHosts);
  if (host.daemon && now >= host.hangs_until) {
    host.daemon->request(static_cast<int>(random() % kKeys), chance(write_percent));
    host.daemon->release(local(host));
    host.writer->wake();
  }
}

Outcome World::run() {
  for (int i = 0; i < kHosts; ++i) {
    SimulatedHost& host = hosts.at(static_cast<std::size_t>(i));
    host.number = i;
    host.rate = 0.9 + static_cast<double>(random() % 200) / 1000;
    host.offset = span(0, 1'000'000);
    at(span(0, 20), [this, &host] { start(host); });
  }
  for (Time when = milliseconds(30); when < kEnd; when += span(1, 90))
    at(when, [this] { client(); });
  for (Time when = span(100, 1200); when < kFaultsEnd; when += span(50, 1800)) {
    at(when, [this] { fault(); });
  }
  std::size_t answered_before = 0;
  at(kEnd - milliseconds(1000), [&] { answered_before = outcome.answered; });
  while (!events.empty() && events.top().when < kEnd && outcome.violation.empty()) {
    now = events.top().when;
    const std::function<void()> what = std::move(const_cast<Event&>(events.top()).what);
    events.pop();
    what();
  }
  outcome.is_served = outcome.answered > answered_before;
  for (SimulatedHost& host : hosts) {
    if (host.daemon) host.daemon->end();
  }
  if (outcome.violation.empty()) outcome.violation = violation(history);
  return outcome;
}

}  // namespace

Outcome simulate(const Schedule& schedule) { return World(schedule).run(); }

}  // namespace vxs::test
