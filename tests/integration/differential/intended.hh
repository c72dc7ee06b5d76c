// The table of intended differences between C xenstored (4.17 or 4.20) and vxenstored.
#pragma once

#include <span>
#include <string_view>

#include "tests/integration/differential/lockstep.hh"

namespace vxs::differential {

struct IntendedDifference {
  std::string_view item;         // The ID of the conformance item.
  std::string_view description;  // The reference's behaviour, followed by that of vxenstored.
  bool (*applies)(const Difference&);
  // Resynchronises the two daemons. Null if the difference does not affect their state.
  void (*repair)(Lockstep&, const Difference&);
};

constexpr size_t kMaxIntendedDifferences = 40;

std::span<const IntendedDifference> intended_differences();

// Returns the first entry that matches `difference`, or null if the difference is unexpected. A
// broken connection never matches.
const IntendedDifference* find_intended_difference(const Difference& difference);

}  // namespace vxs::differential
