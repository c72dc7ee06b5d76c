// The record of daemon crashes: a small file in the runtime directory. The supervisor writes it and
// vxs reads it, so it outlives both processes and is available while the daemon is down.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "store/base/result.hh"

namespace vxs::process {

/// A crash that follows the previous one within this interval belongs to the same series.
inline constexpr std::int64_t kCrashSeriesGapUs = 3'600'000'000;

/// Times are wall-clock microseconds.
struct CrashRecord {
  std::uint64_t total_crashes = 0;      ///< crashes since the file was created, normally at boot
  std::uint64_t crashes_in_series = 0;  ///< crashes in the latest series
  std::int64_t series_start_us = 0;     ///< first crash of that series
  std::int64_t last_crash_us = 0;
  std::string cause;  ///< cause of the last crash, such as "signal 11, SIGSEGV"
};

[[nodiscard]] std::string crash_record_path(const std::string& socket);

/// Returns an empty record if the file is missing or malformed, and an errno value for other
/// errors.
[[nodiscard]] Result<CrashRecord, int> read_crash_record(const std::string& path);

/// Adds a crash to the record and replaces the file atomically. `cause` must be a single line.
/// Returns an errno value on failure.
[[nodiscard]] Result<void, int> record_crash(const std::string& path, std::int64_t time_us,
                                             std::string_view cause);

/// Adds a crash at the current time to the record of `socket`.
[[nodiscard]] Result<void> record_crash_now(const std::string& socket, std::string_view cause);
inline constexpr std::string_view kSupervisorCrashCause = "its supervisor exited unexpectedly";

/// A second file in the same format records each stop or crash that closed the clients'
/// connections. Most clients never reconnect, so it remains until the administrator removes it.
[[nodiscard]] std::string disconnect_record_path(const std::string& socket);
[[nodiscard]] Result<void> record_disconnect(const std::string& socket, std::string_view cause);
inline constexpr std::string_view kStopCause = "vxenstored was stopped";

/// A third file records each start that lost the store of a running Xen host. It remains until the
/// administrator removes it or imports a store.
[[nodiscard]] std::string loss_record_path(const std::string& socket);
[[nodiscard]] Result<void> record_loss(const std::string& socket, std::string_view cause);
inline constexpr std::string_view kRestoredStoreCause = "restored";
inline constexpr std::string_view kEmptyStoreCause = "empty";

/// The running marker is an empty file next to the record. It exists from the start of a supervisor
/// until a planned exit, so the next supervisor can detect a crash that left no process to record
/// it. Returns true if the marker already existed.
bool set_running_marker(const std::string& socket);
void clear_running_marker(const std::string& socket);

}  // namespace vxs::process
