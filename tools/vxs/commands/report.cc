// `vxs report`: collects diagnostics for a bug report, with secrets masked.
#include <fmt/format.h>
#include <sys/utsname.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <cstdio>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "daemon/config/config.hh"
#include "store/base/read_text.hh"
#include "store/base/result.hh"
#include "store/base/subprocess.hh"
#include "store/base/text.hh"
#include "store/base/version.hh"
#include "store/history/format/redaction.hh"
#include "store/history/reader/change_log.hh"
#include "store/history/reader/requests.hh"
#include "store/history/reader/revision.hh"
#include "tools/vxs/commands/commands.hh"
#include "tools/vxs/commands/quota.hh"
#include "tools/vxs/commands/status.hh"
#include "tools/vxs/commands/vms.hh"
#include "tools/vxs/commands/why.hh"
#include "tools/vxs/commits/entry.hh"
#include "tools/vxs/commits/entry_summary.hh"
#include "tools/vxs/context/daemon_state.hh"
#include "tools/vxs/context/exit_code.hh"
#include "tools/vxs/context/since.hh"
#include "tools/vxs/output/display.hh"
#include "tools/vxs/output/json.hh"
#include "tools/vxs/output/report_filter.hh"

namespace vxs::tools {
namespace {

struct ReportOptions {
  std::string vm;     ///< VM to diagnose, if any
  std::string since;  ///< default: the most recent commits
  bool values = false;
};

constexpr std::uint64_t kMaxVms = 30;
constexpr std::uint64_t kDefaultMaxCommits = 500;
constexpr const char* kDaemonLogCommand =
    "journalctl --no-pager --output=short-iso --lines=300 SYSLOG_IDENTIFIER=xenstored + "
    "_SYSTEMD_UNIT=vxenstored.service _SYSTEMD_UNIT=vxenstored-replicate.service "
    "_SYSTEMD_UNIT=vxenstored-ha.service _SYSTEMD_UNIT=vxenstored-archive.service 2>/dev/null";

std::string first_line(const std::string& file) {
  const std::string text = read_text(file).value_or("");
  return text.substr(0, text.find('\n'));
}

/// Returns PRETTY_NAME from os-release(5) without its quotes, or "" if it is missing.
std::string os_name() {
  const std::string text = read_text("/etc/os-release").value_or("");
  for (std::string_view name : split_lines(text)) {
    if (!consume_prefix(name, "PRETTY_NAME=")) continue;
    const bool is_quoted = name.starts_with('"') || name.starts_with('\'');
    return std::string(is_quoted ? name.substr(1, name.size() - 2) : name);
  }
  return {};
}

std::vector<std::pair<std::string, std::string>> host_details() {
  utsname host{};
  uname(&host);
  const auto now = std::chrono::system_clock::now().time_since_epoch();
  const std::string xen = "/sys/hypervisor/version/";
  std::string version = first_line(xen + "major");
  if (!version.empty()) version += '.' + first_line(xen + "minor") + first_line(xen + "extra");
  return {{"vxs", std::string(vxs::version())},
          {"time", reader::format_utc_time(
                       std::chrono::duration_cast<std::chrono::microseconds>(now).count())},
          {"system", os_name()},
          {"kernel", fmt::format("{} {} {}", host.sysname, host.release, host.machine)},
          {"xen", version.empty() ? "none" : version},
          {"boot", current_boot_id()}};
}

/// Converts the labelled strings of host_details() to the fields of a "report_host" object.
Json host_json(const Json& details) {
  const auto field = [&](const char* label) {
    const std::string text = details.at(label);
    return text == "none" ? Json() : or_null(text);
  };
  return {{"vxs_version", field("vxs")},   {"time", field("time")},
          {"os_release", field("system")}, {"kernel", field("kernel")},
          {"xen_version", field("xen")},   {"boot_id", field("boot")}};
}

/// Returns true if the node's value only describes the interaction of drivers and the toolstack,
/// and so contains no private data.
bool is_safe_to_show(std::string_view path) {
  constexpr std::array<std::string_view, 11> kNames{
      "state",       "online",  "hotplug-status", "hotplug-error", "error",   "frontend",
      "frontend-id", "backend", "backend-id",     "domid",         "shutdown"};
  return std::ranges::find(kNames, path.substr(path.rfind('/') + 1)) != kNames.end();
}

class Report {
 public:
  Report(Context& context, const ReportOptions& options) : context_(context), options_(options) {}

  /// Describes this host, which need not be related to a history that --repository selects.
  void write_host() {
    begin_section("host");
    Json json;
    for (const auto& [key, value] : host_details()) {
      json[key] = value;
      if (!context_.json()) context_.out.write(fmt::format("{:<8} {}\n", key + ':', value));
    }
    if (context_.json()) context_.out.write(json_line("report_host", host_json(json)));
  }

  void write() {
    const bool describes_host = context_.common.repository.empty();
    if (describes_host) write_host();
    begin_section("vxs status --all");
    (void)run(context_, StatusOptions{.all = true});
    if (describes_host) {
      begin_section("vxs quota");
      (void)run(context_, QuotaOptions{});
    }
    begin_section(options_.vm.empty() ? "vxs why" : "vxs why " + options_.vm);
    WhyOptions why;
    why.vm = options_.vm;
    (void)run(context_, why);
    begin_section("vxs vms");
    VmsOptions vms;
    vms.limit = kMaxVms;
    (void)run(context_, vms);
    begin_section(options_.values ? "vxs log -p" : "vxs log -p (most values hidden)");
    if (const auto result = write_log(); !result) (void)report(context_, result.error());
    if (!describes_host) return;
    begin_section("daemon log");
    write_daemon_log();
  }

 private:
  void begin_section(const std::string& title) {
    if (context_.json()) {
      context_.out.write(json_line("report_section", {{"title", title}}));
    } else {
      context_.out.write(std::exchange(is_first_section_, false) ? "" : "\n");
      context_.out.write(Colour::kBold, "=== " + title);
      context_.out.write("\n");
    }
  }

  Result<void> write_log() {
    const auto repository = VXS_TRY(open_history(context_));
    const auto head = VXS_TRY(repository.main_head());
    reader::LogFilter filter;
    VXS_TRY(set_range(repository, options_.since, "", filter));
    reader::VmLabels labels(repository);
    std::uint64_t commits = 0;
    return reader::walk_log(repository, head, filter, [&](const auto& commit) {
      write_commit(commit, labels);
      return !options_.since.empty() || ++commits < kDefaultMaxCommits;
    });
  }

  void write_commit(const reader::HistoryCommit& commit, reader::VmLabels& labels) {
    Json requests = Json::array();
    for (const auto& [key, name, text] : commit.trailers()) {
      using enum store::TrailerKey;
      if (key == kRequest) requests.push_back(hide_value(text));
      if (key == kDomainEvent || key == kConflictsWith || key == kOverwrote)
        requests.push_back(fmt::format("{}: {}", name, text));
    }
    const std::string author = commit_author(commit, labels);
    if (context_.json()) {
      context_.out.write(
          json_line("report_commit", {{"seq", commit.seq()},
                                      {"time", reader::format_utc_time(commit.time_us)},
                                      {"author", author},
                                      {"details", std::move(requests)}}));
      return;
    }
    context_.out.write(
        fmt::format("#{}  {}  {}\n", commit.seq(), format_timestamp_ms(commit.time_us), author));
    for (const auto& request : requests) {
      context_.out.write("    " + request.get<std::string>() + "\n");
    }
  }

  /// Returns a Request trailer with its value replaced by "(hidden)", unless the value may be
  /// shown.
  [[nodiscard]] std::string hide_value(const std::string& request) const {
    auto fields = store::RequestTrailer::parse(request);
    const std::string_view path = fields.path;
    if (fields.value.empty() || fields.op() == store::Op::kPerms || !path.starts_with('/'))
      return request;
    if ((options_.values || is_safe_to_show(path)) && !secrets_.hides(path, fields.value))
      return request;
    fields.value = "(hidden)";
    return fields.format();
  }

  void write_daemon_log() {
    const auto log = capture_output({.arguments = {"/bin/sh", "-c", kDaemonLogCommand}});
    if (!log) return;
    for (const std::string_view line : split_lines(log->text)) {
      context_.out.write(context_.json() ? json_line("report_log", {{"line", line}})
                                         : fmt::format("{}\n", line));
    }
  }

  Context& context_;
  const ReportOptions& options_;
  /// The history contains these secrets if it was written with `redact-secrets` disabled.
  const store::Redaction secrets_{config::Config().redaction_rules()};
  bool is_first_section_ = true;
};

int run(Context& context, const ReportOptions& options) {
  if (!context.common.repository.empty()) {
    const auto repository = open_repository(context.common.repository);
    if (!repository) return report(context, repository.error());
  }
  context.out.filter_lines([is_json = context.json()](std::string_view line) {
    return filter_report_line(line, is_json);
  });
  Report(context, options).write();
  context.out.flush();
  return kExitOk;
}

}  // namespace

Command report_command() {
  Command command(
      "report",
      "Collect diagnostics for a bug report\n\n"
      "Prints host details, status, quotas, recent VMs, recent changes and the daemon's log. Most "
      "values are hidden, but VM names, paths and command names are included. Review the report "
      "before you share it.");
  ReportOptions& options = command.runs<ReportOptions>(run);
  command.add("VM", &options.vm, "Include the output of 'vxs why' for this VM");
  command
      .add("--since", &options.since,
           "Include all changes after this revision (default: the last 500 commits)")
      .takes("REV");
  command.add("--values", &options.values,
              "Print all values; credentials and known secrets stay masked");
  command.use_pager();
  command.declare(kReadsHistory);
  command.examples = {"vxs report web1 > report.txt",
                      "vxs report --since 1h --values > report.txt"};
  return command;
}

}  // namespace vxs::tools
