// The state of each member's copy of an HA store's history, and the decisions that follow from it
// (docs/explanation/replication.md, "The HA store's history"). No I/O.
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <string_view>

#include "daemon/client/history_sharing.hh"
#include "replication/etcd/etcd.hh"

namespace vxs::replication {

/// The value of `/vxs/store/<store>/copy/<host>`, which only that member writes. The key outlives
/// the membership, because its rules must.
struct HistoryReport {
  std::uint64_t term = 0;  ///< The term in which the member wrote this report.
  Seq seq = 0;             ///< The newest record in its copy.
  Seq last_missing = 0;    ///< The newest record that the copy lacks, unless it was deleted.
  /// The leader counts its commands, such as pins. A standby repeats the count that it has copied.
  std::uint64_t commands = 0;
  /// Of the leader: the members whose copies it does not need, so that they may follow it.
  std::set<std::string> followers{};
  /// Of the leader: the members whose copies have stopped advancing. One that hangs has no `error`.
  std::set<std::string> stalled{};
  std::string error{};  ///< Why the copy is stale; one line.
  /// The member's own configured rules, and every rule of `vxs redact` that it has seen.
  client::SharedRules rules{};
  client::RuleSet applied{};  ///< The purged rules whose values its copy no longer holds.

  [[nodiscard]] std::string format() const;
  /// Ignores unknown lines.
  [[nodiscard]] static HistoryReport parse(std::string_view text);
};
using HistoryReports = std::map<std::string, HistoryReport>;  ///< By host.

/// A member's key is `from` followed by its name.
[[nodiscard]] ReadRequest history_reports_request(std::string_view store);
[[nodiscard]] HistoryReports parse_history_reports(const Page& page);

/// The journal keeps at most this many records for a copy, because they lengthen a failover.
inline constexpr Seq kMaxRecordsForCopy = 1U << 17U;
/// The limit for a copy that has stopped advancing.
inline constexpr Seq kMaxRecordsForIdleCopy = 1U << 15U;

/// Returns true if a leader should continue the copy `a` rather than `b`. Its journal has the
/// records after `journal_start`.
[[nodiscard]] bool is_better_copy(const HistoryReport& a, const HistoryReport& b,
                                  Seq journal_start);
/// Returns true if another standby has a much better copy than `host`, and should lead first.
[[nodiscard]] bool has_better_standby(const HistoryReports& reports, const std::string& host,
                                      const std::string& leader);

}  // namespace vxs::replication
