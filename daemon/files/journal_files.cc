#include "daemon/files/journal_files.hh"

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <filesystem>
#include <utility>
#include <vector>

#include "daemon/logging/spdlog.hh"
#include "daemon/process/instance.hh"
#include "store/base/byte_size.hh"
#include "store/base/env_wrapper.hh"
#include "store/journal/format/segment_format.hh"

namespace vxs::daemon {
namespace {

/// Makes a removed or replaced journal directory appear empty and full. Another daemon may own the
/// new one. A directory on a disk also appears full, because a mapping of it could block or fault.
class DirectoryEnv final : public EnvWrapper {
 public:
  DirectoryEnv(Env& env, const JournalFiles& files, const std::string& directory)
      : EnvWrapper(env),
        files_(files),
        prefix_(directory + '/'),
        is_on_disk_(!env.is_memory_file_system(directory)) {}

  Result<std::unique_ptr<EnvFile>> create_file(const std::string& path) override {
    return is_full(path) ? full(path) : target().create_file(path);
  }
  Result<std::unique_ptr<EnvFile>> open_file(const std::string& path, bool writable) override {
    return writable && is_gone(path) ? full(path) : target().open_file(path, writable);
  }
  Result<std::unique_ptr<EnvMapping>> create_mapping(const std::string& path,
                                                     std::size_t size) override {
    return is_full(path) ? full(path) : target().create_mapping(path, size);
  }
  Result<void> rename_file(const std::string& from, const std::string& to) override {
    return is_gone(to) ? full(to) : target().rename_file(from, to);
  }
  Result<void> remove_file(const std::string& path) override {
    return is_gone(path) ? Result<void>() : target().remove_file(path);
  }
  Result<void> sync_directory(const std::string& path) override {
    return is_gone(path) ? Result<void>() : target().sync_directory(path);
  }
  Result<std::vector<std::string>> list_directory(const std::string& path) override {
    return is_gone(path) ? std::vector<std::string>() : target().list_directory(path);
  }
  bool exists(const std::string& path) override { return target().exists(path) && !is_gone(path); }

  DiskSpace space(const std::string& path) override {
    DiskSpace space = target().space(path);
    if (is_full(path)) space.free = 0;
    return space;
  }

 private:
  [[nodiscard]] bool is_full(const std::string& path) const {
    return (is_on_disk_ && path.starts_with(prefix_)) || is_gone(path);
  }
  [[nodiscard]] bool is_gone(const std::string& path) const {
    return (path + '/').starts_with(prefix_) && !files_.has_directory();
  }
  static tl::unexpected<Error> full(const std::string& path) {
    return io_error(
        "cannot write " + path + ": its directory was removed or replaced, or is not on a tmpfs",
        ENOSPC);
  }

  const JournalFiles& files_;
  std::string prefix_;
  bool is_on_disk_;
};

void move_back(store::OverflowEnv& overflow, const std::vector<std::string>& files) {
  for (const std::string& file : files) {
    if (!overflow.move_back(file)) break;
  }
}

/// Moves the previous daemon's files out of the overflow area, as far as they fit.
void adopt_files(store::OverflowEnv& overflow, int lock_fd) {
  const std::vector<std::string> files = overflow.files();
  const auto is_checkpoint = [](const std::filesystem::path& file) {
    return store::parse_checkpoint_name(file.filename().string()).has_value();
  };
  // If the lock file lacks the overflow marker, the directory is new. Without the old directory or
  // a checkpoint, the remaining segments would look like a damaged journal.
  if (::lseek(lock_fd, 0, SEEK_END) == 0 && std::ranges::none_of(files, is_checkpoint)) {
    for (const std::string& file : files) (void)overflow.remove_file(file);
  }
  if (overflow.can_move_back()) move_back(overflow, files);
  overflow.forget_lost_files();  // updates the marker
}

}  // namespace

JournalFiles::JournalFiles(const config::Config& config, int lock_fd,
                           supervisor::Client& supervisor, supervisor::InheritedState& inherited)
    : path_(config.journal_dir),
      lock_path_(process::lock_path(path_, process::DirectoryKind::kJournal)),
      lock_fd_(lock_fd),
      supervisor_(supervisor),
      directory_env_(std::make_unique<DirectoryEnv>(*posix_env_, *this, path_)),
      overflow_(*directory_env_, path_, lock_path_) {
  Descriptor area = inherited.take(kOverflowAreaName);
  store::OverflowEnv previous(*directory_env_, path_, lock_path_);
  if (area && previous.attach(Descriptor(::fcntl(area.get(), F_DUPFD_CLOEXEC, 0))) &&
      previous.bytes() != 0) {
    adopt_files(previous, lock_fd);
  }
  // The replicator of an HA store must find every record in the directory.
  if (config.ha_store && previous.bytes() == 0) {
    supervisor_.release(kOverflowAreaName);
  } else if (const auto enabled = enable_overflow(std::move(area)); !enabled) {
    spdlog::warn("{}; writes will fail if the file system of {} fills up", enabled.error().text(),
                 path_);
  }
}

Result<void> JournalFiles::enable_overflow(Descriptor area) {
  VXS_TRY(overflow_.attach(std::move(area)));
  supervisor_.keep(kOverflowAreaName, overflow_.descriptor());
  return {};
}

Result<bool> JournalFiles::import_checkpoint(const std::string& directory) {
  const auto is_segment = [](const std::string& name) {
    return store::parse_segment_name(name).has_value();
  };
  const bool is_superseded =
      !env().has_lost_files() &&
      std::ranges::any_of(env().list_directory(path_).value_or(std::vector<std::string>()),
                          is_segment);
  bool is_imported = false;
  for (const auto& name : env().list_directory(directory).value_or(std::vector<std::string>())) {
    if (!store::parse_checkpoint_name(name)) continue;
    const std::string source = std::filesystem::path(directory) / name;
    const std::string target = std::filesystem::path(path_) / name;
    if (!is_superseded) {
      const std::string bytes = VXS_TRY(env().read_file(source));
      VXS_TRY(write_file(env(), target + ".tmp", bytes));
      VXS_TRY(env().rename_file(target + ".tmp", target));
      is_imported = true;
    }
    VXS_TRY(env().remove_file(source));
    VXS_TRY(env().sync_directory(directory));
  }
  return is_imported;
}

void JournalFiles::end_overflow_if_possible(store::Journal& journal) {
  if (journal.damaged() || is_lost(journal)) return;
  if (overflow_.bytes() != 0 && !std::exchange(is_overflow_logged_, true)) {
    spdlog::warn(
        "the file system of {} is full or not a tmpfs; the supervisor holds {} of the journal in "
        "memory. Xenstore is unaffected. Free some space to move the journal back",
        path_, format_size(overflow_.bytes()));
  }
  // Rotation ends the writes to the files that are listed first.
  if (const auto files = overflow_.files(); overflow_.can_move_back() && journal.rotate()) {
    move_back(overflow_, files);
  }
  if (overflow_.bytes() == 0 && std::exchange(is_overflow_logged_, false)) {
    spdlog::info("the whole journal is in {} again", path_);
  }
}

bool JournalFiles::has_directory() const { return process::is_same_file(lock_fd_, lock_path_); }

Result<void> JournalFiles::prepare_for_successor() {
  if (has_directory()) return {};
  // One of these may still be the lock at the path, which this user can no longer reach.
  process::FileLock::release(lock_fd_);
  process::FileLock::release(successor_lock_.get());
  successor_lock_ = VXS_TRY(supervisor_.open(supervisor::MessageType::kLockJournal, path_));
  supervisor_.keep(process::kJournalLock, successor_lock_.get());
  return overflow_.descriptor() < 0 ? enable_overflow({}) : Result<void>();
}

}  // namespace vxs::daemon
