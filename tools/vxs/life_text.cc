#include "tools/vxs/life_text.hh"

#include <fmt/format.h>

#include <algorithm>

#include "protocol/escape.hh"
#include "store/history/commit_message.hh"
#include "store/history_reader/moment.hh"
#include "store/history_reader/vm.hh"

namespace vxs::tools {

using diagnosis::Device;
using diagnosis::Diagnosis;
using diagnosis::Life;

std::string duration(std::int64_t us) {
  constexpr std::int64_t kMillisecond = 1'000;
  constexpr std::int64_t kSecond = 1'000'000;
  constexpr std::int64_t kMinute = 60 * kSecond;
  constexpr std::int64_t kHour = 60 * kMinute;
  constexpr std::int64_t kDay = 24 * kHour;
  if (us < 10 * kMillisecond) return fmt::format("{:.1f} ms", static_cast<double>(us) / 1e3);
  if (us < kSecond) return fmt::format("{} ms", us / kMillisecond);
  if (us < 100 * kSecond) return fmt::format("{:.1f} s", static_cast<double>(us) / 1e6);
  if (us <= 10 * kMinute) return fmt::format("{} s", us / kSecond);
  if (us < 2 * kHour) return fmt::format("{} min", us / kMinute);
  return us < 2 * kDay ? fmt::format("{} h", us / kHour) : fmt::format("{} d", us / kDay);
}

std::string to_millisecond(std::int64_t time_us) {
  constexpr std::size_t kDigits = 23;
  std::string text = store::reader::format_local_time(time_us);
  if (text.size() < kDigits) text += ".000";
  return text.substr(0, kDigits);
}

std::string clock_time(std::int64_t time_us) {
  return to_millisecond(time_us).substr(sizeof "2026-12-19 " - 1);
}

std::string on_one_line(std::string_view text) {
  std::string line;
  for (const char c : text) {
    if (c == '\n' || c == '\t') {
      protocol::append_escaped(line, {&c, 1});
    } else {
      line += c;
    }
  }
  return line;
}

std::string name_of(const Life& life) {
  const std::string path = fmt::format("/local/domain/{}/name", life.domid);
  std::string name;
  for (const auto* const changes : {&life.left_over, &life.changes}) {
    for (const diagnosis::NodeChange& change : *changes) {
      if (change.path == path && change.value) name = *change.value;
    }
  }
  return name;
}

std::int64_t begin_of(const Life& life) {
  std::int64_t begin = life.introduced ? life.introduced->time_us : life.until_us;
  if (!life.changes.empty()) begin = std::min(begin, life.changes.front().mark.time_us);
  return begin;
}

std::optional<std::int64_t> end_of(const Life& life) {
  if (life.released) return life.released->time_us;
  const std::string home = fmt::format("/local/domain/{}", life.domid);
  std::optional<std::int64_t> end;
  for (const diagnosis::NodeChange& change : life.changes) {
    if (change.path != home) continue;
    end = change.value ? std::nullopt : std::optional(change.mark.time_us);
  }
  return end;
}

std::string label_of(const Life& life) {
  return store::reader::vm_label(store::vm_name(name_of(life)), life.domid);
}

std::string_view outcome_of(const Device& device, const Diagnosis& diagnosis) {
  switch (device.outcome) {
    case Device::Outcome::kConnected:
      return "connected";
    case Device::Outcome::kRemoved:
      return "removed";
    case Device::Outcome::kNotNeeded:
      return "not_needed";
    case Device::Outcome::kFailed:
      break;
  }
  const bool is_cause = diagnosis.cause && diagnosis.cause->device == device.name();
  return is_cause ? "failed" : "not_reached";
}

Json life_json(const Life& life) {
  Json json;
  const std::string name = name_of(life);
  add_bytes(json, "vm", name.empty() ? std::nullopt : std::optional<std::string_view>(name));
  json["domid"] = life.domid;
  json["incarnation"] = life.incarnation == 0 ? Json() : Json(life.incarnation);
  json["start_time"] = store::reader::format_utc_time(begin_of(life));
  json["shutdown_reason"] = life.shut_down ? Json(snake_case(life.shutdown_reason)) : Json();
  json["shutdown_time"] =
      life.shut_down ? Json(store::reader::format_utc_time(life.shut_down->time_us)) : Json();
  const auto end = end_of(life);
  json["end_time"] = end ? Json(store::reader::format_utc_time(*end)) : Json();
  json["as_of_time"] = store::reader::format_utc_time(life.until_us);
  return json;
}

Json cause_json(const Diagnosis& diagnosis) {
  if (!diagnosis.cause) return {};
  const diagnosis::Finding& cause = *diagnosis.cause;
  Json json{{"kind", diagnosis::cause_name(cause.cause)},
            {"device", cause.device.empty() ? Json() : Json(cause.device)}};
  add_bytes(json, "message", cause.text);
  json["start_time"] = store::reader::format_utc_time(cause.since_us);
  json["pending"] = cause.patience_us.has_value();
  return json;
}

Json device_json(const Device& device, const Diagnosis& diagnosis) {
  Json json;
  add_bytes(json, "name", device.name());
  add_bytes(json, "class", device.device_class);
  add_bytes(json, "id", device.id);
  json["outcome"] = outcome_of(device, diagnosis);
  const auto time = [](const diagnosis::Step& step) {
    return Json(store::reader::format_utc_time(step.mark.time_us));
  };
  const bool is_removed = !device.steps.empty() && device.steps.back().what == diagnosis::kRemoved;
  json["start_time"] = device.steps.empty() ? Json() : time(device.steps.front());
  json["end_time"] = is_removed ? time(device.steps.back()) : Json();
  json["connect_duration_us"] = or_null(device.connected_us);
  json["steps"] = nullptr;
  return json;
}

}  // namespace vxs::tools
