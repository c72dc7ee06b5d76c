#include "tools/vxs/commands/diff_starts.hh"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <cctype>
#include <iostream>
#include <map>
#include <utility>
#include <vector>

#include "store/history/format/xen_path.hh"
#include "tools/vxs/commits/entry.hh"
#include "tools/vxs/context/exit_code.hh"
#include "tools/vxs/diagnosis/instance_format.hh"
#include "tools/vxs/diagnosis/instance_reader.hh"
#include "tools/vxs/diagnosis/rules/diagnosis.hh"
#include "tools/vxs/output/display.hh"
#include "tools/vxs/output/json.hh"

namespace vxs::tools {
namespace {

using diagnosis::Device;
using diagnosis::Diagnosis;
using diagnosis::InstanceHistory;

/// Whether the node is expected to differ between any two starts, for example a grant reference, an
/// event channel or a generated identifier.
bool always_differs(std::string_view path) {
  constexpr std::array<std::string_view, 12> kNames{"port",
                                                    "mac",
                                                    "tty",
                                                    "physical-device",
                                                    "physical-device-path",
                                                    "uuid",
                                                    "node",
                                                    "unique-id",
                                                    "dmid",
                                                    "start_time",
                                                    "vnc-port",
                                                    "domid"};
  const std::string_view name = path.substr(path.rfind('/') + 1);
  return std::ranges::find(kNames, name) != kNames.end() ||
         name.find("ring-ref") != std::string_view::npos || name.starts_with("event-channel") ||
         name.starts_with("page-ref");
}

bool is_uuid(std::string_view text) {
  constexpr std::string_view kPattern = "xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx";
  return std::ranges::equal(text, kPattern, [](char c, char expected) {
    return expected == '-' ? c == '-' : std::isxdigit(static_cast<unsigned char>(c)) != 0;
  });
}

void replace_uuids(std::string& text) {
  constexpr std::size_t kUuidLength = 36;
  for (std::size_t pos = 0; pos + kUuidLength <= text.size(); ++pos) {
    if (is_uuid(std::string_view(text).substr(pos, kUuidLength)))
      text.replace(pos, kUuidLength, "UUID");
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
  explicit StartSnapshot(const InstanceHistory& instance)
      : instance_(instance), diagnosis_(diagnosis::diagnose(instance)) {
    name_ = instance_name(instance);
    const std::int64_t begin = instance_start_us(instance);
    const std::int64_t end = outcome_time_us();
    for (const diagnosis::NodeChange& change : instance.orphaned_nodes)
      record_change(change, begin);
    for (const diagnosis::NodeChange& change : instance.changes) {
      if (change.stamp.time_us <= end) record_change(change, begin);
    }
  }

  [[nodiscard]] const std::map<std::string, Node>& nodes() const noexcept { return nodes_; }

  /// Returns the value with the domid, any UUIDs and, if `replace_name` is set, the VM's name
  /// replaced by placeholders.
  [[nodiscard]] std::string normalised_value(const Node& node, bool replace_name) const {
    std::string value = node.value;
    replace_uuids(value);
    const std::string domid = std::to_string(instance_.domid);
    if (value == domid && node.path.ends_with("-id")) return "DOMID";
    if (value.starts_with('/')) {
      value += '/';
      replace_all(value, '/' + domid + '/', "/DOMID/");
    }
    if (replace_name && !name_.empty() && node.path.find("/state") == std::string::npos) {
      replace_all(value, name_, "NAME");
    }
    return value;
  }
  [[nodiscard]] std::vector<protocol::PermEntry> normalised_perms(const Node& node) const {
    std::vector<protocol::PermEntry> perms = node.perms;
    for (protocol::PermEntry& entry : perms) {
      entry.incarnation = 0;
      if (entry.domid == instance_.domid) entry.domid = kDomIdAny;
    }
    return perms;
  }

  /// Returns a header line such as "web1 (dom1) started in 1.0 s", or the cause of the failure.
  [[nodiscard]] std::string summary() const {
    const auto& cause = diagnosis_.cause;
    if (cause) {
      return fmt::format("{}: {}{}", instance_label(instance_),
                         cause->device.empty() ? "" : cause->device + ": ",
                         escape_line_breaks(cause->text));
    }
    return fmt::format("{} started in {}", instance_label(instance_),
                       format_elapsed(outcome_time_us() - instance_start_us(instance_)));
  }

 private:
  /// Returns the time at which all devices were connected or the first failure occurred. Later
  /// changes are not part of the start.
  [[nodiscard]] std::int64_t outcome_time_us() const {
    std::int64_t connected_at = 0;
    std::int64_t removed_at = instance_.until_us;
    for (const Device& device : diagnosis_.devices) {
      if (device.steps.empty()) continue;
      const std::int64_t created_at = device.steps.front().stamp.time_us;
      connected_at = std::max(connected_at, created_at + device.connect_duration_us.value_or(0));
      for (const diagnosis::Step& step : device.steps) {
        if (step.description == "removed")
          removed_at = std::min(removed_at, step.stamp.time_us - 1);
      }
    }
    if (diagnosis_.cause) return std::min(diagnosis_.cause->time_us, removed_at);
    return connected_at == 0 ? instance_.until_us : connected_at;
  }

  /// Replaces the VM's domid with a placeholder: "/local/domain/0/backend/vif/DOMID/0/state".
  [[nodiscard]] std::string normalised_path(std::string path) const {
    const std::string domid_component = '/' + std::to_string(instance_.domid);
    const bool is_under_domain_path = store::parse_xen_path(path).host_domid == instance_.domid;
    const std::size_t backend_pos =
        is_under_domain_path ? std::string::npos : path.find("/backend/");
    const std::size_t pos =
        path.find(domid_component, backend_pos == std::string::npos ? 0 : backend_pos);
    return pos == std::string::npos ? path : path.replace(pos, domid_component.size(), "/DOMID");
  }

  void record_change(const diagnosis::NodeChange& change, std::int64_t begin) {
    if (!change.value || always_differs(change.path)) return;
    nodes_.insert_or_assign(normalised_path(change.path),
                            Node{change.path, *change.value, change.permissions,
                                 std::max<std::int64_t>(change.stamp.time_us - begin, 0)});
  }

  const InstanceHistory& instance_;
  Diagnosis diagnosis_;
  std::string name_;
  std::map<std::string, Node> nodes_;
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

int diff_starts(Context& context, const std::string& first_vm, const std::string& second_vm) {
  const auto repository = open_history(context);
  if (!repository) return report(context, repository.error());
  const auto first = load_instance(context.common, *repository, first_vm);
  if (!first) return report(context, first.error());
  const auto second = load_instance(context.common, *repository, second_vm);
  if (!second) return report(context, second.error());
  const StartSnapshot good(*first);
  const StartSnapshot bad(*second);
  const std::vector<Difference> differences = compare(good, bad);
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
