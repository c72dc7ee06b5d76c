#include "daemon/config/pool_settings.hh"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <array>
#include <cctype>
#include <filesystem>
#include <functional>
#include <set>
#include <utility>

#include "daemon/config/pool_values.hh"
#include "protocol/escape.hh"
#include "store/base/duration.hh"
#include "store/base/text.hh"

namespace vxs::config {
namespace {

using namespace std::chrono_literals;

/// Earlier releases accepted these keys, and an unknown key would prevent all disk locks.
constexpr std::array<std::string_view, 3> kRemovedKeys{"replication.journal", "replication.budget",
                                                       "replication.vm-keys"};

/// Stores the values of an assignment, of which there is at least one. Returns "" on success, and
/// otherwise the expected form.
using ValueReader = std::function<std::string(const std::vector<std::string>&)>;

ValueReader text_reader(std::string& target) {
  return [&target](const std::vector<std::string>& values) -> std::string {
    if (values.size() != 1) return "a single string";
    target = values.front();
    return {};
  };
}

ValueReader name_reader(std::string& target) {
  return [&target](const std::vector<std::string>& values) -> std::string {
    if (values.size() != 1 || !is_valid_name(values.front())) return std::string(kNameSyntax);
    target = values.front();
    return {};
  };
}

ValueReader duration_reader(std::chrono::milliseconds& target, DurationRange range) {
  return [&target, range](const std::vector<std::string>& values) -> std::string {
    const auto duration = values.size() == 1 ? range.parse(values.front()) : std::nullopt;
    if (!duration) return range.describe();
    target = *duration;
    return {};
  };
}

/// Existing files may contain any spelling of a flag's value that CLI11 accepts.
std::optional<bool> parse_flag(std::string text) {
  for (char& c : text) c = static_cast<char>(std::tolower(static_cast<unsigned char>(c)));
  const auto is_one_of = [&text](std::string_view words) {
    return std::ranges::count(split(words, ' '), text) != 0;
  };
  if (is_one_of("true t yes y on enable +")) return true;
  if (is_one_of("false f no n off disable -")) return false;
  std::string_view digits = trim(text);
  const bool is_negative = !consume_prefix(digits, "+") && consume_prefix(digits, "-");
  digits = digits.substr(0, digits.find_first_not_of("0123456789"));
  if (digits.empty()) return std::nullopt;
  return !is_negative && digits.find_first_not_of('0') != std::string_view::npos;
}

ValueReader flag_reader(bool& target) {
  return [&target](const std::vector<std::string>& values) -> std::string {
    const auto flag = parse_flag(values.back());
    if (!flag) return "true or false";
    target = *flag;
    return {};
  };
}

/// Existing files may have a whole list in one string, "[a,b]". The glob "[ab]c[12]" is not a list.
ValueReader list_reader(std::vector<std::string>& target) {
  return [&target](const std::vector<std::string>& values) {
    for (const std::string_view value : values) {
      if (value.starts_with('[') && value.ends_with(']') &&
          (value.find(']') == value.size() - 1 || value.find("://") != std::string_view::npos)) {
        for (const auto item : split_nonempty(value.substr(1, value.size() - 2), ','))
          target.emplace_back(item);
      } else {
        target.emplace_back(value);
      }
    }
    return std::string();
  };
}

struct PoolKey {
  std::string_view name;
  ValueReader read;
};

/// Returns all keys, which write to `pool`.
std::vector<PoolKey> pool_keys(PoolSettings& pool) {
  HaStoreSettings& ha = pool.ha_store;
  return {
      {"replication.etcd", list_reader(pool.etcd)},
      {"replication.ca", text_reader(pool.ca)},
      {"replication.cert", text_reader(pool.cert)},
      {"replication.key", text_reader(pool.key)},
      {"replication.insecure", flag_reader(pool.insecure)},
      {"replication.name", name_reader(pool.name)},
      {"replication.lock-dir", text_reader(pool.lock_dir)},
      {"replication.vms", flag_reader(pool.vms)},
      {"replication.interval", duration_reader(pool.interval, {100ms, 5s})},
      {"replication.allow-duplicates", list_reader(pool.allow_duplicates)},
      {"replication.fence", text_reader(pool.fence)},
      {"replication.fence-timeout", duration_reader(pool.fence_timeout, {100ms, 1h})},
      {"ha-store.name", name_reader(ha.store)},
      {"ha-store.request-timeout", duration_reader(ha.request_timeout, {500ms, 1h})},
      {"ha-store.run-dir", text_reader(ha.run_dir)},
      {"ha-store.state-dir", text_reader(ha.state_dir)},
      {"ha-store.listen", text_reader(ha.listen)},
      {"ha-store.ttl", duration_reader(ha.ttl, {500ms, 10min})},
  };
}

bool is_pool_key(std::string_view key) {
  return (key.starts_with("replication.") || key.starts_with("ha-store.")) &&
         std::ranges::count(kCopiesKeys, key) == 0;
}

std::string describe_unknown_pool_key(std::string_view key, const std::vector<PoolKey>& keys) {
  const std::string_view prefix = key.substr(0, key.find('.') + 1);
  std::vector<std::string_view> names(kCopiesKeys.begin(), kCopiesKeys.end());
  for (const PoolKey& known : keys) names.push_back(known.name);
  std::vector<std::string_view> candidates;
  for (std::string_view name : names) {
    if (consume_prefix(name, prefix)) candidates.push_back(name);
  }
  return describe_unknown_key(prefix, key.substr(prefix.size()), std::move(candidates));
}

/// Returns "FILE:LINE" of the assignment to `key` that is in effect. REQUIRES: there is one.
std::string locate_key(const std::vector<Assignment>& assignments, std::string_view key) {
  return std::ranges::find(assignments.rbegin(), assignments.rend(), key, &Assignment::key)
      ->location;
}

}  // namespace

ParsedPoolSettings parse_pool_settings(const std::vector<Assignment>& assignments) {
  ParsedPoolSettings parsed;
  const std::vector<PoolKey> keys = pool_keys(parsed.settings);
  std::set<std::string_view> assigned;
  for (const auto& [key, values, location, overridden_at] : assignments) {
    if (!overridden_at.empty() || !is_pool_key(key)) continue;
    if (std::ranges::count(kRemovedKeys, key) != 0) {
      parsed.warnings.push_back(
          fmt::format("{}: '{}' has been removed and is ignored", location, key));
      continue;
    }
    const std::string name = key == "ha-store.store" ? "ha-store.name" : key;  // after --store
    const auto known = std::ranges::find(keys, std::string_view(name), &PoolKey::name);
    if (known == keys.end()) {
      parsed.errors.push_back(location + ": " + describe_unknown_pool_key(key, keys));
      continue;
    }
    // An empty array restores the default.
    if (values.empty() || !assigned.insert(known->name).second) continue;
    if (const std::string expected = known->read(values); !expected.empty()) {
      parsed.errors.push_back(
          fmt::format("{}: invalid value '{}' for '{}': expected {}", location,
                      protocol::escaped(fmt::to_string(fmt::join(values, ", "))), key, expected));
    }
  }
  HaStoreSettings& ha = parsed.settings.ha_store;
  if (ha.request_timeout == 0ms) ha.request_timeout = std::max(10'000ms, 4 * ha.ttl);
  return parsed;
}

std::string check_pool_value(std::string_view key, const std::string& value) {
  PoolSettings unused;
  const std::vector<PoolKey> keys = pool_keys(unused);
  return std::ranges::find(keys, key, &PoolKey::name)->read({value});
}

std::optional<std::string> find_pool_error(const ConfigFiles& files) {
  const auto assignments = list_assignments(files);
  if (!assignments) return assignments.error().text();
  const ParsedPoolSettings parsed = parse_pool_settings(*assignments);
  if (!parsed.errors.empty()) return parsed.errors.front();
  const PoolSettings& pool = parsed.settings;
  const auto describe = [&](std::string_view key, const Error& error) {
    return locate_key(*assignments, key) + ": " + error.text();
  };
  for (const std::string& text : pool.etcd) {
    if (const auto url = parse_etcd_url(text, pool.insecure); !url)
      return describe("replication.etcd", url.error());
  }
  if (const auto paired = check_key_paths(pool.cert, pool.key); !paired)
    return describe(pool.cert.empty() ? "replication.key" : "replication.cert", paired.error());
  if (pool.ha_store.listen.empty()) return std::nullopt;
  if (const auto address = parse_address(pool.ha_store.listen); !address)
    return describe("ha-store.listen", address.error());
  return std::nullopt;
}

std::optional<std::string> find_missing_pool_file(const std::vector<Assignment>& assignments) {
  const PoolSettings pool = parse_pool_settings(assignments).settings;
  for (const auto& [key, path] :
       {std::pair("replication.ca", pool.ca), std::pair("replication.cert", pool.cert),
        std::pair("replication.key", pool.key)}) {
    std::error_code ignored;  // Only root may search the directory.
    if (pool.etcd.empty() || path.empty() ||
        std::filesystem::status(path, ignored).type() != std::filesystem::file_type::not_found)
      continue;
    return fmt::format("{}: invalid value '{}' for '{}': no such file",
                       locate_key(assignments, key), protocol::escaped(path), key);
  }
  return std::nullopt;
}

}  // namespace vxs::config
