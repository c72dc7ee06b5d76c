#include "tests/integration/scenario/scripts.hh"

#include <sys/wait.h>

#include <chrono>

#include "tests/support/requests.hh"

namespace vxs::scenario {
namespace {

int run_shell(const std::string& shell_command,
              std::map<std::string, std::string> environment = {}) {
  support::Command command;
  command.argv = {"/bin/sh", "-c", shell_command};
  command.env = std::move(environment);
  command.output = "/dev/null";
  const auto status = support::ChildProcess(command).wait(support::kDefaultTimeout);
  return status && WIFEXITED(*status) ? WEXITSTATUS(*status) : -1;
}

/// Writes the nodes that the real script would write. Returns true on success.
bool simulate_script(Host& host, const Device& device) {
  Process script = host.start(device.script);
  support::FrameClient& client = script.client();
  const std::string bridge = support::read(client, device.backend + "/bridge");
  if (device.kind == "vif" && bridge != "xenbr0") {
    support::write(client, device.backend + "/hotplug-error",
                   "Could not find bridge device " + bridge);
    support::write(client, device.backend + "/hotplug-status", "error");
    return false;
  }
  const bool has_disk = support::read(client, device.backend + "/params").starts_with("/dev/");
  if (device.kind == "vbd" && has_disk) {
    support::write(client, device.backend + "/physical-device", "7:0");
  }
  support::write(client, device.backend + "/hotplug-status", "connected");
  return true;
}

}  // namespace

bool has_real_scripts() {
  static const bool available = run_shell(
                                    "test -x /etc/xen/scripts/vif-bridge && test -b /dev/loop0 && "
                                    "unshare -n ip link add xenbr0 type bridge") == 0;
  return available;
}

bool run_script(Host& host, const Device& device, bool use_real_script) {
  if (!use_real_script || !has_real_scripts()) return simulate_script(host, device);
  const std::string domid = device.frontend.substr(sizeof "/local/domain/" - 1);
  const std::string vif = "vif" + domid.substr(0, domid.find('/')) + '.' + device.id;
  const std::map<std::string, std::string> environment{
      {"XENSTORED_PATH", host.socket()},
      {"XENBUS_PATH", device.backend.substr(sizeof "/local/domain/0")},
      {"XENBUS_TYPE", device.kind},
      {"XENBUS_BASE_PATH", "backend"},
      {"vif", vif}};
  const std::string script = "/etc/xen/scripts/" + device.script;
  if (device.kind == "vbd") return run_shell("exec " + script + " add", environment) == 0;
  return run_shell("exec unshare -n sh -c 'ip link add xenbr0 type bridge && ip link add " + vif +
                       " type veth peer name peer && exec " + script + " online type_if=vif'",
                   environment) == 0;
}

}  // namespace vxs::scenario
