#include "replication/pool/leader_key.hh"

#include <fmt/format.h>

#include <algorithm>
#include <array>

#include <ctime>
#include "protocol/escape.hh"
#include "store/base/numbers.hh"
#include "store/base/text.hh"

namespace vxs::replication {
namespace {

/// The names in etcd, which the previous release must be able to read.
constexpr std::array<std::string_view, 7> kStateNames{
    "mirroring", "stopped", "restoring", "serving", "resigned", "uploading", "recovering"};

/// Starts every value of the leader key. The version covers all of a store's keys in etcd.
constexpr std::string_view kFormatPrefix = "format=2 ";

bool parse_state(std::string_view text, LeaderKey::State& state) {
  const auto* const found = std::find(kStateNames.begin(), kStateNames.end(), text);
  if (found == kStateNames.end()) return false;
  state = static_cast<LeaderKey::State>(found - kStateNames.begin());
  return true;
}

/// Escapes and shortens a key or a value for an error message.
std::string excerpt(std::string_view text) { return protocol::escaped(text.substr(0, 160)); }

bool parse_field(std::string_view name, std::string_view value, LeaderKey& key) {
  if (name == "host") key.host = value;
  if (name == "id") key.id = value;
  if (name == "time") key.time = value;
  if (name == "journal-format") key.journal_format = value;
  if (name == "accepts-loss") key.accepts_loss = value == "1";
  if (name == "address") key.address = parse_address(value).value_or("");
  if (name == "successor") key.successor = value;
  if (name == "successor") return is_valid_name(value);
  if (name == "term") return parse_into(value, key.term);
  if (name == "heartbeat") return parse_into(value, key.heartbeat);
  if (name == "ttl-ms") return parse_into(value, key.ttl_ms);
  if (name == "overdraft-ms") return parse_into(value, key.overdraft_ms);
  if (name == "seq") return parse_into(value, key.seq);
  if (name == "state") return parse_state(value, key.state);
  return true;
}

}  // namespace

std::string_view state_name(LeaderKey::State state) {
  if (state == LeaderKey::State::kUp) return "up";
  return kStateNames.at(static_cast<std::size_t>(state));
}

std::string store_prefix(std::string_view store) { return fmt::format("/vxs/store/{}/", store); }

std::string leader_key_name(std::string_view store) { return store_prefix(store) + "leader"; }

std::string journal_prefix(std::string_view store) { return store_prefix(store) + "journal/"; }

std::string format_leader_key(const LeaderKey& key) {
  std::string optional = key.ttl_ms == 0 ? "" : fmt::format(" ttl-ms={}", key.ttl_ms);
  if (!key.journal_format.empty()) optional += " journal-format=" + key.journal_format;
  if (!key.address.empty()) optional += " address=" + key.address;
  if (!key.successor.empty()) optional += " successor=" + key.successor;
  if (key.accepts_loss) optional += " accepts-loss=1";
  if (key.overdraft_ms != 0) optional += fmt::format(" overdraft-ms={}", key.overdraft_ms);
  return fmt::format("{}host={} id={} term={} heartbeat={} seq={} state={}{} time={}",
                     kFormatPrefix, key.host, key.id, key.term, key.heartbeat, key.seq,
                     kStateNames.at(static_cast<std::size_t>(key.state)), optional, key.time);
}

std::optional<LeaderKey> parse_leader_key(std::string_view text) {
  if (!text.starts_with(kFormatPrefix)) return std::nullopt;
  LeaderKey key;
  bool has_state = false;
  while (!text.empty()) {
    const auto field = split_once(consume_until(text, ' '), "=");
    if (!field) continue;
    if (!parse_field(field->first, field->second, key)) return std::nullopt;
    has_state = has_state || field->first == "state";
  }
  if (!is_valid_name(key.host) || key.id.empty() || key.term == 0 || !has_state)
    return std::nullopt;
  return key;
}

ReadRequest leader_request(std::string_view store) {
  return {.from = leader_key_name(store), .to = end_of_prefix(store_prefix(store))};
}

Result<std::optional<LeaderKey>> parse_leader_reply(std::string_view store, const Page& page) {
  if (page.keys.empty()) return std::nullopt;
  const KeyValue& last = page.keys.back();
  const auto key = last.key == leader_key_name(store) ? parse_leader_key(last.value) : std::nullopt;
  if (key) return key;
  return damaged(fmt::format(
      "unsupported format of store '{}' in etcd ({} = '{}'): upgrade vxenstored-replicate on this "
      "host to the version that wrote the store",
      store, excerpt(last.key), excerpt(last.value)));
}

std::string format_timestamp(std::int64_t seconds) {
  const std::time_t time = seconds;
  std::tm parts{};
  ::gmtime_r(&time, &parts);
  char text[32];
  return {text, std::strftime(text, sizeof text, "%Y-%m-%dT%H:%M:%SZ", &parts)};
}

std::optional<std::int64_t> parse_timestamp(const std::string& text) {
  std::tm parts{};
  const char* const end = strptime(text.c_str(), "%Y-%m-%dT%H:%M:%SZ", &parts);
  if (end == nullptr || *end != '\0') return std::nullopt;
  return timegm(&parts);
}

}  // namespace vxs::replication
