// Reports the rings that the daemon has disabled. README.md describes the rules.
#pragma once

#include <set>

#include "tools/vxs/diagnosis/model/diagnosis.hh"
#include "tools/vxs/diagnosis/model/instance_history.hh"

namespace vxs::diagnosis {

/// Adds a finding if the guest is cut off, and a note if it was earlier or if a domain that serves
/// it is. Call this after adding the other findings, and before ranking them.
void add_disabled_rings(const InstanceHistory& history, Diagnosis& diagnosis);

/// Adds the rings that are disabled now to a finished diagnosis, unless it has them already. Their
/// records may be omitted, expired, or older than the history or a dependent VM.
void add_unrecorded_rings(const std::set<DomId>& cut_off, Diagnosis& diagnosis);

}  // namespace vxs::diagnosis
