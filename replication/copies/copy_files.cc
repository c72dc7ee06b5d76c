#include "replication/copies/copy_files.hh"

#include <pwd.h>
#include <sys/stat.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <filesystem>

#include "daemon/config/history_size.hh"
#include "daemon/config/runtime_directory.hh"
#include "daemon/confinement/user.hh"
#include "daemon/process/directories.hh"
#include "store/base/numbers.hh"
#include "store/base/replace_file.hh"
#include "store/history/format/copy_record.hh"

namespace vxs::replication {
namespace {

Result<void> create_copies_directory(const std::string& repository) {
  return process::make_directory(std::filesystem::path(repository).parent_path(),
                                 process::kStateDirectoryMode);
}

dev_t file_system_of(const std::string& path) {
  struct stat status {};
  (void)::stat(config::nearest_existing_path(path).c_str(), &status);
  return status.st_dev;
}

std::uint64_t size_of_packs(const std::string& repository) {
  std::uint64_t bytes = 0;
  std::error_code error;
  for (std::filesystem::directory_iterator file(repository + "/objects/pack", error), end;
       !error && file != end; file.increment(error)) {
    if (struct stat status{}; ::lstat(file->path().c_str(), &status) == 0)
      bytes += static_cast<std::uint64_t>(status.st_size);
  }
  return bytes;
}

/// Returns the largest size that the file system has had, given its current `size`. ZFS reports a
/// smaller one as other datasets grow, which must not delete copies.
std::uint64_t record_largest_size(const std::string& directory, std::uint64_t size) {
  const auto env = make_posix_env();
  const std::string path = directory + "/disk-size";
  const auto saved = parse_integer<std::uint64_t>(env->read_file(path).value_or(""));
  if (saved && *saved >= size) return *saved;
  (void)write_state_file(*env, path, std::to_string(size));
  return size;
}

}  // namespace

Result<void> create_copy(const std::string& repository) {
  VXS_TRY(create_copies_directory(repository));
  VXS_TRY(process::make_directory(repository, process::kPrivateDirectoryMode));
  // Without this user, the worker selects another one.
  passwd entry{};
  passwd* user = nullptr;
  std::array<char, 4096> strings{};
  (void)::getpwnam_r("vxenstored-copies", &entry, strings.data(), strings.size(), &user);
  if (struct stat status{};
      user != nullptr && ::stat(repository.c_str(), &status) == 0 && status.st_uid == 0 &&
      !confinement::change_owner(repository, {user->pw_uid, user->pw_gid, {}})) {
    return os_error("cannot change the owner of", repository, errno);
  }
  return {};
}

Result<void> delete_copy(const std::string& repository) {
  std::error_code error;
  if (!std::filesystem::exists(repository, error)) return {};
  std::filesystem::remove_all(repository, error);
  if (error) return os_error("cannot delete", repository, error.value());
  return {};
}

CopyEntry describe_copy(const client::CopyPaths& paths, const std::string& host) {
  const std::string repository = paths.copy(host);
  const auto record = store::read_copy_record(repository).value_or(store::CopyRecord());
  return {.offer = {.state = copy_state(repository, paths.run_directory()).value_or(SourceState())},
          .seq = record.seq,
          .bytes = record.bytes,
          .earlier = store::earlier_copies(repository).size(),
          .is_complete = record.is_complete};
}

Result<CopyGeneration> read_generation(const std::string& repository) {
  const auto parse = [](std::string_view text) { return parse_integer<CopyGeneration>(text); };
  const auto generation =
      VXS_TRY(read_state_file(*make_posix_env(), repository + ".generation", parse,
                              "repeats any earlier deletion of this copy"));
  return generation.value_or(0);
}

Result<void> write_generation(const std::string& repository, CopyGeneration generation) {
  VXS_TRY(create_copies_directory(repository));
  const std::string path = repository + ".generation";
  VXS_TRY(write_state_file(*make_posix_env(), path, std::to_string(generation)));
  (void)::chmod(path.c_str(), 0644);  // The copy's user cannot put a link in this directory.
  return {};
}

std::vector<std::string> hosts_with_generation(const std::string& directory) {
  std::vector<std::string> hosts;
  std::error_code error;
  for (std::filesystem::directory_iterator file(directory, error), end; !error && file != end;
       file.increment(error)) {
    if (file->path().extension() == ".generation") hosts.push_back(file->path().stem().stem());
  }
  return hosts;
}

CopySpace measure_copies(const client::CopyPaths& paths, const config::Config& config,
                         const std::string& ha_history) {
  CopySpace space;
  for (const std::string& host : paths.hosts()) {
    if (const auto record = store::read_copy_record(paths.copy(host)))
      space.copies[host] = {record->bytes, record->wanted_bytes};
  }
  const DiskSpace disk = make_posix_env()->space(config::nearest_existing_path(paths.directory));
  const DiskSpace largest{.total = record_largest_size(paths.directory, disk.total)};
  space.limit = config::history_max_bytes(config.copies_max_size, /*in_memory=*/false, largest);
  space.free_bytes = disk.free;
  space.reserved_bytes = config.keep_free.bytes(disk);
  const dev_t file_system = file_system_of(paths.directory);
  if (file_system_of(config.journal_dir) == file_system)
    space.reserved_bytes += config.journal_max_bytes;
  for (const std::string& history : {config.history_dir(), ha_history}) {
    if (::access(history.c_str(), F_OK) != 0 || file_system_of(history) != file_system) continue;
    const std::uint64_t limit = config.history_max_bytes(disk);
    // The copies pause ahead of a history that has no limit.
    space.reserved_bytes +=
        limit == 0 ? KeepFree().bytes(disk) : limit - std::min(limit, size_of_packs(history));
  }
  return space;
}

}  // namespace vxs::replication
