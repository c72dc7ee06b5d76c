#include "tests/bench/options.hh"

#include <CLI/CLI.hpp>
#include <algorithm>
#include <iostream>

#include "tests/bench/error.hh"

namespace vxs::bench {

namespace {

constexpr unsigned kQuickPairs = 2;
constexpr int kQuickDurationMs = 100;
constexpr int kQuickWarmUpMs = 30;
constexpr int kQuickSettleMs = 100;

// Option values as given on the command line, before validation and --quick are applied.
struct RawOptions {
  std::vector<std::string> servers{"echo", "c", "o", "vxs"};
  std::vector<std::string> workloads;
  std::vector<std::string> thresholds;
  std::string alive = "one";
  unsigned pairs = 9;
  int duration_ms = 500;
  int warm_up_ms = 100;
  int settle_ms = 1100;
  int timeout_s = 600;
  bool quick = false;
  bool list = false;
  bool use_default_thresholds = false;
  bool markdown = false;
  std::string json_file;
  ServerPaths paths = default_server_paths();
};

void add_options(CLI::App& app, RawOptions& raw) {
  app.add_option("--servers", raw.servers,
                 "Select servers: echo, c (C xenstored), o (oxenstored), vxs, supervised (vxs with "
                 "preserved connections), baseline")
      ->delimiter(',');
  app.add_option("--workloads", raw.workloads,
                 "Select workloads by name (see --list) or by prefix, such as read-")
      ->delimiter(',');
  app.add_option("--pairs", raw.pairs, "Run each workload this many times on each server")
      ->check(CLI::Range(1, 1000));
  app.add_option("--duration", raw.duration_ms, "Set the measured time per run (ms)")
      ->check(CLI::Range(10, 600'000));
  app.add_option("--warm-up", raw.warm_up_ms, "Set the warm-up time per run (ms)")
      ->check(CLI::Range(0, 60'000));
  app.add_option("--settle", raw.settle_ms,
                 "Wait until vxenstored has been idle this long before reading its CPU time (ms)")
      ->check(CLI::Range(100, 10'000));
  app.add_option("--timeout", raw.timeout_s, "Set the timeout for starting VMs (s)")
      ->check(CLI::Range(1, 3600));
  app.add_option("--alive", raw.alive,
                 "Start a new daemon for each run (one), or keep all daemons running and load one "
                 "at a time (all)")
      ->check(CLI::IsMember({"one", "all"}));
  app.add_flag("--quick", raw.quick,
               "Run a few workloads twice for 0.1 s each (takes under a minute)");
  app.add_flag("--default-thresholds", raw.use_default_thresholds,
               "Exit with 1 if a default threshold is exceeded");
  app.add_option("--threshold", raw.thresholds,
                 "Check NAME=LIMIT, where NAME is cpu-ratio, eagain, watch-growth or scale-growth");
  app.add_option("--json", raw.json_file, "Write all results to this file as JSON");
  app.add_flag("--markdown", raw.markdown, "Print the results as a Markdown table");
  app.add_flag("--list", raw.list, "List the workloads");
  app.add_option("--vxenstored", raw.paths.vxenstored, "Use this vxenstored binary");
  app.add_option("--baseline", raw.paths.baseline,
                 "Use this vxenstored binary as server 'baseline', to compare with 'supervised'");
  app.add_option("--vxenstored-option", raw.paths.extra_options,
                 "Pass an additional option to vxenstored");
}

std::vector<Workload> select_workloads(const RawOptions& raw) {
  std::vector<Workload> selected;
  std::vector<std::string> unmatched = raw.workloads;
  for (Workload& workload : all_workloads()) {
    bool matches = raw.workloads.empty() && (raw.quick ? workload.quick : workload.by_default);
    for (const std::string& name : raw.workloads) {
      const bool prefix = name.ends_with('-') && workload.name.starts_with(name);
      if (!prefix && workload.name != name) continue;
      matches = true;
      std::erase(unmatched, name);
    }
    if (matches) selected.push_back(std::move(workload));
  }
  if (!unmatched.empty())
    throw BenchError("unknown workload '" + unmatched.front() + "' (see --list)");
  return selected;
}

Options resolve_options(const RawOptions& raw, bool pairs_given, bool duration_given) {
  Options options;
  Plan& plan = options.plan;
  for (const std::string& name : raw.servers) plan.servers.push_back(server_kind(name));
  plan.workloads = select_workloads(raw);
  plan.pairs = raw.quick && !pairs_given ? kQuickPairs : raw.pairs;
  plan.all_alive = raw.alive == "all";
  const bool short_runs = raw.quick && !duration_given;
  plan.measure.duration =
      std::chrono::milliseconds(short_runs ? kQuickDurationMs : raw.duration_ms);
  plan.measure.warm_up = std::chrono::milliseconds(short_runs ? kQuickWarmUpMs : raw.warm_up_ms);
  plan.measure.settle = std::chrono::milliseconds(raw.quick ? kQuickSettleMs : raw.settle_ms);
  plan.measure.timeout = std::chrono::seconds(raw.timeout_s);
  plan.paths = raw.paths;
  if (raw.use_default_thresholds) options.thresholds = default_thresholds();
  for (const std::string& threshold : raw.thresholds)
    parse_threshold(threshold, options.thresholds);
  options.json_file = raw.json_file;
  options.markdown = raw.markdown;
  return options;
}

}  // namespace

std::optional<Options> parse_options(int argc, char** argv, int& exit_code) {
  CLI::App app("Compare vxenstored with C xenstored, oxenstored and an echo server");
  RawOptions raw;
  add_options(app, raw);
  exit_code = 0;
  try {
    app.parse(argc, argv);
  } catch (const CLI::ParseError& error) {
    exit_code = app.exit(error) == 0 ? 0 : 2;
    return std::nullopt;
  }
  if (raw.list) {
    for (const Workload& workload : all_workloads()) {
      std::cout << workload.name << "\t" << workload.title << "\n";
    }
    return std::nullopt;
  }
  return resolve_options(raw, app.count("--pairs") > 0, app.count("--duration") > 0);
}

}  // namespace vxs::bench
