// The TOML file. Only this file includes toml++.
#define TOML_EXCEPTIONS 0
#include <toml++/toml.h>

#include <string_view>
#include <utility>

#include "daemon/host/config/settings.hh"
#include "daemon/host/config/words.hh"
#include "protocol/path_glob.hh"

namespace vxs::config {
namespace {

constexpr std::int64_t kBudgetMibMin = 4;
constexpr std::int64_t kBudgetMibMax = 1 << 20;
constexpr std::uint32_t kGuestMibMax = 1 << 20;

/// Walks the document and keeps the first complaint.
class Reader {
 public:
  Reader(std::string path, Config& config) : path_(std::move(path)), config_(config) {}

  void read(const toml::table& document) {
    for (const auto& [key, node] : document) {
      if (error_) return;
      const std::string_view name = key.str();
      if (name == "trace") {
        read_table(name, node, [this](std::string_view k, const toml::node& n) { trace(k, n); });
      } else if (name == "quota" || name == "quota-soft") {
        const bool soft = name == "quota-soft";
        read_table(name, node,
                   [this, soft](std::string_view k, const toml::node& n) { quota(k, n, soft); });
      } else if (name == "history" && node.is_table()) {
        read_table(name, node, [this](std::string_view k, const toml::node& n) { history(k, n); });
      } else if (name == "history") {
        flag(name, node, config_.history);
      } else if (name == "timeout") {
        read_table(name, node, [this](std::string_view k, const toml::node& n) { timeout(k, n); });
      } else if (name == "replication") {
        read_table(name, node, [this](std::string_view k, const toml::node& n) {
          // The other keys are vxenstored-replicate's, which checks them.
          if (k == "journal") flag(k, n, config_.journal_is_copied);
        });
      } else if (name != "shared-store" && name != "fleet") {  // these are, too
        top_level(name, node);
      }
    }
  }

  [[nodiscard]] const std::optional<ConfigError>& error() const noexcept { return error_; }

  void fail(const toml::source_region& where, const std::string& what) {
    if (error_) return;
    error_ = ConfigError{path_ + ":" + std::to_string(where.begin.line) + ": " + what};
  }

 private:
  void unknown(std::string_view key, const toml::node& node) {
    fail(node.source(), "unknown key '" + std::string(key) + "'");
  }

  void wrong(std::string_view key, const toml::node& node, std::string_view expected) {
    fail(node.source(), "'" + std::string(key) + "' must be " + std::string(expected));
  }

  template <typename Function>
  void read_table(std::string_view name, const toml::node& node, Function on_key) {
    const toml::table* table = node.as_table();
    if (!table) return wrong(name, node, "a table");
    for (const auto& [key, value] : *table) on_key(key.str(), value);
  }

  void path(std::string_view key, const toml::node& node, std::string& target) {
    const auto text = node.value_exact<std::string>();
    if (!text || text->empty() || text->find('\0') != std::string::npos) {
      return wrong(key, node, "the name of a file or directory");
    }
    target = *text;
  }

  void flag(std::string_view key, const toml::node& node, bool& target) {
    const auto value = node.value_exact<bool>();
    if (!value) return wrong(key, node, "true or false");
    target = *value;
  }

  template <typename T>
  void word(std::string_view key, const toml::node& node,
            std::optional<T> (*parse)(std::string_view) noexcept, std::string_view words,
            T& target) {
    const auto text = node.value_exact<std::string>();
    const auto value = text ? parse(*text) : std::nullopt;
    if (!value) return wrong(key, node, words);
    target = *value;
  }

  template <typename T>
  void number(std::string_view key, const toml::node& node, std::uint32_t max, T& target) {
    const auto value = node.value_exact<std::int64_t>();
    if (!value || *value < 0 || *value > static_cast<std::int64_t>(max)) {
      return wrong(key, node, "a whole number from 0 to " + std::to_string(max));
    }
    target = T(static_cast<std::uint32_t>(*value));
  }

  void top_level(std::string_view key, const toml::node& node) {
    if (key == "run-dir") return path(key, node, config_.run_dir);
    if (key == "socket") return path(key, node, config_.socket_path);
    if (key == "pid-file") return path(key, node, config_.pid_file);
    if (key == "state-dir") return path(key, node, config_.state_dir);
    if (key == "journal-dir") return path(key, node, config_.journal_dir);
    if (key == "log-dir") return path(key, node, config_.log_dir);
    if (key == "keep-orphans") return flag(key, node, config_.keep_orphans);
    if (key == "long-directories") return flag(key, node, config_.long_directories);
    if (key == "durability") {
      return word(key, node, &durability_from_word, kDurabilityWords, config_.durability);
    }
    if (key == "after-reboot") {
      return word(key, node, &after_reboot_from_word, kAfterRebootWords, config_.after_reboot);
    }
    if (key == "connections") {
      return word(key, node, &connections_from_word, kConnectionsWords, config_.keep_connections);
    }
    if (key == "xen") return word(key, node, &xen_mode_from_word, kXenWords, config_.xen);
    if (key == "journal-budget-mib") return journal_budget(key, node);
    unknown(key, node);
  }

  void journal_budget(std::string_view key, const toml::node& node) {
    const auto mib = node.value_exact<std::int64_t>();
    if (!mib || *mib < kBudgetMibMin || *mib > kBudgetMibMax) {
      return wrong(key, node,
                   "a whole number of MiB from " + std::to_string(kBudgetMibMin) + " to " +
                       std::to_string(kBudgetMibMax));
    }
    config_.journal_budget_bytes = static_cast<std::uint64_t>(*mib) << 20;
  }

  void trace(std::string_view key, const toml::node& node) {
    if (key == "file") return path(key, node, config_.trace_file);
    if (key != "control") return unknown(key, node);
    const toml::array* switches = node.as_array();
    if (!switches) return wrong(key, node, "an array of switches");
    for (const toml::node& element : *switches) {
      const auto text = element.value_exact<std::string>();
      if (!text || !is_trace_switch(*text)) {
        return wrong(key, element, "+ or - and one of obj, io, wrl, acc, tdb");
      }
      config_.trace_control.push_back(*text);
    }
  }

  void quota(std::string_view key, const toml::node& node, bool soft) {
    const auto quota = soft ? soft_quota_from_name(key) : quota_from_name(key);
    if (!quota || quota_info(*quota).soft != soft) return unknown(key, node);
    number(key, node, kQuotaValueMax, config_.quotas[*quota]);
  }

  void history(std::string_view key, const toml::node& node) {
    if (key == "write") return flag(key, node, config_.history);
    if (key == "keep-free") {
      return word(key, node, &keep_free_from_word, kKeepFreeWords, config_.keep_free);
    }
    if (key == "size") {
      return word(key, node, &keep_free_from_word, kKeepFreeWords, config_.history_size);
    }
    if (key == "redact-secrets") return flag(key, node, config_.redact_secrets);
    if (key == "guest-mib") return number(key, node, kGuestMibMax, config_.guest_mib);
    if (key == "guest-daily-mib") {
      return number(key, node, kGuestMibMax, config_.guest_daily_mib);
    }
    if (key != "redact") return unknown(key, node);
    const toml::array* globs = node.as_array();
    if (!globs || globs->size() > kMaxRedact) {
      return wrong(key, node, "an array of at most " + std::to_string(kMaxRedact) + " paths");
    }
    for (const toml::node& element : *globs) {
      const auto text = element.value_exact<std::string>();
      if (!text || !protocol::is_path_glob(*text)) {
        return wrong(key, element, "absolute paths, with * within a name and ** for any names");
      }
      config_.redact.push_back(*text);
    }
  }

  void timeout(std::string_view key, const toml::node& node) {
    if (key == "watch-event") return number(key, node, kSecondsMax, config_.watch_event_timeout);
    if (key == "update") return number(key, node, kSecondsMax, config_.update_timeout);
    unknown(key, node);
  }

  std::string path_;
  Config& config_;
  std::optional<ConfigError> error_;
};

}  // namespace

tl::expected<void, ConfigError> parse_text(const std::string& path, std::string_view text,
                                           Config& config) {
  const toml::parse_result parsed = toml::parse(text, path);
  Reader reader(path, config);
  if (!parsed) {
    reader.fail(parsed.error().source(), std::string(parsed.error().description()));
  } else {
    reader.read(parsed.table());
  }
  if (reader.error()) return tl::make_unexpected(*reader.error());
  return {};
}

}  // namespace vxs::config
