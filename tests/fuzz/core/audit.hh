// Compares the daemon's internal state with the model's. Call these between loop iterations.
#pragma once

#include "daemon/server/server.hh"
#include "store/migration/stream/records.hh"
#include "tests/fuzz/core/model/model.hh"

namespace vxs::fuzz {

/// Compares the trees, the domains and the watches, and reports a difference as `invariant`.
void audit_state(daemon::Server& server, const Model& model, Invariant invariant);

/// Compares each guest's usage with a recount, and its quotas with those that were set.
void audit_accounts(daemon::Server& server, const Model& model);

/// Checks that nothing remains of ended domains, closed connections or ended transactions.
/// REQUIRES: the daemon has had the time and the journal space to finish its work.
void audit_leftovers(daemon::Server& server, const Model& model);

/// Saves the state as a stream, loads it as a hot swap does, and compares the result.
void audit_hot_swap(daemon::Server& server, const Model& model,
                    store::migration::stream::Version version);

}  // namespace vxs::fuzz
