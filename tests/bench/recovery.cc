// Measures the time from exec to vxenstored's first reply when it has to load a large checkpoint
// and replay the journal records written after it (the tail). Also reports the memory usage per
// node.
//
// Exit status: 0 on success, 1 if --limit was exceeded, 2 on error.

#include <fmt/format.h>

#include <CLI/CLI.hpp>
#include <algorithm>
#include <chrono>
#include <csignal>
#include <exception>
#include <filesystem>
#include <iostream>
#include <optional>
#include <string>
#include <vector>

#include "tests/bench/bulk.hh"
#include "tests/bench/cpu_meter.hh"
#include "tests/bench/error.hh"
#include "tests/bench/process.hh"
#include "tests/bench/sample_tree.hh"
#include "tests/bench/server.hh"

namespace {

using namespace vxs::bench;
namespace fs = std::filesystem;
using Clock = std::chrono::steady_clock;

constexpr int kStartTimeoutMs = 120'000;
constexpr int kStopTimeoutMs = 300'000;
constexpr int kSettleMs = 1100;
constexpr int kIdleTimeoutMs = 120'000;

struct Options {
  std::uint64_t domains = 10'000;
  std::uint64_t tail = 10'000;
  unsigned runs = 5;
  double limit_s = 0;  // 0 means no limit.
  ServerPaths paths = default_server_paths();
};

// A scratch directory with the layout of vxenstored_command(). The state and journal directories
// are saved once and restored before each run, so that every run recovers the same data.
class Workspace {
 public:
  explicit Workspace(const ServerPaths& paths) : paths_(paths) {}

  [[nodiscard]] std::string socket_path() const { return directory_.path() / "run" / "socket"; }

  // Starts the daemon without waiting until it is ready.
  [[nodiscard]] std::unique_ptr<Process> launch() const {
    return std::make_unique<Process>(vxenstored_command(directory_.path(), paths_));
  }
  [[nodiscard]] std::unique_ptr<Process> start() const {
    auto process = launch();
    wait_until_ready(*process, socket_path(), log(), kStartTimeoutMs);
    return process;
  }
  void save() const {
    for (const char* subdirectory : kSubdirectories)
      fs::rename(directory_.path() / subdirectory, saved_path(subdirectory));
  }
  void restore() const {
    for (const char* subdirectory : kSubdirectories) {
      fs::remove_all(directory_.path() / subdirectory);
      fs::copy(saved_path(subdirectory), directory_.path() / subdirectory,
               fs::copy_options::recursive);
    }
    fs::remove(socket_path());
  }
  [[nodiscard]] fs::path log() const { return directory_.path() / "log"; }

 private:
  static constexpr const char* kSubdirectories[] = {"state", "journal"};
  [[nodiscard]] fs::path saved_path(const char* subdirectory) const {
    return directory_.path() / (std::string("saved-") + subdirectory);
  }

  ScratchDirectory directory_;
  ServerPaths paths_;
};

// Reads `path`. Returns nullopt if the daemon replies with an error.
std::optional<std::string> read_value(const std::string& socket_path, const std::string& path) {
  Connection connection(socket_path);
  std::optional<std::string> value;
  bool sent = false;
  run_pipelined(
      connection,
      [&](std::string& out) {
        if (sent) return false;
        append_request(out, MessageType::kRead, 0, {path_body(path)});
        return sent = true;
      },
      [&](const Reply& reply) {
        if (reply.type == MessageType::kRead) value = std::string(reply.body);
      });
  return value;
}

double megabytes(std::uint64_t bytes) { return static_cast<double>(bytes) / 1e6; }

double per_node(std::uint64_t bytes, std::uint64_t empty_rss, std::uint64_t nodes) {
  return bytes <= empty_rss ? 0
                            : static_cast<double>(bytes - empty_rss) / static_cast<double>(nodes);
}

// Populates the store and shuts the daemon down cleanly, which writes a checkpoint. Then restarts
// the daemon, writes the tail and kills it. Returns the daemon's RSS with an empty store.
std::uint64_t build_state(const Workspace& workspace, const Options& options) {
  const std::uint64_t nodes = options.domains * kNodesPerDomain;
  auto process = workspace.start();
  const std::uint64_t empty_rss = read_rss_bytes(process->pid());
  const auto start_time = Clock::now();
  std::uint64_t writes = 0;
  {
    Connection connection(workspace.socket_path());
    writes = write_domains(connection, options.domains);
  }
  const std::chrono::duration<double> elapsed = Clock::now() - start_time;
  const bool idle = wait_until_idle(process->pid(), kSettleMs, kIdleTimeoutMs);
  const std::uint64_t full_rss = read_rss_bytes(process->pid());
  fmt::print("built {} nodes with {} WRITEs in {:.1f} s{}\n", nodes, writes, elapsed.count(),
             idle ? "" : " (the daemon is still busy after two minutes)");
  fmt::print("RSS empty {:.1f} MB, with the tree {:.1f} MB: {:.0f} bytes per node\n",
             megabytes(empty_rss), megabytes(full_rss), per_node(full_rss, empty_rss, nodes));

  const auto shutdown_start = Clock::now();
  process->stop(SIGTERM, kStopTimeoutMs);
  const std::chrono::duration<double> shutdown_elapsed = Clock::now() - shutdown_start;
  fmt::print("clean shutdown in {:.2f} s\n", shutdown_elapsed.count());

  process = workspace.start();
  Connection connection(workspace.socket_path());
  write_tail(connection, options.domains, options.tail);
  process->stop(SIGKILL, 0);
  return empty_rss;
}

struct RunResult {
  double seconds = 0;
  CpuTimes cpu;
  std::uint64_t rss = 0;
};

// Measures the time from exec to the reply to a READ, which must return the last value of the tail.
RunResult measure(const Workspace& workspace, const Options& options) {
  workspace.restore();
  const auto start_time = Clock::now();
  const auto deadline = start_time + std::chrono::milliseconds(kStartTimeoutMs);
  const auto process = workspace.launch();
  std::optional<std::string> value;
  for (bool replied = false; !replied;) {
    try {
      value = read_value(workspace.socket_path(), last_tail_path(options.domains, options.tail));
      replied = true;
    } catch (const BenchError&) {
      // The daemon is not listening yet.
      if (!process->running()) throw BenchError("vxenstored exited during recovery");
      if (Clock::now() > deadline) throw BenchError("timed out waiting for vxenstored to recover");
      const timespec pause{0, 500'000};
      ::nanosleep(&pause, nullptr);
    }
  }
  RunResult run;
  run.seconds = std::chrono::duration<double>(Clock::now() - start_time).count();
  run.cpu = read_cpu_times(process->pid());
  if (value != last_tail_value(options.tail)) {
    throw BenchError("the last write before SIGKILL was lost: found '" +
                     value.value_or("(no such node)") + "'");
  }
  wait_until_idle(process->pid(), kSettleMs, kIdleTimeoutMs);
  run.rss = read_rss_bytes(process->pid());
  return run;
}

int run(const Options& options) {
  const Workspace workspace(options.paths);
  const std::uint64_t nodes = options.domains * kNodesPerDomain;
  const std::uint64_t empty_rss = build_state(workspace, options);
  workspace.save();
  std::vector<double> times;
  for (unsigned i = 0; i < options.runs; ++i) {
    const RunResult result = measure(workspace, options);
    times.push_back(result.seconds);
    fmt::print(
        "run {}: exec to first reply {:.3f} s; CPU main {:.3f} s, all {:.3f} s; RSS {:.1f} MB, "
        "{:.0f} bytes per node\n",
        i + 1, result.seconds, static_cast<double>(result.cpu.main_ns) / 1e9,
        static_cast<double>(result.cpu.all_ns) / 1e9, megabytes(result.rss),
        per_node(result.rss, empty_rss, nodes));
  }
  std::sort(times.begin(), times.end());
  const double median = times[times.size() / 2];
  fmt::print("median {:.3f} s for {} nodes and a tail of {} records\n", median, nodes,
             options.tail);
  if (options.limit_s <= 0 || median <= options.limit_s) return 0;
  fmt::print("EXCEEDED: the limit is {:.3f} s\n", options.limit_s);
  return 1;
}

}  // namespace

int main(int argc, char** argv) {
  CLI::App app("Measure the time from exec to vxenstored's first reply with a large store");
  Options options;
  app.add_option("--domains", options.domains, "Create this many domains of 60 nodes each")
      ->check(CLI::Range(1U, 10'000'000U));
  app.add_option("--tail", options.tail, "Write this many records after the checkpoint")
      ->check(CLI::Range(1U, 10'000'000U));
  app.add_option("--runs", options.runs, "Measure this many restarts")->check(CLI::Range(1, 1000));
  app.add_option("--limit", options.limit_s, "Exit with 1 if the median exceeds this time (s)");
  app.add_option("--vxenstored", options.paths.vxenstored, "Use this vxenstored binary");
  app.add_option("--vxenstored-option", options.paths.extra_options,
                 "Pass an additional option to vxenstored");
  try {
    app.parse(argc, argv);
    return run(options);
  } catch (const CLI::ParseError& error) {
    return app.exit(error) == 0 ? 0 : 2;
  } catch (const std::exception& error) {
    std::cerr << "recovery: " << error.what() << "\n";
    return 2;
  }
}
