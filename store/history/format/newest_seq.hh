// Finds the newest sequence number in a history repository, for use during recovery.
#pragma once

#include <string>

#include "protocol/ids.hh"
#include "store/base/env.hh"
#include "store/base/result.hh"
#include "store/history/format/recorded_heads.hh"

namespace vxs::store {

/// Returns the newest sequence number in the repository, including records that produced no commit.
/// This is the HistoryWriter::durable_seq() that a new writer would report. Returns 0 if the
/// repository is missing or empty. Does not modify the repository, and reads no objects if the
/// previous writer shut down cleanly.
///
/// Damage is not an error: the result is then the highest number in the parts that are still
/// readable. Errors: kIo, kRejected (another layout version, or another program wrote `main`).
[[nodiscard]] Result<Seq> newest_history_seq(Env& env, const std::string& repository);

/// Returns the boot ID of the newest commit. Errors: kIo, kDamaged.
[[nodiscard]] Result<std::string> newest_history_boot_id(Env& env, const std::string& repository);

}  // namespace vxs::store
