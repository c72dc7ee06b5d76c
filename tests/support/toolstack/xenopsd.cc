// The comments name the functions of xenopsd that each step models. Domain, Device, Device_common,
// Hotplug, Cancel_utils and Service are files in ocaml/xenopsd/xc. VM, VBD and VIF are modules in
// xenops_server_xen.ml. Names such as VM_start are operations in lib/xenops_server.ml.
#include "tests/support/toolstack/xenopsd.hh"

#include <fmt/format.h>

#include <algorithm>
#include <set>
#include <stdexcept>

#include "store/base/text.hh"

namespace vxs::xenopsd {
namespace {

using support::zstrings;

constexpr const char* kDiskId = "768";
constexpr const char* kMac = "02:16:3e:00:00:01";
constexpr const char* kMemoryKib = "1048576";

// tmp_uuid_of in xenops_server.ml: `side` is '0' for the source and '1' for the destination.
Vm with_temporary_uuid(const Vm& vm, char side) {
  return {.uuid = vm.uuid.substr(0, 24) + std::string(11, '0') + side, .name = vm.name};
}

std::string replaced(std::string text, const std::string& from, const std::string& to) {
  for (std::size_t at = text.find(from); at != std::string::npos;
       at = text.find(from, at + to.size())) {
    text.replace(at, from.size(), to);
  }
  return text;
}

// Appends the nodes at and below `path`, parents first (get_tree in Domain.move_xstree).
void read_tree(Client& xs, const std::string& path, Client::Nodes& nodes) {
  const std::vector<std::string> names = xs.directory(path);
  nodes.emplace_back(path, xs.read(path).value());
  for (const std::string& name : names) read_tree(xs, path + '/' + name, nodes);
}

// xenstore_iter in Domain.make.
void set_tree_permissions(Client& xs, const std::string& path, const std::string& permissions) {
  xs.set_permissions(path, permissions);
  for (const std::string& name : xs.directory(path))
    set_tree_permissions(xs, path + '/' + name, permissions);
}

}  // namespace

// The paths are defined in Device_common, and task() in Cancel_utils.cancel_path_of.
struct Xenopsd::Device {
  std::uint32_t domid;
  std::string kind, id;

  static Device of_backend(std::uint32_t domid, const std::string& path) {
    const auto parts = split(path, '/');
    return {domid, std::string(parts[5]), std::string(parts[7])};
  }
  [[nodiscard]] std::string name() const { return kind + '/' + id; }
  [[nodiscard]] std::string in_domain(std::string_view directory) const {
    return fmt::format("/local/domain/{}/{}/{}", domid, directory, name());
  }
  [[nodiscard]] std::string frontend() const { return in_domain("device"); }
  [[nodiscard]] std::string frontend_copy() const {
    return fmt::format("/xenops/domain/{}/device/{}", domid, name());
  }
  [[nodiscard]] std::string backend() const {
    return fmt::format("/local/domain/0/backend/{}/{}/{}", kind, domid, id);
  }
  [[nodiscard]] std::string hotplug(const std::string& private_path) const {
    return fmt::format("{}/hotplug/{}/{}", private_path, domid, name());
  }
  [[nodiscard]] std::string task() const {
    return fmt::format("/xenops/tasks/{}/{}", domid, name());
  }
};

Xenopsd::Xenopsd(support::FakeMachine& machine, support::FrameClient& socket,
                 support::FrameClient& scripts, support::FrameClient& kernel)
    : recorder_(machine),
      xs_(recorder_, "xenopsd", socket),
      qemu_wrapper_(recorder_, "scripts", scripts),
      backends_(recorder_, kernel, scripts),
      watcher_(xs_, machine.machine()) {
  // xen-init-dom0 runs before xenopsd.
  xs_.write_below("/local/domain/0", {{"domid", "0"}, {"name", "Domain-0"}});
  settle();
}

// --- operations --------------------------------------------------------------

void Xenopsd::start(const Vm& vm) {
  create(vm);
  build(vm);
  // The devices are plugged in parallel. The disk comes later, because it waits for its storage.
  const Device vif = add_vif(vm);
  plug_vbd(vm);
  wait_for_plug(vif);
  start_device_model(vm);
  complete_start(vm);
  backends_.finish_scripts();
  unpause(vm);
}

void Xenopsd::reboot(const Vm& vm) {
  request_shutdown(vm, "reboot");
  tear_down(vm);
  start(vm);
}

void Xenopsd::shut_down(const Vm& vm) {
  request_shutdown(vm, "poweroff");
  destroy(vm);
}

void Xenopsd::destroy(const Vm& vm) {
  tear_down(vm);
  // VBD.set_active and VIF.set_active.
  for (const char* const device : {"vbd/xvda", "vif/0"})
    xs_.rm(fmt::format("/vm/{}/devices/{}", vm.uuid, device));
  remove(vm);
}

void Xenopsd::guest_shuts_down(const Vm& vm, support::ShutdownReason reason) {
  const std::uint32_t domid = domid_of(vm.uuid);
  guests_.at(domid).shut_down(reason);
  settle();
  if (!watcher_.saw_shutdown(domid)) throw std::runtime_error("xenopsd missed a guest's shutdown");
  tear_down(vm);
  if (reason == support::kReboot) start(vm);
}

void Xenopsd::suspend(const Vm& vm) {
  save(vm);
  tear_down(vm);
  remove(vm);
}

// In Xenstore, Domain.restore does the same as Domain.build, and VM_restore_devices as VM_start.
void Xenopsd::resume(const Vm& vm) { start(vm); }

void Xenopsd::migrate(const Vm& vm, Xenopsd& destination,
                      const std::function<void(Stage)>& at_stage) {
  const auto reach = [&](Stage stage) {
    settle();
    destination.settle();
    if (at_stage) at_stage(stage);
  };
  read_state(vm);
  const Vm incoming = destination.prepare_to_receive(vm);
  reach(Stage::kPrepared);

  save(vm);
  destination.build(incoming);  // VM_restore
  reach(Stage::kTransferred);

  const Vm outgoing = with_temporary_uuid(vm, '0');  // VM.rename with Pre_migration
  set_handle(vm.uuid, outgoing.uuid);
  xs_.write(fmt::format("/vm/{}/origin-uuid", outgoing.uuid), vm.uuid);
  move_trees(vm.uuid, outgoing.uuid);
  reach(Stage::kHandedOver);

  destination.set_handle(incoming.uuid, vm.uuid);  // VM.rename with Post_migration
  destination.xs_.rm(fmt::format("/vm/{}/final-uuid", incoming.uuid));
  destination.move_trees(incoming.uuid, vm.uuid);
  destination.plug_vbd(vm);  // VM_restore_devices
  destination.start_device_model(vm);
  destination.unpause(vm);
  destination.complete_start(vm);
  reach(Stage::kRunning);

  tear_down(outgoing);
  remove(outgoing);
}

// The exception handler around VM_restore in VM_receive_memory. It unplugs no devices first.
void Xenopsd::fail_to_receive(const Vm& vm) {
  const Vm incoming = prepare_to_receive(vm);
  destroy_domain(incoming);
  remove(incoming);
}

// --- waiting -----------------------------------------------------------------

void Xenopsd::settle() {
  for (bool is_busy = true; is_busy;) {
    is_busy = watcher_.run();
    is_busy = backends_.run() || is_busy;
    for (auto& [domid, guest] : guests_) is_busy = guest.run() || is_busy;
  }
}

// value_to_appear, value_to_become and key_to_disappear in ezxenstore's watch.ml.
bool Xenopsd::holds(const Condition& condition) {
  const auto value = xs_.read(condition.path);
  return condition.value ? value == condition.value : value.has_value() == condition.exists;
}

// Xs_client_unix.wait with Watch.any_of: it watches the nodes that it had to read, and reads them
// again after each event.
void Xenopsd::wait(const std::vector<Condition>& conditions) {
  const std::string token = fmt::format("{}{}", kWaitTokenPrefix, ++waits_);
  const auto is_over = [&] {
    return std::ranges::any_of(conditions, [&](const Condition& each) { return holds(each); });
  };
  if (is_over()) return;
  std::set<std::string> paths;
  for (const Condition& condition : conditions) paths.insert(condition.path);
  for (const std::string& path : paths) xs_.watch(path, token);
  xs_.take_events_with(token);  // The initial events, which would hide a missing one below.
  while (!is_over()) {
    settle();
    if (xs_.take_events_with(token).empty())
      throw std::runtime_error("xenopsd would time out waiting for " + conditions.front().path);
  }
  for (const std::string& path : paths) xs_.unwatch(path, token);
}

// Cancel_utils.cancellable_watch.
void Xenopsd::wait_cancellably(const std::string& task, const std::vector<Condition>& good,
                               const std::vector<Condition>& bad) {
  xs_.write(task + "/cancel", "");
  std::vector<Condition> all = good;
  all.insert(all.end(), bad.begin(), bad.end());
  all.push_back({.path = task + "/cancel", .exists = false});
  all.push_back({.path = task + "/shutdown", .value = ""});
  wait(all);
  if (std::ranges::none_of(good, [&](const Condition& each) { return holds(each); }))
    throw std::runtime_error("xenopsd would stop waiting for " + good.front().path);
  xs_.rm(task + "/cancel");
}

// --- paths that xenopsd looks up ---------------------------------------------

std::string Xenopsd::domain_path(std::uint32_t domid) {
  const std::string reply = xs_.request(support::kGetDomainPath, zstrings({std::to_string(domid)}));
  return reply.substr(0, reply.find('\0'));
}

// Device_common.get_private_path.
std::string Xenopsd::private_path(std::uint32_t domid) {
  return replaced(xs_.read(fmt::format("/local/domain/{}/vm", domid)).value(), "/vm/", "/xapi/");
}

// Hotplug.path_written_by_hotplug_scripts.
std::string Xenopsd::hotplug_node(const Device& device) {
  return device.kind == "vif" ? device.hotplug(private_path(device.domid)) + "/hotplug"
                              : device.backend() + "/hotplug-status";
}

// --- starting a domain -------------------------------------------------------

// VM.create_exn and Domain.make.
void Xenopsd::create(const Vm& vm, const std::string& final_uuid) {
  const std::uint32_t domid = next_domid++;
  recorder_.create_domain(domid, vm.uuid);
  domids_[vm.uuid] = domid;
  const std::string home = domain_path(domid), vm_path = "/vm/" + vm.uuid;
  const std::string xenops = fmt::format("/xenops/domain/{}", domid),
                    libxl = fmt::format("/libxl/{}", domid);
  const std::string read_only = fmt::format("n0 r{}", domid), writable = fmt::format("n{}", domid);
  xs_.transaction([&] {
    for (const std::string& path : {home, xenops, libxl}) xs_.rm(path);
    xs_.mkdir(home, read_only);
    for (const std::string& path : {xenops, libxl}) xs_.mkdir(path, "n0");
    if (xs_.read(vm_path)) {
      set_tree_permissions(xs_, vm_path, read_only);
    } else {
      xs_.mkdir(vm_path, read_only);
      xs_.write_below(vm_path, {{"uuid", vm.uuid}, {"name", vm.name}});
      if (!final_uuid.empty()) xs_.write(vm_path + "/final-uuid", final_uuid);
    }
    const std::string reference = fmt::format("{}/domains/{}", vm_path, domid);
    xs_.write(reference, home);
    xs_.write(reference + "/create-time", fmt::format("{}000000000", domid));
    xs_.write_below(home, {{"vm", vm_path}, {"name", vm.name}});
    for (const char* const name : {"/cpu", "/memory"}) xs_.mkdir(home + name, read_only);
    const auto device_directories = {"/device", "/device/vbd", "/device/9pfs", "/device/vif"};
    for (const char* const name : device_directories) xs_.mkdir(home + name, writable);
    for (const char* const name :
         {"/feature", "/error", "/drivers", "/control", "/attr", "/xenserver/attr", "/data",
          "/messages", "/vm-data", "/hvmloader", "/rrd"}) {
      xs_.mkdir(home + name, writable);
    }
    for (const char* const name : device_directories) xs_.mkdir(xenops + name, "n0");
  });
  xs_.write_below(home, {{"platform/acpi", "1"},
                         {"platform/vcpu/number", "1"},
                         {"platform/vcpu/current", "1"},
                         {"bios-strings/bios-vendor", "Xen"},
                         {"hvmloader/pci/xen-platform-pci-bar-uc", "0"},
                         {"action-request", "poweroff"},
                         {"control/platform-feature-multiprocessor-suspend", "1"},
                         {"control/platform-feature-xs_reset_watches", "1"},
                         {"control/has-vendor-device", "0"},
                         {"unique-domain-id", fmt::format("5eed0000-0000-4000-8000-{:012}", domid)},
                         {"memory/initial-target", kMemoryKib},
                         {"cpu/0/availability", "online"},
                         {"domain-type", "hvm"}});
  settle();
}

// Domain.build_post, which ends Domain.build and Domain.restore.
void Xenopsd::build(const Vm& vm) {
  const std::uint32_t domid = domid_of(vm.uuid);
  const std::string home = domain_path(domid), gfn = std::to_string(fakexen::kStoreGfn);
  const std::string port =
      std::to_string(recorder_.machine().machine().domain(domid).value().store_port);
  xs_.read(home + "/platform/timer_mode");  // Domain.build_pre
  xs_.transaction([&] {
    xs_.write_below(home, {{"memory/static-max", kMemoryKib},
                           {"memory/target", kMemoryKib},
                           {"domid", std::to_string(domid)},
                           {"store/port", port},
                           {"store/ring-ref", gfn},
                           {"serial/0/limit", "65536"},
                           {"console/port", "2"},
                           {"console/ring-ref", "1044479"},
                           {"console/limit", "65536"}});
  });
  const std::string vm_path = xs_.read(home + "/vm").value();
  xs_.transaction([&] { xs_.write(vm_path + "/rtc/timeoffset", "0"); });
  xs_.write(fmt::format("/libxl/{}/type", domid), "HVM");
  xs_.request(support::kIntroduce, zstrings({std::to_string(domid), gfn, port}));
  // Domain.set_memory_dynamic_range.
  xs_.write_below(home + "/memory", {{"dynamic-min", kMemoryKib}, {"dynamic-max", kMemoryKib}});
  settle();
}

// VBD.set_active, VBD.attach, VBD.activate and Device.Vbd.add.
void Xenopsd::plug_vbd(const Vm& vm) {
  const Device device{domid_of(vm.uuid), "vbd", kDiskId};
  const std::string domid = std::to_string(device.domid), vdi = R"(["VDI","sr/root"])";
  xs_.write(fmt::format("/vm/{}/devices/vbd/xvda", vm.uuid), "1");
  xs_.write(fmt::format("/xapi/{}/private/vdis/xvda", vm.uuid), R"({"attach_info":{}})");
  add_device(
      device,
      {{"frontend-id", domid},
       {"online", "1"},
       {"removable", "0"},
       {"state", "1"},
       {"dev", "xvda"},
       {"type", "phy"},
       {"mode", "w"},
       {"params", "/dev/sm/backend/sr/" + vm.uuid}},
      {{"backend-id", "0"}, {"state", "1"}, {"virtual-device", kDiskId}, {"device-type", "disk"}},
      {{"dp-id", "vbd/" + domid + "/xvda"}, {"vdi-id", vdi}, {"vbd-id", "xvda"}}, {});
  wait_for_plug(device);
  xs_.write(device.backend() + "/vdi", vdi);
}

// VIF.set_active, VIF.plug_exn and Device.Vif.add.
Xenopsd::Device Xenopsd::add_vif(const Vm& vm) {
  Device device{domid_of(vm.uuid), "vif", "0"};
  xs_.write(fmt::format("/vm/{}/devices/vif/0", vm.uuid), "1");
  add_device(device,
             {{"frontend-id", std::to_string(device.domid)},
              {"online", "1"},
              {"state", "1"},
              {"script", "/usr/libexec/xenopsd/vif"},
              {"mac", kMac},
              {"handle", "0"}},
             {{"backend-id", "0"},
              {"state", "1"},
              {"handle", "0"},
              {"mac", kMac},
              {"disconnect", "0"},
              {"mtu", "1500"}},
             {{"vif-id", "0"},
              {"locking-mode", "unlocked"},
              {"setup-vif-rules", "/usr/libexec/xenopsd/setup-vif-rules"},
              {"xenopsd-backend", "classic"},
              {"mac", kMac},
              {"trunks", ""},
              {"MTU", "1500"},
              {"bridge", "xenbr0"},
              {"bridge-MAC", "fe:ff:ff:ff:ff:ff"}},
             {{"static-ip-setting/mac", kMac},
              {"static-ip-setting/error-code", "0"},
              {"static-ip-setting/error-msg", ""},
              {"static-ip-setting/enabled", "0"},
              {"static-ip-setting/enabled6", "0"}});
  return device;
}

// Device.Generic.add_device.
void Xenopsd::add_device(const Device& device, const Client::Nodes& backend,
                         const Client::Nodes& frontend, const Client::Nodes& private_nodes,
                         const Client::Nodes& xenserver) {
  const std::string base = private_path(device.domid), data = base + "/private/" + device.name();
  xs_.transaction([&] {
    if (xs_.read(device.frontend_copy()))
      throw std::runtime_error(device.frontend() + " is already connected");
    for (const std::string& path : {device.frontend(), device.frontend_copy(), device.backend()})
      xs_.rm(path);
    xs_.mkdir(device.frontend(), fmt::format("n{} r0", device.domid));
    xs_.mkdir(device.frontend_copy(), "n0");
    xs_.mkdir(device.backend(), fmt::format("n0 r{}", device.domid));
    xs_.mkdir(device.hotplug(base), "n0");
    xs_.write(device.frontend() + "/backend", device.backend());
    xs_.write_below(device.frontend(), frontend);
    xs_.write(device.frontend_copy() + "/backend", device.backend());
    xs_.write(device.backend() + "/frontend", device.frontend());
    xs_.write_below(device.backend(), backend);
    xs_.mkdir(data, "n0");
    xs_.write_below(data, {{"backend-kind", device.kind}, {"backend-id", "0"}});
    xs_.write_below(data, private_nodes);
    xs_.mkdir(device.in_domain("xenserver/device"), fmt::format("n{}", device.domid));
    xs_.write_below(device.in_domain("xenserver/device"), xenserver);
  });
}

// Hotplug.wait_for_plug.
void Xenopsd::wait_for_plug(const Device& device) {
  const std::string error_path = device.backend() + "/hotplug-error";
  wait_cancellably(device.task(), {{.path = hotplug_node(device)}, {.path = error_path}});
  if (const auto error = xs_.read(error_path)) throw std::runtime_error(*error);
}

// VM_create_device_model (scripts/qemu-wrapper).
void Xenopsd::start_device_model(const Vm& vm) {
  const std::uint32_t domid = domid_of(vm.uuid);
  const std::string home = domain_path(domid), pid = std::to_string(4000 + domid);
  qemu_wrapper_.read(home + "/vm-data/mmio-hole-size");
  qemu_wrapper_.write_below(
      home, {{"hvmloader/allow-memory-relocate", "0"}, {"platform/device-model", "qemu_xen"}});
  qemu_wrapper_.write(fmt::format("/libxl/{}/dm-version", domid), "qemu_xen");
  qemu_wrapper_.write_below(home, {{"qemu-pid", pid}, {"image/device-model-pid", pid}});
}

// VM_set_domain_action_request. Until now, a restart of xenopsd would destroy the domain.
void Xenopsd::complete_start(const Vm& vm) {
  xs_.rm(domain_path(domid_of(vm.uuid)) + "/action-request");
  settle();
}

// VM_unpause.
void Xenopsd::unpause(const Vm& vm) {
  const std::uint32_t domid = domid_of(vm.uuid);
  settle();
  guests_.try_emplace(domid, recorder_, domid);
  settle();
  read_state(vm);
}

// VM.get_state, which collects the guest agent's nodes.
void Xenopsd::read_state(const Vm& vm) {
  const std::string home = fmt::format("/local/domain/{}/", domid_of(vm.uuid));
  for (const char* const node : {"memory/uncooperative", "memory/target"}) xs_.read(home + node);
  xs_.read(fmt::format("/vm/{}/rtc/timeoffset", vm.uuid));
  Client::Nodes nodes;
  for (const char* const name : {"control", "xenserver/attr", "attr", "drivers", "data", "vm-data"})
    read_tree(xs_, home + name, nodes);
}

// --- stopping a domain -------------------------------------------------------

// VM.request_shutdown (Domain.shutdown and Domain.shutdown_wait_for_ack) and VM.wait_shutdown.
void Xenopsd::request_shutdown(const Vm& vm, const std::string& reason) {
  const std::uint32_t domid = domid_of(vm.uuid);
  const std::string home = domain_path(domid), node = home + "/control/shutdown";
  xs_.read(home + "/domain-type");
  xs_.transaction([&] {
    (void)xs_.read(home).value();
    xs_.rm(node);
    xs_.write(node, reason);
  });
  wait_cancellably(fmt::format("/xenops/tasks/{}", domid), {{.path = node, .value = ""}},
                   {{.path = node, .exists = false}});
  settle();
  if (!watcher_.saw_shutdown(domid))
    throw std::runtime_error("xenopsd would time out waiting for @releaseDomain");
}

// VM.save: suspends the guest, stops QEMU (Device.Dm.after_suspend_image) and flushes the disk.
void Xenopsd::save(const Vm& vm) {
  const Device disk{domid_of(vm.uuid), "vbd", kDiskId};
  xs_.read(domain_path(disk.domid) + "/control/balloon-active");  // VM.wait_ballooning
  request_shutdown(vm, "suspend");
  stop_device_model(disk.domid);
  list_frontends(xs_, disk.domid);
  request_hard_shutdown(disk);
  wait_cancellably(disk.task(), {{.path = hotplug_node(disk), .exists = false}});
  for (const char* const key : {"vdi-id", "dp-id"})
    (void)xs_.read(fmt::format("{}/private/{}/{}", private_path(disk.domid), disk.name(), key))
        .value();
}

// Device.Generic.hard_shutdown_request.
void Xenopsd::request_hard_shutdown(const Device& device) {
  // Device.Vbd.shutdown_mode_of_device: upstream blkback does not have this feature.
  if (device.kind == "vbd") xs_.read("/local/domain/0/control/feature-shutdown-request");
  xs_.write(device.backend() + "/online", "0");
  xs_.rm(device.frontend());
  xs_.rm(device.frontend_copy());
}

// Device.Generic.hard_shutdown and Device.Generic.rm_device_state.
void Xenopsd::hard_shutdown(const Device& device) {
  request_hard_shutdown(device);
  wait_cancellably(device.task(), {{.path = hotplug_node(device), .exists = false}});
  for (const std::string& path :
       {device.frontend_copy(), device.frontend(), device.backend(),
        fmt::format("/local/domain/0/error/backend/{}/{}", device.kind, device.domid),
        device.in_domain("error/device")}) {
    xs_.rm(path);
  }
}

// Hotplug.release.
void Xenopsd::release(const Device& device) {
  wait_cancellably(device.task(), {{.path = hotplug_node(device), .exists = false}});
  const std::string base = private_path(device.domid);
  xs_.transaction([&] {
    xs_.rm(device.hotplug(base));
    xs_.rm(base + "/private/" + device.name());
    xs_.rm(device.in_domain("xenserver/device"));
  });
}

// Service.Qemu.stop.
void Xenopsd::stop_device_model(std::uint32_t domid) {
  const std::string pid_node = fmt::format("/local/domain/{}/qemu-pid", domid);
  if (!xs_.read(pid_node)) return;
  xs_.rm(pid_node);
  xs_.rm(fmt::format("/local/domain/0/device-model/{}", domid));
}

// VM_shutdown without a timeout: VM_pause, VM_destroy_device_model, VBD.unplug, VIF.unplug and
// VM_destroy. After VM.save, the disk is no longer listed.
void Xenopsd::tear_down(const Vm& vm) {
  const std::uint32_t domid = domid_of(vm.uuid);
  guests_.erase(domid);
  stop_device_model(domid);
  if (xs_.directory(fmt::format("/vm/{}/domains", vm.uuid)) != std::vector{std::to_string(domid)})
    throw std::runtime_error("domid_of_uuid would not find the domain of " + vm.uuid);
  for (const std::string& backend : list_frontends(xs_, domid)) {
    const Device device = Device::of_backend(domid, backend);
    // device_by_id.
    (void)xs_
        .read(fmt::format("{}/private/{}/{}-id", private_path(domid), device.name(), device.kind))
        .value();
    hard_shutdown(device);
    if (device.kind == "vbd") xs_.rm(backend);  // Device.Vbd.release
    release(device);
  }
  settle();
  destroy_domain(vm);
}

// Domain.destroy. It sends no RELEASE.
void Xenopsd::destroy_domain(const Vm& vm) {
  const std::uint32_t domid = domid_of(vm.uuid);
  const std::string home = domain_path(domid);
  recorder_.set_handle(domid, fmt::format("deadbeef-dead-beef-dead-beef0000{:04x}", domid));
  domids_.erase(vm.uuid);
  const std::set<std::string> backends = list_frontends(xs_, domid);
  recorder_.destroy(domid);
  // The backends run only when xenopsd waits for them. Their order of requests would otherwise
  // depend on whether the daemon has just removed the frontends.
  watcher_.run();
  stop_device_model(domid);
  for (const std::string& backend : backends) hard_shutdown(Device::of_backend(domid, backend));
  for (const std::string& backend : backends) release(Device::of_backend(domid, backend));
  xs_.rm(fmt::format("{}/domains/{}", xs_.read(home + "/vm").value(), domid));
  for (const std::string& path :
       {home, fmt::format("/xenops/domain/{}", domid), fmt::format("/libxl/{}", domid)}) {
    xs_.rm(path);
  }
  for (const char* const base : {"/local/domain/0/backend", "/local/domain/0/xenserver/backend"}) {
    for (const std::string& kind : xs_.directory(base))
      xs_.rm(fmt::format("{}/{}/{}", base, kind, domid));
  }
  xs_.rm("/xapi/" + vm.uuid);
  xs_.rm(fmt::format("/xenops/tasks/{}", domid));  // Cancel_utils.cleanup_for_domain
  settle();
}

// VM.remove.
void Xenopsd::remove(const Vm& vm) {
  xs_.rm("/vm/" + vm.uuid);
  settle();
}

// --- migration ---------------------------------------------------------------

// VM_create and VM_restore_vifs in VM_receive_memory.
Vm Xenopsd::prepare_to_receive(const Vm& vm) {
  const Vm incoming = with_temporary_uuid(vm, '1');
  create(incoming, vm.uuid);
  wait_for_plug(add_vif(incoming));
  backends_.finish_scripts();
  settle();
  return incoming;
}

void Xenopsd::set_handle(const std::string& old_uuid, const std::string& new_uuid) {
  const std::uint32_t domid = domid_of(old_uuid);
  recorder_.set_handle(domid, new_uuid);
  domids_.erase(old_uuid);
  domids_[new_uuid] = domid;
}

// Domain.move_xstree replaces the UUID in all names and values of three trees, with one transaction
// for each. It does not copy permissions, so the guest loses its read access to /vm/UUID.
void Xenopsd::move_trees(const std::string& old_uuid, const std::string& new_uuid) {
  for (const std::string& root : {fmt::format("/local/domain/{}", domid_of(new_uuid)),
                                  "/xapi/" + old_uuid, "/vm/" + old_uuid}) {
    xs_.transaction([&] {
      if (!xs_.read(root)) return;
      Client::Nodes nodes;
      read_tree(xs_, root, nodes);
      if (root.ends_with(old_uuid)) xs_.rm(root);
      for (const auto& [path, value] : nodes) {
        const std::string new_path = replaced(path, old_uuid, new_uuid);
        const std::string new_value = replaced(value, old_uuid, new_uuid);
        if (new_path != path || new_value != value) xs_.write(new_path, new_value);
      }
    });
  }
  watcher_.refresh_later();
}

}  // namespace vxs::xenopsd
