#include "tests/support/toolstack/watcher.hh"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <utility>

#include "store/base/text.hh"

namespace vxs::xenopsd {
namespace {

// Actions.watch_token.
std::string domain_token(std::uint32_t domid) { return fmt::format("xenopsd-xc:domain-{}", domid); }

std::string uuid_of(const fakexen::Domain& domain) {
  std::string text = fmt::format("{:02x}", fmt::join(domain.handle, ""));
  for (const std::size_t at : {8U, 13U, 18U, 23U}) text.insert(at, "-");
  return text;
}

}  // namespace

std::set<std::string> list_frontends(Client& xs, std::uint32_t domid) {
  const std::string base = fmt::format("/xenops/domain/{}/device", domid);
  std::set<std::string> backends;
  for (const std::string& kind : xs.directory(base)) {
    for (const std::string& id : xs.directory(base + '/' + kind))
      backends.insert(xs.read(fmt::format("{}/{}/{}/backend", base, kind, id)).value());
  }
  return backends;
}

// register_for_watches. The tokens are empty.
Watcher::Watcher(Client& xs, fakexen::Machine& machine) : xs_(xs), machine_(machine) {
  xs_.watch("@introduceDomain", "");
  xs_.watch("@releaseDomain", "");
}

// process_one_watch and Actions.watch_fired. The model handles the queued events together, so that
// its requests do not depend on their order or number.
bool Watcher::run() {
  const std::vector<support::Event> events = xs_.take_events_with(kWaitTokenPrefix, false);
  if (events.empty()) return false;
  std::set<std::uint32_t> with_device_events;
  std::set<std::string> to_read;
  for (const support::Event& event : events) {
    const auto parts = split(event.path, '/');
    if (event.path.starts_with('@')) {
      needs_refresh_ = true;
    } else if (parts.size() > 4 && parts[1] == "local" && parts[4] == "device") {
      with_device_events.insert(static_cast<std::uint32_t>(std::stoul(std::string(parts[3]))));
    } else if (parts.back() == "state" || parts.back() == "timeoffset" ||
               parts.back() == "qemu-pid-signal") {
      to_read.insert(event.path);
    }
  }
  if (std::exchange(needs_refresh_, false)) compare_domains();
  for (const std::uint32_t domid : with_device_events) {
    if (watched_.contains(domid)) set_devices(domid, list_frontends(xs_, domid));
  }
  for (const std::string& path : to_read) xs_.read(path);
  return true;
}

// look_for_different_domains.
void Watcher::compare_domains() {
  std::map<std::uint32_t, fakexen::Domain> running;
  shut_down_.clear();
  for (auto domain = machine_.next_domain(1); domain;
       domain = machine_.next_domain(domain->domid + 1)) {
    if (domain->shutdown) {
      shut_down_.insert(domain->domid);
    } else {
      running.emplace(domain->domid, *domain);
    }
  }
  for (auto it = watched_.begin(); it != watched_.end();) {
    const std::uint32_t domid = (it++)->first;
    if (!running.contains(domid)) remove_domain(domid);
  }
  for (const auto& [domid, domain] : running) {
    if (!watched_.contains(domid)) add_domain(domain);
  }
}

// add_watches_for_domain and Actions.interesting_paths_for_domain. After a migration, the watch on
// the time offset keeps the temporary UUID, because a new handle does not count as a difference.
void Watcher::add_domain(const fakexen::Domain& domain) {
  std::vector<std::string>& paths = watched_[domain.domid].paths;
  for (const char* const node :
       {"attr", "data/ts", "data/service", "data/pvs_target", "memory/target",
        "memory/uncooperative", "console/vnc-port", "console/tc-port", "qemu-pid-signal", "control",
        "device", "rrd", "vm-data", "feature", "xenserver/attr"}) {
    paths.push_back(fmt::format("/local/domain/{}/{}", domain.domid, node));
  }
  paths.push_back("/vm/" + uuid_of(domain) + "/rtc/timeoffset");
  for (const std::string& path : paths) xs_.watch(path, domain_token(domain.domid));
}

// remove_watches_for_domain and Actions.domain_disappeared.
void Watcher::remove_domain(std::uint32_t domid) {
  set_devices(domid, {});
  // Cancel_utils.on_shutdown wakes the operations that wait for this domain.
  const std::string domain_path = fmt::format("/local/domain/{}", domid);
  xs_.transaction([&] {
    if (!xs_.read(domain_path)) return;
    if (xs_.read(domain_path + "/control/shutdown").value_or("").empty()) {
      xs_.write(fmt::format("/xenops/tasks/{}/shutdown", domid), "");
    } else {
      xs_.rm(domain_path + "/control/shutdown");
    }
  });
  for (const std::string& path : watched_.at(domid).paths) xs_.unwatch(path, domain_token(domid));
  watched_.erase(domid);
}

// look_for_different_devices and Actions.watches_of_device.
void Watcher::set_devices(std::uint32_t domid, const std::set<std::string>& backends) {
  const std::set<std::string> before = std::exchange(watched_.at(domid).backends, backends);
  const auto apply = [&](const auto& from, const auto& except, auto operation) {
    for (const std::string& backend : from) {
      if (except.contains(backend)) continue;
      for (const char* const key :
           {"kthread-pid", "tapdisk-pid", "shutdown-done", "hotplug-status", "params", "state"}) {
        (xs_.*operation)(backend + '/' + key, domain_token(domid));
      }
    }
  };
  apply(backends, before, &Client::watch);
  apply(before, backends, &Client::unwatch);
}

}  // namespace vxs::xenopsd
