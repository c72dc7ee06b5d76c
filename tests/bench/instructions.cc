// Uses callgrind to count the instructions and system calls that the daemon's main thread executes
// per READ, WRITE and transaction. Unlike timings, these counts barely vary between runs, so two
// builds can be compared on a busy machine. Under callgrind, reading the clock counts as a system
// call. With --files, also lists the project's source files that each operation executes, including
// inlined code.
//
// Exit status: 0 on success, 1 if BUILD exceeds BASELINE by more than --limit or makes an
// additional system call, 2 on error.

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <cctype>
#include <chrono>
#include <cstring>
#include <exception>
#include <filesystem>
#include <fstream>
#include <iostream>
#include <map>
#include <memory>
#include <optional>
#include <sstream>
#include <string>
#include <vector>

#include "store/base/cli11/cli11.hh"
#include "tests/bench/error.hh"
#include "tests/bench/server.hh"
#include "tests/support/contents.hh"
#include "tests/support/eventually.hh"
#include "tests/support/prerequisites.hh"
#include "tests/support/processes.hh"
#include "tests/support/shared_memory.hh"
#include "tests/support/temp_dir.hh"

namespace {

using namespace vxs::bench;

constexpr int kDumpTimeoutMs = 60'000;
/// Tolerated increase in system calls per operation. The daemon's timers also make system calls,
/// which add a fraction of a call per operation. This fraction grows on a busy machine, where the
/// run takes longer.
constexpr double kSystemCallTolerance = 0.5;

constexpr std::array kPaths{"/local/domain/1/device/vif/0/state",
                            "/local/domain/1/device/vif/1/state",
                            "/local/domain/1/device/vif/2/state"};

void read_node(Client& client) { client.call(read_request(kPaths[0])); }
void write_node(Client& client) { client.call(write_request(kPaths[0], fresh_value())); }
void read_and_write_nodes(Client& client) {
  std::vector<Frame> requests;
  for (const char* path : kPaths) requests.push_back(read_request(path));
  for (const char* path : kPaths) requests.push_back(write_request(path, fresh_value()));
  client.transact(requests);
}

struct Operation {
  const char* name;
  void (*run)(Client&);
};
constexpr std::array<Operation, 3> kOperations{
    {{"READ", read_node}, {"WRITE", write_node}, {"transaction", read_and_write_nodes}}};

struct Cost {
  double instructions = 0;
  double system_calls = 0;
  /// Instruction counts, keyed by path within the repository.
  std::map<std::string, double> files{};
};
using Costs = std::array<Cost, kOperations.size()>;

/// A daemon and its supervisor running under callgrind.
class ProfiledDaemon {
 public:
  explicit ProfiledDaemon(const std::filesystem::path& build)
      : process_(command(build)),
        client_(connect_when_ready(process_, directory_.path() + "/run/socket",
                                   directory_.path() + "/log")),
        pid_(std::to_string(vxs::support::daemon_of(process_.pid()))) {}

  [[nodiscard]] Client& client() { return client_; }

  /// Returns the cost incurred by the main thread since the previous call.
  Cost collect_cost() {
    ++dump_count_;
    Process dump(
        Command{{"/usr/bin/vgdb", "--pid=" + pid_, "dump"}, {}, directory_.path() + "/vgdb"});
    if (!vxs::support::eventually([&] { return !dump.running(); },
                                  std::chrono::milliseconds(kDumpTimeoutMs))) {
      throw BenchError("timed out waiting for a callgrind dump");
    }
    return read(profile() + "." + pid_ + "." + std::to_string(dump_count_) + "-01");
  }

 private:
  [[nodiscard]] std::string profile() const { return directory_.path() + "/profile"; }

  Command command(const std::filesystem::path& build) {
    Command command = vxenstored_command(directory_.path(), build);
    // The seccomp filter would also apply to valgrind. It adds no instructions in user space.
    command.arguments.insert(command.arguments.end(), {"--confinement", "off"});
    const std::vector<std::string> callgrind{"/usr/bin/valgrind",
                                             "--tool=callgrind",
                                             "--separate-threads=yes",
                                             "--collect-systime=yes",
                                             "--trace-children=yes",
                                             "--trace-children-skip=*-history",
                                             "--callgrind-out-file=" + profile() + ".%p"};
    command.arguments.insert(command.arguments.begin(), callgrind.begin(), callgrind.end());
    return command;
  }

  static Cost read(const std::string& dump_path) {
    std::ifstream file(dump_path);
    std::string line;
    Cost cost;
    while (std::getline(file, line)) {
      if (line.starts_with("summary: ")) {
        std::istringstream(line.substr(line.find(' '))) >> cost.instructions >> cost.system_calls;
      }
    }
    if (cost.instructions == 0)
      throw BenchError("no instruction count in callgrind dump " + dump_path);
    cost.files = read_files(dump_path);
    return cost;
  }

  /// Returns the instruction count per source file in a profile (see the "Callgrind Format
  /// Specification"). "fl=(3) /path", later abbreviated to "fl=(3)", selects the file for the cost
  /// lines that follow. "fi=" and "fe=" do the same for inlined code, and "cfi=" names the file of
  /// a called function. The line after "calls=" is the inclusive cost of that call and is skipped.
  static std::map<std::string, double> read_files(const std::string& dump_path) {
    std::ifstream file(dump_path);
    std::string line;
    std::map<std::string, std::string> names;
    std::map<std::string, double> costs;
    std::string current;
    while (std::getline(file, line)) {
      if (line.starts_with("calls=")) {
        std::getline(file, line);
      } else if (const std::size_t id = file_id_offset(line); id != 0) {
        const std::size_t end = line.find(')');
        std::string& name = names[line.substr(id, end - id)];
        if (end + 2 < line.size()) name = line.substr(end + 2);
        if (line[0] == 'f') current = name;
      } else if (!line.empty() && (std::isdigit(line[0]) != 0 || line[0] == '+' || line[0] == '-' ||
                                   line[0] == '*')) {
        std::string position;
        double instructions = 0;
        std::istringstream(line) >> position >> instructions;
        costs[repository_path(current)] += instructions;
      }
    }
    costs.erase("");
    return costs;
  }

  /// Returns the offset of the file ID in `line`, or 0 if the line does not name a file.
  static std::size_t file_id_offset(const std::string& line) {
    for (const char* const key : {"fl=(", "fi=(", "fe=(", "cfi=(", "cfl=("}) {
      if (line.starts_with(key)) return std::strlen(key);
    }
    return 0;
  }

  /// Returns `path` relative to the repository, or an empty string if it is not a product source
  /// file.
  static std::string repository_path(const std::string& path) {
    for (const char* const folder : {"/protocol/", "/store/", "/transactions/", "/daemon/"}) {
      const std::size_t pos = path.find(folder);
      if (pos != std::string::npos && path.find("/usr/") != 0) return path.substr(pos + 1);
    }
    return {};
  }

  vxs::support::TempDir directory_{"/dev/shm"};  // Disk I/O must not affect the results.
  // Declared after directory_, so that it is killed before the directory is removed.
  Process process_;
  Client client_;
  std::string pid_;  ///< Of the daemon. A restarted daemon has no profile, so a crash is an error.
  unsigned dump_count_ = 0;
};

Costs measure(const std::filesystem::path& build, unsigned operations) {
  ProfiledDaemon daemon(build);
  Client& client = daemon.client();
  for (const char* path : kPaths) client.call(write_request(path, fresh_value()));
  Costs costs;
  for (std::size_t i = 0; i < costs.size(); ++i) {
    for (unsigned done = 0; done < operations / 10; ++done) kOperations[i].run(client);
    (void)daemon.collect_cost();
    for (unsigned done = 0; done < operations; ++done) kOperations[i].run(client);
    costs[i] = daemon.collect_cost();
    costs[i].instructions /= operations;
    costs[i].system_calls /= operations;
    // Ignore files with less than one instruction per operation: they were only run by timers.
    std::erase_if(costs[i].files, [&](const auto& file) { return file.second < operations; });
  }
  return costs;
}

/// Prints a comparison table. Returns true if all operations are within the limits.
bool compare(const Costs& baseline, const Costs& current, double limit) {
  bool passed = true;
  fmt::print("{:<12} {:>12} {:>12} {:>7} {:>12} {:>12}\n", "main thread", "instructions",
             "baseline", "ratio", "system calls", "baseline");
  for (std::size_t i = 0; i < current.size(); ++i) {
    const double ratio = current[i].instructions / baseline[i].instructions;
    const bool exceeded =
        ratio > limit || current[i].system_calls > baseline[i].system_calls + kSystemCallTolerance;
    fmt::print("{:<12} {:>12.0f} {:>12.0f} {:>7.3f} {:>12.2f} {:>12.2f}{}\n", kOperations[i].name,
               current[i].instructions, baseline[i].instructions, ratio, current[i].system_calls,
               baseline[i].system_calls, exceeded ? "  EXCEEDED" : "");
    passed = passed && !exceeded;
  }
  return passed;
}

void print_costs(const Costs& costs) {
  fmt::print("{:<12} {:>12} {:>12}\n", "main thread", "instructions", "system calls");
  for (std::size_t i = 0; i < costs.size(); ++i) {
    fmt::print("{:<12} {:>12.0f} {:>12.2f}\n", kOperations[i].name, costs[i].instructions,
               costs[i].system_calls);
  }
}

/// Reads a table that print_costs() wrote.
Costs read_costs(const std::string& path) {
  std::ifstream file(path);
  std::string heading;
  std::getline(file, heading);
  Costs costs;
  for (std::size_t i = 0; i < costs.size(); ++i) {
    std::string name;
    file >> name >> costs[i].instructions >> costs[i].system_calls;
    if (!file || name != kOperations[i].name) {
      throw BenchError(
          fmt::format("invalid baseline '{}': expected a row for {}", path, kOperations[i].name));
    }
  }
  return costs;
}

void print_files(const Costs& costs) {
  for (std::size_t i = 0; i < costs.size(); ++i) {
    const auto& files = costs[i].files;
    const auto in_daemon = std::count_if(files.begin(), files.end(), [](const auto& file) {
      return file.first.starts_with("daemon/");
    });
    fmt::print("\n{} executes code in {} files, {} of them in daemon/:\n", kOperations[i].name,
               files.size(), in_daemon);
    for (const auto& [path, instructions] : files) fmt::print("  {}\n", path);
  }
}

}  // namespace

int main(int argc, char** argv) {
  const auto parser = vxs::cli11::make_app(
      "Count the instructions and system calls per request in vxenstored's main thread");
  CLI::App& app = *parser;
  std::string build;
  std::string baseline;
  unsigned operations = 2000;
  double limit = 1.03;
  app.add_option("BUILD", build, "Build directory to measure")
      ->required()
      ->check(CLI::ExistingDirectory);
  app.add_option("BASELINE", baseline,
                 "Build directory, or saved output of this program, to compare with")
      ->check(CLI::ExistingPath);
  app.add_option("--operations", operations, "Run this many operations of each type")
      ->check(CLI::Range(10, 1'000'000));
  bool files = false;
  app.add_flag("--files", files, "List the source files that each operation executes");
  app.add_option("--limit", limit,
                 "Exit with 1 if the instruction ratio to BASELINE exceeds this value");
  try {
    vxs::cli11::parse(app, argc, argv);
    vxs::support::require_package("valgrind", "command -v valgrind");
    vxs::support::require_large_shared_memory();
    const Costs costs = measure(build, operations);
    if (files) print_files(costs);
    if (baseline.empty()) {
      print_costs(costs);
      return 0;
    }
    const Costs expected = std::filesystem::is_directory(baseline) ? measure(baseline, operations)
                                                                   : read_costs(baseline);
    return compare(expected, costs, limit) ? 0 : 1;
  } catch (const CLI::ParseError& error) {
    return app.exit(error) == 0 ? 0 : 2;
  } catch (const std::exception& error) {
    std::cerr << "instructions: " << error.what() << "\n";
    return 2;
  }
}
