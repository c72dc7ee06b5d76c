// The TOML file. Only this file includes toml++.
#define TOML_EXCEPTIONS 0
#include <toml++/toml.h>

#include <algorithm>
#include <numeric>
#include <sstream>
#include <string_view>
#include <utility>
#include <vector>

#include "daemon/host/config/settings.hh"
#include "daemon/host/config/words.hh"
#include "protocol/escape.hh"
#include "protocol/path_glob.hh"
#include "store/byte_size.hh"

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
  if (const auto* flag = node.as_boolean()) return **flag ? "true" : "false";
  if (const auto* number = node.as_floating_point()) {
    std::ostringstream text;
    text << *number;
    return text.str();
  }
  return std::nullopt;
}

/// Applies a TOML document to a Config and records the first error.
class Reader {
 public:
  Reader(std::string path, Config& config) : path_(std::move(path)), config_(config) {}

  void read(const toml::table& document) { read_table(document, &Reader::top_level); }

  [[nodiscard]] const std::optional<ConfigError>& error() const noexcept { return error_; }

  void fail(const toml::source_region& where, const std::string& what) {
    if (error_) return;
    error_ = ConfigError{path_ + ":" + std::to_string(where.begin.line) + ": " + what};
  }

 private:
  using KeyHandler = void (Reader::*)(const toml::node&);

  void read_table(const toml::node& node, KeyHandler on_key) {
    const toml::table* table = node.as_table();
    if (!table) return wrong(node, "a table");
    prefix_ = key_.empty() ? "" : std::string(key_) + ".";
    for (const auto& [key, value] : *table) {
      key_ = key.str();
      candidates_.clear();
      (this->*on_key)(value);
    }
    prefix_.clear();
  }

  /// Tests the current key, and records `name` as a possible suggestion for unknown().
  bool key_is(std::string_view name) {
    candidates_.push_back(name);
    return key_ == name;
  }

  void unknown(const toml::node& node) {
    std::string text = "unknown key '" + prefix_ + protocol::escaped(key_) + "'";
    if (const auto match = closest_match(key_, candidates_); !match.empty()) {
      text += "; did you mean '" + prefix_ + std::string(match) + "'?";
    }
    fail(node.source(), text);
  }

  void wrong(const toml::node& node, std::string_view expected) {
    const auto value = scalar_text(node);
    fail(node.source(), "invalid value " + (value ? "'" + protocol::escaped(*value) + "' " : "") +
                            "for '" + prefix_ + std::string(key_) + "': expected " +
                            std::string(expected));
  }

  void path(const toml::node& node, std::string& target) {
    const auto text = node.value_exact<std::string>();
    if (!text || text->empty() || text->find('\0') != std::string::npos) {
      return wrong(node, "a path in quotes");
    }
    target = *text;
  }

  void flag(const toml::node& node, bool& target) {
    const auto value = node.value_exact<bool>();
    if (!value) return wrong(node, "true or false, without quotes");
    target = *value;
  }

  /// `parse` converts the text of the value to a std::optional<T>.
  template <typename Parse, typename T>
  void parsed(const toml::node& node, Parse parse, std::string_view expected, T& target) {
    const auto text = scalar_text(node);
    const auto value = text ? parse(*text) : std::nullopt;
    if (!value) return wrong(node, expected);
    target = *value;
  }

  template <typename T>
  void number(const toml::node& node, std::uint32_t max, T& target) {
    const auto value = node.value_exact<std::int64_t>();
    if (!value || *value < 0 || *value > static_cast<std::int64_t>(max)) {
      return wrong(node, "an integer from 0 to " + std::to_string(max));
    }
    target = T(static_cast<std::uint32_t>(*value));
  }

  void size(const toml::node& node, std::uint64_t min, std::uint64_t& target) {
    const auto bytes = store::parse_size(scalar_text(node).value_or(""));
    if (!bytes || *bytes < min || *bytes > kMaxConfiguredSize) {
      return wrong(node, "a size from " + store::format_size(min) + " to " +
                             store::format_size(kMaxConfiguredSize) +
                             " with a unit, such as \"64M\"");
    }
    target = *bytes;
  }

  void top_level(const toml::node& node) {
    if (key_is("run-dir")) return path(node, config_.run_dir);
    if (key_is("socket")) return path(node, config_.socket_path);
    if (key_is("pid-file")) return path(node, config_.pid_file);
    if (key_is("state-dir")) return path(node, config_.state_dir);
    if (key_is("journal-dir")) return path(node, config_.journal_dir);
    if (key_is("log-dir")) return path(node, config_.log_dir);
    if (key_is("log-level"))
      return parsed(node, parse_log_level, kLogLevelNames, config_.log_level);
    if (key_is("keep-orphans")) return flag(node, config_.keep_orphans);
    if (key_is("large-directory-replies")) return flag(node, config_.long_directories);
    if (key_is("durability")) {
      return parsed(node, durability_from_word, kDurabilityWords, config_.durability);
    }
    if (key_is("on-reboot")) {
      return parsed(node, after_reboot_from_word, kAfterRebootWords, config_.after_reboot);
    }
    if (key_is("preserve-connections")) return flag(node, config_.keep_connections);
    if (key_is("xen")) return parsed(node, xen_mode_from_word, kXenWords, config_.xen);
    if (key_is("journal-max-size"))
      return size(node, kMinJournalSize, config_.journal_budget_bytes);
    if (key_is("history")) {
      return node.is_table() ? read_table(node, &Reader::history) : flag(node, config_.history);
    }
    if (key_is("trace")) return read_table(node, &Reader::trace);
    if (key_is("quota")) return read_table(node, &Reader::hard_quota);
    if (key_is("quota-soft")) return read_table(node, &Reader::soft_quota);
    if (key_is("timeout")) return read_table(node, &Reader::timeout);
    if (key_is("replication")) return read_table(node, &Reader::replication);
    if (key_is("ha-store") || key_is("fleet")) return;  // validated by vxenstored-replicate
    unknown(node);
  }

  /// vxenstored-replicate validates the other keys of this table.
  void replication(const toml::node& node) {
    if (key_is("journal")) flag(node, config_.journal_is_copied);
  }

  void trace(const toml::node& node) {
    if (key_is("file")) return path(node, config_.trace_file);
    if (!key_is("control")) return unknown(node);
    const toml::array* switches = node.as_array();
    if (!switches) return wrong(node, "an array of trace switches");
    for (const toml::node& element : *switches) {
      const auto text = element.value_exact<std::string>();
      if (!text || !is_trace_switch(*text)) return wrong(element, kTraceSwitchSyntax);
      config_.trace_control.push_back(*text);
    }
  }

  void hard_quota(const toml::node& node) { quota(node, false); }
  void soft_quota(const toml::node& node) { quota(node, true); }

  void quota(const toml::node& node, bool soft) {
    for (const QuotaInfo& info : quota_infos()) {
      if (info.soft != soft) continue;
      const auto name = info.name.substr(soft ? std::string_view("soft-").size() : 0);
      if (key_is(name) || (!info.alias.empty() && key_ == info.alias)) {
        return number(node, kQuotaValueMax, config_.quotas[info.quota]);
      }
    }
    unknown(node);
  }

  void history(const toml::node& node) {
    if (key_is("enabled")) return flag(node, config_.history);
    if (key_is("keep-free")) {
      return parsed(node, keep_free_from_word, kKeepFreeWords, config_.keep_free);
    }
    if (key_is("max-size")) {
      return parsed(node, keep_free_from_word, kKeepFreeWords, config_.history_size);
    }
    if (key_is("redact-secrets")) return flag(node, config_.redact_secrets);
    if (key_is("guest-burst")) return size(node, 0, config_.guest_burst_bytes);
    if (key_is("guest-rate")) {
      return parsed(node, parse_daily_rate,
                    "a size per day or hour, such as \"100M/day\", up to 1 TiB/day",
                    config_.guest_bytes_per_day);
    }
    if (!key_is("redact")) return unknown(node);
    const toml::array* globs = node.as_array();
    if (!globs || globs->size() > kMaxRedact) {
      return wrong(node, "an array of at most " + std::to_string(kMaxRedact) + " path patterns");
    }
    for (const toml::node& element : *globs) {
      const auto text = element.value_exact<std::string>();
      if (!text || !protocol::is_path_glob(*text)) {
        return wrong(element,
                     "an absolute path, where * matches within a component and ** matches any "
                     "number of components");
      }
      config_.redact.push_back(*text);
    }
  }

  void timeout(const toml::node& node) {
    if (key_is("watch-event")) return number(node, kSecondsMax, config_.watch_event_timeout);
    if (key_is("update")) return number(node, kSecondsMax, config_.update_timeout);
    unknown(node);
  }

  std::string path_;
  Config& config_;
  std::optional<ConfigError> error_;
  std::string prefix_;                        ///< "TABLE." inside a table, otherwise empty
  std::string_view key_;                      ///< the key being read
  std::vector<std::string_view> candidates_;  ///< valid keys that key_ was compared with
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
