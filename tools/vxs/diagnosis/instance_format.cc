#include "tools/vxs/diagnosis/instance_format.hh"

#include <fmt/format.h>

#include <algorithm>

#include "store/history/format/message_parts.hh"
#include "store/history/reader/revision.hh"
#include "store/history/reader/vm.hh"
#include "tools/vxs/diagnosis/originators.hh"
#include "tools/vxs/output/json.hh"

namespace vxs::tools {
namespace {

using diagnosis::name_of;
using store::reader::format_utc_time;

/// Returns null for a change whose time is not recorded.
Json stamp_time(const std::optional<diagnosis::Stamp>& stamp) {
  return stamp && !stamp->is_inferred ? Json(format_utc_time(stamp->time_us)) : Json();
}

void add_text(Json& json, const std::string& key, std::string_view text) {
  add_bytes(json, key, text.empty() ? std::nullopt : std::optional(text));
}

Json step_json(const diagnosis::Step& step) {
  Json json{{"time", stamp_time(step.stamp)}, {"seq", step.stamp.seq}};
  add_text(json, "author", step.stamp.is_inferred ? "" : step.stamp.actor.name);
  const bool is_message = step.is_error && step.text.find(' ') != std::string::npos;
  add_bytes(json, "text",
            fmt::format("{} {}{}", step.subject, is_message ? "error: " : "", step.text));
  return json;
}

template <typename Steps>
Json steps_json(const Steps& steps) {
  Json json = Json::array();
  for (const diagnosis::Step& step : steps) json.push_back(step_json(step));
  return json;
}

Json finding_json(const diagnosis::Finding& finding) {
  Json json{{"kind", name_of(finding.cause)}, {"verdict", name_of(finding.verdict)}};
  add_text(json, "device", finding.device);
  add_bytes(json, "message", finding.message);
  add_text(json, "hint", finding.hint);
  json["start_time"] = stamp_time(finding.at);
  json["evidence"] = steps_json(finding.evidence);
  return json;
}

void add_phase(Json& json, diagnosis::Phase phase, const std::optional<diagnosis::Wait>& wait) {
  json["phase"] = name_of(phase);
  json["waiting_for"] = wait ? Json(name_of(wait->component)) : Json();
  json["wait_start_time"] = wait ? stamp_time(wait->since) : Json();
}

Json device_json(const diagnosis::Device& device) {
  const diagnosis::DeviceRecord& record = device.record;
  Json json;
  add_bytes(json, "name", record.name());
  add_bytes(json, "class", record.device_class);
  add_bytes(json, "id", record.id);
  json["backend_domid"] = record.backend_domid;
  json["outcome"] = name_of(device.outcome);
  add_phase(json, device.phase, device.wait);
  json["start_time"] = stamp_time(record.created_at);
  json["end_time"] = stamp_time(record.detach_requested_at);
  json["connect_duration_us"] = or_null(device.connect_duration_us);
  json["steps"] = nullptr;
  return json;
}

/// Explains a span that has failed or is waiting. One of `findings` may know more than the span,
/// such as the fate of a driver domain.
std::string_view span_message(const diagnosis::Span& span,
                              const std::vector<diagnosis::Finding>& findings) {
  using State = diagnosis::Span::State;
  const auto found = std::ranges::find_if(findings, [&](const diagnosis::Finding& finding) {
    const bool has_failed = finding.verdict == diagnosis::Verdict::kFailed;
    return finding.device == span.device &&
           (has_failed ? span.state == State::kFailed && finding.at.seq == span.failure_seq
                       : span.state == State::kWaiting);
  });
  return found == findings.end() ? span.failure : found->message;
}

Json operation_json(const diagnosis::Operation& operation,
                    const std::vector<diagnosis::Finding>& findings, const SpanMedians& medians) {
  Json json{{"kind", name_of(operation.kind)}};
  add_text(json, "device", operation.device);
  json["start_time"] = format_utc_time(operation.start_us());
  json["duration_us"] = operation.end_us() - operation.start_us();
  json["verdict"] = name_of(operation.verdict);
  Json& spans = json["spans"] = Json::array();
  for (const diagnosis::Span& span : operation.spans) {
    Json& item = spans.emplace_back(Json{{"component", name_of(span.component)}});
    add_text(item, "device", span.device);
    item["description"] = span.action;
    item["start_time"] = format_utc_time(span.start_us);
    item["duration_us"] = span.duration_us;
    item["median_us"] = or_null(medians.median_us(operation, span));
    item["seq"] = span.seq;
    item["state"] = name_of(span.state);
    add_text(item, "message", span_message(span, findings));
  }
  return json;
}

}  // namespace

std::string instance_label(const diagnosis::Lifecycle& vm) {
  return store::reader::vm_label(store::format_vm_name(vm.name), vm.domid);
}

Json instance_json(const diagnosis::Diagnosis& diagnosis) {
  const diagnosis::Lifecycle& vm = diagnosis.vm;
  Json json;
  add_text(json, "vm", vm.name);
  json["uuid"] = vm.uuid.empty() ? Json() : Json(vm.uuid);
  json["domid"] = vm.domid;
  json["incarnation"] = vm.incarnation == 0 ? Json() : Json(vm.incarnation);
  json["start_time"] = stamp_time(vm.created_at);
  json["shutdown_reason"] = vm.shut_down_at ? Json(snake_case(vm.shutdown_word)) : Json();
  json["shutdown_time"] = stamp_time(vm.shut_down_at);
  json["migration_in_time"] = stamp_time(vm.migrated_in_at);
  json["migration_out_time"] = stamp_time(vm.migrated_out_at);
  json["end_time"] = stamp_time(vm.ended_at);
  for (const Originator& originator : find_originators(vm))
    add_text(json, std::string(originator.key), originator.describe());
  json["as_of_time"] = vm.has_times ? Json(format_utc_time(vm.until_us)) : Json();
  json["scope"] = vm.scope.empty() ? Json() : Json(vm.scope);
  json["exists"] = !vm.ended_at;
  add_bytes(json, "state_description", diagnosis.describe_state());
  json["verdict"] = name_of(diagnosis.verdict());
  add_bytes(json, "summary", diagnosis.summary());
  add_phase(json, diagnosis.phase, diagnosis.wait);
  json["cause"] = diagnosis.cause() == nullptr ? Json() : finding_json(*diagnosis.cause());
  Json& devices = json["devices"] = Json::array();
  for (const diagnosis::Device& device : diagnosis.devices) devices.push_back(device_json(device));
  return json;
}

Json diagnosis_json(const diagnosis::Diagnosis& diagnosis, const SpanMedians& medians,
                    const std::vector<Dependent>& dependents) {
  Json json = instance_json(diagnosis);
  for (std::size_t i = 0; i < diagnosis.devices.size(); ++i)
    json["devices"][i]["steps"] = steps_json(diagnosis.devices[i].record.steps);
  for (const char* const key : {"findings", "notes", "operations", "dependents"})
    json[key] = Json::array();
  for (const diagnosis::Finding& finding : diagnosis.findings)
    json["findings"].push_back(finding_json(finding));
  for (const std::string& note : diagnosis.notes)
    add_bytes(json["notes"].emplace_back(), "message", note);
  for (const diagnosis::Operation& operation : diagnosis.operations)
    json["operations"].push_back(operation_json(operation, diagnosis.findings, medians));
  for (const Dependent& dependent : dependents) {
    Json& item = json["dependents"].emplace_back();
    add_text(item, "vm", dependent.name);
    item["domid"] = dependent.domid;
    item["seq"] = dependent.seq;
    item["devices"] = dependent.devices;
  }
  return json;
}

}  // namespace vxs::tools
