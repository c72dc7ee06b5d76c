#include "tests/scene/scripts.hh"

#include <sys/wait.h>

#include <chrono>

#include "tests/support/requests.hh"

namespace vxs::scene {
namespace {

int run_shell(const std::string& text, std::map<std::string, std::string> environment = {}) {
  support::Command command;
  command.argv = {"/bin/sh", "-c", text};
  command.env = std::move(environment);
  command.output = "/dev/null";
  const auto status = support::ChildProcess(command).wait(support::kPatience);
  return status && WIFEXITED(*status) ? WEXITSTATUS(*status) : -1;
}

/// Writes the nodes that the real script would write. Returns true on success.
bool stand_in(Host& host, const Device& device) {
  Process script = host.start(device.script);
  support::FrameClient& client = script.client();
  const std::string bridge = support::read(client, device.back + "/bridge");
  if (device.kind == "vif" && bridge != "xenbr0") {
    support::write(client, device.back + "/hotplug-error",
                   "Could not find bridge device " + bridge);
    support::write(client, device.back + "/hotplug-status", "error");
    return false;
  }
  const bool has_disk = support::read(client, device.back + "/params").starts_with("/dev/");
  if (device.kind == "vbd" && has_disk) {
    support::write(client, device.back + "/physical-device", "7:0");
  }
  support::write(client, device.back + "/hotplug-status", "connected");
  return true;
}

}  // namespace

bool has_real_scripts() {
  static const bool has = run_shell(
                              "test -x /etc/xen/scripts/vif-bridge && test -b /dev/loop0 && "
                              "unshare -n ip link add xenbr0 type bridge") == 0;
  return has;
}

bool run_script(Host& host, const Device& device, bool own) {
  if (!own || !has_real_scripts()) return stand_in(host, device);
  const std::string domid = device.front.substr(sizeof "/local/domain/" - 1);
  const std::string vif = "vif" + domid.substr(0, domid.find('/')) + '.' + device.id;
  const std::map<std::string, std::string> environment{
      {"XENSTORED_PATH", host.socket()},
      {"XENBUS_PATH", device.back.substr(sizeof "/local/domain/0")},
      {"XENBUS_TYPE", device.kind},
      {"XENBUS_BASE_PATH", "backend"},
      {"vif", vif}};
  const std::string script = "/etc/xen/scripts/" + device.script;
  if (device.kind == "vbd") return run_shell("exec " + script + " add", environment) == 0;
  return run_shell("exec unshare -n sh -c 'ip link add xenbr0 type bridge && ip link add " + vif +
                       " type veth peer name peer && exec " + script + " online type_if=vif'",
                   environment) == 0;
}

}  // namespace vxs::scene
