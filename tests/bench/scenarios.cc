#include "tests/bench/scenarios.hh"

#include <fcntl.h>
#include <fmt/format.h>
#include <sched.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <future>
#include <list>
#include <thread>

#include "store/base/subprocess.hh"
#include "tests/bench/error.hh"
#include "tests/bench/host.hh"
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
  explicit SharedCpu(const Server& server) : pid_(server.serving_pid()) {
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

// Returns the CPU time that the daemon spends on `action`, including deferred work.
CpuTime cost_of(Server& server, const std::function<void()>& action) {
  const CpuTime before = server.cpu();
  {
    const SharedCpu shared(server);
    action();
  }
  server.settle();
  return server.cpu() - before;
}

// Returns the highest private_bytes() of the daemon during `action` and its deferred work.
double peak_private_bytes(Server& server, const std::function<void()>& action) {
  const std::vector<pid_t> processes = server.processes();
  auto done = std::async(std::launch::async, [&] {
    action();
    server.settle();
  });
  double peak = 0;
  do {
    peak = std::max(peak, private_bytes(processes));
  } while (done.wait_for(2ms) != std::future_status::ready);
  done.get();
  return peak;
}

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
  if (host.toolstack().call(read_request("/local/domain/1/name")) != "guest1" ||
      host.guests().at(2).call(read_request("name")) != "guest2") {
    throw BenchError("the daemon returned a wrong value");
  }
}

struct Restart {
  double pause_ms;  // From SIGKILL to the replies, without the time spent waiting for a CPU.
  double main_ms;   // CPU time of the new daemon's main thread until then.
  double cpu_ms;    // CPU time of the new daemon and its history process until they are idle.
};

Restart kill_daemon(Host& host) {
  Server& server = host.server();
  const pid_t old_pid = server.serving_pid();
  const auto start = Clock::now();
  if (old_pid <= 0 || ::kill(old_pid, SIGKILL) != 0) throw BenchError("cannot kill the daemon");
  probe(host);  // The killed daemon cannot return to user space, so only its successor can reply.
  const double elapsed_ms = ms_since(start);
  const pid_t pid = server.serving_pid();
  if (pid == old_pid) throw BenchError("the daemon was not restarted");
  Restart restart{elapsed_ms - main_thread_delay_us(pid) / 1e3, main_thread_cpu_us(pid) / 1e3, 0};
  server.settle();
  std::vector<pid_t> started = server.processes();
  std::erase(started, server.root_pid());
  restart.cpu_ms = cpu_us(started) / 1e3;
  return restart;
}

// Live-updates the daemon to the same binary. Returns the highest latency of probe(), without the
// time spent waiting for a CPU.
double live_update_pause_ms(Host& host) {
  Server& server = host.server();
  const pid_t old_pid = server.serving_pid();
  const std::string binary = server.options().build / "daemon" / "vxenstored";
  Client control(server.socket_path());
  const auto check = [](const std::string& reply) {
    if (!reply.starts_with("OK")) throw BenchError("cannot update the daemon: " + reply);
  };
  check(control.call(request(support::kControl, {"live-update", "-f", binary})));
  auto reply = std::async(std::launch::async, [&] {
    return control.call(request(support::kControl, {"live-update", "-s"}));
  });
  double longest_ms = 0;
  const auto deadline = Clock::now() + 2min;
  // Delay: paces the probes.
  for (bool is_replaced = false; !is_replaced; std::this_thread::sleep_for(200us)) {
    if (Clock::now() > deadline) throw BenchError("the live update did not replace the daemon");
    is_replaced = server.serving_pid() != old_pid;
    const auto start = Clock::now();
    probe(host);
    longest_ms = std::max(longest_ms, ms_since(start));
  }
  check(reply.get());
  return longest_ms - main_thread_delay_us(server.serving_pid()) / 1e3;
}

// Returns the mean CPU time of a vxs command.
double vxs_cpu_ms(const Server& server, const std::string& command, const std::string& argument) {
  constexpr int kRepeats = 3;
  const auto children_ms = [] {
    rusage usage{};
    ::getrusage(RUSAGE_CHILDREN, &usage);
    return static_cast<double>(usage.ru_utime.tv_sec + usage.ru_stime.tv_sec) * 1e3 +
           static_cast<double>(usage.ru_utime.tv_usec + usage.ru_stime.tv_usec) / 1e3;
  };
  const Descriptor output(::open("/dev/shm", O_TMPFILE | O_WRONLY | O_CLOEXEC, 0600));
  const double before = children_ms();
  for (int i = 0; i < kRepeats; ++i) {
    auto vxs =
        Subprocess::start({.arguments = {server.options().build / "tools" / "vxs", "--state-dir",
                                         server.state_directory(), command, argument},
                           .environment = {{"XENSTORED_PATH", server.socket_path()}},
                           .descriptors = {{1, output.get()}}});
    if (!vxs) throw BenchError("cannot start vxs: " + vxs.error().message);
    // The devices of a populated VM never connect. `vxs why` reports this as a start in progress
    // (4) and, after libxl's timeout, as a failed start (1).
    const int status = vxs->wait();
    const bool is_diagnosis =
        command == "why" && (WEXITSTATUS(status) == 1 || WEXITSTATUS(status) == 4);
    if ((status != 0 && !is_diagnosis) || ::lseek(output.get(), 0, SEEK_END) == 0) {
      throw BenchError(fmt::format("vxs {} failed with wait status {:#x}", command, status));
    }
  }
  return (children_ms() - before) / kRepeats;
}

struct Contender {
  Contender(std::string label, const ServerOptions& options)
      : name(std::move(label)), host(options) {}
  std::string name;  // The SERVER in the keys of its samples.
  Host host;
};
using Contenders = std::list<Contender>;

// The VMs of all contenders are created concurrently.
void populate_all(Contenders& contenders, unsigned domains) {
  std::vector<std::future<void>> tasks;
  for (Contender& contender : contenders) {
    tasks.push_back(std::async(std::launch::async, [&host = contender.host, domains] {
      host.populate(domains);
      host.server().settle();
    }));
  }
  for (auto& task : tasks) task.get();
}

// Each public method is one run of a scenario, unless noted otherwise.
class Scenarios {
 public:
  Scenarios(const Settings& settings, Samples& samples) : settings_(settings), samples_(samples) {}

  // The servers take turns, so that a change in the machine's speed affects all of them.
  void requests(const Workload& workload) {
    constexpr unsigned kTurns = 4;
    const unsigned per_turn = workload.operations / kTurns / (settings_.quick ? 5 : 1);
    ServerOptions subject = settings_.subject;
    subject.state_parent = "/dev/shm";
    Contenders contenders = workload.compared ? all_servers(subject) : Contenders();
    if (!workload.compared) {
      for (const char* name : {"ours", "plain"}) contenders.emplace_back(name, subject);
    }
    struct Player {
      Contender& contender;
      Load load;
      CpuTime start{};
      unsigned retries = 0;
    };
    std::vector<Player> players;
    for (Contender& contender : contenders) {
      const Workload chosen = contender.name == "plain" ? find_workload("write-1") : workload;
      players.push_back({contender, chosen.prepare(contender.host)});
      contender.host.server().settle();
      players.back().start = contender.host.server().cpu();
    }
    for (unsigned turn = 0; turn < kTurns; ++turn) {
      for (Player& player : players) {
        Server& server = player.contender.host.server();
        {
          const SharedCpu shared(server);
          player.retries += player.load(per_turn);
        }
        server.wait_until_idle();
      }
    }
    for (Player& player : players) {
      player.contender.host.server().settle();
      const CpuTime cpu = player.contender.host.server().cpu() - player.start;
      record(workload.name, player.contender, "cpu-us", cpu.all_us / (kTurns * per_turn));
      record(workload.name, player.contender, "main-us", cpu.main_us / (kTurns * per_turn));
      record(workload.name, player.contender, "retries", player.retries);
    }
  }

  void domains(unsigned count) {
    const std::string scenario = fmt::format("domains-{}", count);
    Contenders contenders = all_servers(settings_.subject);
    populate_all(contenders, scaled(count));
    rest();
    for (Contender& contender : contenders) {
      record(scenario, contender, "memory", contender.host.server().unpageable_bytes() / kMib);
    }
    start_and_stop_vms(scenario, contenders);
  }

  // Only the daemon under test, because the stock daemons would take hours.
  void scale() {
    Contenders contenders;
    Contender& large = contenders.emplace_back("ours", settings_.subject);
    Server& server = large.host.server();
    for (const unsigned count : {1000U, 8000U}) {
      settings_.progress(fmt::format("  {} domains", count));
      populate_all(contenders, scaled(count));
      if (count == 8000) {
        rest();
        const double bytes = server.unpageable_bytes();
        record("scale", large, "memory", bytes / kMib);
        record("scale", large, "memory-per-domain", bytes / kKib / scaled(count));
      }
      const std::uint32_t domid = 7;
      record("scale", large, fmt::format("blame-{}", count),
             vxs_cpu_ms(server, "blame", fmt::format("/local/domain/{}", domid)));
      record("scale", large, fmt::format("why-{}", count),
             vxs_cpu_ms(server, "why", fmt::format("guest{}", domid)));
    }
    record("scale", large, "pause", kill_daemon(large.host).pause_ms);

    contenders.emplace_back("small", settings_.subject).host.populate(10);
    contenders.back().host.server().settle();
    start_and_stop_vms("scale", contenders);
    for (Contender& contender : contenders) {
      constexpr int kWrites = 4000;
      Client& guest = contender.host.guests().at(1);
      const CpuTime cpu = cost_of(contender.host.server(), [&] {
        for (int i = 0; i < kWrites; ++i) guest.call(write_request("data/value", fresh_value()));
      });
      record("scale", contender, "write-us", cpu.main_us / kWrites);
    }

    if (samples_.contains("scale/ours/unserved")) return;  // The result does not vary.
    settings_.progress("  10000 domains");
    try {
      large.host.populate(scaled(10'000));
    } catch (const BenchError& error) {
      settings_.progress(fmt::format("  {}", error.what()));
    }
    for (auto& [domid, guest] : large.host.guests()) guest.call(read_request("name"));
    record("scale", large, "unserved",
           scaled(10'000) - static_cast<double>(large.host.guests().size()));
  }

  void large_vms() {
    Contender ours("ours", settings_.subject);
    Server& server = ours.host.server();
    ours.host.add_large_vms(scaled(500));
    server.settle();
    rest();
    const std::string machine = server.machine_directory();
    record("large-vms", ours, "pss", pss_bytes(server.processes(), machine) / kMib);
    record("large-vms", ours, "daemon-pss",
           pss_bytes(std::array{server.serving_pid()}, machine) / kMib);
    record("large-vms", ours, "memory", server.unpageable_bytes() / kMib);
  }

  // Files count with their steady size, which leaves out the backlog in the journal.
  void peak() {
    Contender ours("ours", settings_.subject);
    Server& server = ours.host.server();
    server.settle();
    const double populating = peak_private_bytes(server, [&] { ours.host.populate(scaled(1000)); });
    rest();
    const double steady = server.unpageable_bytes();
    const double files = steady - private_bytes(server.processes());
    const pid_t history = std::stoi(server.status("history-pid"));
    const double catching_up = peak_private_bytes(server, [&] {
      ::kill(history, SIGSTOP);
      const std::shared_ptr<void> resume(nullptr, [&](void*) { ::kill(history, SIGCONT); });
      write_memory_targets(ours.host, scaled(100'000));
    });
    record("peak", ours, "steady", steady / kMib);
    record("peak", ours, "populate", (files + populating) / kMib);
    record("peak", ours, "catch-up", (files + catching_up) / kMib);
  }

  void restart() {
    Contenders contenders;
    Contender& ours = contenders.emplace_back("ours", settings_.subject);
    if (!settings_.baseline.empty()) {
      contenders.emplace_back("baseline", ServerOptions{.build = settings_.baseline});
    }
    populate_all(contenders, 1000);
    rest();
    for (Contender& contender : contenders) {
      const Restart restart = kill_daemon(contender.host);
      record("restart", contender, "cpu", restart.cpu_ms);
      record("restart", contender, "main", restart.main_ms);
      record("restart", contender, "pause", restart.pause_ms);
    }
    const Frame last = write_memory_targets(ours.host, 10'000);
    ours.host.server().wait_until_idle();
    record("restart", ours, "tail-pause", kill_daemon(ours.host).pause_ms);
    if (!last.payload.ends_with('\0' +
                                ours.host.toolstack().call(read_request(last.payload.c_str())))) {
      throw BenchError("the last write before the crash was lost");
    }
    record("restart", ours, "update-pause", live_update_pause_ms(ours.host));
  }

  // Starts the hosts for all runs of quiet().
  void prepare_quiet() {
    for (unsigned run = 0; run < settings_.runs; ++run) {
      for (const unsigned rate : {0U, 5U, 50U}) {
        Contenders contenders = all_servers(settings_.subject);
        contenders.remove_if([&](const Contender& contender) {
          return contender.name == "floor" || (rate == 0 && contender.name != "ours");
        });
        for (Contender& contender : contenders) {
          contender.host.populate(scaled(100));
          for (auto& [domid, guest] : contender.host.guests()) report_free_memory(guest);
        }
        quiet_hosts_[rate].splice(quiet_hosts_[rate].end(), contenders);
      }
    }
    for (auto& [rate, contenders] : quiet_hosts_) {
      for (Contender& contender : contenders) contender.host.server().settle();
    }
    quiet_since_ = Clock::now();
  }

  // Hosts with 100 guests are idle, or receive a few changes per second. The history works in
  // cycles of a minute, so the measurement takes a minute, and all runs are concurrent.
  void quiet() {
    constexpr unsigned kTicksPerSecond = 50;
    const unsigned seconds = settings_.quick ? 1 : 60;
    // Delay: the scenario measures hosts that have been idle for this long.
    std::this_thread::sleep_until(quiet_since_ + std::chrono::seconds(seconds));
    std::map<const Contender*, CpuTime> initial_cpu;
    std::map<const Contender*, WakeUpCounter> wake_ups;
    for (auto& [rate, contenders] : quiet_hosts_) {
      for (Contender& contender : contenders) {
        initial_cpu[&contender] = contender.host.server().cpu();
        wake_ups.emplace(&contender, contender.host.server().root_pid());
      }
    }
    const auto start = Clock::now();
    for (unsigned tick = 0; tick < seconds * kTicksPerSecond; ++tick) {
      if (tick % (15 * kTicksPerSecond) == 0) {
        settings_.progress(fmt::format("  {} of {} s", tick / kTicksPerSecond, seconds));
      }
      for (auto& [rate, contenders] : quiet_hosts_) {
        if (rate == 0 || tick % (kTicksPerSecond / rate) != 0) continue;
        const unsigned change = tick / (kTicksPerSecond / rate);
        for (Contender& contender : contenders) {
          report_free_memory(contender.host.guests().at(change * 37 % scaled(100) + 1));
        }
      }
      // Delay: paces the load.
      std::this_thread::sleep_until(start + (tick + 1) * 1000ms / kTicksPerSecond);
    }
    for (auto& [rate, contenders] : quiet_hosts_) {
      for (Contender& contender : contenders) {
        if (rate == 0) {
          record("quiet", contender, "wake-ups",
                 wake_ups.at(&contender).count() / (ms_since(start) / 1e3));
          continue;
        }
        contender.host.server().settle();
        const CpuTime cpu = contender.host.server().cpu() - initial_cpu[&contender];
        record("quiet", contender, fmt::format("rate-{}-us", rate), cpu.all_us / (rate * seconds));
      }
    }
  }

 private:
  static void report_free_memory(Client& guest) {
    guest.call(write_request("data/meminfo_free", fresh_value()));
  }

  static Workload find_workload(const std::string& name) {
    const std::vector<Workload> all = workloads();
    return *std::ranges::find(all, name, &Workload::name);
  }

  static Contenders all_servers(const ServerOptions& subject) {
    Contenders contenders;
    contenders.emplace_back("floor", ServerOptions{ServerKind::kEcho});
    contenders.emplace_back("c", ServerOptions{ServerKind::kStockC});
    contenders.emplace_back("ocaml", ServerOptions{ServerKind::kStockOcaml});
    contenders.emplace_back("ours", subject);
    return contenders;
  }

  // Starts ten VMs and stops them again, on each host in turn. The first round is a warm-up.
  void start_and_stop_vms(const std::string& scenario, Contenders& contenders) {
    const unsigned rounds = settings_.quick ? 1 : 2;
    std::map<const Contender*, std::array<double, 2>> mean_us;
    for (unsigned round = 0; round <= rounds; ++round) {
      for (Contender& contender : contenders) {
        Host& host = contender.host;
        const ServerKind kind = host.server().options().kind;
        const bool is_slow = host.guests().size() > 100 && kind != ServerKind::kVxenstored &&
                             kind != ServerKind::kEcho;
        std::vector<std::uint32_t> domids(round == 0 || is_slow ? 1 : 10);
        const CpuTime start = cost_of(host.server(), [&] {
          for (std::uint32_t& domid : domids) domid = host.start_vm();
        });
        const CpuTime stop = cost_of(host.server(), [&] {
          for (const std::uint32_t domid : domids) host.stop_vm(domid);
        });
        if (round == 0) continue;
        const auto count = static_cast<double>(domids.size() * rounds);
        mean_us[&contender][0] += start.all_us / count;
        mean_us[&contender][1] += stop.all_us / count;
      }
    }
    for (const Contender& contender : contenders) {
      record(scenario, contender, "start-us", mean_us[&contender][0]);
      record(scenario, contender, "stop-us", mean_us[&contender][1]);
    }
  }

  [[nodiscard]] unsigned scaled(unsigned count) const {
    return settings_.quick ? std::min(count, 10 + count / 30) : count;
  }

  void rest() const {
    // Delay: the scenarios measure a daemon that has been idle for this long.
    if (!settings_.quick) std::this_thread::sleep_for(kRestTime);
  }

  void record(const std::string& scenario, const Contender& contender, const std::string& quantity,
              double value) {
    samples_[scenario + "/" + contender.name + "/" + quantity].push_back(value);
  }

  const Settings& settings_;
  Samples& samples_;
  std::map<unsigned, Contenders> quiet_hosts_;  // By changes per second.
  Clock::time_point quiet_since_;
};

}  // namespace

std::vector<std::string> run_scenarios(const std::set<std::string>& names, const Settings& settings,
                                       Samples& samples) {
  struct Step {
    std::string scenario;
    unsigned runs;
    std::function<void()> run;
  };
  Scenarios scenarios(settings, samples);
  const unsigned runs = settings.runs;
  // PSS is measured first, because other daemons would share the pages of the binaries.
  std::vector<Step> steps{{"large-vms", runs, [&] { scenarios.large_vms(); }},
                          {"quiet", 1, [&] { scenarios.prepare_quiet(); }}};
  for (const Workload& workload : workloads()) {
    steps.push_back({workload.name, runs, [&, workload] { scenarios.requests(workload); }});
  }
  for (const unsigned count : {10U, 100U, 1000U}) {
    steps.push_back(
        {fmt::format("domains-{}", count), runs, [&, count] { scenarios.domains(count); }});
  }
  steps.insert(steps.end(), {{"peak", runs, [&] { scenarios.peak(); }},
                             {"restart", runs, [&] { scenarios.restart(); }},
                             {"scale", runs, [&] { scenarios.scale(); }},
                             {"quiet", 1, [&] { scenarios.quiet(); }}});
  std::erase_if(steps, [&](const Step& step) { return !names.contains(step.scenario); });

  std::vector<std::string> errors;
  for (std::size_t i = 0; i < steps.size(); ++i) {
    const Step& step = steps[i];
    try {
      for (unsigned run = 1; run <= step.runs; ++run) {
        settings.progress(fmt::format("step {} of {}: {}, run {} of {}", i + 1, steps.size(),
                                      step.scenario, run, step.runs));
        step.run();
      }
    } catch (const BenchError& error) {
      errors.push_back(step.scenario + ": " + error.what());
      settings.progress("  " + errors.back());
    }
  }
  return errors;
}

}  // namespace vxs::bench
