#include "replication/health/pool_checks.hh"

#include <fmt/format.h>

#include <algorithm>
#include <set>
#include <utility>

#include "replication/health/copy_checks.hh"
#include "replication/health/etcd_checks.hh"
#include "replication/health/host_checks.hh"
#include "replication/health/lock_checks.hh"
#include "store/base/plural.hh"

namespace vxs::replication {
namespace {

constexpr std::chrono::seconds kCertificateNotice = std::chrono::days(30);
constexpr std::size_t kMaxProblemsPerKind = 50;

void check_certificates(const PoolSnapshot& snapshot, client::PoolStatus& status) {
  const auto check = [&](const std::string& owner, std::int64_t expiry, const char* advice) {
    if (expiry <= 0) return;
    const auto time = static_cast<std::uint64_t>(expiry);
    status.certificate_expiry = std::min(status.certificate_expiry.value_or(time), time);
    const std::int64_t left = expiry - snapshot.time;
    if (left > kCertificateNotice.count()) return;
    status.add("certificate-expiring",
               fmt::format("The certificate of {} {} at {}.", owner,
                           left > 0 ? "expires in " + format_age(left) + "," : "expired",
                           format_timestamp(expiry)),
               fmt::format("Connections to etcd fail without a valid one. {}", advice));
  };
  const char* const renew = "Run 'vxs pool renew' on that host, or issue one from your own CA.";
  std::vector<std::pair<std::string, HostReport>> reports{{snapshot.host, snapshot.own_report}};
  if (snapshot.contents) {
    const auto& published = snapshot.contents->host_reports;
    std::ranges::copy_if(published, std::back_inserter(reports),
                         [&](const auto& entry) { return entry.first != snapshot.host; });
  }
  for (const auto& [host, report] : reports) {
    check(host, report.certificate_expiry, renew);
    check("the CA", report.ca_expiry, "Replace it on all hosts.");
    if (report.certificate_error.empty()) continue;
    status.add_failed_check("the certificates of " + host, report.certificate_error,
                            "Check ca and cert in [replication] on that host.");
  }
  if (!snapshot.etcd) return;
  for (const EtcdMemberHealth& server : snapshot.etcd->members) {
    check(etcd_member_label(server.member), server.certificate_expiry.value_or(0), renew);
  }
}

/// Removes repeated messages, limits the length of the list, and sorts it.
void condense(std::vector<client::PoolProblem>& problems) {
  std::set<std::string> messages;
  std::map<std::string_view, std::size_t> counts;
  for (client::PoolProblem& problem : std::exchange(problems, {})) {
    if (messages.insert(problem.message).second &&
        ++counts[problem.kind.name] <= kMaxProblemsPerKind) {
      problems.push_back(std::move(problem));
    }
  }
  for (const client::ProblemKind& kind : client::kProblemKinds) {
    if (counts[kind.name] <= kMaxProblemsPerKind) continue;
    problems.push_back(
        {kind,
         fmt::format("Not shown: {} of the kind {}.",
                     plural(counts[kind.name] - kMaxProblemsPerKind, "more problem"), kind.name),
         "See 'vxs pool locks' and 'vxs pool vms'."});
  }
  std::ranges::stable_sort(problems, {}, [](const auto& problem) { return problem.kind.severity; });
}

}  // namespace

client::PoolStatus PoolChecker::check(const PoolSnapshot& snapshot, ChangeTracker::Duration now) {
  const std::string advice = fmt::format("{} on etcd's members.", etcd_log_advice(snapshot));
  client::PoolStatus status;
  if (snapshot.contents) {
    tracker_.start_snapshot(now);
    check_contents(*snapshot.contents, snapshot.copies, status);
  } else {
    tracker_ = {};  // The outage may also have held up the other hosts.
    status.problems = last_critical_;
    for (client::PoolProblem& problem : status.problems)
      problem.message.insert(0, "When last checked: ");
  }
  const bool is_outage_explained = check_lost_quorum(snapshot, status);
  if (!snapshot.contents && !is_outage_explained) {
    status.add_failed_check("the pool's hosts, VMs and locks", snapshot.contents.error().text(),
                            advice);
  }
  check_own_locks(snapshot, status);
  check_certificates(snapshot, status);
  if (snapshot.etcd) {
    check_etcd(snapshot, status);
    check_peer_links(*snapshot.etcd,
                     snapshot.contents ? snapshot.contents->peer_reports : PeerReports{},
                     snapshot.time, status);
  } else if (!is_outage_explained) {
    status.add_failed_check("etcd's members, size and alarms", snapshot.etcd.error().text(),
                            advice);
  }
  condense(status.problems);
  return status;
}

void PoolChecker::check_contents(const PoolContents& pool, const Result<CopySurvey>& copies,
                                 client::PoolStatus& status) {
  const std::vector<PoolStore> live_hosts = check_hosts(pool, tracker_, status);
  for (const PoolStore& host : live_hosts) {
    if (pool.host_reports.contains(host.name) || find_member(pool.members, host.name) == nullptr)
      continue;
    const std::string subject = "the certificates of " + host.name;
    if (!tracker_.lasts(subject)) continue;
    status.add_failed_check(subject, "it has not reported them", service_log_advice(host.name));
  }
  if (copies) {
    check_host_copies(*copies, live_hosts, tracker_, status);
  } else {
    status.add_failed_check("the copies of the histories", copies.error().text(),
                            "Run 'vxs pool copies'.");
  }
  check_locks(pool, live_hosts, tracker_, status);
  check_ha_stores(pool, tracker_, status);
  if (!tracker_.is_settled()) {
    status.add_failed_check("all hosts and locks yet", "waiting for their next heartbeats",
                            "Run 'vxs status' on a member shortly.");
  }
  last_critical_ = status.problems;
  std::erase_if(last_critical_, [](const auto& problem) {
    return problem.kind.severity != client::Severity::kCritical;
  });
}

}  // namespace vxs::replication
