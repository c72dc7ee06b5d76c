// Selects the nodes and commits of a report. Equal placeholders let a guest's owner confirm guesses
// about the rest of a report, so only the toolstack's configuration may add a domain.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "store/base/result.hh"
#include "store/history/reader/change_log.hh"
#include "tools/vxs/diagnosis/investigator.hh"

namespace vxs::tools {

/// The limit for each branch, unless the user chooses the start of the period.
inline constexpr std::size_t kDefaultReportCommits = 10'000;

/// Some commits of one branch.
struct ReportChain {
  std::vector<store::ObjectId> commits{};  ///< Oldest first.
  std::set<store::ObjectId> unrelated{};   ///< The commits that only provide the watch log.
  bool is_cut = false;                     ///< The first commit only provides the initial state.
};

struct ReportScope {
  /// The VM and the domains that are related to it, without dom0. Empty selects all nodes. Domids
  /// are reused, so each has the half-open ranges of records of its selected instances.
  std::map<DomId, std::map<Seq, Seq>> domains{};
  std::set<std::string, std::less<>> uuids{};
  std::set<std::string, std::less<>> shared_nodes{};  ///< Belong to no VM. Includes ancestors.
  ReportChain main{}, failed{};
  bool is_limited = false;  ///< kDefaultReportCommits has shortened the period.
  std::int64_t end_us = 0;
  store::ObjectId next{};  ///< The commit that follows the period, if any.

  // These test the record `seq`, or any time if it is nullopt.

  /// Returns true if the domid belongs to one of `domains`.
  [[nodiscard]] bool has_instance(DomId domid, std::optional<Seq> seq) const;
  [[nodiscard]] bool has_domain(DomId domid, std::optional<Seq> seq) const {
    return domains.empty() || domid == 0 || has_instance(domid, seq);
  }
  [[nodiscard]] bool has_node(std::string_view path, std::optional<Seq> seq) const;

  /// Returns false if the records `a` and `b` have the same domains, and therefore the same nodes.
  [[nodiscard]] bool differs(Seq a, Seq b) const;
};

/// Selects the period of `range` up to the revision of `investigator`, and the bases of its
/// transactions. `vm` may be null. Errors: kIo, kDamaged.
[[nodiscard]] Result<ReportScope> select_report_scope(const store::reader::Repository& repository,
                                                      const Investigator& investigator,
                                                      const Instance* vm,
                                                      const store::reader::LogFilter& range);

}  // namespace vxs::tools
