#include "daemon/host/config/options.hh"

#include <unistd.h>

#include <CLI/CLI.hpp>
#include <algorithm>
#include <array>
#include <cassert>
#include <cstdlib>
#include <filesystem>
#include <functional>
#include <iterator>
#include <string_view>
#include <system_error>
#include <utility>
#include <vector>

#include "daemon/host/config/words.hh"
#include "daemon/host/version.hh"

namespace vxs::config {
namespace {

constexpr std::string_view kProgram = "vxenstored";

using OnValue = std::function<void(const std::string&)>;

/// An option with one argument. The function runs at once, so that the order on the command line
/// decides (-E 5 -Q nodes=7), and of several the last one counts, as with getopt.
void add_value(CLI::App& app, const char* names, const char* argument, const char* help,
               OnValue on_value) {
  app.add_option_function<std::string>(names, std::move(on_value), help)
      ->type_name(argument)
      ->trigger_on_parse()
      ->take_last();
}

template <typename T>
void add_word(CLI::App& app, const std::string& name, const char* argument, const char* help,
              std::optional<T> (*parse)(std::string_view) noexcept, std::string_view words,
              T& target) {
  add_value(app, name.c_str(), argument, help, [=, &target](const std::string& word) {
    const auto value = parse(word);
    if (!value) throw CLI::ValidationError(name, "'" + word + "' is not " + std::string(words));
    target = *value;
  });
}

std::uint32_t number_or_throw(const std::string& option, const std::string& text,
                              std::uint32_t max) {
  const auto value = parse_number(text, max);
  if (!value) {
    throw CLI::ValidationError(
        option, "'" + text + "' is not a whole number from 0 to " + std::to_string(max));
  }
  return *value;
}

/// Splits "name=number" for -Q, -q and -w.
std::pair<std::string, std::uint32_t> assignment_or_throw(const std::string& option,
                                                          const std::string& text,
                                                          std::uint32_t max) {
  const std::size_t equals = text.find('=');
  if (equals == std::string::npos) {
    throw CLI::ValidationError(option, "'" + text + "' is not of the form name=number");
  }
  return {text.substr(0, equals), number_or_throw(option, text.substr(equals + 1), max)};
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

void add_quota(CLI::App& app, const char* names, const std::string& help, Quota quota,
               Config& config) {
  const std::string with_default =
      help + " (default " + std::to_string(quota_info(quota).default_value) + ")";
  add_value(app, names, "N", with_default.c_str(), [=, &config](const std::string& text) {
    config.quotas[quota] = number_or_throw(names, text, kQuotaValueMax);
  });
}

void add_named_quota(CLI::App& app, const char* names, const std::string& help, bool soft,
                     Config& config) {
  add_value(app, names, "NAME=N", help.c_str(), [=, &config](const std::string& text) {
    const auto [name, value] = assignment_or_throw(names, text, kQuotaValueMax);
    const auto quota = soft ? soft_quota_from_name(name) : quota_from_name(name);
    if (!quota || quota_info(*quota).soft != soft) {
      throw CLI::ValidationError(names, "there is no " + std::string(soft ? "soft " : "") +
                                            "quota '" + name + "'; there are " + quota_names(soft));
    }
    config.quotas[*quota] = value;
  });
}

void add_files_and_form(CLI::App& app, std::optional<std::string>& config_file, Config& config) {
  add_value(app, "-F,--pid-file", "FILE",
            "Write the pid to FILE: the supervisor's, where connections are kept",
            [&](const std::string& file) { config.pid_file = file; });
  app.add_flag_callback(
      "-N,--no-fork", [&] { config.daemonize = false; },
      "Stay in the foreground, log to standard error");
  app.add_flag_callback(
      "-U,--live-update", [&] { config.live_update = true; },
      "Go on for the daemon this process was: `xenstore-control live-update` adds it");
  add_value(app, "--config", "FILE",
            "Read the TOML file FILE instead of /etc/vxenstored/vxenstored.toml",
            [&](const std::string& file) { config_file = file; });
  add_value(app, "--state-dir", "DIR",
            "State that survives (default $XENSTORED_RUNDIR/state if that variable is set, else "
            "/var/lib/vxenstored)",
            [&](const std::string& dir) { config.state_dir = dir; });
  add_value(app, "--journal-dir", "DIR",
            "Journal and checkpoints (default RUNDIR/journal; STATE/journal for durability disk)",
            [&](const std::string& dir) { config.journal_dir = dir; });
  add_word(app, "--durability", "POLICY",
           "What an acknowledged change survives: memory (nothing), process (death of the "
           "daemon, the default), disk (a power cut; every answer to a write waits for the disk) "
           "or quorum (loss of the host; vxenstored-replicate starts such a daemon)",
           &durability_from_word, kDurabilityWords, config.durability);
  add_word(app, "--after-reboot", "WHAT",
           "State of another boot: empty (default with Xen) or keep (default without)",
           &after_reboot_from_word, kAfterRebootWords, config.after_reboot);
  add_word(app, "--connections", "kept|volatile",
           "Whether clients stay connected when the daemon dies (default kept; never with "
           "--durability memory)",
           &connections_from_word, kConnectionsWords, config.keep_connections);
  add_word(app, "--history", "on|off",
           "Write the Git history (default on); without it there is nothing to take the state from "
           "when the journal is lost, as it is by a reboot",
           &on_off_from_word, kOnOffWords, config.history);
  add_word(
      app, "--long-directories", "on|off",
      "Answer DIRECTORY on the socket with more than 4,096 bytes (default off), as xapi's clients "
      "expect",
      &on_off_from_word, kOnOffWords, config.long_directories);
  add_word(app, "--xen", "auto|on|off", "Serve guests of this host (default auto)",
           &xen_mode_from_word, kXenWords, config.xen);
  const auto domid = [&app](const char* names, const char* help, DomId& setting) {
    add_value(app, names, "DOMID", help, [=, &setting](const std::string& text) {
      setting = static_cast<DomId>(number_or_throw(names, text, kDomIdFirstReserved - 1));
    });
  };
  domid("-m,--master-domid", "The domain this daemon runs in (default 0)", config.store_domid);
  domid("-p,--priv-domid", "The domain that may do everything (default 0)", config.control_domid);
  add_value(app, "-e,--event", "PORT",
            "Event channel of the ring of this daemon's domain (default: what the kernel says)",
            [&](const std::string& text) {
              config.own_event = number_or_throw("-e,--event", text, ~std::uint32_t{0});
            });
  app.add_flag_callback(
      "-K,--keep-orphans", [&] { config.keep_orphans = true; },
      "Keep nodes of a domain that is gone: they become dom0's, and guests that come and go can "
      "fill the store");
}

void add_tracing(CLI::App& app, Config& config) {
  add_value(
      app, "-T,--trace-file", "FILE",
      "Append a trace of all requests and answers to FILE; for Wireshark if it ends in .pcapng",
      [&](const std::string& file) { config.trace_file = file; });
  add_value(app, "--trace-control", "+SWITCH|-SWITCH",
            "Turn a kind of trace lines on or off: io and obj, on from the start, wrl, acc, tdb; "
            "may be repeated",
            [&](const std::string& text) {
              if (!is_trace_switch(text)) {
                throw CLI::ValidationError("--trace-control",
                                           "'" + text +
                                               "' is not + or - and one of obj, io, wrl, "
                                               "acc, tdb");
              }
              config.trace_control.push_back(text);
            });
}

void add_quotas(CLI::App& app, Config& config) {
  add_quota(app, "-E,--entry-nb", "Nodes a domain may own", Quota::kNodes, config);
  add_quota(app, "-S,--entry-size", "Bytes of a node", Quota::kNodeSize, config);
  add_quota(app, "-W,--watch-nb", "Watches of a domain", Quota::kWatches, config);
  add_quota(app, "-t,--transaction", "Open transactions of a domain", Quota::kTransactions, config);
  add_quota(app, "-A,--perm-nb", "Permissions of a node", Quota::kNodePermissions, config);
  add_quota(app, "-M,--path-max", "Bytes of a relative path, at most 2048", Quota::kPathMax,
            config);
  add_named_quota(app, "-Q,--quota",
                  "Set a quota: " + quota_names(false) + "; 0 is unlimited; may be repeated", false,
                  config);
  add_named_quota(app, "-q,--quota-soft", "Warn in the log above this value: " + quota_names(true),
                  true, config);
  add_value(app, "-w,--timeout", "NAME=SECONDS",
            "watch-event: how long a guest may read nothing before its watch events expire "
            "(default 20, 0: never); update: how long the new program of a live update may take "
            "(default 10)",
            [&](const std::string& text) {
              const auto [name, value] = assignment_or_throw("-w,--timeout", text, kSecondsMax);
              if (name == "watch-event") {
                config.watch_event_timeout = std::chrono::seconds(value);
              } else if (name == "update") {
                config.update_timeout = std::chrono::seconds(value);
              } else {
                throw CLI::ValidationError("-w,--timeout", "there is no timeout '" + name +
                                                               "', only watch-event and update");
              }
            });
}

/// Options the C daemon had once and site configurations still have (I2).
void add_removed(CLI::App& app, std::vector<std::string>& warnings) {
  const auto warn = [&warnings](const std::string& names) {
    warnings.push_back("option " + names + " no longer does anything and is ignored");
  };
  static constexpr std::array<const char*, 4> kFlags{"-D,--no-domain-init", "-P,--output-pid",
                                                     "-R,--no-recovery", "-V,--verbose"};
  for (const char* const names : kFlags) {
    app.add_flag_callback(
           names, [warn, names] { warn(names); }, "Ignored")
        ->group("Accepted and ignored");
  }
  app.add_option_function<std::vector<std::string>>(
         "-I,--internal-db", [warn](const auto&) { warn("-I,--internal-db"); }, "Ignored")
      ->expected(0, 1)
      ->type_name("[on|off]")
      ->group("Accepted and ignored");
}

std::string working_directory() {
  std::error_code error;
  const std::filesystem::path here = std::filesystem::current_path(error);
  return error ? "/" : here.string();
}

std::optional<std::string> variable(const char* name) {
  const char* value = std::getenv(name);
  return value ? std::optional<std::string>(value) : std::nullopt;
}

std::uint64_t disk_bytes(const std::string& directory) {
  std::error_code error;
  std::filesystem::path there = directory;
  while (!std::filesystem::exists(there, error) && there != there.parent_path()) {
    there = there.parent_path();
  }
  const auto space = std::filesystem::space(there, error);
  return error ? 0 : space.capacity;
}

EarlyExit usage_error(const std::string& text) {
  return EarlyExit{
      std::string(kProgram) + ": " + text + "\nTry '" + std::string(kProgram) + " --help'.\n", 1};
}

/// Is read twice: to learn the file's name, and then over what the file says.
class CommandLine {
 public:
  CommandLine(int argc, const char* const* argv) : argc_(argc), argv_(argv) {
    app_.set_help_flag("-H,--help", "Print this text and exit");
    app_.footer("The manual says more: vxenstored(8), vxenstored.toml(5).");
    app_.set_version_flag("--version", std::string(kProgram) + " " + std::string(daemon::kVersion));
    add_files_and_form(app_, config_file_, config_);
    add_tracing(app_, config_);
    add_quotas(app_, config_);
    add_removed(app_, config_.warnings);
  }

  tl::expected<void, EarlyExit> read() {
    try {
      app_.parse(argc_, argv_);
    } catch (const CLI::CallForHelp&) {
      // oxenstored asks a program whether it could go on for it by its help, with the options of
      // its own kind: who says yes is given its place, and knows nothing of its state.
      const auto asks_for_help = [](std::string_view word) {
        return word == "-H" || word == "--help";
      };
      std::vector<const char*> others;
      std::remove_copy_if(argv_, argv_ + argc_, std::back_inserter(others), asks_for_help);
      if (others.size() < static_cast<std::size_t>(argc_)) {
        const auto read = CommandLine(static_cast<int>(others.size()), others.data()).read();
        if (!read && read.error().exit_code != 0) return read;
      }
      return tl::make_unexpected(EarlyExit{app_.help(), 0});
    } catch (const CLI::CallForVersion& version) {
      return tl::make_unexpected(EarlyExit{std::string(version.what()) + "\n", 0});
    } catch (const CLI::ParseError& error) {
      return tl::make_unexpected(usage_error(error.what()));
    }
    return {};
  }

  /// REQUIRES: read(). `file`: to be read in the place of the one that it names.
  tl::expected<Config, ConfigError> configure(const Environment& environment,
                                              const std::string& file = {}) {
    assert(app_.parsed());
    const auto say = [this](Config& config) {
      config_ = std::move(config);
      app_.parse(argc_, argv_);
      config = std::move(config_);
    };
    return resolve(say, file.empty() ? config_file_ : file, environment);
  }

 private:
  int argc_;
  const char* const* argv_;
  std::optional<std::string> config_file_;
  Config config_;
  CLI::App app_{"Xenstore daemon with transactions as branches and a history in Git",
                std::string(kProgram)};
};

}  // namespace

Environment process_environment() {
  Environment environment;
  environment.xenstored_path = variable("XENSTORED_PATH");
  environment.xenstored_rundir = variable("XENSTORED_RUNDIR");
  environment.working_directory = variable(kDirectoryVariable).value_or(working_directory());
  environment.disk_bytes = disk_bytes;
  const long pages = ::sysconf(_SC_PHYS_PAGES);
  const long page_bytes = ::sysconf(_SC_PAGESIZE);
  if (pages > 0 && page_bytes > 0) {
    environment.memory_bytes =
        static_cast<std::uint64_t>(pages) * static_cast<std::uint64_t>(page_bytes);
  }
  return environment;
}

tl::expected<Config, EarlyExit> parse_config(int argc, const char* const* argv,
                                             const Environment& environment) {
  CommandLine line(argc, argv);
  if (auto read = line.read(); !read) return tl::make_unexpected(read.error());
  auto config = line.configure(environment);
  if (!config) return tl::make_unexpected(usage_error(config.error().text));
  return *std::move(config);
}

tl::expected<Config, ConfigError> parse_config_again(int argc, const char* const* argv,
                                                     const Environment& environment,
                                                     const std::string& config_file) {
  CommandLine line(argc, argv);
  if (auto read = line.read(); !read) {
    return tl::make_unexpected(ConfigError{std::move(read.error().text)});
  }
  std::error_code ignored;
  if (!environment.config_text && std::filesystem::is_fifo(config_file, ignored)) {
    return tl::make_unexpected(ConfigError{config_file + ": is a pipe, which is read only once"});
  }
  return line.configure(environment, config_file);
}

}  // namespace vxs::config
