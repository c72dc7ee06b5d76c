#include "replication/vms/vm_publisher.hh"

#include <fnmatch.h>

#include <algorithm>
#include <cstdlib>
#include <utility>

#include "daemon/logging/spdlog.hh"
#include "daemon/process/host_info.hh"
#include "replication/pool/os.hh"

namespace vxs::replication {
namespace {

/// Exempts the VMs that match a pattern from the comparison of names and disks.
void allow_duplicates(const std::vector<std::string>& patterns, Domains& domains) {
  for (auto& [domid, domain] : domains) {
    const std::string& name = domain.name;
    if (name.empty()) continue;
    const auto matches = [&name](const std::string& pattern) {
      return fnmatch(pattern.c_str(), name.c_str(), 0) == 0;
    };
    if (std::ranges::none_of(patterns, matches)) continue;
    domain.has_unique_name = false;
    domain.may_share_disks = true;
  }
}

}  // namespace

VmPublisher::VmPublisher(Etcd& etcd, const std::string& store,
                         std::vector<std::string> allowed_duplicates)
    : etcd_(etcd),
      allowed_duplicates_(std::move(allowed_duplicates)),
      list_(store, daemon::boot_id()) {
  list_.update(daemon_status_);
}

void VmPublisher::step(Agent& agent) {
  if (auto domains = monitor_.take_update()) {
    allow_duplicates(allowed_duplicates_, *domains);
    pending_domains_ = std::move(domains);
  }
  update_daemon_status();
  if (!agent.is_active() || agent.has_queued_changes()) return;
  if (!is_loaded_ && !load_from_etcd()) return;
  if (pending_domains_ && list_.accepts_domains(now()))
    list_.update(*std::exchange(pending_domains_, std::nullopt), current_timestamp());
  agent.queue_changes(list_.next(now()));
}

bool VmPublisher::load_from_etcd() {
  const auto page = etcd_.read(prefix_request(list_.prefix()));
  if (!page) return false;  // the next step() retries
  list_.load(page->keys);
  return is_loaded_ = true;
}

void VmPublisher::update_daemon_status() {
  const XenstoreStatus daemon = monitor_.daemon_status();
  if (daemon == daemon_status_) return;
  if (daemon.unreachable_since.empty() && !daemon_status_.unreachable_since.empty()) {
    spdlog::info("Xenstore is reachable again; resuming VM list updates");
  } else if (!daemon.unreachable_since.empty()) {
    spdlog::warn("cannot update the VM list: no reply from the Xenstore daemon at {} since {}",
                 std::getenv("XENSTORED_PATH"), daemon.unreachable_since);
  }
  list_.update(daemon);
  daemon_status_ = daemon;
}

}  // namespace vxs::replication
