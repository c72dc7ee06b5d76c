// Reports the rings that the daemon has disabled. README.md describes the rules.
#pragma once

#include <set>
#include <string>
#include <vector>

#include "tools/vxs/diagnosis/model/findings.hh"
#include "tools/vxs/diagnosis/model/instance_history.hh"
#include "tools/vxs/diagnosis/model/lifecycle.hh"

namespace vxs::diagnosis {

/// Adds a finding if the guest is cut off, and a note if it was earlier or if a domain that serves
/// it is. Call this after adding the other findings, and before ranking them. Returns the domains
/// that are still cut off.
[[nodiscard]] std::set<DomId> add_disabled_rings(const InstanceHistory& history,
                                                 const Lifecycle& vm,
                                                 std::vector<Finding>& findings,
                                                 std::vector<std::string>& notes);

/// Adds to the ranked `findings` that the guest is cut off, although its history does not say so.
void add_unrecorded_outage(const Lifecycle& vm, std::vector<Finding>& findings);

}  // namespace vxs::diagnosis
