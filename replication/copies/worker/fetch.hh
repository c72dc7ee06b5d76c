// Brings a copy up to date, newest epoch first.
#pragma once

#include <chrono>

#include "replication/copies/worker/reconcile.hh"

namespace vxs::replication::copy_worker {

/// For `turn`, see replication::CopyOptions. The caller saves the copy, also after an error.
[[nodiscard]] Result<void> fetch(Copy& copy, Source& source, bool is_ha_store,
                                 std::chrono::milliseconds turn);

}  // namespace vxs::replication::copy_worker
