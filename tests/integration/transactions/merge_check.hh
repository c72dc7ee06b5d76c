// Runs the cases of merge_cases.hh on the real implementation, and compares them with the oracle.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>

#include "tests/integration/transactions/merge_cases.hh"

namespace vxs::transactions::test {

/// The outcomes and code paths that were observed in the implementation.
enum class Seen : std::uint8_t {
  kFastMerge,  ///< merged without a replay
  kReplayedMerge,
  kConflict,
  kAlreadyApplied,
  kOverwrite,
  kOverwriteLimit,
  kDoomed,
  kRebaseInProgress,
  kCollapsedWrites,
  kOmittedSteps,
  kUnknownCause,  ///< the cause of a conflict was evicted, or precedes a restart
  kCollapsedEntries,
  kDuplicateName,
  kUnrecordedName,  ///< a duplicate name was found by searching the tree
  kDestroyedDomain,
  kCount,
};
using Coverage = std::array<bool, static_cast<std::size_t>(Seen::kCount)>;

/// Throws std::runtime_error, with a description of the case, at the first difference.
void check_scenario(const Scenario& scenario, Coverage& coverage);

}  // namespace vxs::transactions::test
