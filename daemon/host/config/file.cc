// Parses the TOML configuration file. This is the only file that includes toml++.
#define TOML_EXCEPTIONS 0
#include <toml++/toml.h>

#include <algorithm>
#include <numeric>
#include <sstream>
#include <string_view>
#include <utility>
#include <vector>

#include "daemon/host/config/settings.hh"
#include "daemon/host/config/toml_limits.hh"
#include "daemon/host/config/values.hh"
#include "protocol/escape.hh"
#include "protocol/path_glob.hh"
#include "store/base/byte_size.hh"

namespace vxs::config {
namespace {

constexpr std::uint64_t kMinJournalSize = std::uint64_t{4} << 20U;

/// Levenshtein distance.
std::size_t edit_distance(std::string_view a, std::string_view b) {
  std::vector<std::size_t> row(b.size() + 1);
  std::iota(row.begin(), row.end(), std::size_t{0});
  for (const char c : a) {
    std::size_t diagonal = row[0]++;
    for (std::size_t i = 1; i < row.size(); ++i) {
      const std::size_t substitution = diagonal + (c == b[i - 1] ? 0 : 1);
      diagonal = std::exchange(row[i], std::min({substitution, row[i] + 1, row[i - 1] + 1}));
    }
  }
  return row.back();
}

/// Returns the candidate closest to `key`, or "" if each differs in more than half its characters.
std::string_view closest_match(std::string_view key,
                               const std::vector<std::string_view>& candidates) {
  std::string_view best;
  std::size_t best_distance = std::string_view::npos;
  for (const std::string_view candidate : candidates) {
    const std::size_t distance = edit_distance(key, candidate);
    if (distance < best_distance && distance <= std::max(key.size(), candidate.size()) / 2) {
      best = candidate;
      best_distance = distance;
    }
  }
  return best;
}

/// Returns a string, number or boolean as unquoted text, and nullopt for other types.
std::optional<std::string> scalar_text(const toml::node& node) {
  if (const auto* text = node.as_string()) return **text;
  if (const auto* number = node.as_integer()) return std::to_string(**number);
  if (const auto* boolean = node.as_boolean()) return **boolean ? "true" : "false";
  if (const auto* number = node.as_floating_point()) {
    std::ostringstream text;
    text << *number;
    return text.str();
  }
  return std::nullopt;
}

/// Applies a TOML document to a Config and records the first error.
class ConfigReader {
 public:
  ConfigReader(std::string path, Config& config) : path_(std::move(path)), config_(config) {}

  void read(const toml::table& document) { read_table(document, &ConfigReader::top_level_key); }

  [[nodiscard]] const std::optional<Error>& error() const noexcept { return error_; }

  void fail(const toml::source_region& location, const std::string& message) {
    if (error_) return;
    error_ = invalid(path_ + ":" + std::to_string(location.begin.line) + ": " + message).value();
  }

 private:
  using KeyHandler = void (ConfigReader::*)(const toml::node&);

  void read_table(const toml::node& node, KeyHandler on_key) {
    const toml::table* table = node.as_table();
    if (!table) return report_invalid_value(node, "a table");
    prefix_ = key_.empty() ? "" : std::string(key_) + ".";
    for (const auto& [key, value] : *table) {
      key_ = key.str();
      candidates_.clear();
      (this->*on_key)(value);
    }
    prefix_.clear();
  }

  /// Returns true if the current key is `name`, and records `name` as a possible suggestion for
  /// report_unknown_key().
  bool key_is(std::string_view name) {
    candidates_.push_back(name);
    return key_ == name;
  }

  void report_unknown_key(const toml::node& node) {
    std::string text = "unknown key '" + prefix_ + protocol::escaped(key_) + "'";
    if (const auto match = closest_match(key_, candidates_); !match.empty()) {
      text += "; did you mean '" + prefix_ + std::string(match) + "'?";
    }
    fail(node.source(), text);
  }

  void report_invalid_value(const toml::node& node, std::string_view expected) {
    const auto value = scalar_text(node);
    fail(node.source(), "invalid value " + (value ? "'" + protocol::escaped(*value) + "' " : "") +
                            "for '" + prefix_ + std::string(key_) + "': expected " +
                            std::string(expected));
  }

  void read_path(const toml::node& node, std::string& target) {
    const auto text = node.value_exact<std::string>();
    if (!text || text->empty() || text->find('\0') != std::string::npos) {
      return report_invalid_value(node, "a path in quotes");
    }
    target = *text;
  }

  void read_bool(const toml::node& node, bool& target) {
    const auto value = node.value_exact<bool>();
    if (!value) return report_invalid_value(node, "true or false, without quotes");
    target = *value;
  }

  /// `parse` converts the text of the value to a std::optional<T>.
  template <typename Parse, typename T>
  void read_parsed(const toml::node& node, Parse parse, std::string_view expected, T& target) {
    const auto text = scalar_text(node);
    const auto value = text ? parse(*text) : std::nullopt;
    if (!value) return report_invalid_value(node, expected);
    target = *value;
  }

  template <typename T>
  void read_number(const toml::node& node, std::uint32_t max, T& target) {
    const auto value = node.value_exact<std::int64_t>();
    if (!value || *value < 0 || *value > static_cast<std::int64_t>(max)) {
      return report_invalid_value(node, "an integer from 0 to " + std::to_string(max));
    }
    target = T(static_cast<std::uint32_t>(*value));
  }

  void read_size(const toml::node& node, std::uint64_t min, std::uint64_t& target) {
    const auto bytes = parse_size(scalar_text(node).value_or(""));
    if (!bytes || *bytes < min || *bytes > kMaxConfiguredSize) {
      return report_invalid_value(node, "a size from " + format_size(min) + " to " +
                                            format_size(kMaxConfiguredSize) +
                                            " with a unit, such as \"64M\"");
    }
    target = *bytes;
  }

  void top_level_key(const toml::node& node) {
    if (key_is("run-dir")) return read_path(node, config_.run_dir);
    if (key_is("socket")) return read_path(node, config_.socket_path);
    if (key_is("pid-file")) return read_path(node, config_.pid_file);
    if (key_is("state-dir")) return read_path(node, config_.state_dir);
    if (key_is("journal-dir")) return read_path(node, config_.journal_dir);
    if (key_is("log-dir")) return read_path(node, config_.log_dir);
    if (key_is("log-level"))
      return read_parsed(node, parse_log_level, kLogLevelNames, config_.log_level);
    if (key_is("confinement")) return read_bool(node, config_.confinement);
    if (key_is("keep-orphans")) return read_bool(node, config_.keep_orphans);
    if (key_is("large-directory-replies")) return read_bool(node, config_.large_directory_replies);
    if (key_is("on-reboot")) {
      return read_parsed(node, parse_on_reboot, kOnRebootNames, config_.on_reboot);
    }
    if (key_is("preserve-connections")) return read_bool(node, config_.preserve_connections);
    if (key_is("xen")) return read_parsed(node, parse_xen_mode, kXenModeNames, config_.xen);
    if (key_is("journal-max-size"))
      return read_size(node, kMinJournalSize, config_.journal_max_bytes);
    if (key_is("history")) {
      if (node.at_path("storage").value_exact<std::string>() == "memory") use_memory_defaults();
      return node.is_table() ? read_table(node, &ConfigReader::history_key)
                             : read_bool(node, config_.history_enabled);
    }
    if (key_is("trace")) return read_table(node, &ConfigReader::trace_key);
    if (key_is("quota")) return read_table(node, &ConfigReader::hard_quota_key);
    if (key_is("quota-soft")) return read_table(node, &ConfigReader::soft_quota_key);
    if (key_is("timeout")) return read_table(node, &ConfigReader::timeout_key);
    if (key_is("replication")) return read_table(node, &ConfigReader::replication_key);
    if (key_is("ha-store") || key_is("fleet")) return;  // validated by vxenstored-replicate
    report_unknown_key(node);
  }

  /// vxenstored-replicate validates the other keys of this table.
  void replication_key(const toml::node& node) {
    if (key_is("journal")) read_bool(node, config_.replicate_journal);
  }

  void trace_key(const toml::node& node) {
    if (key_is("file")) return read_path(node, config_.trace_file);
    if (!key_is("control")) return report_unknown_key(node);
    const toml::array* switches = node.as_array();
    if (!switches) return report_invalid_value(node, "an array of trace switches");
    for (const toml::node& element : *switches) {
      const auto text = element.value_exact<std::string>();
      if (!text || !is_trace_switch(*text))
        return report_invalid_value(element, kTraceSwitchSyntax);
      config_.trace_control.push_back(*text);
    }
  }

  void hard_quota_key(const toml::node& node) { quota_key(node, false); }
  void soft_quota_key(const toml::node& node) { quota_key(node, true); }

  void quota_key(const toml::node& node, bool soft) {
    for (const QuotaInfo& info : quota_infos()) {
      if (info.soft != soft) continue;
      const auto name = info.name.substr(soft ? std::string_view("soft-").size() : 0);
      if (key_is(name) || (!info.alias.empty() && key_ == info.alias)) {
        return read_number(node, kQuotaValueMax, config_.quotas[info.quota]);
      }
    }
    report_unknown_key(node);
  }

  /// A history in memory is small, and one guest must not be able to fill it.
  void use_memory_defaults() {
    config_.history_max_size.mib = 256;
    config_.guest_burst_bytes = std::uint64_t{4} << 20U;
    config_.guest_bytes_per_day = std::uint64_t{8} << 20U;
  }

  void history_key(const toml::node& node) {
    if (key_is("enabled")) return read_bool(node, config_.history_enabled);
    if (key_is("storage")) {
      return read_parsed(node, parse_history_storage, "disk or memory", config_.history_storage);
    }
    if (key_is("max-age")) {
      return read_parsed(
          node, parse_max_age,
          "whole hours, days or weeks (\"36h\", \"30d\", \"2w\"), or \"0\" for no limit",
          config_.history_max_age);
    }
    if (key_is("keep-free")) {
      return read_parsed(node, parse_space_limit, kSpaceLimitSyntax, config_.keep_free);
    }
    if (key_is("max-size")) {
      return read_parsed(node, parse_space_limit, kSpaceLimitSyntax, config_.history_max_size);
    }
    if (key_is("redact-secrets")) return read_bool(node, config_.redact_secrets);
    if (key_is("guest-burst")) return read_size(node, 0, config_.guest_burst_bytes);
    if (key_is("guest-rate")) {
      return read_parsed(node, parse_daily_rate,
                         "a size per day or hour, such as \"100M/day\", up to 1 TiB/day",
                         config_.guest_bytes_per_day);
    }
    if (!key_is("redact")) return report_unknown_key(node);
    const toml::array* globs = node.as_array();
    if (!globs || globs->size() > kMaxRedactPatterns) {
      return report_invalid_value(
          node, "an array of at most " + std::to_string(kMaxRedactPatterns) + " path patterns");
    }
    std::size_t bytes = 0;
    for (const toml::node& element : *globs) {
      const auto text = element.value_exact<std::string>();
      if (!text || !protocol::is_path_glob(*text)) {
        return report_invalid_value(
            element,
            "an absolute path, where * matches within a component and ** matches any "
            "number of components");
      }
      bytes += text->size();
      if (bytes > kMaxRedactBytes)
        return report_invalid_value(element, "patterns of at most 16 KiB in total");
      config_.redact.push_back(*text);
    }
  }

  void timeout_key(const toml::node& node) {
    if (key_is("watch-event"))
      return read_number(node, kMaxTimeoutSeconds, config_.watch_event_timeout);
    if (key_is("update")) return read_number(node, kMaxTimeoutSeconds, config_.update_timeout);
    report_unknown_key(node);
  }

  std::string path_;
  Config& config_;
  std::optional<Error> error_;
  std::string prefix_;                        ///< "TABLE." inside a table, otherwise empty
  std::string_view key_;                      ///< the key being read
  std::vector<std::string_view> candidates_;  ///< valid keys that key_ was compared with
};

}  // namespace

Result<void> parse_text(const std::string& path, std::string_view text, Config& config) {
  if (has_too_many_dots(text)) return invalid(path + ": " + std::string(kTooManyDots));
  const toml::parse_result result = toml::parse(text, path);
  ConfigReader reader(path, config);
  if (!result) {
    std::string message(result.error().description());
    // toml++ parses a bare word as a boolean, inf or nan if it starts like one.
    for (const char* const symptom :
         {"could not determine value type", "parsing boolean", "parsing floating-point"}) {
      if (message.find(symptom) != std::string::npos)
        message = "invalid value: expected a number, true, false or a string in quotes";
    }
    reader.fail(result.error().source(), message);
  } else {
    reader.read(result.table());
  }
  if (reader.error()) return tl::make_unexpected(*reader.error());
  return {};
}

}  // namespace vxs::config
