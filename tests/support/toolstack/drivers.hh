// Simulates the Xenbus state machines of the Linux frontend and backend drivers. Each call reads
// the other end's state and the hotplug script's nodes, and makes at most one transition.
#pragma once

#include <string>

#include "tests/support/frame_client.hh"

namespace vxs::support {

/// A device of a VM, identified by its frontend and backend directories.
struct Device {
  std::string kind, id;           ///< For example "vif" and "0".
  std::string frontend, backend;  ///< For example "/local/domain/5/device/vif/0".
  std::string script;             ///< Hotplug script, such as "vif-bridge". Empty if there is none.
};

/// Runs one step of xen-netback, xen-blkback or QEMU. Returns true if the state changed.
bool step_backend(FrameClient& kernel, const Device& device);
/// Runs one step of xen-netfront or xen-blkfront. Returns true if the state changed.
bool step_frontend(FrameClient& guest, const Device& device);

}  // namespace vxs::support
