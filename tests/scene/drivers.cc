#include "tests/scene/drivers.hh"

#include <stdexcept>

#include "tests/support/requests.hh"

namespace vxs::scene {
namespace {

using support::read;

void write(support::FrameClient& client, const std::string& path, const std::string& value) {
  const std::string error = support::write(client, path, value);
  if (!error.empty()) throw std::runtime_error("write " + path + ": " + error);
}

}  // namespace

bool play_back_end(support::FrameClient& kernel, const Device& device) {
  const std::string own = read(kernel, device.back + "/state");
  const std::string theirs = read(kernel, device.front + "/state");
  const auto go = [&](const char* state) {
    write(kernel, device.back + "/state", state);
    return true;
  };
  if (own == "1") {
    write(kernel, device.back + "/feature-" + (device.kind == "vif" ? "sg" : "flush-cache"), "1");
    return go("2");
  }
  if (own == "2" && (theirs == "3" || theirs == "4")) {
    const bool has_disk =
        read(kernel, device.back + "/physical-device").find(':') != std::string::npos;
    const bool is_plugged = read(kernel, device.back + "/hotplug-status") == "connected";
    const bool is_ready = device.is_of_qemu || (device.kind == "vbd" ? has_disk : is_plugged);
    return is_ready && go("4");
  }
  if (theirs == "5" && own != "5" && own != "6") return go("5");
  if (theirs == "6" && own == "5") return go("6");
  return theirs == "1" && own == "6" && go("2");  // Another frontend driver is starting.
}

bool play_front_end(support::FrameClient& guest, const Device& device) {
  const std::string own = read(guest, device.front + "/state");
  const std::string theirs = read(guest, device.back + "/state");
  const bool is_net = device.kind == "vif";
  if (own == "1" && theirs == "2") {
    const std::uint32_t tx = support::begin(guest);
    support::write(guest, device.front + (is_net ? "/tx-ring-ref" : "/ring-ref"), "768", tx);
    if (is_net) support::write(guest, device.front + "/rx-ring-ref", "769", tx);
    support::write(guest, device.front + "/event-channel", "9", tx);
    support::end(guest, tx);
    // As on a real host, the guest may lack write permission.
    return support::write(guest, device.front + "/state", is_net ? "4" : "3").empty();
  }
  if (own == "3" && theirs == "4") {
    write(guest, device.front + "/state", "4");
    return true;
  }
  return false;
}

}  // namespace vxs::scene
