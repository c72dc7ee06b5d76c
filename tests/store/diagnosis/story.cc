#include "tests/store/diagnosis/story.hh"

#include <utility>

namespace vxs::diagnosis {
namespace {

using protocol::Access;

const std::string kFront = "/local/domain/5/device/";
const std::string kBack = "/local/domain/0/backend/";

}  // namespace

Story::Story(DomId domid) {
  life.domid = domid;
  life.incarnation = 7;
  life.has_records = true;
  by(kXl);
}

Story& Story::after(double seconds) {
  time_us_ += static_cast<std::int64_t>(seconds * 1e6);
  ++seq_;
  return *this;
}

Story& Story::by(std::string_view name, DomId domid) {
  by_ = {domid, std::string(name)};
  ++seq_;
  return *this;
}

void Story::make_parents(const std::string& path) {
  const std::string parent = path.substr(0, path.rfind('/'));
  if (!parent.empty() && !tree_.contains(parent)) write(parent, "");
}

Story& Story::write(const std::string& path, std::string_view value) {
  make_parents(path);
  const auto known = tree_.find(path);
  NodeChange change{now(), path, std::string(value), known == tree_.end(), {}};
  if (known != tree_.end()) {
    change.permissions = known->second.permissions;
  } else if (const auto parent = tree_.find(path.substr(0, path.rfind('/')));
             parent != tree_.end()) {
    change.permissions = parent->second.permissions;
  }
  tree_[path] = change;
  life.changes.push_back(std::move(change));
  return *this;
}

Story& Story::remove(const std::string& path) {
  std::erase_if(tree_, [&](const auto& node) {
    const bool is_below = node.first == path || node.first.starts_with(path + '/');
    if (is_below) life.changes.push_back({now(), node.first, std::nullopt, false, {}});
    return is_below;
  });
  return *this;
}

Story& Story::permit(const std::string& path, std::vector<protocol::PermEntry> permissions) {
  NodeChange& node = tree_.at(path);
  node.permissions = std::move(permissions);
  NodeChange change = node;
  change.mark = now();
  // Toolstacks set the permissions in the same transaction that creates the node.
  change.is_new = node.is_new && node.mark.seq == seq_;
  life.changes.push_back(std::move(change));
  return *this;
}

Story& Story::create() {
  by(kXl).write("/local/domain/5", "").write("/local/domain/5/name", "web1");
  after(0.2).write("/local/domain/5/console/ring-ref", "1");
  return after(0.1).introduce();
}

Story& Story::introduce() {
  life.introduced = now();
  return after(0.01);
}

Story& Story::add_device(const std::string& kind, int id, const std::string& back_class) {
  by(kXl);
  const std::string front = kFront + kind + '/' + std::to_string(id);
  const std::string back = kBack + back_class + "/5/" + std::to_string(id);
  const std::vector<protocol::PermEntry> guests{{5, Access::kNone, 7}, {0, Access::kRead, 0}};
  const std::vector<protocol::PermEntry> ours{{0, Access::kNone, 0}, {5, Access::kRead, 7}};
  write(front, "").permit(front, guests);
  write(front + "/backend", back).write(front + "/state", "1");
  write(back, "").permit(back, ours);
  return write(back + "/frontend", front).write(back + "/online", "1").write(back + "/state", "1");
}

Story& Story::add_vif(int id) {
  add_device("vif", id, "vif");
  const std::string back = kBack + "vif/5/" + std::to_string(id);
  return write(back + "/script", "/etc/xen/scripts/vif-bridge").write(back + "/hotplug-status", "");
}

Story& Story::add_vbd(int id) {
  add_device("vbd", id, "vbd");
  const std::string back = kBack + "vbd/5/" + std::to_string(id);
  return write(back + "/script", "/etc/xen/scripts/block").write(back + "/params", "/srv/web1.img");
}

Story& Story::take_away(const std::string& front, const std::string& back) {
  by(kXl).write(kBack + back + "/online", "0").write(kBack + back + "/state", "5");
  by("dom0 kernel").after(0.01).write(kBack + back + "/state", "6");
  return by(kXl).after(0.01).remove(kFront + front).remove(kBack + back);
}

Story& Story::destroy() {
  by(kXl);
  for (const char* const kind : {"vif/5", "vbd/5", "qdisk/5"}) remove(kBack + kind);
  remove("/local/domain/5");
  return after(0.01).released();
}

Story& Story::back(std::string_view state, const std::string& device) {
  return by("dom0 kernel").after(0.03).write(kBack + device + "/state", state);
}

Story& Story::front(std::string_view state, const std::string& device) {
  return by("dom5", 5).after(0.05).write(kFront + device + "/state", state);
}

Story& Story::hotplug(std::string_view status, std::string_view error) {
  by("vif-bridge[812]").after(0.1);
  if (!error.empty()) write(kBack + "vif/5/0/hotplug-error", error);
  return write(kBack + "vif/5/0/hotplug-status", status);
}

Story& Story::found_disk() {
  by("block[811]").after(0.1).write(kBack + "vbd/5/51712/physical-device", "7:0");
  return write(kBack + "vbd/5/51712/hotplug-status", "connected");
}

Story& Story::connect_vif() { return back("2").hotplug("connected").after(2).front("4").back("4"); }

Story& Story::connect_vbd() {
  back("2", "vbd/5/51712").found_disk().after(2).front("3", "vbd/51712");
  return back("4", "vbd/5/51712").front("4", "vbd/51712");
}

Story& Story::shut_down(Shutdown how, std::string_view reason) {
  life.shut_down = now();
  life.shutdown = how;
  life.shutdown_reason = reason;
  return after(0.01);
}

Story& Story::released() {
  life.released = now();
  return after(0.01);
}

Story& Story::next_life() {
  const DomId domid = life.domid;
  life = Life();
  life.domid = domid;
  life.incarnation = 8;
  life.has_records = true;
  for (auto& [path, node] : tree_) {
    node.is_new = false;
    life.left_over.push_back(node);
  }
  return after(100);
}

Diagnosis Story::diagnose() {
  life.until_us = time_us_;
  return diagnosis::diagnose(life);
}

}  // namespace vxs::diagnosis
