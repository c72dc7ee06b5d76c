// Generates a long history for measuring query performance.
#pragma once

#include <cstdint>
#include <string>

#include "protocol/ids.hh"

namespace vxs::history_test {

struct BusyHistoryOptions {
  /// Number of guest writes. Starting and stopping VMs adds further records.
  int changes = 20'000;
  /// If not 0, the changes fill this many epochs, an earlier epoch has expired, and a transaction
  /// fails after every tenth change.
  int epochs = 0;
  std::int64_t start_us = 1'700'000'000'000'000;
  static constexpr std::int64_t kStepUs = 20'000;  ///< Time between records.
  static constexpr int kChangesPerVm = 400;        ///< Guest writes between two VM starts.
  static constexpr int kConcurrentVms = 50;        ///< Number of VMs running concurrently.
};

/// Creates a repository with the history of a host on which VMs start and stop while guests write.
/// Three VMs are special: dom1 ("first") keeps running, dom2 ("early") stops immediately, and
/// kOrphanedBackendDomid leaves its backend behind. "vm3" and all later VMs behave alike.
///
/// Returns the last sequence number. Throws std::runtime_error on failure.
Seq write_busy_history(const std::string& repository, const BusyHistoryOptions& params);

/// The VM named "orphan", whose backend nodes are orphaned when it is destroyed.
inline constexpr DomId kOrphanedBackendDomid = 32'000;

}  // namespace vxs::history_test
