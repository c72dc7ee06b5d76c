#include "daemon/app/reconfigure.hh"

#include <fmt/format.h>
#include <spdlog/spdlog.h>

#include <chrono>
#include <concepts>
#include <cstdint>
#include <string_view>

#include "daemon/host/config/words.hh"
#include "protocol/error.hh"
#include "protocol/escape.hh"

namespace vxs::daemon {
namespace {

using config::Config;
using Taken = tl::expected<void, std::string>;

// --- values as text ----------------------------------------------------------

std::string text_of(const std::string& value) {
  return fmt::format("\"{}\"", protocol::escaped(value));
}
std::string text_of(bool value) { return value ? "true" : "false"; }
std::string text_of(std::unsigned_integral auto value) { return std::to_string(value); }
std::string text_of(std::chrono::seconds value) { return std::to_string(value.count()); }
std::string text_of(store::Durability value) { return std::string(config::durability_word(value)); }
std::string text_of(config::AfterReboot value) {
  return std::string(config::after_reboot_word(value));
}
std::string text_of(config::XenMode value) { return std::string(config::xen_mode_word(value)); }
std::string text_of(config::LogLevel value) { return std::string(config::to_string(value)); }
std::string text_of(store::KeepFree value) { return text_of(config::keep_free_word(value)); }
std::string text_of(const std::vector<std::string>& values) {
  std::string text;
  for (const auto& value : values) text += (text.empty() ? "" : ", ") + text_of(value);
  return "[" + text + "]";
}

// --- what a value does -------------------------------------------------------

Taken take_trace_file(const Reconfigured& daemon, const Config& next) {
  logging::TraceFile& trace = daemon.trace;
  const std::string former = trace.is_open() ? trace.file() : std::string();
  const logging::TraceLimits limits = trace.limits();
  const bool taken = next.trace_file.empty() ? trace.control("off").has_value()
                                             : trace.set_file(next.trace_file).has_value();
  if (taken) return {};
  if (!former.empty() && !trace.set_file(former, limits)) {
    return tl::unexpected(
        std::string("cannot open the new or the previous file; tracing is disabled"));
  }
  return tl::unexpected(std::string("cannot open the file"));
}

std::uint8_t switches_of(const std::vector<std::string>& control) {
  unsigned switches = logging::kDefaultTraceSwitches;
  for (const std::string_view change : control) {
    const auto which = logging::trace_switch_from_name(change.substr(1));
    if (!which) continue;
    const auto bit = static_cast<unsigned>(*which);
    switches = change.front() == '+' ? switches | bit : switches & ~bit;
  }
  return static_cast<std::uint8_t>(switches);
}

/// Changes only the switches whose configuration changed, because CONTROL log may have set the
/// others.
Taken take_trace_control(const Reconfigured& daemon, const Config& next) {
  const std::uint8_t before = switches_of(daemon.config.trace_control);
  const std::uint8_t after = switches_of(next.trace_control);
  for (const auto which : logging::kTraceSwitches) {
    const auto bit = static_cast<std::uint8_t>(which);
    if (((before ^ after) & bit) == 0) continue;
    const char sign = (after & bit) != 0 ? '+' : '-';
    (void)daemon.trace.control(sign + std::string(logging::trace_switch_name(which)));
  }
  return {};
}

Taken take_redaction(const Reconfigured& daemon, const Config& next) {
  if (daemon.history != nullptr) daemon.history->redact(next.redacted());
  return {};
}

Taken take_journal_budget(const Reconfigured& daemon, const Config& next) {
  if (next.journal_budget_bytes < daemon.config.journal_budget_bytes) {
    return tl::unexpected(std::string("reducing it requires a restart"));
  }
  daemon.journal.raise_budget(next.journal_budget_bytes);
  daemon.server.accounts().set_journal_budget(next.journal_budget_bytes);
  return {};
}

// --- the list ----------------------------------------------------------------

template <typename T>
Setting needs_restart(std::string_view name, T Config::*field) {
  return {.name = std::string(name),
          .text = [field](const Config& config) { return text_of(config.*field); },
          .take = {}};
}

template <typename T, typename Take>
Setting at_run_time(std::string_view name, T Config::*field, Take take) {
  Setting setting = needs_restart(name, field);
  setting.take = [field, take](const Reconfigured& daemon, const Config& next) -> Taken {
    if (Taken taken = take(daemon, next); !taken) return taken;
    daemon.config.*field = next.*field;
    return {};
  };
  return setting;
}

/// The same for what cannot fail.
template <typename T, typename Set>
Setting simply_set(std::string_view name, T Config::*field, Set set) {
  return at_run_time(name, field,
                     [field, set](const Reconfigured& daemon, const Config& next) -> Taken {
                       set(daemon, next.*field);
                       return {};
                     });
}

/// Displays the value of `setting` as a size.
Setting as_size(Setting setting, std::uint64_t Config::*field, const char* suffix = "") {
  setting.text = [field, suffix](const Config& config) {
    return config::format_exact_size(config.*field) + suffix;
  };
  return setting;
}

Setting quota(const config::QuotaInfo& info) {
  constexpr std::string_view kSoft = "soft-";
  const auto which = info.quota;
  return {.name = info.soft ? fmt::format("quota-soft.{}", info.name.substr(kSoft.size()))
                            : fmt::format("quota.{}", info.name),
          .text = [which](const Config& config) { return std::to_string(config.quotas[which]); },
          .take = [which](const Reconfigured& daemon, const Config& next) -> Taken {
            const std::uint32_t value = next.quotas[which];
            const auto kept = daemon.server.lifecycle().configure_quota(which, value);
            if (!kept) {
              return tl::unexpected(fmt::format("cannot write to the journal ({})",
                                                protocol::error_name(kept.error())));
            }
            daemon.config.quotas[which] = value;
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
  using Daemon = const Reconfigured&;
  std::vector<Setting> all{
      needs_restart("run-dir", &Config::run_dir),
      needs_restart("socket", &Config::socket_path),
      needs_restart("pid-file", &Config::pid_file),
      needs_restart("state-dir", &Config::state_dir),
      needs_restart("journal-dir", &Config::journal_dir),
      needs_restart("durability", &Config::durability),
      as_size(at_run_time("journal-max-size", &Config::journal_budget_bytes, take_journal_budget),
              &Config::journal_budget_bytes),
      needs_restart("on-reboot", &Config::after_reboot),
      needs_restart("preserve-connections", &Config::keep_connections),
      needs_restart("xen", &Config::xen),
      needs_restart("replication.journal", &Config::journal_is_copied),
      simply_set("keep-orphans", &Config::keep_orphans,
                 [](Daemon daemon, bool keep) { daemon.server.lifecycle().keep_orphans(keep); }),
      simply_set("large-directory-replies", &Config::long_directories,
                 [](Daemon daemon, bool allowed) {
                   daemon.server.delivery().set_long_directories(allowed);
                 }),
      simply_set("log-dir", &Config::log_dir,
                 [](Daemon daemon, const std::string& dir) { daemon.trace.set_log_dir(dir); }),
      simply_set("log-level", &Config::log_level,
                 [](Daemon, config::LogLevel level) { set_log_level(level); }),
      needs_restart("history.enabled", &Config::history),
      needs_restart("history.max-size", &Config::history_size),
      as_size(needs_restart("history.guest-burst", &Config::guest_burst_bytes),
              &Config::guest_burst_bytes),
      as_size(needs_restart("history.guest-rate", &Config::guest_bytes_per_day),
              &Config::guest_bytes_per_day, "/day"),
      simply_set("history.keep-free", &Config::keep_free,
                 [](Daemon daemon, store::KeepFree keep) {
                   if (daemon.history != nullptr) daemon.history->keep_free(keep);
                 }),
      at_run_time("history.redact", &Config::redact, take_redaction),
      at_run_time("history.redact-secrets", &Config::redact_secrets, take_redaction),
      at_run_time("trace.file", &Config::trace_file, take_trace_file),
      at_run_time("trace.control", &Config::trace_control, take_trace_control),
      simply_set("timeout.watch-event", &Config::watch_event_timeout,
                 [](Daemon daemon, std::chrono::microseconds timeout) {
                   daemon.server.delivery().backpressure().set_watch_event_us(timeout.count());
                 }),
      simply_set("timeout.update", &Config::update_timeout,
                 [](Daemon daemon, std::chrono::seconds patience) {
                   daemon.updater.set_patience(patience);
                 }),
  };
  for (const auto& info : config::quota_infos()) all.push_back(quota(info));
  return all;
}

void reconfigure(const Reconfigured& daemon, const Config& next) {
  bool differs = false;
  for (const Setting& setting : settings()) {
    const std::string before = setting.text(daemon.config);
    const std::string after = setting.text(next);
    if (before == after) continue;
    differs = true;
    if (!setting.take) {
      spdlog::warn("configuration: {}: {} -> {} requires a restart", setting.name, before, after);
    } else if (const Taken taken = setting.take(daemon, next); !taken) {
      spdlog::error("configuration: cannot change {} from {} to {}: {}", setting.name, before,
                    after, taken.error());
    } else {
      spdlog::info("configuration: {}: {} -> {}", setting.name, before, after);
    }
  }
  if (!differs) spdlog::info("configuration: no changes in {}", next.config_file);
}

}  // namespace vxs::daemon
