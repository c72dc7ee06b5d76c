// Chooses the quotas for a hot swap to C xenstored, so that no guest loses capacity.
#pragma once

#include <string>
#include <vector>

#include "daemon/config/quota.hh"
#include "daemon/server/domains/domains.hh"
#include "daemon/server/quotas/accounts.hh"
#include "store/state/system_state.hh"
#include "store/tree/tree.hh"

namespace vxs::swap {

struct StockQuotas {
  /// The global quotas, for the command line.
  config::QuotaSettings global;
  /// The state to export. Its quotas are raised too, because they override the command line from
  /// Xen 4.22 on.
  store::SystemState system;
  /// For each global quota that was raised, a message that names the guest that needs it.
  std::vector<std::string> warnings;
};

/// Returns the current quotas, raised where C xenstored would be stricter:
///
/// - Before Xen 4.22 it has no individual quotas, so each global quota covers the highest one.
/// - It counts children's names towards `node-size` and `memory`, so these quotas are at least
///   twice the resulting usage.
///
/// Takes O(nodes) time.
[[nodiscard]] StockQuotas stock_quotas(const store::Tree& tree, const daemon::Domains& domains,
                                       const daemon::Accounts& accounts);

}  // namespace vxs::swap
