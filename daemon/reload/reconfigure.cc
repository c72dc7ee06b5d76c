#include "daemon/reload/reconfigure.hh"

#include <fmt/format.h>

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <concepts>
#include <cstdint>
#include <filesystem>
#include <string_view>

#include "daemon/config/file.hh"
#include "daemon/config/values.hh"
#include "daemon/logging/spdlog.hh"
#include "protocol/error.hh"
#include "protocol/escape.hh"

namespace vxs::daemon {
namespace {

using config::Config;

// --- Formatting values -------------------------------------------------------

std::string format_value(const std::string& value) {
  return fmt::format("\"{}\"", protocol::escaped(value));
}
std::string format_value(bool value) { return value ? "true" : "false"; }
std::string format_value(std::unsigned_integral auto value) { return std::to_string(value); }
std::string format_value(std::chrono::seconds value) { return format_duration(value); }
std::string format_value(config::OnReboot value) {
  return std::string(config::on_reboot_name(value));
}
std::string format_value(config::XenMode value) {
  return std::string(config::xen_mode_name(value));
}
std::string format_value(config::HistoryStorage value) {
  return std::string(config::history_storage_name(value));
}
std::string format_value(config::LogLevel value) { return std::string(config::to_string(value)); }
std::string format_value(KeepFree value) { return format_value(config::format_space_limit(value)); }
std::string format_value(const std::vector<std::string>& values) {
  std::string text;
  for (const auto& value : values) text += (text.empty() ? "" : ", ") + format_value(value);
  return "[" + text + "]";
}

// --- Applying values ---------------------------------------------------------

Result<void> restart() { return io_error("a new daemon process is needed", ERESTART); }

Result<void> apply_trace_file(const ReloadTargets& targets, const Config& next) {
  logging::TraceFile& trace = targets.trace;
  const std::string previous_file = trace.is_open() ? trace.file() : std::string();
  const logging::TraceLimits limits = trace.limits();
  const auto result =
      next.trace_file.empty() ? trace.control("off") : trace.set_file(next.trace_file);
  if (result) return {};
  const bool is_reopened = previous_file.empty() || trace.set_file(previous_file, limits);
  // The supervisor opens traces only in the directories that were configured at start-up.
  const std::filesystem::path file = next.trace_file;
  std::error_code ignored;
  const bool is_impossible =
      is_directory(file, ignored) ||
      status(file.parent_path(), ignored).type() == std::filesystem::file_type::not_found;
  if (result.error() == protocol::error_from_errno(EACCES) && !is_impossible) return restart();
  return rejected(is_reopened ? "cannot open the file"
                              : "cannot open the new or the previous file; tracing is disabled");
}

std::uint8_t trace_switch_mask(const std::vector<std::string>& control) {
  unsigned switches = logging::kDefaultTraceSwitches;
  for (const std::string_view change : control) {
    const auto trace_switch = logging::trace_switch_from_name(change.substr(1));
    if (!trace_switch) continue;
    const auto bit = static_cast<unsigned>(*trace_switch);
    switches = change.front() == '+' ? switches | bit : switches & ~bit;
  }
  return static_cast<std::uint8_t>(switches);
}

/// Changes only the switches whose configured value changed, because the others may have been set
/// with CONTROL log.
Result<void> apply_trace_control(const ReloadTargets& targets, const Config& next) {
  const std::uint8_t before = trace_switch_mask(targets.config.trace_control);
  const std::uint8_t after = trace_switch_mask(next.trace_control);
  for (const auto trace_switch : logging::kTraceSwitches) {
    const auto bit = static_cast<std::uint8_t>(trace_switch);
    if (((before ^ after) & bit) == 0) continue;
    const char sign = (after & bit) != 0 ? '+' : '-';
    (void)targets.trace.control(sign + std::string(logging::trace_switch_name(trace_switch)));
  }
  return {};
}

Result<void> apply_journal_max_size(const ReloadTargets& targets, const Config& next) {
  if (next.journal_max_bytes < targets.config.journal_max_bytes) {
    return rejected("a lower value takes effect at the next boot");
  }
  targets.journal.raise_budget(next.journal_max_bytes);
  targets.server.accounts().set_journal_budget(next.journal_max_bytes);
  return {};
}

// --- The table of settings ---------------------------------------------------

template <typename T>
Setting needs_reboot(std::string_view name, T Config::*field) {
  return {.name = std::string(name),
          .format = [field](const Config& config) { return format_value(config.*field); },
          .apply = {},
          .copy = [field](const Config& from, Config& to) { to.*field = from.*field; }};
}

template <typename T, typename Apply>
Setting reloadable(std::string_view name, T Config::*field, Apply apply) {
  Setting setting = needs_reboot(name, field);
  setting.apply = [field, apply](const ReloadTargets& targets, const Config& next) -> Result<void> {
    if (Result<void> result = apply(targets, next); !result) return result;
    targets.config.*field = next.*field;
    return {};
  };
  return setting;
}

/// Like reloadable(), for a setting whose user reads the active configuration each time.
template <typename T>
Setting reloadable(std::string_view name, T Config::*field) {
  return reloadable(name, field,
                    [](const ReloadTargets&, const Config&) { return Result<void>(); });
}

/// Like reloadable(), for a setter that cannot fail.
template <typename T, typename Setter>
Setting reloadable_with_setter(std::string_view name, T Config::*field, Setter setter) {
  return reloadable(
      name, field,
      [field, setter](const ReloadTargets& targets, const Config& next) -> Result<void> {
        setter(targets, next.*field);
        return {};
      });
}

/// A setting that a new daemon process can apply while the clients stay connected.
template <typename T>
Setting needs_restart(std::string_view name, T Config::*field) {
  return reloadable(name, field, [](const ReloadTargets&, const Config&) { return restart(); });
}

/// Displays the value of `setting` as a size.
Setting as_size(Setting setting, std::uint64_t Config::*field) {
  setting.format = [field](const Config& config) {
    return config::format_exact_size(config.*field);
  };
  return setting;
}

Setting quota_setting(const config::QuotaInfo& info) {
  constexpr std::string_view kSoft = "soft-";
  const auto id = info.quota;
  return {.name = info.soft ? fmt::format("quota-soft.{}", info.name.substr(kSoft.size()))
                            : fmt::format("quota.{}", info.name),
          .format = [id](const Config& config) { return std::to_string(config.quotas[id]); },
          .apply = [id](const ReloadTargets& targets, const Config& next) -> Result<void> {
            const std::uint32_t value = next.quotas[id];
            const auto result = targets.server.quotas().configure_quota(id, value);
            if (!result) {
              return io_error(fmt::format("cannot write to the journal ({})",
                                          protocol::error_name(result.error())));
            }
            targets.config.quotas[id] = value;
            return {};
          }};
}

}  // namespace

void set_log_level(config::LogLevel level) {
  switch (level) {
    case config::LogLevel::kError:
      return spdlog::set_level(spdlog::level::err);
    case config::LogLevel::kWarning:
      return spdlog::set_level(spdlog::level::warn);
    case config::LogLevel::kInfo:
      return spdlog::set_level(spdlog::level::info);
    case config::LogLevel::kDebug:
      return spdlog::set_level(spdlog::level::debug);
  }
}

std::vector<Setting> settings() {
  using Targets = const ReloadTargets&;
  std::vector<Setting> all{
      needs_reboot("run-dir", &Config::run_dir),
      needs_reboot("socket", &Config::socket_path),
      needs_reboot("pid-file", &Config::pid_file),
      needs_reboot("state-dir", &Config::state_dir),
      needs_reboot("journal-dir", &Config::journal_dir),
      as_size(reloadable("journal-max-size", &Config::journal_max_bytes, apply_journal_max_size),
              &Config::journal_max_bytes),
      reloadable("on-reboot", &Config::on_reboot),
      needs_restart("confinement", &Config::confinement),
      needs_reboot("xen", &Config::xen),
      reloadable_with_setter("keep-orphans", &Config::keep_orphans,
                             [](Targets targets, bool value) {
                               targets.server.node_cleaner().set_keep_orphans(value);
                             }),
      reloadable_with_setter("large-directory-replies", &Config::large_directory_replies,
                             [](Targets targets, bool allowed) {
                               targets.server.delivery().set_large_directory_replies(allowed);
                             }),
      needs_restart("log-dir", &Config::log_dir),
      reloadable_with_setter("log-level", &Config::log_level,
                             [](Targets, config::LogLevel level) { set_log_level(level); }),
      needs_restart("history.enabled", &Config::history_enabled),
      needs_reboot("history.storage", &Config::history_storage),
      reloadable("history.max-age", &Config::history_max_age),
      reloadable("history.max-size", &Config::history_max_size),
      as_size(reloadable("history.guest-burst", &Config::guest_burst_bytes),
              &Config::guest_burst_bytes),
      reloadable("history.keep-free", &Config::keep_free),
      reloadable("history.redact", &Config::redact),
      reloadable("history.redact-secrets", &Config::redact_secrets),
      reloadable("trace.file", &Config::trace_file, apply_trace_file),
      reloadable("trace.control", &Config::trace_control, apply_trace_control),
      reloadable_with_setter("timeout.watch-event", &Config::watch_event_timeout,
                             [](Targets targets, std::chrono::microseconds timeout) {
                               targets.server.delivery().backpressure().set_watch_event_timeout_us(
                                   timeout.count());
                             }),
      reloadable_with_setter("timeout.update", &Config::update_timeout,
                             [](Targets targets, std::chrono::seconds update_timeout) {
                               targets.updater.set_start_timeout(update_timeout);
                             }),
  };
  for (const auto& info : config::quota_infos()) all.push_back(quota_setting(info));
  return all;
}

Config merge_after_crash(Config current, const Config& startup) {
  for (const Setting& setting : settings()) {
    if (!setting.apply) setting.copy(startup, current);
  }
  current.journal_max_bytes = std::max(current.journal_max_bytes, startup.journal_max_bytes);
  current.startup_files = startup.startup_files;
  return current;
}

bool reconfigure(const ReloadTargets& targets, const Config& next) {
  bool changed = false;
  bool is_incomplete = false;
  for (const Setting& setting : settings()) {
    const std::string before = setting.format(targets.config);
    const std::string after = setting.format(next);
    if (before == after) continue;
    changed = true;
    if (!setting.apply) {
      spdlog::warn("configuration: {}: {} -> {} takes effect at the next boot", setting.name,
                   before, after);
      continue;
    }
    const Result<void> result = setting.apply(targets, next);
    if (result) {
      spdlog::info("configuration: {}: {} -> {}", setting.name, before, after);
    } else if (result.error().code == ERESTART) {
      is_incomplete = true;
      spdlog::info("configuration: {}: {} -> {} needs a new daemon process", setting.name, before,
                   after);
    } else {
      spdlog::error("configuration: cannot change {} from {} to {}: {}", setting.name, before,
                    after, result.error().text());
    }
  }
  bool has_override = false;
  const auto assignments = config::list_assignments(next.files);
  for (const config::Assignment& each : assignments.value_or(std::vector<config::Assignment>())) {
    if (each.overridden_at.empty()) continue;
    has_override = true;
    spdlog::info("configuration: {} overrides '{}' in {}", each.overridden_at, each.key,
                 each.location);
  }
  if (!changed && !has_override && !next.files.empty()) {
    spdlog::info("configuration: every setting in {} is in effect", config::file_names(next.files));
  }
  return is_incomplete;
}

}  // namespace vxs::daemon
