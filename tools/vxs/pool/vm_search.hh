// Finds the domains of a VM in the histories of all hosts of a pool.
//
// A migration keeps the VM's name, and names are indexed, so the search follows names. A history of
// which this machine has no copy is fetched only if a history server or the VM list suggests that
// it has the VM.
#pragma once

#include <functional>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "store/base/result.hh"
#include "tools/vxs/context/context.hh"
#include "tools/vxs/context/history_copy.hh"
#include "tools/vxs/diagnosis/investigator.hh"
#include "tools/vxs/pool/itinerary.hh"

namespace vxs::tools {

struct VmSearch {
  std::vector<HostedInstance> instances;      ///< The newest few of each host.
  std::map<std::string, HistoryCopy> copies;  ///< Those that were read, by host.
  std::map<std::string, std::string> unseen;  ///< The hosts that were not searched, with the cause.
  std::set<std::string> truncated;   ///< The hosts that had more domains than `instances` has.
  std::vector<std::string> notes;    ///< Other limits of the result.
  bool is_listed_elsewhere = false;  ///< The VM list has the VM on a host whose history does not.
  std::string doubt;  ///< Why the VM may be running on a host that was not searched; may be empty.
};

/// Returns false outside a pool, or if an option selects one history. Does not use the network.
[[nodiscard]] bool is_pool_selected(const Context& context);
/// Also returns false if the VM or the revision is a number, whose meaning depends on the host.
[[nodiscard]] bool should_search_pool(const Context& context, const std::string& vm,
                                      const std::string& revision);

/// `local` examines this host's history. If the VM is there, waits only briefly for other hosts.
/// Fails with kInvalid if several VMs on one host have the name.
[[nodiscard]] Result<VmSearch> search_pool(const Context& context,
                                           const Result<Investigator>& local, const std::string& vm,
                                           const std::string& revision);

/// Calls `visit` with the context that --host would give for `copy`, and with `limits`.
[[nodiscard]] Result<void> investigate_copy(
    const Context& context, Limits& limits, const HistoryCopy& copy, const std::string& revision,
    const std::function<Result<void>(Context&, const Investigator&)>& visit);

}  // namespace vxs::tools
