#include "tests/support/toolstack/drivers.hh"

#include "tests/support/requests.hh"

namespace vxs::support {

bool step_backend(FrameClient& kernel, const Device& device) {
  const std::string current_state = read(kernel, device.backend + "/state");
  const std::string peer_state = read(kernel, device.frontend + "/state");
  const auto switch_state = [&](const char* new_state) {
    write_or_throw(kernel, device.backend + "/state", new_state);
    return true;
  };
  if (current_state == "1") {
    write_or_throw(
        kernel, device.backend + "/feature-" + (device.kind == "vif" ? "sg" : "flush-cache"), "1");
    return switch_state("2");
  }
  if (current_state == "2" && (peer_state == "3" || peer_state == "4")) {
    const bool has_disk =
        read(kernel, device.backend + "/physical-device").find(':') != std::string::npos;
    const bool hotplug_done = read(kernel, device.backend + "/hotplug-status") == "connected";
    const bool is_ready = device.kind == "vbd" ? has_disk : hotplug_done;
    return is_ready && switch_state("4");
  }
  if (peer_state == "5" && current_state != "5" && current_state != "6") return switch_state("5");
  if (peer_state == "6" && current_state == "5") return switch_state("6");
  return peer_state == "1" && current_state == "6" &&
         switch_state("2");  // Another frontend driver is starting.
}

bool step_frontend(FrameClient& guest, const Device& device) {
  const std::string current_state = read(guest, device.frontend + "/state");
  const std::string peer_state = read(guest, device.backend + "/state");
  const bool is_net = device.kind == "vif";
  if (current_state == "1" && peer_state == "2") {
    const std::uint32_t tx = begin(guest);
    write(guest, device.frontend + (is_net ? "/tx-ring-ref" : "/ring-ref"), "768", tx);
    if (is_net) write(guest, device.frontend + "/rx-ring-ref", "769", tx);
    write(guest, device.frontend + "/event-channel", "9", tx);
    end(guest, tx);
    // The write fails if the scenario has revoked the guest's permission.
    return write(guest, device.frontend + "/state", is_net ? "4" : "3").empty();
  }
  if (current_state == "3" && peer_state == "4") {
    write_or_throw(guest, device.frontend + "/state", "4");
    return true;
  }
  return false;
}

}  // namespace vxs::support
