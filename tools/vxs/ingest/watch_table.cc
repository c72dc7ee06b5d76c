#include "tools/vxs/ingest/watch_table.hh"

namespace vxs::ingest {
namespace {

constexpr std::size_t kBytesPerWatch = 96;

std::string path_and_token(const LogEvent& event) { return event.path + ' ' + event.value + ' '; }

}  // namespace

std::optional<std::uint64_t> WatchTable::add(ConnectionId connection, const LogEvent& watch) {
  const auto [entry, is_new] = numbers_.try_emplace({connection, path_and_token(watch)});
  if (!is_new) return std::nullopt;
  bytes_ += kBytesPerWatch + entry->first.second.size();
  return entry->second = ++last_number_;
}

std::uint64_t WatchTable::remove(ConnectionId connection, const LogEvent& unwatch) {
  // In a log, the depth of a WATCH looks like a part of its token, and UNWATCH does not repeat it.
  const Key key(connection, path_and_token(unwatch));
  const auto found = numbers_.lower_bound(key);
  if (found == numbers_.end() || found->first.first != connection ||
      !found->first.second.starts_with(key.second)) {
    return kUnknown;
  }
  bytes_ -= kBytesPerWatch + found->first.second.size();
  return numbers_.extract(found).mapped();
}

bool WatchTable::remove_all(ConnectionId connection) {
  const std::size_t count = numbers_.size();
  for (auto it = numbers_.lower_bound({connection, ""});
       it != numbers_.end() && it->first.first == connection; it = numbers_.erase(it)) {
    bytes_ -= kBytesPerWatch + it->first.second.size();
  }
  return numbers_.size() != count;
}

void WatchTable::clear() noexcept {
  numbers_.clear();
  bytes_ = 0;
}

}  // namespace vxs::ingest
