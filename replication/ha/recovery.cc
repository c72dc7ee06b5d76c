#include "replication/ha/recovery.hh"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <set>
#include <tuple>

namespace vxs::replication {
namespace {

using Reports = std::vector<MemberReport>;

std::string describe_position(const Lineage& lineage) {
  return fmt::format("#{} of term {}", lineage.seq(), lineage.term());
}

/// Returns the hosts that any member lists, and that have not reported.
std::set<std::string> missing_members(const Reports& reports) {
  std::set<std::string> missing;
  for (const MemberReport& report : reports) {
    missing.insert(report.witnessed.members.begin(), report.witnessed.members.end());
  }
  for (const MemberReport& report : reports) missing.erase(report.host);
  return missing;
}

/// Returns the first member that has witnessed a change that `lineage` lacks, or nullptr.
const MemberReport* find_witness(const Lineage& lineage, const Reports& reports) {
  const auto found = std::ranges::find_if(
      reports, [&](const MemberReport& report) { return !lineage.contains(report.witnessed); });
  return found == reports.end() ? nullptr : &*found;
}

/// Returns the member with the newest journal that has changes which etcd lacks, or nullptr.
const MemberReport* find_newest_journal(const Lineage& etcd, const Reports& reports) {
  // Prefer changes that were committed to those that only follow etcd's last record.
  const auto rank = [&etcd](const MemberReport& report) {
    return std::tuple(!etcd.contains(report.witnessed), report.journal->generation,
                      report.journal->term(), report.journal->seq());
  };
  const MemberReport* newest = nullptr;
  for (const MemberReport& report : reports) {
    if (!report.journal || etcd.contains(*report.journal)) continue;
    if (newest == nullptr || rank(report) > rank(*newest)) newest = &report;
  }
  return newest;
}

/// Describes the best remaining data, and the command that accepts the loss of the rest.
std::string describe_options(std::string_view store, const Lineage& etcd, const Reports& reports) {
  const std::string command = fmt::format("vxs pool recover --store {} --accept-loss", store);
  const MemberReport* const newest = find_newest_journal(etcd, reports);
  if (newest != nullptr && !newest->journal->contains(etcd)) {
    return fmt::format(
        "{0} has changes that etcd lacks (up to {1}), but etcd may have changes that {0} lacks (up "
        "to {2}). To keep only one of the two, run '{3} --from {0}' or '{3} --from-etcd'",
        newest->host, describe_position(*newest->journal), describe_position(etcd), command);
  }
  const Lineage& best = newest != nullptr ? *newest->journal : etcd;
  const MemberReport* const witness = find_witness(best, reports);
  return fmt::format(
      "{} has the newest data ({}){}. To continue from it and lose any later changes, run '{} {}'",
      newest != nullptr ? newest->host : "etcd", describe_position(best),
      witness != nullptr ? fmt::format(", but {} has seen {}", witness->host,
                                       describe_position(witness->witnessed))
                         : std::string(),
      command, newest != nullptr ? "--from " + newest->host : "--from-etcd");
}

}  // namespace

std::string detect_rollback(const StoreState& etcd, const Lineage& witnessed) {
  const Lineage& stored = etcd.lineage;
  if (stored.cluster != 0 && stored.cluster != etcd.cluster) {
    return "it was written to an etcd cluster with another ID";
  }
  if (stored.generation > witnessed.generation) return {};
  if (stored.generation == witnessed.generation) {
    if (witnessed.terms.empty() || witnessed.term() < stored.since) return {};
    if (etcd.key && etcd.key->state == LeaderKey::State::kRecovering) return {};
    if (stored.contains(witnessed)) {
      if (stored.revision >= witnessed.revision) return {};
      return "its leader key is older than the one that this host has seen";
    }
  }
  return fmt::format("this host has seen {}, which is missing from etcd",
                     describe_position(witnessed));
}

std::string describe_discarded(const Lineage& witnessed, const Lineage& current) {
  if (current.generation <= witnessed.generation || current.contains(witnessed)) return {};
  Seq kept = 0;
  for (const Lineage::Term& term : witnessed.terms) {
    const auto same = std::ranges::find(current.terms, term.number, &Lineage::Term::number);
    if (same != current.terms.end() && same->id == term.id) kept = std::min(term.seq, same->seq);
  }
  if (kept == 0)
    return "cannot tell whether it has the acknowledged writes up to " +
           describe_position(witnessed);
  if (kept >= witnessed.seq()) return {};
  return fmt::format("discarding the acknowledged writes from #{} to at least {}", kept + 1,
                     describe_position(witnessed));
}

RecoveryPlan plan_recovery(std::string_view store, const StoreState& etcd, Reports reports) {
  std::erase_if(reports, [&](const auto& report) { return !report.acknowledges(*etcd.key); });
  const std::string options = describe_options(store, etcd.lineage, reports);
  if (const auto missing = missing_members(reports); reports.empty() || !missing.empty()) {
    return {{},
            fmt::format("waiting for a report from {}, which may have newer data. So far, {}",
                        reports.empty() ? std::string("every member")
                                        : fmt::format("{}", fmt::join(missing, ", ")),
                        options)};
  }
  // Only the journal of the last leader proves that no change is lost. Other members can have
  // missed its last changes, so it is not enough that etcd has everything that they witnessed.
  const bool has_blank_member = std::ranges::any_of(
      reports, [](const MemberReport& report) { return report.witnessed.terms.empty(); });
  for (const MemberReport& report : reports) {
    // After a restore, a member without a record may be the replacement of the last leader.
    if (has_blank_member && report.witnessed.cluster != etcd.cluster) continue;
    if (report.journal && report.journal->contains(etcd.lineage) &&
        find_witness(*report.journal, reports) == nullptr) {
      return {report.host, fmt::format("{} has the newest data ({}) and will upload it",
                                       report.host, describe_position(*report.journal))};
    }
  }
  return {{}, "all members have reported, but no journal is known to be complete: " + options};
}

}  // namespace vxs::replication
