// `vxs log`: lists the changes in the history, optionally following new ones.
#include "tools/vxs/cli/shared_options.hh"
#include "tools/vxs/commands/commands.hh"
#include "tools/vxs/commits/log_printer.hh"
#include "tools/vxs/selection/selection.hh"

namespace vxs::tools {
namespace {

struct LogOptions {
  SelectionOptions selection;
  bool failed = false, overwrites = false, transactions = false, races = false;
  LogStyle style;
};

LogQuery make_log_query(const Selection& selection, const LogOptions& options, bool is_json) {
  const char* const noun = options.failed         ? "failed transactions"
                           : options.overwrites   ? "overwrites"
                           : options.transactions ? "transactions"
                           : options.races        ? "races"
                                                  : "changes";
  LogQuery query = selection.query(noun);
  // Scripts take the first object of `log --json PATH` for the last change, so JSON needs --graph.
  const bool is_full = selection.has_subject() && (options.style.graph || !is_json);
  if (!options.failed && !options.overwrites && !options.transactions && !options.races &&
      (is_full || selection.is_watches_only()))
    query = selection.full_query(noun);
  // The routine watches of a whole VM would bury its changes.
  if (selection.has_only_vms() && !options.style.graph && !query.only_watches)
    query.matches_watch = nullptr;
  query.only_races = options.races;
  if (options.overwrites && !options.selection.by.empty())
    query.no_matches += "; --by selects only the client that overwrote";
  query.filter.only_transactions = options.transactions;
  query.filter.only_overwrites = options.overwrites;
  if (options.failed) {
    query.filter.source = reader::LogSource::kFailed;
  } else if (options.overwrites || options.races) {
    query.filter.source = reader::LogSource::kApplied;
  } else if (options.transactions || options.style.graph) {
    query.filter.source = reader::LogSource::kAll;
  }
  return query;
}

int run(Context& context, const LogOptions& raw_options) {
  // JSON has no layout, so the order does not matter there.
  if (raw_options.style.graph && raw_options.style.follow && !context.json())
    return report(context, invalid("--graph cannot be combined with --follow, except with --json"));
  const auto repository = open_history(context);
  if (!repository) return report(context, repository.error());
  // The web UI always follows the history, and states the limits of its source itself.
  if (raw_options.style.follow && !context.source.is_subquery()) {
    const char* const hint = "to see which nodes change, run 'xenstore-watch /'";
    if (!context.source.conversion_note().empty())
      return report(context, rejected("cannot use --follow: this source is read only once", hint));
    if (context.source.is_rolled_back())
      return report(context, rejected("cannot use --follow: no daemon writes this history", hint));
  }
  LogOptions options = raw_options;
  if (const auto count = take_count_operand(options.selection.operands))
    options.style.limit = *count;
  options.selection.with_reads = options.transactions;
  const auto selection = Selection::create(*repository, options.selection);
  if (!selection) return report(context, selection.error());
  return print_log(context, *repository, make_log_query(*selection, options, context.json()),
                   options.style);
}

}  // namespace

Command log_command() {
  Command command(
      "log",
      "List changes and transactions, newest first\n\n"
      "With a PATH, VM or --by, also lists failed transactions and watches, including those on an "
      "ancestor of PATH. 'vxs log /' lists everything. With --json, this requires --graph, as do "
      "the watches of a whole VM.\n\n"
      "A terminal gets a compact format. In a pipe or file, the columns are the sequence number, "
      "full time, commit ID and subject.\n\n"
      "A guest's write that changes nothing is recorded only in a transaction or below device/, "
      "control/ or error/. 'vxs top' still counts it as a request.");
  LogOptions& options = command.runs<LogOptions>(run);
  LogStyle& style = options.style;
  add_selection_options(command, options.selection);
  command.add("--transactions", &options.transactions,
              "Select transactions, including failed ones; a PATH also matches their reads");
  command.add("--failed", &options.failed,
              "Select transactions that did not commit; a FILTER also matches their reads");
  command
      .add("--overwrites", &options.overwrites,
           "Select transactions that overwrote another client's concurrent change")
      .excludes("--failed");
  command
      .add("--races", &options.races,
           "Select overwrites, suspected races, recreated nodes and early denials")
      .excludes("--failed");
  command.add("--graph", &style.graph, "Draw transactions as branches, including failed ones");
  command.add("-p,--patch", &style.patch, "Show the changed values and permissions");
  command.add("--commits", &style.commits, "Show commit IDs on a terminal too");
  command.add("--oneline", &style.oneline, "Show only sequence numbers and subjects");
  command.add("-r,--reverse", &style.reverse, "Show the oldest change first").excludes("--graph");
  command.add("-n,--limit", &style.limit, "Show only the newest COUNT changes (or -COUNT; 0: all)")
      .takes("COUNT");
  command.add("-f,--follow", &style.follow, "Keep printing new changes as they happen");
  command.uses_pager = [&style] { return !style.follow; };
  command.declare(kReadsHistory.claiming(Claim::kOwnStatus));
  command.examples = {"vxs log -5",
                      "vxs log web1 vif0 --since '1 hour ago'",
                      "vxs log --graph web1",
                      "vxs log --failed --by xl",
                      "vxs log --races",
                      "vxs log -p 80..HEAD /tool",
                      "vxs log -i --grep 'bridge|hotplug'",
                      "vxs log -f 'web1:device/*/*/state'"};
  return command;
}

}  // namespace vxs::tools
