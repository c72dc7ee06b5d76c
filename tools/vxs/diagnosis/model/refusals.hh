// Decides whether a refused request explains why a domain's driver did not act, and words the
// finding. README.md describes the rules.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "tools/vxs/diagnosis/model/findings.hh"
#include "tools/vxs/diagnosis/model/lifecycle.hh"

namespace vxs::diagnosis {

/// A period in which a domain had to act, but stayed silent or gave up.
struct Stall {
  DomId domid = 0;
  Stamp since, until;
  std::vector<std::string> paths;  ///< The subtrees that the domain needed.
  int error_number = 0;            ///< From the driver's report, if there is one.
};

/// Returns the start of the stall of a component that gave up `at`, and that exists since `start`.
[[nodiscard]] Stamp shortly_before(const Stamp& at, const Stamp& start);

/// Whether healthy domains cause this refusal too: they probe for nodes, remove nodes that are
/// already gone, and try to set permissions or to write outside their own domain path.
[[nodiscard]] bool is_routine(const RefusedRequest& refusal);

/// Returns a finding for a request that exceeded a quota or was denied.
[[nodiscard]] Finding refusal_finding(const Lifecycle& vm, const RefusedRequest& refusal);

/// Returns the first refusal during `stall` that hit one of its paths or that has no path, or null.
[[nodiscard]] const RefusedRequest* find_refusal(const Lifecycle& vm, const Stall& stall);

/// Whether the daemon may have omitted such a refusal from the history.
[[nodiscard]] bool may_lack_refusal(const Lifecycle& vm, const Stall& stall);

/// Returns `symptom` with the refusal that explains it as its cause, if there is one. A wait that
/// is within its limit only gains the advice.
[[nodiscard]] std::optional<Finding> with_refusal(const Lifecycle& vm, const Stall& stall,
                                                  std::optional<Finding> symptom);

}  // namespace vxs::diagnosis
