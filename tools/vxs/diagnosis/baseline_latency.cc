#include "tools/vxs/diagnosis/baseline_latency.hh"

#include <fmt/format.h>

#include <algorithm>
#include <vector>

#include "store/history/format/xen_path.hh"

namespace vxs::tools {
namespace {

constexpr std::size_t kMinSamples = 3;
// More samples would not improve the estimate.
constexpr std::size_t kMaxSamples = 1000;

/// Describes a write as tools/vxs/diagnosis/rules does, such as "frontend Connected". Returns "" if
/// the write is not a device step.
std::string describe_step(const store::XenPath& path, std::string_view value) {
  const bool is_frontend = path.side == store::XenPath::Side::kFrontend;
  if (path.subpath == "hotplug-status") {
    return value == "\"\"" ? std::string() : fmt::format("hotplug {}", value);
  }
  const std::string_view state = store::xenbus_state(value);
  return state.empty() ? std::string()
                       : fmt::format("{} {}", is_frontend ? "frontend" : "backend", state);
}

}  // namespace

void BaselineLatency::record_commit(std::string_view commit, std::int64_t time_us) {
  // Skip squashed commits: `time_us` does not apply to their individual records.
  if (store::is_squashed_commit(commit)) return;
  for (const std::string_view key : {"/state", "/hotplug-status"}) {
    store::for_each_request(commit, [&](const store::RequestTrailer& request) {
      if (request.path.ends_with(key) && !request.value.empty()) record_request(request, time_us);
    });
  }
}

void BaselineLatency::record_request(const store::RequestTrailer& request, std::int64_t time_us) {
  const store::XenPath path = store::parse_xen_path(request.path);
  const bool is_device =
      path.side == store::XenPath::Side::kFrontend || path.side == store::XenPath::Side::kBackend;
  if (!is_device || !path.domid || path.domid == excluded_domid_) return;
  const std::string step = describe_step(path, request.new_value());
  if (step.empty()) return;
  const std::string_view kind = path.device_class == "qdisk" ? "vbd" : path.device_class;
  NextStep& next = next_steps_[fmt::format("{} {} {}", *path.domid, kind, path.device)];
  // Initialising is the first state of a device, so the time before it is not part of any step.
  if (!next.step.empty() && !next.step.ends_with(" Initialising")) {
    auto& samples = samples_[next.step];
    if (samples.size() < kMaxSamples) samples.try_emplace(*path.domid, next.time_us - time_us);
  }
  next = {time_us, fmt::format("{} {}", kind, step)};
}

std::optional<std::int64_t> BaselineLatency::median_us(std::string_view device_class,
                                                       std::string_view description) const {
  const auto found = samples_.find(fmt::format("{} {}", device_class, description));
  if (found == samples_.end() || found->second.size() < kMinSamples) return std::nullopt;
  std::vector<std::int64_t> samples;
  for (const auto& [vm, time_us] : found->second) samples.push_back(time_us);
  const auto middle = samples.begin() + static_cast<std::ptrdiff_t>(samples.size() / 2);
  std::ranges::nth_element(samples, middle);
  return *middle;
}

}  // namespace vxs::tools
