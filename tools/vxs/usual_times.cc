#include "tools/vxs/usual_times.hh"

#include <fmt/format.h>

#include <algorithm>
#include <vector>

#include "store/history/xen_path.hh"

namespace vxs::tools {
namespace {

constexpr std::size_t kFewest = 3;
// More samples would not improve the estimate.
constexpr std::size_t kMostTimes = 1000;

/// Describes a write as store/diagnosis does, such as "frontend Connected". Returns "" if the write
/// is not a device step.
std::string step_of(const store::XenPath& path, std::string_view value) {
  const bool is_front = path.side == store::XenPath::Side::kFront;
  if (path.rest == "hotplug-status") {
    return value == "\"\"" ? std::string() : fmt::format("hotplug {}", value);
  }
  const std::string_view state = store::xenbus_state(value);
  return state.empty() ? std::string()
                       : fmt::format("{} {}", is_front ? "frontend" : "backend", state);
}

}  // namespace

void UsualTimes::note(std::string_view commit, std::int64_t time_us) {
  // Skip squashed commits, whose records have their own timestamps.
  if (commit.find("\nSquashed: ") != std::string_view::npos) return;
  for (const std::string_view key : {"/state ", "/hotplug-status "}) {
    for (std::size_t at = commit.find(key); at != std::string_view::npos;
         at = commit.find(key, at + 1)) {
      const std::size_t begin = commit.rfind('\n', at) + 1;
      note_line(commit.substr(begin, commit.find('\n', at) - begin), time_us);
    }
  }
}

/// Parses a line such as "Request: write /local/domain/5/device/vif/0/state 1→4".
void UsualTimes::note_line(std::string_view line, std::int64_t time_us) {
  constexpr std::string_view kArrow = "→";
  const std::size_t slash = line.find('/');
  const std::size_t space = line.find(' ', std::min(slash, line.size()));
  if (!line.starts_with("Request: ") || space == std::string_view::npos) return;
  std::string_view value = line.substr(space + 1);
  const std::size_t arrow = value.find(kArrow);
  if (arrow != std::string_view::npos) value.remove_prefix(arrow + kArrow.size());
  const store::XenPath path = store::parse_xen_path(line.substr(slash, space - slash));
  const bool is_device =
      path.side == store::XenPath::Side::kFront || path.side == store::XenPath::Side::kBack;
  if (!is_device || !path.domid || path.domid == without_) return;
  const std::string step = step_of(path, value);
  if (step.empty()) return;
  const std::string_view kind = path.device_class == "qdisk" ? "vbd" : path.device_class;
  Later& later = devices_[fmt::format("{} {} {}", *path.domid, kind, path.device)];
  // Initialising is the first state of a device, so the time before it is not part of any step.
  if (!later.step.empty() && !later.step.ends_with(" Initialising")) {
    auto& times = times_[later.step];
    if (times.size() < kMostTimes) times.try_emplace(*path.domid, later.time_us - time_us);
  }
  later = {time_us, fmt::format("{} {}", kind, step)};
}

std::optional<std::int64_t> UsualTimes::of(std::string_view device_class,
                                           std::string_view what) const {
  const auto found = times_.find(fmt::format("{} {}", device_class, what));
  if (found == times_.end() || found->second.size() < kFewest) return std::nullopt;
  std::vector<std::int64_t> times;
  for (const auto& [vm, time_us] : found->second) times.push_back(time_us);
  const auto middle = times.begin() + static_cast<std::ptrdiff_t>(times.size() / 2);
  std::ranges::nth_element(times, middle);
  return *middle;
}

}  // namespace vxs::tools
