// Detects whether the daemon runs under Xen and should serve guests (--xen).
#pragma once

#include <span>
#include <string>
#include <vector>

#include "daemon/config/config.hh"
#include "store/base/result.hh"

namespace vxs::process {

/// The result of the detection.
struct XenPresence {
  bool present = false;   ///< the daemon should serve guests
  bool required = false;  ///< start-up must fail if guests cannot be served
  std::string message;    ///< a single line for the log; never empty
};

/// The paths to check. The defaults are those of a real host.
struct XenFiles {
  /// Event channel devices: the Linux paths, newest first, and then the BSD path.
  std::vector<std::string> devices{"/dev/xen/evtchn", "/proc/xen/evtchn", "/dev/evtchn"};
  std::string hypervisor = "/sys/hypervisor";           ///< contains `type` and `uuid`
  std::string capabilities = "/proc/xen/capabilities";  ///< exists if xenfs is mounted
};

/// kOff and kOn are obeyed without probing. In Xen's control domain, kAuto is equivalent to kOn
/// even if no device can be opened, because the guests have no other Xenstore. Elsewhere kAuto
/// depends on whether a device can be opened. Permission to serve guests is only checked later,
/// when the daemon opens the hypervisor interfaces.
[[nodiscard]] XenPresence detect_xen(config::XenMode mode, const XenFiles& files = {});

}  // namespace vxs::process
