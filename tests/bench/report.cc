#include "tests/bench/report.hh"

#include <fmt/format.h>
#include <sys/utsname.h>

#include <algorithm>
#include <array>
#include <fstream>
#include <nlohmann/json.hpp>
#include <string>
#include <thread>

namespace vxs::bench {

namespace {

using Json = nlohmann::ordered_json;

constexpr std::size_t kColumns = 11;
using Row = std::array<std::string, kColumns>;

const Row kHeading{"workload",       "server",        "ops/s",     "requests/s", "p50 µs", "p99 µs",
                   "CPU main µs/op", "CPU all µs/op", "EAGAIN/op", "main ÷ C",   "all ÷ C"};

// Formats `value` with about three significant digits; any more would be measurement noise.
std::string format_number(double value) {
  if (value >= 10'000) return fmt::format("{:.0f}k", value / 1000);
  if (value >= 1'000) return fmt::format("{:.1f}k", value / 1000);
  if (value >= 100) return fmt::format("{:.0f}", value);
  if (value >= 10) return fmt::format("{:.1f}", value);
  return fmt::format("{:.2f}", value);
}

std::string format_microseconds(double value) {
  return value >= 100 ? fmt::format("{:.0f}", value) : format_number(value);
}

std::string format_ratio(const WorkloadResult& result, ServerKind server,
                         double Measurement::*field) {
  const auto ratio = ratio_to_c(result, server, field);
  return ratio ? fmt::format("{:.2f}", *ratio) : "";
}

Row make_row(const WorkloadResult& result, ServerKind server) {
  const Measurement m = median_of(result.runs.at(server));
  const double retries =
      m.operations == 0 ? 0 : static_cast<double>(m.retries) / static_cast<double>(m.operations);
  return {result.title,
          server_name(server),
          format_number(m.operations_per_second),
          format_number(m.requests_per_second),
          format_microseconds(m.p50_us),
          format_microseconds(m.p99_us),
          format_microseconds(m.main_cpu_us),
          format_microseconds(m.all_cpu_us) + (m.idle ? "" : " (busy)"),
          m.retries == 0 ? "0" : fmt::format("{:.2f}", retries),
          format_ratio(result, server, &Measurement::main_cpu_us),
          format_ratio(result, server, &Measurement::all_cpu_us)};
}

std::vector<Row> make_rows(const std::vector<WorkloadResult>& results) {
  std::vector<Row> rows{kHeading};
  for (const WorkloadResult& result : results) {
    for (const auto& [server, runs] : result.runs) rows.push_back(make_row(result, server));
  }
  return rows;
}

// Returns the width in characters rather than bytes, because µ and ÷ take two bytes in UTF-8.
std::size_t display_width(const std::string& text) {
  return static_cast<std::size_t>(std::count_if(text.begin(), text.end(), [](char c) {
    return (static_cast<unsigned char>(c) & 0xC0) != 0x80;
  }));
}

std::string describe_host() {
  utsname name{};
  ::uname(&name);
  std::string model = "unknown CPU";
  std::ifstream file("/proc/cpuinfo");
  for (std::string line; std::getline(file, line);) {
    if (!line.starts_with("model name")) continue;
    model = line.substr(line.find(':') + 2);
    break;
  }
  return fmt::format("{} cores, {}, Linux {}", std::thread::hardware_concurrency(), model,
                     name.release);
}

Json make_json(const Measurement& m) {
  return {{"operations", m.operations},
          {"requests", m.requests},
          {"eagain", m.retries},
          {"operations_per_second", m.operations_per_second},
          {"requests_per_second", m.requests_per_second},
          {"p50_us", m.p50_us},
          {"p99_us", m.p99_us},
          {"main_cpu_us_per_operation", m.main_cpu_us},
          {"all_cpu_us_per_operation", m.all_cpu_us},
          {"idle", m.idle}};
}

Json make_ratios_json(const WorkloadResult& result, ServerKind server) {
  Json ratios = Json::object();
  const auto add = [&](const char* name, double Measurement::*field) {
    if (const auto ratio = ratio_to_c(result, server, field)) ratios[name] = *ratio;
  };
  add("main_cpu", &Measurement::main_cpu_us);
  add("all_cpu", &Measurement::all_cpu_us);
  add("operations_per_second", &Measurement::operations_per_second);
  add("p50", &Measurement::p50_us);
  add("p99", &Measurement::p99_us);
  return ratios;
}

Json make_json(const WorkloadResult& result) {
  Json servers = Json::object();
  for (const auto& [server, runs] : result.runs) {
    Json runs_json = Json::array();
    for (const Measurement& run : runs) runs_json.push_back(make_json(run));
    servers[server_name(server)] = {{"median", make_json(median_of(runs))},
                                    {"ratio_to_c", make_ratios_json(result, server)},
                                    {"runs", std::move(runs_json)}};
  }
  return {{"name", result.name}, {"title", result.title}, {"servers", std::move(servers)}};
}

}  // namespace

void print_table(std::ostream& out, const std::vector<WorkloadResult>& results) {
  const std::vector<Row> rows = make_rows(results);
  std::array<std::size_t, kColumns> widths{};
  for (const Row& row : rows) {
    for (std::size_t i = 0; i < kColumns; ++i)
      widths[i] = std::max(widths[i], display_width(row[i]));
  }
  std::string title;
  for (const Row& row : rows) {
    for (std::size_t i = 0; i < kColumns; ++i) {
      // Print the workload's title only in its first row.
      const std::string& text = i == 0 && row[0] == title ? std::string() : row[i];
      const std::string padding(widths[i] - display_width(text), ' ');
      out << (i < 2 ? text + padding : padding + text) << (i + 1 == kColumns ? "\n" : "  ");
    }
    title = row[0];
  }
}

void print_markdown(std::ostream& out, const Plan& plan,
                    const std::vector<WorkloadResult>& results) {
  out << fmt::format(
      "{}; {} runs each, {}, interleaved, {} ms; medians, with ratios computed per pair.\n\n",
      describe_host(), plan.pairs,
      plan.all_alive ? "all daemons running, one under load" : "one daemon at a time",
      plan.measure.duration.count());
  const std::vector<Row> rows = make_rows(results);
  for (std::size_t r = 0; r < rows.size(); ++r) {
    for (const std::string& text : rows[r]) out << "| " << text << " ";
    out << "|\n";
    if (r > 0) continue;
    for (std::size_t i = 0; i < kColumns; ++i) out << (i < 2 ? "|---" : "|--:");
    out << "|\n";
  }
}

void print_json(std::ostream& out, const Plan& plan, const std::vector<WorkloadResult>& results,
                const std::vector<ThresholdCheck>& checks) {
  Json workloads = Json::array();
  for (const WorkloadResult& result : results) workloads.push_back(make_json(result));
  Json thresholds = Json::array();
  for (const ThresholdCheck& check : checks) {
    thresholds.push_back({{"name", check.label},
                          {"value", check.value},
                          {"limit", check.limit},
                          {"passed", check.passed()}});
  }
  const Json document = {{"host", describe_host()},
                         {"plan",
                          {{"pairs", plan.pairs},
                           {"all_alive", plan.all_alive},
                           {"duration_ms", plan.measure.duration.count()}}},
                         {"workloads", std::move(workloads)},
                         {"thresholds", std::move(thresholds)}};
  out << document.dump(2) << "\n";
}

void print_threshold_checks(std::ostream& out, const std::vector<ThresholdCheck>& checks) {
  for (const ThresholdCheck& check : checks) {
    out << fmt::format("{} {}: {:.2f}, limit {:.2f}\n", check.passed() ? "ok      " : "EXCEEDED",
                       check.label, check.value, check.limit);
  }
}

}  // namespace vxs::bench
