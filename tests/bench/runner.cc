#include "tests/bench/runner.hh"

#include <algorithm>
#include <csignal>
#include <ctime>
#include <memory>
#include <span>
#include <utility>

#include "tests/bench/error.hh"

namespace vxs::bench {

namespace {

// Throws BenchError if SIGINT or SIGTERM is pending. main() blocks these signals, so that an
// interrupted run still removes its scratch directories and stops its daemons.
void stop_if_interrupted() {
  sigset_t signals;
  sigemptyset(&signals);
  sigaddset(&signals, SIGINT);
  sigaddset(&signals, SIGTERM);
  const timespec zero_timeout{};
  if (::sigtimedwait(&signals, nullptr, &zero_timeout) > 0) throw BenchError("interrupted");
}

double median(std::vector<double> values) {
  if (values.empty()) return 0;
  std::sort(values.begin(), values.end());
  const std::size_t middle = values.size() / 2;
  return values.size() % 2 == 1 ? values[middle] : (values[middle - 1] + values[middle]) / 2;
}

template <typename Field>
Field median_field(const std::vector<Measurement>& runs, Field Measurement::*field) {
  std::vector<double> values;
  for (const Measurement& run : runs) values.push_back(static_cast<double>(run.*field));
  return static_cast<Field>(median(std::move(values)));
}

// A running daemon and the session that has been prepared on it.
struct PreparedServer {
  PreparedServer(ServerKind kind, const Workload& workload, const ServerPaths& paths)
      : server(kind, paths, workload.guests), session(workload.make()) {
    session->prepare(server);
  }
  Server server;
  std::unique_ptr<Session> session;
};

using RunningServers =
    std::map<std::pair<std::string, ServerKind>, std::unique_ptr<PreparedServer>>;

Measurement measure(const Plan& plan, ServerKind kind, const Workload& workload,
                    RunningServers& running) {
  stop_if_interrupted();
  try {
    if (!plan.all_alive) {
      PreparedServer prepared(kind, workload, plan.paths);
      return prepared.session->measure(prepared.server, plan.measure);
    }
    std::unique_ptr<PreparedServer>& prepared = running[{workload.name, kind}];
    if (!prepared) prepared = std::make_unique<PreparedServer>(kind, workload, plan.paths);
    return prepared->session->measure(prepared->server, plan.measure);
  } catch (const BenchError& error) {
    throw BenchError(workload.name + " on " + server_name(kind) + ": " + error.what());
  }
}

std::string family_of(const Workload& workload) {
  return workload.name.substr(0, workload.name.find('-'));
}

// Appends one result for each workload in `family`.
void run_family(const Plan& plan, std::span<const Workload> family,
                std::vector<WorkloadResult>& results) {
  const std::size_t first = results.size();
  for (const Workload& workload : family) results.push_back({workload.name, workload.title, {}});
  RunningServers running;
  for (unsigned pair = 0; pair < plan.pairs; ++pair) {
    for (std::size_t w = 0; w < family.size(); ++w) {
      for (std::size_t i = 0; i < plan.servers.size(); ++i) {
        const ServerKind kind = plan.servers[(i + pair) % plan.servers.size()];
        if (family[w].guests && kind == ServerKind::kEcho) continue;
        results[first + w].runs[kind].push_back(measure(plan, kind, family[w], running));
      }
    }
  }
}

}  // namespace

std::vector<WorkloadResult> run_plan(const Plan& plan, std::ostream& progress) {
  std::vector<WorkloadResult> results;
  std::span<const Workload> remaining = plan.workloads;
  while (!remaining.empty()) {
    const std::string family = family_of(remaining.front());
    const auto end = std::find_if(remaining.begin(), remaining.end(),
                                  [&](const Workload& w) { return family_of(w) != family; });
    const auto size = static_cast<std::size_t>(end - remaining.begin());
    progress << "running " << family << " (workloads remaining: " << remaining.size() << ")"
             << std::endl;
    run_family(plan, remaining.first(size), results);
    remaining = remaining.subspan(size);
  }
  return results;
}

Measurement median_of(const std::vector<Measurement>& runs) {
  Measurement m;
  m.operations = median_field(runs, &Measurement::operations);
  m.requests = median_field(runs, &Measurement::requests);
  m.retries = median_field(runs, &Measurement::retries);
  m.operations_per_second = median_field(runs, &Measurement::operations_per_second);
  m.requests_per_second = median_field(runs, &Measurement::requests_per_second);
  m.p50_us = median_field(runs, &Measurement::p50_us);
  m.p99_us = median_field(runs, &Measurement::p99_us);
  m.main_cpu_us = median_field(runs, &Measurement::main_cpu_us);
  m.all_cpu_us = median_field(runs, &Measurement::all_cpu_us);
  m.idle = std::all_of(runs.begin(), runs.end(), [](const Measurement& r) { return r.idle; });
  return m;
}

std::optional<double> median_ratio(const std::vector<Measurement>& numerators,
                                   const std::vector<Measurement>& denominators,
                                   double Measurement::*field) {
  std::vector<double> ratios;
  for (std::size_t i = 0; i < std::min(numerators.size(), denominators.size()); ++i) {
    if (denominators[i].*field > 0) ratios.push_back(numerators[i].*field / denominators[i].*field);
  }
  if (ratios.empty()) return std::nullopt;
  return median(std::move(ratios));
}

std::optional<double> ratio_to_c(const WorkloadResult& result, ServerKind server,
                                 double Measurement::*field) {
  if (!result.has(server) || !result.has(ServerKind::kStockC)) return std::nullopt;
  return median_ratio(result.runs.at(server), result.runs.at(ServerKind::kStockC), field);
}

}  // namespace vxs::bench
