// Checks that `vxs status`, the metrics and the alert rules report the same problems.
#include <fmt/format.h>
#include <gmock/gmock.h>

#include <cstdlib>
#include <fstream>
#include <functional>
#include <map>
#include <nlohmann/json.hpp>
#include <regex>
#include <set>
#include <sstream>
#include <string>
#include <vector>

#include "tests/integration/tools/vxs/healthy_status.hh"
#include "tests/support/child_process.hh"
#include "tests/support/contents.hh"
#include "tests/support/daemon_ready.hh"
#include "tests/support/eventually.hh"
#include "tests/support/prerequisites.hh"
#include "tests/support/temp_dir.hh"
#include "tools/vxs/health/metrics_text.hh"
#include "tools/vxs/health/problems.hh"

namespace vxs::test {
namespace {

using client::DomainList;
using client::HistoryState;
using client::JournalState;
using client::RingState;
using client::SupervisorState;
using testing::HasSubstr;
using tools::HealthSnapshot;

constexpr std::int64_t kNowUs = 1'700'000'000'000'000;
constexpr std::int64_t kOldestRecentUs = kNowUs - tools::kRecentWindowUs + 1;
constexpr std::int64_t kTooOldUs = kNowUs - tools::kRecentWindowUs;

/// Returns the snapshot of a healthy host, with `status` overriding the daemon's status and
/// `modify` applied to the result.
HealthSnapshot host_with(client::Status status,
                         const std::function<void(HealthSnapshot&)>& modify = {}) {
  if (!status.host_ring_state) status.host_ring_state = RingState::kOk;
  if (!status.journal_bytes) status.journal_bytes = 100;
  if (!status.journal_limit_bytes) status.journal_limit_bytes = 400;
  if (!status.history_min_free_bytes) status.history_min_free_bytes = 100;
  if (!status.history_over_quota_domains) status.history_over_quota_domains.emplace();
  HealthSnapshot health;
  health.time_us = kNowUs;
  health.daemon = healthy_except(status);
  health.history_space = health.journal_space = {.free = 1000, .total = 2000};
  if (modify) modify(health);
  return health;
}

HealthSnapshot crashed_at(std::int64_t time_us, bool down = false) {
  return host_with({}, [&](HealthSnapshot& health) {
    health.crashes = {.total_crashes = 7,
                      .crashes_in_series = 5,
                      .series_start_us = time_us - 8,
                      .last_crash_us = time_us,
                      .cause = "signal 11"};
    if (down) health.daemon = vxs::io_error("no reply");
  });
}

/// Adds a missed-events incident to `health`, for a dom0 watcher or for guest `domid`.
HealthSnapshot events_missed_at(std::int64_t time_us, const std::string& watcher, DomId domid = 0,
                                HealthSnapshot health = host_with({})) {
  client::Status& daemon = *health.daemon;
  (domid == 0 ? daemon.missed_events : daemon.guest_missed_events) = 3;
  (domid == 0 ? daemon.missed_events_time : daemon.guest_missed_events_time) =
      client::Timestamp{time_us};
  (domid == 0 ? daemon.missed_events_domid : daemon.guest_missed_events_domid) = domid;
  (domid == 0 ? daemon.missed_events_watcher : daemon.guest_missed_events_watcher) = watcher;
  return health;
}

HealthSnapshot events_missed_by_host_and_guest() {
  return events_missed_at(kNowUs, "dom4", 4, events_missed_at(kOldestRecentUs, "dom0"));
}

HealthSnapshot with_ring_slots(int rings, int free) {
  return host_with({.rings = rings,
                    .ring_limit = 100,
                    .free_ring_slots = free,
                    .zombie_domains = client::DomainList()});
}

HealthSnapshot flooded_at(std::int64_t time_us) {
  return host_with({.event_floods = 2,
                    .event_flood_time = client::Timestamp{time_us},
                    .event_flood_domid = 9,
                    .event_flood_watcher = "dom4"});
}

HealthSnapshot over_quota_at(std::int64_t time_us) {
  return host_with({}, [&](HealthSnapshot& health) {
    for (const std::uint64_t domid : {5U, 6U}) {
      health.over_quota_domains.push_back(
          {.domid = domid,
           .name = "web",
           .exceeded_resources = {{.name = "nodes",
                                   .exceeded_count = 1,
                                   .last_exceeded_us = static_cast<std::uint64_t>(time_us)}}});
    }
  });
}

HealthSnapshot with_gap_at(std::int64_t time_us) {
  return host_with({}, [&](HealthSnapshot& health) {
    health.history_gap = store::MissingPeriod{store::LossCause::kLowDiskSpace, 5, 9, 0, 0, time_us};
  });
}

HealthSnapshot with_replicator(client::ReplicatorStatus status) {
  return host_with({}, [&](HealthSnapshot& health) { health.replicator = status; });
}

/// Returns the snapshot of an HA store on a host whose daemon is absent or does not reply.
HealthSnapshot ha_member_with(client::ReplicatorStatus status) {
  if (!status.role) status.role = "standby";
  status.etcd = "ok";
  status.leader = "a";
  status.term = 3;
  HealthSnapshot health = with_replicator(status);
  health.daemon = vxs::io_error("no reply");
  return health;
}

struct Scenario {
  std::string name;
  HealthSnapshot health;
  std::set<std::string> problems{};
};

/// pool_checks_test.cc covers the conditions of these problems.
Scenario pool_scenario() {
  Scenario scenario{
      "pool",
      host_with({}),
      {"disk-two-writers", "duplicate-vm", "disk-unlocked", "locks-blocked", "etcd-alarm",
       "pool-check-failed", "pool-host-down", "pool-misconfigured", "lock-mismatch",
       "migration-unfinished", "certificate-expiring", "ha-degraded", "copy-stale", "etcd-degraded",
       "lock-saved", "etcd-peers-unchecked", "etcd-nearly-full", "etcd-endpoint-conflict"}};
  client::PoolStatus& pool = scenario.health.pool.emplace();
  for (const auto& kind : tools::kProblemKinds) {
    if (scenario.problems.contains(std::string(kind.name))) pool.problems.push_back({kind, "", ""});
  }
  return scenario;
}

std::vector<Scenario> scenarios() {
  return {
      {"healthy", host_with({})},
      {"down",
       host_with({}, [](HealthSnapshot& health) { health.daemon = vxs::io_error("no reply"); }),
       {"daemon-down"}},
      {"failed VMs",
       host_with({},
                 [](HealthSnapshot& health) {
                   health.failed_vms = std::vector<tools::FailedVm>{
                       {"web", "dom7@1", "guest_crashed", true, kNowUs},
                       {"a\"b\n", "dom8@2", "hotplug_error", false, kNowUs}};
                 }),
       {"vm-failed"}},
      {"unreadable history",
       host_with({}, [](HealthSnapshot& health) { health.failed_vms = vxs::io_error("damaged"); }),
       {"status-incomplete"}},
      {"pending change",
       host_with({},
                 [](HealthSnapshot& health) {
                   health.pending_changes = {{"a", "b"}};
                 }),
       {"change-not-applied"}},
      {"crash", crashed_at(kOldestRecentUs), {"daemon-crashed"}},
      {"crash loop", crashed_at(kNowUs, true), {"daemon-down", "daemon-crashed"}},
      {"old crash", crashed_at(kTooOldUs)},
      {"many graceful restarts", host_with({.restarts = 50})},
      {"disabled host ring",
       host_with({.host_ring_state = RingState::kDisabled}),
       {"host-ring-unserved"}},
      {"unattached host ring",
       host_with({.host_ring_state = RingState::kUnattached}),
       {"host-ring-unserved"}},
      {"unattached guests", host_with({.unserved_rings = 2}), {"guest-rings-unserved"}},
      {"missed events", events_missed_at(kOldestRecentUs, "dom0"), {"events-missed"}},
      {"old missed events", events_missed_at(kTooOldUs, "dom0")},
      {"events missed by a guest", events_missed_at(kOldestRecentUs, "dom4", 4), {"events-missed"}},
      {"old events missed by a guest", events_missed_at(kTooOldUs, "dom4", 4)},
      {"events missed by dom0 and a guest", events_missed_by_host_and_guest(), {"events-missed"}},
      {"enough ring slots", with_ring_slots(89, 11)},
      {"few ring slots", with_ring_slots(90, 10), {"ring-slots-low"}},
      {"no ring slots", with_ring_slots(100, 0), {"ring-slots-low"}},
      {"ring slots used by clients", with_ring_slots(30, 2), {"ring-slots-low"}},
      {"flood", flooded_at(kOldestRecentUs), {"event-flood"}},
      {"old flood", flooded_at(kTooOldUs)},
      {"guest that does not read",
       host_with({.expired_events = 9, .dropped_events = 9, .coalesced_events = 9})},
      {"journal failing",
       host_with({.journal_state = JournalState::kFailing}),
       {"journal-failing"}},
      {"journal at the threshold", host_with({.journal_bytes = 300})},
      {"journal nearly full", host_with({.journal_bytes = 301}), {"journal-nearly-full"}},
      {"journal disk at the threshold", host_with({.journal_limit_bytes = 1100})},
      {"journal disk low", host_with({.journal_limit_bytes = 1101}), {"journal-disk-low"}},
      {"history off", host_with({.history_state = HistoryState::kOff}), {"history-disabled"}},
      {"history stalled",
       host_with({.history_state = HistoryState::kStalled}),
       {"history-not-written"}},
      {"history lag at the threshold", host_with({.history_lag_seconds = 60.0})},
      {"history lag", host_with({.history_lag_seconds = 60.1}), {"history-lagging"}},
      {"history gap", with_gap_at(kOldestRecentUs), {"history-gap"}},
      {"old history gap", with_gap_at(kTooOldUs)},
      {"history gap with a wrong clock", with_gap_at(2 * kOldestRecentUs)},
      {"invalid configuration", host_with({.config_error = "unknown key"}), {"config-invalid"}},
      {"hung state directory",
       host_with({}, [](HealthSnapshot& health) { health.is_state_dir_hung = true; }),
       {"state-dir-unresponsive"}},
      {"history suspended",
       host_with({.history_state = HistoryState::kSuspended}),
       {"history-not-written"}},
      {"history failing",
       host_with({.history_state = HistoryState::kFailing}),
       {"history-not-written"}},
      {"history unavailable",
       host_with({.history_state = HistoryState::kUnavailable}),
       {"history-not-written"}},
      {"history crashed",
       host_with({.history_state = HistoryState::kCrashed}),
       {"history-not-written"}},
      {"history disk at the threshold", host_with({.history_min_free_bytes = 500})},
      {"clock jump",
       host_with({},
                 [](HealthSnapshot& health) {
                   health.history_reach.emplace().limits.max_age_seconds = 3600;
                   health.history_reach->usage.clock_wait_us = 1;
                 }),
       {"history-expiry-delayed"}},
      {"history disk low", host_with({.history_min_free_bytes = 501}), {"history-disk-low"}},
      {"history damaged",
       host_with({},
                 [](HealthSnapshot& health) {
                   health.history_damage = {{1, "corrupt pack"}};
                 }),
       {"history-damaged"}},
      {"history quota",
       host_with({.history_over_quota_domains = DomainList{{5}}}),
       {"history-quota-exceeded"}},
      {"old stop",
       host_with({},
                 [](HealthSnapshot& health) {
                   health.disconnects = {1, 1, kTooOldUs, kTooOldUs, "stopped"};
                 }),
       {"clients-disconnected"}},
      {"lost store",
       host_with({},
                 [](HealthSnapshot& health) {
                   health.losses = {1, 1, kTooOldUs, kTooOldUs, "empty"};
                 }),
       {"store-lost"}},
      {"no supervisor", host_with({.supervisor = SupervisorState::kNone}), {"unsupervised"}},
      {"missing field",
       host_with({}, [](HealthSnapshot& health) { health.daemon->journal_state.reset(); }),
       {"status-incomplete"}},
      {"unknown state",
       host_with({.history_state = HistoryState::kUnknown}),
       {"status-incomplete"}},
      {"zombie", host_with({.zombie_domains = DomainList{{5}}}), {"zombie-domains"}},
      {"daemon that cannot report zombies", host_with({.rings = 1})},
      {"disabled guest", host_with({.disabled_guests = DomainList{{5}}}), {"guests-disabled"}},
      {"cut-off guest", host_with({.cut_off_guests = DomainList{{5}}}), {"guests-cut-off"}},
      {"no disabled guest", host_with({.disabled_guests = DomainList()})},
      {"poison request", host_with({.poison_requests = 1}), {"poison-requests"}},
      {"quota", over_quota_at(kOldestRecentUs), {"guest-quota-exceeded"}},
      {"old quota", over_quota_at(kTooOldUs)},
      {"replication at the threshold", with_replicator({.etcd = "ok", .lag_seconds = 60.0})},
      {"replication lag",
       with_replicator({.etcd = "ok", .lag_seconds = 60.1}),
       {"replication-lagging"}},
      {"replicator not responding",
       with_replicator({.error = "no reply"}),
       {"replication-lagging"}},
      {"no quorum", with_replicator({.etcd = "no quorum"}), {"replication-no-quorum"}},
      {"healthy standby", ha_member_with({})},
      {"healthy leader", with_replicator({.role = "leader", .etcd = "ok"})},
      {"no leader",
       ha_member_with({.no_leader_seconds = 90.0, .lag_seconds = 91.5}),
       {"ha-no-leader"}},
      {"stopped member", ha_member_with({.error = "exited"}), {"ha-member-down"}},
      {"leader without a daemon", ha_member_with({.role = "leader"}), {"ha-member-down"}},
      {"ineligible member", ha_member_with({.obstacle = "old version"}), {"ha-member-down"}},
      {"closed port", ha_member_with({.leader_unreachable = true}), {"ha-member-down"}},
      pool_scenario(),
  };
}

std::string rules_path() {
  return support::required_env("VXS_SOURCE_DIR") + "/tools/monitoring/alerts.yml";
}

std::vector<std::smatch> matches(const std::string& text, const std::regex& pattern) {
  return {std::sregex_iterator(text.begin(), text.end(), pattern), std::sregex_iterator()};
}

TEST(Alerts, ProblemsAndAlertsMatchOneToOneWithSameSeverity) {
  const std::string rules = support::contents(rules_path());
  // Every rule must have this form. Any other form could add its own threshold or time window.
  const std::regex problem_rule(R"re(- alert: \w+
 +expr: vxenstored_problem\{problem="([a-z-]+)"\} == 1(?:
 +for: 1m)?
 +labels: \{severity: (\w+)\})re");
  std::multimap<std::string, std::string> alerts, problems;
  for (const auto& rule : matches(rules, problem_rule)) alerts.emplace(rule[1], rule[2]);
  for (const auto& kind : tools::kProblemKinds) {
    problems.emplace(kind.name, tools::to_string(kind.severity));
  }
  EXPECT_EQ(alerts, problems);
  const std::string other_rules = std::regex_replace(rules, problem_rule, "");
  const auto other_alerts = matches(other_rules, std::regex(R"(\balert: *(\S+))"));
  ASSERT_EQ(other_alerts.size(), 1U) << other_rules;
  EXPECT_EQ(other_alerts[0][1], "XenstoreExporterDown")
      << "only the self-monitoring alert may differ";
}

TEST(Alerts, StatusAndMetricsReportTheSameProblemsInEachScenario) {
  const std::regex exported_problem(R"re(\nvxenstored_problem\{problem="([a-z-]+)".*\} 1)re");
  std::set<std::string> covered;
  for (const Scenario& scenario : scenarios()) {
    std::set<std::string> reported, exported;
    for (const auto& problem : tools::find_problems(scenario.health)) {
      reported.emplace(problem.kind.name);
    }
    const std::string metrics = tools::format_metrics(scenario.health);
    for (const auto& sample : matches(metrics, exported_problem)) exported.insert(sample[1]);
    EXPECT_EQ(reported, scenario.problems) << scenario.name;
    EXPECT_EQ(exported, scenario.problems) << scenario.name;
    covered.merge(reported);
  }
  EXPECT_EQ(covered.size(), tools::kProblemKinds.size()) << "each problem needs a scenario";
}

TEST(Alerts, PoolProblemsOfOneKindShareOneSample) {
  HealthSnapshot health = host_with({});
  client::PoolStatus& pool = health.pool.emplace();
  pool.add("pool-host-down", "a", "");
  pool.add("pool-host-down", "b", "");
  const std::string metrics = tools::format_metrics(health);
  EXPECT_EQ(matches(metrics, std::regex("pool-host-down")).size(), 1U);
}

TEST(Alerts, EveryProblemIsDocumentedInManPage) {
  const std::string manual =
      support::contents(support::required_env("VXS_SOURCE_DIR") + "/docs/man/vxs-admin.1");
  for (const auto& kind : tools::kProblemKinds) {
    EXPECT_NE(manual.find(fmt::format(".It Li {}\n", kind.name)), std::string::npos) << kind.name;
  }
}

/// Builds a `promtool test rules` case, which checks that the scenario's metrics fire exactly the
/// alerts for its problems.
nlohmann::json promtool_case(const Scenario& scenario) {
  using nlohmann::json;
  json series = json::array();
  std::istringstream metrics(tools::format_metrics(scenario.health));
  for (std::string line; std::getline(metrics, line);) {
    if (line.starts_with('#')) continue;
    const std::size_t space = line.rfind(' ');
    series.push_back(
        {{"series", line.substr(0, space)}, {"values", line.substr(space + 1) + "x3"}});
  }
  std::map<std::string, int> firing;
  for (const auto& problem : tools::find_problems(scenario.health)) {
    ++firing[fmt::format(R"({{problem="{}",severity="{}"}})", problem.kind.name,
                         tools::to_string(problem.kind.severity))];
  }
  json samples = json::array();
  for (const auto& [labels, count] : firing) {
    samples.push_back({{"labels", labels}, {"value", count}});
  }
  const json query{{"expr", R"(count by (problem, severity) (ALERTS{alertstate="firing"}))"},
                   {"eval_time", "1m"},
                   {"exp_samples", samples}};
  return {{"name", scenario.name},
          {"interval", "1m"},
          {"input_series", series},
          {"promql_expr_test", json::array({query})}};
}

TEST(Alerts, PrometheusFiresForExactlyTheProblemsThatStatusReports) {
  const std::string promtool = support::required_env("VXS_SOURCE_DIR") + "/tools/dev/promtool";
  support::require_package("promtool", "'" + promtool + "' --version");
  nlohmann::json file{{"rule_files", nlohmann::json::array({rules_path()})}};
  for (const Scenario& scenario : scenarios()) file["tests"].push_back(promtool_case(scenario));
  const support::TempDir dir;
  std::ofstream(dir.path() + "/cases.yml") << file.dump(1);
  support::Command command;
  command.argv = {promtool, "test", "rules", dir.path() + "/cases.yml"};
  command.output = dir.path() + "/output";
  EXPECT_EQ(support::ChildProcess(command).wait(support::kDefaultTimeout), 0)
      << support::contents(command.output);
}

TEST(WatchEventProblems, AdviceDependsOnWatcher) {
  const auto problem = [](const HealthSnapshot& health) {
    return tools::find_problems(health).at(0);
  };
  const auto client = problem(events_missed_at(kNowUs, "dom0 connection 7 (pid 123 xl)"));
  EXPECT_TRUE(client.is_critical());
  EXPECT_EQ(client.time_us, kNowUs);
  EXPECT_THAT(client.message, testing::ContainsRegex("^3 watch events .* 2023-11-1.*pid 123 xl"));
  EXPECT_THAT(client.advice, HasSubstr("Restart that client"));
  EXPECT_THAT(problem(events_missed_at(kNowUs, "dom0 connection 1")).advice,
              HasSubstr("Re-attach"));
  HealthSnapshot guest = events_missed_at(kNowUs, "dom4", 4);
  EXPECT_THAT(problem(guest).advice, HasSubstr("quota. Raise")) << "the domain has gone";
  guest.over_quota_domains.emplace_back().domid = 4;
  guest.over_quota_domains.back().exceeded_resources.emplace_back();
  EXPECT_THAT(problem(guest).advice, HasSubstr("'vxs quota 4', raise"));

  const auto flood = problem(flooded_at(kNowUs));
  EXPECT_FALSE(flood.is_critical());
  EXPECT_THAT(flood.message, testing::ContainsRegex("^dom9 flooded dom4 .* 2023-11-1"));
  EXPECT_THAT(flood.advice, HasSubstr("vxs top"));
}

TEST(WatchEventProblems, HostAndGuestLossesAreSeparateProblemsAndBothAreCounted) {
  const auto problems = tools::find_problems(events_missed_by_host_and_guest());
  ASSERT_EQ(problems.size(), 2U);
  EXPECT_THAT(problems[0].message, HasSubstr("to dom0"));
  EXPECT_THAT(problems[1].message, HasSubstr("to dom4"));
  // Prometheus rejects two samples with the same labels.
  const std::string metrics = tools::format_metrics(events_missed_by_host_and_guest());
  EXPECT_THAT(metrics, HasSubstr(R"({problem="events-missed",watchers="host"} 1)"));
  EXPECT_THAT(metrics, HasSubstr(R"({problem="events-missed",watchers="guest"} 1)"));
  EXPECT_THAT(metrics, HasSubstr("\nvxenstored_missed_watch_events_total 6\n"));
}

TEST(RingProblems, UnservedGuestIsOnlyAWarning) {
  const auto problem = tools::find_problems(host_with({.unserved_rings = 1,
                                                       .unserved_rings_domains = DomainList{{5}}}))
                           .at(0);
  EXPECT_EQ(problem.kind.severity, tools::Severity::kWarning);
  EXPECT_THAT(problem.message, HasSubstr("(dom5) has been unable to use Xenstore since"));
}

TEST(DaemonDown, SuggestsStartingOnlyIfDaemonIsNotRunning) {
  const auto advice = [](const std::string& error, int code) {
    HealthSnapshot health = host_with({});
    health.location.socket = "/s";
    health.restart_advice.start_daemon = "systemctl start vxenstored";
    health.daemon = vxs::io_error(error, code);
    return tools::find_problems(health).at(0).advice;
  };
  EXPECT_THAT(advice("cannot connect to /s: Connection refused", ECONNREFUSED),
              HasSubstr("systemctl start"));
  EXPECT_THAT(advice("the daemon at /s did not reply within 5 s", ETIMEDOUT),
              testing::Not(HasSubstr("systemctl")));
}

TEST(WatchEventProblems, AllCountersAreExportedAndMissingOnesAreAbsent) {
  const std::string metrics = tools::format_metrics(host_with(
      {.expired_events = 1, .dropped_events = 2, .coalesced_events = 3, .event_floods = 4}));
  for (const char* sample : {"expired_watch_events_total 1", "dropped_watch_events_total 2",
                             "coalesced_watch_events_total 3", "watch_event_floods_total 4",
                             "missed_watch_events_total 0"}) {
    EXPECT_THAT(metrics, HasSubstr(fmt::format("\nvxenstored_{}\n", sample)));
  }
  HealthSnapshot empty;
  empty.daemon = client::Status();
  EXPECT_THAT(tools::format_metrics(empty),
              testing::Not(testing::ContainsRegex("_events_total|journal_failing|_supervised")));
}

}  // namespace
}  // namespace vxs::test
