// Saves the daemon's configuration in the supervisor, for use after a crash. The file on disk may
// be invalid by then, or may have been edited in preparation for a planned restart, and a crash
// must not apply settings that require a restart.
#pragma once

#include <optional>
#include <string>

#include "daemon/config/config.hh"
#include "daemon/supervisor/client/client.hh"
#include "store/base/descriptor.hh"

namespace vxs::daemon {

struct SavedConfiguration {
  config::ConfigFiles startup;  ///< supplies the settings that wait for the next boot
  config::ConfigFiles latest;   ///< last loaded; supplies the other settings
  /// Supplies the location of the history: `startup`, or the repair of a start with invalid files.
  config::ConfigFiles history;
};

/// Stores `saved` in the supervisor, replacing any saved earlier. The returned
/// descriptor must stay open until the next call. On failure (out of memory), logs a warning and
/// returns an invalid descriptor; the supervisor then keeps the earlier copy.
[[nodiscard]] Descriptor save_configuration(supervisor::Client& supervisor,
                                            const SavedConfiguration& saved);

/// Returns the configuration saved by the previous daemon, or nullopt if there was no previous
/// daemon, it shut down cleanly or the copy is corrupt. Also returns nullopt in the new daemon of a
/// live update, which must use the current file.
[[nodiscard]] std::optional<SavedConfiguration> load_saved_configuration(
    const supervisor::InheritedState& inherited);

/// Stores `saved` in a file, which outlives the supervisor. Logs a warning on failure.
void save_boot_configuration(const std::string& path, const SavedConfiguration& saved);
/// Returns nullopt if the file is missing or corrupt, or was written during another boot.
[[nodiscard]] std::optional<SavedConfiguration> load_boot_configuration(const std::string& path);

}  // namespace vxs::daemon
