#include "daemon/client/status.hh"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <concepts>
#include <filesystem>
#include <type_traits>

#include "daemon/client/json_codec.hh"
#include "daemon/config/runtime_directory.hh"
#include "protocol/wire.hh"
#include "store/base/read_text.hh"

namespace vxs::client {
namespace {

// The names of the states, in the order of the enumerators.
constexpr auto state_names(JournalState) { return std::array{"unknown", "ok", "failing"}; }
constexpr auto state_names(SupervisorState) { return std::array{"unknown", "running", "none"}; }
constexpr auto state_names(RingState) {
  return std::array{"unknown", "ok", "disabled", "unattached"};
}
constexpr auto state_names(HistoryState) {
  return std::array{"unknown", "ok",      "stalled",     "suspended",
                    "failing", "crashed", "unavailable", "off"};
}

std::string_view state_name(auto state) {
  return state_names(state).at(static_cast<std::size_t>(state));
}

template <typename T>
WireJson encode_field(const T& value) {
  if constexpr (std::is_enum_v<T>) {
    return state_name(value);
  } else if constexpr (std::same_as<T, Timestamp>) {
    return value.us;
  } else if constexpr (std::same_as<T, DomainList>) {
    constexpr std::size_t kMaxListed = 20;
    std::vector<DomId> listed = value.domids;
    listed.resize(std::min(listed.size(), kMaxListed));
    return {{"domids", listed}, {"omitted", value.domids.size() - listed.size() + value.omitted}};
  } else {
    return encode(value);
  }
}

template <typename T>
bool decode_field(WireJson& json, T& value) {
  if constexpr (std::is_enum_v<T>) {
    const auto names = state_names(value);
    const auto name = std::ranges::find_if(names, [&](const char* each) { return json == each; });
    value = name == names.end() ? T::kUnknown : static_cast<T>(name - names.begin());
    return json.is_string();
  } else if constexpr (std::same_as<T, Timestamp>) {
    return decode(json, value.us);
  } else if constexpr (std::same_as<T, DomainList>) {
    return json.is_object() && decode(json["domids"], value.domids) &&
           decode(json["omitted"], value.omitted);
  } else {
    return decode(json, value);
  }
}

template <typename AnyStatus>
WireJson encode_fields(const AnyStatus& status) {
  WireJson json = WireJson::object();
  AnyStatus::for_each_field(status, [&](const Field& field, const auto& member) {
    if (member) json[field.name] = encode_field(*member);
  });
  return json;
}

template <typename AnyStatus>
AnyStatus parse_fields(std::string_view text) {
  AnyStatus status;
  WireJson json = WireJson::parse(text, nullptr, false);
  if (!json.is_object()) return status;
  AnyStatus::for_each_field(status, [&](const Field& field, auto& member) {
    if (!decode_field(json[field.name], member.emplace())) member.reset();
  });
  return status;
}

}  // namespace

std::string_view to_text(JournalState state) { return state_name(state); }
std::string_view to_text(SupervisorState state) { return state_name(state); }
std::string_view to_text(RingState state) { return state_name(state); }
std::string_view to_text(HistoryState state) { return state_name(state); }

std::string to_text(const DomainList& list) {
  std::string text;
  for (const DomId domid : list.domids) text += fmt::format("dom{} ", domid);
  if (list.omitted != 0) text += fmt::format("and {} more ", list.omitted);
  return text.empty() ? "none" : text.substr(0, text.size() - 1);
}

std::string to_text(const Status& status) {
  for (WireJson json = encode_fields(status);;) {
    std::string text = json.dump() + '\n';
    if (text.size() < protocol::kMaxPayload) return text;
    json.erase(std::max_element(json.begin(), json.end(), [](const auto& a, const auto& b) {
      return a.dump().size() < b.dump().size();
    }));
  }
}

std::string to_text(const ReplicatorStatus& status) { return encode_fields(status).dump() + '\n'; }

Status parse_status(std::string_view text) { return parse_fields<Status>(text); }

ReplicatorStatus parse_replicator_status(std::string_view text) {
  auto status = parse_fields<ReplicatorStatus>(text);
  if (status == ReplicatorStatus())
    status.error = "cannot parse the status of vxenstored-replicate";
  return status;
}

std::optional<ReplicatorStatus> read_replicator_status(const std::string& socket) {
  namespace fs = std::filesystem;
  constexpr std::chrono::seconds kStaleAfter{10};
  const fs::path path = replicator_status_path(fs::path(socket).parent_path());
  const auto text = read_text(path);
  std::error_code error;
  const auto modified = fs::last_write_time(path, error);
  if (!text || error) return std::nullopt;
  const auto age =
      std::chrono::duration_cast<std::chrono::seconds>(fs::file_time_type::clock::now() - modified);
  ReplicatorStatus status = parse_replicator_status(*text);
  if (age < kStaleAfter || status.error) return status;
  ReplicatorStatus stale;
  stale.role = status.role;
  stale.error =
      fmt::format("vxenstored-replicate has not updated its status for {} s", age.count());
  return stale;
}

std::string replicator_status_path(const std::string& run_directory) {
  return config::runtime_directory(run_directory) + "/replicator-status";
}

}  // namespace vxs::client
