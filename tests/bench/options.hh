#pragma once
// Command-line parsing for loadgen.

#include <optional>
#include <string>

#include "tests/bench/runner.hh"
#include "tests/bench/thresholds.hh"

namespace vxs::bench {

struct Options {
  Plan plan;
  Thresholds thresholds;  // If empty, no checks are made.
  std::string json_file;
  bool markdown = false;
};

// Parses the command line. After --help, --list or a usage error, sets `exit_code` and returns
// nullopt. Throws BenchError for an unknown server, workload or threshold.
[[nodiscard]] std::optional<Options> parse_options(int argc, char** argv, int& exit_code);

}  // namespace vxs::bench
