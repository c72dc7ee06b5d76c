// Saves the daemon's configuration in the supervisor, for use after a crash. The file on disk may
// be invalid by then, or may have been edited in preparation for a planned restart, and a crash
// must not apply settings that require a restart.
#pragma once

#include <optional>

#include "daemon/config/config.hh"
#include "daemon/supervisor/client/client.hh"
#include "store/base/descriptor.hh"

namespace vxs::daemon {

struct SavedConfiguration {
  config::ConfigFiles startup;  ///< supplies the settings that wait for the next boot
  config::ConfigFiles latest;   ///< last loaded; supplies the other settings
};

/// Stores both versions of the files in the supervisor, replacing any saved earlier. The returned
/// descriptor must stay open until the next call. On failure (out of memory), logs a warning and
/// returns an invalid descriptor; the supervisor then keeps the earlier copy.
[[nodiscard]] Descriptor save_configuration(supervisor::Client& supervisor,
                                            const config::Config& config);

/// Returns the configuration saved by the previous daemon, or nullopt if there was no previous
/// daemon, it shut down cleanly or the copy is corrupt. Also returns nullopt in the new daemon of a
/// live update, which must use the current file.
[[nodiscard]] std::optional<SavedConfiguration> load_saved_configuration(
    const supervisor::InheritedState& inherited);

}  // namespace vxs::daemon
