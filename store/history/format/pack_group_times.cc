#include "store/history/format/pack_group_times.hh"

#include <algorithm>
#include <utility>

#include "store/base/numbers.hh"
#include "store/base/result.hh"
#include "store/base/text.hh"

namespace vxs::store {

std::map<std::string, std::int64_t, std::less<>> parse_pack_group_times(std::string_view text) {
  std::map<std::string, std::int64_t, std::less<>> times;
  while (!text.empty()) {
    std::string_view line = consume_until(text, '\n');
    const auto start_time = consume_integer<std::int64_t>(line);
    if (start_time && !line.empty()) times[std::string(line.substr(1))] = *start_time;
  }
  return times;
}

Result<void> PackGroupTimes::open() {
  const auto text = VXS_TRY(files_.read_state(kFile));
  start_times_ = parse_pack_group_times(text);
  return {};
}

Result<void> PackGroupTimes::set_start_time(std::string_view pack_group, std::int64_t start_time) {
  start_times_.insert_or_assign(std::string(pack_group), start_time);
  return write();
}

Result<void> PackGroupTimes::rename(std::string_view pack_group, std::string_view new_name) {
  const auto it = start_times_.find(pack_group);
  if (it == start_times_.end()) return {};
  const std::int64_t start_time = it->second;
  start_times_.erase(it);
  return set_start_time(new_name, start_time);
}

Result<void> PackGroupTimes::remove(std::string_view pack_group) {
  const auto it = start_times_.find(pack_group);
  if (it == start_times_.end()) return {};
  start_times_.erase(it);
  return write();
}

Result<void> PackGroupTimes::forget_before(std::int64_t time,
                                           const std::vector<std::string>& named_groups) {
  decltype(start_times_) retained;
  for (const auto& [group, start_time] : start_times_) {
    if (group.empty() || std::ranges::find(named_groups, group) != named_groups.end()) {
      retained.emplace(group, std::max(start_time, time));
    }
  }
  if (retained == start_times_) return {};
  start_times_ = std::move(retained);
  return write();
}

Result<void> PackGroupTimes::write() {
  std::string text;
  for (const auto& [pack_group, start_time] : start_times_) {
    text += std::to_string(start_time) + ' ' + pack_group + '\n';
  }
  return files_.write_state(kFile, text);
}

}  // namespace vxs::store
