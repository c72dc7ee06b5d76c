#include "replication/app/vm_report.hh"

#include <spdlog/spdlog.h>

#include <algorithm>
#include <cstdlib>
#include <fstream>
#include <utility>

#include "replication/app/program.hh"

namespace vxs::replication {
namespace {

std::string running_boot() {
  std::ifstream file("/proc/sys/kernel/random/boot_id");
  std::string boot;
  std::getline(file, boot);
  return boot;
}

/// Adds the `name` node if it is missing. It is needed to recognise migrating VMs (see
/// fleet_vms.hh).
std::vector<std::string> with_name(std::vector<std::string> nodes) {
  if (std::ranges::find(nodes, "name") == nodes.end()) nodes.emplace_back("name");
  return nodes;
}

}  // namespace

VmReport::VmReport(Etcd& etcd, const std::string& store, std::vector<std::string> nodes)
    : etcd_(etcd), host_(with_name(std::move(nodes))), list_(store, running_boot()) {
  list_.update(daemon_);
}

void VmReport::step(Writer& writer) {
  if (auto domains = host_.take()) newest_ = std::move(domains);
  look_at_daemon();
  if (!writer.is_serving() || writer.has_more()) return;
  if (!is_adopted_ && !adopt()) return;
  if (newest_) list_.update(*std::exchange(newest_, std::nullopt), clock_text());
  writer.add(list_.next());
}

bool VmReport::adopt() {
  const auto page = etcd_.read({.from = list_.prefix(), .to = end_of_prefix(list_.prefix())});
  if (!page) return false;  // the next step() retries
  list_.adopt(page->keys);
  return is_adopted_ = true;
}

void VmReport::look_at_daemon() {
  const XenstoreNote daemon = host_.daemon();
  if (daemon == daemon_) return;
  if (daemon.silent_since.empty() && !daemon_.silent_since.empty()) {
    spdlog::info("Xenstore is reachable again; resuming VM list updates");
  } else if (!daemon.silent_since.empty()) {
    spdlog::warn("cannot update the VM list: no reply from the Xenstore daemon at {} since {}",
                 std::getenv("XENSTORED_PATH"), daemon.silent_since);
  }
  list_.update(daemon);
  daemon_ = daemon;
}

}  // namespace vxs::replication
