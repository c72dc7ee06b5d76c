// Prepares the location of the history (`storage` in [history]).
#pragma once

#include <cstdint>

#include "daemon/config/config.hh"
#include "store/base/env.hh"

namespace vxs::daemon {

/// Corrects config::history_path_file() if it is missing or names another history. vxs and
/// vxenstored-archive read that file. Does not access the state directory.
void update_history_path_file(const config::Config& config, Env& env);

/// Writes config::history_path_file(). If the history is kept in memory, renames any history on
/// disk, and logs a warning for that and if the run directory is not in memory. `now` is in seconds
/// since the Unix epoch.
///
/// Sequence numbers restart at each boot while the history is in memory. If the setting were
/// changed back, recovery would therefore mistake the history on disk for a newer state.
void prepare_history_storage(const config::Config& config, Env& env, std::int64_t now);

}  // namespace vxs::daemon
