#include "replication/app/shared_store.hh"

#include <fmt/format.h>

#include <filesystem>
#include <thread>

#include "daemon/host/process/directories.hh"
#include "daemon/host/process/instance.hh"
#include "replication/app/program.hh"

namespace vxs::replication {

tl::expected<void, std::string> wait_for_daemon_to_end(const SharedDirectories& directories,
                                                       Time patience) {
  for (const std::string& directory : {directories.state, directories.journal()}) {
    if (const auto made = process::make_directory(directory, process::kPrivateDirectory); !made) {
      return tl::unexpected(made.error().text);
    }
    const std::string path = directory + "/" + process::kLockName;
    for (const Time late = now() + patience;;) {
      const auto lock = process::FileLock::acquire_now(path, "HA store lock file");
      if (lock) break;
      if (now() >= late) return tl::unexpected(lock.error().text);
      std::this_thread::sleep_for(std::chrono::milliseconds(2));
    }
  }
  return {};
}

tl::expected<void, std::string> install_journal(const SharedDirectories& directories) {
  namespace fs = std::filesystem;
  const std::string journal = directories.journal();
  std::error_code error;
  fs::remove_all(journal + ".old", error);
  if (!error) fs::rename(journal, journal + ".old", error);
  if (!error) fs::rename(journal + ".new", journal, error);
  if (error) {
    return tl::unexpected(
        fmt::format("cannot install the restored journal {}.new: {}", journal, error.message()));
  }
  return {};
}

}  // namespace vxs::replication
