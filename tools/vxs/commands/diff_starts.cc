#include "tools/vxs/commands/diff_starts.hh"

#include <fmt/format.h>

#include <algorithm>
#include <iostream>
#include <map>
#include <utility>
#include <vector>

#include "store/base/numbers.hh"
#include "store/history/reader/tree_diff.hh"
#include "store/xen/nodes.hh"
#include "store/xen/paths.hh"
#include "store/xen/place.hh"
#include "store/xen/uuid.hh"
#include "tools/vxs/commits/entry.hh"
#include "tools/vxs/context/exit_code.hh"
#include "tools/vxs/diagnosis/instance_format.hh"
#include "tools/vxs/diagnosis/investigator.hh"
#include "tools/vxs/output/display.hh"
#include "tools/vxs/output/json.hh"

namespace vxs::tools {
namespace {

/// A guest can create any number of nodes.
constexpr std::size_t kMaxStartNodes = 5'000;

void replace_uuids(std::string& text) {
  for (std::size_t pos = 0; pos + xen::kUuidLength <= text.size(); ++pos) {
    if (xen::is_uuid(std::string_view(text).substr(pos, xen::kUuidLength)))
      text.replace(pos, xen::kUuidLength, "UUID");
  }
}

void replace_all(std::string& text, const std::string& from, std::string_view to) {
  for (std::size_t pos = text.find(from); pos != std::string::npos; pos = text.find(from, pos)) {
    text.replace(pos, from.size(), to);
    pos += to.size();
  }
}

/// The state of a node at the time when the start succeeded or failed.
struct Node {
  std::string path, value;
  std::vector<protocol::PermEntry> perms;
  /// Time of the last change, relative to the creation of the instance.
  std::int64_t offset_us = 0;
};

/// The nodes of one VM start, keyed by normalised path so that corresponding nodes of two VMs have
/// the same key.
class StartSnapshot {
 public:
  /// `instance` must outlive this object.
  explicit StartSnapshot(const Instance& instance)
      : instance_(instance), vm_(instance.diagnosis.vm) {}

  /// Reads the nodes as they were when the start ended, before any teardown.
  Result<void> read(const reader::Repository& repository) {
    // An ingested dump has no starts, so its VMs are compared as they are.
    if (vm_.created_at.is_inferred && vm_.has_shutdown_events) {
      return reader::missing_moment(
          fmt::format("cannot compare the start of {}: its history is missing",
                      instance_label(vm_)),
          "choose a later start, or query the archive");
    }
    store::ObjectId previous;
    for (const InstanceCommit& commit : instance_.commits) {
      if (!previous.is_null() && (commit.time_us > end_us() || commit.seq >= vm_.cutoff.at.seq))
        break;
      const auto record = [&](const reader::NodeChange& change) {
        record_change(change, std::max<std::int64_t>(commit.time_us - vm_.created_at.time_us, 0));
        return nodes_.size() < kMaxStartNodes;
      };
      for (const std::string& directory : directories())
        VXS_TRY(reader::diff_trees({repository, previous}, {repository, commit.tree}, directory,
                                   record, is_part_of_start));
      previous = commit.tree;
    }
    name_related_domains();
    for (auto& [path, node] : std::exchange(nodes_, {}))
      nodes_.emplace(normalised_path(path), std::move(node));
    return {};
  }

  [[nodiscard]] const std::map<std::string, Node>& nodes() const noexcept { return nodes_; }

  /// Returns the value with the domid, any UUIDs and, if `replace_name` is set, the VM's name
  /// replaced by placeholders.
  [[nodiscard]] std::string normalised_value(const Node& node, bool replace_name) const {
    std::string value = node.value;
    replace_uuids(value);
    const std::string domid = std::to_string(vm_.domid);
    if (xen::holds_domid(node.path) || node.path.ends_with("-id")) {
      if (value == domid) return "DOMID";
      if (const auto role = roles_.find(value); role != roles_.end() && xen::holds_domid(node.path))
        return role->second;
    }
    if (value.starts_with('/')) {
      value = with_roles(value) + '/';
      replace_all(value, '/' + domid + '/', "/DOMID/");
    }
    // libxl connects a stub domain's consoles to files that are named after its guest's domid.
    if (const std::size_t dot = value.rfind('.'); value.starts_with("file:") &&
                                                  dot != std::string::npos &&
                                                  roles_.contains(value.substr(dot + 1)))
      value.resize(dot);
    if (replace_name && !vm_.name.empty() && node.path.find("/state") == std::string::npos) {
      replace_all(value, vm_.name, "NAME");
    }
    return value;
  }
  [[nodiscard]] auto normalised_perms(const Node& node) const {
    std::vector<std::pair<std::string, protocol::Access>> perms;
    for (const protocol::PermEntry& entry : node.perms) {
      std::string domain = entry.domid == vm_.domid ? "DOMID" : std::to_string(entry.domid);
      if (const auto role = roles_.find(domain); role != roles_.end()) domain = role->second;
      perms.emplace_back(std::move(domain), entry.access);
    }
    return perms;
  }

  /// Returns a header line such as "web1 (dom1) started in 1.0 s", or the cause of the failure.
  [[nodiscard]] std::string summary() const {
    const diagnosis::Operation* const operation = start();
    if (operation == nullptr || operation->verdict != diagnosis::Verdict::kHealthy)
      return instance_label(vm_) + ' ' + escape_line_breaks(instance_.diagnosis.summary());
    return fmt::format("{} started in {}", instance_label(vm_),
                       format_elapsed(end_us() - vm_.created_at.time_us));
  }

 private:
  /// Returns null if the start is not recorded.
  [[nodiscard]] const diagnosis::Operation* start() const {
    const auto& operations = instance_.diagnosis.operations;
    const auto found = std::ranges::find(operations, diagnosis::Operation::Kind::kStart,
                                         &diagnosis::Operation::kind);
    return found == operations.end() ? nullptr : &*found;
  }

  /// Returns the time at which all devices were connected or the start failed. A script reports an
  /// error in two writes, so a failed start lasts until the teardown.
  [[nodiscard]] std::int64_t end_us() const {
    const diagnosis::Operation* const operation = start();
    const bool is_healthy =
        operation != nullptr && operation->verdict == diagnosis::Verdict::kHealthy;
    return is_healthy ? operation->end_us() : vm_.cutoff.at.time_us;
  }

  [[nodiscard]] std::vector<std::string> directories() const {
    std::vector<std::string> paths{xen::domain_path(vm_.domid), xen::libxl_path(vm_.domid)};
    for (const diagnosis::Device& device : instance_.diagnosis.devices) {
      const diagnosis::DeviceRecord& record = device.record;
      paths.push_back(
          xen::backend_path(record.backend_domid, record.backend_class, vm_.domid, record.id));
      paths.push_back(xen::error_path(paths.back()));
    }
    return paths;
  }

  static bool is_part_of_start(std::string_view path) {
    const xen::Place parsed = xen::parse(path);
    return parsed.area != xen::Area::kVchan && !parsed.subpath.starts_with("/data/") &&
           !parsed.subpath.starts_with("/attr/");
  }

  /// A driver domain keeps its name when it restarts, and a stub domain restarts with its guest.
  void name_related_domains() {
    for (const diagnosis::Device& device : instance_.diagnosis.devices) {
      const std::string label = vm_.label_of(device.record.backend_domid);
      roles_[std::to_string(device.record.backend_domid)] =
          '<' + label.substr(0, label.rfind(" (")) + '>';
    }
    roles_[std::to_string(vm_.device_model.domid)] = "STUB";
    const auto target = nodes_.find(xen::domain_path(vm_.domid, "target"));
    if (target != nodes_.end() && parse_integer<DomId>(target->second.value))
      roles_[target->second.value] = "GUEST";
    roles_.erase("0");
    roles_.erase(std::to_string(vm_.domid));
  }

  /// Replaces the related domains in a path: "/local/domain/<netvm>/backend".
  [[nodiscard]] std::string with_roles(const std::string& path) const {
    const xen::Place place = xen::parse(path);
    std::string result = path;
    const auto guest = roles_.find(std::to_string(place.domid.value_or(0)));
    if (place.area == xen::Area::kDeviceModel && guest != roles_.end()) {
      result.replace(path.size() - place.subpath.size() - guest->first.size(), guest->first.size(),
                     guest->second);
    }
    if (const auto host = roles_.find(std::to_string(place.host_domid)); host != roles_.end())
      result.replace(xen::kDomainPrefix.size(), host->first.size(), host->second);
    return result;
  }

  /// Replaces the domids with placeholders: "/local/domain/0/backend/vif/DOMID/0/state".
  [[nodiscard]] std::string normalised_path(std::string path) const {
    const std::string domid_component = '/' + std::to_string(vm_.domid);
    const bool is_under_domain_path = xen::parse(path).host_domid == vm_.domid;
    path = with_roles(path);
    const std::size_t backend_pos =
        is_under_domain_path ? std::string::npos : path.find(xen::kBackendPrefix);
    const std::size_t pos =
        path.find(domid_component, backend_pos == std::string::npos ? 0 : backend_pos);
    return pos == std::string::npos ? path : path.replace(pos, domid_component.size(), "/DOMID");
  }

  void record_change(const reader::NodeChange& change, std::int64_t offset_us) {
    if (!change.new_value || xen::differs_between_starts(change.path)) return;
    nodes_.insert_or_assign(change.path,
                            Node{change.path, *change.new_value, change.new_perms, offset_us});
  }

  const Instance& instance_;
  const diagnosis::Lifecycle& vm_;
  std::map<std::string, Node> nodes_;
  std::map<std::string, std::string> roles_;  ///< The placeholders of related domids, except 0.
};

struct Difference {
  std::int64_t offset_us = 0;  ///< Offset of the later of the two writes, or of the only one.
  reader::NodeChange change;
};

/// Builds the difference between two nodes. One of them may be null if that start lacks the node.
Difference make_difference(const Node* good, const Node* bad) {
  Difference diff;
  for (const Node* const node : {good, bad}) {
    if (node != nullptr) diff.offset_us = std::max(diff.offset_us, node->offset_us);
  }
  diff.change.path = (bad == nullptr ? good : bad)->path;
  diff.change.removed = bad == nullptr;
  diff.change.created = good == nullptr;
  if (good != nullptr) {
    diff.change.old_value = good->value;
    diff.change.old_perms = good->perms;
  }
  if (bad != nullptr) {
    diff.change.new_value = bad->value;
    diff.change.new_perms = bad->perms;
  }
  return diff;
}

/// Returns the differences between two starts in chronological order.
std::vector<Difference> compare(const StartSnapshot& good, const StartSnapshot& bad) {
  std::vector<Difference> differences;
  for (const auto& [key, node] : good.nodes()) {
    const auto other = bad.nodes().find(key);
    if (other == bad.nodes().end()) {
      differences.push_back(make_difference(&node, nullptr));
      continue;
    }
    Difference diff = make_difference(&node, &other->second);
    reader::NodeChange& change = diff.change;
    // A name can occur in a value by coincidence, as "main" does in "/local/domain".
    if (good.normalised_value(node, false) == bad.normalised_value(other->second, false) ||
        good.normalised_value(node, true) == bad.normalised_value(other->second, true)) {
      change.old_value = change.new_value;
    }
    if (good.normalised_perms(node) == bad.normalised_perms(other->second)) {
      change.old_perms = change.new_perms;
    }
    if (change.value_changed() || change.perms_changed()) differences.push_back(std::move(diff));
  }
  for (const auto& [key, node] : bad.nodes()) {
    if (!good.nodes().contains(key)) differences.push_back(make_difference(nullptr, &node));
  }
  std::ranges::stable_sort(differences, {}, &Difference::offset_us);
  return differences;
}

}  // namespace

int diff_starts(Context& context, const reader::Repository& repository, bool is_current,
                const std::string& first_vm, const std::string& second_vm) {
  const auto investigator = Investigator::open(context, repository, is_current);
  if (!investigator) return report(context, investigator.error());
  const auto first = investigator->find(first_vm);
  if (!first) return report(context, first.error());
  const auto second = investigator->find(second_vm);
  if (!second) return report(context, second.error());
  StartSnapshot good(*first), bad(*second);
  for (StartSnapshot* const snapshot : {&good, &bad}) {
    if (const auto result = snapshot->read(repository); !result)
      return report(context, result.error());
  }
  const std::vector<Difference> differences = compare(good, bad);
  const auto source = reader::history_source(repository).value_or(store::HistorySource());
  for (const auto& [key, node] : good.nodes()) {
    const auto other = bad.nodes().find(key);
    if (other == bad.nodes().end() || other->second.value != node.value ||
        !source.may_have_cut(node.value))
      continue;
    context.limits.add({Limit::Kind::kHiddenValue,
                        "cannot compare " + key + ": both values are cut",
                        "use the output of 'xenstore-ls -f', which has whole values"});
  }
  if (!context.json()) {
    context.out.write(Colour::kRed, "--- " + good.summary());
    context.out.write("\n");
    context.out.write(Colour::kGreen, "+++ " + bad.summary());
    context.out.write("\n");
  }
  for (const auto& [offset_us, change] : differences) {
    if (context.json()) {
      Json json = change_json(change);
      json["offset_us"] = offset_us;
      context.out.write(json_line("start_diff", json));
    } else {
      write_change(context.out, change);
    }
  }
  context.out.flush();
  if (differences.empty()) std::cerr << "no differences between the two starts\n";
  return kExitOk;
}

}  // namespace vxs::tools
