// The list of domains that the fake hypervisor reports. It contains the machine's domains and, for
// tests that only need certain domids to exist, bare domids that have no ring or event channel.
#pragma once

#include <cstdint>
#include <optional>
#include <vector>

#include "tests/fakexen/machine.hh"

namespace vxs::fakexen {

// Returns the domain with the smallest domid >= `first`, or nullopt if there is none. Dom0 always
// exists.
//
// Bare domids are listed in FAKEXEN_DOMAINS (for example "1,2,5-9"), which is read on the first
// call. A domain of the machine takes precedence over a bare domid with the same number. An invalid
// list is a bug in the test, so it terminates the process with a message on stderr.
std::optional<Domain> next_domain(uint32_t first);
/// Returns up to `max` such domains, in ascending order.
std::vector<Domain> next_domains(uint32_t first, size_t max);

}  // namespace vxs::fakexen
