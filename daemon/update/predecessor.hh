// The stock daemon that has executed vxenstored, and the way back to it. See
// docs/internals/state-stream.md, "Failed takeover".
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "daemon/config/config.hh"
#include "daemon/update/from_oxenstored.hh"
#include "store/base/descriptor.hh"
#include "store/base/result.hh"

namespace vxs::swap {

/// Owns the descriptors to which the stock daemon's saved state refers, and keeps them open under
/// their original numbers. The takeover uses duplicates. Not thread-safe.
class Predecessor {
 public:
  /// Records the environment and the inherited descriptors, and closes those that no saved state
  /// can refer to, such as the locked pid file. Call this before the process changes either.
  /// `arguments` is its command line. Returns nullopt unless a stock daemon is handing over.
  [[nodiscard]] static std::optional<Predecessor> detect(const std::vector<std::string>& arguments);

  /// Unbinds the ports. Call this only if the saved state does not refer to the device.
  void close_event_device();

  /// Fails if the daemon is not installed, or could not resume from its saved state.
  [[nodiscard]] Result<void> check_resumable() const;

  /// Undoes what a daemon that never became ready has done to the event channels and ring pages.
  [[nodiscard]] Result<void> restore_xen_state() const;

  /// Executes the daemon again, which resumes from its saved state. First logs `reason`, and leaves
  /// it for vxenstored-enable. `config` is used only if `live-update -c` has replaced the daemon's
  /// own options. The log must have been started. Returns only on failure.
  ///
  /// REQUIRES: vxenstored has sent nothing to any client, because the saved state would be stale.
  [[nodiscard]] Error resume(const std::string& reason, const config::Config& config) const;

 private:
  struct Inherited {
    Descriptor fd;
    int status_flags;
  };

  Predecessor() = default;
  [[nodiscard]] Result<std::string> find_program() const;
  [[nodiscard]] std::vector<std::string> command(const std::string& program,
                                                 const config::Config& config) const;

  std::optional<OxenstoredInvocation> oxenstored_;  ///< Unset for C xenstored.
  std::vector<std::string> arguments_;
  std::vector<std::string> environment_;
  std::vector<Inherited> descriptors_;
  int event_fd_ = -1;  ///< Among descriptors_, on Xen.
};

}  // namespace vxs::swap
