// `vxs vms`: lists current and past domain instances.
#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <optional>
#include <set>
#include <utility>
#include <vector>

#include "store/diagnosis/diagnosis.hh"
#include "store/history/commit_message.hh"
#include "store/history/xen_path.hh"
#include "store/history_reader/change_log.hh"
#include "store/history_reader/main_line.hh"
#include "store/history_reader/vm.hh"
#include "tools/vxs/commands.hh"
#include "tools/vxs/exit_code.hh"
#include "tools/vxs/life_places.hh"
#include "tools/vxs/life_reader.hh"
#include "tools/vxs/life_text.hh"
#include "tools/vxs/since.hh"

namespace vxs::tools {
namespace {

using diagnosis::Device;
using diagnosis::Diagnosis;
using diagnosis::Life;

constexpr std::string_view kHomes = "/local/domain/";

/// Describes the state of an instance, such as "crashed" or "destroyed by xl". Returns "" for a
/// running VM.
std::string end_text(const Life& life, bool is_gone) {
  std::string text;
  if (life.shut_down) {
    static const std::map<std::string, std::string, std::less<>> kWords{
        {"crash", "crashed"},   {"watchdog", "crashed (watchdog)"}, {"poweroff", "shut down"},
        {"reboot", "rebooted"}, {"suspend", "suspended"},           {"soft-reset", "soft reset"}};
    const auto word = kWords.find(life.shutdown_reason);
    text = word == kWords.end() ? "shut down: " + on_one_line(life.shutdown_reason) : word->second;
    return is_gone ? text : text + " (not destroyed)";
  }
  if (!is_gone) return life.introduced || !life.has_records ? "" : "never started";
  const std::string home = fmt::format("{}{}", kHomes, life.domid);
  for (const diagnosis::NodeChange& change : life.changes) {
    if (change.path != home || change.value) continue;
    const std::string& who = change.mark.by.name;
    return "destroyed by " + on_one_line(who.substr(0, who.rfind('[')));
  }
  return life.released ? "destroyed" : "removed";
}

/// Removes empty per-VM directories from `paths`. Toolstacks may leave behind the backend directory
/// that held a VM's devices, and it does not count as an orphaned node.
void drop_empty_directories(std::vector<std::string>& paths) {
  const std::set<std::string> all(paths.begin(), paths.end());
  std::erase_if(paths, [&](const std::string& path) {
    const auto next = all.upper_bound(path);
    const bool has_children = next != all.end() && next->starts_with(path + '/');
    const store::XenPath xen = store::parse_xen_path(path);
    const bool is_directory_of_vm = xen.rest.empty() && xen.keeper != xen.domid;
    return is_directory_of_vm && xen.side == store::XenPath::Side::kNone && !has_children;
  });
}

/// Groups `paths` into subtrees and returns the root and the node count of each.
std::map<std::string, std::size_t> topmost(const std::vector<std::string>& paths) {
  const std::set<std::string, std::less<>> all(paths.begin(), paths.end());
  std::map<std::string, std::size_t> tops;
  for (const std::string& path : all) {
    std::string top = path;
    for (std::string above = path; !above.empty(); above.resize(above.rfind('/'))) {
      if (all.contains(above)) top = above;
    }
    ++tops[top];
  }
  return tops;
}

struct Row {
  Life life;
  Diagnosis diagnosis;
  bool is_gone = false;
  std::vector<std::string> left;  ///< Nodes that remained after the VM was destroyed.
};

std::string devices_text(const Row& row) {
  std::string text;
  for (const Device& device : row.diagnosis.devices) {
    if (device.outcome == Device::Outcome::kNotNeeded) continue;
    text += (text.empty() ? "" : ", ") + on_one_line(device.name()) + ' ';
    const std::string_view outcome = outcome_of(device, row.diagnosis);
    if (outcome == "failed") {
      text += "FAILED";
    } else {
      text += outcome == "not_reached" ? "-" : duration(device.connected_us.value_or(0));
    }
  }
  return text;
}

class Lives {
 public:
  Lives(Context& context, const LivesOptions& options, const reader::Repository& repository)
      : context_(context), options_(options), repository_(repository) {}

  reader::ReadResult<void> run() {
    const auto head = repository_.main_head();
    if (!head) return tl::make_unexpected(head.error());
    const auto newest = reader::read_commit_head(repository_, *head);
    if (!newest) return tl::make_unexpected(newest.error());
    newest_ = *newest;
    LifeQuery query{.vm = options_.vm, .left = options_.left};
    if (reader::looks_like_uuid(options_.vm)) {
      const auto vm = reader::find_vm(repository_, newest_.id, options_.vm);
      if (!vm) return tl::make_unexpected(vm.error());
      by_uuid_ = *vm;
      query.vm = std::to_string(vm->domid);
    }
    if (const auto done = set_range(repository_, options_.since, "", query.range); !done) {
      return done;
    }
    reader::ReadResult<void> shown;
    const auto done = find_lives(repository_, newest_, query, [&](const LifePlace& place) {
      shown = show(place);
      return shown && going();
    });
    return done ? shown : done;
  }
  [[nodiscard]] std::uint64_t count() const noexcept { return count_; }

 private:
  [[nodiscard]] bool going() const {
    return context_.out.open() && (options_.limit == 0 || count_ < options_.limit);
  }

  /// Reads and prints an instance, unless it was already processed or does not match the options.
  reader::ReadResult<void> show(const LifePlace& place) {
    const auto known = later_.find(place.domid);
    if (known != later_.end() && place.seq >= known->second.from) return {};
    auto life = read_life(repository_, place.last, place.domid, place.seq,
                          known_until(context_.common, newest_), nullptr);
    if (!life) {
      const bool is_none = life.error().kind == reader::ReadError::Kind::kNotFound;
      return is_none ? reader::ReadResult<void>() : tl::make_unexpected(life.error());
    }
    Row row{.life = *std::move(life), .diagnosis = {}, .is_gone = false, .left = {}};
    row.diagnosis = diagnosis::diagnose(row.life);
    if (const auto done = add_end(row); !done) return done;
    const bool fits_uuid = !by_uuid_ || (place.domid == by_uuid_->domid &&
                                         place.seq >= by_uuid_->from && place.seq <= by_uuid_->to);
    if (is_vm(row) && is_wanted(row) && fits_uuid) {
      ++count_;
      print(row);
    }
    return {};
  }

  /// Determines whether the instance has ended and which nodes it orphaned. These are the nodes
  /// that the next instance with the same domid inherited or, if there is none, the nodes that
  /// still exist.
  reader::ReadResult<void> add_end(Row& row) {
    const Life& life = row.life;
    const auto later = later_.find(life.domid);
    row.is_gone = end_of(life).has_value() || later != later_.end();
    if (later != later_.end()) {
      row.left = std::move(later->second.left_over);
    } else if (row.is_gone) {
      const auto nodes = nodes_of(reader::TreeView(repository_, newest_.tree), life.domid);
      if (!nodes) return tl::make_unexpected(nodes.error());
      for (const diagnosis::NodeChange& node : *nodes) row.left.push_back(node.path);
    }
    drop_empty_directories(row.left);
    Later& next = later_[life.domid];
    next.from = life.changes.empty() ? life.introduced->seq : life.changes.front().mark.seq;
    next.left_over.clear();
    for (const diagnosis::NodeChange& node : life.left_over) next.left_over.push_back(node.path);
    return {};
  }

  /// Distinguishes a real VM from stray nodes that were written manually, or by a late script after
  /// the VM was destroyed.
  [[nodiscard]] static bool is_vm(const Row& row) {
    return row.life.introduced || !name_of(row.life).empty() || !row.diagnosis.devices.empty();
  }

  [[nodiscard]] bool is_wanted(const Row& row) const {
    const std::string& vm = options_.vm;
    const std::string domid = std::to_string(row.life.domid);
    const auto label = reader::parse_vm_label(vm);
    const bool is_label =
        label && label->domid == row.life.domid &&
        (label->name == name_of(row.life) || label->name == store::vm_name(name_of(row.life)));
    return (!options_.left || !row.left.empty()) &&
           (vm.empty() || by_uuid_ || vm == name_of(row.life) || is_label || vm == domid ||
            vm == "dom" + domid);
  }

  void print(const Row& row) {
    if (context_.json()) {
      context_.out.write(json_line("vm", json_of(row)));
    } else {
      print_line(row);
    }
    context_.out.end_of_item();
  }

  [[nodiscard]] static Json json_of(const Row& row) {
    Json json = life_json(row.life);
    json["exists"] = !row.is_gone;
    json["state_description"] = or_null(end_text(row.life, row.is_gone));
    json["healthy"] = !row.diagnosis.cause;
    json["cause"] = cause_json(row.diagnosis);
    json["devices"] = Json::array();
    for (const Device& device : row.diagnosis.devices) {
      json["devices"].push_back(device_json(device, row.diagnosis));
    }
    json["orphaned_paths"] = row.left;
    return json;
  }

  void print_line(const Row& row) {
    const std::int64_t begin = begin_of(row.life);
    const std::string time = to_millisecond(begin);
    if (date_.empty()) {
      Line(context_.out)
          .write(Colour::kBold, fmt::format("{:<18} {:<8} {:>8}  {:<24}  {}", "VM", "STARTED",
                                            "DURATION", "DEVICES", "STATE"));
      context_.out.write("\n");
    }
    constexpr std::size_t kDate = 10;
    if (time.substr(0, kDate) != date_) {
      date_ = time.substr(0, kDate);
      context_.out.write(Colour::kBold, date_);
      context_.out.write("\n");
    }
    std::int64_t end = end_of(row.life).value_or(row.life.until_us);
    if (row.is_gone && !end_of(row.life) && !row.life.changes.empty()) {
      // The domid was reused but no end is recorded, so use the time of the last change.
      end = row.life.changes.back().mark.time_us;
    }
    std::string how = end_text(row.life, row.is_gone);
    if (how.empty()) how = "running";
    if (!row.left.empty()) {
      how += fmt::format(", {} orphaned node{}", row.left.size(), row.left.size() == 1 ? "" : "s");
    }
    Line line(context_.out);
    line.write(Colour::kGreen, fmt::format("{:<18} ", label_of(row.life)));
    line.write(Colour::kDim, clock_time(begin).substr(0, 8));
    line.write(Colour::kNone, fmt::format(" {:>8}  ", duration(end - begin)));
    line.write(row.diagnosis.cause ? Colour::kRed : Colour::kNone,
               fmt::format("{:<24}", devices_text(row)));
    line.write(Colour::kNone, "  " + how);
    context_.out.write("\n");
    if (!options_.left) return;
    for (const auto& [path, nodes] : topmost(row.left)) {
      context_.out.write(fmt::format("    {}  {} node{}\n", path, nodes, nodes == 1 ? "" : "s"));
    }
  }

  struct Later {
    Seq from = ~Seq{0};
    std::vector<std::string> left_over;
  };

  Context& context_;
  const LivesOptions& options_;
  const reader::Repository& repository_;
  std::optional<reader::VmLife> by_uuid_;  ///< Set if the VM was given by its UUID.
  reader::CommitHead newest_;
  /// For each domid, the instance that followed the one being processed.
  std::map<DomId, Later> later_;
  std::uint64_t count_ = 0;
  std::string date_;  ///< Date of the previous row.
};

}  // namespace

int run(Context& context, const LivesOptions& options) {
  const auto repository = open_history(context);
  if (!repository) return report(context, repository.error());
  Lives lives(context, options, *repository);
  if (const auto done = lives.run(); !done) return report(context, done.error());
  if (lives.count() != 0) return kExitOk;
  return report(context,
                {reader::ReadError::Kind::kNotFound,
                 options.vm.empty() ? "no matching VMs in the history"
                                    : "no VM matching '" + options.vm + "' in the history"});
}

}  // namespace vxs::tools
