// `vxs report`: writes a file that can be attached to a public bug report.
#include <fcntl.h>
#include <fmt/format.h>
#include <sys/mman.h>
#include <sys/utsname.h>
#include <unistd.h>

#include <algorithm>
#include <filesystem>
#include <string>
#include <utility>
#include <vector>

#include "daemon/config/config.hh"
#include "protocol/escape.hh"
#include "store/base/memory_file.hh"
#include "store/base/numbers.hh"
#include "store/base/read_text.hh"
#include "store/base/replace_file.hh"
#include "store/base/text.hh"
#include "store/base/version.hh"
#include "tools/vxs/cli/command_line.hh"
#include "tools/vxs/commands/commands.hh"
#include "tools/vxs/commands/top_requests.hh"
#include "tools/vxs/context/exit_code.hh"
#include "tools/vxs/context/since.hh"
#include "tools/vxs/conversion/running_daemon.hh"
#include "tools/vxs/health/process_usage.hh"
#include "tools/vxs/health/usage_format.hh"
#include "tools/vxs/output/json.hh"
#include "tools/vxs/output/permission.hh"
#include "tools/vxs/report/history_filter.hh"
#include "tools/vxs/report_file/report_file.hh"

namespace vxs::tools {
namespace {

struct ReportOptions {
  std::string vm, since, until, keep, output;
};

Result<KeptData> parse_kept_data(std::string_view text) {
  KeptData kept;
  for (const std::string_view item : split_nonempty(text, ',')) {
    if (item == "errors") {
      kept.errors = true;
    } else if (item == "vm-names") {
      kept.vm_names = true;
    } else if (item == "programs") {
      kept.programs = true;
    } else if (item.starts_with('/')) {
      std::string path = VXS_TRY(canonical_path(item));
      kept.subtrees.push_back(std::move(path));
    } else {
      return invalid(fmt::format(
          "invalid value '{}' for --keep: expected errors, vm-names, programs or an absolute path",
          item));
    }
  }
  return kept;
}

/// Runs another vxs command in this process, and returns its output and its diagnostics.
Result<std::pair<std::string, std::string>> capture_command(const std::string& line,
                                                            CommonOptions common,
                                                            const std::string& unpacked = "") {
  const auto views = split_words(line);
  const std::vector<std::string> words(views.begin(), views.end());
  std::vector<const char*> argv{"vxs", "--utc"};
  for (const std::string& word : words) argv.push_back(word.c_str());
  int exit_code = kExitOk;
  const auto invocation =
      parse_command_line(all_commands(), static_cast<int>(argv.size()), argv.data(), exit_code);
  if (!invocation) return io_error("cannot run 'vxs " + line + "'");
  common.json = invocation->common.json;
  const Descriptor output(::memfd_create("output", MFD_CLOEXEC)),
      errors(::memfd_create("errors", MFD_CLOEXEC));
  const Descriptor terminal(::fcntl(STDERR_FILENO, F_DUPFD_CLOEXEC, 0));
  if (!output || !errors || !terminal || ::dup2(errors.get(), STDERR_FILENO) < 0)
    return os_error("cannot capture the output of a command", errno);
  Output out(ColourMode::kNever, output.get());
  Source source(common, kReadsHistory);
  source.use_unpacked_report(unpacked);
  Limits limits(common, out, invocation->command.needs().claim);
  Context context{common, out, source, limits};
  exit_code = run_command(invocation->command, context);
  out.flush();
  ::dup2(terminal.get(), STDERR_FILENO);
  // Such an error may name local files.
  return std::pair(read_memory_file(output.get()), exit_code == kExitUnavailable
                                                       ? "The command failed.\n"
                                                       : read_memory_file(errors.get()));
}

/// Drops the suffix of a version, which a site can choose.
std::string numeric_version(const std::string& text) {
  return text.substr(0, text.find_first_not_of("0123456789."));
}

std::string describe_process_usage(std::string_view prefix, const Json& pid) {
  if (!pid.is_number()) return {};
  const auto usage = read_process_usage(pid.get<std::uint64_t>());
  if (!usage) return fmt::format("{}cpu_seconds: unavailable\n", prefix);
  return fmt::format(
      "{0}cpu_seconds: {1:.2f}\n{0}age_seconds: {2:.0f}\n{0}resident_memory_bytes: {3}\n", prefix,
      usage->cpu_seconds, usage->age_seconds, usage->resident_bytes);
}

std::string describe_stock_daemon(const std::string& socket) {
  const auto is_ocaml = is_oxenstored(socket);
  if (!is_ocaml) return "daemon: unavailable\n";
  const std::string text = fmt::format("daemon: {}\n", *is_ocaml ? "oxenstored" : "C xenstored");
  const auto run = std::filesystem::path(socket).parent_path().parent_path();
  for (const char* const file : {"xen/xenstored.pid", "xenstored.pid"}) {
    const auto pid =
        parse_integer<std::uint64_t>(trim(read_text((run / file).string()).value_or("")));
    // The file may be stale.
    if (pid && read_text(fmt::format("/proc/{}/comm", *pid))
                   .value_or("")
                   .starts_with(*is_ocaml ? "oxenstored" : "xenstored"))
      return text + describe_process_usage("daemon.", Json(*pid));
  }
  return text + "daemon.cpu_seconds: unavailable\n";
}

/// Lists versions, the kinds of problems and the daemon's counters, but none of its texts. Sets
/// `has_daemon` if the daemon has replied.
Result<std::string> describe_report_host(const Context& context, bool& has_daemon) {
  utsname host{};
  ::uname(&host);
  const auto xen = [](const std::string& part) {
    return numeric_version(read_text("/sys/hypervisor/version/" + part).value_or(""));
  };
  std::string text = fmt::format(
      "\n=== Host\nkernel: {} {}\nxen: {}\n", numeric_version(host.release), host.machine,
      xen("major").empty() ? "none" : xen("major") + '.' + xen("minor") + xen("extra"));
  const auto captured = VXS_TRY(capture_command("--json status", context.common));
  Json status = Json::parse(captured.first, nullptr, false);
  if (!status.is_object()) return text + "status: unavailable\n";
  const bool is_stock = context.source.is_stock_daemon();
  for (const Json& problem : status["problems"]) {
    const std::string kind = problem.value("problem", "");
    if (!is_stock || kind != "daemon-down") text += fmt::format("problem: {}\n", kind);
  }
  has_daemon = status["daemon"].is_object();
  if (has_daemon) {
    text += describe_process_usage("daemon.", status["daemon"]["pid"]);
    text += describe_process_usage("daemon.history_", status["daemon"]["history_pid"]);
  } else if (is_stock) {
    text += describe_stock_daemon(VXS_TRY(context.source.configured_location()).socket);
  } else {
    text += "daemon: unavailable\n";
  }
  for (const char* const section : {"daemon", "replication", "ha_store"}) {
    for (const auto& field : status[section].items()) {
      const Json& value = field.value();
      if (field.key() == "version" && value.is_string())
        text += fmt::format("{}.version: {}\n", section, numeric_version(value.get<std::string>()));
      if (value.is_number() || value.is_boolean())
        text += fmt::format("{}.{}: {}\n", section, field.key(), value.dump());
    }
  }
  return text;
}

class ReportWriter {
 public:
  ReportWriter(Context& context, ReportOptions options, KeptData kept)
      : context_(context),
        options_(std::move(options)),
        path_(options_.output.empty() ? "vxs-report.tar.gz" : options_.output),
        // A history has secrets if it was written with `redact-secrets` disabled.
        anonymiser_(std::move(kept), store::Redaction(config::Config().redaction_rules())) {}

  Result<void> run() {
    VXS_TRY(check_replaceable(path_));
    // An earlier report may be the only remaining evidence, or the source of this one.
    if (options_.output.empty() && ::access(path_.c_str(), F_OK) == 0) {
      return rejected(fmt::format("cannot write {}: it already exists", path_),
                      fmt::format("add '-o {}' to replace it, or choose another name", path_));
    }
    const bool describes_host = !context_.common.names_other_history();
    if (auto read = read_history(); !read) {
      // A fault of the history is itself worth reporting.
      const Error::Kind kind = read.error().kind;
      const bool is_fault =
          !has_commits_ || kind == Error::Kind::kIo || kind == Error::Kind::kDamaged;
      if (!describes_host || !is_fault || is_permission_error(read.error())) return read;
      print_warning("the report has no history", read.error());
    }
    std::string summary =
        fmt::format("Xenstore report, written by vxs {}. Times are in UTC.\nIt covers {}.\n",
                    version(), filtered_.coverage);
    if (!filtered_.history.main.is_null()) summary += VXS_TRY(summarise_history());
    bool has_daemon = false;
    if (describes_host) summary += VXS_TRY(describe_report_host(context_, has_daemon));
    if (has_daemon) summary += VXS_TRY(describe_load());
    summary += "\n=== Text that --keep has added\n";
    for (const std::string& kept : anonymiser_.extra_texts())
      summary += protocol::escaped(kept) + '\n';
    if (anonymiser_.extra_texts().empty()) summary += "None.\n";
    const std::string file = VXS_TRY(format_report_file(summary, filtered_.history));
    if (path_ == "-") {
      context_.out.write_raw(file);
    } else {
      if (const auto written = replace_file(path_, file, 0600); !written)
        return os_error("cannot write", path_, written.error());
      print_result(file.size());
    }
    context_.out.flush();
    if (!context_.json()) print_key();
    if (hides_cause_) {
      print_error(
          "warning: the cause of a failure is in an error message that the report withholds; add "
          "'--keep errors', and review the result");
    }
    return {};
  }

 private:
  Result<void> read_history() {
    if (options_.since.empty() && options_.until.empty()) require_vm(context_, options_.vm);
    bool is_current = false;
    const auto repository = VXS_TRY(open_history(context_, &is_current));
    VXS_TRY(repository.main_head());
    has_commits_ = true;
    const auto investigator =
        VXS_TRY(Investigator::open(context_, repository, is_current, options_.until));
    reader::LogFilter range;
    VXS_TRY(set_range(repository, options_.since, options_.until, range));
    const reader::CommitHead& last = investigator.head();
    if (!options_.until.empty() && (range.after_seq > range.up_to_seq.value_or(last.seq) ||
                                    range.since_us > range.until_us.value_or(last.time_us)))
      return invalid("invalid period: --since is later than --until");
    std::optional<Instance> vm;
    if (!options_.vm.empty()) {
      vm = VXS_TRY(investigator.find(options_.vm));
      const auto& end = vm->diagnosis.vm.ended_at;
      if (end && (end->seq <= range.after_seq || end->time_us < range.since_us)) {
        print_error(
            fmt::format("warning: the VM was destroyed before this period, at #{}; omit --since to "
                        "include its run",
                        end->seq));
      }
      (void)anonymiser_.vm_name(vm->diagnosis.vm.name);  // It gets the first number.
      vm_operand_ = fmt::format("dom{}", vm->diagnosis.vm.domid);
      if (vm->end_seq != ~Seq{0}) vm_operand_ = vm->diagnosis.vm.operand_of(vm->diagnosis.vm.domid);
    }
    const ReportScope scope =
        VXS_TRY(select_report_scope(repository, investigator, vm ? &*vm : nullptr, range));
    if (scope.is_limited) {
      print_error(
          fmt::format("warning: the report has only the newest {} commits; choose the period with "
                      "--since and --until",
                      kDefaultReportCommits));
    }
    filtered_ = VXS_TRY(filter_history(repository, scope, anonymiser_));
    return {};
  }

  /// The commands read only the filtered history, so they cannot reveal anything else.
  Result<std::string> summarise_history() {
    const auto unpacked = unpack_report(filtered_.history);
    if (!unpacked && unpacked.error().kind == Error::Kind::kDamaged) return report_too_large();
    if (!unpacked) return with_context("cannot write the report", unpacked.error());
    CommonOptions common;
    common.repository = "REPORT";
    common.subjects = context_.common.subjects;
    std::string text =
        "Words such as vm-1, node-2, program-3 and withheld-4 are placeholders, and so are "
        "UUIDs that start with zeros.\n"
        "Open it with 'vxs -R REPORT log' or 'vxs -R REPORT web', where REPORT is the archive.\n";
    const std::vector<std::string> commands{"why " + vm_operand_,
                                            "vms -n 30",
                                            "top conflicts",
                                            "log --races -n 50",
                                            "log --failed -n 50",
                                            "log --op refused -n 50",
                                            "log --graph -n 200 " + vm_operand_};
    for (const std::string& command : commands) {
      const auto captured = VXS_TRY(capture_command(command, common, (*unpacked)->path()));
      text += fmt::format("\n=== vxs {}\n{}", trim(command), captured.first);
      // Without a VM, `why` lists only recent failures.
      if (command.starts_with("why") || (vm_operand_.empty() && command.starts_with("vms")))
        hides_cause_ |= anonymiser_.has_withheld_error(captured.first);
      for (const std::string_view line : split_lines(captured.second)) {
        const auto has = [line](const std::string& part) {
          return line.find(part) != std::string_view::npos;
        };
        if (!has(filtered_.coverage) && !has((*unpacked)->path())) text.append(line) += '\n';
      }
    }
    return text;
  }

  /// A report on one VM has only the counters of other VMs. Programs may read their paths too.
  Result<std::string> describe_load() {
    constexpr std::uint64_t kMaxRows = 30;
    auto load = query_daemon_load(context_, AuthorFilter(), kMaxRows);
    const std::string heading = "\n=== vxs top requests\n";
    if (!load) return heading + "The command failed.\n";
    for (DaemonLoad::Client& client : load->clients) {
      client::ClientActivity& activity = client.activity;
      const bool is_covered =
          options_.vm.empty() || vm_operand_ == domain_label(activity.domid, "");
      client.vm_name = is_covered ? anonymiser_.vm_name(client.vm_name) : "";
      activity.most_read_path = is_covered ? anonymiser_.path(activity.most_read_path) : "";
      activity.command = anonymiser_.program(activity.command);
      for (auto& caller : activity.callers) caller.command = anonymiser_.program(caller.command);
    }
    for (auto& holder : load->holders) holder.command = anonymiser_.program(holder.command);
    const Descriptor file(::memfd_create("load", MFD_CLOEXEC));
    if (!file) return os_error("cannot capture the output of a command", errno);
    Output out(ColourMode::kNever, file.get());
    write_daemon_load(out, *load);
    out.flush();
    return heading + read_memory_file(file.get());
  }

  void print_result(std::size_t bytes) {
    if (context_.json()) {
      Json key = Json::array();
      for (const char* const kind : {"vm", "program", "node"}) {
        for (const auto& [placeholder, original] : anonymiser_.key(kind))
          key.push_back({{"placeholder", placeholder}, {"original", protocol::escaped(original)}});
      }
      return context_.out.write(json_line("report", {{"file", path_},
                                                     {"size_bytes", bytes},
                                                     {"coverage", filtered_.coverage},
                                                     {"placeholders", key}}));
    }
    const std::string file = shell_word(path_);
    context_.out.write(fmt::format(
        "Wrote {0} ({1} KiB).\nIt covers {2}.\n"
        "Kept: times, domain and process IDs, permissions, and Xen's names, states and "
        "parameters.\n"
        "{3}\nReview it before you attach it:\n    tar -xOf {0} {4}\n",
        file, (bytes + 1023) / 1024, filtered_.coverage,
        options_.keep.empty()
            ? "Other text is withheld; '--keep errors' adds the messages of scripts and drivers."
            : "The text that --keep has added can contain real names; the summary lists it.",
        kReportSummary));
    if (!filtered_.history.main.is_null())
      context_.out.write(fmt::format("    vxs -R {} log -p\n", file));
  }

  /// Uses standard error, because a user may attach the redirected output too.
  void print_key() {
    constexpr std::size_t kMaxPerKind = 10;
    std::string text;
    for (const char* const kind : {"vm", "program", "node"}) {
      auto key = anonymiser_.key(kind);
      key.resize(std::min(key.size(), kMaxPerKind));
      for (const auto& [placeholder, original] : key)
        text += fmt::format("\n    {:<11} {}", placeholder, protocol::escaped(original));
    }
    if (!text.empty())
      print_error("note: placeholders (keep this list private; --json lists all):" + text);
  }

  Context& context_;
  ReportOptions options_;
  const std::string path_;
  Anonymiser anonymiser_;
  FilteredHistory filtered_{.coverage = "no history, because none could be read"};
  std::string vm_operand_;
  bool has_commits_ = false, hides_cause_ = false;
};

int run(Context& context, const ReportOptions& options) {
  if (options.output == "-" && (context.json() || context.out.is_terminal()))
    return report(context, invalid("cannot write the report to a terminal or as JSON"));
  const auto written = parse_kept_data(options.keep).and_then([&](KeptData kept) {
    return ReportWriter(context, options, std::move(kept)).run();
  });
  return written ? kExitOk : report(context, written.error());
}

}  // namespace

Command report_command() {
  Command command(
      "report",
      "Write a file to attach to a public bug report\n\n"
      "The file has a summary and a small history, which 'vxs -R FILE' opens. Names and values "
      "become placeholders, except for those that Xen defines, such as device states.");
  ReportOptions& options = command.runs<ReportOptions>(run);
  command.add("VM", &options.vm, "Cover only this VM and the changes that collided with it");
  command
      .add("--since", &options.since,
           "Start after this revision (default: the VM's creation; at most 10000 commits)")
      .takes("REV");
  command.add("--until", &options.until, "End at this revision").takes("REV");
  command
      .add("--keep", &options.keep,
           "Also keep errors, vm-names, programs or the subtree /PATH; separate them with commas")
      .takes("LIST");
  command
      .add("-o,--output", &options.output,
           "Write or replace this file (default: a new vxs-report.tar.gz; -: standard output)")
      .takes("FILE");
  command.declare(kReadsHistory.claiming(Claim::kOwnStatus));
  command.examples = {"vxs report web1",
                      "vxs report --since 1h --keep errors,/tool/agent -o race.tar.gz"};
  return command;
}

}  // namespace vxs::tools
