// The supervisor's side of the crash record, the disconnect record and the running marker
// (daemon/process/crash_record.hh).
#pragma once

#include <cstdint>
#include <deque>
#include <string>
#include <string_view>
#include <utility>

#include "store/base/result.hh"

namespace vxs::supervisor {

/// The files are beside the socket, so nothing is recorded unless this object owns the running
/// marker of a socket. It remembers the path after the daemon has released the descriptor. Failures
/// are logged. Not thread-safe.
class CrashRecorder {
 public:
  /// Sets the running marker of `socket`, unless the path is empty. If the previous supervisor left
  /// the marker behind, records a crash, and also a disconnection unless `has_clients`.
  void set_marker(const std::string& socket, bool has_clients);
  /// Takes ownership of the marker that another supervisor left in a re-exec or a transfer.
  void adopt_marker(std::string socket) noexcept { socket_ = std::move(socket); }
  /// Leaves the marker in place for another supervisor.
  void leave_marker() noexcept { socket_.clear(); }
  void clear_marker();

  /// Keeps the crash in memory if it cannot be written yet, as on a full file system.
  void record_crash(std::string_view cause);
  void record_disconnect(std::string_view cause);
  /// Writes the crashes that are still in memory, as far as possible. Logs nothing.
  void flush() { (void)save_crashes(); }

  /// Keeps all crashes in memory until resume(). If the stock daemon resumes instead, the host has
  /// had a failed takeover rather than crashes.
  void suspend() noexcept { is_suspended_ = true; }
  void resume();

 private:
  struct Crash {
    std::int64_t unix_time_us;
    std::string cause;
  };

  Result<void> save_crashes();

  std::string socket_;  ///< Empty while this object owns no marker.
  std::deque<Crash> unsaved_;
  bool is_suspended_ = false;
};

}  // namespace vxs::supervisor
