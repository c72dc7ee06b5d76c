// `vxs diff --starts`: compares the start-up of two domain instances, typically a successful one
// and a failed one.
#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <cctype>
#include <iostream>
#include <map>
#include <utility>
#include <vector>

#include "store/diagnosis/diagnosis.hh"
#include "store/history/xen_path.hh"
#include "tools/vxs/commands.hh"
#include "tools/vxs/entry.hh"
#include "tools/vxs/exit_code.hh"
#include "tools/vxs/life_reader.hh"
#include "tools/vxs/life_text.hh"

namespace vxs::tools {
namespace {

using diagnosis::Device;
using diagnosis::Diagnosis;
using diagnosis::Life;

/// Whether the node is expected to differ between any two starts, for example a grant reference, an
/// event channel or a generated identifier.
bool differs_always(std::string_view path) {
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
  constexpr std::string_view kForm = "xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx";
  return std::ranges::equal(text, kForm, [](char c, char form) {
    return form == '-' ? c == '-' : std::isxdigit(static_cast<unsigned char>(c)) != 0;
  });
}

void replace_uuids(std::string& text) {
  constexpr std::size_t kSize = 36;
  for (std::size_t at = 0; at + kSize <= text.size(); ++at) {
    if (is_uuid(std::string_view(text).substr(at, kSize))) text.replace(at, kSize, "UUID");
  }
}

void replace_all(std::string& text, const std::string& from, std::string_view to) {
  for (std::size_t at = text.find(from); at != std::string::npos; at = text.find(from, at)) {
    text.replace(at, from.size(), to);
    at += to.size();
  }
}

/// The state of a node at the time when the start succeeded or failed.
struct Node {
  std::string path, value;
  std::vector<protocol::PermEntry> perms;
  /// Time of the last change, relative to the creation of the instance.
  std::int64_t after_us = 0;
};

/// The nodes of one VM start, keyed by normalised path so that corresponding nodes of two VMs have
/// the same key.
class Start {
 public:
  explicit Start(const Life& life) : life_(life), diagnosis_(diagnosis::diagnose(life)) {
    name_ = name_of(life);
    const std::int64_t begin = begin_of(life);
    const std::int64_t end = decided_us();
    for (const diagnosis::NodeChange& change : life.left_over) note(change, begin);
    for (const diagnosis::NodeChange& change : life.changes) {
      if (change.mark.time_us <= end) note(change, begin);
    }
  }

  [[nodiscard]] const std::map<std::string, Node>& nodes() const noexcept { return nodes_; }

  /// Returns the value with the VM's name, its domid and any UUIDs replaced by placeholders.
  [[nodiscard]] std::string plain_value(const Node& node) const {
    std::string value = node.value;
    replace_uuids(value);
    const std::string domid = std::to_string(life_.domid);
    if (value == domid && node.path.ends_with("-id")) return "DOMID";
    if (value.starts_with('/')) {
      value += '/';
      replace_all(value, '/' + domid + '/', "/DOMID/");
    }
    if (!name_.empty() && node.path.find("/state") == std::string::npos) {
      replace_all(value, name_, "NAME");
    }
    return value;
  }
  [[nodiscard]] std::vector<protocol::PermEntry> plain_perms(const Node& node) const {
    std::vector<protocol::PermEntry> perms = node.perms;
    for (protocol::PermEntry& entry : perms) {
      entry.incarnation = 0;
      if (entry.domid == life_.domid) entry.domid = kDomIdAny;
    }
    return perms;
  }

  /// Returns a header line such as "web1 (dom1) started in 1.0 s", or the cause of the failure.
  [[nodiscard]] std::string summary() const {
    const auto& cause = diagnosis_.cause;
    if (cause) {
      return fmt::format("{}: {}{}", label_of(life_),
                         cause->device.empty() ? "" : cause->device + ": ",
                         on_one_line(cause->text));
    }
    return fmt::format("{} started in {}", label_of(life_),
                       duration(decided_us() - begin_of(life_)));
  }

 private:
  /// Returns the time at which all devices were connected or the first failure occurred. Later
  /// changes are not part of the start.
  [[nodiscard]] std::int64_t decided_us() const {
    std::int64_t decided = 0;
    std::int64_t removed = life_.until_us;
    for (const Device& device : diagnosis_.devices) {
      if (device.steps.empty()) continue;
      const std::int64_t made = device.steps.front().mark.time_us;
      decided = std::max(decided, made + device.connected_us.value_or(0));
      for (const diagnosis::Step& step : device.steps) {
        if (step.what == "removed") removed = std::min(removed, step.mark.time_us - 1);
      }
    }
    if (diagnosis_.cause) return std::min(diagnosis_.cause->time_us, removed);
    return decided == 0 ? life_.until_us : decided;
  }

  /// Replaces the VM's domid with a placeholder: "/local/domain/0/backend/vif/DOMID/0/state".
  [[nodiscard]] std::string plain_path(std::string path) const {
    const std::string number = '/' + std::to_string(life_.domid);
    const bool is_own = store::parse_xen_path(path).keeper == life_.domid;
    const std::size_t back_end = is_own ? std::string::npos : path.find("/backend/");
    const std::size_t at = path.find(number, back_end == std::string::npos ? 0 : back_end);
    return at == std::string::npos ? path : path.replace(at, number.size(), "/DOMID");
  }

  void note(const diagnosis::NodeChange& change, std::int64_t begin) {
    if (!change.value || differs_always(change.path)) return;
    nodes_.insert_or_assign(plain_path(change.path),
                            Node{change.path, *change.value, change.permissions,
                                 std::max<std::int64_t>(change.mark.time_us - begin, 0)});
  }

  const Life& life_;
  Diagnosis diagnosis_;
  std::string name_;
  std::map<std::string, Node> nodes_;
};

struct Difference {
  std::int64_t after_us = 0;  ///< Offset of the later of the two writes, or of the only one.
  reader::NodeChange change;
};

/// Builds the difference between two nodes. One of them may be null if that start lacks the node.
Difference difference(const Node* good, const Node* bad) {
  Difference found;
  for (const Node* const node : {good, bad}) {
    if (node != nullptr) found.after_us = std::max(found.after_us, node->after_us);
  }
  found.change.path = (bad == nullptr ? good : bad)->path;
  found.change.removed = bad == nullptr;
  found.change.created = good == nullptr;
  if (good != nullptr) {
    found.change.old_value = good->value;
    found.change.old_perms = good->perms;
  }
  if (bad != nullptr) {
    found.change.new_value = bad->value;
    found.change.new_perms = bad->perms;
  }
  return found;
}

/// Returns the differences between two starts in chronological order.
std::vector<Difference> compare(const Start& good, const Start& bad) {
  std::vector<Difference> all;
  for (const auto& [key, node] : good.nodes()) {
    const auto other = bad.nodes().find(key);
    if (other == bad.nodes().end()) {
      all.push_back(difference(&node, nullptr));
      continue;
    }
    Difference both = difference(&node, &other->second);
    reader::NodeChange& change = both.change;
    if (good.plain_value(node) == bad.plain_value(other->second)) {
      change.old_value = change.new_value;
    }
    if (good.plain_perms(node) == bad.plain_perms(other->second)) {
      change.old_perms = change.new_perms;
    }
    if (change.value_changed() || change.perms_changed()) all.push_back(std::move(both));
  }
  for (const auto& [key, node] : bad.nodes()) {
    if (!good.nodes().contains(key)) all.push_back(difference(nullptr, &node));
  }
  std::ranges::stable_sort(all, {}, &Difference::after_us);
  return all;
}

}  // namespace

int diff_starts(Context& context, const DiffOptions& options) {
  const auto repository = open_history(context);
  if (!repository) return report(context, repository.error());
  const auto first = find_life(context.common, *repository, options.from);
  if (!first) return report(context, first.error());
  const auto second = find_life(context.common, *repository, options.to);
  if (!second) return report(context, second.error());
  const Start good(*first);
  const Start bad(*second);
  const std::vector<Difference> all = compare(good, bad);
  if (!context.json()) {
    context.out.write(Colour::kRed, "--- " + good.summary());
    context.out.write("\n");
    context.out.write(Colour::kGreen, "+++ " + bad.summary());
    context.out.write("\n");
  }
  for (const auto& [after_us, change] : all) {
    if (context.json()) {
      Json json = change_json(change);
      json["offset_us"] = after_us;
      context.out.write(json_line("start_diff", json));
    } else {
      write_change(context.out, change);
    }
  }
  context.out.flush();
  if (all.empty()) std::cerr << "vxs: no differences between the two starts\n";
  return kExitOk;
}

}  // namespace vxs::tools
