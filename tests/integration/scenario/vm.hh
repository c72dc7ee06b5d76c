// Simulates a VM and the components involved in starting it: xl (with the nodes and timeouts of
// libxl), the dom0 backends, the hotplug scripts and the guest. Tests inject failures through
// `faults`.
#pragma once

#include <memory>
#include <set>
#include <string>
#include <vector>

#include "tests/integration/scenario/host.hh"
#include "tests/support/toolstack/drivers.hh"

namespace vxs::scenario {

using support::Device;

class Vm {
 public:
  /// Failures to inject. All are disabled by default.
  struct Faults {
    bool no_backend_driver = false;
    bool script_hangs = false;
    std::set<std::string>
        missing_frontends{};  ///< Devices without a frontend driver, such as "vif/0".
  };

  Vm(Host& host, std::uint32_t domid, std::string name);

  /// Simulates `xl create` up to and including XS_INTRODUCE.
  void create();
  void create_domain_nodes();
  void introduce();
  /// Writes a device's nodes without waiting for drivers or running scripts. `extra_keys` contains
  /// additional backend nodes as space-separated KEY=VALUE pairs.
  Device& write_device_nodes(const std::string& kind, int id, const std::string& extra_keys = {});
  /// Adds a device as libxl does. On failure, destroys the VM and returns false.
  bool attach(const std::string& kind, int id, const std::string& extra_keys = {});
  /// Runs the frontend and backend drivers until no state changes.
  void run_drivers();
  void boot();  ///< Unpauses the guest. Its drivers start two seconds later.
  void crash();
  void shut_down();  ///< Shuts down cleanly, closing all devices.
  void destroy();    ///< Removes the domain and its nodes, as xl does.
  void detach(const Device& device);

  [[nodiscard]] Device& device(std::size_t index) { return devices_.at(index); }
  [[nodiscard]] support::FrameClient& xl() { return xl_.client(); }
  [[nodiscard]] Process& xl_process() { return xl_; }
  [[nodiscard]] support::FrameClient& guest() { return *guest_; }
  [[nodiscard]] std::string domain_path() const { return "/local/domain/" + domid_string_; }
  Faults faults;
  /// Runs Xen's real hotplug scripts, which are slow, instead of simulating them.
  bool use_real_scripts = false;

 private:
  void remove(const std::string& path);

  Host& host_;
  std::uint32_t domid_;
  std::string domid_string_, name_;
  Process xl_;
  std::unique_ptr<support::FakeGuest> guest_;
  std::vector<Device> devices_;
  bool running_ = false;
};

}  // namespace vxs::scenario
