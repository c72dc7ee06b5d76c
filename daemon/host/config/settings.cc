#include "daemon/host/config/settings.hh"

#include <algorithm>
#include <cstring>
#include <filesystem>
#include <string_view>
#include <system_error>
#include <utility>

#include "store/read_text.hh"

namespace vxs::config {
namespace {

constexpr std::uint64_t kJournalBudgetMax = 256ULL << 20;
constexpr std::uint64_t kJournalBudgetMin = 64ULL << 20;
/// On however small a file system.
constexpr std::uint64_t kJournalBudgetLeast = 4ULL << 20;
// C caps -M at the protocol's own limit; "unlimited" can mean no more than that.
constexpr std::uint32_t kPathLimit = 2048;

std::string absolute(const std::string& path, const std::string& base) {
  return (std::filesystem::path(base) / path).lexically_normal().string();
}

/// Relative names in what was said so far begin at `base`.
void make_absolute(Config& config, const std::string& base) {
  for (std::string* const path : {&config.run_dir, &config.socket_path, &config.pid_file,
                                  &config.state_dir, &config.journal_dir, &config.log_dir}) {
    if (!path->empty()) *path = absolute(*path, base);
  }
}

void fill_in_locations(const Environment& environment, Config& config) {
  const auto unless_said = [](std::string& path, const std::string& fallback) {
    if (path.empty()) path = fallback;
  };
  unless_said(config.run_dir, "/var/run/xenstored");
  unless_said(config.socket_path, config.run_dir + "/socket");
  const std::string rundir = environment.xenstored_rundir.value_or("");
  unless_said(config.state_dir, rundir.empty()
                                    ? "/var/lib/vxenstored"
                                    : absolute(rundir, environment.working_directory) + "/state");
  const bool on_disk = config.durability == store::Durability::kDisk;
  unless_said(config.journal_dir, (on_disk ? config.state_dir : config.run_dir) + "/journal");
  unless_said(config.log_dir, "/var/lib/xen/xenstore");
  // Unlike the others a relative trace file has a home of its own (I12).
  if (!config.trace_file.empty()) config.trace_file = absolute(config.trace_file, config.log_dir);
}

std::uint64_t default_journal_budget(const Environment& environment, const std::string& journal) {
  std::uint64_t budget = kJournalBudgetMax;
  if (environment.memory_bytes != 0) {
    budget = std::clamp(environment.memory_bytes / 10, kJournalBudgetMin, kJournalBudgetMax);
  }
  // /run is a tenth of the memory, too, and everybody's.
  const std::uint64_t disk = environment.disk_bytes(journal);
  return disk == 0 ? budget : std::clamp(disk / 4, kJournalBudgetLeast, budget);
}

/// A store with durability quorum has no guests, and its state is not this host's: another boot of
/// it changes nothing.
tl::expected<void, ConfigError> fit_to_quorum(Config& config) {
  if (config.xen == XenMode::kOn) {
    return tl::make_unexpected(
        ConfigError{"cannot combine durability 'quorum' with xen 'on': an HA store cannot serve "
                    "guests, because their rings cannot wait for other hosts"});
  }
  if (config.after_reboot == AfterReboot::kEmpty) {
    return tl::make_unexpected(
        ConfigError{"cannot combine durability 'quorum' with on-reboot 'reset': the state of an HA "
                    "store outlives any single host"});
  }
  if (config.live_update) {
    return tl::make_unexpected(
        ConfigError{"cannot combine durability 'quorum' with --live-update: the state of the "
                    "previous daemon is not replicated"});
  }
  config.xen = XenMode::kOff;
  config.after_reboot = AfterReboot::kKeep;
  config.journal_is_copied = true;
  return {};
}

}  // namespace

Config after_crash(Config now, const Config& started) {
  now.run_dir = started.run_dir;
  now.socket_path = started.socket_path;
  now.pid_file = started.pid_file;
  now.state_dir = started.state_dir;
  now.journal_dir = started.journal_dir;
  now.durability = started.durability;
  now.after_reboot = started.after_reboot;
  now.keep_connections = started.keep_connections;
  now.xen = started.xen;
  now.journal_is_copied = started.journal_is_copied;
  now.history = started.history;
  now.history_size = started.history_size;
  now.guest_burst_bytes = started.guest_burst_bytes;
  now.guest_bytes_per_day = started.guest_bytes_per_day;
  now.start_file = started.start_file;
  now.start_text = started.start_text;
  return now;
}

tl::expected<Config, ConfigError> resolve(const Options& options,
                                          const std::optional<std::string>& config_file,
                                          const Environment& environment) {
  Config config;
  config.journal_budget_bytes = 0;  // until somebody says it
  std::error_code ignored;
  if (config_file) {
    config.config_file = absolute(*config_file, environment.working_directory);
  } else if (std::filesystem::exists(environment.default_config_file, ignored)) {
    config.config_file = environment.default_config_file;
  }
  if (!config.config_file.empty()) {
    auto text = environment.config_text ? tl::expected<std::string, int>(*environment.config_text)
                                        : store::read_text(config.config_file);
    if (!text) {
      return tl::make_unexpected(
          ConfigError{"cannot read " + config.config_file + ": " + std::strerror(text.error())});
    }
    const auto read = parse_text(config.config_file, *text, config);
    if (!read) return tl::make_unexpected(read.error());
    config.config_text = *std::move(text);
    config.start_file = config.config_file;
    config.start_text = config.config_text;
  }
  make_absolute(config, "/");
  const auto say = [](const std::optional<std::string>& variable, std::string& path) {
    if (variable && !variable->empty()) path = *variable;
  };
  say(environment.xenstored_rundir, config.run_dir);
  say(environment.xenstored_path, config.socket_path);
  if (options) options(config);
  make_absolute(config, environment.working_directory);

  fill_in_locations(environment, config);
  if (config.durability == store::Durability::kMemory) config.keep_connections = false;
  if (config.journal_budget_bytes == 0) {
    config.journal_budget_bytes = default_journal_budget(environment, config.journal_dir);
  }
  std::uint32_t& path = config.quotas[Quota::kPathMax];
  path = path == 0 ? kPathLimit : std::min(path, kPathLimit);
  if (config.journal_dir == config.state_dir) {
    return tl::make_unexpected(ConfigError{"journal-dir and state-dir are both " +
                                           config.state_dir + "; they must differ"});
  }
  if (config.durability == store::Durability::kQuorum) {
    if (auto fits = fit_to_quorum(config); !fits) return tl::make_unexpected(fits.error());
  }
  return config;
}

}  // namespace vxs::config
