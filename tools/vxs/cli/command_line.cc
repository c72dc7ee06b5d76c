#include "tools/vxs/cli/command_line.hh"

#include <cstdlib>
#include <ctime>
#include <iostream>

#include <CLI/CLI.hpp>

#include "store/base/numbers.hh"
#include "store/base/version.hh"
#include "tools/vxs/cli/help.hh"
#include "tools/vxs/context/exit_code.hh"

namespace vxs::tools {
namespace {

/// Expands "8080", ":8080" and "localhost:8080" to "127.0.0.1:8080".
std::string with_loopback_host(std::string address) {
  const std::size_t port = address.rfind(':') + 1;  // 0 if there is no colon
  const std::string host = address.substr(0, port);
  const bool has_port = parse_integer<std::uint16_t>(address.substr(port)).has_value();
  if (has_port && (host.empty() || host == ":" || host == "localhost:")) {
    address.replace(0, port, "127.0.0.1:");
  }
  return address;
}

void add_common_options(CLI::App& app, CommonOptions& common, std::string& colour) {
  app.add_option("--state-dir", common.state_dir,
                 "Use this state directory (default: from the configuration)")
      ->type_name("DIR");
  app.add_option("--config", common.config, "Read this vxenstored configuration file")
      ->type_name("FILE");
  app.add_option("--repository", common.repository,
                 "Read this history repository, such as a clone (default: "
                 "<state-dir>/history.git)")
      ->type_name("DIR");
  app.add_option("--color", colour,
                 "Use colour: auto (default), always or never; always if WHEN is omitted")
      ->type_name("WHEN")
      ->check(CLI::IsMember({"auto", "always", "never"}));
  app.add_flag_callback(
      "--utc",
      [] {
        setenv("TZ", "UTC0", 1);
        tzset();
      },
      "Print and interpret times in UTC");
  app.add_flag("--json", common.json, "Print one JSON object per line");
  app.add_flag("--no-pager", common.no_pager, "Do not use a pager ($VXS_PAGER, $PAGER or less)");
}

/// Storage that CLI11 fills in while parsing. Only the options of the selected subcommand are
/// returned to the caller.
struct ParsedArguments {
  Options options;
  std::string colour = "auto";
  LogOptions log;
  ShowOptions show;
  AtOptions at;
  std::string at_action;
  DiffOptions diff;
  BlameOptions blame;
  ConflictsOptions conflicts;
  PathOptions path;
  StatusOptions status;
  MetricsOptions metrics;
  QuotaOptions quota;
  FsckOptions fsck;
  ExportOptions export_;
  ImportOptions import_;
  WhyOptions why;
  PinOptions pin;
  RedactOptions redact;
  VmsOptions vms;
  RestoreOptions restore;
  WaitOptions wait;
  TopOptions top;
  WatchesOptions watches;
  ReportOptions report;
  WebOptions web;
  std::vector<std::string> help_topic;
};

void add_log(CLI::App& app, ParsedArguments& parsed) {
  CLI::App* log = app.add_subcommand(
      "log",
      "List changes, newest first\n\n"
      "On a terminal, the columns are the time, sequence number, author, VM and change. In a pipe "
      "or file, they are the sequence number, full time, commit ID and subject.");
  log->add_option("FILTER", parsed.log.paths,
                  "Select a PATH, glob, VM, range (A..B) or last REV to show. A number is a REV; "
                  "write dom7 for a domain. A PATH includes its descendants, but a glob does not: "
                  "* matches within one component and ** any number of components");
  log->add_flag("-p,--patch", parsed.log.patch, "Show the changed values and permissions");
  log->add_option("--since", parsed.log.since, "Show changes after this revision or time")
      ->type_name("REV");
  log->add_option("--until", parsed.log.until, "Show changes up to this revision or time")
      ->type_name("REV");
  log->add_option("--by,--author", parsed.log.by,
                  "Show changes made by this command, process or VM (alias: --author)")
      ->type_name("COMMAND|PID|VM");
  log->add_option("--domain", parsed.log.domain, "Show changes made by this domain")
      ->type_name("VM");
  log->add_option("--vm", parsed.log.vm, "Show this VM's nodes, devices and domain events")
      ->type_name("VM");
  log->add_option("--op", parsed.log.op,
                  "Show one operation (create, write, rm, perms), domain event (introduced, "
                  "shutdown, resumed, uuid-changed, released) or internal commit type (snapshot, "
                  "gap, split)")
      ->type_name("OP");
  log->add_option("--value", parsed.log.value, "Show changes whose new value contains TEXT")
      ->type_name("TEXT");
  log->add_option("--grep", parsed.log.grep,
                  "Search subjects, paths and new values with an extended regular expression")
      ->type_name("REGEX");
  log->add_flag("-i,--ignore-case", parsed.log.ignore_case, "Ignore case in --grep");
  log->add_flag("--commits", parsed.log.commits, "Show commit IDs on a terminal too");
  log->add_flag("--oneline", parsed.log.oneline, "Show only sequence numbers and subjects");
  log->add_flag("-r,--reverse", parsed.log.reverse, "Show the oldest change first");
  log->add_option("-n,--limit", parsed.log.limit,
                  "Show only the newest COUNT changes (or -COUNT; 0: all)")
      ->type_name("COUNT");
  log->add_option("--pin", parsed.log.pin, "Show the changes that this pin retains")
      ->type_name("NAME");
  log->add_flag("-f,--follow", parsed.log.follow, "Keep printing new changes as they happen");
  log->footer(
      "Examples:\n"
      "  vxs log -5\n"
      "  vxs log web1 --since '1 hour ago'\n"
      "  vxs log -p 80..HEAD /tool\n"
      "  vxs log -i --grep 'bridge|hotplug'\n"
      "  vxs log -f 'web1:device/*/*/state'");
}

void add_revision_commands(CLI::App& app, ParsedArguments& parsed) {
  CLI::App* show = app.add_subcommand("show", "Show a commit and its changes");
  show->add_option("REV", parsed.show.revision, "Revision to show (default: HEAD)");
  show->footer(
      "Examples:\n"
      "  vxs show\n"
      "  vxs show 83\n"
      "  vxs show HEAD~2");

  CLI::App* at = app.add_subcommand("at", "Read or list nodes at a past revision");
  at->add_option("REV", parsed.at.revision, "Sequence number, commit, pin or time")->required();
  at->add_option("ACTION", parsed.at_action, "ls or read")
      ->required()
      ->check(CLI::IsMember({"ls", "read"}));
  at->add_option("PATH", parsed.at.path, "Xenstore path")->required();
  at->add_flag("--raw", parsed.at.raw, "Print the value without escaping or a newline (read)");
  at->add_flag("-p,--permissions", parsed.at.permissions, "Show permissions (ls)");
  at->add_option("--depth", parsed.at.depth, "Descend at most COUNT levels (ls; 0: all)")
      ->type_name("COUNT");
  at->footer(
      "Examples:\n"
      "  vxs at '10 minutes ago' ls web1:device\n"
      "  vxs at 83^ read /local/domain/1/name");

  CLI::App* diff = app.add_subcommand("diff", "Compare two revisions or two VM starts");
  diff->add_option("A", parsed.diff.from, "Old REV, or a range A..B; with --starts, a VM")
      ->required();
  CLI::Option* const to =
      diff->add_option("B", parsed.diff.to, "New REV (default: HEAD); with --starts, a VM");
  CLI::Option* const path = diff->add_option("PATH", parsed.diff.path, "Compare only this subtree");
  diff->add_flag("--starts", parsed.diff.starts,
                 "Compare the starts of VMs A and B, such as a good and a failed one")
      ->needs(to)
      ->excludes(path);
  diff->footer(
      "Examples:\n"
      "  vxs diff HEAD~3\n"
      "  vxs diff 10..20\n"
      "  vxs diff yesterday /tool\n"
      "  vxs diff --starts web1 mail1");

  CLI::App* blame = app.add_subcommand("blame", "Show who last changed each node in a subtree");
  blame->add_option("PATH", parsed.blame.path, "Xenstore path")->required();
  blame->footer(
      "Examples:\n"
      "  vxs blame /local/domain/0/backend/vif/1/0\n"
      "  vxs blame web1:memory/target");
}

void add_other_commands(CLI::App& app, ParsedArguments& parsed) {
  CLI::App* conflicts = app.add_subcommand(
      "conflicts",
      "List failed transactions and the changes they conflicted with\n\n"
      "Lists transactions that failed with EAGAIN, newest first. The history retains the last "
      "1,000, and at most 50 per domain.");
  conflicts->add_option("--since", parsed.conflicts.since, "Show conflicts after this revision")
      ->type_name("REV");
  conflicts
      ->add_option("--domain", parsed.conflicts.domain,
                   "Show only conflicts that this domain lost or caused")
      ->type_name("VM");
  conflicts->footer(
      "Examples:\n"
      "  vxs conflicts --since 1h\n"
      "  vxs conflicts --domain web1");

  CLI::App* path = app.add_subcommand(
      "path",
      "Print a node's location in the Git repository\n\n"
      "A node with children is a directory, and its value is in the file .value. If the node does "
      "not exist, prints the location that it would have and exits with status 1.");
  path->add_option("PATH", parsed.path.path, "Node to locate")->required();
  path->add_option("--at", parsed.path.revision, "Use this revision (default: HEAD)")
      ->type_name("REV");
  path->footer(
      "Examples:\n"
      "  vxs path web1:name\n"
      "  git -C /var/lib/vxenstored/history.git show main:$(vxs path /tool/a)");

  CLI::App* status = app.add_subcommand(
      "status",
      "Show the daemon's health and current problems\n\n"
      "Lists problems with advice, most severe first, then summarises the store, clients, journal "
      "and history. Exits with status 1 if a problem is critical.");
  status->add_flag("--all", parsed.status.all, "Show every problem and every status field");
  status->footer(
      "Examples:\n"
      "  vxs status\n"
      "  vxs status --all --json");

  CLI::App* metrics = app.add_subcommand(
      "metrics",
      "Export Prometheus metrics\n\n"
      "Prints the metrics once, writes them to a file for node_exporter's textfile collector, or "
      "serves them over HTTP at /metrics.");
  CLI::Option* const output = metrics
                                  ->add_option("--output", parsed.metrics.output,
                                               "Replace this file atomically (-: standard output)")
                                  ->type_name("FILE");
  metrics
      ->add_option("--listen", parsed.metrics.listen,
                   "Serve HTTP on [HOST:]PORT (default host: 127.0.0.1)")
      ->type_name("ADDRESS")
      ->transform(with_loopback_host)
      ->excludes(output);
  metrics->footer(
      "Examples:\n"
      "  vxs metrics --listen 9817\n"
      "  vxs metrics --output /var/lib/prometheus/node-exporter/vxenstored.prom");

  CLI::App* quota = app.add_subcommand(
      "quota",
      "Show each domain's resource usage and quotas\n\n"
      "For each resource, shows the current usage, the limit, the peak usage and how often the "
      "quota was exceeded since the daemon started.");
  quota->add_option("VM", parsed.quota.domain, "Domain to show (default: all)");
  quota->footer(
      "Examples:\n"
      "  vxs quota\n"
      "  vxs quota web1");

  app.add_subcommand("retention",
                     "Show how far back the history reaches\n\n"
                     "Shows the age, size and daily growth of the full history and of its rollups, "
                     "and estimates the retention period at the configured size limit. The "
                     "estimate needs one hour of history.")
      ->footer(
          "Examples:\n"
          "  vxs retention");

  CLI::App* fsck = app.add_subcommand(
      "fsck",
      "Check the integrity of the journal and the history\n\n"
      "Reads the journal as the daemon does at start-up and verifies every reachable object in the "
      "history. Changes nothing. Exits with status 1 if it finds a problem.");
  fsck->add_option("--journal-dir", parsed.fsck.journal_dir,
                   "Check this journal (default: the daemon's)")
      ->type_name("DIR");
  fsck->footer(
      "Examples:\n"
      "  vxs fsck\n"
      "  vxs fsck --repository /backup/history.git");
}

void add_why(CLI::App& app, ParsedArguments& parsed) {
  CLI::App* why = app.add_subcommand(
      "why",
      "Explain why a VM or one of its devices failed to start\n\n"
      "Reports the earliest failure and the steps that led to it. Exits with status 0 if all "
      "required devices connected, and 1 otherwise.");
  why->add_option("VM", parsed.why.vm, "VM to diagnose; VM@REV selects an earlier instance")
      ->required();
  why->add_option("DEVICE", parsed.why.device,
                  "Show every step for one device (vif0, vif8.0, xvda) or device type (vbd)")
      ->expected(0, 2);
  why->footer(
      "Examples:\n"
      "  vxs why web1\n"
      "  vxs why web1 vif0\n"
      "  vxs why web1@07:24");
}

void add_pin(CLI::App& app, ParsedArguments& parsed) {
  CLI::App* pin = app.add_subcommand(
      "pin",
      "Name revisions and protect them from expiry\n\n"
      "A pin preserves a revision and every change in the ten minutes before it. Its name is valid "
      "wherever a revision is expected. The last three crashes of each VM are pinned "
      "automatically. Without a command, lists the pins.");
  pin->require_subcommand(0, 1);
  pin->footer(
      "Examples:\n"
      "  vxs pin add before-upgrade\n"
      "  vxs diff before-upgrade HEAD\n"
      "  vxs pin rm before-upgrade");

  CLI::App* add = pin->add_subcommand(
      "add",
      "Pin a revision\n\n"
      "Pins share 5% of the history's size limit; if they need more, each pin preserves only its "
      "newest changes. Requires a running daemon.");
  add->add_option("NAME", parsed.pin.name,
                  "Name of the pin: a letter, followed by letters, digits, '-', '_' or '.'")
      ->required();
  add->add_option("REV", parsed.pin.revision, "Revision to pin (default: HEAD)");
  add->footer(
      "Examples:\n"
      "  vxs pin add before-upgrade\n"
      "  vxs pin add outage 07:24");

  pin->add_subcommand("list", "List pins, newest first (alias: ls)")
      ->alias("ls")
      ->footer(
          "Examples:\n"
          "  vxs pin list");

  CLI::App* rm = pin->add_subcommand("rm", "Remove a pin\n\nRequires a running daemon.");
  rm->add_option("NAME", parsed.pin.name, "Pin to remove")->required();
  rm->callback([&parsed] { parsed.pin.remove = true; });
  rm->footer(
      "Examples:\n"
      "  vxs pin rm before-upgrade");
}

/// Adds the commands that modify the history. The daemon executes them on behalf of vxs.
void add_history_admin_commands(CLI::App& app, ParsedArguments& parsed) {
  add_pin(app, parsed);

  CLI::App* redact = app.add_subcommand(
      "redact",
      "Remove secret values from the history\n\n"
      "Rewrites every commit without the matching values, and redacts them in new commits too. "
      "Node names and permissions remain. Requires a running daemon and enough free space for a "
      "second copy of the history. This cannot be undone.");
  redact->add_option("PATH|GLOB", parsed.redact.path,
                     "Path or pattern to redact (default: known secrets and credentials)");
  redact
      ->add_flag("--history", parsed.redact.history,
                 "Confirm the rewrite, which changes all commit IDs")
      ->required();
  redact->footer(
      "Examples:\n"
      "  vxs redact --history\n"
      "  vxs redact --history '/local/domain/*/data/password'");
}

void add_vms(CLI::App& app, ParsedArguments& parsed) {
  CLI::App* vms = app.add_subcommand(
      "vms",
      "List current and past VMs\n\n"
      "Prints one line per domain instance, newest first, with its start time, duration, devices "
      "and state.");
  vms->add_option("VM", parsed.vms.vm, "List only the instances of this VM");
  vms->add_option("--since", parsed.vms.since, "List only VMs that existed after this revision")
      ->type_name("REV");
  vms->add_option("-n,--limit", parsed.vms.limit, "List at most COUNT VMs (0: all)")
      ->type_name("COUNT");
  vms->add_flag("--orphans", parsed.vms.orphans,
                "List only destroyed VMs with orphaned nodes, and those nodes");
  vms->footer(
      "Examples:\n"
      "  vxs vms --since today\n"
      "  vxs vms web1\n"
      "  vxs vms --orphans");
}

void add_top(CLI::App& app, ParsedArguments& parsed) {
  CLI::App* top = app.add_subcommand(
      "top",
      "Rank clients or paths by number of changes\n\n"
      "Shows the number of changes and the peak rate for each client (a VM or process) or each "
      "path.");
  top->add_option("--by", parsed.top.by, "Group by client (default) or path")
      ->type_name("KEY")
      ->check(CLI::IsMember({"client", "path"}));
  top->add_option("--since", parsed.top.since,
                  "Count changes after this revision (default: the last 10,000 commits)")
      ->type_name("REV");
  top->add_option("--until", parsed.top.until, "Count changes up to this revision")
      ->type_name("REV");
  top->add_option("-n,--limit", parsed.top.limit, "Show at most COUNT rows (default: 20; 0: all)")
      ->type_name("COUNT");
  top->footer(
      "Examples:\n"
      "  vxs top --since 1h\n"
      "  vxs top --by path -n 5");
}

void add_live_commands(CLI::App& app, ParsedArguments& parsed) {
  CLI::App* restore = app.add_subcommand(
      "restore",
      "Restore nodes and their permissions from the history\n\n"
      "Restores PATH and its descendants in one transaction. Nodes created after the revision are "
      "kept. Without --apply, only prints the changes.\n\n"
      "Undoes one client's changes: the first client to change PATH after the revision. To protect "
      "other work, refuses nodes that a second client has changed, that a driver uses, that "
      "belonged to a "
      "destroyed domain, or whose value is not in the history. If any node is refused, changes "
      "nothing and exits with status 1.");
  restore->add_option("PATH", parsed.restore.path, "Subtree to restore")->required();
  restore->add_option("--at", parsed.restore.revision, "Restore from this revision")
      ->type_name("REV")
      ->required();
  CLI::Option* const apply =
      restore->add_flag("--apply", parsed.restore.apply, "Write the changes to the store");
  restore->add_flag("--dry-run")->description("Only print the changes (default)")->excludes(apply);
  restore->add_flag("--force", parsed.restore.force,
                    "Restore refused nodes too, and accept another host's history");
  restore->footer(
      "Examples:\n"
      "  vxs restore /tool/backup --at 5m\n"
      "  vxs restore /tool/backup --at 1234 --apply");

  CLI::App* wait = app.add_subcommand(
      "wait",
      "Wait until a node exists, is removed or has a value\n\n"
      "Watches the node and prints it when the condition is true. The path may belong to a VM that "
      "does not exist yet. Exits with status 1 on timeout.");
  wait->add_option("CONDITION", parsed.wait.condition,
                   "'PATH = VALUE', 'PATH != VALUE', PATH (exists) or '!PATH' (does not exist)")
      ->required();
  wait->add_option("--timeout", parsed.wait.timeout,
                   "Fail after this long, such as 10s or 2m30s (default: no timeout)")
      ->type_name("DURATION");
  wait->footer(
      "Examples:\n"
      "  vxs wait 'web1:device/vif/0/state = 4' --timeout 10s\n"
      "  vxs wait '!/local/domain/7'");

  CLI::App* watches = app.add_subcommand(
      "watches",
      "List the clients that watch a node\n\n"
      "Shows how many watch events were delivered, merged, coalesced or dropped on each connection "
      "since the daemon started, and how many are unread.");
  watches->add_option("PATH", parsed.watches.path, "Watched node")->required();
  watches->footer(
      "Examples:\n"
      "  vxs watches web1:device/vif/0/state\n"
      "  vxs watches @releaseDomain");

  CLI::App* report = app.add_subcommand(
      "report",
      "Collect diagnostics for a bug report\n\n"
      "Prints host details, status, quotas, recent VMs, recent changes and the daemon's log. Most "
      "values are hidden, but VM names, paths and command names are included. Review the report "
      "before you share it.");
  report->add_option("VM", parsed.report.vm, "Include the output of 'vxs why' for this VM");
  report
      ->add_option("--since", parsed.report.since,
                   "Include all changes after this revision (default: the last 500 commits)")
      ->type_name("REV");
  report->add_flag("--values", parsed.report.values,
                   "Print all values; credentials and known secrets stay masked");
  report->footer(
      "Examples:\n"
      "  vxs report web1 > report.txt\n"
      "  vxs report --since 1h --values > report.txt");

  CLI::App* web = app.add_subcommand(
      "web",
      "Serve the web UI\n\n"
      "Serves a read-only web UI until interrupted, and prints its URL and an SSH command for "
      "remote access. The URL contains a new access token each time. Anyone with the token can "
      "read all of Xenstore, including secrets.");
  web->add_option("--listen", parsed.web.listen,
                  "Listen on this port of 127.0.0.1 (0: any free port) or on this Unix socket "
                  "(default: web.socket in the run directory)")
      ->type_name("PORT|SOCKET")
      ->transform(with_loopback_host);
  web->footer(
      "Examples:\n"
      "  vxs web\n"
      "  vxs web --listen 8080");
}

void add_stream_commands(CLI::App& app, ParsedArguments& parsed) {
  CLI::App* export_command = app.add_subcommand(
      "export",
      "Write the store to a Xenstore migration stream\n\n"
      "Reads nodes, domains, guest watches and quotas from the journal, and reports anything that "
      "the stream cannot represent. The daemon may be running, unless it uses --durability "
      "memory.");
  export_command
      ->add_option("FILE", parsed.export_.file,
                   "File to replace atomically, or - for standard output")
      ->required();
  export_command
      ->add_option(
          "--stream-version", parsed.export_.version,
          "Write version 1 (for C xenstored) or 2 (default; for 'vxs import'). C xenstored "
          "4.22 also reads version 2, unless a watch has a depth")
      ->type_name("VERSION")
      ->check(CLI::IsMember({"1", "2"}));
  export_command
      ->add_option("--journal-dir", parsed.export_.journal_dir,
                   "Read this journal (default: the daemon's)")
      ->type_name("DIR");
  export_command->footer(
      "Examples:\n"
      "  vxs export --stream-version 1 state.dump\n"
      "  vxs export - | gzip > state.dump.gz");

  CLI::App* import_command = app.add_subcommand(
      "import",
      "Create a new store from a migration stream\n\n"
      "Reads a version 1 or 2 stream, or an oxenstored database, and writes a journal that "
      "vxenstored loads at its next start. Fails if a journal or history already exists. Import on "
      "the host that wrote the stream, without rebooting in between.");
  import_command->add_option("FILE", parsed.import_.file, "File to read, or - for standard input")
      ->required();
  import_command
      ->add_option("--journal-dir", parsed.import_.journal_dir,
                   "Create the journal here (default: from the configuration)")
      ->type_name("DIR");
  import_command->footer(
      "Examples:\n"
      "  vxs import state.dump\n"
      "  zcat state.dump.gz | vxs import -");
}

/// Adds `vxs fleet`, which passes its remaining arguments to vxenstored-replicate.
void add_fleet(CLI::App& app, ParsedArguments& parsed) {
  CLI::App* fleet = app.add_subcommand(
      "fleet",
      "Inspect the hosts, VMs and stores in etcd\n\n"
      "Without a command, lists the stores. Run 'vxs fleet COMMAND --help' or see "
      "vxenstored-replicate(8) for the options.");
  fleet->prefix_command()->fallthrough(false);
  // Without fallthrough, the global options must be declared again.
  fleet->option_defaults()->group("");
  add_common_options(*fleet, parsed.options.common, parsed.colour);
  fleet->footer(
      "Commands:\n"
      "  vms [PATTERN]        List VMs and the hosts they run on\n"
      "  watch                Print all VMs, then each change, as JSON lines\n"
      "  open STORE [-- CMD]  Run CMD or a shell on a temporary copy of a store\n"
      "  bootstrap STORE      Create an HA store in etcd from a journal\n"
      "\n"
      "Examples:\n"
      "  vxs fleet vms 'web*'\n"
      "  vxs fleet open host-a -- vxs log -n 3");
}

void add_help_commands(CLI::App& app, ParsedArguments& parsed) {
  CLI::App* help = app.add_subcommand("help", "Show help for vxs or for a command");
  help->add_option("COMMAND", parsed.help_topic, "Command to describe");
  help->footer(
      "Examples:\n"
      "  vxs help log\n"
      "  vxs help pin add");
  app.add_subcommand("version", "Print the version")
      ->footer(
          "Examples:\n"
          "  vxs version");
}

/// Rejects values that CLI11 accepts: an empty string, which usually comes from an unset shell
/// variable, and a negative count, which would wrap around.
void add_value_checks(CLI::App& command) {
  for (CLI::Option* const option : command.get_options()) {
    if (option->get_positional() || option->get_items_expected_max() == 0) continue;
    const bool is_count = option->get_type_name() == "COUNT";
    option->check([is_count, name = option->get_name()](const std::string& value) -> std::string {
      if (!value.empty() && !(is_count && value.starts_with('-'))) return {};
      return "invalid value '" + value + "' for " + name + ": expected " +
             (is_count ? "a non-negative integer" : "a non-empty value");
    });
  }
  for (CLI::App* const subcommand : command.get_subcommands([](CLI::App*) { return true; }))
    add_value_checks(*subcommand);
}

/// Replaces --color without a value by --color=always. An option with an optional value would
/// consume the command name in `vxs --color log`.
std::vector<const char*> expand_bare_colour(const CLI::App& app, int argc,
                                            const char* const* argv) {
  std::vector<const char*> args(argv, argv + argc);
  for (std::size_t i = 1; i < args.size() && std::string_view(args[i]) != "--"; ++i) {
    if (std::string_view(args[i]) != "--color") continue;
    const bool is_bare = i + 1 == args.size() || args[i + 1][0] == '-' || args[i + 1][0] == '/' ||
                         find_subcommand(app, args[i + 1]) != nullptr;
    if (is_bare) args[i] = "--color=always";
  }
  return args;
}

int print_usage_error(const CLI::App& command, const std::string& message) {
  std::cerr << "vxs: " << printable(message) << '\n' << format_short_usage(command);
  return kExitUsage;
}

/// Implements `vxs help [COMMAND...]`. Returns the exit code.
int print_help_topic(const CLI::App& app, const std::vector<std::string>& topic) {
  const CLI::App* command = &app;
  for (const std::string& name : topic) {
    if (command->get_prefix_command()) break;  // its subcommands belong to another program
    const CLI::App* const subcommand = find_subcommand(*command, name);
    if (subcommand == nullptr) {
      return print_usage_error(*command, describe_unknown_command(*command, name));
    }
    command = subcommand;
  }
  std::cout << format_help(*command);
  return kExitOk;
}

CommandOptions selected_options(const CLI::App& app, const ParsedArguments& parsed) {
  if (app.got_subcommand("log")) return parsed.log;
  if (app.got_subcommand("show")) return parsed.show;
  if (app.got_subcommand("at")) {
    AtOptions at = parsed.at;
    at.list = parsed.at_action == "ls";
    return at;
  }
  if (app.got_subcommand("diff")) return parsed.diff;
  if (app.got_subcommand("blame")) return parsed.blame;
  if (app.got_subcommand("conflicts")) return parsed.conflicts;
  if (app.got_subcommand("path")) return parsed.path;
  if (app.got_subcommand("metrics")) return parsed.metrics;
  if (app.got_subcommand("quota")) return parsed.quota;
  if (app.got_subcommand("fsck")) return parsed.fsck;
  if (app.got_subcommand("export")) return parsed.export_;
  if (app.got_subcommand("import")) return parsed.import_;
  if (app.got_subcommand("why")) return parsed.why;
  if (app.got_subcommand("retention")) return RetentionOptions{};
  if (app.got_subcommand("pin")) {
    const CLI::App& pin = *app.get_subcommand("pin");
    if (pin.got_subcommand("add") || pin.got_subcommand("rm")) return parsed.pin;
    return PinListOptions{};
  }
  if (app.got_subcommand("redact")) return parsed.redact;
  if (app.got_subcommand("vms")) return parsed.vms;
  if (app.got_subcommand("restore")) return parsed.restore;
  if (app.got_subcommand("wait")) return parsed.wait;
  if (app.got_subcommand("top")) return parsed.top;
  if (app.got_subcommand("watches")) return parsed.watches;
  if (app.got_subcommand("report")) return parsed.report;
  if (app.got_subcommand("web")) return parsed.web;
  if (app.got_subcommand("fleet")) {
    return FleetOptions{app.get_subcommand("fleet")->remaining()};
  }
  return parsed.status;
}

}  // namespace

std::optional<Options> parse_command_line(int argc, const char* const* argv, int& exit_code) {
  CLI::App app("Inspect and manage vxenstored and its history", "vxs");
  const std::string version = "vxs " + std::string(vxs::version());
  app.set_help_flag("-h,--help", "Show help");
  app.require_subcommand(1);
  app.fallthrough();
  ParsedArguments parsed;
  add_common_options(app, parsed.options.common, parsed.colour);
  app.set_version_flag("--version", version, "Print the version");
  add_why(app, parsed);
  add_vms(app, parsed);
  add_top(app, parsed);
  add_live_commands(app, parsed);
  add_log(app, parsed);
  add_revision_commands(app, parsed);
  add_other_commands(app, parsed);
  add_history_admin_commands(app, parsed);
  add_stream_commands(app, parsed);
  add_fleet(app, parsed);
  add_help_commands(app, parsed);
  add_value_checks(app);
  // Set last, because subcommands inherit the footer when they are created.
  app.footer(
      "Exit status:\n"
      "  0  Success\n"
      "  1  Nothing matched, or a problem was found\n"
      "  2  Invalid command line or configuration\n"
      "  3  The daemon, journal or history cannot be accessed");
  exit_code = kExitOk;
  if (argc <= 1) {
    std::cout << format_help(app);
    return std::nullopt;
  }
  try {
    app.parse(argc, expand_bare_colour(app, argc, argv).data());
  } catch (const CLI::ParseError& error) {
    const CLI::App& command = selected_command(app);
    // `vxs lgo --help` and `vxs export --version 1 FILE` are mistakes and must not succeed.
    const bool has_extras = app.remaining_size() != 0;
    if (error.get_name() == "CallForVersion" && !has_extras) {
      std::cout << version << '\n';
    } else if (error.get_name() == "CallForHelp" && (!has_extras || &command != &app)) {
      std::cout << format_help(command);
    } else {
      exit_code = print_usage_error(command, describe_parse_error(app, error));
    }
    return std::nullopt;
  }
  for (const char* const name : {"help", "version", "metrics"}) {
    if (!parsed.options.common.json || !app.got_subcommand(name)) continue;
    exit_code = print_usage_error(selected_command(app),
                                  std::string("'") + name + "' does not support --json");
    return std::nullopt;
  }
  if (app.got_subcommand("help")) {
    exit_code = print_help_topic(app, parsed.help_topic);
    return std::nullopt;
  }
  if (app.got_subcommand("version")) {
    std::cout << version << '\n';
    return std::nullopt;
  }
  parsed.options.usage = format_short_usage(selected_command(app));
  parsed.options.common.colour = parsed.colour == "always"  ? ColourMode::kAlways
                                 : parsed.colour == "never" ? ColourMode::kNever
                                                            : ColourMode::kAuto;
  parsed.options.command = selected_options(app, parsed);
  return std::move(parsed.options);
}

}  // namespace vxs::tools
