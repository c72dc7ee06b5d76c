#include "tests/integration/store/history/power_cut_env.hh"

#include <sys/syscall.h>
#include <unistd.h>

#include <cerrno>
#include <filesystem>
#include <fstream>
#include <set>
#include <utility>

namespace {

// Directories that this process has synced. make_directories() in the real Env does not report
// which directories it syncs, so this file overrides fsync() to record them.
std::set<std::string>& synced_directories() {
  static std::set<std::string> names;
  return names;
}

}  // namespace

extern "C" int fsync(int fd) {
  std::error_code error;
  const auto name = std::filesystem::read_symlink("/proc/self/fd/" + std::to_string(fd), error);
  if (!error) synced_directories().insert(name);
  return static_cast<int>(::syscall(SYS_fsync, fd));
}

namespace vxs::history_test {
namespace {

namespace fs = std::filesystem;

std::string parent_of(const std::string& path) { return path.substr(0, path.rfind('/')); }

// A file on the simulated disk and its real counterpart. The simulated disk is modified first, so
// that a failed operation leaves the real file unchanged.
class MirroredFile final : public EnvFile {
 public:
  MirroredFile(std::unique_ptr<EnvFile> disk, std::unique_ptr<EnvFile> real)
      : disk_(std::move(disk)), real_(std::move(real)) {}

  Result<void> write_at(std::uint64_t offset, std::string_view data) override {
    if (auto result = disk_->write_at(offset, data); !result) return result;
    return real_->write_at(offset, data);
  }
  Result<void> read_at(std::uint64_t offset, std::size_t size, std::string& out) override {
    return real_->read_at(offset, size, out);
  }
  Result<void> sync() override { return disk_->sync(); }
  Result<void> preallocate(std::uint64_t size) override {
    if (auto result = disk_->preallocate(size); !result) return result;
    return real_->preallocate(size);
  }
  Result<void> truncate(std::uint64_t size) override {
    if (auto result = disk_->truncate(size); !result) return result;
    return real_->truncate(size);
  }
  Result<std::uint64_t> size() override { return real_->size(); }

 private:
  std::unique_ptr<EnvFile> disk_;
  std::unique_ptr<EnvFile> real_;
};

}  // namespace

PowerCutEnv::PowerCutEnv(std::string root, std::uint64_t seed)
    : root_(std::move(root)), random_(seed), disk_(seed) {}

void PowerCutEnv::cut_power_at(std::uint64_t nth) {
  disk_.fail(store::test::kAnyModification, nth, EIO, true);
}

bool PowerCutEnv::is_lost(const std::string& directory, bool all_lost) {
  const auto found = directories_.find(directory);
  if (found == directories_.end()) return false;  // root_ or one of its ancestors.
  if (!found->second) found->second = !all_lost && random_() % 2 != 0;
  return !found->second || is_lost(parent_of(directory), all_lost);
}

void PowerCutEnv::restore_power(bool all_lost) {
  disk_.clear_faults();
  disk_.power_cut(!all_lost);
  const store::test::FaultEnv old_disk = std::exchange(disk_, store::test::FaultEnv(random_()));
  std::error_code ignored;
  for (const auto& entry : fs::directory_iterator(root_)) fs::remove_all(entry.path(), ignored);
  std::map<std::string, bool> surviving;
  for (const auto& [name, synced] : std::map<std::string, bool>(directories_)) {
    if (is_lost(name, all_lost)) continue;
    surviving.emplace(name, true);
    fs::create_directory(name);
  }
  directories_ = std::move(surviving);
  for (const std::string& name : old_disk.names()) {
    if (directories_.contains(parent_of(name))) put_file(name, old_disk.contents(name));
  }
}

void PowerCutEnv::put_file(const std::string& path, const std::string& text) {
  disk_.put_file(path, text);
  std::ofstream(path, std::ios::binary | std::ios::trunc) << text;
}

Result<std::unique_ptr<EnvFile>> PowerCutEnv::create_file(const std::string& path) {
  auto disk = disk_.create_file(path);
  if (!disk) return disk;
  auto real = real_->create_file(path);
  if (!real) return real;
  return std::make_unique<MirroredFile>(*std::move(disk), *std::move(real));
}

Result<std::unique_ptr<EnvFile>> PowerCutEnv::open_file(const std::string& path, bool writable) {
  auto real = real_->open_file(path, writable);
  if (!real || !writable) return real;
  auto disk = disk_.open_file(path, writable);
  if (!disk) return disk;
  return std::make_unique<MirroredFile>(*std::move(disk), *std::move(real));
}

Result<std::unique_ptr<EnvMapping>> PowerCutEnv::create_mapping(const std::string& path,
                                                                std::size_t /*size*/) {
  return os_error("map", path, ENOTSUP);
}
Result<std::string> PowerCutEnv::read_file(const std::string& path) {
  return real_->read_file(path);
}

Result<void> PowerCutEnv::rename_file(const std::string& from, const std::string& to) {
  if (auto result = disk_.rename_file(from, to); !result) return result;
  if (to.ends_with("/refs/heads/main")) heads_.push_back(disk_.contents(to).substr(0, 40));
  return real_->rename_file(from, to);
}
Result<void> PowerCutEnv::remove_file(const std::string& path) {
  if (auto result = disk_.remove_file(path); !result) return result;
  return real_->remove_file(path);
}
Result<std::vector<std::string>> PowerCutEnv::list_directory(const std::string& path) {
  return real_->list_directory(path);
}

Result<void> PowerCutEnv::make_directories(const std::string& path) {
  if (is_cut()) return os_error("make directory", path, EIO);
  std::vector<std::string> created;
  for (std::string name = path; !real_->exists(name); name = parent_of(name))
    created.push_back(name);
  synced_directories().clear();
  if (auto result = real_->make_directories(path); !result) return result;
  for (const std::string& name : created) {
    directories_[name] = synced_directories().contains(parent_of(name));
  }
  return {};
}

Result<void> PowerCutEnv::sync_directory(const std::string& path) {
  if (auto result = disk_.sync_directory(path); !result) return result;
  for (auto& [name, synced] : directories_) synced = synced || parent_of(name) == path;
  return {};
}

bool PowerCutEnv::exists(const std::string& path) { return real_->exists(path); }
bool PowerCutEnv::is_memory_file_system(const std::string& /*path*/) { return false; }
std::uint64_t PowerCutEnv::random_bits() { return real_->random_bits(); }

}  // namespace vxs::history_test
