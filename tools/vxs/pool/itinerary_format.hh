// Writes the part of `vxs why` that concerns other hosts.
#pragma once

#include "tools/vxs/context/context.hh"
#include "tools/vxs/pool/itinerary.hh"
#include "tools/vxs/pool/vm_search.hh"

namespace vxs::tools {

/// Writes the events, the ages of the copies and the hosts that could not be searched. The text
/// omits the events of a VM that never left this host. `itinerary` is empty if no VM was found.
void write_itinerary(const Context& context, const Itinerary& itinerary, const VmSearch& search);

}  // namespace vxs::tools
