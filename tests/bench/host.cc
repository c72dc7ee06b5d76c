#include "tests/bench/host.hh"

#include <fmt/format.h>

#include <array>
#include <cstring>
#include <string>
#include <vector>

#include "tests/bench/error.hh"

namespace vxs::bench {

namespace {

constexpr std::uint32_t kLastDomid = fakexen::kFirstReservedDomid - 1;

// Collects requests for the nodes below a directory.
class Batch {
 public:
  using Values = std::initializer_list<std::pair<const char*, std::string>>;

  Batch& write(const std::string& directory, Values values) {
    for (const auto& [name, value] : values) add(write_request(directory + "/" + name, value));
    return *this;
  }
  Batch& read(const std::string& directory, std::initializer_list<const char*> names) {
    for (const char* name : names) add(read_request(directory + "/" + name));
    return *this;
  }
  Batch& remove(const std::string& path) { return add(request(support::kRm, {path})); }
  Batch& set_perms(const std::string& path, const std::vector<std::string>& perms) {
    Frame message = request(support::kSetPerms, {path});
    for (const std::string& entry : perms) message.payload.append(entry).push_back('\0');
    return add(std::move(message));
  }
  Batch& make_directory(const std::string& path, const std::vector<std::string>& perms) {
    return add(request(support::kMkdir, {path})).set_perms(path, perms);
  }

  void send(Client& client) const {
    for (const Frame& message : messages_) client.call(message);
  }
  void commit(Client& client, bool pipelined = false) const {
    client.transact(messages_, pipelined);
  }

 private:
  Batch& add(Frame message) {
    messages_.push_back(std::move(message));
    return *this;
  }

  std::vector<Frame> messages_;
};

// The paths and permissions of one VM.
struct Vm {
  struct Device {
    std::string frontend, backend, libxl;
  };

  explicit Vm(std::uint32_t domid) : id(std::to_string(domid)) {
    uuid = fmt::format("c0ffee00-0000-4000-8000-{:012}", domid);
    vm = "/vm/" + uuid;
  }

  [[nodiscard]] std::string backends(const std::string& kind) const {
    return "/local/domain/0/backend/" + kind + "/" + id;
  }
  [[nodiscard]] Device device(const std::string& kind, const std::string& number) const {
    const std::string suffix = "/device/" + kind + "/" + number;
    return {home + suffix, backends(kind) + "/" + number, libxl + suffix};
  }

  std::string id, uuid, vm;
  std::string name = "guest" + id, home = "/local/domain/" + id, libxl = "/libxl/" + id;
  std::vector<std::string> readable{"n0", "r" + id}, writable{"n" + id};
  std::array<Device, 2> devices{device("vif", "0"), device("vbd", "51712")};
};

// Sends libxl's five transactions.
void create_nodes(Client& libxl, const Vm& vm, bool pipelined) {
  Batch domain;
  domain.remove(vm.home).make_directory(vm.home, vm.readable);
  domain.remove(vm.vm).make_directory(vm.vm, vm.readable).make_directory(vm.libxl, {"n0"});
  domain.write(vm.home, {{"vm", vm.vm}, {"name", vm.name}});
  for (const char* name : {"cpu", "memory", "device", "control", "hvmloader"}) {
    domain.make_directory(vm.home + "/" + name, vm.readable);
  }
  for (const char* name : {"control/shutdown", "control/feature-poweroff", "control/feature-reboot",
                           "control/feature-suspend", "device/suspend/event-channel", "data",
                           "drivers", "feature", "attr"}) {
    domain.make_directory(vm.home + "/" + name, vm.writable);
  }
  domain.write(vm.vm, {{"name", vm.name}, {"uuid", vm.uuid}}).write(vm.libxl, {{"type", "pvh"}});
  domain.commit(libxl, pipelined);

  Batch()
      .write(vm.home + "/memory",
             {{"static-max", "1048576"}, {"target", "1048577"}, {"videoram", "0"}})
      .write(vm.home, {{"domid", vm.id}, {"store/port", "1"}, {"store/ring-ref", "1044476"}})
      .write(vm.home + "/cpu", {{"0/availability", "online"}, {"1/availability", "online"}})
      .write(vm.vm,
             {{"image/ostype", "linux"}, {"start_time", fresh_value()}, {"rtc/timeoffset", "0"}})
      .commit(libxl, pipelined);

  const std::string console = vm.home + "/console", console_backend = vm.backends("console") + "/0";
  Batch()
      .write(console, {{"backend", console_backend}, {"backend-id", "0"}, {"limit", "1048576"}})
      .write(console, {{"type", "xenconsoled"}, {"output", "pty"}, {"tty", ""}})
      .write(console, {{"port", "2"}, {"ring-ref", "1044479"}})
      .set_perms(console, vm.readable)
      .make_directory(console_backend, vm.readable)
      .write(console_backend, {{"frontend", console}, {"frontend-id", vm.id}, {"online", "1"}})
      .write(console_backend, {{"state", "1"}, {"protocol", "vt100"}})
      .commit(libxl, pipelined);

  const std::string mac = "00:16:3e:" + vm.id;
  for (const auto& [frontend, backend, record] : vm.devices) {
    Batch()
        .make_directory(frontend, {"n" + vm.id, "r0"})
        .write(frontend, {{"backend", backend}, {"backend-id", "0"}, {"state", "1"}})
        .write(frontend, {{"handle", "0"}, {"mac", mac}, {"mtu", "1500"}})
        .make_directory(backend, vm.readable)
        .write(backend, {{"frontend", frontend}, {"frontend-id", vm.id}, {"online", "1"}})
        .write(backend, {{"state", "1"}, {"script", "/etc/xen/scripts/vif-bridge"}, {"mac", mac}})
        .write(backend, {{"bridge", "xenbr0"}, {"handle", "0"}, {"type", "vif"}})
        .write(backend, {{"params", "/dev/vg0/" + vm.name}})
        .write(record, {{"frontend", frontend}, {"backend", backend}})
        .commit(libxl, pipelined);
  }
}

void add_guest_watches(Client& guest, const Vm& vm) {
  constexpr const char* kToken = "ffff888003c51e40";  // Linux uses the address of the watch.
  for (const char* path : {"control/shutdown", "memory/target"}) guest.watch(path, kToken);
  for (const Vm::Device& device : vm.devices) guest.watch(device.backend + "/state", kToken);
}

// A hotplug script connects once for each request.
void run_hotplug_scripts(const std::string& socket_path, const Vm& vm) {
  for (const Vm::Device& device : vm.devices) {
    for (int i = 0; i < 4; ++i) Client(socket_path).call(read_request(device.backend + "/type"));
    Client(socket_path).call(write_request(device.backend + "/hotplug-status", fresh_value()));
  }
}

void probe_backend(Client& kernel, const Vm::Device& device) {
  kernel.watch(device.frontend + "/state", "frontend");
  Batch()
      .read(device.backend, {"frontend", "frontend-id", "online", "state", "handle"})
      .send(kernel);
  Batch()
      .write(device.backend, {{"feature-sg", "1"}, {"feature-gso", "1"}})
      .write(device.backend, {{"feature-rx-copy", "1"}, {"max-queues", "1"}})
      .commit(kernel);
  kernel.call(write_request(device.backend + "/state", "2"));
}

void connect_device(Client& kernel, Client& guest, const Vm::Device& device) {
  Batch()
      .read(device.frontend, {"backend", "backend-id", "state", "mac"})
      .read(device.backend, {"state", "feature-sg", "feature-gso", "max-queues"})
      .send(guest);
  Batch()
      .write(device.frontend, {{"ring-ref", fresh_value()}, {"event-channel", fresh_value()}})
      .write(device.frontend, {{"protocol", "x86_64-abi"}})
      .commit(guest);
  guest.call(write_request(device.frontend + "/state", "4"));
  Batch()
      .read(device.frontend, {"state", "ring-ref", "event-channel"})
      .write(device.backend, {{"state", "4"}})
      .send(kernel);
}

std::vector<std::string> large_vm_directories(const Vm& vm) {
  std::vector<std::string> directories;
  for (const char* name :
       {"platform", "data", "attr/vif/0", "device/vif/0", "device/vbd/768", "device/vbd/832",
        "control", "memory", "bios-strings", "xenserver/device/vif/0"}) {
    directories.push_back(vm.home + "/" + name);
  }
  const std::string xapi = "/xapi/" + vm.uuid + "/private";
  directories.insert(directories.end(),
                     {vm.backends("vif") + "/0", vm.backends("vbd3") + "/768",
                      vm.backends("vbd3") + "/832", xapi + "/vif/0", xapi + "/vbd3/768", vm.vm});
  return directories;
}

}  // namespace

Host::Host(const ServerOptions& options)
    : server_(options),
      machine_(server_.machine_directory()),
      toolstack_(server_.socket_path()),
      kernel_(machine_, 0) {
  for (const char* path : {"/local/domain/0/backend", "/vm", "/libxl"}) {
    toolstack_.call(request(support::kMkdir, {path}));
  }
}

std::uint32_t Host::create_domain() {
  do {
    last_domid_ = last_domid_ % kLastDomid + 1;
  } while (guests_.contains(last_domid_));
  fakexen::Uuid handle{};
  ++domains_created_;
  std::memcpy(handle.data(), &domains_created_, sizeof domains_created_);
  if (const auto created = machine_.create_domain(last_domid_, handle); !created) {
    throw BenchError(
        fmt::format("cannot create dom{}: {}", last_domid_, std::strerror(created.error())));
  }
  return last_domid_;
}

Client& Host::introduce(std::uint32_t domid) {
  Client guest(machine_, domid);  // Maps the page first, so that it is not charged to the daemon.
  toolstack_.call(
      request(support::kIntroduce, {std::to_string(domid), std::to_string(fakexen::kStoreGfn),
                                    std::to_string(machine_.domain(domid).value().store_port)}));
  return guests_.emplace(domid, std::move(guest)).first->second;
}

void Host::populate(unsigned count) {
  // Create all nodes first, because each ring and each watch slows the stock daemons down.
  std::vector<std::uint32_t> domids;
  while (guests_.size() + domids.size() < count) {
    domids.push_back(create_domain());
    create_nodes(toolstack_, Vm(domids.back()), true);
  }
  for (const std::uint32_t domid : domids) add_guest_watches(introduce(domid), Vm(domid));
}

void Host::add_large_vms(unsigned count) {
  constexpr std::size_t kValuesPerDirectory = 23, kWatchesPerDirectory = 4, kWatchesPerVm = 60;
  for (unsigned added = 0; added < count; ++added) {
    const std::uint32_t domid = create_domain();
    std::vector<Frame> watches;
    unsigned index = 0;
    for (const std::string& directory : large_vm_directories(Vm(domid))) {
      std::vector<Frame> writes;
      for (std::size_t key = 0; key < kValuesPerDirectory; ++key) {
        const std::string path = fmt::format("{}/key-name-{}", directory, key);
        // A third of the values are long, like paths and UUIDs. The others are flags.
        writes.push_back(write_request(path, key % 3 == 0 ? path.substr(path.size() - 30) : "1"));
        if (key >= kWatchesPerDirectory || watches.size() == kWatchesPerVm) continue;
        watches.push_back(
            request(support::kWatch, {path, fmt::format("xenopsd-xc:domain-{}", domid)}));
      }
      // xenopsd writes three of four directories in a transaction.
      index++ % 4 == 0 ? toolstack_.call_all(writes) : toolstack_.transact(writes, true);
    }
    toolstack_.call_all(watches);
    introduce(domid);
  }
}

std::uint32_t Host::start_vm() {
  const std::uint32_t domid = create_domain();
  const Vm vm(domid);
  Client libxl(server_.socket_path());
  kernel_.watch("backend", "backends");
  create_nodes(libxl, vm, false);
  Client& guest = introduce(domid);
  for (const Vm::Device& device : vm.devices) probe_backend(kernel_, device);
  for (int pass = 0; pass < 2; ++pass) run_hotplug_scripts(server_.socket_path(), vm);
  add_guest_watches(guest, vm);
  guest.call(request(support::kDirectory, {"device"}));
  for (const Vm::Device& device : vm.devices) connect_device(kernel_, guest, device);
  Batch().write("control", {{"feature-poweroff", "1"}, {"feature-reboot", "1"}}).send(guest);
  // Remove the kernel's watches, so that their events cannot accumulate between operations.
  for (const Vm::Device& device : vm.devices) {
    kernel_.call(request(support::kUnwatch, {device.frontend + "/state", "frontend"}));
  }
  kernel_.call(request(support::kUnwatch, {"backend", "backends"}));
  return domid;
}

void Host::stop_vm(std::uint32_t domid) {
  const Vm vm(domid);
  Client libxl(server_.socket_path());
  const auto wait_for_release = [&](const fakexen::Result<void>& changed) {
    if (!changed) throw BenchError(fmt::format("cannot stop dom{}: no such domain", domid));
    if (server_.options().kind != ServerKind::kEcho) libxl.wait_for_event(libxl.events());
  };
  kernel_.watch("backend", "backends");
  libxl.watch("@releaseDomain", "release");
  libxl.call(write_request(vm.home + "/control/shutdown", "poweroff"));
  Batch shutdown;
  shutdown.read("control", {"shutdown"}).write("control", {{"shutdown", ""}});
  for (const Vm::Device& device : vm.devices) shutdown.write(device.frontend, {{"state", "6"}});
  shutdown.send(guests_.at(domid));
  wait_for_release(machine_.shutdown(domid, 0));

  for (const Vm::Device& device : vm.devices) {
    libxl.call(write_request(device.backend + "/online", "0"));
    kernel_.call(write_request(device.backend + "/state", "6"));
  }
  run_hotplug_scripts(server_.socket_path(), vm);
  Batch removal;
  removal.remove(vm.home).remove(vm.vm).remove(vm.libxl);
  for (const char* kind : {"vif", "vbd", "console"}) removal.remove(vm.backends(kind));
  removal.commit(libxl);
  guests_.erase(domid);
  wait_for_release(machine_.destroy(std::array{domid}));
  kernel_.call(request(support::kUnwatch, {"backend", "backends"}));
}

}  // namespace vxs::bench
