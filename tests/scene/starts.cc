#include "tests/scene/starts.hh"
#include "tests/support/requests.hh"

namespace vxs::scene {
namespace {

using Played = std::unique_ptr<Vm>;
using support::write;

constexpr int kDisk = 51712;

/// Creates and introduces a VM, and attaches its disk.
Played with_disk(Host& host, std::uint32_t domid, const std::string& name,
                 bool has_own_scripts = false) {
  auto vm = std::make_unique<Vm>(host, domid, name);
  vm->has_own_scripts = has_own_scripts;
  vm->create();
  vm->attach("vbd", kDisk);
  return vm;
}

Played script_hangs(Host& host, std::uint32_t domid) {
  Played vm = with_disk(host, domid, "hang1");
  vm->faults.script_hangs = true;
  vm->attach("vif", 0);
  return vm;
}

Played bridge_missing(Host& host, std::uint32_t domid) {
  Played vm = with_disk(host, domid, "bridge1", true);
  vm->attach("vif", 0, "bridge=vmnet7");
  return vm;
}

Played image_missing(Host& host, std::uint32_t domid) {
  auto vm = std::make_unique<Vm>(host, domid, "image1");
  vm->has_own_scripts = true;
  vm->create();
  if (!vm->attach("vbd", kDisk, "params=/srv/image1.img")) return vm;
  vm->attach("vif", 0);
  vm->boot();
  return vm;
}

Played guest_silent(Host& host, std::uint32_t domid) {
  Played vm = with_disk(host, domid, "silent1");
  vm->attach("vif", 0);
  vm->faults.guest_ignores = {"vif/0"};
  vm->boot();
  return vm;
}

Played toolstack_dies(Host& host, std::uint32_t domid) {
  Played vm = with_disk(host, domid, "dead1");
  vm->add_nodes("vif", 0);
  host.pass(0.05);
  vm->run();
  vm->xl_process().die();
  return vm;
}

/// An earlier VM with the same domid was destroyed without toolstack clean-up, so the dom0 driver
/// still holds the old device and ignores the new one.
Played domid_reused(Host& host, std::uint32_t domid) {
  {
    Played earlier = with_disk(host, domid, "earlier1");
    earlier->attach("vif", 0);
    earlier->boot();
    earlier->xl_process().die();
    host.machine().destroy(domid);
    host.pass(30);
  }
  auto vm = std::make_unique<Vm>(host, domid, "reused1");
  vm->faults.no_back_end_driver = true;
  vm->create();
  vm->attach("vif", 0);
  return vm;
}

Played module_absent(Host& host, std::uint32_t domid) {
  Played vm = with_disk(host, domid, "module1");
  vm->faults.no_back_end_driver = true;
  vm->attach("vif", 0);
  return vm;
}

/// A boot loader closed the vif, but the kernel driver starts only from the Initialising state.
Played front_end_stuck(Host& host, std::uint32_t domid) {
  Played vm = with_disk(host, domid, "stuck1");
  vm->attach("vif", 0);
  for (const char* const state : {"5", "6"}) {
    host.pass(0.2);
    write(vm->guest(), vm->device(1).front + "/state", state);
  }
  vm->faults.guest_ignores = {"vif/0"};
  vm->boot();
  return vm;
}

Played permissions_wrong(Host& host, std::uint32_t domid) {
  Played vm = with_disk(host, domid, "perms1");
  vm->attach("vif", 0);
  Process chmod = host.start("fix-perms");
  const std::string front = vm->device(1).front;
  for (const std::string& path : {front, front + "/state"}) {
    chmod.client().call(support::kSetPerms, support::zstrings({path, "n0"}));
  }
  vm->boot();
  return vm;
}

Played guest_crashes(Host& host, std::uint32_t domid) {
  Played vm = with_disk(host, domid, "crash1");
  vm->attach("vif", 0);
  host.pass(2);
  play_front_end(vm->guest(), vm->device(0));
  vm->crash();
  vm->destroy();
  return vm;
}

// Successful starts.

Played plain(Host& host, std::uint32_t domid, const std::string& name) {
  Played vm = with_disk(host, domid, name, name == "web1");
  vm->attach("vif", 0);
  vm->boot();
  return vm;
}

Played shuts_down(Host& host, std::uint32_t domid) {
  Played vm = plain(host, domid, "stopped1");
  host.pass(100);
  vm->shut_down();
  vm->destroy();
  return vm;
}

Played crashes_later(Host& host, std::uint32_t domid) {
  Played vm = plain(host, domid, "later1");
  host.pass(36);
  vm->crash();
  vm->destroy();
  return vm;
}

Played hvm(Host& host, std::uint32_t domid) {
  Played vm = with_disk(host, domid, "hvm1");
  write(vm->xl(), "/libxl/" + std::to_string(domid) + "/type", "hvm");
  vm->attach("vbd", 51728, "type=qdisk device-type=cdrom");
  vm->attach("vkbd", 0);
  vm->attach("vif", 0);
  vm->faults.guest_ignores = {"vbd/51728", "vkbd/0"};
  vm->boot();
  return vm;
}

Played disk_of_qemu(Host& host, std::uint32_t domid) {
  auto vm = std::make_unique<Vm>(host, domid, "qemu1");
  vm->create();
  vm->attach("vbd", kDisk, "type=qdisk params=raw:/srv/qemu1.img");
  vm->boot();
  return vm;
}

/// The Windows driver first closes the device, in case a boot loader left it open, and then
/// connects.
Played closes_first(Host& host, std::uint32_t domid) {
  Played vm = with_disk(host, domid, "win1");
  vm->attach("vif", 0);
  for (const char* const state : {"5", "6", "1"}) {
    host.pass(0.1);
    write(vm->guest(), vm->device(1).front + "/state", state);
    vm->run();
  }
  vm->boot();
  return vm;
}

Played unplugged(Host& host, std::uint32_t domid) {
  Played vm = plain(host, domid, "unplugged1");
  host.pass(60);
  vm->detach(Device(vm->device(1)));
  return vm;
}

Played domid_again(Host& host, std::uint32_t domid) {
  Played earlier = plain(host, domid, "before1");
  earlier->shut_down();
  earlier->destroy();
  return plain(host, domid, "again1");
}

Played boots_slowly(Host& host, std::uint32_t domid) {
  Played vm = with_disk(host, domid, "slow1");
  vm->attach("vif", 0);
  host.pass(90);
  vm->boot();
  return vm;
}

}  // namespace

std::vector<Start> failing_starts() {
  return {{"hang1", "hotplug_timeout", "vif0", "vif-bridge", script_hangs},
          {"bridge1", "hotplug_error", "vif0", "vmnet7", bridge_missing},
          {"image1", "image_missing", "xvda", "/srv/image1.img", image_missing},
          {"silent1", "frontend_timeout", "vif0", "never responded", guest_silent},
          {"dead1", "toolstack_exited", "vif0", "xl[", toolstack_dies},
          {"reused1", "orphaned_nodes", "vif0", "earlier dom", domid_reused},
          {"module1", "backend_missing", "vif0", "xen-netback", module_absent},
          {"stuck1", "frontend_stuck", "vif0", "Closed", front_end_stuck},
          {"perms1", "permission_denied", "vif0", "fix-perms[", permissions_wrong},
          {"crash1", "guest_crashed", "xvda", "crash", guest_crashes}};
}

std::vector<Start> healthy_starts() {
  return {{"web1", "", "", "",
           [](Host& host, std::uint32_t domid) { return plain(host, domid, "web1"); }},
          {"web2", "", "", "",
           [](Host& host, std::uint32_t domid) { return plain(host, domid, "web2"); }},
          {"stopped1", "", "", "", shuts_down},
          {"later1", "", "", "", crashes_later},
          {"hvm1", "", "", "", hvm},
          {"qemu1", "", "", "", disk_of_qemu},
          {"win1", "", "", "", closes_first},
          {"unplugged1", "", "", "", unplugged},
          {"again1", "", "", "", domid_again},
          {"slow1", "", "", "", boots_slowly}};
}

}  // namespace vxs::scene
