// The commands of vxenstored-replicate. Each is declared in the file that implements it.
#pragma once

#include <chrono>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "replication/app/exit_status.hh"
#include "replication/app/options.hh"
#include "replication/etcd/etcd.hh"
#include "replication/pool/os.hh"
#include "store/base/cli11/syntax.hh"

namespace vxs::replication {

struct Context {
  const Options& options;
  Etcd& etcd;
  const Signals& signals;

  /// Like the functions in exit_status.hh, for a text or an Error that may suggest a command.
  int report_error(int code, const auto& error) const {  // NOLINT(modernize-use-nodiscard)
    return replication::report_error(code, with_config(options.config, error));
  }
  [[nodiscard]] int report_failure(const std::string& prefix, const Error& error) const {
    return replication::report_failure(prefix, with_config(options.config, error));
  }
};

struct Command : cli11::Syntax {
  using Syntax::Syntax;

  /// Returns a subcommand of `pool`. REQUIRES: `command_name` is in client::kPoolCommands.
  [[nodiscard]] static Command of_pool(const std::string& command_name);

  /// Makes `run` the action, and returns the options that it will receive. They live as long as
  /// this command or a copy of it.
  template <typename T>
  T& runs(int (*run)(Context&, const T&)) {
    const auto parsed = std::make_shared<T>();
    action = [run, parsed](Context& context) { return run(context, *parsed); };
    return *parsed;
  }

  /// Adds an option that overrides `key` of the configuration, such as "ha-store.ttl".
  cli11::Option& add_setting(std::string names, const std::string& key, std::string help);

  std::vector<Command> subcommands;
  std::string default_subcommand;  ///< empty if a subcommand is required

  /// Runs after the configuration has been read, to complete and check the options. May be empty.
  std::function<Result<void>(Options&)> prepare;
  /// Runs the command and returns the exit status.
  std::function<int(Context&)> action;
  /// If not empty, replaces `action` when the etcd client cannot be created.
  std::function<int(const Options&, const std::string& reason)> action_without_etcd;
  /// Called after parsing. A query runs despite an invalid configuration.
  std::function<bool()> is_query = [] { return false; };
  /// Whether `action` polls Context::signals. Otherwise a signal terminates the process.
  bool handles_signals = false;

  /// The values that the options of add_setting() have received, by key.
  using Overrides = std::map<std::string, std::vector<std::string>>;
  std::shared_ptr<Overrides> overrides = std::make_shared<Overrides>();
};

/// Each of these returns a parser for a host's or store's name.
[[nodiscard]] cli11::Option::Parser name_parser(std::string& target);
[[nodiscard]] cli11::Option::Parser name_parser(std::vector<std::string>& target);

Command agent_command();
Command serve_command();
Command lock_command();
Command records_command();

Command pool_status_command();
Command pool_vms_command();
Command pool_watch_command();
Command pool_copies_command();
Command pool_locks_command();
Command pool_release_command();
Command pool_confirm_command();
Command pool_transfer_command();
Command pool_recover_command();
Command pool_bootstrap_command();

}  // namespace vxs::replication
