#include "tools/vxs/options.hh"

#include <cstdlib>
#include <ctime>
#include <iostream>

#include <CLI/CLI.hpp>

#include "daemon/host/version.hh"
#include "tools/vxs/exit_code.hh"

namespace vxs::tools {
namespace {

constexpr const char* kMoments =
    "A MOMENT is a Seq (1234), a commit id, an age (-5m, -2h30m), a time\n"
    "(2026-11-22T07:24:05, 07:24, @1700000000), a pin's name or now.\n"
    "A VM is a name (web1, web1/7), a UUID, a domid (7, dom7), or one of its lives\n"
    "(dom7#161, web1@07:24).\n"
    "A PATH may be in a VM's home: web1:device/vif/0/state.\n"
    "Exit status: 0 ok, 1 not found or a finding, 2 usage, 3 unreadable.";

void add_common(CLI::App& app, CommonOptions& common, std::string& colour) {
  app.add_option("--state-dir", common.state_dir,
                 "State directory (default: as the daemon finds it)")
      ->type_name("DIR");
  app.add_option("--config", common.config, "The daemon's configuration file")->type_name("FILE");
  app.add_option("--repository", common.repository,
                 "The history repository itself, for instance a clone (default: "
                 "<state-dir>/history.git)")
      ->type_name("DIR");
  app.add_option("--color", colour, "Colours: auto, always or never (default: auto)")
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
}

/// Options live here while CLI11 parses; only those of the subcommand that was given are returned.
struct Parsed {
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
  LivesOptions lives;
  RestoreOptions restore;
  WaitOptions wait;
  TopOptions top;
  WatchesOptions watches;
  ReportOptions report;
  WebOptions web;
};

void add_log(CLI::App& app, Parsed& parsed) {
  CLI::App* log = app.add_subcommand("log", "List changes, newest first");
  log->add_option("FILTER", parsed.log.paths,
                  "Select a path, glob, VM, range (A..B) or last revision to show");
  log->add_flag("-p,--patch", parsed.log.patch, "Show the changed values and permissions");
  log->add_option("--since", parsed.log.since, "Show changes after this revision or time")
      ->type_name("REV");
  log->add_option("--until", parsed.log.until, "Show changes up to this revision or time")
      ->type_name("REV");
  log->add_option("--by", parsed.log.by, "Show changes made by this command, process or VM")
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
  log->add_flag("--reverse", parsed.log.reverse, "Show the oldest change first");
  log->add_option("-n,--limit", parsed.log.limit, "Show only the newest COUNT changes (or -COUNT)")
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

void add_moment_commands(CLI::App& app, Parsed& parsed) {
  CLI::App* show = app.add_subcommand("show", "Show a commit and its changes");
  show->add_option("REV", parsed.show.commit, "Revision to show (default: HEAD)");
  show->footer(
      "Examples:\n"
      "  vxs show\n"
      "  vxs show 83\n"
      "  vxs show HEAD~2");

  CLI::App* at = app.add_subcommand("at", "Read or list nodes at a past revision");
  at->add_option("REV", parsed.at.moment, "Sequence number, commit, pin or time")->required();
  at->add_option("ACTION", parsed.at_action, "ls or read")
      ->required()
      ->check(CLI::IsMember({"ls", "read"}));
  at->add_option("PATH", parsed.at.path, "Xenstore path")->required();
  at->add_flag("--raw", parsed.at.raw, "Print the value without escaping or a newline (read)");
  at->add_flag("-p,--permissions", parsed.at.permissions, "Show permissions (ls)");
  at->add_option("--depth", parsed.at.depth, "Descend at most COUNT levels (ls)")
      ->type_name("COUNT");
  at->footer(
      "Examples:\n"
      "  vxs at '10 minutes ago' ls web1:device\n"
      "  vxs at 83^ read /local/domain/1/name");

  CLI::App* diff = app.add_subcommand("diff", "Compare two revisions or two VM starts");
  diff->add_option("A", parsed.diff.from, "Old revision, or a range A..B")->required();
  CLI::Option* const to = diff->add_option("B", parsed.diff.to, "New revision (default: HEAD)");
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

void add_other_commands(CLI::App& app, Parsed& parsed) {
  CLI::App* conflicts =
      app.add_subcommand("conflicts", "Transactions that failed, and who made them fail");
  conflicts->add_option("--since", parsed.conflicts.since, "Only what happened after this moment")
      ->type_name("MOMENT");
  conflicts
      ->add_option("--domain", parsed.conflicts.domain,
                   "Only conflicts this domain suffered or caused")
      ->type_name("VM");

  CLI::App* path = app.add_subcommand("path", "Where a node is in the Git repository");
  path->add_option("XENSTORE-PATH", parsed.path.path, "Xenstore path")->required();
  path->add_option("--at", parsed.path.moment, "At this moment (default: now)")
      ->type_name("MOMENT");

  CLI::App* status =
      app.add_subcommand("status", "What is wrong and what to do, and how things are");
  status->add_flag("--all", parsed.status.all, "Everything that the daemon says of itself");

  CLI::App* metrics = app.add_subcommand("metrics", "How things are, for Prometheus");
  CLI::Option* const output =
      metrics->add_option("--output", parsed.metrics.output, "Replace this file (default: print)")
          ->type_name("FILE");
  metrics->add_option("--listen", parsed.metrics.listen, "Serve http://ADDRESS:PORT/metrics")
      ->type_name("ADDRESS:PORT")
      ->excludes(output);

  CLI::App* quota =
      app.add_subcommand("quota", "What domains use, their limits, and which one stopped whom");
  quota->add_option("VM", parsed.quota.domain, "Only this domain");

  app.add_subcommand("retention", "How far back history reaches, at this host's rate");

  CLI::App* fsck = app.add_subcommand("fsck", "Check journal and history");
  fsck->add_option("--journal-dir", parsed.fsck.journal_dir,
                   "The journal directory (default: as the daemon finds it)")
      ->type_name("DIR");
}

void add_why(CLI::App& app, Parsed& parsed) {
  CLI::App* why = app.add_subcommand("why", "Why a VM did not start, or has no network");
  why->add_option("VM", parsed.why.vm, "A name or a domid; VM@MOMENT: who it was then")->required();
  why->add_option("DEVICE", parsed.why.device, "Only this device, with all steps: \"vif 0\", vbd")
      ->expected(0, 2);
}

/// Of what only the daemon may do to the history.
void add_orders(CLI::App& app, Parsed& parsed) {
  CLI::App* pin = app.add_subcommand("pin", "Keep a moment, and the ten minutes before it");
  pin->add_option("NAME", parsed.pin.name, "What to call it")->required();
  pin->add_option("MOMENT", parsed.pin.moment, "Which moment (default: now)");
  pin->add_flag("--remove", parsed.pin.remove, "Keep it no longer");
  app.add_subcommand("pins", "The moments that are kept; each crash of a VM is one");

  CLI::App* redact = app.add_subcommand("redact", "Remove the values of a path from the history");
  redact->add_option(
      "PATH|GLOB", parsed.redact.path,
      "Xenstore path, or a pattern of paths (default: known secrets and credentials)");
  redact
      ->add_flag("--history", parsed.redact.history,
                 "Write all commits anew without them: commits get new ids")
      ->required();
}

void add_lives(CLI::App& app, Parsed& parsed) {
  CLI::App* lives = app.add_subcommand("lives", "VMs that are there or were, newest first");
  lives->add_option("VM", parsed.lives.vm, "Only those with this name or domid");
  lives->add_option("--since", parsed.lives.since, "Only those that were there after this moment")
      ->type_name("MOMENT");
  lives->add_option("-n,--limit", parsed.lives.limit, "Stop after so many")->type_name("COUNT");
  lives->add_flag("--left", parsed.lives.left,
                  "Only those that left nodes behind, with these nodes");
}

void add_top(CLI::App& app, Parsed& parsed) {
  CLI::App* top = app.add_subcommand("top", "Who writes most, or what is written most");
  top->add_option("--by", parsed.top.by, "Count by who or by path (default: who)")
      ->type_name("WHAT")
      ->check(CLI::IsMember({"who", "path"}));
  top->add_option("--since", parsed.top.since,
                  "Only what happened after this moment (default: the last 10,000 commits)")
      ->type_name("MOMENT");
  top->add_option("--until", parsed.top.until, "Only what happened up to this moment")
      ->type_name("MOMENT");
  top->add_option("-n,--limit", parsed.top.limit, "Print so many (default: 20; 0: all)")
      ->type_name("COUNT");
}

void add_live_commands(CLI::App& app, Parsed& parsed) {
  CLI::App* restore =
      app.add_subcommand("restore", "Bring back nodes as they were, with their permissions");
  restore->add_option("PATH", parsed.restore.path, "At and below this Xenstore path")->required();
  restore->add_option("--at", parsed.restore.moment, "As it was at this moment")
      ->type_name("MOMENT")
      ->required();
  restore->add_flag("--apply", parsed.restore.apply, "Do it; else only print what would be done");
  restore->add_flag("--force", parsed.restore.force, "Do what is refused, too");

  CLI::App* wait = app.add_subcommand("wait", "Wait until a node has a value");
  wait->add_option("CONDITION", parsed.wait.condition,
                   "'PATH = VALUE', 'PATH != VALUE', PATH (it is there) or '!PATH' (it is not)")
      ->required();
  wait->add_option("--timeout", parsed.wait.timeout, "Give up after so long: 10s, 2m30s")
      ->type_name("TIME");

  CLI::App* watches =
      app.add_subcommand("watches", "Who watches a node, and whether they read their events");
  watches->add_option("PATH", parsed.watches.path, "Xenstore path")->required();

  CLI::App* report =
      app.add_subcommand("report", "All that a bug report needs, with most values left out");
  report->add_option("VM", parsed.report.vm, "Also why this VM did not start");
  report
      ->add_option("--since", parsed.report.since,
                   "All changes after this moment (default: the last 500 commits)")
      ->type_name("MOMENT");
  report->add_flag("--values", parsed.report.values,
                   "Print all values; credentials and known secrets stay masked");

  CLI::App* web = app.add_subcommand("web", "All this as a page for your browser");
  web->add_option("--listen", parsed.web.listen,
                  "127.0.0.1:PORT, or the path of a socket (default: one in the run directory)")
      ->type_name("ADDRESS");
}

void add_stream_commands(CLI::App& app, Parsed& parsed) {
  CLI::App* out = app.add_subcommand("export", "Write the state as a stream for another daemon");
  out->add_option("FILE", parsed.export_.file, "Where to; replaced when all is written")
      ->required();
  out->add_option("--version", parsed.export_.version,
                  "1 for xenstored up to 4.21, 2 for newer ones (default: 2)")
      ->type_name("VERSION")
      ->check(CLI::IsMember({1, 2}));
  CLI::App* in = app.add_subcommand("import", "Begin a fresh state with that of such a stream");
  in->add_option("FILE", parsed.import_.file, "The stream")->required();
  for (auto* const command : {out, in}) {
    command
        ->add_option("--journal-dir",
                     command == out ? parsed.export_.journal_dir : parsed.import_.journal_dir,
                     "The journal directory (default: as the daemon finds it)")
        ->type_name("DIR");
  }
}

/// All that follows is for vxenstored-replicate.
void add_fleet(CLI::App& app) {
  app.add_subcommand("fleet", "Inspect the hosts, VMs and stores in etcd")
      ->prefix_command()
      ->fallthrough(false)
      ->footer(
          "Commands:\n"
          "  vms [PATTERN]        List VMs and the hosts they run on\n"
          "  watch                Print all VMs, then each change, as JSON lines\n"
          "  open STORE [-- CMD]  Run a command on a temporary copy of a store\n"
          "  bootstrap STORE      Create an HA store in etcd from a journal\n"
          "\n"
          "Without a command, lists the stores. For the options, see vxs fleet COMMAND --help\n"
          "or vxenstored-replicate(8).\n"
          "\n"
          "Examples:\n"
          "  vxs fleet vms 'web*'              Find the hosts that run these VMs\n"
          "  vxs fleet open host-a -- vxs log  Show the last changes on host-a");
}

CommandOptions chosen(const CLI::App& app, const Parsed& parsed) {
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
  if (app.got_subcommand("pin")) return parsed.pin;
  if (app.got_subcommand("pins")) return PinsOptions{};
  if (app.got_subcommand("redact")) return parsed.redact;
  if (app.got_subcommand("lives")) return parsed.lives;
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
  CLI::App app("vxs: read the history and the state of vxenstored", "vxs");
  app.footer(kMoments);
  app.set_version_flag("--version", "vxs " + std::string(daemon::kVersion));
  app.require_subcommand(1);
  app.fallthrough();
  Parsed parsed;
  add_common(app, parsed.options.common, parsed.colour);
  add_why(app, parsed);
  add_lives(app, parsed);
  add_top(app, parsed);
  add_live_commands(app, parsed);
  add_log(app, parsed);
  add_moment_commands(app, parsed);
  add_other_commands(app, parsed);
  add_orders(app, parsed);
  add_stream_commands(app, parsed);
  add_fleet(app);
  try {
    app.parse(argc, argv);
  } catch (const CLI::Success& asked) {  // --help, --version
    exit_code = app.exit(asked);
    return std::nullopt;
  } catch (const CLI::ParseError& error) {
    std::cerr << "vxs: " << printable(error.what()) << "\nTry: vxs --help\n";
    exit_code = kExitUsage;
    return std::nullopt;
  }
  parsed.options.common.colour = parsed.colour == "always"  ? ColourMode::kAlways
                                 : parsed.colour == "never" ? ColourMode::kNever
                                                            : ColourMode::kAuto;
  parsed.options.command = chosen(app, parsed);
  exit_code = kExitOk;
  return std::move(parsed.options);
}

}  // namespace vxs::tools
