// Reads the watch log (format/watch_log.hh): the watches at a revision, or in the whole history.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <vector>

#include "store/base/result.hh"
#include "store/history/format/watch_log.hh"
#include "store/history/reader/repository.hh"

namespace vxs::store::reader {

/// An event that remained in effect for a time: a watch, a target or an omission.
struct WatchPeriod {
  struct End {
    WatchEvent::Kind cause = WatchEvent::Kind::kUnwatch;
    Seq seq = 0;
    std::int64_t time_us = 0;
  };
  WatchEvent start;
  std::optional<End> end{};
};

/// The point just after record `seq`, or at `time_us` if that is later.
struct WatchPoint {
  Seq seq = ~Seq{0};
  std::optional<std::int64_t> time_us{};
  Seq max_seq = ~Seq{0};  ///< Later records are after the point, whatever their timestamps.
};

/// Returns the events that were in effect at `point`, oldest first, or nullopt if watches were not
/// recorded then. `newest` is the head of `main`, or any commit on it that includes `point`.
/// Errors: kIo, kDamaged.
[[nodiscard]] Result<std::optional<std::vector<WatchEvent>>> read_watches_at(
    const Repository& repository, const ObjectId& newest, WatchPoint point);

/// Calls `visit` once for each retained period, in no particular order. A period whose end has
/// expired ends with kLost. Returns false if the history records no watches. Errors: kIo, kDamaged.
[[nodiscard]] Result<bool> walk_watches(const Repository& repository, const ObjectId& newest,
                                        const std::function<void(const WatchPeriod&)>& visit);

}  // namespace vxs::store::reader
