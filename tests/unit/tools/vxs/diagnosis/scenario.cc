#include "tests/unit/tools/vxs/diagnosis/scenario.hh"

#include <utility>

namespace vxs::diagnosis {
namespace {

using protocol::Access;

const std::string kFrontendPrefix = "/local/domain/5/device/";
const std::string kBackendPrefix = "/local/domain/0/backend/";

}  // namespace

Scenario::Scenario(DomId domid) {
  instance.domid = domid;
  instance.incarnation = 7;
  instance.has_domain_events = true;
  by(kXl);
}

Scenario& Scenario::after(double seconds) {
  time_us_ += static_cast<std::int64_t>(seconds * 1e6);
  ++seq_;
  return *this;
}

Scenario& Scenario::by(std::string_view name, DomId domid) {
  actor_ = {domid, std::string(name)};
  ++seq_;
  return *this;
}

void Scenario::make_parents(const std::string& path) {
  const std::string parent = path.substr(0, path.rfind('/'));
  if (!parent.empty() && !tree_.contains(parent)) write(parent, "");
}

Scenario& Scenario::write(const std::string& path, std::string_view value) {
  make_parents(path);
  const auto existing = tree_.find(path);
  NodeChange change{now(), path, std::string(value), existing == tree_.end(), {}};
  if (existing != tree_.end()) {
    change.permissions = existing->second.permissions;
  } else if (const auto parent = tree_.find(path.substr(0, path.rfind('/')));
             parent != tree_.end()) {
    change.permissions = parent->second.permissions;
  }
  tree_[path] = change;
  instance.changes.push_back(std::move(change));
  return *this;
}

Scenario& Scenario::remove(const std::string& path) {
  std::erase_if(tree_, [&](const auto& node) {
    const bool in_subtree = node.first == path || node.first.starts_with(path + '/');
    if (in_subtree) instance.changes.push_back({now(), node.first, std::nullopt, false, {}});
    return in_subtree;
  });
  return *this;
}

Scenario& Scenario::set_permissions(const std::string& path,
                                    std::vector<protocol::PermEntry> permissions) {
  NodeChange& node = tree_.at(path);
  node.permissions = std::move(permissions);
  NodeChange change = node;
  change.stamp = now();
  // Toolstacks set the permissions in the same transaction that creates the node.
  change.is_new = node.is_new && node.stamp.seq == seq_;
  instance.changes.push_back(std::move(change));
  return *this;
}

Scenario& Scenario::create() {
  by(kXl).write("/local/domain/5", "").write("/local/domain/5/name", "web1");
  after(0.2).write("/local/domain/5/console/ring-ref", "1");
  return after(0.1).introduce();
}

Scenario& Scenario::introduce() {
  instance.introduced_at = now();
  return after(0.01);
}

Scenario& Scenario::add_device(const std::string& kind, int id, const std::string& backend_type) {
  by(kXl);
  const std::string front = kFrontendPrefix + kind + '/' + std::to_string(id);
  const std::string back = kBackendPrefix + backend_type + "/5/" + std::to_string(id);
  const std::vector<protocol::PermEntry> frontend_perms{{5, Access::kNone, 7},
                                                        {0, Access::kRead, 0}};
  const std::vector<protocol::PermEntry> backend_perms{{0, Access::kNone, 0},
                                                       {5, Access::kRead, 7}};
  write(front, "").set_permissions(front, frontend_perms);
  write(front + "/backend", back).write(front + "/state", "1");
  write(back, "").set_permissions(back, backend_perms);
  return write(back + "/frontend", front).write(back + "/online", "1").write(back + "/state", "1");
}

Scenario& Scenario::add_vif(int id) {
  add_device("vif", id, "vif");
  const std::string back = kBackendPrefix + "vif/5/" + std::to_string(id);
  return write(back + "/script", "/etc/xen/scripts/vif-bridge").write(back + "/hotplug-status", "");
}

Scenario& Scenario::add_vbd(int id) {
  add_device("vbd", id, "vbd");
  const std::string back = kBackendPrefix + "vbd/5/" + std::to_string(id);
  return write(back + "/script", "/etc/xen/scripts/block").write(back + "/params", "/srv/web1.img");
}

Scenario& Scenario::remove_device(const std::string& frontend, const std::string& backend) {
  by(kXl)
      .write(kBackendPrefix + backend + "/online", "0")
      .write(kBackendPrefix + backend + "/state", "5");
  by("dom0 kernel").after(0.01).write(kBackendPrefix + backend + "/state", "6");
  return by(kXl).after(0.01).remove(kFrontendPrefix + frontend).remove(kBackendPrefix + backend);
}

Scenario& Scenario::destroy() {
  by(kXl);
  for (const char* const kind : {"vif/5", "vbd/5", "qdisk/5"}) remove(kBackendPrefix + kind);
  remove("/local/domain/5");
  return after(0.01).release();
}

Scenario& Scenario::backend_state(std::string_view state, const std::string& device) {
  return by("dom0 kernel").after(0.03).write(kBackendPrefix + device + "/state", state);
}

Scenario& Scenario::frontend_state(std::string_view state, const std::string& device) {
  return by("dom5", 5).after(0.05).write(kFrontendPrefix + device + "/state", state);
}

Scenario& Scenario::hotplug(std::string_view status, std::string_view error) {
  by("vif-bridge[812]").after(0.1);
  if (!error.empty()) write(kBackendPrefix + "vif/5/0/hotplug-error", error);
  return write(kBackendPrefix + "vif/5/0/hotplug-status", status);
}

Scenario& Scenario::run_block_script() {
  by("block[811]").after(0.1).write(kBackendPrefix + "vbd/5/51712/physical-device", "7:0");
  return write(kBackendPrefix + "vbd/5/51712/hotplug-status", "connected");
}

Scenario& Scenario::connect_vif() {
  return backend_state("2").hotplug("connected").after(2).frontend_state("4").backend_state("4");
}

Scenario& Scenario::connect_vbd() {
  backend_state("2", "vbd/5/51712").run_block_script().after(2).frontend_state("3", "vbd/51712");
  return backend_state("4", "vbd/5/51712").frontend_state("4", "vbd/51712");
}

Scenario& Scenario::shut_down(Shutdown kind, std::string_view reason) {
  instance.shut_down_at = now();
  instance.shutdown_kind = kind;
  instance.shutdown_reason = reason;
  return after(0.01);
}

Scenario& Scenario::release() {
  instance.released_at = now();
  return after(0.01);
}

Scenario& Scenario::next_instance() {
  const DomId domid = instance.domid;
  instance = InstanceHistory();
  instance.domid = domid;
  instance.incarnation = 8;
  instance.has_domain_events = true;
  for (auto& [path, node] : tree_) {
    node.is_new = false;
    instance.orphaned_nodes.push_back(node);
  }
  return after(100);
}

Diagnosis Scenario::diagnose() {
  instance.until_us = time_us_;
  return diagnosis::diagnose(instance);
}

}  // namespace vxs::diagnosis
