#include "tests/integration/scenario/starts.hh"
#include "tests/support/requests.hh"

namespace vxs::scenario {
namespace {

using VmPtr = std::unique_ptr<Vm>;

constexpr int kDisk = 51712;

/// Creates and introduces a VM, and attaches its disk.
VmPtr create_with_disk(Host& host, std::uint32_t domid, const std::string& name,
                       bool use_real_scripts = false) {
  auto vm = std::make_unique<Vm>(host, domid, name);
  vm->use_real_scripts = use_real_scripts;
  vm->create();
  vm->attach("vbd", kDisk);
  return vm;
}

VmPtr script_hangs(Host& host, std::uint32_t domid) {
  VmPtr vm = create_with_disk(host, domid, "hang1");
  vm->faults.script_hangs = true;
  vm->attach("vif", 0);
  return vm;
}

VmPtr bridge_missing(Host& host, std::uint32_t domid) {
  VmPtr vm = create_with_disk(host, domid, "bridge1", true);
  vm->attach("vif", 0, "bridge=vmnet7");
  return vm;
}

VmPtr image_missing(Host& host, std::uint32_t domid) {
  auto vm = std::make_unique<Vm>(host, domid, "image1");
  vm->use_real_scripts = true;
  vm->create();
  if (!vm->attach("vbd", kDisk, "params=/srv/image1.img")) return vm;
  vm->attach("vif", 0);
  vm->boot();
  return vm;
}

VmPtr frontend_unresponsive(Host& host, std::uint32_t domid) {
  VmPtr vm = create_with_disk(host, domid, "silent1");
  vm->attach("vif", 0);
  vm->faults.missing_frontends = {"vif/0"};
  vm->boot();
  return vm;
}

VmPtr toolstack_killed(Host& host, std::uint32_t domid) {
  VmPtr vm = create_with_disk(host, domid, "dead1");
  vm->write_device_nodes("vif", 0);
  host.advance_clock(0.05);
  vm->run_drivers();
  vm->xl_process().kill();
  return vm;
}

/// An earlier VM with the same domid was destroyed without toolstack clean-up, so the dom0 driver
/// still holds the old device and ignores the new one.
VmPtr domid_reused(Host& host, std::uint32_t domid) {
  {
    VmPtr earlier = create_with_disk(host, domid, "earlier1");
    earlier->attach("vif", 0);
    earlier->boot();
    earlier->xl_process().kill();
    host.machine().destroy(domid);
    host.advance_clock(30);
  }
  auto vm = std::make_unique<Vm>(host, domid, "reused1");
  vm->faults.no_backend_driver = true;
  vm->create();
  vm->attach("vif", 0);
  return vm;
}

VmPtr permissions_wrong(Host& host, std::uint32_t domid) {
  VmPtr vm = create_with_disk(host, domid, "perms1");
  vm->attach("vif", 0);
  Process chmod = host.start("fix-perms");
  const std::string frontend = vm->device(1).frontend;
  for (const std::string& path : {frontend, frontend + "/state"}) {
    chmod.client().call(support::kSetPerms, support::zstrings({path, "n0"}));
  }
  vm->boot();
  return vm;
}

VmPtr guest_crashes(Host& host, std::uint32_t domid) {
  VmPtr vm = create_with_disk(host, domid, "crash1");
  vm->attach("vif", 0);
  host.advance_clock(2);
  step_frontend(vm->guest(), vm->device(0));
  vm->crash();
  vm->destroy();
  return vm;
}

// Successful starts.

VmPtr start_normally(Host& host, std::uint32_t domid, const std::string& name) {
  VmPtr vm = create_with_disk(host, domid, name, name == "web1");
  vm->attach("vif", 0);
  vm->boot();
  return vm;
}

VmPtr shuts_down(Host& host, std::uint32_t domid) {
  VmPtr vm = start_normally(host, domid, "stopped1");
  host.advance_clock(100);
  vm->shut_down();
  vm->destroy();
  return vm;
}

VmPtr crashes_later(Host& host, std::uint32_t domid) {
  VmPtr vm = start_normally(host, domid, "later1");
  host.advance_clock(36);
  vm->crash();
  vm->destroy();
  return vm;
}

VmPtr domid_reused_cleanly(Host& host, std::uint32_t domid) {
  VmPtr earlier = start_normally(host, domid, "before1");
  earlier->shut_down();
  earlier->destroy();
  return start_normally(host, domid, "again1");
}

VmPtr boots_slowly(Host& host, std::uint32_t domid) {
  VmPtr vm = create_with_disk(host, domid, "slow1");
  vm->attach("vif", 0);
  host.advance_clock(90);
  vm->boot();
  return vm;
}

}  // namespace

std::vector<StartCase> failing_starts() {
  return {{"hang1", "hotplug_timeout", "vif0", "vif-bridge", script_hangs},
          {"bridge1", "hotplug_error", "vif0", "vmnet7", bridge_missing},
          {"image1", "image_missing", "xvda", "/srv/image1.img", image_missing},
          {"silent1", "frontend_timeout", "vif0", "never responded", frontend_unresponsive},
          {"dead1", "toolstack_exited", "vif0", "xl[", toolstack_killed},
          {"reused1", "orphaned_nodes", "vif0", "earlier dom", domid_reused},
          {"perms1", "permission_denied", "vif0", "fix-perms[", permissions_wrong},
          {"crash1", "guest_crashed", "", "did not connect", guest_crashes}};
}

std::vector<StartCase> healthy_starts() {
  return {{"web1", "", "", "",
           [](Host& host, std::uint32_t domid) { return start_normally(host, domid, "web1"); }},
          {"web2", "", "", "",
           [](Host& host, std::uint32_t domid) { return start_normally(host, domid, "web2"); }},
          {"stopped1", "", "", "", shuts_down},
          {"later1", "guest_crashed", "", "after it had connected", crashes_later},
          {"again1", "", "", "", domid_reused_cleanly},
          {"slow1", "", "", "", boots_slowly}};
}

}  // namespace vxs::scenario
