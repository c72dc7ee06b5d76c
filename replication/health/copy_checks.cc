#include "replication/health/copy_checks.hh"

#include <fmt/format.h>

#include <algorithm>

#include "replication/health/host_checks.hh"

namespace vxs::replication {
namespace {

void add_stale_copy(const std::string& server, const std::string& host, const CopyEntry& copy,
                    client::PoolStatus& status) {
  const std::int64_t age_us = copy.offer.state.age_us;
  const std::string state =
      copy.seq == 0
          ? "is missing"
          : "is " + (age_us < 0 ? "of unknown age" : format_age(age_us / 1'000'000) + " old");
  status.add(
      "copy-stale",
      fmt::format("The copy of {}'s history on {} {}{}.", host, server, state,
                  copy.error.empty() ? "" : ": " + copy.error),
      fmt::format("If {0} fails, its last changes may be unavailable. See 'vxs pool copies', "
                  "and 'vxs status' on {0}.",
                  host));
}

}  // namespace

void check_host_copies(const CopySurvey& survey, const std::vector<PoolStore>& live_hosts,
                       ChangeTracker& tracker, client::PoolStatus& status) {
  const CopyPolicy& policy = survey.policy;
  if (!policy.is_enabled) return;
  const auto is_live = [&](const std::string& host) {
    return policy.members.contains(host) &&
           std::ranges::count(live_hosts, host, &PoolStore::name) != 0;
  };
  if (!survey.own_error.empty()) {
    status.add("copy-stale",
               fmt::format("This machine's history service fails: {}.", survey.own_error),
               "Xenstore and the disk locks are unaffected. The service keeps retrying.");
  }
  const char* const add_server =
      "Name more history servers with 'vxs pool copies --servers NAME...'.";
  if (policy.servers.empty()) {
    status.add("copy-stale", "All history servers have left the pool.", add_server);
  } else if (policy.servers.size() == 1 && policy.machines.size() > 1 &&
             is_live(policy.servers[0].name)) {
    status.add(
        "copy-stale",
        policy.servers[0].name + " is the only history server, so its own history has no copy.",
        add_server);
  }
  for (const auto& [server, inventory] : survey.inventories) {
    if (inventory) {
      for (const auto& [host, copy] : *inventory) {
        if (copy.is_stale && is_live(host)) add_stale_copy(server, host, copy, status);
      }
    } else if ((is_live(server) || policy.is_witness(server)) &&
               tracker.lasts("history server " + server)) {
      status.add(
          "copy-stale",
          fmt::format("The copies on {} are unavailable: {}.", server, inventory.error().text()),
          policy.is_witness(server)
              ? fmt::format("Run 'systemctl enable --now vxenstored-replicate' on {}.", server)
              : service_log_advice(server));
    }
  }
}

}  // namespace vxs::replication
