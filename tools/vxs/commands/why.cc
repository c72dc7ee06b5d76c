// `vxs why`: explains the state of a VM, or lists the VMs that have problems.
#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <cctype>
#include <map>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "store/base/plural.hh"
#include "store/base/time_text.hh"
#include "store/history/format/report_marks.hh"
#include "store/xen/device.hh"
#include "tools/vxs/cli/shared_options.hh"
#include "tools/vxs/commands/commands.hh"
#include "tools/vxs/context/context.hh"
#include "tools/vxs/context/exit_code.hh"
#include "tools/vxs/context/missing.hh"
#include "tools/vxs/context/since.hh"
#include "tools/vxs/conversion/running_daemon.hh"
#include "tools/vxs/diagnosis/explanation.hh"
#include "tools/vxs/diagnosis/instance_format.hh"
#include "tools/vxs/diagnosis/investigator.hh"
#include "tools/vxs/diagnosis/model/evidence.hh"
#include "tools/vxs/diagnosis/orphans.hh"
#include "tools/vxs/output/display.hh"
#include "tools/vxs/output/json.hh"
#include "tools/vxs/output/limit_json.hh"
#include "tools/vxs/pool/itinerary_format.hh"

namespace vxs::tools {
namespace {

struct WhyOptions {
  std::string vm;                   ///< default: list the problems of all VMs
  std::vector<std::string> device;  ///< one or two words ("vif0", "vif 0"); default: all devices
  std::string at, since;
  bool period = false;
};

using diagnosis::Verdict;

constexpr std::int64_t kDefaultPeriodUs = kSecondUs * 60 * 60 * 24;
/// Limits the default period on a host that starts many VMs.
constexpr std::size_t kDefaultRecentVms = 75;
constexpr std::size_t kMaxListedProblems = 100;

int exit_code_of(Verdict verdict) {
  switch (verdict) {
    case Verdict::kHealthy:
      return kExitOk;
    case Verdict::kInProgress:
      return kExitInProgress;
    case Verdict::kUnknown:
      return kExitUnknown;
    case Verdict::kFailed:
      break;
  }
  return kExitFailure;
}

/// Returns the names of the devices that match `input` best. Errors: kNotFound.
Result<std::set<std::string>> select_devices(const diagnosis::Diagnosis& diagnosis,
                                             std::string_view input) {
  std::set<std::string> selected;
  std::vector<std::string> all;
  auto best = xen::DeviceMatch::kSameDiskNumber;
  for (const diagnosis::Device& device : diagnosis.devices) {
    const diagnosis::DeviceRecord& record = device.record;
    all.push_back(escape_line_breaks(record.name()));
    const auto match = xen::match_device(input, diagnosis.vm.domid, record.device_class, record.id);
    if (match < best) continue;
    if (match > best) selected.clear();
    best = match;
    selected.insert(record.name());
  }
  if (!selected.empty()) return selected;
  return not_found(
      fmt::format("cannot find device '{}': {} has {}", input, instance_label(diagnosis.vm),
                  all.empty() ? "no devices" : fmt::format("{}", fmt::join(all, ", "))));
}

Result<Instance> find_instance(const Context& context, const Investigator& investigator,
                               const std::string& vm) {
  auto instance = investigator.find(vm);
  if (instance || instance.error().kind != Error::Kind::kNotFound) return instance;
  std::string hint = instance.error().hint;
  hint += hint.empty() ? "a" : ". A";
  hint += " start that fails early may leave no name in Xenstore";
  if (!context.common.names_history() && !context.source.is_temporary()) {
    if (const auto log = find_access_log()) {
      hint += fmt::format(". For the time before vxenstored, run 'vxs -R {} why {}'",
                          shell_word(*log), shell_word(vm));
    }
  }
  return with_hint(instance.error(), hint);
}

std::string zombie_note(const Context& context, std::string_view subject) {
  return with_source(context.common,
                     fmt::format("Xen has not freed {}; run 'vxs status' for advice", subject));
}

/// Makes the verdict of a VM that has not ended unknown. The source then shows only a last state.
void add_doubt(diagnosis::Diagnosis& diagnosis, std::string reason, std::string hint) {
  diagnosis.findings.insert(diagnosis.findings.begin(),
                            {.cause = diagnosis::Cause::kHistoryIncomplete,
                             .verdict = Verdict::kUnknown,
                             .headline = "was last seen " + diagnosis.describe_state(),
                             .message = std::move(reason),
                             .hint = std::move(hint),
                             .at = {.time_us = diagnosis.vm.until_us, .actor = {}}});
}

/// A VM that existed at the end of a stale copy may be running or not. With --host, the question is
/// about that history, so the verdict stands.
void account_for_silence(const Context& context, diagnosis::Diagnosis& diagnosis,
                         bool is_pool_wide) {
  const auto& copy = context.source.copy();
  if (!copy || !copy->is_stale() || diagnosis.vm.ended_at) return;
  if (!is_pool_wide || diagnosis.verdict() == Verdict::kFailed) {
    diagnosis.notes.push_back("this is the last known state");
    return;
  }
  add_doubt(diagnosis, fmt::format("the copy of {} is out of date", copy->host),
            "Check whether the VM is still running before you start it elsewhere");
}

void doubt_because_of(const Context& context, const reader::MissingRange& range,
                      const std::string& doubt) {
  context.limits.add({Limit::Kind::kMissingMoment, doubt + ": " + range.describe(),
                      "read the toolstack's log for that period", range});
}

/// After a power cut, the reboot shows only that the instance had ended by then.
Result<void> check_ran_until_reboot(const Context& context, const Investigator& investigator,
                                    const Instance& instance) {
  const auto missing = VXS_TRY(investigator.missing({.after_seq = instance.first_seq}));
  const auto range =
      std::ranges::find(missing, instance.commits.back().id, &reader::MissingRange::boundary);
  if (range != missing.end())
    doubt_because_of(context, *range, "the VM may have ended before the reboot");
  return {};
}

/// Nothing can happen to an instance after its end, but a name may have selected a later one.
Result<void> check_is_newest(const Context& context, const Investigator& investigator,
                             const diagnosis::Stamp& end, const std::string& operand) {
  if (operand.find_first_of("@#") != std::string::npos) {
    context.limits.depend_on_past();
    return {};
  }
  const auto missing = VXS_TRY(investigator.missing({.after_seq = end.seq}));
  if (!missing.empty())
    doubt_because_of(context, missing.front(), "the VM may have been started again");
  return {};
}

void account_for_limits(const Context& context, diagnosis::Diagnosis& diagnosis) {
  const Limit* const limit = context.limits.decisive();
  if (limit == nullptr || diagnosis.verdict() == Verdict::kFailed ||
      diagnosis.verdict() == Verdict::kUnknown)
    return;
  std::string hint = with_source(context.common, limit->hint);
  if (!hint.empty()) hint.front() = static_cast<char>(std::toupper(hint.front()));
  add_doubt(diagnosis, limit->message, std::move(hint));
}

/// `found_on` is the other host on which a search of the pool has found the VM.
Result<Verdict> explain_vm(Context& context, const Investigator& investigator,
                           const WhyOptions& options, const std::string& found_on = "") {
  Instance instance = VXS_TRY(find_instance(context, investigator, options.vm));
  diagnosis::Diagnosis& diagnosis = instance.diagnosis;
  if (investigator.zombies().contains(diagnosis.vm.domid) && !diagnosis.vm.ended_by_host_reboot) {
    const auto newest = investigator.find(fmt::format("dom{}", diagnosis.vm.domid));
    if (newest && newest->first_seq == instance.first_seq)
      diagnosis.notes.push_back(zombie_note(context, "this domain, so it is a zombie"));
  }
  if (!options.device.empty()) {
    const auto devices =
        VXS_TRY(select_devices(diagnosis, fmt::format("{}", fmt::join(options.device, " "))));
    diagnosis.restrict_to(devices);
  }
  if (const auto& copy = context.source.copy();
      options.at.empty() || (copy && copy->age_us && investigator.now_us() >= copy->end_us()))
    account_for_silence(context, diagnosis, !found_on.empty());
  if (const auto& end = diagnosis.vm.ended_at) {
    if (diagnosis.vm.ended_by_host_reboot)
      VXS_TRY(check_ran_until_reboot(context, investigator, instance));
    VXS_TRY(check_is_newest(context, investigator, *end, options.vm));
  } else {
    account_for_limits(context, diagnosis);
  }
  SpanMedians medians;
  if (context.json() ? !diagnosis.operations.empty() : may_have_slow_span(diagnosis))
    medians = VXS_TRY(investigator.span_medians(&instance));
  const auto dependents = VXS_TRY(investigator.dependents(instance));
  if (context.json()) {
    context.out.write(json_line("diagnosis", diagnosis_json(diagnosis, medians, dependents)));
  } else {
    write_explanation(context.out, diagnosis, medians, dependents, !options.device.empty(),
                      found_on);
  }
  return diagnosis.verdict();
}

Result<Verdict> explain_vm_in_pool(Context& context, const Result<Investigator>& local,
                                   WhyOptions options) {
  const VmSearch search = VXS_TRY(search_pool(context, local, options.vm, options.at));
  if (search.instances.empty()) {
    write_itinerary(context, {}, search);
    if (local) return explain_vm(context, *local, options);  // reports the usual error
    if (search.copies.empty()) return tl::unexpected(local.error());
    return not_found(fmt::format("cannot find VM '{}' on the other hosts", options.vm));
  }
  const Itinerary itinerary = build_itinerary(search.instances);
  const HostedInstance& subject = *itinerary.subject;
  // Other histories matter only if the VM is not running on a host that was searched.
  if (subject.copy && subject.holds_vm()) {
    context.limits.depend_on_past();
  } else if (options.at.empty()) {
    context.limits.depend_on_present();
  }
  if (!search.doubt.empty() && !subject.holds_vm()) {
    context.limits.add(
        {Limit::Kind::kUnsearchedHosts, "the VM may be running on another host: " + search.doubt,
         "run 'vxs pool status', and check the other hosts before you start the VM"});
  }
  options.vm = subject.operand;
  Verdict verdict = Verdict::kUnknown;
  if (subject.copy) {
    const auto explain = [&](Context& remote, const Investigator& investigator) -> Result<void> {
      verdict = VXS_TRY(explain_vm(remote, investigator, options, subject.host));
      return {};
    };
    VXS_TRY(investigate_copy(context, context.limits, *subject.copy, options.at, explain));
  } else {
    verdict = VXS_TRY(explain_vm(context, *local, options));
  }
  write_itinerary(context, itinerary, search);
  // The VM is, or may be, on a host whose history does not show it.
  const bool is_elsewhere = subject.vm().migrated_out_at || search.is_listed_elsewhere;
  return is_elsewhere && verdict == Verdict::kHealthy ? Verdict::kUnknown : verdict;
}

/// Lists the VMs that failed recently or are waiting now.
class HostOverview {
 public:
  HostOverview(Context& context, const reader::Repository& repository,
               const Investigator& investigator, std::string at)
      : context_(context),
        repository_(repository),
        investigator_(investigator),
        at_(std::move(at)) {}

  Result<Verdict> run(const std::string& since_text, bool prints_period) {
    const auto since = VXS_TRY(parse_since(repository_, since_text));
    InstanceQuery query{.after_seq = since.seq, .since_us = since.time_us};
    // Someone who ingests a log wants to know about all of it.
    const auto head = VXS_TRY(reader::read_commit(repository_, investigator_.head().id));
    const std::string scope = describe_scope(head);
    if (since_text.empty() && scope.empty()) {
      constexpr std::int64_t kMinuteUs = 60'000'000;
      query.since_us = (investigator_.now_us() - kDefaultPeriodUs) / kMinuteUs * kMinuteUs;
      query.max_recent = kDefaultRecentVms;
    }
    std::optional<std::int64_t> since_us = query.since_us;
    VXS_TRY(investigator_.for_each(query, [&](const Instance& instance) -> Result<bool> {
      add(instance);
      if (vm_count_ == query.max_recent)
        since_us = std::max(*since_us, instance.diagnosis.vm.created_at.time_us);
      return problems_.size() < kMaxListedProblems;
    }));
    const auto dom0 = VXS_TRY(investigator_.find_dom0_with_devices());
    const auto has_device = [](const diagnosis::Finding& found) { return !found.device.empty(); };
    if (dom0 && std::ranges::any_of(dom0->diagnosis.findings, has_device)) add(*dom0);
    if (problems_.empty() && store::is_vm_report(head.message.boot_id)) {
      return not_found(fmt::format(
          "cannot diagnose the host: the report shows {} and no failure, but omits the others",
          plural(vm_count_, "VM")));
    }
    if (problems_.empty() && head.source().is_excerpt()) {
      return not_found(
          fmt::format("cannot diagnose the host: the input shows {} and no failure, but it is "
                      "partial",
                      plural(vm_count_, "VM")),
          std::string(diagnosis::kCompleteInputHint));
    }
    std::ranges::stable_sort(problems_, std::greater<>(), [](const Instance& instance) {
      return std::pair(instance.diagnosis.verdict(), instance.diagnosis.findings.front().at.seq);
    });
    const auto missing =
        VXS_TRY(investigator_.missing({.after_seq = since.seq, .since_us = since_us}));
    if (problems_.empty()) check_period(missing, since_text.empty(), since_us);
    if (context_.json()) {
      if (prints_period) context_.out.write(period_json_line(since_us, {}, summarise(since_us)));
      VXS_TRY(write_json());
    } else {
      const bool is_healthy = problems_.empty() && context_.limits.decisive() == nullptr;
      write_wrapped(context_.out, is_healthy ? Colour::kGreen : Colour::kBold, summarise(since_us));
      VXS_TRY(write_text());
      if (!investigator_.zombies().empty())
        write_wrapped(context_.out, Colour::kYellow,
                      "Note: " + zombie_note(context_, "every destroyed domain") + '.');
      if (!scope.empty()) write_wrapped(context_.out, Colour::kNone, "Scope: " + scope);
    }
    note_missing(context_, missing);
    return problems_.empty() ? Verdict::kHealthy : problems_.front().diagnosis.verdict();
  }

 private:
  void add(const Instance& instance) {
    const diagnosis::Lifecycle& vm = instance.diagnosis.vm;
    ++vm_count_;
    // One line stands for all instances of a loop.
    const bool is_listed = vm.shut_down_at && loop_members_.contains(vm.shut_down_at->seq);
    const diagnosis::Finding* const cause = instance.diagnosis.cause();
    if (is_listed || (cause != nullptr && cause->cause == diagnosis::Cause::kCrashLoop)) {
      for (const diagnosis::EarlierRun& run : vm.short_runs)
        loop_members_.insert(run.stopped_at.seq);
    }
    if (!is_listed && !instance.diagnosis.findings.empty()) problems_.push_back(instance);
  }

  /// A VM may have failed in a missing range. The default period need not include the time before
  /// the history, or before the host last lost its power.
  void check_period(const std::vector<reader::MissingRange>& missing, bool is_default,
                    std::optional<std::int64_t>& since_us) const {
    for (const reader::MissingRange& range : missing) {
      const bool is_power_cut = range.causes() == std::vector{store::LossCause::kUncleanShutdown};
      if (is_default && (!range.start_us || is_power_cut)) {
        since_us = std::max(since_us.value_or(0), range.end_us);
        return;
      }
      context_.limits.add({Limit::Kind::kMissingMoment, range.describe(),
                           fmt::format("use '--since {}' for the later period", range.last_seq),
                           range});
    }
  }

  Result<void> write_json() const {
    for (const Instance& instance : problems_) {
      const auto dependents = VXS_TRY(investigator_.dependents(instance));
      context_.out.write(
          json_line("diagnosis", diagnosis_json(instance.diagnosis, {}, dependents)));
    }
    return {};
  }

  [[nodiscard]] std::string summarise(std::optional<std::int64_t> since_us) const {
    std::vector<std::string> counts;
    for (const auto& [verdict, text] :
         {std::pair(Verdict::kFailed, "failed"), std::pair(Verdict::kUnknown, "unknown"),
          std::pair(Verdict::kInProgress, "in progress")}) {
      const auto count = std::ranges::count(problems_, verdict, [](const Instance& instance) {
        return instance.diagnosis.verdict();
      });
      if (count != 0) counts.push_back(fmt::format("{} {}", count, text));
    }
    // Rounding down would claim a period in which VMs were not examined.
    std::string since = since_us ? " since " + format_timestamp_ms(*since_us) : "";
    for (const std::string_view zeros : {".000", ":00"}) {
      if (!since.ends_with(zeros)) break;
      since.resize(since.size() - zeros.size());
    }
    const bool is_cut_short = problems_.size() >= kMaxListedProblems;
    const bool is_known = context_.limits.decisive() == nullptr;
    if (counts.empty())
      counts.emplace_back(is_known ? "No problems" : "Unknown: no recorded problem");
    return fmt::format("{} among {}{}{}", fmt::join(counts, ", "),
                       is_cut_short ? "the newest " : "", plural(vm_count_, "VM"), since);
  }

  Result<void> write_text() const {
    Output& out = context_.out;
    if (!problems_.empty()) out.write("\n");
    for (const Instance& instance : problems_) {
      const diagnosis::Diagnosis& diagnosis = instance.diagnosis;
      const diagnosis::Stamp& at = diagnosis.findings.front().at;
      constexpr std::size_t kSecondsLength = 8;
      const std::string time =
          at.is_inferred ? "" : format_time_of_day(at.time_us).substr(0, kSecondsLength) + ' ';
      write_wrapped(
          out, colour_of(diagnosis.verdict()),
          fmt::format("{}{} {}", time, instance_label(diagnosis.vm), diagnosis.summary()));
    }
    const auto orphans = VXS_TRY(find_orphans({repository_, investigator_.head().tree}));
    if (!problems_.empty() || !orphans.empty()) out.write("\n");
    if (!problems_.empty()) {
      write_wrapped(out, Colour::kBold,
                    fmt::format("Next: Run {} to see the evidence for the first of these.",
                                suggest("why " + operand_of(problems_.front()))));
    }
    if (!orphans.empty()) {
      write_wrapped(out, Colour::kYellow,
                    fmt::format("Note: destroyed VMs left {} behind; {} lists them.",
                                plural(orphans.size(), "subtree"), suggest("vms --orphans")));
    }
    return {};
  }

  /// Returns the first of "web1@161" and "dom7@161" that selects the instance and needs no quotes.
  /// A conversion prefers "web1/7" and "dom7", because rotating a log renumbers its changes.
  [[nodiscard]] std::string operand_of(const Instance& instance) const {
    const diagnosis::Lifecycle& vm = instance.diagnosis.vm;
    std::string by_domid = vm.operand_of(vm.domid);
    const std::size_t at = by_domid.find('@');
    if (at == std::string::npos) return by_domid;
    std::vector<std::string> operands;
    const bool is_plain = shell_word(vm.name) == vm.name && !vm.name.starts_with('-');
    if (!context_.source.conversion_note().empty()) {
      if (is_plain) operands.push_back(fmt::format("{}/{}", vm.name, vm.domid));
      operands.push_back(by_domid.substr(0, at));
    }
    if (is_plain) operands.push_back(vm.name + by_domid.substr(at));
    for (const std::string& operand : operands) {
      const auto found = investigator_.find(operand);
      if (found && found->diagnosis.vm.domid == vm.domid && found->first_seq == instance.first_seq)
        return operand;
    }
    return by_domid;
  }

  /// Returns a quoted command line that examines the same history at the same revision.
  [[nodiscard]] std::string suggest(const std::string& command) const {
    const std::string at = at_.empty() ? "" : " --at " + shell_word(at_);
    return with_source(context_.common, fmt::format("'vxs {}{}'", command, at));
  }

  Context& context_;
  const reader::Repository& repository_;
  const Investigator& investigator_;
  std::string at_;  ///< The value of --at.
  std::vector<Instance> problems_;
  std::set<Seq> loop_members_;  ///< The shutdowns that belong to a listed loop.
  std::size_t vm_count_ = 0;
};

int run(Context& context, const WhyOptions& raw_options) {
  WhyOptions options = raw_options;
  if (options.at.empty()) require_vm(context, options.vm);
  bool is_current = false;
  const auto repository = open_history(context, &is_current);
  const auto investigator = repository.and_then([&](const reader::Repository& opened) {
    return Investigator::open(context, opened, is_current, options.at);
  });
  const bool is_pool_wide = should_search_pool(context, options.vm, options.at);
  if (!investigator && !is_pool_wide) return report(context, investigator.error());
  const auto verdict = [&] {
    if (is_pool_wide) return explain_vm_in_pool(context, investigator, options);
    if (!options.vm.empty()) return explain_vm(context, *investigator, options);
    return HostOverview(context, *repository, *investigator, options.at)
        .run(options.since, options.period);
  }();
  if (verdict && options.vm.empty() && !context.json() && is_pool_selected(context)) {
    write_wrapped(context.out, Colour::kYellow,
                  with_source(context.common,
                              "Note: this covers only this host. Use --host for another one, and "
                              "see 'vxs pool status'."));
  }
  if (verdict) return exit_code_of(*verdict);
  // A script must be able to tell a VM that failed from one that cannot be found.
  const int exit_code = report(context, verdict.error());
  return exit_code == kExitFailure ? kExitUnknown : exit_code;
}

}  // namespace

Command why_command() {
  Command command(
      "why",
      "Explain why a VM or one of its devices does not work\n\n"
      "Prints the verdict, the evidence and the next thing to check. Without a VM, lists the VMs "
      "that failed recently or are waiting now. In a pool, finds a VM by its name or UUID on any "
      "host, and follows it through its migrations.\n\n"
      "Exits with status 0 if the VM is healthy, 1 if it failed, 4 if an operation is in progress, "
      "and 5 if the answer is unknown or the VM is not in the history.");
  WhyOptions& options = command.runs<WhyOptions>(run);
  command.add("VM", &options.vm, "VM to diagnose; VM@REV selects an earlier instance");
  command
      .add("DEVICE", &options.device,
           "Show every step for one device (vif0, vif8.0, xvda) or device type (vbd)")
      .at_most(2);
  add_at_option(command, options.at);
  command
      .add("--since", &options.since,
           "Without a VM, include VMs that ended after this revision (default: the last day or the "
           "last 75 VMs)")
      .takes("REV")
      .excludes("VM");
  add_period_option(command, options.period);
  command.use_pager();
  command.declare(kReadsHistory);
  command.examples = {"vxs why", "vxs why web1", "vxs why web1 vif0", "vxs why web1 --at 07:24"};
  return command;
}

}  // namespace vxs::tools
