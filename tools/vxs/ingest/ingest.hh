// Converts a xenstore-ls dump, an oxenstored access log or a C xenstored trace log into the records
// of a history (docs/reference/git-format.md, "Ingested histories").
//
// Performs no I/O and reads no clock. Accepts any input: time is linear in its size, and memory is
// bounded.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "tools/vxs/ingest/history_sink.hh"
#include "tools/vxs/ingest/input.hh"
#include "tools/vxs/ingest/log_time.hh"
#include "tools/vxs/ingest/replay.hh"

namespace vxs::ingest {

/// Returns the format of most of the first recognisable lines, or nullopt if there are none.
[[nodiscard]] std::optional<store::HistorySource::Kind> detect_format(std::string_view text);
/// Returns a name such as "an oxenstored access log".
[[nodiscard]] std::string_view format_name(store::HistorySource::Kind kind) noexcept;

struct IngestOptions {
  std::string root{};                   ///< See parse_dump().
  std::int64_t now_us = 0;              ///< See LogClock.
  LogClock::LocalToUtc local_to_utc{};  ///< See LogClock.
  /// Called from time to time with a text such as "converting the log: 12 MiB of 80 MiB".
  std::function<void(std::string_view activity)> on_progress{};
};

struct IngestReport {
  store::HistorySource source;  ///< For a log with restarts, this describes the first part.
  std::size_t nodes = 0;        ///< In the final tree, excluding "/".
  ReplayCounts counts;          ///< Empty for a dump.
  std::optional<std::int64_t> end_us;
};

/// Converts `inputs`, which must have the same format. Logs may be in any order: rotated files are
/// sorted by their names, and others by their first timestamps. For several dumps, see
/// parse_dump().
///
/// Damage only adds to `warnings`. Errors: kRejected if nothing can be read or the formats differ,
/// in which case `sink` has not been called; the errors of `sink`.
[[nodiscard]] Result<IngestReport> ingest(const std::vector<Input>& inputs,
                                          const IngestOptions& options, HistorySink& sink,
                                          Warnings& warnings);

}  // namespace vxs::ingest
