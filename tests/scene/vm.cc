#include "tests/scene/vm.hh"

#include <sstream>
#include <stdexcept>

#include "tests/scene/scripts.hh"
#include "tests/support/requests.hh"

namespace vxs::scene {
namespace {

using support::kMkdir;
using support::kRm;
using support::kSetPerms;
using support::zstrings;

// The timeouts of libxl, in seconds.
constexpr double kInitTimeout = 10;
constexpr double kHotplugTimeout = 40;

void expect(const std::string& error, const std::string& what) {
  if (!error.empty()) throw std::runtime_error(what + ": " + error);
}

/// Node names and their values.
using Keys = std::vector<std::pair<std::string, std::string>>;

// Parses space-separated KEY=VALUE pairs.
Keys keys_of(const std::string& text) {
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
  expect(xl.call(kMkdir, zstrings({path}), tx).error(), "mkdir " + path);
  expect(xl.call(kSetPerms, zstrings({path, owner, reader}), tx).error(), "perms " + path);
}

void write_keys(support::FrameClient& xl, std::uint32_t tx, const std::string& path,
                const Keys& keys) {
  for (const auto& [key, value] : keys) {
    expect(support::write(xl, path + '/' + key, value, tx), "write " + path + '/' + key);
  }
}

}  // namespace

Vm::Vm(Host& host, std::uint32_t domid, std::string name)
    : host_(host),
      domid_(domid),
      number_(std::to_string(domid)),
      name_(std::move(name)),
      xl_(host.start("xl")) {
  host_.machine().gone(domid_);  // Wait for any previous domain with this domid to disappear.
  host_.machine().create_domain(domid_);
  guest_ = std::make_unique<support::FakeGuest>(host_.machine().machine(), domid_);
}

void Vm::create() {
  make_home();
  host_.pass(0.3);  // xl loads the kernel.
  introduce();
}

void Vm::make_home() {
  const std::uint32_t tx = support::begin(xl());
  make_directory(xl(), tx, home(), "n0", "r" + number_);
  make_directory(xl(), tx, "/libxl/" + number_, "n0", "n0");
  write_keys(xl(), tx, home(), {{"name", name_}, {"domid", number_}, {"device", ""}});
  make_directory(xl(), tx, home() + "/control/shutdown", "n" + number_, "r0");
  make_directory(xl(), tx, home() + "/data", "n" + number_, "r0");
  write_keys(xl(), tx, home(), {{"console/ring-ref", "1"}, {"console/port", "2"}});
  expect(support::end(xl(), tx), "domain creation transaction");
}

void Vm::introduce() {
  expect(xl().call(support::kIntroduce, guest_->introduction()).error(), "introduce");
  host_.pass(0.01);
}

Device& Vm::add_nodes(const std::string& kind, int id, const std::string& extra) {
  const std::string number = std::to_string(id);
  const bool is_of_qemu = extra.find("type=qdisk") != std::string::npos;
  Device device{
      kind,
      number,
      home() + "/device/" + kind + '/' + number,
      "/local/domain/0/backend/" + (is_of_qemu ? "qdisk" : kind) + '/' + number_ + '/' + number,
      kind == "vif" ? "vif-bridge" : "block",
      is_of_qemu};
  if (kind != "vif" && (kind != "vbd" || is_of_qemu)) device.script.clear();
  const std::uint32_t tx = support::begin(xl());
  const std::string toolstacks = "/libxl/" + number_ + "/device/" + kind + '/' + number;
  write_keys(xl(), tx, toolstacks, {{"frontend", device.front}, {"backend", device.back}});
  make_directory(xl(), tx, device.front, "n" + number_, "r0");
  write_keys(xl(), tx, device.front,
             {{"backend", device.back}, {"backend-id", "0"}, {"state", "1"}, {"handle", number}});
  make_directory(xl(), tx, device.back, "n0", "r" + number_);
  write_keys(
      xl(), tx, device.back,
      {{"frontend", device.front}, {"frontend-id", number_}, {"online", "1"}, {"state", "1"}});
  if (!device.script.empty()) {
    write_keys(xl(), tx, device.back, {{"script", "/etc/xen/scripts/" + device.script}});
  }
  // With "!" in the mode, the block script skips its check for other users of the disk.
  if (kind == "vbd") write_keys(xl(), tx, device.back, {{"params", "/dev/loop0"}, {"mode", "w!"}});
  if (kind == "vif")
    write_keys(xl(), tx, device.back, {{"bridge", "xenbr0"}, {"hotplug-status", ""}});
  write_keys(xl(), tx, device.back, keys_of(extra));
  expect(support::end(xl(), tx), "device creation transaction");
  devices_.push_back(device);
  return devices_.back();
}

bool Vm::attach(const std::string& kind, int id, const std::string& extra) {
  const Device device = add_nodes(kind, id, extra);
  host_.pass(0.07);
  run();
  if (support::read(xl(), device.back + "/state") != "2") {
    host_.pass(kInitTimeout);
    destroy();
    return false;
  }
  if (device.script.empty()) return true;
  if (faults.script_hangs) host_.pass(kHotplugTimeout);
  if (faults.script_hangs || !run_script(host_, device, has_own_scripts)) {
    host_.pass(0.02);
    destroy();
    return false;
  }
  host_.pass(0.1);
  return true;
}

void Vm::run() {
  for (bool goes_on = true; goes_on;) {
    goes_on = false;
    for (const Device& device : devices_) {
      if (!faults.no_back_end_driver) goes_on |= play_back_end(host_.kernel(), device);
      const bool has_driver = !faults.guest_ignores.contains(device.kind + '/' + device.id);
      if (runs_ && has_driver) goes_on |= play_front_end(*guest_, device);
      host_.pass(0.01);
    }
  }
}

void Vm::boot() {
  runs_ = true;
  host_.pass(2);
  run();
}

void Vm::crash() {
  runs_ = false;
  host_.machine().shutdown(domid_, support::kCrash);
  host_.pass(0.5);
}

void Vm::shut_down() {
  expect(support::write(xl(), home() + "/control/shutdown", "poweroff"), "control/shutdown");
  host_.pass(1);
  for (const char* const state : {"5", "6"}) {
    for (const Device& device : devices_) support::write(*guest_, device.front + "/state", state);
    run();
  }
  runs_ = false;
  host_.machine().shutdown(domid_, support::kPoweroff);
  host_.pass(0.2);
}

void Vm::detach(const Device& device) {
  const std::uint32_t tx = support::begin(xl());
  support::write(xl(), device.back + "/online", "0", tx);
  support::write(xl(), device.back + "/state", "5", tx);
  expect(support::end(xl(), tx), "device removal transaction");
  host_.pass(0.1);
  remove(device.front);
  remove(device.back);
  std::erase_if(devices_, [&](const Device& each) { return each.front == device.front; });
}

void Vm::destroy() {
  runs_ = false;
  while (!devices_.empty()) detach(Device(devices_.back()));
  host_.machine().destroy(domid_);
  remove(home());
  remove("/libxl/" + number_);
  host_.pass(0.1);
}

void Vm::remove(const std::string& path) {
  // Like libxl, also remove parent directories that become empty.
  for (std::string each = path; each.size() > 1; each.resize(each.rfind('/'))) {
    if (!xl().call(support::kDirectory, zstrings({each})).payload.empty() && each != path) return;
    xl().call(kRm, zstrings({each}));
  }
}

}  // namespace vxs::scene
