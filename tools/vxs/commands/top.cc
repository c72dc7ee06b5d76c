// `vxs top`: selects one of several rankings. Each has its own file.
#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "daemon/client/query/queries.hh"
#include "store/base/cli11/suggestion.hh"
#include "tools/vxs/cli/shared_options.hh"
#include "tools/vxs/commands/commands.hh"
#include "tools/vxs/commands/top_changes.hh"
#include "tools/vxs/commands/top_requests.hh"
#include "tools/vxs/commands/top_time.hh"
#include "tools/vxs/commands/top_transactions.hh"
#include "tools/vxs/commits/contention.hh"
#include "tools/vxs/context/exit_code.hh"

namespace vxs::tools {
namespace {

constexpr auto kTopViews = std::to_array<std::string_view>(
    {"clients", "commands", "paths", "conflicts", "time", "requests", "transactions"});
constexpr std::uint64_t kDefaultTopRows = 20;

struct TopOptions {
  std::string view;  ///< one of kTopViews, or empty for the overview
  SelectionOptions selection;
  std::optional<std::uint64_t> limit, intervals;

  [[nodiscard]] std::uint64_t rows() const { return limit.value_or(kDefaultTopRows); }
  [[nodiscard]] bool is_daemon_view() const { return view == "requests" || view == "transactions"; }
  /// Whether a filter is given that the running daemon cannot apply. --since includes the present.
  [[nodiscard]] bool needs_history() const {
    return !selection.operands.empty() || !selection.until.empty() || !selection.vm.empty() ||
           !selection.op.empty() || !selection.value.empty() || !selection.grep.empty();
  }
};

/// Separates VIEW and -COUNT from the filters, and rejects the options that the view would ignore.
Result<TopOptions> normalise_top_options(TopOptions options) {
  auto& operands = options.selection.operands;
  if (!options.view.empty()) operands.insert(operands.begin(), std::exchange(options.view, ""));
  if (const auto count = take_count_operand(operands)) options.limit = count;
  if (!operands.empty() && std::ranges::count(kTopViews, operands.front()) != 0) {
    options.view = operands.front();
    operands.erase(operands.begin());
  }
  if (options.view == "time" && options.limit)
    return invalid("cannot limit the rows of 'top time': use --intervals");
  if (options.view != "time" && options.intervals)
    return invalid("cannot use --intervals: it applies only to 'top time'");
  return options;
}

Needs top_needs(const TopOptions& raw_options) {
  const auto options = normalise_top_options(raw_options);
  return options && options->is_daemon_view() ? kReadsHost
                                              : kReadsHistory.claiming(Claim::kOwnStatus);
}

Result<void> print_daemon_view(Context& context, const TopOptions& options) {
  if (options.needs_history() || !options.selection.since.empty()) {
    return invalid(fmt::format(
        "cannot filter 'top {}' except with --by: it shows the running daemon, not the history",
        options.view));
  }
  const AuthorFilter author(options.selection.by);
  return options.view == "requests" ? print_top_requests(context, author, options.rows())
                                    : print_top_transactions(context, author, options.rows());
}

/// Prints the first table of the overview, if a daemon provides it.
void print_overview_requests(Context& context, const TopOptions& options) {
  if (context.common.names_other_history()) return;
  const auto printed =
      print_top_requests(context, AuthorFilter(options.selection.by), options.rows());
  if (printed && !context.json()) context.out.write("\n");
  if (!printed && client::is_unresponsive_error(printed.error()))
    print_warning("cannot show the request counters", printed.error());
}

Result<void> print_top_view(Context& context, const TopOptions& options) {
  const std::string& view = options.view;
  if (options.is_daemon_view()) return print_daemon_view(context, options);
  const auto repository = open_history(context);
  const auto selection = repository.and_then([&](const reader::Repository& opened) {
    return Selection::create(opened, options.selection);
  });
  // The request counters are worth showing even without a history.
  const bool is_usage_error = !selection && selection.error().kind == Error::Kind::kInvalid;
  if (view.empty() && !options.needs_history() && !is_usage_error)
    print_overview_requests(context, options);
  VXS_TRY(selection);
  if (selection->is_watches_only())
    return invalid("cannot rank watches: 'top' counts only changes");
  if (view == "conflicts") {
    LogQuery query = selection->query("conflicts, overwrites or suspected races");
    if (!options.selection.by.empty())
      query.no_matches += "; --by selects only the client that failed or overwrote";
    return print_contention(context, *repository, query, options.rows());
  }
  if (view == "time")
    return print_top_time(context, *repository, *selection,
                          options.intervals.value_or(kDefaultTopRows));
  const ChangeGrouping grouping = view == "paths"      ? ChangeGrouping::kPath
                                  : view == "commands" ? ChangeGrouping::kCommand
                                                       : ChangeGrouping::kClient;
  return print_top_changes(context, *repository, *selection, grouping, options.rows());
}

int run(Context& context, const TopOptions& raw_options) {
  const auto result = normalise_top_options(raw_options).and_then([&](const TopOptions& options) {
    auto printed = print_top_view(context, options);
    // A mistyped view is parsed as a filter, which then matches nothing.
    if (!printed && printed.error().kind == Error::Kind::kNotFound && options.view.empty()) {
      printed.error().message +=
          cli11::did_you_mean(raw_options.view, {kTopViews.begin(), kTopViews.end()}, "vxs top ");
    }
    return printed;
  });
  return result ? kExitOk : report(context, result.error());
}

}  // namespace

Command top_command() {
  Command command("top",
                  "Rank clients, paths, conflicts or open transactions\n\n"
                  "Counts the changes that 'vxs log' lists with the same filters. Without --since, "
                  "clients, commands and paths cover the newest 10,000.");
  TopOptions& options = command.runs<TopOptions>(run);
  command.add("VIEW", &options.view, "One of the views below (default: requests, then clients)");
  add_selection_options(command, options.selection);
  command
      .add("-n,--limit", &options.limit, "Show at most COUNT rows per table (default: 20; 0: all)")
      .takes("COUNT");
  command
      .add("--intervals", &options.intervals,
           "Divide 'top time' into COUNT intervals (default: 20)")
      .takes("COUNT");
  command.notes =
      "Views:\n"
      "  clients       Changes per process or VM\n"
      "  commands      Changes per command or VM\n"
      "  paths         Changes per path\n"
      "  conflicts     Contended paths, and the clients that collide on them\n"
      "  time          A histogram of commits over time\n"
      "  requests      Request rates, calling scripts and open sockets (needs the daemon)\n"
      "  transactions  Transactions that are open now (needs the daemon)\n";
  command.use_pager();
  command.needs = [&options] { return top_needs(options); };
  command.examples = {"vxs top", "vxs top paths --by xl -n 5", "vxs top conflicts web1",
                      "vxs top time --since 1h --intervals 60"};
  return command;
}

}  // namespace vxs::tools
