// Distinguishes a crash that the main thread caused from a kill by another process.
#pragma once

#include <cstdint>

namespace vxs::daemon {

/// While this object exists, `flag` is set to 1 before the process is terminated by a fault or an
/// abort() in the main thread, or by the SIGABRT of the supervisor's watchdog. The signal then has
/// its usual effect. Create at most one, on the main thread.
class FaultDetector {
 public:
  explicit FaultDetector(std::uint32_t& flag) noexcept;
  ~FaultDetector();
  FaultDetector(const FaultDetector&) = delete;
  FaultDetector& operator=(const FaultDetector&) = delete;
};

}  // namespace vxs::daemon
