// Access to the recorded host that all tests in this program share. The scenario runs once, before
// the first test.
#pragma once

#include "tests/integration/scenario/host.hh"

namespace vxs::scenario {

/// Returns the host after all VM starts (starts.hh) and events (events.hh). Its history is up to
/// date.
[[nodiscard]] Host& recorded_host();

}  // namespace vxs::scenario
