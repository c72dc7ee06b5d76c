#include "tests/support/toolstack/guest.hh"

#include <fmt/format.h>

#include <algorithm>

namespace vxs::xenopsd {

Guest::Guest(Recorder& recorder, std::uint32_t domid)
    : recorder_(recorder), ring_(recorder.machine().machine(), domid) {
  xs_.emplace(recorder, fmt::format("dom{}", domid), ring_);
  xs_->watch("control/shutdown", "shutdown");
  for (const std::string kind : {"vbd", "vif"}) {
    for (const std::string& id : xs_->directory("device/" + kind)) {
      support::Device& device = devices_.emplace_back();
      device.kind = kind;
      device.id = id;
      device.frontend = fmt::format("device/{}/{}", kind, id);
      device.backend = xs_->read(device.frontend + "/backend").value();
      xs_->watch(device.backend + "/state", "device");
    }
  }
  xs_->write_below("control",
                   {{"feature-poweroff", "1"}, {"feature-reboot", "1"}, {"feature-suspend", "1"}});
  xs_->write("attr/vif/0/ipv4/0", "192.0.2.10");
  xs_->write_below("data", {{"os_name", "Debian"}, {"updated", "1"}});
}

bool Guest::run() {
  if (!xs_) return false;
  const bool has_request = !xs_->take_events_with("shutdown").empty();
  const bool has_device_event = !xs_->take_events_with("device").empty();
  if (has_request && !reason_) handle_request();
  if (xs_ && has_device_event) {
    if (!reason_) {
      for (const support::Device& device : devices_) step_frontend(*xs_, device);
    } else if (close_devices()) {
      halt();
    }
  }
  return has_request || has_device_event;
}

// shutdown_handler() in Linux's drivers/xen/manage.c.
void Guest::handle_request() {
  std::string request;
  xs_->transaction([&] {
    request = xs_->read("control/shutdown").value_or("");
    if (!request.empty()) xs_->write("control/shutdown", "");
  });
  if (request == "poweroff") shut_down(support::kPoweroff);
  if (request == "reboot") shut_down(support::kReboot);
  if (request == "suspend") shut_down(support::kSuspend);
}

void Guest::shut_down(support::ShutdownReason reason) {
  reason_ = reason;
  if (reason == support::kSuspend || reason == support::kCrash || close_devices()) halt();
}

// xenbus_dev_shutdown() in Linux.
bool Guest::close_devices() {
  bool are_closed = true;
  for (const support::Device& device : devices_) {
    const auto own = xs_->read(device.frontend + "/state");
    const auto peer = xs_->read(device.backend + "/state");
    if (own == "4") xs_->write(device.frontend + "/state", "5");
    if (own == "5" && peer == "5") xs_->write(device.frontend + "/state", "6");
    are_closed = are_closed && peer == "6";
  }
  return are_closed;
}

void Guest::halt() {
  xs_.reset();
  recorder_.shut_down(ring_.domid(), reason_.value());
}

}  // namespace vxs::xenopsd
