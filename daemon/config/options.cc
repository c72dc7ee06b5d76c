#include "daemon/config/options.hh"

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <linux/magic.h>
#include <sys/statfs.h>
#include <sys/un.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cassert>
#include <cerrno>
#include <cstdlib>
#include <filesystem>
#include <functional>
#include <iterator>
#include <memory>
#include <string_view>
#include <system_error>
#include <utility>
#include <vector>

#include "daemon/config/file.hh"
#include "daemon/config/pool_settings.hh"
#include "daemon/config/quota_minimums.hh"
#include "daemon/config/runtime_directory.hh"
#include "daemon/config/values.hh"
#include "protocol/escape.hh"
#include "store/base/cli11/cli11.hh"
#include "store/base/env.hh"
#include "store/base/numbers.hh"
#include "store/base/result.hh"
#include "store/base/text.hh"
#include "store/base/version.hh"

namespace vxs::config {
namespace {

constexpr std::string_view kProgram = "vxenstored";
constexpr const char* kCheckOption = "--check-config";
constexpr const char* kShowOption = "--show-config";

using OnValue = std::function<void(const std::string&)>;

/// Converts CLI11's "-Q,--quota" to "-Q/--quota".
std::string display_names(std::string names) {
  std::ranges::replace(names, ',', '/');
  return names;
}

CLI::ValidationError invalid_value(const std::string& option, const std::string& value,
                                   std::string_view expected) {
  return CLI::ValidationError("invalid value '" + value + "' for " + display_names(option) +
                              ": expected " + std::string(expected));
}

/// Adds an option with one argument. `on_value` runs as soon as the option is parsed, so that later
/// options override earlier ones as they do with getopt (-E 5 -Q nodes=7).
void add_value_option(CLI::App& app, const char* names, const char* argument, const char* help,
                      const OnValue& on_value) {
  app.add_option_function<std::string>(names, on_value, help)
      ->type_name(argument)
      ->trigger_on_parse()
      ->take_last();
}

template <typename T>
void add_enum_option(CLI::App& app, const std::string& name, const char* argument, const char* help,
                     std::optional<T> (*parse)(std::string_view) noexcept,
                     std::string_view expected, T& target) {
  add_value_option(app, name.c_str(), argument, help, [=, &target](const std::string& text) {
    const auto value = parse(text);
    if (!value) throw invalid_value(name, text, expected);
    target = *value;
  });
}

std::uint32_t number_or_throw(const std::string& option, const std::string& text,
                              std::uint32_t max) {
  const auto value = parse_number(text, max);
  if (!value) {
    throw invalid_value(option, text, "an integer from 0 to " + std::to_string(max));
  }
  return *value;
}

std::uint32_t quota_or_throw(const std::string& option, Quota quota, const std::string& text) {
  const auto value = parse_quota(quota, text);
  if (!value) throw invalid_value(option, text, quota_syntax(quota));
  return *value;
}

/// Splits the argument of -Q, -q or -w at the equals sign. `form` is used in the error message.
std::pair<std::string, std::string> assignment_or_throw(const std::string& option,
                                                        const std::string& text,
                                                        std::string_view form) {
  const std::size_t equals = text.find('=');
  if (equals == std::string::npos) throw invalid_value(option, text, form);
  return {text.substr(0, equals), text.substr(equals + 1)};
}

std::string quota_names(bool soft) {
  std::string names;
  for (const QuotaInfo& info : quota_infos()) {
    if (info.soft != soft) continue;
    if (!names.empty()) names += ", ";
    names += soft ? info.name.substr(std::string_view("soft-").size()) : info.name;
  }
  return names;
}

void add_quota_option(CLI::App& app, const char* names, const std::string& help, Quota quota,
                      Config& config) {
  const std::string with_default =
      help + " (default " + std::to_string(quota_info(quota).default_value) + ")";
  add_value_option(app, names, "N", with_default.c_str(), [=, &config](const std::string& text) {
    config.quotas[quota] = quota_or_throw(names, quota, text);
  });
}

void add_named_quota_option(CLI::App& app, const char* names, const std::string& help, bool soft,
                            Config& config) {
  add_value_option(app, names, "NAME=N", help.c_str(), [=, &config](const std::string& text) {
    const auto [name, value] = assignment_or_throw(names, text, "NAME=NUMBER");
    const auto quota = soft ? soft_quota_from_name(name) : quota_from_name(name);
    if (!quota || quota_info(*quota).soft != soft) {
      throw CLI::ValidationError("unknown " + std::string(soft ? "soft " : "") + "quota '" + name +
                                 "' for " + display_names(names) + ": expected one of " +
                                 quota_names(soft));
    }
    config.quotas[*quota] = quota_or_throw(names, *quota, value);
  });
}

void add_general_options(CLI::App& app, std::optional<std::string>& config_file, Config& config) {
  add_value_option(app, "-F,--pid-file", "FILE", "Write the supervisor's pid to FILE",
                   [&](const std::string& file) { config.pid_file = file; });
  app.add_flag_callback(
      "-N,--no-fork", [&] { config.daemonize = false; },
      "Run in the foreground and log to standard error");
  app.add_flag_callback(
      "-U,--live-update", [&] { config.live_update = true; },
      "Resume the state of the previous daemon (added by 'xenstore-control live-update')");
  add_value_option(app, "--config", "FILE",
                   "Read the configuration from FILE and its drop-in directory (default "
                   "/etc/vxenstored/vxenstored.toml)",
                   [&](const std::string& file) { config_file = file; });
  // These two flags are handled by check_config().
  app.add_flag_callback(
      kCheckOption, [] {}, "Validate the command line and the configuration files, then exit");
  app.add_flag_callback(
      kShowOption, [] {},
      "List the keys that the configuration files set, with file and line, then exit");
  add_enum_option(app, "--log-level", "LEVEL",
                  "Set the log level: error, warning, info (default) or debug", &parse_log_level,
                  kLogLevelNames, config.log_level);
  add_value_option(
      app, "--state-dir", "DIR",
      "Store persistent state in DIR (default $XENSTORED_RUNDIR/state if that variable is "
      "set, otherwise /var/lib/vxenstored)",
      [&](const std::string& dir) { config.state_dir = dir; });
  add_value_option(app, "--journal-dir", "DIR",
                   "Store the journal and checkpoints in DIR, which becomes a link into /dev/shm "
                   "unless it is on a tmpfs (default /run/vxenstored/journal)",
                   [&](const std::string& dir) { config.journal_dir = dir; });
  add_value_option(app, "--min-seq", "NUMBER",
                   "Skip the journal's sequence numbers up to NUMBER (set by vxenstored-replicate)",
                   [&](const std::string& text) {
                     const auto seq = parse_integer<std::int64_t>(text);
                     if (!seq || *seq < 0)
                       throw invalid_value("--min-seq", text, "a sequence number");
                     config.min_seq = static_cast<std::uint64_t>(*seq);
                   });
  app.add_flag_callback(
      "--ha-store", [&] { config.ha_store = true; },
      "Acknowledge writes only after they are replicated (set by vxenstored-replicate)");
  add_enum_option(
      app, "--on-reboot", "reset|restore",
      "Reset or restore the state of the previous boot (default reset with Xen, restore without)",
      &parse_on_reboot, kOnRebootNames, config.on_reboot);
  add_enum_option(app, "--history", "on|off",
                  "Record changes in the Git history (default on); without it, the state cannot be "
                  "restored if the journal is lost, for example on reboot",
                  &parse_on_off, kOnOffNames, config.history_enabled);
  add_enum_option(
      app, "--large-directory-replies", "on|off",
      "Allow DIRECTORY replies larger than 4,096 bytes on the socket, as xapi clients require "
      "(default off)",
      &parse_on_off, kOnOffNames, config.large_directory_replies);
  add_enum_option(app, "--confinement", "on|off",
                  "Drop capabilities, and restrict system calls and file access (default on)",
                  &parse_on_off, kOnOffNames, config.confinement);
  add_enum_option(app, "--xen", "auto|on|off",
                  "Serve the Xen guests on this host (default auto: if Xen is detected)",
                  &parse_xen_mode, kXenModeNames, config.xen);
  const auto add_domid_option = [&app](const char* names, const char* help, DomId& setting) {
    add_value_option(app, names, "DOMID", help, [=, &setting](const std::string& text) {
      setting = static_cast<DomId>(number_or_throw(names, text, kDomIdFirstReserved - 1));
    });
  };
  add_domid_option("-m,--master-domid",
                   "Set the domain that the daemon runs in (default: query Xen)",
                   config.store_domid);
  add_domid_option("-p,--priv-domid", "Set the privileged control domain (default: query Xen)",
                   config.control_domid);
  add_value_option(
      app, "-e,--event", "PORT",
      "Set the event channel for the ring of the daemon's own domain (default: query the kernel)",
      [&](const std::string& text) {
        config.event_port = number_or_throw("-e,--event", text, ~std::uint32_t{0});
      });
  app.add_flag_callback(
      "-K,--keep-orphans", [&] { config.keep_orphans = true; },
      "Keep the nodes of destroyed domains; dom0 becomes their owner, and they can accumulate "
      "without limit");
}

void add_supervisor_options(CLI::App& app, Config& config) {
  const auto add_duration = [&app](const char* name, const char* help, auto& setting) {
    add_value_option(app, name, "DURATION", help, [name, &setting](const std::string& text) {
      constexpr DurationRange kRange{.max = std::chrono::days(1)};
      const auto duration = kRange.parse(text);
      if (!duration) throw invalid_value(name, text, kRange.describe());
      setting = *duration;
    });
  };
  add_duration("--watchdog",
               "Restart the daemon if it is unresponsive for this long (default: systemd's "
               "WatchdogSec=, or 30s; 0: never)",
               config.watchdog);
  add_duration("--backoff-max", "Limit the delay before a restart after a crash (default 5s)",
               config.backoff_max);
  add_duration("--start-timeout",
               "Kill a restarted daemon that is not ready within this time (default 5m; 0: never)",
               config.start_timeout);
}

void add_trace_options(CLI::App& app, Config& config) {
  add_value_option(
      app, "-T,--trace-file", "FILE",
      "Append a trace of all requests and replies to FILE (in Wireshark format if FILE ends "
      "in .pcapng)",
      [&](const std::string& file) { config.trace_file = file; });
  add_value_option(
      app, "--trace-control", "+SWITCH|-SWITCH",
      "Enable or disable a trace category: io, obj (both on by default), wrl, acc or tdb "
      "(repeatable)",
      [&](const std::string& text) {
        if (!is_trace_switch(text)) {
          throw invalid_value("--trace-control", text, kTraceSwitchSyntax);
        }
        config.trace_control.push_back(text);
      });
}

void add_quota_options(CLI::App& app, Config& config) {
  add_quota_option(app, "-E,--entry-nb", "Limit the nodes per domain", Quota::kNodes, config);
  add_quota_option(app, "-S,--entry-size", "Limit the node size in bytes", Quota::kNodeSize,
                   config);
  add_quota_option(app, "-W,--watch-nb", "Limit the watches per domain", Quota::kWatches, config);
  add_quota_option(app, "-t,--transaction", "Limit the open transactions per domain",
                   Quota::kTransactions, config);
  add_quota_option(app, "-A,--perm-nb", "Limit the permission entries per node",
                   Quota::kNodePermissions, config);
  add_quota_option(app, "-M,--path-max", "Limit the length of a relative path, up to 2048 bytes",
                   Quota::kPathMax, config);
  add_named_quota_option(app, "-Q,--quota",
                         "Set a quota (0: unlimited; repeatable): " + quota_names(false), false,
                         config);
  add_named_quota_option(app, "-q,--quota-soft",
                         "Set a soft quota, which only logs a warning: " + quota_names(true), true,
                         config);
  add_value_option(
      app, "-w,--timeout", "NAME=DURATION",
      "Set a timeout: watch-event (drop unread watch events of a guest that has stopped reading; "
      "default 20s, 0: never) or update (start-up of the new binary in a live update; default 10s)",
      [&](const std::string& text) {
        const auto [name, value] = assignment_or_throw("-w,--timeout", text, "NAME=DURATION");
        // C xenstored takes a number of seconds without a unit.
        const auto timeout =
            parse_timeout(parse_integer<std::uint32_t>(value) ? value + 's' : value);
        if (!timeout) throw invalid_value("-w,--timeout", value, kTimeoutRange.describe());
        if (name == "watch-event") {
          config.watch_event_timeout = *timeout;
        } else if (name == "update") {
          config.update_timeout = *timeout;
        } else {
          throw CLI::ValidationError("unknown timeout '" + name +
                                     "' for -w/--timeout: expected watch-event or update");
        }
      });
}

/// Accepts options that C xenstored has removed but that site configurations still pass (I2).
void add_obsolete_options(CLI::App& app, std::vector<std::string>& warnings) {
  const auto warn = [&warnings](const std::string& names) {
    warnings.push_back("option " + names + " is obsolete and ignored");
  };
  static constexpr std::array<const char*, 4> kFlags{"-D,--no-domain-init", "-P,--output-pid",
                                                     "-R,--no-recovery", "-V,--verbose"};
  for (const char* const names : kFlags) {
    app.add_flag_callback(
           names, [warn, names] { warn(names); }, "Ignored")
        ->group("Obsolete options (accepted for compatibility)");
  }
  app.add_option_function<std::vector<std::string>>(
         "-I,--internal-db", [warn](const auto&) { warn("-I,--internal-db"); }, "Ignored")
      ->expected(0, 1)
      ->type_name("[on|off]")
      ->group("Obsolete options (accepted for compatibility)");
}

std::string working_directory() {
  std::error_code error;
  const std::filesystem::path path = std::filesystem::current_path(error);
  return error ? "/" : path.string();
}

std::optional<std::string> get_env(const char* name) {
  const char* value = std::getenv(name);
  return value ? std::optional<std::string>(value) : std::nullopt;
}

std::uint64_t journal_file_system_size(const std::string& directory) {
  const auto env = make_posix_env();
  const std::string existing = nearest_existing_path(directory);
  return env->space(env->is_memory_file_system(existing) ? existing : kSharedMemoryDirectory).total;
}

EarlyExit usage_error(const std::string& text) {
  return EarlyExit{
      std::string(kProgram) + ": " + text + "\nTry '" + std::string(kProgram) + " --help'.\n", 1};
}

EarlyExit config_error(const std::string& text) {
  return EarlyExit{std::string(kProgram) + ": " + text + "\nSee vxenstored.toml(5).\n", 1};
}

/// Rewords the messages of CLI11, which exposes the details of an error only as text.
std::string describe_parse_error(const CLI::App& app, const CLI::ParseError& error) {
  std::string text = error.what();
  if (error.get_name() == "ArgumentMismatch" && text.ends_with("missing")) {
    return "option " + text.substr(0, text.find(':')) + " requires a value";
  }
  std::vector<std::string> extras = app.remaining();
  std::erase(extras, "--");
  if (dynamic_cast<const CLI::ExtrasError*>(&error) == nullptr || extras.empty()) return text;
  const std::string& extra = extras.front();
  if (extra.starts_with('-')) return "unknown option '" + extra + "'";
  return "unexpected argument '" + extra + "'" +
         (extra.ends_with(".toml") ? "; did you mean '--config " + extra + "'?" : "");
}

/// Whether `path` or one of its ancestors exists and is not a directory.
bool cannot_be_directory(const std::string& path) {
  std::error_code error;
  const auto status = std::filesystem::status(path, error);
  return error == std::errc::not_a_directory ||
         (std::filesystem::exists(status) && !std::filesystem::is_directory(status));
}

/// Returns the errno value with which the creation of `path` would fail for any user, or 0.
int creation_error(const std::filesystem::path& path) {
  const std::filesystem::path existing = nearest_existing_path(path);
  if (existing == path) return 0;
  if (::access(existing.c_str(), W_OK) != 0 && errno == EROFS) return EROFS;
  struct statfs info {};
  if (::statfs(existing.c_str(), &info) == 0 &&
      (info.f_type == PROC_SUPER_MAGIC || info.f_type == SYSFS_MAGIC))
    return EPERM;
  // Only the last component may be a dangling link, as the journal's is after a reboot.
  const std::filesystem::path missing = existing / *path.lexically_relative(existing).begin();
  std::error_code ignored;
  return missing / "" != path / "" && is_symlink(missing, ignored) ? ENOENT : 0;
}

/// Whether `path` is a directory on a disk that contains something other than a journal.
bool is_foreign_directory(const std::string& path) {
  const auto env = make_posix_env();
  const auto names = env->list_directory(path);
  return names && !names->empty() && !env->is_memory_file_system(path) &&
         std::ranges::find(*names, ".lock") == names->end();  // process::kLockName
}

/// Formats the output of --show-config, which vxenstored-enable parses.
std::string format_assignments(const std::vector<Assignment>& assignments) {
  std::string text;
  for (const auto& [key, values, location, overridden_at] : assignments) {
    text += fmt::format("{}: {} = {}{}\n", location, key,
                        protocol::escaped(fmt::format("{}", fmt::join(values, ", "))),
                        overridden_at.empty() ? "" : " (overridden)");
  }
  return text;
}

/// The daemon only warns about the pool's settings, because it does not use them.
void add_pool_warnings(Config& config) {
  if (const auto error = find_pool_error(config.files)) config.warnings.push_back(*error);
  if (const auto assignments = list_assignments(config.files)) {
    const ParsedPoolSettings pool = parse_pool_settings(*assignments);
    config.warnings.insert(config.warnings.end(), pool.warnings.begin(), pool.warnings.end());
  }
}

/// The command line is parsed twice: first to find the configuration file, and then again to
/// override the values from that file.
class CommandLine {
 public:
  CommandLine(int argc, const char* const* argv) : argc_(argc), argv_(argv) {
    app_->set_help_flag("-h,-H,--help", "Print this help and exit");
    app_->footer("See vxenstored(8) and vxenstored.toml(5) for details.");
    app_->set_version_flag("--version", std::string(kProgram) + " " + std::string(vxs::version()),
                           "Print the version and exit");
    add_general_options(*app_, config_file_, config_);
    add_supervisor_options(*app_, config_);
    add_trace_options(*app_, config_);
    add_quota_options(*app_, config_);
    add_obsolete_options(*app_, config_.warnings);
  }

  Result<void, EarlyExit> parse() {
    try {
      cli11::parse(*app_, argc_, argv_);
    } catch (const CLI::CallForHelp&) {
      // oxenstored probes a live update candidate by running it with its own options plus --help,
      // and executes it if that succeeds. Reject invalid options even with --help, or this binary
      // could be executed without being able to load oxenstored's state.
      const auto is_help_flag = [](std::string_view argument) {
        return argument == "-h" || argument == "-H" || argument == "--help";
      };
      std::vector<const char*> other_arguments;
      std::remove_copy_if(argv_, argv_ + argc_, std::back_inserter(other_arguments), is_help_flag);
      if (other_arguments.size() < static_cast<std::size_t>(argc_)) {
        auto result =
            CommandLine(static_cast<int>(other_arguments.size()), other_arguments.data()).parse();
        if (!result && result.error().exit_code != 0) return result;
      }
      return tl::make_unexpected(EarlyExit{app_->help(), 0});
    } catch (const CLI::CallForVersion& version) {
      return tl::make_unexpected(EarlyExit{std::string(version.what()) + "\n", 0});
    } catch (const CLI::ParseError& error) {
      return tl::make_unexpected(usage_error(describe_parse_error(*app_, error)));
    }
    return {};
  }

  /// The value of --config. REQUIRES: parse() has succeeded.
  [[nodiscard]] const std::optional<std::string>& config_file() const { return config_file_; }

  /// REQUIRES: parse() has succeeded.
  [[nodiscard]] GivenDomids given_domids() const {
    GivenDomids given;
    if (app_->count("--master-domid") != 0) given.store = config_.store_domid;
    if (app_->count("--priv-domid") != 0) given.control = config_.control_domid;
    return given;
  }

  /// REQUIRES: parse() has succeeded.
  Result<Config> build_config(const Environment& environment, const ConfigFiles& files) {
    assert(app_->parsed());
    const auto apply_options = [&](Config& config) {
      config.config_file = selected_file(config_file_, environment);
      config_ = std::move(config);
      cli11::parse(*app_, argc_, argv_);
      config = std::move(config_);
    };
    return resolve(apply_options, files, environment);
  }

 private:
  int argc_;
  const char* const* argv_;
  std::optional<std::string> config_file_;
  Config config_;
  std::shared_ptr<CLI::App> app_ = cli11::make_app(
      "A drop-in replacement for Xen's xenstored that survives crashes and records every change in "
      "Git",
      std::string(kProgram));
};

}  // namespace

std::string EarlyExit::reason() const {
  std::string_view text = message;
  (void)consume_prefix(text, std::string(kProgram) + ": ");
  return std::string(consume_until(text, '\n'));
}

Environment process_environment() {
  Environment environment;
  environment.xenstored_path = get_env("XENSTORED_PATH");
  environment.xenstored_rundir = get_env("XENSTORED_RUNDIR");
  environment.working_directory = get_env(kWorkingDirectoryVariable).value_or(working_directory());
  environment.file_system_bytes = journal_file_system_size;
  const long pages = ::sysconf(_SC_PHYS_PAGES);
  const long page_bytes = ::sysconf(_SC_PAGESIZE);
  if (pages > 0 && page_bytes > 0) {
    environment.memory_bytes =
        static_cast<std::uint64_t>(pages) * static_cast<std::uint64_t>(page_bytes);
  }
  return environment;
}

Result<Config, EarlyExit> parse_config(int argc, const char* const* argv,
                                       const Environment& environment) {
  CommandLine command_line(argc, argv);
  VXS_TRY(command_line.parse());
  const auto files = read_selected_files(command_line.config_file(), environment);
  if (!files) return tl::make_unexpected(config_error(files.error().text()));
  auto config = command_line.build_config(environment, *files);
  if (!config) return tl::make_unexpected(config_error(config.error().text()));
  add_pool_warnings(*config);
  return *std::move(config);
}

GivenDomids given_domids(int argc, const char* const* argv) {
  CommandLine command_line(argc, argv);
  return command_line.parse() ? command_line.given_domids() : GivenDomids();
}

Result<void> check_runtime_paths(const Config& config) {
  for (const auto& [key, path] :
       {std::pair("run-dir", config.run_dir), std::pair("journal-dir", config.journal_dir)}) {
    if (cannot_be_directory(path))
      return invalid(fmt::format("invalid {} '{}': not a directory", key, path));
  }
  for (const auto& [key, path] :
       {std::pair("socket", config.socket_path), std::pair("pid-file", config.pid_file)}) {
    std::error_code error;
    if (path.ends_with('/') || std::filesystem::is_directory(path, error) ||
        std::filesystem::is_character_file(path, error) || error == std::errc::not_a_directory)
      return invalid(fmt::format("invalid {} '{}': expected the path of a file", key, path));
  }
  for (const std::string& path :
       {config.run_dir, config.journal_dir, config.socket_path, config.pid_file}) {
    if (const int error = creation_error(path)) return os_error("cannot create", path, error);
  }
  if (is_foreign_directory(config.journal_dir))
    return invalid(
        fmt::format("invalid journal-dir '{}': it has other contents", config.journal_dir));
  if (config.socket_path.size() >= sizeof(sockaddr_un::sun_path))
    return invalid(fmt::format("invalid socket '{}': the path is too long", config.socket_path));
  return {};
}

std::optional<EarlyExit> check_config(int argc, const char* const* argv,
                                      const Environment& environment) {
  // Search for the flag directly, because the command line may be too invalid to parse.
  const auto has_flag = [&](const char* flag) {
    return std::any_of(argv, argv + argc,
                       [flag](std::string_view argument) { return argument.starts_with(flag); });
  };
  if (!has_flag(kCheckOption) && !has_flag(kShowOption)) return std::nullopt;
  const auto config = parse_config(argc, argv, environment);
  if (!config) return config.error();
  const auto assignments = list_assignments(config->files);
  if (!assignments) return config_error(assignments.error().text());
  if (has_flag(kShowOption)) return EarlyExit{format_assignments(*assignments), 0};
  if (cannot_be_directory(config->state_dir))
    return config_error("invalid state-dir '" + config->state_dir + "': not a directory");
  if (const auto usable = check_runtime_paths(*config); !usable)
    return config_error(usable.error().text());
  if (const auto unusable = find_unusable_quotas(config->quotas, config->files); !unusable.empty())
    return config_error(unusable.front().message);
  if (const auto error = find_pool_error(config->files)) return config_error(*error);
  if (const auto error = find_missing_pool_file(*assignments)) return config_error(*error);
  const std::string prefix = std::string(kProgram) + ": ";
  std::string text;
  for (const std::string& warning : config->warnings)
    text += fmt::format("{}warning: {}\n", prefix, warning);
  for (const auto& [key, values, location, overridden_at] : *assignments) {
    if (overridden_at.empty()) continue;
    text += fmt::format("{}note: {} overrides '{}' in {}\n", prefix, overridden_at, key, location);
  }
  for (const std::string& name : misnamed_drop_ins(config->config_file))
    text += fmt::format("{}note: {} is ignored: its name does not end in .toml\n", prefix, name);
  text += prefix + "configuration is valid (" + file_names(config->files) + ")\n";
  return EarlyExit{text, 0};
}

Result<ConfigFiles> reread_files(int argc, const char* const* argv,
                                 const Environment& environment) {
  CommandLine command_line(argc, argv);
  if (const auto result = command_line.parse(); !result) return invalid(result.error().message);
  const std::string main_file = selected_file(command_line.config_file(), environment);
  std::error_code ignored;
  if (std::filesystem::is_fifo(main_file, ignored)) {
    return invalid("cannot reload " + main_file + ": it is a pipe");
  }
  return read_selected_files(command_line.config_file(), environment);
}

Result<Config> reparse_config(int argc, const char* const* argv, const Environment& environment,
                              const ConfigFiles& files, const ConfigFiles& previous) {
  CommandLine command_line(argc, argv);
  if (const auto result = command_line.parse(); !result) return invalid(result.error().message);
  const std::string main_file = selected_file(command_line.config_file(), environment);
  if (has_file(previous, main_file) && !has_file(files, main_file)) {
    return os_error("cannot read", main_file, ENOENT);
  }
  return command_line.build_config(environment, files);
}

}  // namespace vxs::config
