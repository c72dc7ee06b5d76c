#include "tests/support/toolstack/backends.hh"

#include <fmt/format.h>

#include <set>

#include "store/base/text.hh"

namespace vxs::xenopsd {

Backends::Backends(Recorder& recorder, support::FrameClient& kernel, support::FrameClient& scripts)
    : kernel_(recorder, "kernel", kernel), scripts_(recorder, "scripts", scripts) {
  kernel_.watch("backend", "bus");
}

bool Backends::run() {
  const std::vector<support::Event> events = kernel_.take_events_with("");
  std::set<std::string> changed;
  for (const support::Event& event : events) {
    // The token of a watch on a frontend's state is the path of the backend.
    const std::string& path = event.token == "bus" ? event.path : event.token;
    const auto parts = split(path, '/');  // backend/KIND/DOMID/ID/...
    if (parts.size() >= 4)
      changed.insert(fmt::format("backend/{}/{}/{}", parts[1], parts[2], parts[3]));
  }
  for (const std::string& backend : changed) {
    if (devices_.contains(backend)) {
      update(backend);
    } else {
      probe(backend);
    }
  }
  return !events.empty();
}

// xenbus_probe_node() in Linux.
void Backends::probe(const std::string& backend) {
  if (kernel_.read(backend + "/state") != "1") return;
  const auto parts = split(backend, '/');
  support::Device& device = devices_[backend];
  device.kind = parts[1];
  device.id = parts[3];
  device.backend = backend;
  device.frontend = kernel_.read(backend + "/frontend").value();
  kernel_.watch(device.frontend + "/state", backend);
  step_backend(kernel_, device);
  run_script(device, true);
}

// frontend_changed() in blkback and netback. xenopsd stops a device by removing its frontend.
void Backends::update(const std::string& backend) {
  const support::Device& device = devices_.at(backend);
  if (kernel_.read(device.frontend + "/state")) {
    step_backend(kernel_, device);
    return;
  }
  const bool is_vif = device.kind == "vif";
  if (kernel_.read(backend + "/state").value_or("6") != "6") {
    if (is_vif) kernel_.write(backend + "/state", "5");
    kernel_.write(backend + "/state", "6");
  }
  kernel_.unwatch(device.frontend + "/state", backend);
  if (is_vif) kernel_.rm(backend + "/hotplug-status");
  run_script(device, false);
  devices_.erase(backend);
}

// scripts/block with "add" or "remove", and scripts/vif-real with "online" or "remove".
void Backends::run_script(const support::Device& device, bool is_add) {
  const std::string domid(split(device.backend, '/')[2]);
  const std::string vm = scripts_.read("/local/domain/" + domid + "/vm").value();
  const std::string base = "/xapi/" + scripts_.read(vm + "/uuid").value();
  const std::string hotplug =
      fmt::format("{}/hotplug/{}/{}/{}", base, domid, device.kind, device.id);
  const std::string status = device.backend + "/hotplug-status";
  const bool is_vif = device.kind == "vif";
  if (!is_add) {
    if (is_vif) scripts_.rm(hotplug + "/vif-ifindex");
    for (const std::string& path : {status, hotplug + "/hotplug"}) {
      if (is_vif || scripts_.read(path)) scripts_.rm(path);
    }
    return;
  }
  if (is_vif) {
    for (const char* const key : {"MTU", "bridge-MAC", "bridge", "setup-vif-rules", "trunks"})
      (void)scripts_.read(fmt::format("{}/private/vif/{}/{}", base, device.id, key)).value();
    scripts_.write_below(
        hotplug, {{"vif-ifindex", "7"}, {"vif", fmt::format("vif{}.{}", domid, device.id)}});
  } else {
    (void)scripts_.read(device.backend + "/params").value();
    if (!scripts_.read(device.backend + "/physical-device"))
      scripts_.write(device.backend + "/physical-device", "fe:0");
  }
  scripts_.write(hotplug + "/hotplug", "online");
  if (is_vif) {
    unwritten_statuses_.push_back(status);
  } else {
    scripts_.write(status, "connected");
  }
}

void Backends::finish_scripts() {
  for (const std::string& status : unwritten_statuses_) scripts_.write(status, "connected");
  unwritten_statuses_.clear();
}

}  // namespace vxs::xenopsd
