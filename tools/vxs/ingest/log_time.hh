// Parses the timestamps of logs. Some lack the year or the time zone, which the caller supplies.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string_view>

namespace vxs::ingest {

struct Timestamp {
  std::optional<int> year;
  unsigned month = 1, day = 1;
  std::int64_t time_of_day_us = 0;
  std::optional<int> utc_offset_seconds;
};

/// Parses and removes one of these forms, each with an optional fraction of a second:
///
///     20261227T12:43:11Z           oxenstored
///     20261227 12:43:11            C xenstored
///     2026-12-27T12:43:11+01:00    rsyslog, `journalctl -o short-iso`
///     Dec 27 12:43:11              syslog, journalctl
///
/// Returns nullopt, and leaves `text` unchanged, for anything else.
[[nodiscard]] std::optional<Timestamp> consume_timestamp(std::string_view& text);

/// Converts the timestamps of one log, in order, to microseconds since 1970.
class LogClock {
 public:
  /// Converts a local time to UTC. Both are in seconds since midnight on 1 January 1970.
  using LocalToUtc = std::function<std::int64_t(std::int64_t)>;

  /// A first timestamp without a year is placed in the year before `now_us`, and each later one as
  /// near as possible to its predecessor. An empty `local_to_utc` means that local time is UTC.
  LogClock(std::int64_t now_us, LocalToUtc local_to_utc);

  [[nodiscard]] std::int64_t convert(const Timestamp& timestamp);
  /// Returns the latest result of convert(), or 0.
  [[nodiscard]] std::int64_t last_us() const noexcept { return last_us_; }
  /// Returns true if the offset of local time changes within two hours of the latest timestamp.
  [[nodiscard]] bool is_near_zone_change() const;

 private:
  std::int64_t expected_seconds_;
  LocalToUtc local_to_utc_;
  std::int64_t last_us_ = 0;
  std::optional<std::int64_t> cached_minute_;  // The local minute for which `offset_` is valid.
  std::int64_t offset_ = 0;
};

}  // namespace vxs::ingest
