// `vxs vms`: lists current and past domain instances.
#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <optional>
#include <utility>
#include <vector>

#include "store/base/numbers.hh"
#include "store/base/plural.hh"
#include "store/history/format/message_parts.hh"
#include "store/history/reader/commit.hh"
#include "store/history/reader/revision_lookup.hh"
#include "store/history/reader/vm.hh"
#include "store/xen/uuid.hh"
#include "tools/vxs/cli/shared_options.hh"
#include "tools/vxs/commands/commands.hh"
#include "tools/vxs/commands/vm_names.hh"
#include "tools/vxs/context/context.hh"
#include "tools/vxs/context/exit_code.hh"
#include "tools/vxs/context/missing.hh"
#include "tools/vxs/context/moment.hh"
#include "tools/vxs/context/since.hh"
#include "tools/vxs/diagnosis/explanation.hh"
#include "tools/vxs/diagnosis/instance_format.hh"
#include "tools/vxs/diagnosis/investigator.hh"
#include "tools/vxs/diagnosis/originators.hh"
#include "tools/vxs/diagnosis/orphans.hh"
#include "tools/vxs/output/display.hh"
#include "tools/vxs/output/json.hh"
#include "tools/vxs/output/limit_json.hh"

namespace vxs::tools {
namespace {

struct VmsOptions {
  std::string vm;  ///< default: all VMs
  std::string since, until, at;
  std::uint64_t limit = 0;  ///< 0: no limit
  bool orphans = false;     ///< list only VMs with orphaned nodes
  bool failed = false, existing = false;
  bool period = false;
  bool names = false;  ///< print only the names
};

constexpr std::size_t kLabelWidth = 18;
constexpr const char* kVmsLayout = "{VM:<18} {STARTED:<8} {DURATION:>}  {DEVICES:<24}  {STATE}";
/// Each lookup of the VM that had a UUID takes a few milliseconds.
constexpr int kMaxUuidLookups = 50;

/// Extracts the domid from a VM argument such as "7", "dom7" or "web1/7".
std::optional<DomId> domid_in_argument(std::string_view vm) {
  if (const auto label = reader::parse_vm_label(vm)) return label->domid;
  return parse_integer<DomId>(vm.starts_with("dom") ? vm.substr(3) : vm);
}

std::string format_devices(const diagnosis::Diagnosis& diagnosis) {
  using diagnosis::Outcome;
  std::vector<std::string> cells;
  for (const diagnosis::Device& device : diagnosis.devices) {
    if (device.outcome == Outcome::kNotNeeded) continue;
    std::string state =
        device.connect_duration_us ? format_elapsed(*device.connect_duration_us) : "up";
    if (device.outcome == Outcome::kFailed) state = "FAILED";
    if (device.outcome == Outcome::kNotReached) state = "-";
    if (device.outcome == Outcome::kRemoved) state = "detached";
    if (device.outcome == Outcome::kWaiting || device.outcome == Outcome::kUnknown)
      state = name_of(device.outcome);
    cells.push_back(escape_line_breaks(device.record.name()) + ' ' + state);
  }
  return fmt::format("{}", fmt::join(cells, ", "));
}

/// Names what caused the VM's present state, such as " (via nightly-cleanup)". After a request to
/// shut down, the toolstack destroys the domain by itself.
std::string describe_originator(const diagnosis::Lifecycle& vm) {
  const auto [start, request, destruction] = find_originators(vm);
  const bool is_requested = vm.has_stopped_on_request();
  // The user or the unit would be the same for most running VMs.
  if (!is_requested && (vm.shut_down_at || (!vm.ended_at && !start.is_script))) return "";
  const std::string& name = (is_requested ? request : vm.ended_at ? destruction : start).summary;
  return name.empty() ? "" : " (via " + escape_line_breaks(name) + ')';
}

/// The orphaned subtrees of one VM, each with the paths of its nodes.
using Subtrees = std::vector<std::vector<std::string>>;

std::size_t count_nodes(const Subtrees& subtrees) {
  std::size_t count = 0;
  for (const auto& paths : subtrees) count += paths.size();
  return count;
}

class VmLister {
 public:
  VmLister(Context& context, const VmsOptions& options, const reader::Repository& repository,
           const Investigator& investigator)
      : context_(context),
        options_(options),
        repository_(repository),
        investigator_(investigator),
        tree_(repository, investigator.head().tree) {}

  Result<void> run() {
    const reader::LogFilter range = VXS_TRY(select_range());
    InstanceQuery query{.after_seq = range.after_seq,
                        .since_us = range.since_us,
                        .up_to_seq = range.up_to_seq,
                        .until_us = range.until_us};
    if (options_.existing) query.after_seq = std::max(query.after_seq, investigator_.head().seq);
    if (xen::is_uuid(options_.vm)) {
      instances_ =
          VXS_TRY(reader::find_vms_by_uuid(repository_, investigator_.head().id, options_.vm));
      for (const reader::DomainInstance& vm : instances_) query.domids.insert(vm.domid);
    } else if (options_.vm.find_first_of("@#\"") != std::string::npos ||
               options_.vm.ends_with(store::kEllipsis)) {
      const auto vm = VXS_TRY(reader::find_vm(repository_, investigator_.head().id, options_.vm));
      instances_ = {vm};
      query.domids = {vm.domid};
    } else if (const auto domid = domid_in_argument(options_.vm)) {
      query.domids = {*domid};
    } else if (options_.orphans) {
      query.domids = VXS_TRY(domids_with_orphans());
    } else if (!options_.vm.empty() && options_.vm == reader::vm_name_in(tree_, 0)) {
      query.domids = {0};
    } else {
      query.name = options_.vm;
    }
    if (!options_.orphans || !query.domids.empty()) {
      VXS_TRY(investigator_.for_each(query, [&](const Instance& instance) -> Result<bool> {
        if (matches(instance)) VXS_TRY(print(instance));
        return context_.out.is_open() && !is_full();
      }));
    }
    const bool lists_all = options_.orphans && options_.vm.empty() && options_.since.empty() &&
                           options_.until.empty() && !options_.failed;
    if (lists_all && !is_full()) VXS_TRY(print_unclaimed_orphans());
    const reader::ChainQuery searched{
        .after_seq = std::max(range.after_seq, is_full() ? listed_after_seq_ : 0),
        .up_to_seq = std::min(investigator_.head().seq, range.up_to_seq.value_or(~Seq{0})),
        .since_us = range.since_us,
        .until_us = range.until_us};
    if (count_ != 0) return note_missing(context_, repository_, searched);
    const auto source = VXS_TRY(reader::history_source(repository_));
    if (options_.orphans && source.is_partial) {
      return reader::missing_moment(
          "cannot identify orphaned nodes: partial input does not show which domains exist",
          "use '-R /run/xenstored/socket' in dom0, or -R with the complete output of "
          "'xenstore-ls -fp'");
    }
    if (options_.orphans && options_.vm.empty()) return not_found("no orphaned nodes");
    const std::string what =
        options_.vm.empty() ? "no matching VMs" : "no VM matching '" + options_.vm + "'";
    if (!source.is_excerpt()) return no_results(repository_, searched, what + " in the history");
    return reader::missing_moment(
        no_results(repository_, searched, what + " in this partial input").value().message,
        "query the host itself, or its complete log");
  }

 private:
  /// Resolves --since and --until, and prints the result for --period.
  Result<reader::LogFilter> select_range() {
    reader::LogFilter range;
    VXS_TRY(set_range(repository_, options_.since, options_.until, range));
    const auto start_us = range.since_us ? range.since_us : time_of_change(range.after_seq);
    const auto end_us =
        range.until_us ? range.until_us : time_of_change(range.up_to_seq.value_or(0));
    const bool is_reversed = range.after_seq != 0 && range.up_to_seq
                                 ? *range.up_to_seq < range.after_seq
                                 : start_us && end_us && *end_us < *start_us;
    if (is_reversed) {
      return invalid(fmt::format("invalid range from '{}' to '{}': it ends before it starts",
                                 options_.since, options_.until));
    }
    if (options_.period && context_.json()) context_.out.write(period_json_line(start_us, end_us));
    return range;
  }

  /// Returns nullopt for 0, and if the history lacks the change or its time.
  [[nodiscard]] std::optional<std::int64_t> time_of_change(Seq seq) const {
    if (seq == 0) return std::nullopt;
    const auto commit =
        find_revision(repository_, fmt::format("#{}", seq)).and_then([&](const auto& id) {
          return reader::read_commit(repository_, id);
        });
    return commit && commit->source().has_times() ? std::optional(commit->time_us) : std::nullopt;
  }

  [[nodiscard]] bool is_full() const { return options_.limit != 0 && count_ >= options_.limit; }

  [[nodiscard]] bool matches(const Instance& instance) const {
    const diagnosis::Lifecycle& vm = instance.diagnosis.vm;
    if (options_.failed && instance.diagnosis.verdict() != diagnosis::Verdict::kFailed)
      return false;
    if (options_.existing && vm.ended_at) return false;
    if (!instances_.empty()) {
      return std::ranges::any_of(instances_, [&](const reader::DomainInstance& found) {
        return found.domid == vm.domid && instance.first_seq <= found.to_seq &&
               found.from_seq < instance.end_seq && instance.first_seq != found.to_seq;
      });
    }
    if (const auto label = reader::parse_vm_label(options_.vm))
      return label->name == vm.name || label->name == store::format_vm_name(vm.name);
    return options_.vm.empty() || options_.vm == vm.name || domid_in_argument(options_.vm);
  }

  Result<void> load_orphans() {
    if (!orphans_) orphans_ = VXS_TRY(find_orphans(tree_));
    return {};
  }

  Result<std::set<DomId>> domids_with_orphans() {
    VXS_TRY(load_orphans());
    std::set<DomId> domids;
    int lookups = 0;
    for (const Orphan& orphan : *orphans_) {
      if (orphan.domid) domids.insert(*orphan.domid);
      if (orphan.domid || ++lookups > kMaxUuidLookups) continue;
      const auto vm = find_revision(repository_, std::to_string(orphan.created_seq))
                          .and_then([&](const auto& commit) {
                            return reader::find_vm(repository_, commit, orphan.uuid, false);
                          });
      if (vm) domids.insert(vm->domid);
    }
    return domids;
  }

  /// Removes the orphans that satisfy `belongs` from `orphans_`, and lists their nodes.
  Result<Subtrees> take_orphans(const std::function<bool(const Orphan&)>& belongs) {
    VXS_TRY(load_orphans());
    Subtrees subtrees;
    for (const Orphan& orphan : *orphans_) {
      if (!belongs(orphan)) continue;
      auto paths = VXS_TRY(list_subtree(tree_, orphan.path));
      subtrees.push_back(std::move(paths));
    }
    std::erase_if(*orphans_, belongs);
    std::ranges::sort(subtrees);
    return subtrees;
  }

  Result<void> print(const Instance& instance) {
    const diagnosis::Lifecycle& vm = instance.diagnosis.vm;
    Subtrees orphans;
    if (vm.ended_at) {
      orphans = VXS_TRY(take_orphans([&](const Orphan& orphan) {
        const bool is_its_time =
            vm.created_at.is_inferred || orphan.created_seq >= instance.first_seq;
        return orphan.domid ? orphan.domid == vm.domid && is_its_time : orphan.uuid == vm.uuid;
      }));
    }
    if (options_.orphans && orphans.empty()) return {};
    ++count_;
    listed_after_seq_ = instance.first_seq - (vm.has_expired_start ? 1 : 0);
    if (context_.json()) {
      Json json = instance_json(instance.diagnosis);
      json["orphaned_paths"] = flatten(orphans);
      context_.out.write(json_line("vm", json));
    } else {
      print_line(instance.diagnosis, count_nodes(orphans));
      if (options_.orphans) print_subtrees(orphans);
    }
    context_.out.end_of_item();
    return {};
  }

  Result<void> print_unclaimed_orphans() {
    const Subtrees orphans = VXS_TRY(take_orphans([](const Orphan&) { return true; }));
    if (orphans.empty()) return {};
    ++count_;
    if (context_.json()) {
      context_.out.write(json_line("orphans", Json{{"orphaned_paths", flatten(orphans)}}));
      return {};
    }
    context_.out.write(Colour::kBold, fmt::format("VMs that are not in the history: {}",
                                                  plural(count_nodes(orphans), "orphaned node")));
    context_.out.write("\n");
    print_subtrees(orphans);
    return {};
  }

  static std::vector<std::string> flatten(const Subtrees& subtrees) {
    std::vector<std::string> all;
    for (const auto& paths : subtrees) all.insert(all.end(), paths.begin(), paths.end());
    return all;
  }

  void print_subtrees(const Subtrees& subtrees) const {
    for (const auto& paths : subtrees)
      context_.out.write(fmt::format("    {}  {}\n", paths.front(), plural(paths.size(), "node")));
  }

  void print_headings(const diagnosis::Lifecycle& vm) {
    if (!date_) write_heading(context_.out, table_);
    constexpr std::size_t kDateLength = 10;
    std::string date =
        vm.has_times ? format_timestamp_ms(vm.created_at.time_us).substr(0, kDateLength) : "";
    if (date != date_ && !date.empty()) {
      context_.out.write(Colour::kBold, date);
      context_.out.write("\n");
    }
    date_ = std::move(date);
  }

  void print_line(const diagnosis::Diagnosis& diagnosis, std::size_t orphan_count) {
    const diagnosis::Lifecycle& vm = diagnosis.vm;
    if (!date_ && !vm.has_expired_start && !vm.scope.empty() &&
        context_.source.conversion_note().empty())
      context_.limits.add({Limit::Kind::kSource, "the input is " + vm.scope});
    print_headings(vm);
    const diagnosis::Stamp& start = vm.created_at;
    const std::int64_t elapsed_us =
        (vm.ended_at ? vm.ended_at->time_us : vm.until_us) - start.time_us;
    std::string duration = format_elapsed(elapsed_us);
    if (start.is_inferred) duration = vm.has_times ? '>' + duration : "-";
    if (elapsed_us < 0) duration = "-";  // The clock was set back.
    std::string state = escape_line_breaks(diagnosis.describe_state());
    if (diagnosis.cause() == nullptr || vm.cutoff.kind == diagnosis::Cutoff::Kind::kRemoved)
      state += describe_originator(vm);
    const diagnosis::Finding* const cause = diagnosis.cause();
    const bool is_loop = cause != nullptr && cause->cause == diagnosis::Cause::kCrashLoop;
    if (is_loop ||
        (cause != nullptr && cause->device.empty() && !vm.has_crashed() && !vm.awaits_migration))
      state += ", " + cause->headline;
    if (orphan_count != 0) state += ", " + plural(orphan_count, "orphaned node");
    std::string label = instance_label(vm);
    // A long name gets its own line, so that the columns stay aligned. A pipe gets one line per VM.
    if (label.size() > kLabelWidth && context_.out.is_terminal()) {
      context_.out.write(Colour::kGreen, std::exchange(label, ""));
      context_.out.write("\n");
    }
    const Colour colour = cause == nullptr ? Colour::kNone : colour_of(cause->verdict);
    const std::string time =
        start.is_inferred ? "-" : format_time_of_day(start.time_us).substr(0, 8);
    const std::string devices = format_devices(diagnosis);
    const Table::Row cells = table_.pad({label, time, duration, devices});
    TerminalLine line(context_.out);
    line.write(Colour::kGreen, cells[0]);
    line.write(Colour::kDim, cells[1]);
    line.write(Colour::kNone, cells[2]);
    constexpr std::size_t kDevicesColumn = kLabelWidth + 20;
    constexpr std::size_t kMinStateWidth = 30;
    const std::size_t state_column = kDevicesColumn + display_width(cells[3]);
    const std::size_t width = context_.out.width();
    if (width == 0 || state_column + display_width(state) <= width) {
      write_line(context_.out, {colour, cells[3] + state});
    } else if (state_column + kMinStateWidth <= width) {
      context_.out.write(colour, cells[3]);
      write_hanging(context_.out, {colour, state}, state_column);
    } else {
      write_hanging(context_.out, {colour, devices.empty() ? state : devices + "; " + state},
                    kDevicesColumn);
    }
  }

  Context& context_;
  const VmsOptions& options_;
  const reader::Repository& repository_;
  const Investigator& investigator_;
  const Table table_{kVmsLayout};
  reader::TreeView tree_;
  std::vector<reader::DomainInstance> instances_;  ///< Empty for a plain name or domid.
  std::optional<std::vector<Orphan>> orphans_;     ///< Those not yet listed; loaded on demand.
  std::uint64_t count_ = 0;
  Seq listed_after_seq_ = 0;         ///< No listed VM started earlier.
  std::optional<std::string> date_;  ///< Of the previous row.
};

int run(Context& context, const VmsOptions& raw_options) {
  VmsOptions options = raw_options;
  if (options.at.empty() && options.since.empty() && options.until.empty())
    require_vm(context, options.vm);
  if (options.names && options.existing && options.at.empty() && !context.common.names_history()) {
    const auto printed = print_present_vm_names(context, options.limit);
    return printed ? kExitOk : report(context, printed.error());
  }
  bool is_current = false;
  const auto repository = open_history(context, &is_current);
  if (!repository) return report(context, repository.error());
  if (options.names) {
    const auto printed =
        select_moment(context, *repository, options.at).and_then([&](const Moment& moment) {
          return print_vm_names(context, *repository, moment.commit, options.limit,
                                options.existing);
        });
    return printed ? kExitOk : report(context, printed.error());
  }
  const auto investigator = Investigator::open(context, *repository, is_current, options.at);
  if (!investigator) return report(context, investigator.error());
  const auto result = VmLister(context, options, *repository, *investigator).run();
  return result ? kExitOk : report(context, result.error());
}

}  // namespace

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
  command.add("--until", &options.until, "List only VMs that were created up to this revision")
      .takes("REV");
  add_at_option(command, options.at);
  add_period_option(command, options.period);
  command.add("--failed", &options.failed, "List only VMs that have failed");
  command.add("--existing", &options.existing, "List only VMs that have not been destroyed");
  command.add("-n,--limit", &options.limit, "List at most COUNT VMs (0: all)").takes("COUNT");
  command.add("--orphans", &options.orphans, "List the nodes that destroyed VMs have left behind");
  command.add("--names", &options.names, "Print each name once, existing VMs first; this is faster")
      .excludes("VM")
      .excludes("--since")
      .excludes("--until")
      .excludes("--failed")
      .excludes("--orphans");
  command.use_pager();
  command.declare(kReadsHistory);
  command.examples = {"vxs vms --since today", "vxs vms web1", "vxs vms --failed",
                      "vxs vms --orphans"};
  return command;
}

}  // namespace vxs::tools
