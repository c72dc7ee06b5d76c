#include "replication/app/command_line.hh"

#include <fmt/format.h>

#include <algorithm>
#include <utility>
#include <vector>

#include "daemon/client/pool_commands.hh"
#include "store/base/cli11/cli11.hh"
#include "store/base/cli11/help.hh"
#include "store/base/error_text.hh"
#include "store/base/version.hh"

namespace vxs::replication {
namespace {

constexpr cli11::HelpStyle kHelpStyle{.typed_name = {"vxenstored-replicate pool", "vxs pool"},
                                      .repeats_global_options = true};

constexpr const char* kExitStatuses =
    "\n\nExit status:\n"
    "  0  Success\n"
    "  1  A problem was found, nothing matched, or the operation was refused\n"
    "  2  Invalid command line or configuration\n"
    "  3  etcd or the journal is unavailable";

Command pool_command(Options& options) {
  Command pool("pool", "Inspect and manage a pool of hosts");
  pool.notes = "The default command is status. 'vxs pool --help' also lists the set-up commands.\n";
  pool.examples = {"vxs pool             Show the hosts and any problems",
                   "vxs pool vms 'web*'  Find the hosts that run these VMs"};
  pool.add("--json", &options.json, "Print one JSON object per line");
  pool.default_subcommand = "status";
  pool.subcommands = {pool_status_command(),   pool_vms_command(),      pool_watch_command(),
                      pool_copies_command(),   pool_locks_command(),    pool_release_command(),
                      pool_confirm_command(),  pool_transfer_command(), pool_recover_command(),
                      pool_bootstrap_command()};
  return pool;
}

Command root_command(Options& options) {
  Command root("vxenstored-replicate", "Connect this host to a pool through etcd");
  root.examples = {"vxenstored-replicate agent       Publish this host's VMs and locks",
                   "vxenstored-replicate serve       Join the HA store",
                   "vxenstored-replicate help serve  Print the options of a command"};
  root.add("--config", &options.config,
           fmt::format("Read [replication] and [ha-store] from FILE and its drop-in directory "
                       "(default: {})",
                       config::kDefaultConfigFile))
      .takes("FILE");
  root.add_setting("--etcd", "replication.etcd",
                   "Connect to this etcd endpoint; repeat for each member")
      .takes("URL")
      .many();
  root.add_setting("--ca", "replication.ca", "Verify etcd's certificates against this CA")
      .takes("FILE");
  root.add_setting("--cert", "replication.cert",
                   "Authenticate with this client certificate; its common name is the etcd user")
      .takes("FILE");
  root.add_setting("--key", "replication.key", "Use this private key for --cert").takes("FILE");
  root.add_setting("--insecure", "replication.insecure",
                   "Allow unencrypted http:// to remote endpoints");
  root.add_setting("--name", "replication.name",
                   "Set this host's name in etcd (default: the hostname)")
      .takes("NAME");
  root.add_setting("--lock-dir", "replication.lock-dir",
                   "Keep this host's record of its disk locks in DIR, to simulate several hosts "
                   "on one machine")
      .takes("DIR");
  root.subcommands = {agent_command(), serve_command(), pool_command(options), lock_command(),
                      records_command()};
  return root;
}

void declare_command(CLI::App& app, const Command& command) {
  cli11::declare(app, command);
  app.footer(app.get_footer() + kExitStatuses);
  if (!command.subcommands.empty())
    app.require_subcommand(command.default_subcommand.empty() ? 1 : 0, 1);
  for (const Command& subcommand : command.subcommands)
    declare_command(*cli11::add_subcommand(app, subcommand.name, subcommand.description),
                    subcommand);
}

/// Returns the command that `app` has selected, and adds its settings to `overrides`.
const Command& select_command(const CLI::App& app, const Command& command,
                              Command::Overrides& overrides) {
  overrides.insert(command.overrides->begin(), command.overrides->end());
  if (command.subcommands.empty()) return command;
  const auto selected = app.get_subcommands();
  const std::string name = selected.empty() ? command.default_subcommand : selected[0]->get_name();
  return select_command(*cli11::find_subcommand(app, name),
                        *std::ranges::find(command.subcommands, name, &Command::name), overrides);
}

/// Returns the first argument that no command or option accepted, or "" if there is none.
std::string first_unparsed(const CLI::App& app) {
  for (const std::string& argument : app.remaining(true)) {
    if (argument != "--") return argument;
  }
  return {};
}

/// Converts the exception that parsing `app` has thrown, which may be a request for help.
EarlyExit make_early_exit(const CLI::App& app, const CLI::ParseError& error) {
  const CLI::App& command = cli11::selected_command(app);
  const std::string unparsed = first_unparsed(app);
  if (error.get_name() == "CallForVersion" || (unparsed == "version" && &command == &app))
    return {kExitOk, fmt::format("vxenstored-replicate {}\n", vxs::version())};
  if (error.get_name() == "CallForHelp" || unparsed == "help")
    return {kExitOk, cli11::format_help(command, kHelpStyle)};
  const bool is_pool_command =
      command.get_name() == "pool" && !unparsed.empty() && !unparsed.starts_with('-');
  return {kExitUsage,
          fmt::format("vxenstored-replicate: {}\n{}",
                      is_pool_command ? client::describe_unknown_pool_command(unparsed)
                                      : cli11::describe_parse_error(app, error, kHelpStyle),
                      cli11::format_short_usage(command, kHelpStyle))};
}

}  // namespace

Result<Invocation, EarlyExit> parse_command_line(int argc, const char* const* argv) {
  Options options;
  const Command root = root_command(options);
  const auto parser = cli11::make_app(root.description, root.name);
  CLI::App& app = *parser;
  app.set_help_flag("-h,--help", "Show help");
  app.fallthrough();
  declare_command(app, root);
  app.set_version_flag("--version", std::string(vxs::version()), "Print the version");
  if (argc <= 1) return tl::unexpected(EarlyExit{kExitOk, cli11::format_help(app, kHelpStyle)});
  try {
    cli11::parse(app, argc, argv);
  } catch (const CLI::ParseError& error) {
    return tl::unexpected(make_early_exit(app, error));
  }
  Command::Overrides overrides;
  const Command& command = select_command(app, root, overrides);
  auto completed = read_settings(options, {.overrides = std::move(overrides),
                                           .requires_file = app.count("--config") != 0,
                                           .is_query = command.is_query()});
  if (completed && command.prepare) completed = command.prepare(options);
  if (!completed) {
    return tl::unexpected(EarlyExit{
        kExitUsage, fmt::format("vxenstored-replicate: {}\n", error_lines(completed.error()))});
  }
  return Invocation{std::move(options), command};
}

}  // namespace vxs::replication
