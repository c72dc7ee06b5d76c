#include "daemon/supervisor/crash_recorder.hh"

#include "daemon/logging/spdlog.hh"
#include "daemon/process/crash_record.hh"
#include "store/base/clocks.hh"

namespace vxs::supervisor {

void CrashRecorder::set_marker(const std::string& socket, bool has_clients) {
  if (socket.empty()) return;
  const bool is_first = socket_.empty();
  if (socket != socket_) clear_marker();
  socket_ = socket;
  if (process::set_running_marker(socket) && is_first) {
    spdlog::error("supervisor: the previous supervisor or its daemon did not shut down cleanly");
    record_crash(process::kSupervisorCrashCause);
    if (!has_clients) record_disconnect("vxenstored was restarted after a crash of both processes");
  }
}

void CrashRecorder::clear_marker() {
  if (!socket_.empty()) process::clear_running_marker(std::exchange(socket_, {}));
}

void CrashRecorder::record_crash(std::string_view cause) {
  constexpr std::size_t kMaxUnsavedCrashes = 1000;
  if (socket_.empty()) return;
  if (unsaved_.size() == kMaxUnsavedCrashes) unsaved_.pop_front();
  unsaved_.push_back({unix_time_us(), std::string(cause)});
  if (const auto saved = save_crashes(); !saved)
    spdlog::warn("supervisor: {}; retrying later", saved.error().text());
}

void CrashRecorder::record_disconnect(std::string_view cause) {
  if (socket_.empty()) return;
  spdlog::warn("supervisor: socket clients lose their connections: {}", cause);
  if (const auto recorded = process::record_disconnect(socket_, cause); !recorded)
    spdlog::warn("supervisor: {}", recorded.error().text());
}

void CrashRecorder::resume() {
  is_suspended_ = false;
  flush();
}

Result<void> CrashRecorder::save_crashes() {
  if (is_suspended_ || socket_.empty()) return {};
  for (; !unsaved_.empty(); unsaved_.pop_front()) {
    const std::string path = process::crash_record_path(socket_);
    const auto& [time_us, cause] = unsaved_.front();
    if (const auto recorded = process::record_crash(path, time_us, cause); !recorded)
      return os_error("cannot record the crash in " + path, recorded.error());
  }
  return {};
}

}  // namespace vxs::supervisor
