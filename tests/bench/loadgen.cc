// Entry point of the load generator.
//
// Exit status: 0 on success, 1 if a threshold was exceeded, 2 on a usage or runtime error.

#include <sys/resource.h>

#include <algorithm>
#include <csignal>
#include <exception>
#include <fstream>
#include <iostream>

#include "tests/bench/error.hh"
#include "tests/bench/options.hh"
#include "tests/bench/report.hh"

namespace {

using namespace vxs::bench;

constexpr int kExitThresholdExceeded = 1;
constexpr int kExitError = 2;

// Blocks SIGINT and SIGTERM. The runner polls for them between runs.
void block_interrupts() {
  sigset_t signals;
  sigemptyset(&signals);
  sigaddset(&signals, SIGINT);
  sigaddset(&signals, SIGTERM);
  sigprocmask(SIG_BLOCK, &signals, nullptr);
}

void raise_descriptor_limit() {
  rlimit limit{};
  if (::getrlimit(RLIMIT_NOFILE, &limit) != 0) return;
  limit.rlim_cur = std::min<rlim_t>(limit.rlim_max, 65'536);
  ::setrlimit(RLIMIT_NOFILE, &limit);
}

int run(const Options& options) {
  const std::vector<WorkloadResult> results = run_plan(options.plan, std::cerr);
  if (options.markdown) {
    print_markdown(std::cout, options.plan, results);
  } else {
    print_table(std::cout, results);
  }
  const std::vector<ThresholdCheck> checks = check_thresholds(results, options.thresholds);
  print_threshold_checks(std::cout, checks);
  if (!options.json_file.empty()) {
    std::ofstream file(options.json_file);
    print_json(file, options.plan, results, checks);
    if (!file.flush()) throw BenchError("cannot write " + options.json_file);
  }
  const bool all_passed =
      std::all_of(checks.begin(), checks.end(), [](const ThresholdCheck& c) { return c.passed(); });
  return all_passed ? 0 : kExitThresholdExceeded;
}

}  // namespace

int main(int argc, char** argv) {
  try {
    block_interrupts();
    raise_descriptor_limit();
    int exit_code = 0;
    const auto options = parse_options(argc, argv, exit_code);
    return options ? run(*options) : exit_code;
  } catch (const std::exception& error) {
    std::cerr << "loadgen: " << error.what() << "\n";
    return kExitError;
  }
}
