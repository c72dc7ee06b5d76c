// `vxs vms`: lists current and past domain instances.
#include "tools/vxs/commands/vms.hh"

#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <optional>
#include <set>
#include <utility>
#include <vector>

#include "store/base/plural.hh"
#include "store/base/result.hh"
#include "store/history/format/message_parts.hh"
#include "store/history/format/xen_path.hh"
#include "store/history/reader/change_log.hh"
#include "store/history/reader/revision_lookup.hh"
#include "store/history/reader/vm.hh"
#include "tools/vxs/commands/commands.hh"
#include "tools/vxs/context/exit_code.hh"
#include "tools/vxs/context/since.hh"
#include "tools/vxs/diagnosis/instance_finder.hh"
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

constexpr std::string_view kDomainPathPrefix = "/local/domain/";

/// Describes the state of an instance, such as "crashed" or "destroyed by xl". Returns "" for a
/// running VM.
std::string describe_state(const InstanceHistory& instance, bool has_ended) {
  if (instance.migrated_out_at) return has_ended ? "migrated out" : "migrated out (not destroyed)";
  if (instance.awaits_migration) return has_ended ? "incoming migration failed" : "migrating in";
  std::string text;
  if (instance.shut_down_at) {
    const std::map<std::string_view, std::string> states{
        {"crash", "crashed"},   {"watchdog", "crashed (watchdog)"}, {"poweroff", "shut down"},
        {"reboot", "rebooted"}, {"suspend", "suspended"},           {"soft-reset", "soft reset"}};
    const auto state = states.find(instance.shutdown_reason);
    text = state == states.end() ? "shut down: " + escape_line_breaks(instance.shutdown_reason)
                                 : state->second;
    return has_ended ? text : text + " (not destroyed)";
  }
  if (!has_ended)
    return instance.introduced_at || !instance.has_domain_events ? "" : "never started";
  const std::string domain_path = fmt::format("{}{}", kDomainPathPrefix, instance.domid);
  for (const diagnosis::NodeChange& change : instance.changes) {
    if (change.path != domain_path || change.value) continue;
    const std::string& actor_name = change.stamp.actor.name;
    return "destroyed by " + escape_line_breaks(actor_name.substr(0, actor_name.rfind('[')));
  }
  return instance.released_at ? "destroyed" : "removed";
}

/// Removes empty per-VM directories from `paths`. Toolstacks may leave behind the backend directory
/// that held a VM's devices, and it does not count as an orphaned node.
void drop_empty_directories(std::vector<std::string>& paths) {
  const std::set<std::string> sorted_paths(paths.begin(), paths.end());
  std::erase_if(paths, [&](const std::string& path) {
    const auto next = sorted_paths.upper_bound(path);
    const bool has_children = next != sorted_paths.end() && next->starts_with(path + '/');
    const store::XenPath parsed = store::parse_xen_path(path);
    const bool is_per_vm_directory = parsed.subpath.empty() && parsed.host_domid != parsed.domid;
    return is_per_vm_directory && parsed.side == store::XenPath::Side::kNone && !has_children;
  });
}

/// Groups `paths` into subtrees and returns the root and the node count of each.
std::map<std::string, std::size_t> group_by_subtree(const std::vector<std::string>& paths) {
  const std::set<std::string, std::less<>> sorted_paths(paths.begin(), paths.end());
  std::map<std::string, std::size_t> node_counts;
  for (const std::string& path : sorted_paths) {
    std::string root = path;
    for (std::string ancestor = path; !ancestor.empty(); ancestor.resize(ancestor.rfind('/'))) {
      if (sorted_paths.contains(ancestor)) root = ancestor;
    }
    ++node_counts[root];
  }
  return node_counts;
}

struct Row {
  InstanceHistory instance;
  Diagnosis diagnosis;
  bool has_ended = false;
  std::vector<std::string> orphaned_paths;  ///< Nodes that remained after the VM was destroyed.
};

std::string format_devices(const Row& row) {
  std::string text;
  for (const Device& device : row.diagnosis.devices) {
    if (device.outcome == Device::Outcome::kNotNeeded) continue;
    text += (text.empty() ? "" : ", ") + escape_line_breaks(device.name()) + ' ';
    const std::string_view outcome = device_outcome_name(device, row.diagnosis);
    if (outcome == "failed") {
      text += "FAILED";
    } else {
      text +=
          outcome == "not_reached" ? "-" : format_elapsed(device.connect_duration_us.value_or(0));
    }
  }
  return text;
}

class VmLister {
 public:
  VmLister(Context& context, const VmsOptions& options, const reader::Repository& repository)
      : context_(context), options_(options), repository_(repository) {}

  Result<void> run() {
    const auto head = VXS_TRY(repository_.main_head());
    const auto newest = VXS_TRY(reader::read_commit_head(repository_, head));
    newest_ = newest;
    InstanceQuery query{.vm = options_.vm, .orphans_only = options_.orphans};
    if (reader::looks_like_uuid(options_.vm)) {
      by_uuid_ = VXS_TRY(reader::find_vms_by_uuid(repository_, newest_.id, options_.vm));
      query.vm = by_uuid_.size() == 1 ? std::to_string(by_uuid_.front().domid) : "";
    }
    VXS_TRY(set_range(repository_, options_.since, "", query.range));
    Result<void> instance_result;
    const auto result =
        find_instances(repository_, newest_, query, [&](const InstanceLocation& location) {
          instance_result = process_instance(location);
          return instance_result && should_continue();
        });
    return result ? instance_result : result;
  }
  [[nodiscard]] std::uint64_t count() const noexcept { return count_; }

 private:
  [[nodiscard]] bool should_continue() const {
    return context_.out.is_open() && (options_.limit == 0 || count_ < options_.limit);
  }

  /// Reads and prints an instance, unless it was already processed or does not match the options.
  Result<void> process_instance(const InstanceLocation& location) {
    if (!by_uuid_.empty() &&
        std::ranges::count(by_uuid_, location.domid, &reader::DomainInstance::domid) == 0) {
      return {};
    }
    const auto successor = successors_.find(location.domid);
    if (successor != successors_.end() && location.seq >= successor->second.first_seq) return {};
    auto instance = read_instance(repository_, location.last_commit, location.domid, location.seq,
                                  history_as_of_us(context_.common, newest_), nullptr);
    if (!instance) {
      const bool is_not_found = instance.error().kind == Error::Kind::kNotFound;
      return is_not_found ? Result<void>() : tl::make_unexpected(instance.error());
    }
    Row row{.instance = *std::move(instance),
            .diagnosis = {},
            .has_ended = false,
            .orphaned_paths = {}};
    row.diagnosis = diagnosis::diagnose(row.instance);
    VXS_TRY(fill_end_state(row));
    const bool matches_uuid =
        by_uuid_.empty() || std::ranges::any_of(by_uuid_, [&](const reader::DomainInstance& vm) {
          return location.domid == vm.domid && location.seq >= vm.from_seq &&
                 location.seq <= vm.to_seq;
        });
    if (is_vm(row) && matches_options(row) && matches_uuid) {
      ++count_;
      print(row);
    }
    return {};
  }

  /// Determines whether the instance has ended and which nodes it orphaned. These are the nodes
  /// that the next instance with the same domid inherited or, if there is no such instance, the
  /// nodes that still exist.
  Result<void> fill_end_state(Row& row) {
    const InstanceHistory& instance = row.instance;
    const auto successor = successors_.find(instance.domid);
    row.has_ended = instance_end_us(instance).has_value() || successor != successors_.end();
    if (successor != successors_.end()) {
      row.orphaned_paths = std::move(successor->second.inherited_paths);
    } else if (row.has_ended) {
      const auto nodes =
          VXS_TRY(collect_vm_nodes(reader::TreeView(repository_, newest_.tree), instance.domid));
      for (const diagnosis::NodeChange& node : nodes) row.orphaned_paths.push_back(node.path);
    }
    drop_empty_directories(row.orphaned_paths);
    Successor& next = successors_[instance.domid];
    next.first_seq =
        instance.changes.empty() ? instance.introduced_at->seq : instance.changes.front().stamp.seq;
    next.inherited_paths.clear();
    for (const diagnosis::NodeChange& node : instance.orphaned_nodes)
      next.inherited_paths.push_back(node.path);
    return {};
  }

  /// Distinguishes a real VM from stray nodes that were written manually, or by a late script after
  /// the VM was destroyed.
  [[nodiscard]] static bool is_vm(const Row& row) {
    return row.instance.introduced_at || !instance_name(row.instance).empty() ||
           !row.diagnosis.devices.empty();
  }

  [[nodiscard]] bool matches_options(const Row& row) const {
    const std::string& vm = options_.vm;
    const std::string domid = std::to_string(row.instance.domid);
    const auto label = reader::parse_vm_label(vm);
    const bool is_label = label && label->domid == row.instance.domid &&
                          (label->name == instance_name(row.instance) ||
                           label->name == store::format_vm_name(instance_name(row.instance)));
    return (!options_.orphans || !row.orphaned_paths.empty()) &&
           (vm.empty() || !by_uuid_.empty() || vm == instance_name(row.instance) || is_label ||
            vm == domid || vm == "dom" + domid);
  }

  void print(const Row& row) {
    if (context_.json()) {
      context_.out.write(json_line("vm", row_json(row)));
    } else {
      print_line(row);
    }
    context_.out.end_of_item();
  }

  [[nodiscard]] static Json row_json(const Row& row) {
    Json json = instance_json(row.instance);
    json["exists"] = !row.has_ended;
    json["state_description"] = or_null(describe_state(row.instance, row.has_ended));
    json["healthy"] = !row.diagnosis.cause;
    json["cause"] = cause_json(row.diagnosis);
    json["devices"] = Json::array();
    for (const Device& device : row.diagnosis.devices) {
      json["devices"].push_back(device_json(device, row.diagnosis));
    }
    json["orphaned_paths"] = row.orphaned_paths;
    return json;
  }

  void print_line(const Row& row) {
    const std::int64_t begin = instance_start_us(row.instance);
    const std::string time = format_timestamp_ms(begin);
    if (date_.empty()) {
      TerminalLine(context_.out)
          .write(Colour::kBold, fmt::format("{:<18} {:<8} {:>8}  {:<24}  {}", "VM", "STARTED",
                                            "DURATION", "DEVICES", "STATE"));
      context_.out.write("\n");
    }
    constexpr std::size_t kDateLength = 10;
    if (time.substr(0, kDateLength) != date_) {
      date_ = time.substr(0, kDateLength);
      context_.out.write(Colour::kBold, date_);
      context_.out.write("\n");
    }
    std::int64_t end = instance_end_us(row.instance).value_or(row.instance.until_us);
    if (row.has_ended && !instance_end_us(row.instance) && !row.instance.changes.empty()) {
      // The domid was reused but no end is recorded, so use the time of the last change.
      end = row.instance.changes.back().stamp.time_us;
    }
    std::string state = describe_state(row.instance, row.has_ended);
    if (state.empty()) state = row.instance.migrated_in_at ? "running (migrated in)" : "running";
    if (!row.orphaned_paths.empty()) {
      state += ", " + plural(row.orphaned_paths.size(), "orphaned node");
    }
    TerminalLine line(context_.out);
    line.write(Colour::kGreen, fmt::format("{:<18} ", instance_label(row.instance)));
    line.write(Colour::kDim, format_time_of_day(begin).substr(0, 8));
    line.write(Colour::kNone, fmt::format(" {:>8}  ", format_elapsed(end - begin)));
    line.write(row.diagnosis.cause ? Colour::kRed : Colour::kNone,
               fmt::format("{:<24}", format_devices(row)));
    line.write(Colour::kNone, "  " + state);
    context_.out.write("\n");
    if (!options_.orphans) return;
    for (const auto& [path, nodes] : group_by_subtree(row.orphaned_paths)) {
      context_.out.write(fmt::format("    {}  {}\n", path, plural(nodes, "node")));
    }
  }

  struct Successor {
    Seq first_seq = ~Seq{0};
    std::vector<std::string> inherited_paths;
  };

  Context& context_;
  const VmsOptions& options_;
  const reader::Repository& repository_;
  std::vector<reader::DomainInstance> by_uuid_;  ///< Empty unless the VM was given by its UUID.
  reader::CommitHead newest_;
  /// For each domid, the instance that followed the one being processed.
  std::map<DomId, Successor> successors_;
  std::uint64_t count_ = 0;
  std::string date_;  ///< Date of the previous row.
};

}  // namespace

int run(Context& context, const VmsOptions& options) {
  const auto repository = open_history(context);
  if (!repository) return report(context, repository.error());
  VmLister lister(context, options, *repository);
  if (const auto result = lister.run(); !result) return report(context, result.error());
  if (lister.count() != 0) return kExitOk;
  return report(context, not_found(options.vm.empty()
                                       ? "no matching VMs in the history"
                                       : "no VM matching '" + options.vm + "' in the history"));
}

Command vms_command() {
  Command command(
      "vms",
      "List current and past VMs\n\n"
      "Prints one line per domain instance, newest first, with its start time, duration, devices "
      "and state.");
  VmsOptions& options = command.runs<VmsOptions>(run);
  command.add("VM", &options.vm, "List only the instances of this VM");
  command.add("--since", &options.since, "List only VMs that existed after this revision")
      .takes("REV");
  command.add("-n,--limit", &options.limit, "List at most COUNT VMs (0: all)").takes("COUNT");
  command.add("--orphans", &options.orphans,
              "List only destroyed VMs with orphaned nodes, and those nodes");
  command.use_pager();
  command.examples = {"vxs vms --since today", "vxs vms web1", "vxs vms --orphans"};
  return command;
}

}  // namespace vxs::tools
