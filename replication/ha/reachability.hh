// Decides from the standbys' reports whether a leader must resign because they cannot connect to
// it.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "replication/ha/ha_keys.hh"
#include "replication/pool/actions.hh"

namespace vxs::replication {

/// Covers one term. A standby counts as running only while the revision of its report advances.
class Reachability {
 public:
  /// Returns the host to which `leader` should hand over, or "". That requires that, for four TTLs,
  /// most of the running standbys have failed to reach it, and that one of them may do better.
  [[nodiscard]] std::string find_successor(Time now, const LeaderKey& leader,
                                           const std::vector<MemberReport>& reports);

 private:
  struct LastReport {
    std::int64_t revision = 0;
    Time seen_at{};
  };
  std::map<std::string, LastReport> last_reports_;  ///< by host
  std::optional<Time> unreachable_since_;
  Time last_call_{};
};

}  // namespace vxs::replication
