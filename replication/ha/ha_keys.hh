// The keys that an HA store has in etcd in addition to its leader key and its journal:
//
//   last-terms    the store's lineage, written by the leader
//   host/<name>   the report of a member that is standing by, written by that member
//   handover      a request to transfer the leadership
//
// All of them sort before the leader key, as leader_request() requires.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "replication/etcd/etcd.hh"
#include "replication/pool/store_state.hh"
#include "store/base/result.hh"

namespace vxs::replication {

/// A standby writes its report whenever the report changes, and at least once per TTL.
struct MemberReport {
  std::string host;  ///< satisfies is_valid_name()
  /// The leader key that the member last read. Its daemon was not running at that time.
  std::uint64_t term = 0;
  std::string id{};
  std::string obstacle{};            ///< Leader::obstacle(); escape it before printing it
  bool cannot_reach_leader = false;  ///< its probes of that leader's address fail
  bool was_unreachable = false;      ///< it recently resigned because the others could not reach it
  // The next two fields are set only while the store is recovering.
  Lineage witnessed{};               ///< the newest state that it has seen
  std::optional<Lineage> journal{};  ///< the contents of its local journal, if it has one
  std::int64_t revision = 0;         ///< of the report's key; set by parse_reports()

  /// Returns whether the member has seen the term of `key`, and has therefore stopped serving.
  [[nodiscard]] bool acknowledges(const LeaderKey& key) const {
    return term == key.term && id == key.id;
  }
};
[[nodiscard]] Transaction report_transaction(std::string_view store, const MemberReport& report);
[[nodiscard]] ReadRequest reports_request(std::string_view store);
/// Parses the reply to reports_request(), skipping invalid reports.
[[nodiscard]] std::vector<MemberReport> parse_reports(const Page& page);

/// Returns the transaction that requests `leader` to resign in favour of `successor`. The request
/// lapses with the leader's term. An empty `successor` withdraws it.
[[nodiscard]] Transaction handover_transaction(std::string_view store, const LeaderKey& leader,
                                               std::string_view successor);
/// Returns a request whose reply suits both parse_handover() and parse_reports().
[[nodiscard]] ReadRequest handover_and_reports_request(std::string_view store);
/// Returns the requested successor, or "" if there is no request for `leader`.
[[nodiscard]] std::string parse_handover(const Page& page, const LeaderKey& leader);

}  // namespace vxs::replication
