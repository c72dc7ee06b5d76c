// `vxs pool status`: prints the hosts, the HA store and the problems of the pool.
#include <fmt/format.h>

#include <algorithm>
#include <cstdio>
#include <thread>

#include "protocol/escape.hh"
#include "replication/app/commands.hh"
#include "replication/app/pool_monitor.hh"
#include "replication/app/stores.hh"
#include "replication/health/host_checks.hh"
#include "replication/health/pool_checks.hh"
#include "store/base/json/json_line.hh"
#include "store/base/table.hh"

namespace vxs::replication {
namespace {

/// Does not wait for the hosts that are known to be down.
void refresh_copies(Context& context, PoolSnapshot& snapshot) {
  if (!snapshot.contents) return;
  std::set<std::string> silent;
  for (const Member& member : snapshot.contents->members) silent.insert(member.name);
  for (const PoolStore& store : snapshot.contents->stores) {
    if (store.is_reachable()) silent.erase(store.name);
  }
  snapshot.copies = survey_copies(context.etcd, context.options.name, context.options.etcd, silent);
}

/// Repeats the checks until they have enough evidence, which normally takes at most a few seconds.
client::PoolStatus check_until_settled(Context& context, PoolSnapshot& snapshot) {
  snapshot.etcd = context.etcd.health();
  PoolChecker checker;
  for (const Time deadline = now() + std::chrono::seconds(20);;) {
    refresh_snapshot(context.etcd, context.options, snapshot);
    const Time read_at = now();
    refresh_copies(context, snapshot);
    client::PoolStatus status = checker.check(snapshot, read_at);
    if (checker.is_settled() || now() >= deadline) return status;
    std::this_thread::sleep_for(std::chrono::milliseconds(500));
  }
}

std::vector<PoolStore> status_rows(const PoolSnapshot& snapshot) {
  return snapshot.contents ? snapshot.contents->stores : std::vector<PoolStore>();
}

std::string_view displayed_state(const PoolStore& store, const PoolLocks& locks) {
  if (!store.leader || !store.error.empty()) return "unreadable";
  const LeaderKey& leader = *store.leader;
  if (store.is_reachable() || leader.state == LeaderKey::State::kStopped ||
      leader.state == LeaderKey::State::kResigned)
    return state_name(leader.state);
  if (is_running_apart(locks, store)) return "not joined";
  return locks.awaited.contains(leader.host) ? "unknown" : "unreachable";
}

/// A pool without copies is not a problem, because the administrator may want only its locks.
std::string copies_notice(const PoolSnapshot& snapshot, const std::string& config) {
  if (!snapshot.contents || !snapshot.copies || snapshot.copies->policy.is_enabled) return {};
  return with_config(
      config,
      fmt::format(
          "The hosts' histories are not copied, so that of a failed host is unavailable. "
          "To keep copies, run 'vxs pool copies {}'.",
          snapshot.copies->policy.etcd_machines.empty() ? "--servers NAME..." : "--enable"));
}

std::string format_host_row(const Table& table, const PoolStore& store, const PoolLocks& locks) {
  const auto age = store.heartbeat_age();
  const auto& [version, xenstore_down_since] = store.xenstore;
  std::string row = table.line(store.name, displayed_state(store, locks),
                               age ? format_age(*age) + " ago" : "?", store.vms.size(),
                               version.empty() ? "-" : protocol::escaped(version.substr(0, 64)));
  if (!xenstore_down_since.empty())
    row += "  Xenstore unreachable since " + protocol::escaped(xenstore_down_since.substr(0, 64));
  return row;
}

void print_status(const PoolSnapshot& snapshot, const client::PoolStatus& status,
                  const std::string& notice) {
  const std::vector<PoolStore> stores = status_rows(snapshot);
  if (!std::ranges::all_of(stores, &PoolStore::is_ha_store)) {
    const Table table("{HOST:<20} {STATE:<11} {LAST SEEN:>12} {VMS:>5}  {VERSION}");
    fmt::print("{}\n", table.heading());
    for (const PoolStore& store : stores) {
      if (!store.is_ha_store())
        fmt::print("{}\n", format_host_row(table, store, snapshot.contents->locks));
    }
    fmt::print("\n");
  }
  for (const PoolStore& store : stores) {
    if (!store.is_ha_store()) continue;
    fmt::print("HA store '{}': {} ({}, term {}, #{})\n", store.name,
               displayed_state(store, snapshot.contents->locks), store.leader->host,
               store.leader->term, store.leader->seq);
  }
  fmt::print("{}\n", status.summary());
  if (status.problems.empty()) fmt::print("No problems found.\n");
  for (const auto& [kind, message, advice] : status.problems) {
    fmt::print("\n! {}: {}\n  {}\n", to_string(kind.severity), message, advice);
  }
  if (!notice.empty()) fmt::print("\n{}\n", notice);
}

void print_status_json(const PoolSnapshot& snapshot, const client::PoolStatus& status,
                       const std::string& notice) {
  for (const PoolStore& store : status_rows(snapshot)) {
    Json json = store_json(store);
    json["state_text"] = displayed_state(store, snapshot.contents->locks);
    fmt::print("{}", json_line("pool_store/v2", json));
  }
  for (const auto& [kind, message, advice] : status.problems) {
    fmt::print("{}", json_line("pool_problem", {{"problem", kind.name},
                                                {"severity", to_string(kind.severity)},
                                                {"message", message},
                                                {"advice", advice}}));
  }
  fmt::print("{}", json_line("pool_summary",
                             {{"message", status.summary()}, {"notice", or_null(notice)}}));
}

int run_status(Context& context) {
  PoolSnapshot snapshot;
  client::PoolStatus status = check_until_settled(context, snapshot);
  if (const std::string& error = context.options.ignored_error; !error.empty()) {
    status.problems.insert(status.problems.begin(),
                           {{"config-invalid", client::Severity::kCritical},
                            "The configuration is invalid: " + protocol::escaped(error),
                            "Correct or remove the key. Until then, this host cannot lock disks."});
  }
  if (const std::string& error = context.options.ignored_error; !error.empty()) {
    status.problems.insert(status.problems.begin(),
                           {{"config-invalid", client::Severity::kCritical},
                            "The configuration is invalid: " + protocol::escaped(error),
                            "Correct or remove the key. Until then, this host cannot lock disks."});
  }
  for (client::PoolProblem& problem : status.problems) {
    problem.message = with_config(context.options.config, problem.message);
    problem.advice = with_config(context.options.config, problem.advice);
  }
  (context.options.json ? print_status_json : print_status)(
      snapshot, status, copies_notice(snapshot, context.options.config));
  std::fflush(stdout);
  if (!snapshot.contents) return context.report_error(kExitUnavailable, snapshot.contents.error());
  const auto is_info = [](const auto& problem) {
    return problem.kind.severity == client::Severity::kInfo;
  };
  return std::ranges::all_of(status.problems, is_info) ? kExitOk : kExitRefused;
}

}  // namespace

Command pool_status_command() {
  Command command = Command::of_pool("status");
  command.examples = {"vxs pool status --json"};
  command.action = run_status;
  return command;
}

}  // namespace vxs::replication
