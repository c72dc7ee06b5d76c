#include "tests/bench/results.hh"

#include <algorithm>

namespace vxs::bench {

namespace {

using Target = std::optional<double>;

std::vector<double> ratios_by_run(const std::vector<double>& measured,
                                  const std::vector<double>& reference) {
  std::vector<double> ratios;
  for (std::size_t run = 0; run < std::min(measured.size(), reference.size()); ++run) {
    ratios.push_back(measured[run] / reference[run]);
  }
  return ratios;
}

// Returns "" if the row is not a cost of the daemon under test.
std::string baseline_key(const Row& row) {
  constexpr std::string_view kOurs = "/ours";
  const std::size_t position = row.key.find(kOurs);
  if (row.unit.empty() || position == std::string::npos) return "";
  return std::string(row.key).replace(position, kOurs.size(), "/baseline");
}

std::vector<double> ratios_to_baseline(const Row& row, const Samples& samples) {
  const std::string key = baseline_key(row);
  if (!samples.contains(row.key) || median(samples, key).value_or(0) == 0) return {};
  return ratios_by_run(samples.at(row.key), samples.at(key));
}

// Compares a quantity with that of the better stock daemon.
Row against_peer(const std::string& name, const std::string& title, const std::string& scenario,
                 const std::string& quantity, Target target = {}, Gate gate = Gate::kNone) {
  const auto key = [&](const char* server) { return scenario + "/" + server + "/" + quantity; };
  const char* unit = quantity.ends_with("-us") ? "µs" : quantity.ends_with("-ms") ? "ms" : "MiB";
  return {name, title + ", against the peer", unit, key("ours"), {key("c"), key("ocaml")}, target,
          gate};
}

void add_latency_rows(std::vector<Row>& rows) {
  const std::vector<std::pair<std::string, std::string>> titles{
      {"read", "READ"},
      {"write", "WRITE"},
      {"transaction", "Transaction"},
      {"connect", "Connect and READ, 2 ms apart"}};
  for (const auto& [operation, title] : titles) {
    const std::string name = "latency-" + operation, quantity = operation + "-us";
    rows.push_back(against_peer(name, title + ": median latency", "latency", quantity));
    rows.push_back({name + "-floor",
                    "The same, against an echo server",
                    "µs",
                    "latency/ours/" + quantity,
                    {"latency/echo/" + quantity}});
    rows.push_back(
        against_peer(name + "-p99", title + ": p99 latency", "latency", operation + "-p99-us"));
  }
}

void add_request_rows(std::vector<Row>& rows, const std::string& prefix, const std::string& host,
                      Target connect_write_target) {
  const std::vector<std::pair<std::string, std::string>> titles{
      {"read-1", "READ, 1 client"},
      {"read-16", "READ, 16 clients"},
      {"write-1", "WRITE, 1 client"},
      {"write-16", "WRITE, 16 clients"},
      {"transaction-1", "Transaction, 1 client"},
      {"transaction-16", "Transaction, 16 clients"},
      {"siblings-8", "Transaction on siblings, 8 clients"},
      {"connect-read", "Connect and READ"},
      {"connect-write", "Connect and WRITE"},
      {"connect-lasting", "Connect, READ and stay for 120 ms"},
      {"fan-out", "WRITE with 100 watchers"},
      {"ring-read-1", "READ, 1 ring"},
      {"ring-read-16", "READ, 16 rings"},
      {"ring-write-1", "Squashed WRITE, 1 ring"},
      {"ring-write-16", "Squashed WRITE, 16 rings"},
  };
  for (const auto& [workload, title] : titles) {
    const std::string name = prefix + workload;
    rows.push_back(against_peer(name, title + ", " + host, name, "cpu-us"));
    if (workload == "connect-write") {
      rows.back().target = connect_write_target;
    } else if (workload.find("write") != std::string::npos) {
      rows.push_back(
          {name + "-commits", "The same: commits per WRITE", "", name + "/ours/commits"});
    }
  }
}

}  // namespace

// clang-format off
std::vector<Row> all_rows() {
  std::vector<Row> rows{
    against_peer("vm-start-0", "VM start, empty host", "recorded-0", "start-us"),
    against_peer("vm-start-10", "VM start, 10 domains", "recorded-10", "start-us"),
    against_peer("vm-start-100", "VM start, 100 domains", "recorded-100", "start-us"),
    against_peer("vm-stop-0", "VM stop, empty host", "recorded-0", "stop-us"),
    against_peer("vm-stop-10", "VM stop, 10 domains", "recorded-10", "stop-us"),
    against_peer("vm-stop-100", "VM stop, 100 domains", "recorded-100", "stop-us"),
    against_peer("vm-elapsed-0", "VM start and stop, empty host: elapsed time", "recorded-0",
                 "elapsed-ms"),
    against_peer("vm-elapsed-100", "VM start and stop, 100 domains: elapsed time", "recorded-100",
                 "elapsed-ms"),
    {"vm-systemd-0", "systemd's part of a VM start and stop, empty host", "µs",
     "recorded-0/ours/systemd-us"},
    against_peer("memory-0", "Unpageable memory, empty host", "recorded-0", "memory"),
    against_peer("memory-10", "Unpageable memory, 10 domains", "recorded-10", "memory"),
    against_peer("memory-100", "Unpageable memory, 100 domains", "recorded-100", "memory", 0.85,
                 Gate::kFullRuns),

    against_peer("storm-wall", "Boot storm: wall time", "storm", "wall-ms", 0.5, Gate::kFullRuns),
    against_peer("storm-cpu", "Boot storm: CPU time per VM", "storm", "cpu-us"),
    against_peer("storm-p99", "Boot storm: p99 latency", "storm", "p99-ms"),
    {"storm-retries-ours", "Boot storm: retries", "", "storm/ours/retries"},
    {"storm-retries-c", "The same with C xenstored", "", "storm/c/retries"},
    {"storm-retries-ocaml", "The same with oxenstored", "", "storm/ocaml/retries"},

    against_peer("detached-start-10", "VM start, 10 domains, no idle sockets",
                 "detached-vm-10", "start-us"),
    against_peer("detached-start-100", "VM start, 100 domains, no idle sockets",
                 "detached-vm-100", "start-us", 0.4),
    against_peer("detached-stop-10", "VM stop, 10 domains, no idle sockets",
                 "detached-vm-10", "stop-us"),
    against_peer("detached-stop-100", "VM stop, 100 domains, no idle sockets",
                 "detached-vm-100", "stop-us"),
    against_peer("detached-memory-100", "Unpageable memory, 100 domains, no idle sockets",
                 "detached-vm-100", "memory"),
    against_peer("detached-storm-wall", "Boot storm, no idle sockets: wall time",
                 "detached-storm", "wall-ms"),

    {"agents-c", "500 idle guest agents: CPU time per guest and minute, against C xenstored", "µs",
     "agents/ours/cpu-us", {"agents/c/cpu-us"}, 0.15, Gate::kFullRuns},
    {"agents-ocaml", "The same, against oxenstored", "µs",
     "agents/ours/cpu-us", {"agents/ocaml/cpu-us"}, 1.0, Gate::kFullRuns},

    against_peer("large-list", "Listing 1,000 VMs as `xl list` does: elapsed time", "large",
                 "list-ms"),
    against_peer("large-ls", "`xenstore-ls` of 1,000 consoles: elapsed time", "large", "ls-ms"),

    {"scale-why", "`vxs why`, 4,000 domains, against 100", "ms",
     "scale/ours/why", {"scale/small/why"}},
    {"scale-blame", "`vxs blame`, 4,000 domains, against 100", "ms",
     "scale/ours/blame", {"scale/small/blame"}},
    {"scale-memory", "Unpageable memory per domain, 4,000 domains", "KiB",
     "scale/ours/memory-per-domain"},

    {"restart-pause", "Pause after a crash, 1,000 domains, against C xenstored's live update", "ms",
     "restart/ours/pause", {"restart/c/update-pause"}},
    {"restart-tail", "The same, directly after 10,000 writes", "ms",
     "restart/ours/tail-pause", {"restart/c/update-pause"}},
    {"restart-update", "Pause during a live update, 1,000 domains, against C xenstored", "ms",
     "restart/ours/update-pause", {"restart/c/update-pause"}},

    {"siblings-retries", "Retries of transactions on siblings", "",
     "empty-siblings-8/ours/retries", {}, 0, Gate::kAllRuns},
  };
  add_latency_rows(rows);
  add_request_rows(rows, "empty-", "empty host", std::nullopt);
  add_request_rows(rows, "guests-", "100 guests", 1.4);
  return rows;
}
// clang-format on

bool Row::is_long() const {
  return std::ranges::any_of(std::array{"agents-", "detached-storm-", "guests-", "scale-"},
                             [this](const char* prefix) { return name.starts_with(prefix); });
}

bool Outcome::is_regression() const {
  return !baseline_ratios.empty() && median_of(baseline_ratios) > 1.10 &&
         std::ranges::min(baseline_ratios) > 1.05;
}

bool Outcome::is_failure() const {
  const double margin = row.unit == "ms" || row.unit == "µs" ? 1.5 : 1;
  return row.gate != Gate::kNone && is_missed() && *value > *row.target * margin;
}

double median_of(std::vector<double> values) {
  std::ranges::sort(values);
  return (values[(values.size() - 1) / 2] + values[values.size() / 2]) / 2;
}

double percentile(std::vector<double> values, unsigned percent) {
  std::ranges::sort(values);
  return values.at((values.size() * percent + 99) / 100 - 1);
}

std::optional<double> median(const Samples& samples, const std::string& key) {
  const auto found = samples.find(key);
  return found == samples.end() ? std::nullopt : std::optional(median_of(found->second));
}

Outcome evaluate(const Row& row, const Samples& samples) {
  Outcome outcome{.row = row,
                  .measured = median(samples, row.key),
                  .baseline_ratios = ratios_to_baseline(row, samples)};
  if (row.references.empty()) outcome.value = outcome.measured;
  if (row.references.empty() || !outcome.measured) return outcome;
  // A missing reference compares lowest, so that the row is not computed from the others.
  const std::string best =
      std::ranges::min(row.references, {}, [&](const auto& key) { return median(samples, key); });
  outcome.reference = median(samples, best);
  if (!outcome.reference) return outcome;
  outcome.reference_key = best;
  outcome.value = median_of(ratios_by_run(samples.at(row.key), samples.at(best)));
  if (const auto baseline = samples.find(baseline_key(row)); baseline != samples.end()) {
    outcome.baseline_value = median_of(ratios_by_run(baseline->second, samples.at(best)));
  }
  return outcome;
}

}  // namespace vxs::bench
