#include "store/history/format/pack_group_times.hh"

#include <algorithm>
#include <charconv>

#include "store/base/result.hh"

namespace vxs::store {

std::map<std::string, std::int64_t, std::less<>> parse_pack_group_times(std::string_view text) {
  std::map<std::string, std::int64_t, std::less<>> times;
  while (!text.empty()) {
    const std::string_view line = text.substr(0, text.find('\n'));
    text.remove_prefix(std::min(line.size() + 1, text.size()));
    std::int64_t start_time = 0;
    const auto parsed = std::from_chars(line.data(), line.data() + line.size(), start_time);
    const std::size_t name_offset = static_cast<std::size_t>(parsed.ptr - line.data()) + 1;
    if (parsed.ec == std::errc{} && name_offset <= line.size())
      times[std::string(line.substr(name_offset))] = start_time;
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

Result<void> PackGroupTimes::write() {
  std::string text;
  for (const auto& [pack_group, start_time] : start_times_) {
    text += std::to_string(start_time) + ' ' + pack_group + '\n';
  }
  return files_.write_state(kFile, text);
}

}  // namespace vxs::store
