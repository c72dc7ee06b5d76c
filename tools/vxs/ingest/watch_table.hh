// The watches that a log has registered, which give each UNWATCH the number of its WATCH.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <utility>

#include "protocol/ids.hh"
#include "tools/vxs/ingest/log_event.hh"

namespace vxs::ingest {

/// Not thread-safe.
class WatchTable {
 public:
  /// No watch has this number.
  static constexpr std::uint64_t kUnknown = 0;

  /// Returns the number of the new watch, or nullopt if the connection already has it.
  [[nodiscard]] std::optional<std::uint64_t> add(ConnectionId connection, const LogEvent& watch);
  /// Returns the number of the removed watch, or kUnknown.
  [[nodiscard]] std::uint64_t remove(ConnectionId connection, const LogEvent& unwatch);
  /// Returns false if the connection had no watch.
  bool remove_all(ConnectionId connection);

  [[nodiscard]] bool is_full() const noexcept { return bytes_ > (std::size_t{32} << 20U); }
  void clear() noexcept;

 private:
  using Key = std::pair<ConnectionId, std::string>;  // The string is "PATH TOKEN ".

  std::map<Key, std::uint64_t> numbers_;
  std::uint64_t last_number_ = kUnknown;
  std::size_t bytes_ = 0;
};

}  // namespace vxs::ingest
