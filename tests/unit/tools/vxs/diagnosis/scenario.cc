#include "tests/unit/tools/vxs/diagnosis/scenario.hh"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <utility>

#include "protocol/path.hh"
#include "tools/vxs/diagnosis/model/node_role.hh"

namespace vxs::diagnosis {
namespace {

using protocol::Access;
using store::ChangeKind;

std::string absolute(const std::string& path) {
  return path.starts_with('/') ? path : "/local/domain/5/" + path;
}

}  // namespace

Scenario::Scenario() {
  history.domid = 5;
  history.incarnation = 7;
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

Record& Scenario::record() {
  if (history.records.empty() || history.records.back().stamp.seq != seq_)
    history.records.push_back({.stamp = {time_us_, seq_, actor_, !history.has_times}});
  return history.records.back();
}

void Scenario::add(NodeChange change) {
  Record& current = record();
  if (classify_node(change.path).kind != NodeRole::Kind::kNone)
    current.changes.push_back(std::move(change));
}

Scenario& Scenario::write(const std::string& path, std::string_view value) {
  const std::string node = absolute(path);
  const std::string parent = node.substr(0, node.rfind('/'));
  if (!parent.empty() && !nodes_.contains(parent)) write(parent, "");
  add({nodes_.insert(node).second ? ChangeKind::kCreate : ChangeKind::kWrite, node,
       std::string(value)});
  return *this;
}

Scenario& Scenario::remove(const std::string& path) {
  const std::string root = absolute(path);
  if (std::erase_if(nodes_,
                    [&](const std::string& node) { return protocol::is_within(node, root); }) != 0)
    add({ChangeKind::kRemove, root});
  return *this;
}

Scenario& Scenario::set_permissions(const std::string& path,
                                    std::vector<protocol::PermEntry> permissions) {
  add({ChangeKind::kSetPerms, absolute(path), "", std::move(permissions)});
  return *this;
}

Scenario& Scenario::event(std::string text, DomId domid) {
  history.records.push_back({.stamp = {time_us_, ++seq_, {domid, fmt::format("dom{}", domid)}},
                             .domain_event = std::move(text)});
  return after(0.01);
}

Scenario& Scenario::refuse(const store::Refusal& refusal, DomId domid) {
  return event(store::format_refusal(refusal), domid);
}

Scenario& Scenario::gap(double seconds) {
  const std::int64_t since_us = time_us_;
  after(seconds).by("");
  record().gap_since_us = since_us;
  record().stamp.is_inferred = true;
  return *this;
}

Scenario& Scenario::create(std::string_view type) {
  by(toolstack).write("name", "web1").write("/libxl/5/type", type);
  after(0.2).write("domid", "5");
  if (history.has_times) event("introduced");
  return after(0.1).write("console/ring-ref", "1");
}

Scenario& Scenario::use_driver_domain() {
  backend_domid_ = 1;
  history.domain_labels[1] = "netvm (dom1)";
  return *this;
}

std::string Scenario::backend_path(const std::string& device) const {
  return fmt::format("/local/domain/{}/backend/{}", backend_domid_, device);
}

Scenario& Scenario::by_backend() {
  return backend_domid_ == 0 ? by("dom0 kernel") : by("netvm (dom1)", 1);
}

Scenario& Scenario::add_device(const std::string& kind, int id, const std::string& backend_type) {
  by(toolstack);
  const std::string front = fmt::format("device/{}/{}", kind, id);
  const std::string back = backend_path(fmt::format("{}/5/{}", backend_type, id));
  write(front, "").set_permissions(front,
                                   {{5, Access::kNone, 7}, {backend_domid_, Access::kRead, 0}});
  write(front + "/backend", back).write(front + "/state", "1");
  return write(back + "/online", "1").write(back + "/state", "1");
}

Scenario& Scenario::add_vif(int id) {
  const std::string back = backend_path(fmt::format("vif/5/{}", id));
  return add_device("vif", id, "vif")
      .write(back + "/script", "/etc/xen/scripts/vif-bridge")
      .write(back + "/hotplug-status", "");
}

Scenario& Scenario::add_vbd(int id) {
  const std::string back = backend_path(fmt::format("vbd/5/{}", id));
  return add_device("vbd", id, "vbd")
      .write(back + "/script", "/etc/xen/scripts/block")
      .write(back + "/params", "/srv/web1.img");
}

Scenario& Scenario::request_detach(const std::string& backend) {
  return by(toolstack)
      .write(backend_path(backend) + "/online", "0")
      .write(backend_path(backend) + "/state", "5");
}

Scenario& Scenario::remove_device(const std::string& frontend, const std::string& backend) {
  request_detach(backend).backend_state("6", backend);
  return by(toolstack).after(0.01).remove("device/" + frontend).remove(backend_path(backend));
}

Scenario& Scenario::destroy() {
  by(toolstack).remove("console");
  for (const char* const kind : {"vif/5", "vbd/5", "qdisk/5"}) remove(backend_path(kind));
  remove("/local/domain/5");
  return after(0.01).release();
}

Scenario& Scenario::backend_state(std::string_view state, const std::string& device) {
  return by_backend().after(0.03).write(backend_path(device) + "/state", state);
}

Scenario& Scenario::frontend_state(std::string_view state, const std::string& device) {
  return by_guest().after(0.05).write("device/" + device + "/state", state);
}

Scenario& Scenario::hotplug(std::string_view status, std::string_view error) {
  (backend_domid_ == 0 ? by("vif-bridge[812]") : by_backend()).after(0.1);
  if (!error.empty()) write(backend_path("vif/5/0/hotplug-error"), error);
  return write(backend_path("vif/5/0/hotplug-status"), status);
}

Scenario& Scenario::run_block_script() {
  by("block[811]").after(0.1).write(backend_path("vbd/5/51712/physical-device"), "7:0");
  return write(backend_path("vbd/5/51712/hotplug-status"), "connected");
}

Scenario& Scenario::connect_vif() {
  return ready_vif().after(2).frontend_state("4").backend_state("4");
}

Scenario& Scenario::connect_vbd() {
  ready_vbd().after(2).frontend_state("3", "vbd/51712");
  return backend_state("4", "vbd/5/51712").frontend_state("4", "vbd/51712");
}

Scenario& Scenario::run(std::string_view type) {
  return create(type).add_vbd().add_vif().connect_vbd().connect_vif().after(600);
}

Scenario& Scenario::next_instance() {
  history.records.clear();
  std::erase_if(
      nodes_, [](const std::string& node) { return protocol::is_within(node, "/local/domain/5"); });
  return after(100);
}

Diagnosis Scenario::diagnose() {
  history.until_us = time_us_;
  return diagnosis::diagnose(history);
}

std::string Scenario::result() {
  const Diagnosis diagnosis = diagnose();
  std::string words(name_of(diagnosis.verdict()));
  if (diagnosis.findings.empty()) return words;
  const Finding& first = diagnosis.findings.front();
  return fmt::format("{} {}{}{}", words, first.device, first.device.empty() ? "" : " ",
                     name_of(first.cause));
}

std::string Scenario::text() {
  const Diagnosis diagnosis = diagnose();
  return diagnosis.summary() +
         (diagnosis.findings.empty() ? "" : ". " + diagnosis.findings.front().hint);
}

std::string Scenario::outcomes() {
  std::vector<std::string> items;
  for (const Device& device : diagnose().devices)
    items.push_back(fmt::format("{} {}", device.record.name(), name_of(device.outcome)));
  return fmt::format("{}", fmt::join(items, ", "));
}

}  // namespace vxs::diagnosis
