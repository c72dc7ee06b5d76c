// The source's side of a fetch.
#pragma once

#include "replication/copies/worker/channel.hh"
#include "replication/copies/worker/limits.hh"

namespace vxs::replication::copy_worker {

/// Sends the manifest, and answers requests until the follower closes the stream. `arguments` has
/// the fields of the SourceState. A daemon or a follower may write the repository meanwhile.
[[nodiscard]] Result<void> serve(const Workplace& place, const Fields& arguments, Channel& channel);

}  // namespace vxs::replication::copy_worker
