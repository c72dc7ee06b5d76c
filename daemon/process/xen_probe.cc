#include "daemon/process/xen_probe.hh"

#include <fcntl.h>

#include "store/base/descriptor.hh"
#include "store/base/read_text.hh"

namespace vxs::process {
namespace {

/// Returns the first device that can be opened, or an empty string.
std::string find_usable_device(const std::vector<std::string>& devices) {
  for (const std::string& device : devices) {
    if (const Descriptor opened(::open(device.c_str(), O_RDWR | O_CLOEXEC | O_NONBLOCK)); opened) {
      return device;
    }
  }
  return {};
}

/// Returns true in dom0 or another control domain. The hypervisor type is not sufficient, because
/// it is also "xen" in guests.
bool is_control_domain(const XenFiles& files) {
  const auto type = read_text(files.hypervisor + "/type");
  if (!type || !type->starts_with("xen")) return false;
  if (const auto capabilities = read_text(files.capabilities)) {
    return capabilities->find("control_d") != std::string::npos;
  }
  // Without xenfs, identify dom0 by its all-zero UUID. Only a toolstack changes that UUID, and a
  // toolstack requires xenfs, so the UUID is still zero here.
  return read_text(files.hypervisor + "/uuid").value_or("").find_first_not_of("0-\n") ==
         std::string::npos;
}

}  // namespace

XenPresence detect_xen(config::XenMode mode, const XenFiles& files) {
  if (mode == config::XenMode::kOff) return {.message = "--xen off: serving sockets only"};
  if (mode == config::XenMode::kOn) {
    return {.present = true, .required = true, .message = "--xen on: serving guests"};
  }
  if (is_control_domain(files)) {
    return {.present = true,
            .required = true,
            .message = "running in the Xen control domain: serving guests"};
  }
  const std::string device = find_usable_device(files.devices);
  if (!device.empty()) {
    return {.present = true, .message = "Xen detected (" + device + "): serving guests"};
  }
  return {.message =
              "Xen not detected (cannot open an event channel device): serving sockets only"};
}

}  // namespace vxs::process
