#include "tests/integration/scenario/vm.hh"

#include <sstream>
#include <stdexcept>

#include "tests/integration/scenario/scripts.hh"
#include "tests/support/requests.hh"

namespace vxs::scenario {
namespace {

using support::kMkdir;
using support::kRm;
using support::kSetPerms;
using support::zstrings;

// The timeouts of libxl, in seconds.
constexpr double kInitTimeout = 10;
constexpr double kHotplugTimeout = 40;

void check_ok(const std::string& error, const std::string& context) {
  if (!error.empty()) throw std::runtime_error(context + ": " + error);
}

/// Node names and their values.
using Keys = std::vector<std::pair<std::string, std::string>>;

// Parses space-separated KEY=VALUE pairs.
Keys parse_keys(const std::string& text) {
  Keys keys;
  std::istringstream words(text);
  for (std::string word; words >> word;) {
    const std::size_t equals = word.find('=');
    keys.emplace_back(word.substr(0, equals), word.substr(equals + 1));
  }
  return keys;
}

void make_directory(support::FrameClient& xl, std::uint32_t tx, const std::string& path,
                    const std::string& owner, const std::string& reader) {
  xl.call(kRm, zstrings({path}), tx);
  check_ok(xl.call(kMkdir, zstrings({path}), tx).error(), "mkdir " + path);
  check_ok(xl.call(kSetPerms, zstrings({path, owner, reader}), tx).error(), "perms " + path);
}

void write_keys(support::FrameClient& xl, std::uint32_t tx, const std::string& path,
                const Keys& keys) {
  for (const auto& [key, value] : keys) {
    check_ok(support::write(xl, path + '/' + key, value, tx), "write " + path + '/' + key);
  }
}

}  // namespace

Vm::Vm(Host& host, std::uint32_t domid, std::string name)
    : host_(host),
      domid_(domid),
      domid_string_(std::to_string(domid)),
      name_(std::move(name)),
      xl_(host.start("xl")) {
  // Wait for any previous domain with this domid to disappear.
  host_.machine().wait_until_gone(domid_);
  host_.machine().create_domain(domid_);
  guest_ = std::make_unique<support::FakeGuest>(host_.machine().machine(), domid_);
}

void Vm::create() {
  create_domain_nodes();
  host_.advance_clock(0.3);  // xl loads the kernel.
  introduce();
}

void Vm::create_domain_nodes() {
  const std::uint32_t tx = support::begin(xl());
  make_directory(xl(), tx, domain_path(), "n0", "r" + domid_string_);
  make_directory(xl(), tx, "/libxl/" + domid_string_, "n0", "n0");
  write_keys(xl(), tx, domain_path(), {{"name", name_}, {"domid", domid_string_}, {"device", ""}});
  make_directory(xl(), tx, domain_path() + "/control/shutdown", "n" + domid_string_, "r0");
  make_directory(xl(), tx, domain_path() + "/data", "n" + domid_string_, "r0");
  write_keys(xl(), tx, domain_path(), {{"console/ring-ref", "1"}, {"console/port", "2"}});
  check_ok(support::end(xl(), tx), "domain creation transaction");
}

void Vm::introduce() {
  check_ok(xl().call(support::kIntroduce, guest_->introduce_payload()).error(), "introduce");
  host_.advance_clock(0.01);
}

Device& Vm::write_device_nodes(const std::string& kind, int id, const std::string& extra_keys) {
  const std::string device_id = std::to_string(id);
  Device device{kind, device_id, domain_path() + "/device/" + kind + '/' + device_id,
                "/local/domain/0/backend/" + kind + '/' + domid_string_ + '/' + device_id,
                kind == "vif" ? "vif-bridge" : "block"};
  const std::uint32_t tx = support::begin(xl());
  const std::string libxl_path = "/libxl/" + domid_string_ + "/device/" + kind + '/' + device_id;
  write_keys(xl(), tx, libxl_path, {{"frontend", device.frontend}, {"backend", device.backend}});
  make_directory(xl(), tx, device.frontend, "n" + domid_string_, "r0");
  write_keys(
      xl(), tx, device.frontend,
      {{"backend", device.backend}, {"backend-id", "0"}, {"state", "1"}, {"handle", device_id}});
  make_directory(xl(), tx, device.backend, "n0", "r" + domid_string_);
  write_keys(xl(), tx, device.backend,
             {{"frontend", device.frontend},
              {"frontend-id", domid_string_},
              {"online", "1"},
              {"state", "1"}});
  write_keys(xl(), tx, device.backend, {{"script", "/etc/xen/scripts/" + device.script}});
  // With "!" in the mode, the block script skips its check for other users of the disk.
  if (kind == "vbd")
    write_keys(xl(), tx, device.backend, {{"params", "/dev/loop0"}, {"mode", "w!"}});
  if (kind == "vif")
    write_keys(xl(), tx, device.backend, {{"bridge", "xenbr0"}, {"hotplug-status", ""}});
  write_keys(xl(), tx, device.backend, parse_keys(extra_keys));
  check_ok(support::end(xl(), tx), "device creation transaction");
  devices_.push_back(device);
  return devices_.back();
}

bool Vm::attach(const std::string& kind, int id, const std::string& extra_keys) {
  const Device device = write_device_nodes(kind, id, extra_keys);
  host_.advance_clock(0.07);
  run_drivers();
  if (support::read(xl(), device.backend + "/state") != "2") {
    host_.advance_clock(kInitTimeout);
    destroy();
    return false;
  }
  if (faults.script_hangs) host_.advance_clock(kHotplugTimeout);
  if (faults.script_hangs || !run_script(host_, device, use_real_scripts)) {
    host_.advance_clock(0.02);
    destroy();
    return false;
  }
  host_.advance_clock(0.1);
  return true;
}

void Vm::run_drivers() {
  for (bool progressed = true; progressed;) {
    progressed = false;
    for (const Device& device : devices_) {
      if (!faults.no_backend_driver) progressed |= step_backend(host_.kernel(), device);
      const bool has_driver = !faults.missing_frontends.contains(device.kind + '/' + device.id);
      if (running_ && has_driver) progressed |= step_frontend(*guest_, device);
      host_.advance_clock(0.01);
    }
  }
}

void Vm::boot() {
  running_ = true;
  host_.advance_clock(2);
  run_drivers();
}

void Vm::crash() {
  running_ = false;
  host_.machine().shutdown(domid_, support::kCrash);
  host_.advance_clock(0.5);
}

void Vm::shut_down() {
  check_ok(support::write(xl(), domain_path() + "/control/shutdown", "poweroff"),
           "control/shutdown");
  host_.advance_clock(1);
  for (const char* const state : {"5", "6"}) {
    for (const Device& device : devices_)
      support::write(*guest_, device.frontend + "/state", state);
    run_drivers();
  }
  running_ = false;
  host_.machine().shutdown(domid_, support::kPoweroff);
  host_.advance_clock(0.2);
}

void Vm::detach(const Device& device) {
  const std::uint32_t tx = support::begin(xl());
  support::write(xl(), device.backend + "/online", "0", tx);
  support::write(xl(), device.backend + "/state", "5", tx);
  check_ok(support::end(xl(), tx), "device removal transaction");
  host_.advance_clock(0.1);
  remove(device.frontend);
  remove(device.backend);
  std::erase_if(devices_, [&](const Device& other) { return other.frontend == device.frontend; });
}

void Vm::destroy() {
  running_ = false;
  while (!devices_.empty()) detach(Device(devices_.back()));
  host_.machine().destroy(domid_);
  remove(domain_path());
  remove("/libxl/" + domid_string_);
  host_.advance_clock(0.1);
}

void Vm::remove(const std::string& path) {
  // Like libxl, also remove parent directories that become empty.
  for (std::string current = path; current.size() > 1; current.resize(current.rfind('/'))) {
    if (!xl().call(support::kDirectory, zstrings({current})).payload.empty() && current != path)
      return;
    xl().call(kRm, zstrings({current}));
  }
}

}  // namespace vxs::scenario
