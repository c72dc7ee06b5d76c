// `vxs pin add`, `vxs pin list` and `vxs pin rm`: manage named revisions that do not expire.
#include <fmt/format.h>

#include <algorithm>
#include <iostream>
#include <string>

#include "store/history/format/pin_names.hh"
#include "store/history/reader/revision_lookup.hh"
#include "tools/vxs/commands/commands.hh"
#include "tools/vxs/context/exit_code.hh"
#include "tools/vxs/context/history_command.hh"
#include "tools/vxs/health/history_reach.hh"
#include "tools/vxs/output/json.hh"

namespace vxs::tools {
namespace {

struct PinOptions {
  std::string name, revision;  ///< the default revision is HEAD
  bool remove = false;
};

// Asks the daemon to execute a history command. Returns the exit code.
int execute_in_daemon(Context& context, const Location& location,
                      const std::vector<std::string>& args) {
  const auto result = run_history_command(context.out, location, args);
  return result ? kExitOk : report(context, result.error());
}

Seq pinned_seq(const reader::HistoryCommit& commit) { return commit.message.newest_seq(); }

std::string pin_json_line(const std::string& name, const reader::HistoryCommit& commit) {
  return json_line("pin", {{"name", name},
                           {"seq", pinned_seq(commit)},
                           {"commit", commit.id.hex()},
                           {"time", reader::format_utc_time(commit.time_us)},
                           {"subject", commit.subject}});
}

void write_pinned_period(Output& out, const Location& location, const std::string& name) {
  const auto reach = HistoryReach::measure(location);
  if (!reach) return;
  for (const reader::EpochUsage& each : reach->usage.epochs) {
    if (std::ranges::find(each.pins, name) == each.pins.end()) continue;
    out.write(fmt::format("It keeps the changes from {} to {}.\n",
                          format_whole_seconds(each.first_change_us()),
                          each.is_current ? "the end of the current epoch"
                                          : format_whole_seconds(each.last_change_us())));
  }
}

int run(Context& context, const PinOptions& options) {
  const auto location = context.source.location();
  if (!location) return report(context, location.error());
  if (context.common.names_history()) {
    if (const auto checked = check_daemon_writes_history(*location); !checked)
      return report(context, checked.error());
  }
  if (options.remove) return execute_in_daemon(context, *location, {"unpin", options.name});
  if (reader::parse_simple_revision(options.name)) {
    return report(context, invalid("invalid pin name '" + options.name +
                                   "': expected a name that is not itself a revision"));
  }
  if (const auto valid = store::check_pin_name(options.name); !valid)
    return report(context, valid.error());
  const auto repository = open_history_for_update(context);
  if (!repository) return report(context, repository.error());
  const auto commit =
      find_revision(*repository, options.revision.empty() ? "now" : options.revision);
  if (!commit) return report(context, commit.error());
  const auto pinned = reader::read_commit(*repository, *commit);
  if (!pinned) return report(context, pinned.error());
  const int exit_code = execute_in_daemon(context, *location, {"pin", options.name, commit->hex()});
  if (exit_code != kExitOk) return exit_code;
  context.out.write(context.json()
                        ? pin_json_line(options.name, *pinned)
                        : fmt::format("Pinned #{} as {}\n", pinned_seq(*pinned), options.name));
  if (!context.json()) write_pinned_period(context.out, *location, options.name);
  return kExitOk;
}

int list_pins(Context& context) {
  const auto repository = open_history(context);
  if (!repository) return report(context, repository.error());
  const auto refs = repository->refs(store::kPinRefPrefix);
  if (!refs) return report(context, refs.error());
  std::vector<std::pair<std::string, reader::HistoryCommit>> pins;
  for (const auto& [name, target] : *refs) {
    auto commit = reader::read_commit(*repository, target);
    if (!commit) return report(context, commit.error());
    pins.emplace_back(name.substr(store::kPinRefPrefix.size()), *std::move(commit));
  }
  if (pins.empty() && !context.json()) {
    std::cerr << with_source(context.common, "no pins; create one with 'vxs pin add NAME'\n",
                             Subject::kHost);
  }
  std::ranges::stable_sort(pins, std::ranges::greater{},
                           [](const auto& pin) { return pinned_seq(pin.second); });
  Table table("{:<}  {}  {:<8} {}");
  for (const auto& [name, commit] : pins) {
    if (context.json()) {
      context.out.write(pin_json_line(name, commit));
      continue;
    }
    table.add(name, reader::format_local_time(commit.time_us),
              fmt::format("#{}", pinned_seq(commit)), commit.subject);
  }
  for (const Table::Row& row : table.rows()) {
    write_row(context.out, table.pad(row),
              {{0, Colour::kBold}, {1, Colour::kDim}, {2, Colour::kYellow}});
  }
  return kExitOk;
}

Command pin_add_command() {
  Command command("add",
                  "Pin a revision\n\n"
                  "Prints the period that the pin keeps. Pinned epochs may use half of the "
                  "history's size limit. Requires a running daemon.");
  PinOptions& options = command.runs<PinOptions>(run);
  command
      .add("NAME", &options.name,
           "Name of the pin: a letter, followed by letters, digits, '-', '_' or '.'")
      .required();
  command.add("REV", &options.revision, "Revision to pin (default: HEAD)");
  command.declare(kModifiesWithHistory.claiming(Claim::kOwnStatus));
  command.examples = {"vxs pin add before-upgrade", "vxs pin add outage 07:24"};
  return command;
}

Command pin_list_command() {
  Command command("list", "List pins, newest first (alias: ls)");
  command.action = list_pins;
  command.alias = "ls";
  command.use_pager();
  command.declare(kReadsOnlyRealHistory.claiming(Claim::kOwnStatus));
  command.examples = {"vxs pin list"};
  return command;
}

Command pin_rm_command() {
  Command command("rm", "Remove a pin\n\nRequires a running daemon.");
  PinOptions& options = command.runs<PinOptions>(run);
  command.add("NAME", &options.name, "Pin to remove").required();
  options.remove = true;
  command.declare(kModifiesWithHistory.claiming(Claim::kOwnStatus));
  command.examples = {"vxs pin rm before-upgrade"};
  return command;
}

}  // namespace

Command pin_command() {
  Command command("pin",
                  "Name revisions and protect them from expiry\n\n"
                  "The history expires in parts called epochs, and a pin keeps the epoch that "
                  "contains its revision. Its name is valid wherever a revision is expected. "
                  "Without a command, lists the pins.");
  command.action = list_pins;
  command.subcommands = {pin_add_command(), pin_list_command(), pin_rm_command()};
  command.use_pager();
  command.declare(kReadsOnlyRealHistory.claiming(Claim::kOwnStatus));
  command.examples = {"vxs pin add before-upgrade", "vxs diff before-upgrade HEAD",
                      "vxs pin rm before-upgrade"};
  return command;
}

}  // namespace vxs::tools
