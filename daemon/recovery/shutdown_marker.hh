// A file in the state directory that proves that the history contains every record of the previous
// run. A reboot removes the default journal, so without this proof the next start has to assume
// that records were lost, and skips their sequence numbers (store/state/seq_jump.hh). Within one
// boot, it also shows that the store was not handed over to another daemon.
#pragma once

#include <optional>
#include <string>

#include "protocol/ids.hh"
#include "store/base/env.hh"
#include "store/base/result.hh"
#include "store/state/loss_cause.hh"

namespace vxs::daemon {

struct ShutdownMarker {
  Seq last_seq = 0;  ///< The last record of the run, which is also the last one in the history.
  std::string boot_id;
  /// If the history is incomplete, the reason. `last_seq` is then 0, as for a history in memory.
  store::LossCause gap_cause = store::LossCause::kUnknown;

  /// Durably writes the marker. No record may be appended afterwards.
  [[nodiscard]] Result<void> write(Env& env, const std::string& directory) const;

  /// Durably removes the marker and returns it. Call this before appending any record. Returns
  /// nullopt if the marker is missing, has no valid checksum or cannot be removed.
  [[nodiscard]] static std::optional<ShutdownMarker> take(Env& env, const std::string& directory);
};

}  // namespace vxs::daemon
