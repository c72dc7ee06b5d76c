// Saves the incidents in EventLosses (lost watch events and event floods) to a small file next to
// the socket, so that `vxs status` still reports them after a live update, a restart or a crash.
#pragma once

#include <cstdint>
#include <string>

#include "daemon/server/delivery/backpressure.hh"

namespace vxs::daemon {

/// Main thread only.
class IncidentFile {
 public:
  /// Guests can cause incidents at will, so periodic writes are at least this far apart.
  static constexpr std::int64_t kWriteIntervalUs = 1'000'000;

  explicit IncidentFile(const std::string& socket);

  /// Returns the saved incidents, with all other counters zero. A missing or damaged file is
  /// treated as empty.
  [[nodiscard]] EventLosses load();
  /// Writes the file if an incident has changed. A failure is logged, and the next call retries.
  void save(const EventLosses& losses);
  /// Like save(), but rate-limited. `now_us` is monotonic time.
  void save_if_due(const EventLosses& losses, std::int64_t now_us);
  /// Returns true if the last save_if_due() postponed a change.
  [[nodiscard]] bool is_save_pending() const noexcept { return is_save_pending_; }

 private:
  const std::string path_;
  std::string saved_;  ///< the encoding of the incidents that were last loaded or written
  std::int64_t next_write_us_ = 0;
  bool failing_ = false;
  bool is_save_pending_ = false;
};

}  // namespace vxs::daemon
