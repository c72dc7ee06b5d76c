// Uses callgrind to count the instructions and system calls of the daemon, the history process and
// the supervisor. README.md explains why the counts are the same on a slow or a busy machine.
//
// Exit status: 0 on success, 1 if BUILD exceeds BASELINE, 2 on error.

#include <fmt/format.h>

#include <array>
#include <exception>
#include <filesystem>
#include <fstream>
#include <iostream>
#include <sstream>
#include <string>
#include <vector>

#include "store/base/cli11/cli11.hh"
#include "tests/bench/error.hh"
#include "tests/bench/host.hh"
#include "tests/bench/manual_clock.hh"
#include "tests/support/contents.hh"
#include "tests/support/eventually.hh"
#include "tests/support/prerequisites.hh"
#include "tests/support/processes.hh"
#include "tests/support/shared_memory.hh"
#include "tests/support/temp_dir.hh"

namespace {

using namespace vxs::bench;
namespace fs = std::filesystem;
namespace support = vxs::support;

constexpr std::array kProcesses{"daemon", "history", "supervisor"};
constexpr std::array kPaths{"/local/domain/99/device/vif/0/state",
                            "/local/domain/99/device/vif/1/state",
                            "/local/domain/99/device/vif/2/state"};

void read_node(Host& host) { host.toolstack().call(read_request(kPaths[0])); }
void write_node(Host& host) { host.toolstack().call(write_request(kPaths[0], fresh_value())); }
void read_and_write_nodes(Host& host) {
  std::vector<Frame> requests;
  for (const char* path : kPaths) requests.push_back(read_request(path));
  for (const char* path : kPaths) requests.push_back(write_request(path, fresh_value()));
  host.toolstack().transact(requests);
}
void connect_and_read(Host& host) {
  Server& server = host.server();
  // Otherwise the scheduler would decide which of these steps share a wake-up.
  const auto finish_step = [&] {
    for (const pid_t pid : {server.root_pid(), server.serving_pid(), server.root_pid()})
      support::wait_until_asleep(pid);
  };
  {
    Client client(server.socket_path());
    finish_step();
    client.call(read_request(kPaths[0]));
    finish_step();
  }
  finish_step();
}
void start_vm(Host& host) { host.start_vm(); }

struct Operation {
  const char* name;
  void (*run)(Host&);
  unsigned repeats;
  double instruction_margin = 0.05;
  double system_call_margin = 0;
};
constexpr std::array<Operation, 5> kOperations{{
    {"READ", read_node, 500},
    {"WRITE", write_node, 500},
    {"transaction", read_and_write_nodes, 100},
    {"connection", connect_and_read, 100},
    // Its clients run concurrently with the daemon, so the number of wake-ups varies.
    {"VM-start", start_vm, 2, 0.1, 0.15},
}};

/// Of one process, per operation.
struct Cost {
  double instructions = 0;
  double system_calls = 0;
};
using Costs = std::array<Cost, kProcesses.size()>;
using CostTable = std::array<Costs, kOperations.size()>;

/// The constants allow for processes that take almost no part in an operation.
Cost limit_for(const Operation& operation, const Cost& baseline) {
  return {baseline.instructions * (1 + operation.instruction_margin) + 200,
          baseline.system_calls * (1 + operation.system_call_margin) + 0.5};
}

/// A host whose vxenstored runs under callgrind, on a manual clock.
class ProfiledHost {
 public:
  explicit ProfiledHost(const fs::path& build)
      : host_({.build = wrap(build), .state_parent = "/dev/shm"}) {
    Server& server = host_.server();
    server.wait_until_idle();
    pids_ = {server.serving_pid(), std::stoi(server.status("history-pid")), server.root_pid()};
    for (const char* path : kPaths) host_.toolstack().call(write_request(path, fresh_value()));
    for (const Operation& operation : kOperations) operation.run(host_);
    finish_deferred_work();
    (void)collect_costs(1);
  }

  Costs measure(const Operation& operation) {
    for (unsigned done = 0; done < operation.repeats; ++done) operation.run(host_);
    finish_deferred_work();
    return collect_costs(operation.repeats);
  }

  CostTable measure_all() {
    CostTable table;
    for (std::size_t i = 0; i < table.size(); ++i) table[i] = measure(kOperations[i]);
    return table;
  }

  void plant_slowdown(int iterations, int system_calls) {
    clock_.extra_iterations = iterations;
    clock_.extra_system_calls = system_calls;
    save_clock();
  }

 private:
  /// Returns a build directory whose vxenstored is a script that starts callgrind.
  fs::path wrap(const fs::path& build) {
    const fs::path directory = directory_.path(), script = directory / "daemon/vxenstored";
    // The processes write their profiles as other users.
    fs::permissions(directory, fs::perms::all | fs::perms::sticky_bit);
    fs::create_directory(script.parent_path());
    // The seccomp filter would also apply to valgrind. It adds no instructions in user space.
    std::ofstream(script) << fmt::format(
        "#!/bin/sh\n"
        "MANUAL_CLOCK={0}/clock LD_PRELOAD=\"$LD_PRELOAD:{1}/tests/bin/libmanual_clock.so\" "
        "exec valgrind --quiet --tool=callgrind --vgdb=no --trace-children=yes "
        "--collect-systime=yes --dump-before=vxs_dump_profile --callgrind-out-file={0}/%p "
        "'{2}/daemon/vxenstored' \"$@\" --confinement off\n",
        directory.string(), default_build().string(), fs::absolute(build).string());
    fs::permissions(script, fs::perms::owner_all);
    save_clock();
    return directory;
  }

  void save_clock() {
    clock_file_.seekp(0).write(reinterpret_cast<const char*>(&clock_), sizeof clock_).flush();
  }

  /// Requests a publication, as a reader of the history does, and lets one second pass.
  void finish_deferred_work() {
    Server& server = host_.server();
    server.wait_until_idle();
    (void)server.status("history-lag-records");
    server.wait_until_idle();
    ++clock_.seconds;
    save_clock();
    for (const pid_t pid : pids_) {
      ::kill(pid, kWakeSignal);
      server.wait_until_idle();
    }
    if (server.status("history-lag-records") != "0")
      throw BenchError("the history was not published within one second of the manual clock");
    server.wait_until_idle();
  }

  /// Returns the costs since the previous call, of all threads.
  Costs collect_costs(unsigned repeats) {
    ++dump_count_;
    Costs costs;
    for (std::size_t i = 0; i < costs.size(); ++i) {
      const std::string path = fmt::format("{}/{}.{}", directory_.path(), pids_[i], dump_count_);
      Cost total;
      const auto read_totals = [&] {
        const std::string profile = support::contents(path), key = "\ntotals: ";
        const std::size_t start = profile.rfind(key);
        return start != std::string::npos && profile.ends_with('\n') &&
               std::istringstream(profile.substr(start + key.size())) >> total.instructions >>
                   total.system_calls;
      };
      if (::kill(pids_[i], kDumpSignal) != 0 || !support::eventually(read_totals)) {
        throw BenchError(fmt::format("cannot read the profile of the {}; the log ends with:\n{}",
                                     kProcesses[i], host_.server().log()));
      }
      support::wait_until_asleep(pids_[i]);
      costs[i] = {total.instructions / repeats, total.system_calls / repeats};
    }
    return costs;
  }

  support::TempDir directory_{"/dev/shm"};
  ManualClock clock_;
  std::ofstream clock_file_{directory_.path() + "/clock"};
  Host host_;
  std::array<pid_t, kProcesses.size()> pids_{};
  unsigned dump_count_ = 0;
};

/// Prints the table, with its differences from `baseline` unless that is null. Returns true if all
/// rows are within their limits.
bool report(const CostTable& table, const CostTable* baseline) {
  bool passed = true;
  fmt::print("operation    process    instructions system calls\n");
  for (std::size_t i = 0; i < table.size(); ++i) {
    for (std::size_t k = 0; k < kProcesses.size(); ++k) {
      const Cost& cost = table[i][k];
      fmt::print("{:<12} {:<10} {:>12.0f} {:>12.2f}", kOperations[i].name, kProcesses[k],
                 cost.instructions, cost.system_calls);
      if (baseline != nullptr) {
        const Cost &base = (*baseline)[i][k], limit = limit_for(kOperations[i], base);
        const bool exceeded =
            cost.instructions > limit.instructions || cost.system_calls > limit.system_calls;
        fmt::print(" {:>+7.1f}% {:>+8.2f}{}", 100 * (cost.instructions / base.instructions - 1),
                   cost.system_calls - base.system_calls, exceeded ? "  EXCEEDED" : "");
        passed = passed && !exceeded;
      }
      fmt::print("\n");
    }
  }
  return passed;
}

/// Reads a table that report() wrote without a baseline.
CostTable read_table(const std::string& path) {
  std::ifstream file(path);
  std::string heading;
  std::getline(file, heading);
  CostTable table;
  for (std::size_t i = 0; i < table.size(); ++i) {
    for (std::size_t k = 0; k < kProcesses.size(); ++k) {
      std::string operation, process;
      file >> operation >> process >> table[i][k].instructions >> table[i][k].system_calls;
      if (!file || operation != kOperations[i].name || process != kProcesses[k]) {
        throw BenchError(fmt::format("invalid baseline '{}': expected the row '{} {}'", path,
                                     kOperations[i].name, kProcesses[k]));
      }
    }
  }
  return table;
}

/// Throws unless a planted slowdown makes each process exceed both limits of a VM start.
void check_sensitivity(ProfiledHost& host, const CostTable& baseline) {
  host.plant_slowdown(10'000'000, 4000);
  const Costs costs = host.measure(kOperations.back());
  for (std::size_t k = 0; k < costs.size(); ++k) {
    const Cost limit = limit_for(kOperations.back(), baseline.back()[k]);
    if (costs[k].instructions <= limit.instructions || costs[k].system_calls <= limit.system_calls)
      throw BenchError(fmt::format("a planted slowdown of the {} went unnoticed", kProcesses[k]));
  }
}

}  // namespace

int main(int argc, char** argv) {
  const auto parser =
      vxs::cli11::make_app("Count the instructions and system calls of vxenstored's processes");
  CLI::App& app = *parser;
  std::string build;
  std::string baseline;
  app.add_option("BUILD", build, "Build directory to measure")
      ->required()
      ->check(CLI::ExistingDirectory);
  app.add_option("BASELINE", baseline,
                 "Build directory, or saved output of this program, to compare with")
      ->check(CLI::ExistingPath);
  try {
    vxs::cli11::parse(app, argc, argv);
    support::require_package("valgrind", "command -v valgrind");
    support::require_large_shared_memory();
    if (baseline.empty()) return report(ProfiledHost(build).measure_all(), nullptr) ? 0 : 1;
    const CostTable expected =
        fs::is_directory(baseline) ? ProfiledHost(baseline).measure_all() : read_table(baseline);
    ProfiledHost host(build);
    if (!report(host.measure_all(), &expected)) return 1;
    check_sensitivity(host, expected);
    return 0;
  } catch (const CLI::ParseError& error) {
    return app.exit(error) == 0 ? 0 : 2;
  } catch (const std::exception& error) {
    std::cerr << "instructions: " << error.what() << "\n";
    return 2;
  }
}
