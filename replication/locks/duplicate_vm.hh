// Keeps one VM from holding locks on two hosts, on which its disk may have different identities.
#pragma once

#include <functional>

#include "replication/locks/lock_store.hh"

namespace vxs::replication {

/// Returns whether a holder with the same name and another UUID counts as a different VM.
using NameExemption = std::function<Result<bool>(const Holder&)>;

/// Fails with kRejected and EEXIST if another host holds a lock for the UUID or the name of
/// `claim`. Zero UUIDs and truncated names match nothing. `may_share_name` may be empty.
///
/// The result makes the check atomic with a grant: pass it to update_lock(). Any two grants for the
/// same UUID or name write a common key, so the later one fails its guard.
[[nodiscard]] Result<Transaction> check_vm_is_unique(Etcd& etcd, const Holder& claim,
                                                     const NameExemption& may_share_name);

}  // namespace vxs::replication
