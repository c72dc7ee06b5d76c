// Factories for the daemons used in differential runs.
#pragma once

#include "tests/integration/differential/lockstep.hh"

namespace vxs::differential {

// Returns true if the C xenstored is from Xen 4.17 (Debian 12). Any other is expected to behave
// like 4.20.
bool is_reference_4_17();

// The packaged C xenstored, set up so that every domid appears to exist. vxenstored behaves the
// same way without Xen (docs/explanation/architecture.md, "Domains and rings").
StartServer stock_c();
// The packaged oxenstored, set up in the same way. It differs in many conformance items.
StartServer stock_ocaml();
// The vxenstored from this build, with `--xen off`.
StartServer vxenstored();

// These daemons each run on a separate fake machine, which initially has no guests.
StartServer stock_c_on_machine();
// Differs from stock_c_on_machine() only in keeping the nodes of destroyed domains (F9).
StartServer stock_c_keeping_orphans_on_machine();
StartServer vxenstored_on_machine();

// These daemons run on a fake machine with equivalent quotas that are small enough for random
// guests to reach.
StartServer stock_c_with_small_quotas();
StartServer vxenstored_with_small_quotas();

}  // namespace vxs::differential
