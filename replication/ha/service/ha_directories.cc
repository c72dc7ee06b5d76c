#include "replication/ha/service/ha_directories.hh"

#include <fmt/format.h>

#include <filesystem>
#include <thread>

#include "daemon/process/directories.hh"
#include "daemon/process/instance.hh"
#include "replication/pool/os.hh"

namespace vxs::replication {

std::string HaDirectories::journal() const {
  std::error_code error;
  const auto target = std::filesystem::read_symlink(journal_link(), error);
  return error ? journal_link() : (run / target).string();
}

Result<void> wait_for_daemon_exit(const HaDirectories& directories, Time timeout) {
  VXS_TRY(process::make_directory(directories.state, kHaStateDirectoryMode));
  VXS_TRY(process::make_directory(directories.journal(), process::kPrivateDirectoryMode));
  for (const auto& [directory, kind] :
       {std::pair(directories.state, process::DirectoryKind::kState),
        std::pair(directories.journal(), process::DirectoryKind::kJournal)}) {
    const std::string path = process::lock_path(directory, kind);
    for (const Time deadline = now() + timeout;;) {
      const auto lock = process::FileLock::try_acquire(path, "HA store lock file");
      if (lock) break;
      if (now() >= deadline) return tl::unexpected(lock.error());
      std::this_thread::sleep_for(std::chrono::milliseconds(2));
    }
  }
  return {};
}

Result<void> install_journal(const HaDirectories& directories) {
  namespace fs = std::filesystem;
  const std::string journal = directories.journal();
  std::error_code error;
  fs::remove_all(journal + ".old", error);
  if (!error) fs::rename(journal, journal + ".old", error);
  if (!error) fs::rename(journal + ".new", journal, error);
  if (error) {
    return io_error(
        fmt::format("cannot install the restored journal {}.new: {}", journal, error.message()));
  }
  return {};
}

}  // namespace vxs::replication
