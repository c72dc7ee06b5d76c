#include "tests/bench/results.hh"

#include <algorithm>

namespace vxs::bench {

namespace {

using Target = std::optional<double>;

double median_of(std::vector<double> values) {
  std::ranges::sort(values);
  return (values[(values.size() - 1) / 2] + values[values.size() / 2]) / 2;
}

// Compares a quantity with that of the better stock daemon.
Row against_peer(const std::string& name, const std::string& title, const std::string& scenario,
                 const std::string& quantity, Target target) {
  const auto key = [&](const char* server) { return scenario + "/" + server + "/" + quantity; };
  return {name,        title + ", against the peer", quantity.ends_with("-us") ? "µs" : "MiB",
          key("ours"), {key("c"), key("ocaml")},     target};
}

void add_cpu_rows(std::vector<Row>& rows) {
  struct Targets {
    std::string scenario, title;
    Target peer{}, floor{};
  };
  const std::vector<Targets> requests{
      {"read-1", "READ, 1 client", {}, 1.25},
      {"read-16", "READ, 16 clients"},
      {"write-1", "WRITE, 1 client", 1.3, 1.35},
      {"write-16", "WRITE, 16 clients", 2.0},
      {"transaction-1", "Transaction, 1 client"},
      {"transaction-16", "Transaction, 16 clients", 1.0},
      {"siblings-8", "Transaction on siblings, 8 clients"},
      {"connect-read", "Connect and READ", 2.0},
      {"connect-write", "Connect and WRITE", 4.0},
      {"fan-out", "WRITE with 100 watchers"},
      {"ring-read-1", "Ring READ, 1 guest"},
      {"ring-read-16", "Ring READ, 16 guests", {}, 1.7},
      {"ring-write-1", "Ring WRITE, 1 guest", 1.0},
      {"ring-write-16", "Ring WRITE, 16 guests", 1.0},
  };
  for (const auto& [scenario, title, peer, floor] : requests) {
    // No workload may cost more than it does with the peer, unless it has a higher target.
    rows.push_back(against_peer(scenario, title, scenario, "cpu-us", peer.value_or(1.0)));
  }
  rows.insert(
      rows.end(),
      {against_peer("vm-start-10", "VM start, 10 domains", "domains-10", "start-us", 0.65),
       against_peer("vm-stop-10", "VM stop, 10 domains", "domains-10", "stop-us", 0.85),
       against_peer("vm-start-100", "VM start, 100 domains", "domains-100", "start-us", 1.0),
       against_peer("vm-stop-100", "VM stop, 100 domains", "domains-100", "stop-us", 1.0),
       against_peer("vm-start-1000", "VM start, 1,000 domains", "domains-1000", "start-us", 1.0),
       against_peer("vm-stop-1000", "VM stop, 1,000 domains", "domains-1000", "stop-us", 1.0),
       against_peer("paced-5", "One change at 5 per second", "quiet", "rate-5-us", 1.0),
       against_peer("paced-50", "One change at 50 per second", "quiet", "rate-50-us", 0.5)});
  for (const auto& [scenario, title, peer, floor] : requests) {
    rows.push_back({"floor-" + scenario,
                    title + ": main thread, against the floor",
                    "µs",
                    scenario + "/ours/main-us",
                    {scenario + "/floor/main-us"},
                    floor});
  }
}

// clang-format off
void add_other_rows(std::vector<Row>& rows) {
  rows.insert(rows.end(), {
    against_peer("memory-100", "Unpageable memory, 100 domains", "domains-100", "memory", 5),
    against_peer("memory-1000", "Unpageable memory, 1,000 domains", "domains-1000", "memory", 3),
    {"large-vms-all", "500 large VMs: PSS of all processes", "MiB", "large-vms/ours/pss", {}, 50},
    {"large-vms-daemon", "500 large VMs: PSS of the serving daemon", "MiB",
     "large-vms/ours/daemon-pss", {}, 31},
    {"large-vms-unpageable", "500 large VMs: unpageable memory", "MiB", "large-vms/ours/memory"},
    {"peak-populate", "Peak while 1,000 VMs are created, against steady memory", "MiB",
     "peak/ours/populate", {"peak/ours/steady"}, 1.2},
    {"peak-catch-up", "Peak while the history catches up, against steady memory", "MiB",
     "peak/ours/catch-up", {"peak/ours/steady"}, 1.2},
    {"idle-wake-ups", "Wake-ups when idle", "per second", "quiet/ours/wake-ups", {}, 0.5},

    {"scale-memory", "Unpageable memory per domain, 8,000 domains", "KiB",
     "scale/ours/memory-per-domain", {}, 35},
    {"scale-start", "VM start, 8,000 domains, against 10", "µs",
     "scale/ours/start-us", {"scale/small/start-us"}, 1.3},
    {"scale-stop", "VM stop, 8,000 domains, against 10", "µs",
     "scale/ours/stop-us", {"scale/small/stop-us"}, 2},
    {"scale-write", "Ring WRITE: main thread, 8,000 domains, against 10", "µs",
     "scale/ours/write-us", {"scale/small/write-us"}, 1.2},
    {"scale-blame", "`vxs blame`, 8,000 domains, against 1,000", "ms",
     "scale/ours/blame-8000", {"scale/ours/blame-1000"}, 2},
    {"scale-why", "`vxs why`, 8,000 domains, against 1,000", "ms",
     "scale/ours/why-8000", {"scale/ours/why-1000"}, 2},
    {"scale-restart", "Pause after a crash, 8,000 domains", "ms", "scale/ours/pause", {}, 1500},
    {"scale-unserved", "Guests that are not served, of 10,000", "", "scale/ours/unserved", {}, 0,
     true},

    {"restart-cpu", "CPU of a restart, 1,000 domains, against the baseline", "ms",
     "restart/ours/cpu", {"restart/baseline/cpu"}, 0.5},
    {"restart-main", "The same: main thread until the first reply", "ms",
     "restart/ours/main", {"restart/baseline/main"}, 0.5},
    {"restart-pause", "Pause after a crash, 1,000 domains", "ms", "restart/ours/pause", {}, 100},
    {"restart-tail", "The same, directly after 10,000 writes", "ms",
     "restart/ours/tail-pause", {}, 100},
    {"restart-update", "Pause during a live update, 1,000 domains", "ms",
     "restart/ours/update-pause", {}, 50},

    {"siblings-retries", "Retries of transactions on siblings", "", "siblings-8/ours/retries", {},
     0, true},
    {"watches-10000", "WRITE: main thread, with 10,000 unrelated watches, against none", "µs",
     "watches/ours/main-us", {"watches/plain/main-us"}, 1.1},
  });
}
// clang-format on

}  // namespace

std::vector<Row> all_rows() {
  std::vector<Row> rows;
  add_cpu_rows(rows);
  add_other_rows(rows);
  return rows;
}

std::optional<double> median(const Samples& samples, const std::string& key) {
  const auto found = samples.find(key);
  return found == samples.end() ? std::nullopt : std::optional(median_of(found->second));
}

Outcome evaluate(const Row& row, const Samples& samples) {
  Outcome outcome{.row = row, .measured = median(samples, row.key)};
  if (row.references.empty()) outcome.value = outcome.measured;
  if (row.references.empty() || !outcome.measured) return outcome;
  // A missing reference compares lowest, so that the row is not computed from the others.
  const std::string best =
      std::ranges::min(row.references, {}, [&](const auto& key) { return median(samples, key); });
  outcome.reference = median(samples, best);
  if (!outcome.reference) return outcome;
  const std::vector<double>&measured = samples.at(row.key), &reference = samples.at(best);
  std::vector<double> ratios;
  for (std::size_t run = 0; run < std::min(measured.size(), reference.size()); ++run) {
    ratios.push_back(measured[run] / reference[run]);
  }
  outcome.value = median_of(ratios);
  return outcome;
}

}  // namespace vxs::bench
