// Compares vxenstored with C xenstored and oxenstored, and checks the project's
// performance targets. See README.md.
//
// Exit status: 0 on success, 1 if an enforced target is missed, 2 on error.

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <csignal>
#include <fstream>

#include "store/base/cli11/cli11.hh"
#include "tests/bench/error.hh"
#include "tests/bench/report.hh"
#include "tests/bench/scenarios.hh"
#include "tests/support/shared_memory.hh"
#include "tests/support/xen_program.hh"

namespace {

using namespace vxs::bench;

volatile std::sig_atomic_t interrupted = 0;

// The first signal ends the benchmark at its next step, so that the scratch files are removed.
void handle_signals() {
  struct sigaction action {};
  action.sa_handler = [](int) { interrupted = 1; };
  action.sa_flags = static_cast<int>(SA_RESETHAND);
  for (const int signal : {SIGINT, SIGTERM}) ::sigaction(signal, &action, nullptr);
  std::signal(SIGPIPE, SIG_IGN);  // The fake event channel of a killed daemon has no reader.
}

// A name selects the row with that name or, if there is none, all rows that start with it.
std::vector<Row> select_rows(const std::vector<std::string>& names, bool with_long_rows) {
  std::vector<Row> rows = all_rows();
  if (names.empty() && !with_long_rows) std::erase_if(rows, std::mem_fn(&Row::is_long));
  if (names.empty()) return rows;
  std::vector<Row> selected;
  for (const std::string& name : names) {
    const bool is_exact = std::ranges::count(rows, name, &Row::name) > 0;
    const std::size_t before = selected.size();
    std::ranges::copy_if(rows, std::back_inserter(selected), [&](const Row& row) {
      return is_exact ? row.name == name : row.name.starts_with(name);
    });
    if (selected.size() == before) {
      throw BenchError("invalid row '" + name + "': expected a name or a prefix from --list");
    }
  }
  return selected;
}

void write_file(const std::filesystem::path& path, const std::string& content) {
  std::filesystem::remove(path);  // It would belong to an earlier run.
  if (content.empty()) return;
  if (!(std::ofstream(path) << content << std::flush)) {
    throw BenchError("cannot write " + path.string());
  }
  fmt::print(stderr, "wrote {}\n", path.string());
}

int run(const std::vector<Row>& rows, Settings settings, const std::filesystem::path& output) {
  const auto start = std::chrono::steady_clock::now();
  settings.progress = [start](const std::string& step) {
    if (interrupted != 0) throw std::runtime_error("interrupted");
    const std::chrono::duration<double> elapsed = std::chrono::steady_clock::now() - start;
    fmt::print(stderr, "{:4.0f} s  {}\n", elapsed.count(), step);
  };
  std::filesystem::create_directories(output);
  std::set<std::string> scenarios;
  for (const Row& row : rows) scenarios.insert(row.key.substr(0, row.key.find('/')));
  const Versions versions{stock_version(), systemd_version(settings.subject.systemd)};
  Samples samples;
  const std::vector<std::string> errors = run_scenarios(scenarios, settings, samples);
  settings.progress("done");

  std::vector<Outcome> outcomes;
  for (Row row : rows) {
    if (settings.quick && row.gate != Gate::kAllRuns) row.target.reset();
    outcomes.push_back(evaluate(row, samples));
  }
  const std::string table = markdown_table(outcomes, versions);
  write_file(output / "results.md", table);
  write_file(output / "results.json", json_report(outcomes, samples, versions));
  write_file(output / "cpu-ratio.svg", cpu_ratio_plot(outcomes));
  write_file(output / "domains.svg", domains_plot(samples));
  fmt::print("{}", table);
  for (const std::string& error : errors) fmt::print(stderr, "benchmark: {}\n", error);
  if (!errors.empty()) return 2;
  return std::ranges::any_of(outcomes, &Outcome::is_failure) ? 1 : 0;
}

}  // namespace

int main(int argc, char** argv) {
  const auto parser = vxs::cli11::make_app("Compare vxenstored with C xenstored and oxenstored");
  CLI::App& app = *parser;
  Settings settings;
  std::vector<std::string> names;
  std::filesystem::path output = default_build() / "benchmark";
  bool list = false, test_c = false, with_long_rows = false;
  app.add_option("ROW", names, "Measure only these rows, or rows with these prefixes");
  app.add_flag("--list", list, "List the rows and exit");
  app.add_flag("--long", with_long_rows, "Include the rows that take longest");
  app.add_option(
         "--systemd", settings.subject.systemd,
         "Run vxenstored below this systemd (default: the installed one; none with --quick)")
      ->check(CLI::ExistingFile);
  app.add_option("--runs", settings.runs, "Report the median of this many runs (default 3)")
      ->check(CLI::Range(1, 100));
  app.add_flag("--quick", settings.quick,
               "Run once with small counts, and check only the targets that do not depend on them");
  app.add_option("--output", output,
                 "Write the results to this directory (default BUILD/benchmark)");
  app.add_option("--build", settings.subject.build,
                 "Measure the vxenstored in this build directory")
      ->check(CLI::ExistingDirectory);
  app.add_option("--baseline", settings.baseline,
                 "Also measure this build directory, and report the rows that are worse than it")
      ->check(CLI::ExistingDirectory);
  app.add_flag("--test-c-xenstored", test_c,
               "Measure C xenstored instead of vxenstored, to show that a target can be missed")
      ->excludes("--systemd");
  try {
    vxs::cli11::parse(app, argc, argv);
    if (settings.quick) {
      settings.runs = 1;
      settings.subject.state_parent = "/dev/shm";
    } else if (settings.subject.systemd.empty() && !test_c) {
      settings.subject.systemd = kInstalledSystemd;
    }
    if (test_c) settings.subject.kind = ServerKind::kStockC;
    settings.subject.build = std::filesystem::absolute(settings.subject.build);
    if (!settings.baseline.empty())
      settings.baseline = std::filesystem::absolute(settings.baseline);
    const std::vector<Row> rows = select_rows(names, with_long_rows || list);
    if (list) {
      for (const Row& row : rows) fmt::print("{:<28} {}\n", row.name, row.title);
      return 0;
    }
    vxs::support::require_xen_utils();
    vxs::support::require_large_shared_memory();
    handle_signals();
    return run(rows, settings, output);
  } catch (const CLI::ParseError& error) {
    return app.exit(error) == 0 ? 0 : 2;
  } catch (const std::exception& error) {
    fmt::print(stderr, "benchmark: {}\n", error.what());
    return 2;
  }
}
