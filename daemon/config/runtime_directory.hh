// The location of the files that last until the host reboots: the journal, locks, records of
// crashes and the sockets of our own services.
//
// Xen's run directory holds only what the stock daemons put there, because boot scripts assume
// that. Qubes OS, for example, runs `chmod 660 /var/run/xenstored/*`.
#pragma once

#include <filesystem>
#include <string>
#include <string_view>

namespace vxs::config {

inline constexpr const char* kXenRunDirectory = "/var/run/xenstored";
inline constexpr const char* kHostRuntimeDirectory = "/run/vxenstored";
/// Holds the journal if the journal directory would not be on a tmpfs.
inline constexpr const char* kSharedMemoryDirectory = "/dev/shm";

/// Returns the absolute `path` if it exists, and otherwise its nearest ancestor that does.
[[nodiscard]] inline std::string nearest_existing_path(std::filesystem::path path) {
  std::error_code ignored;
  while (!std::filesystem::exists(path, ignored) && path.has_relative_path())
    path = path.parent_path();
  return path;
}

/// `directory` must be absolute and lexically normal.
[[nodiscard]] inline bool is_xen_run_directory(std::string_view directory) {
  if (directory.ends_with('/')) directory.remove_suffix(1);
  return directory == kXenRunDirectory || directory == "/run/xenstored";
}

/// Returns our directory for the instance that uses `run_directory`. A private instance stays
/// inside its run directory, under a name that `*` does not match.
[[nodiscard]] inline std::string runtime_directory(const std::string& run_directory) {
  if (is_xen_run_directory(run_directory)) return kHostRuntimeDirectory;
  return std::filesystem::path(run_directory) / ".vxenstored";
}

/// Returns the path of a file that belongs to the daemon on `socket`, such as
/// /run/vxenstored/socket.lock for the suffix ".lock".
[[nodiscard]] inline std::string runtime_file(const std::string& socket, std::string_view suffix) {
  const std::filesystem::path path = std::filesystem::path(socket).lexically_normal();
  return (runtime_directory(path.parent_path()) + '/' + path.filename().string()).append(suffix);
}

/// Returns the file that holds the path of the daemon's history, for vxs to read if it hangs.
[[nodiscard]] inline std::string history_path_file(const std::string& socket) {
  return runtime_file(socket, ".history");
}

/// Returns the directory for the records of crashes, lost events and poison requests of the daemon
/// on `socket`. Unlike the runtime directory, it belongs to the daemon's user.
[[nodiscard]] inline std::string report_directory(const std::string& socket) {
  return std::filesystem::path(runtime_file(socket, "")).replace_filename("reports");
}

/// Like runtime_file(), for a file in report_directory().
[[nodiscard]] inline std::string report_file(const std::string& socket, std::string_view suffix) {
  return report_directory(socket) / std::filesystem::path(runtime_file(socket, suffix)).filename();
}

}  // namespace vxs::config
