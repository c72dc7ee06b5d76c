// Counts what a READ, a WRITE and a transaction cost the daemon's main thread: instructions and
// system calls, as callgrind sees them. Unlike times they are nearly the same in every run, so that
// two builds can be compared on a busy machine. Reading the clock is a system call there. With
// --files it also names the files of ours that each of them passes, inlined code included. Exit 0;
// 1 when BUILD needs more than --limit allows beside BEFORE; 2 on a failure.

#include <fmt/format.h>

#include <CLI/CLI.hpp>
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
#include <thread>
#include <vector>

#include "tests/bench/bulk.hh"
#include "tests/bench/error.hh"
#include "tests/bench/server.hh"
#include "tests/bench/simple_scripts.hh"
#include "tests/support/contents.hh"

namespace {

using namespace vxs::bench;

constexpr int kStartLimitMs = 300'000;
constexpr int kDumpLimitMs = 60'000;
/// Less than one call more is what timers did meanwhile: on a busy machine there is more of it.
constexpr double kCallsOfTimers = 0.5;

struct Operation {
  const char* name;
  std::unique_ptr<Script> (*script)(unsigned index);
};
constexpr std::array<Operation, 3> kOperations{{{"READ", make_read_script},
                                                {"WRITE", make_write_script},
                                                {"transaction", make_disjoint_transaction_script}}};

struct Cost {
  double instructions = 0;
  double system_calls = 0;
  std::map<std::string, double> files{};  ///< instructions, by path in the repository
};
using Costs = std::array<Cost, kOperations.size()>;

/// What is other for the daemon of BUILD.
struct Beside {
  std::vector<std::string> options{};  ///< of the daemon
  std::string command{};               ///< runs beside it, and gets its directory as $1
};

/// A daemon below callgrind.
class Observed {
 public:
  Observed(const std::filesystem::path& daemon, const Beside& beside)
      : process_(command(daemon, beside.options)), socket_(directory_.path() / "run" / "socket") {
    wait_until_ready(process_, socket_, directory_.path() / "log", kStartLimitMs);
    if (beside.command.empty()) return;
    beside_.emplace(Command{{"/bin/sh", "-c", beside.command, "sh", directory_.path()},
                            {},
                            directory_.path() / "beside"});
  }

  /// Throws if the command beside the daemon does not run any more.
  void check_beside() {
    if (!beside_ || beside_->running()) return;
    throw BenchError("the command of --beside ended: " +
                     vxs::support::contents(directory_.path() / "beside"));
  }

  [[nodiscard]] const std::string& socket_path() const { return socket_; }

  /// What the main thread did since the last call.
  Cost take() {
    ++part_;
    const std::string pid = std::to_string(process_.pid());
    Process dump(
        Command{{"/usr/bin/vgdb", "--pid=" + pid, "dump"}, {}, directory_.path() / "vgdb"});
    const auto limit = std::chrono::steady_clock::now() + std::chrono::milliseconds(kDumpLimitMs);
    while (dump.running()) {
      if (std::chrono::steady_clock::now() > limit) throw BenchError("callgrind does not answer");
      std::this_thread::sleep_for(std::chrono::milliseconds(10));
    }
    return read(profile() + "." + std::to_string(part_) + "-01");
  }

 private:
  [[nodiscard]] std::string profile() const { return directory_.path() / "profile"; }

  Command command(const std::filesystem::path& daemon, const std::vector<std::string>& options) {
    ServerPaths paths;
    paths.vxenstored = daemon;
    paths.extra_options = options;
    Command command = vxenstored_command(directory_.path(), paths);
    const std::vector<std::string> callgrind{"/usr/bin/valgrind", "--tool=callgrind",
                                             "--separate-threads=yes", "--collect-systime=yes",
                                             "--callgrind-out-file=" + profile()};
    command.arguments.insert(command.arguments.begin(), callgrind.begin(), callgrind.end());
    return command;
  }

  static Cost read(const std::string& part) {
    std::ifstream file(part);
    std::string line;
    Cost cost;
    while (std::getline(file, line)) {
      if (line.starts_with("summary: ")) {
        std::istringstream(line.substr(line.find(' '))) >> cost.instructions >> cost.system_calls;
      }
    }
    if (cost.instructions == 0) throw BenchError("callgrind wrote no figures to " + part);
    cost.files = read_files(part);
    return cost;
  }

  /// The lines are those of "Callgrind Format Specification": "fl=(3) /path", and later "fl=(3)",
  /// says which file the costs below are of. "fi=" and "fe=" do the same for code inlined from
  /// another file, and "cfi=" names the file of a called function. The line after "calls=" is what
  /// that cost.
  static std::map<std::string, double> read_files(const std::string& part) {
    std::ifstream file(part);
    std::string line;
    std::map<std::string, std::string> names;
    std::map<std::string, double> costs;
    std::string current;
    while (std::getline(file, line)) {
      if (line.starts_with("calls=")) {
        std::getline(file, line);
      } else if (const std::size_t id = file_at(line); id != 0) {
        const std::size_t end = line.find(')');
        std::string& name = names[line.substr(id, end - id)];
        if (end + 2 < line.size()) name = line.substr(end + 2);
        if (line[0] == 'f') current = name;
      } else if (!line.empty() && (std::isdigit(line[0]) != 0 || line[0] == '+' || line[0] == '-' ||
                                   line[0] == '*')) {
        std::string position;
        double instructions = 0;
        std::istringstream(line) >> position >> instructions;
        costs[in_repository(current)] += instructions;
      }
    }
    costs.erase("");
    return costs;
  }

  /// Where a file's number is in a line that names one, else 0.
  static std::size_t file_at(const std::string& line) {
    for (const char* const key : {"fl=(", "fi=(", "fe=(", "cfi=(", "cfl=("}) {
      if (line.starts_with(key)) return std::strlen(key);
    }
    return 0;
  }

  /// Empty for a file that is not the product's.
  static std::string in_repository(const std::string& path) {
    for (const char* const folder : {"/protocol/", "/store/", "/transactions/", "/daemon/"}) {
      const std::size_t at = path.find(folder);
      if (at != std::string::npos && path.find("/usr/") != 0) return path.substr(at + 1);
    }
    return {};
  }

  ScratchDirectory directory_;
  Process process_;  // after directory_: dies before it goes
  std::string socket_;
  std::optional<Process> beside_;
  unsigned part_ = 0;
};

void play(Connection& connection, Script& script, unsigned operations) {
  unsigned done = 0;
  run_pipelined(
      connection, [&](std::string& out) { return done < operations && script.next_request(out); },
      [&](const Reply& reply) { done += script.on_reply(reply) == Step::kDone ? 1 : 0; }, 1);
}

void make_nodes(Connection& connection) {
  unsigned part = 0;
  run_pipelined(connection, [&](std::string& out) {
    if (part == 3) return false;
    append_request(out, MessageType::kWrite, 0, {write_body(client_path(0, part++), "10000000")});
    return true;
  });
}

Costs measure(const std::filesystem::path& build, unsigned operations, const Beside& beside) {
  Observed daemon(build / "daemon" / "vxenstored", beside);
  Connection connection(daemon.socket_path());
  make_nodes(connection);
  Costs costs;
  for (std::size_t i = 0; i < costs.size(); ++i) {
    const auto script = kOperations[i].script(0);
    play(connection, *script, operations / 10);
    (void)daemon.take();
    play(connection, *script, operations);
    costs[i] = daemon.take();
    costs[i].instructions /= operations;
    costs[i].system_calls /= operations;
    // Less than an instruction for each is what timers did meanwhile.
    std::erase_if(costs[i].files, [&](const auto& file) { return file.second < operations; });
  }
  daemon.check_beside();
  return costs;
}

/// True if nothing costs more than it may.
bool compare(const Costs& before, const Costs& after, double limit) {
  bool good = true;
  fmt::print("{:<12} {:>12} {:>12} {:>7} {:>12} {:>12}\n", "main thread", "instructions", "before",
             "ratio", "system calls", "before");
  for (std::size_t i = 0; i < after.size(); ++i) {
    const double ratio = after[i].instructions / before[i].instructions;
    const bool dearer =
        ratio > limit || after[i].system_calls > before[i].system_calls + kCallsOfTimers;
    fmt::print("{:<12} {:>12.0f} {:>12.0f} {:>7.3f} {:>12.2f} {:>12.2f}{}\n", kOperations[i].name,
               after[i].instructions, before[i].instructions, ratio, after[i].system_calls,
               before[i].system_calls, dearer ? "  EXCEEDED" : "");
    good = good && !dearer;
  }
  return good;
}

void show(const Costs& costs) {
  fmt::print("{:<12} {:>12} {:>12}\n", "main thread", "instructions", "system calls");
  for (std::size_t i = 0; i < costs.size(); ++i) {
    fmt::print("{:<12} {:>12.0f} {:>12.2f}\n", kOperations[i].name, costs[i].instructions,
               costs[i].system_calls);
  }
}

void show_files(const Costs& costs) {
  for (std::size_t i = 0; i < costs.size(); ++i) {
    const auto& files = costs[i].files;
    const auto in_daemon = std::count_if(files.begin(), files.end(), [](const auto& file) {
      return file.first.starts_with("daemon/");
    });
    fmt::print("\n{} passes {} files, {} of them in daemon/:\n", kOperations[i].name, files.size(),
               in_daemon);
    for (const auto& [path, instructions] : files) fmt::print("  {}\n", path);
  }
}

}  // namespace

int main(int argc, char** argv) {
  CLI::App app("Counts instructions and system calls per request of vxenstored's main thread");
  std::string build;
  std::string before;
  unsigned operations = 2000;
  double limit = 1.03;
  app.add_option("BUILD", build, "a build directory")->required()->check(CLI::ExistingDirectory);
  app.add_option("BEFORE", before, "another one to compare it with")->check(CLI::ExistingDirectory);
  app.add_option("--operations", operations, "of each kind")->check(CLI::Range(10, 1'000'000));
  bool files = false;
  app.add_flag("--files", files, "name the files that each request passes");
  app.add_option("--limit", limit, "instructions that are allowed, as a ratio to BEFORE's");
  Beside beside;
  app.add_option("--vxenstored-option", beside.options, "one more option for BUILD's daemon")
      ->allow_extra_args(false);
  app.add_option("--beside", beside.command,
                 "a shell command that runs beside BUILD's daemon, whose directory is $1");
  try {
    app.parse(argc, argv);
    const Costs costs = measure(build, operations, beside);
    if (files) show_files(costs);
    if (!before.empty()) return compare(measure(before, operations, {}), costs, limit) ? 0 : 1;
    show(costs);
    return 0;
  } catch (const CLI::ParseError& error) {
    return app.exit(error) == 0 ? 0 : 2;
  } catch (const std::exception& error) {
    std::cerr << "instructions: " << error.what() << "\n";
    return 2;
  }
}
