#include "tools/vxs/diagnosis/instance_format.hh"

#include <fmt/format.h>

#include <algorithm>

#include "protocol/escape.hh"
#include "store/history/format/message_parts.hh"
#include "store/history/reader/revision.hh"
#include "store/history/reader/vm.hh"
#include "tools/vxs/output/json.hh"

namespace vxs::tools {

using diagnosis::Device;
using diagnosis::Diagnosis;
using diagnosis::InstanceHistory;

std::string instance_name(const InstanceHistory& instance) {
  const std::string path = fmt::format("/local/domain/{}/name", instance.domid);
  std::string name;
  for (const auto* const changes : {&instance.orphaned_nodes, &instance.changes}) {
    for (const diagnosis::NodeChange& change : *changes) {
      if (change.path == path && change.value) name = *change.value;
    }
  }
  return name;
}

std::int64_t instance_start_us(const InstanceHistory& instance) {
  std::int64_t begin = instance.introduced_at ? instance.introduced_at->time_us : instance.until_us;
  if (!instance.changes.empty()) begin = std::min(begin, instance.changes.front().stamp.time_us);
  return begin;
}

std::optional<std::int64_t> instance_end_us(const InstanceHistory& instance) {
  if (instance.released_at) return instance.released_at->time_us;
  const std::string domain_path = fmt::format("/local/domain/{}", instance.domid);
  std::optional<std::int64_t> end;
  for (const diagnosis::NodeChange& change : instance.changes) {
    if (change.path != domain_path) continue;
    end = change.value ? std::nullopt : std::optional(change.stamp.time_us);
  }
  return end;
}

std::string instance_label(const InstanceHistory& instance) {
  return store::reader::vm_label(store::format_vm_name(instance_name(instance)), instance.domid);
}

std::string_view device_outcome_name(const Device& device, const Diagnosis& diagnosis) {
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

Json instance_json(const InstanceHistory& instance) {
  Json json;
  const std::string name = instance_name(instance);
  add_bytes(json, "vm", name.empty() ? std::nullopt : std::optional<std::string_view>(name));
  json["uuid"] = instance.uuid.empty() ? Json() : Json(instance.uuid);
  json["domid"] = instance.domid;
  json["incarnation"] = instance.incarnation == 0 ? Json() : Json(instance.incarnation);
  json["start_time"] = store::reader::format_utc_time(instance_start_us(instance));
  json["shutdown_reason"] =
      instance.shut_down_at ? Json(snake_case(instance.shutdown_reason)) : Json();
  const auto time = [](const std::optional<diagnosis::Stamp>& stamp) {
    return stamp ? Json(store::reader::format_utc_time(stamp->time_us)) : Json();
  };
  json["shutdown_time"] = time(instance.shut_down_at);
  json["migration_in_time"] = time(instance.migrated_in_at);
  json["migration_out_time"] = time(instance.migrated_out_at);
  const auto end = instance_end_us(instance);
  json["end_time"] = end ? Json(store::reader::format_utc_time(*end)) : Json();
  json["as_of_time"] = store::reader::format_utc_time(instance.until_us);
  return json;
}

Json cause_json(const Diagnosis& diagnosis) {
  if (!diagnosis.cause) return {};
  const diagnosis::Finding& cause = *diagnosis.cause;
  Json json{{"kind", diagnosis::cause_name(cause.cause)},
            {"device", cause.device.empty() ? Json() : Json(cause.device)}};
  add_bytes(json, "message", cause.text);
  json["start_time"] = store::reader::format_utc_time(cause.since_us);
  json["pending"] = cause.deadline_us.has_value();
  return json;
}

Json device_json(const Device& device, const Diagnosis& diagnosis) {
  Json json;
  add_bytes(json, "name", device.name());
  add_bytes(json, "class", device.device_class);
  add_bytes(json, "id", device.id);
  json["outcome"] = device_outcome_name(device, diagnosis);
  const auto time = [](const diagnosis::Step& step) {
    return Json(store::reader::format_utc_time(step.stamp.time_us));
  };
  const bool is_removed =
      !device.steps.empty() && device.steps.back().description == diagnosis::kRemoved;
  json["start_time"] = device.steps.empty() ? Json() : time(device.steps.front());
  json["end_time"] = is_removed ? time(device.steps.back()) : Json();
  json["connect_duration_us"] = or_null(device.connect_duration_us);
  json["steps"] = nullptr;
  return json;
}

}  // namespace vxs::tools
