#include "tests/bench/scenarios.hh"

#include <fmt/format.h>
#include <sched.h>
#include <sys/resource.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <chrono>
#include <filesystem>
#include <future>
#include <list>
#include <thread>
#include <utility>

#include "store/base/subprocess.hh"
#include "tests/bench/error.hh"
#include "tests/bench/host.hh"
#include "tests/bench/latency.hh"
#include "tests/bench/script_shell.hh"
#include "tests/bench/usage.hh"
#include "tests/bench/workloads.hh"

namespace vxs::bench {

namespace {

using namespace std::chrono_literals;
using Clock = std::chrono::steady_clock;

// Time for the daemon to release its buffers and to write a checkpoint once it is idle.
constexpr auto kRestTime = 3s;

double ms_since(Clock::time_point start) {
  return std::chrono::duration<double, std::milli>(Clock::now() - start).count();
}

// Keeps the calling thread and the daemon's main thread on one CPU. Otherwise the cost of a request
// depends mostly on whether the scheduler has to wake another CPU.
class SharedCpu {
 public:
  explicit SharedCpu(pid_t server) : pid_(server) {
    ::sched_getaffinity(0, sizeof allowed_, &allowed_);
    cpu_set_t current{};
    CPU_SET(static_cast<std::size_t>(::sched_getcpu()), &current);
    apply(current);
  }
  ~SharedCpu() { apply(allowed_); }
  SharedCpu(const SharedCpu&) = delete;
  SharedCpu& operator=(const SharedCpu&) = delete;

 private:
  void apply(const cpu_set_t& cpus) const {
    for (const pid_t pid : {0, pid_}) ::sched_setaffinity(pid, sizeof cpus, &cpus);
  }

  pid_t pid_;
  cpu_set_t allowed_{};
};

// Pipelines `count` writes from the toolstack to the domains 1, 2 and so on. Returns the last one.
Frame write_memory_targets(Host& host, unsigned count) {
  std::vector<Frame> writes;
  for (unsigned i = 0; i < count; ++i) {
    const auto path = fmt::format("/local/domain/{}/memory/target", i % host.guests().size() + 1);
    writes.push_back(write_request(path, fresh_value()));
  }
  host.toolstack().call_all(writes);
  return writes.back();
}

// Checks that the socket client and a guest are still connected and get the right replies.
void probe(Host& host) {
  const Frame path = request(support::kGetDomainPath, {"2"});  // It needs no permissions.
  if (host.toolstack().call(read_request("/local/domain/1/name")) != "vm1" ||
      !host.guests().at(2).call(path).starts_with("/local/domain/2")) {
    throw BenchError("the daemon returned a wrong value");
  }
}

// Returns the time from SIGKILL to the next replies, without the time spent waiting for a CPU.
double crash_pause_ms(Host& host) {
  Server& server = host.server();
  const pid_t old_pid = server.serving_pid();
  const auto start = Clock::now();
  if (old_pid <= 0 || ::kill(old_pid, SIGKILL) != 0) throw BenchError("cannot kill the daemon");
  probe(host);  // The killed daemon cannot return to user space, so only its successor can reply.
  const double elapsed_ms = ms_since(start);
  const pid_t pid = server.serving_pid();
  if (pid == old_pid) throw BenchError("the daemon was not restarted");
  return elapsed_ms - main_thread_delay_us(pid) / 1e3;
}

// Live-updates the daemon to the same binary. Returns the highest latency of probe(), without the
// time that the new daemon spent waiting for a CPU.
double live_update_pause_ms(Host& host) {
  Server& server = host.server();
  const pid_t old_pid = server.serving_pid();
  const bool keeps_pid = server.options().kind == ServerKind::kStockC;
  const std::string binary = std::filesystem::read_symlink(fmt::format("/proc/{}/exe", old_pid));
  Client control(server.socket_path());
  const auto check = [](const std::string& reply) {
    if (!reply.starts_with("OK")) throw BenchError("cannot update the daemon: " + reply);
  };
  check(control.call(request(support::kControl, {"live-update", "-f", binary})));
  const double earlier_delay_us = keeps_pid ? main_thread_delay_us(old_pid) : 0;
  auto reply = std::async(std::launch::async, [&] {
    return control.call(request(support::kControl, {"live-update", "-s"}));
  });
  double longest_ms = 0;
  const auto deadline = Clock::now() + 2min;
  // Delay: paces the probes.
  for (bool is_replaced = false; !is_replaced; std::this_thread::sleep_for(200us)) {
    if (Clock::now() > deadline) throw BenchError("the live update did not replace the daemon");
    // C xenstored replies only after its exec.
    is_replaced = keeps_pid ? reply.wait_for(0s) == std::future_status::ready
                            : server.serving_pid() != old_pid;
    const auto start = Clock::now();
    probe(host);
    longest_ms = std::max(longest_ms, ms_since(start));
  }
  check(reply.get());
  return longest_ms - (main_thread_delay_us(server.serving_pid()) - earlier_delay_us) / 1e3;
}

// Returns the CPU time of a vxs command, which must succeed.
double vxs_cpu_ms(const Server& server, const std::string& command, const std::string& argument) {
  const auto children_ms = [] {
    rusage usage{};
    ::getrusage(RUSAGE_CHILDREN, &usage);
    return static_cast<double>(usage.ru_utime.tv_sec + usage.ru_stime.tv_sec) * 1e3 +
           static_cast<double>(usage.ru_utime.tv_usec + usage.ru_stime.tv_usec) / 1e3;
  };
  const double before = children_ms();
  const auto output =
      capture_output({.arguments = {server.options().build / "tools" / "vxs", "--state-dir",
                                    server.state_directory(), command, argument},
                      .environment = {{"XENSTORED_PATH", server.socket_path()}}});
  if (!output) throw BenchError("cannot start vxs: " + output.error().message);
  if (output->wait_status != 0 || output->text.empty()) {
    throw BenchError(fmt::format("cannot measure vxs {}: exit status {}\n{}", command,
                                 shell_status(output->wait_status), output->text));
  }
  return children_ms() - before;
}

// Whether the running VMs keep xl's two idle sockets, which the stock daemons poll.
enum class Sockets { kKept, kClosed };

void add_vm(Host& host, Sockets sockets, ReplayStatistics* statistics = nullptr) {
  const std::uint32_t domid = host.start_vm(statistics);
  if (sockets == Sockets::kClosed) host.detach(domid);
}

// Starts `count` VMs, 16 at a time.
ReplayStatistics start_concurrently(Host& host, unsigned count, Sockets sockets) {
  std::atomic<unsigned> started = 0;
  std::vector<std::future<ReplayStatistics>> workers(16);
  for (auto& worker : workers) {
    worker = std::async(std::launch::async, [&] {
      ReplayStatistics statistics;
      while (started++ < count) add_vm(host, sockets, &statistics);
      return statistics;
    });
  }
  ReplayStatistics total;
  for (auto& worker : workers) {
    const ReplayStatistics part = worker.get();
    total.retries += part.retries;
    std::ranges::copy(part.latencies_us, std::back_inserter(total.latencies_us));
  }
  return total;
}

// One minute of an idle guest agent: four or five writes, of which one changes a value.
void send_agent_report(Host& host, std::uint32_t domid) {
  Client& guest = host.guests().at(domid);
  for (unsigned i = 0; i < 3 + domid % 2; ++i) {
    guest.call(write_request(fmt::format("data/constant-{}", i), "1"));
  }
  guest.call(write_request("data/updated", fresh_value()));
}

// Populates a host in batches, because the history squashes commits if it lags.
void populate_without_lag(Host& host, unsigned count) {
  constexpr unsigned kBatch = 25;
  while (host.guests().size() < count) {
    host.populate(std::min(count, static_cast<unsigned>(host.guests().size()) + kBatch));
    host.server().settle();
  }
}

// Sends the requests of `xl list`, which gets the domids from Xen and then reads each name.
double list_vms_ms(Host& host) {
  const auto start = Clock::now();
  Client xl(host.server().socket_path());
  xl.call(read_request("/local/domain/0/name"));
  for (const auto& [domid, ring] : host.guests()) {
    if (xl.call(read_request(fmt::format("/local/domain/{}/name", domid))) !=
        fmt::format("vm{}", domid)) {
      throw BenchError("the daemon returned a wrong value");
    }
  }
  return ms_since(start);
}

double list_consoles_ms(Host& host) {
  ScriptShell shell(host.server().socket_path());
  const auto start = Clock::now();
  shell.run("xenstore-ls /local/domain/0/backend/console");
  return ms_since(start);
}

double history_commits(Server& server) {
  const bool has_history = server.options().kind == ServerKind::kVxenstored;
  return has_history ? std::stod(server.status("history-commits")) : 0;
}

struct Contender {
  Contender(std::string label, const ServerOptions& options)
      : name(std::move(label)), host(options) {}

  // Waits for deferred work, and returns the daemon's CPU time since the previous call.
  CpuTime lap() {
    host.server().settle();
    return take_cpu();
  }

  // The history is published at most every 250 ms. Polling it meanwhile would add to its CPU time.
  void publish() {
    if (host.server().options().kind == ServerKind::kVxenstored) {
      // Delay: waits for the end of that interval.
      std::this_thread::sleep_until(published_at + 250ms);
    }
    host.server().publish();
    published_at = Clock::now();
  }

  // Like lap(), but does not wait.
  CpuTime take_cpu() {
    const CpuTime now = host.server().cpu();
    return now - std::exchange(previous, now);
  }

  std::string name;  // The SERVER in the keys of its samples.
  Host host;
  CpuTime previous;
  Clock::time_point published_at;
};
using Contenders = std::list<Contender>;

// Each public method is one run of a scenario, unless noted otherwise. The servers take turns, so
// that a change in the machine's speed affects all of them.
class Scenarios {
 public:
  Scenarios(const std::set<std::string>& names, const Settings& settings, Samples& samples)
      : names_(names), settings_(settings), samples_(samples) {}

  // The name of each scenario is `prefix` followed by the name of a workload.
  void requests(const std::string& prefix, unsigned guests) {
    Contenders contenders = all_servers();
    set_up(contenders, [&](Host& host) { host.populate(scaled(guests)); });
    for (const Workload& workload : workloads()) {
      const std::string scenario = prefix + workload.name;
      if (names_.contains(scenario)) run_workload(scenario, workload, contenders);
    }
  }

  void latency() {
    const EchoServer echo;
    Contenders contenders = all_servers();
    std::map<std::string, Latencies> by_server;
    const auto measure = [&](const std::string& name, pid_t pid, const std::string& socket_path) {
      const SharedCpu shared(pid);
      measure_latencies(socket_path, settings_.quick ? 100 : 2000, by_server[name]);
    };
    for (unsigned turn = 0; turn < turns(); ++turn) {
      measure("echo", echo.pid(), echo.socket_path());
      for (Contender& contender : contenders) {
        Server& server = contender.host.server();
        measure(contender.name, server.serving_pid(), server.socket_path());
        contender.publish();
      }
    }
    // As on a real host, the scheduler chooses the CPUs for short connections.
    for (Contender& contender : contenders) contender.host.server().settle();
    const unsigned connections = settings_.quick ? 10 : 250;
    for (unsigned turn = 0; turn < turns(); ++turn) {
      measure_connections(echo.socket_path(), connections, by_server["echo"]);
      for (Contender& contender : contenders) {
        measure_connections(contender.host.server().socket_path(), connections,
                            by_server[contender.name]);
      }
    }
    for (const auto& [server, latencies] : by_server) {
      for (const auto& [operation, times] : latencies) {
        const std::string key = fmt::format("latency/{}/{}", server, operation);
        samples_[key + "-us"].push_back(median_of(times));
        samples_[key + "-p99-us"].push_back(percentile(times, 99));
      }
    }
  }

  void recorded(const std::string& prefix, Sockets sockets) {
    for (const unsigned count : kRecordedDomains) {
      const std::string scenario = prefix + std::to_string(count);
      if (!names_.contains(scenario)) continue;
      Contenders contenders = all_servers();
      set_up(contenders, [&](Host& host) {
        while (host.guests().size() < scaled(count)) add_vm(host, sockets);
        if (!settings_.quick) host.stop_vm(host.start_vm());  // A warm-up.
      });
      for (Contender& contender : contenders) {
        record(scenario, contender, "memory", contender.host.server().unpageable_bytes() / kMib);
      }
      start_and_stop_vms(scenario, contenders);
    }
  }

  void storm(const std::string& scenario, Sockets sockets) {
    for (Contender& contender : all_servers()) {
      contender.lap();
      const auto start = Clock::now();
      const ReplayStatistics statistics = start_concurrently(contender.host, scaled(100), sockets);
      record(scenario, contender, "wall-ms", ms_since(start));
      // Delay: systemd must receive the last sockets.
      std::this_thread::sleep_for(kTimeUntilStored);
      record(scenario, contender, "cpu-us", contender.lap().all_us / scaled(100));
      record(scenario, contender, "retries", statistics.retries);
      record(scenario, contender, "p99-ms", percentile(statistics.latencies_us, 99) / 1e3);
    }
  }

  // The first minute completes the work that the set-up has caused. The next four are measured,
  // because their 24 publications include one merge of packs, whenever the last one was.
  void agents() {
    const unsigned guests = scaled(500);
    const std::chrono::milliseconds interval = settings_.quick ? 0ms : 60'000ms / guests;
    Contenders contenders = all_servers();
    set_up(contenders, [&](Host& host) {
      host.populate(guests);
      for (unsigned domid = 1; domid <= guests; ++domid) send_agent_report(host, domid);
    });
    for (const bool is_measured : {false, true}) {
      settings_.progress(is_measured ? "  measuring" : "  warming up");
      const unsigned reports = guests * (is_measured ? 4 : 1);
      const auto start = Clock::now();
      for (unsigned i = 0; i < reports; ++i) {
        // The stride is a prime, so each guest reports once a minute, apart from its neighbours.
        for (Contender& contender : contenders)
          send_agent_report(contender.host, i * 37 % guests + 1);
        // Delay: paces the load.
        std::this_thread::sleep_until(start + (i + 1) * interval);
      }
      for (Contender& contender : contenders) {
        const CpuTime cpu = contender.lap();
        if (is_measured) record("agents", contender, "cpu-us", cpu.all_us / reports);
      }
    }
  }

  // All runs, which share their hosts. As on a real host, the scheduler chooses the CPUs.
  void large() {
    Contenders contenders = all_servers();
    set_up(contenders, [&](Host& host) { host.populate_without_watches(scaled(1000)); });
    for (unsigned run = 0; run < settings_.runs; ++run) {
      for (Contender& contender : contenders) {
        record("large", contender, "list-ms", list_vms_ms(contender.host));
        record("large", contender, "ls-ms", list_consoles_ms(contender.host));
        contender.host.server().settle();
      }
    }
  }

  // All runs, which share their hosts. The stock daemons would take too long to populate.
  void scale() {
    Contenders contenders = our_servers();
    for (Contender& large : contenders) {
      populate_without_lag(large.host, scaled(4000));
      rest();
      record("scale", large, "memory-per-domain",
             large.host.server().unpageable_bytes() / kKib / scaled(4000));
    }
    populate_without_lag(contenders.emplace_front("small", settings_.subject).host, scaled(100));
    rest();
    for (unsigned run = 0; run < settings_.runs; ++run) {
      for (Contender& contender : contenders) {
        const Server& server = contender.host.server();
        const std::string domid = std::to_string(contender.host.guests().size() / 2);
        record("scale", contender, "blame", vxs_cpu_ms(server, "blame", "/local/domain/" + domid));
        record("scale", contender, "why", vxs_cpu_ms(server, "why", "vm" + domid));
      }
    }
  }

  void restart() {
    for (Contender& contender : our_servers()) measure_pauses(contender);
  }

  // All runs, which share their host. C xenstored cannot survive a crash, so its live update is the
  // reference for all pauses. With watches, it would take minutes to populate.
  void stock_update() {
    Contender stock("c", ServerOptions{ServerKind::kStockC});
    stock.host.populate_without_watches(scaled(1000));
    for (unsigned run = 0; run < settings_.runs; ++run) {
      stock.host.server().settle();
      record("restart", stock, "update-pause", live_update_pause_ms(stock.host));
    }
  }

 private:
  void measure_pauses(Contender& contender) {
    Host& host = contender.host;
    host.populate(scaled(1000));
    host.server().settle();
    rest();
    record("restart", contender, "pause", crash_pause_ms(host));
    host.server().settle();
    const Frame last = write_memory_targets(host, 10 * scaled(1000));
    host.server().wait_until_idle();
    record("restart", contender, "tail-pause", crash_pause_ms(host));
    if (!last.payload.ends_with('\0' + host.toolstack().call(read_request(last.payload.c_str())))) {
      throw BenchError("the last write before the crash was lost");
    }
    host.server().settle();
    record("restart", contender, "update-pause", live_update_pause_ms(host));
  }

  // Returns the daemon under test and the baseline. Their order alternates, so that neither always
  // follows the same server.
  [[nodiscard]] Contenders our_servers() {
    Contenders contenders;
    contenders.emplace_back("ours", settings_.subject);
    if (settings_.baseline.empty()) return contenders;
    contenders.emplace_back("baseline",
                            ServerOptions{.build = settings_.baseline,
                                          .state_parent = settings_.subject.state_parent,
                                          .systemd = settings_.subject.systemd});
    is_baseline_first_ = !is_baseline_first_;
    if (is_baseline_first_) contenders.reverse();
    return contenders;
  }

  [[nodiscard]] Contenders all_servers() {
    Contenders contenders;
    contenders.emplace_back("c", ServerOptions{ServerKind::kStockC});
    contenders.emplace_back("ocaml", ServerOptions{ServerKind::kStockOcaml});
    contenders.splice(contenders.end(), our_servers());
    return contenders;
  }

  // Prepares all hosts concurrently, and lets them rest.
  void set_up(Contenders& contenders, const std::function<void(Host&)>& prepare) const {
    std::vector<std::future<void>> tasks;
    for (Contender& contender : contenders) {
      tasks.push_back(std::async(std::launch::async, [&host = contender.host, &prepare] {
        prepare(host);
        host.server().settle();
      }));
    }
    for (auto& task : tasks) task.get();
    rest();
  }

  void run_workload(const std::string& scenario, const Workload& workload, Contenders& contenders) {
    const unsigned per_turn =
        settings_.quick ? std::min(workload.operations / 40, 100U) : workload.operations / turns();
    const unsigned operations = turns() * per_turn;
    struct Player {
      Contender& contender;
      Load load;
      double initial_commits = 0;
      unsigned retries = 0;
    };
    std::vector<Player> players;
    for (Contender& contender : contenders) {
      players.push_back({contender, workload.prepare(contender.host)});
    }
    // Delay: storing the clients is part of the preparation.
    if (!settings_.quick) std::this_thread::sleep_for(kTimeUntilStored);
    for (Player& player : players) {
      player.contender.lap();
      player.initial_commits = history_commits(player.contender.host.server());
    }
    for (unsigned turn = 0; turn < turns(); ++turn) {
      for (Player& player : players) {
        Server& server = player.contender.host.server();
        {
          const SharedCpu shared(server.serving_pid());
          player.retries += player.load(per_turn);
        }
        server.wait_until_idle();
      }
    }
    for (Player& player : players) {
      const CpuTime cpu = player.contender.lap();
      const double commits =
          history_commits(player.contender.host.server()) - player.initial_commits;
      record(scenario, player.contender, "cpu-us", cpu.all_us / operations);
      record(scenario, player.contender, "systemd-us", cpu.systemd_us / operations);
      record(scenario, player.contender, "main-us", cpu.main_us / operations);
      record(scenario, player.contender, "commits", commits / operations);
      record(scenario, player.contender, "retries", player.retries);
    }
  }

  // Each start and each stop includes its own publication of the history, and every 24th
  // publication also merges the packs. One unmeasured publication separates the two halves, so that
  // one merge follows a start and the other a stop.
  void start_and_stop_vms(const std::string& scenario, Contenders& contenders) {
    const unsigned rounds = settings_.quick ? 2 : 24;
    std::map<std::string, double> totals;  // By "SERVER/QUANTITY".
    const auto measure = [&](const std::string& phase, std::chrono::milliseconds rest_time,
                             const std::function<void(Host&)>& action) {
      Clock::time_point rest_end;
      for (Contender& contender : contenders) {
        const SharedCpu shared(contender.host.server().serving_pid());
        const auto start = Clock::now();
        action(contender.host);
        totals[contender.name + "/elapsed-ms"] += ms_since(start);
        rest_end = Clock::now() + rest_time;
        contender.publish();
      }
      // Delay: lets the daemons' timers expire. Any later work counts towards the next phase.
      std::this_thread::sleep_until(rest_end);
      for (Contender& contender : contenders) {
        const CpuTime cpu = contender.take_cpu();
        totals[contender.name + "/" + phase + "-us"] += cpu.all_us;
        totals[contender.name + "/systemd-us"] += cpu.systemd_us;
      }
    };
    for (Contender& contender : contenders) contender.lap();
    for (unsigned round = 1; round <= rounds; ++round) {
      measure("start", kTimeUntilStored, [](Host& host) { host.start_vm(); });
      measure("stop", 30ms, [](Host& host) { host.stop_vm(host.guests().rbegin()->first); });
      if (round != rounds / 2) continue;
      for (Contender& contender : contenders) {
        contender.host.stop_vm(contender.host.start_vm());
        contender.lap();
      }
    }
    for (const auto& [key, total] : totals)
      samples_[scenario + "/" + key].push_back(total / rounds);
  }

  [[nodiscard]] unsigned turns() const { return settings_.quick ? 1 : 8; }

  [[nodiscard]] unsigned scaled(unsigned count) const {
    return settings_.quick ? std::min(count, 2 + count / 200) : count;
  }

  void rest() const {
    // Delay: the scenarios measure a daemon that has been idle for this long.
    if (!settings_.quick) std::this_thread::sleep_for(kRestTime);
  }

  void record(const std::string& scenario, const Contender& contender, const std::string& quantity,
              double value) {
    samples_[scenario + "/" + contender.name + "/" + quantity].push_back(value);
  }

  const std::set<std::string>& names_;
  const Settings& settings_;
  Samples& samples_;
  bool is_baseline_first_ = false;
};

}  // namespace

std::vector<std::string> run_scenarios(const std::set<std::string>& names, const Settings& settings,
                                       Samples& samples) {
  struct Group {
    std::string prefix;  // Of the names of its scenarios.
    unsigned runs;
    std::function<void()> run;
  };
  Scenarios scenarios(names, settings, samples);
  const unsigned runs = settings.runs;
  std::vector<Group> steps{
      {"latency", runs, [&] { scenarios.latency(); }},
      {"recorded", runs, [&] { scenarios.recorded("recorded-", Sockets::kKept); }},
      {"detached-vm", 1, [&] { scenarios.recorded("detached-vm-", Sockets::kClosed); }},
      {"storm", runs, [&] { scenarios.storm("storm", Sockets::kKept); }},
      {"detached-storm", runs, [&] { scenarios.storm("detached-storm", Sockets::kClosed); }},
      {"agents", 1, [&] { scenarios.agents(); }},
      {"empty", runs, [&] { scenarios.requests("empty-", 0); }},
      {"guests", runs, [&] { scenarios.requests("guests-", 100); }},
      {"large", 1, [&] { scenarios.large(); }},
      {"scale", 1, [&] { scenarios.scale(); }},
      {"restart", runs, [&] { scenarios.restart(); }},
      {"restart", 1, [&] { scenarios.stock_update(); }}};
  std::erase_if(steps, [&](const Group& step) {
    return std::ranges::none_of(names,
                                [&](const auto& name) { return name.starts_with(step.prefix); });
  });

  std::vector<std::string> errors;
  for (std::size_t i = 0; i < steps.size(); ++i) {
    const Group& step = steps[i];
    try {
      for (unsigned run = 1; run <= step.runs; ++run) {
        settings.progress(fmt::format("step {} of {}: {}, run {} of {}", i + 1, steps.size(),
                                      step.prefix, run, step.runs));
        step.run();
      }
    } catch (const BenchError& error) {
      errors.push_back(step.prefix + ": " + error.what());
      settings.progress("  " + errors.back());
    }
  }
  return errors;
}

}  // namespace vxs::bench
