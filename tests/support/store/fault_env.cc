#include "tests/support/store/fault_env.hh"

#include <algorithm>
#include <cerrno>
#include <filesystem>
#include <fstream>
#include <map>
#include <mutex>
#include <random>
#include <set>
#include <utility>

namespace vxs::store::test {

constexpr std::size_t kSector = 512;

struct Inode {
  std::string data;             ///< cached contents; never reallocated while mapped
  std::string durable;          ///< contents of the simulated disk
  std::set<std::size_t> dirty;  ///< sectors that may differ between `data` and `durable`
  std::set<std::size_t> bad;    ///< unreadable sectors
  bool mapped = false;

  void mark_dirty(std::size_t from, std::size_t to) {
    for (std::size_t s = from / kSector; s * kSector < to; ++s) dirty.insert(s);
  }
  [[nodiscard]] bool can_read(std::size_t from, std::size_t size) const {
    const auto next = bad.lower_bound(from / kSector);
    return next == bad.end() || *next * kSector >= from + size;
  }
  void persist_sector(std::size_t sector) {
    const std::size_t from = sector * kSector;
    if (from >= durable.size()) return;
    const std::size_t size = std::min(kSector, durable.size() - from);
    if (from >= data.size()) {
      std::fill_n(durable.begin() + static_cast<std::ptrdiff_t>(from), size, '\0');
    } else {
      data.copy(durable.data() + from, std::min(size, data.size() - from), from);
    }
  }
  void sync() {
    durable.resize(data.size());
    if (mapped) durable = data;
    for (const std::size_t sector : dirty) persist_sector(sector);
    dirty.clear();
  }
};

using Names = std::map<std::string, std::shared_ptr<Inode>>;

struct Fault {
  unsigned ops = 0;
  std::uint64_t successes = 0;  ///< operations left before the first failure
  std::uint64_t failures = 0;
  int code = 0;
};

static std::string parent_of(const std::string& path) { return path.substr(0, path.rfind('/')); }

static bool is_child(std::string_view name, std::string_view directory) {
  return name.starts_with(directory) && name.rfind('/') == directory.size();
}

struct FaultEnv::State {
  mutable std::mutex mutex;
  std::mt19937_64 random;
  std::uint64_t nonces = 0;
  Names names;
  Names durable_names;
  std::vector<Fault> faults;
  bool triggered = false;
  bool frozen = false;
  std::uint64_t boot_count = 0;  ///< incremented by a power cut to invalidate older handles
  std::uint64_t capacity = 0;
  DiskSpace space;
  // An operation changes the simulated disk first, so that a failure leaves the real file intact.
  bool simulated = true;
  Env* real = nullptr;
  std::string mirror_root;
  std::map<std::string, bool> directories;  ///< in the mirror; true if the entry is durable

  // Returns the errno that the operation must fail with, or 0 if it may proceed.
  int check_fault(Op op) {
    if (frozen) return EIO;
    for (Fault& fault : faults) {
      if ((fault.ops & op) == 0 || fault.failures == 0) continue;
      if (fault.successes > 0) {
        --fault.successes;
        continue;
      }
      --fault.failures;
      triggered = true;
      return fault.code;
    }
    return 0;
  }
  [[nodiscard]] bool fits(const Inode& inode, std::uint64_t size) const {
    if (capacity == 0 || size <= inode.data.size()) return true;
    return used() + (size - inode.data.size()) <= capacity;
  }
  [[nodiscard]] std::uint64_t used() const {
    std::uint64_t bytes = 0;
    for (const auto& [name, inode] : names) bytes += inode->data.size();
    return bytes;
  }
  std::shared_ptr<Inode> find(const std::string& path) const {
    const auto it = names.find(path);
    return it == names.end() ? nullptr : it->second;
  }
  void sync_subdirectories(const std::string& path) {
    for (auto& [name, durable] : directories) durable = durable || is_child(name, path);
  }
  // Drops the directories that a power cut loses, with their files, and writes out the others.
  void reset_mirror(const std::function<bool()>& survives) {
    namespace fs = std::filesystem;
    for (const auto& entry : fs::directory_iterator(mirror_root)) fs::remove_all(entry.path());
    for (const auto& [name, durable] : std::exchange(directories, {})) {  // Parents come first.
      if (!fs::exists(parent_of(name)) || !(durable || survives())) continue;
      fs::create_directory(name);
      directories[name] = true;
    }
    std::erase_if(names,
                  [&](const auto& file) { return !directories.contains(parent_of(file.first)); });
    for (const auto& [name, inode] : names) std::ofstream(name) << inode->data;
  }
};

namespace {

tl::unexpected<Error> io_failure(int code, const char* action, const std::string& path) {
  return os_error(action, path, code);
}

// A simulated file (`inode`), a real file, or both.
class FaultFile final : public EnvFile {
 public:
  FaultFile(std::shared_ptr<FaultEnv::State> state, std::shared_ptr<Inode> inode,
            std::unique_ptr<EnvFile> real, std::string path, bool writable)
      : state_(std::move(state)),
        inode_(std::move(inode)),
        real_(std::move(real)),
        path_(std::move(path)),
        boot_count_(state_->boot_count),
        writable_(writable) {}

  Result<void> write_at(std::uint64_t offset, std::string_view data) override {
    const std::scoped_lock lock(state_->mutex);
    if (!writable_) return io_failure(EBADF, "write", path_);
    if (const int code = check_fault(kWrite); code != 0) {
      if (!state_->frozen && boot_count_ == state_->boot_count && fits(offset + data.size())) {
        const std::size_t prefix = state_->random() % (data.size() + 1);
        (void)put(offset, data.substr(0, prefix));
      }
      return io_failure(code, "write", path_);
    }
    if (!fits(offset + data.size())) return io_failure(ENOSPC, "write", path_);
    return put(offset, data);
  }

  Result<void> read_at(std::uint64_t offset, std::size_t size, std::string& out) override {
    const std::scoped_lock lock(state_->mutex);
    if (const int code = check_fault(kRead); code != 0) return io_failure(code, "read", path_);
    if (real_) return real_->read_at(offset, size, out);
    if (!inode_->can_read(offset, size)) return io_failure(EIO, "read", path_);
    out.clear();
    if (offset < inode_->data.size()) out = inode_->data.substr(offset, size);
    return {};
  }

  Result<void> sync() override {
    const std::scoped_lock lock(state_->mutex);
    if (const int code = check_fault(kSync); code != 0) {
      // Like the kernel, mark the pages clean even though they were not written.
      if (inode_ && !state_->frozen) inode_->dirty.clear();
      return io_failure(code, "fdatasync", path_);
    }
    if (!inode_) return real_->sync();
    inode_->sync();
    return {};
  }

  Result<void> preallocate(std::uint64_t size) override {
    const std::scoped_lock lock(state_->mutex);
    if (const int code = check_fault(kPreallocate); code != 0)
      return io_failure(code, "preallocate", path_);
    if (!fits(size)) return io_failure(ENOSPC, "preallocate", path_);
    if (inode_ && size > inode_->data.size()) inode_->data.resize(size);
    return real_ ? real_->preallocate(size) : Result<void>();
  }

  Result<void> truncate(std::uint64_t size) override {
    const std::scoped_lock lock(state_->mutex);
    if (const int code = check_fault(kTruncate); code != 0)
      return io_failure(code, "truncate", path_);
    if (inode_) {
      inode_->mark_dirty(size, inode_->data.size());
      inode_->data.resize(size);
    }
    return real_ ? real_->truncate(size) : Result<void>();
  }

  Result<std::uint64_t> size() override {
    const std::scoped_lock lock(state_->mutex);
    if (real_) return real_->size();
    return inode_->data.size();
  }

 private:
  int check_fault(Op op) const {
    return boot_count_ != state_->boot_count ? EIO : state_->check_fault(op);
  }
  [[nodiscard]] bool fits(std::uint64_t size) const {
    return !inode_ || state_->fits(*inode_, size);
  }
  Result<void> put(std::uint64_t offset, std::string_view data) {
    if (inode_) {
      if (offset + data.size() > inode_->data.size()) inode_->data.resize(offset + data.size());
      inode_->data.replace(offset, data.size(), data);
      inode_->mark_dirty(offset, offset + data.size());
    }
    return real_ ? real_->write_at(offset, data) : Result<void>();
  }

  std::shared_ptr<FaultEnv::State> state_;
  std::shared_ptr<Inode> inode_;
  std::unique_ptr<EnvFile> real_;
  std::string path_;
  std::uint64_t boot_count_;
  bool writable_;
};

class MemoryMapping final : public EnvMapping {
 public:
  explicit MemoryMapping(std::shared_ptr<Inode> inode) : inode_(std::move(inode)) {}
  std::span<std::byte> bytes() noexcept override {
    return {reinterpret_cast<std::byte*>(inode_->data.data()), inode_->data.size()};
  }

 private:
  std::shared_ptr<Inode> inode_;
};

}  // namespace

FaultEnv::FaultEnv(std::uint64_t seed) : state_(std::make_shared<State>()) {
  state_->random.seed(seed);
}

FaultEnv FaultEnv::wrapping(Env& real) {
  FaultEnv env;
  env.state_->real = &real;
  env.state_->simulated = false;
  return env;
}

FaultEnv FaultEnv::mirroring(Env& real, std::string root, std::uint64_t seed) {
  FaultEnv env(seed);
  env.state_->real = &real;
  env.state_->mirror_root = std::move(root);
  return env;
}

void FaultEnv::fail(unsigned ops, std::uint64_t nth, int code, bool sticky) {
  const std::scoped_lock lock(state_->mutex);
  state_->faults.push_back({ops, nth - 1, sticky ? UINT64_MAX : 1, code});
  state_->triggered = false;
}

void FaultEnv::fail_at(std::uint64_t index, std::uint64_t count) {
  const std::scoped_lock lock(state_->mutex);
  state_->faults.push_back({kAnyModification, index, count, ENOSPC});
  state_->triggered = false;
}

void FaultEnv::clear_faults() {
  const std::scoped_lock lock(state_->mutex);
  state_->faults.clear();
}

bool FaultEnv::fault_triggered() const {
  const std::scoped_lock lock(state_->mutex);
  return state_->triggered;
}

void FaultEnv::set_space(DiskSpace space) {
  const std::scoped_lock lock(state_->mutex);
  state_->space = space;
}

void FaultEnv::set_capacity(std::uint64_t bytes) {
  const std::scoped_lock lock(state_->mutex);
  state_->capacity = bytes;
}

void FaultEnv::freeze() {
  const std::scoped_lock lock(state_->mutex);
  state_->frozen = true;
}

void FaultEnv::thaw() {
  const std::scoped_lock lock(state_->mutex);
  state_->frozen = false;
}

void FaultEnv::power_cut(bool keep_some) {
  const std::scoped_lock lock(state_->mutex);
  State& s = *state_;
  ++s.boot_count;
  const auto flip_coin = [&s, keep_some] { return keep_some && (s.random() & 1) != 0; };
  Names surviving_names = s.durable_names;
  for (const auto& [name, inode] : s.names) {
    const auto it = s.durable_names.find(name);
    if ((it == s.durable_names.end() || it->second != inode) && flip_coin())
      surviving_names[name] = inode;
  }
  for (const auto& [name, inode] : s.durable_names) {
    if (!s.names.contains(name) && flip_coin()) surviving_names.erase(name);
  }
  std::map<Inode*, std::shared_ptr<Inode>> new_inodes;
  for (auto& [name, inode] : surviving_names) {
    auto& copy = new_inodes[inode.get()];
    if (!copy) {
      if (flip_coin()) inode->durable.resize(inode->data.size());
      for (const std::size_t sector : inode->dirty) {
        if (flip_coin()) inode->persist_sector(sector);
      }
      copy = std::make_shared<Inode>();
      copy->data = inode->durable;
      copy->durable = inode->durable;
    }
    inode = copy;
  }
  s.names = surviving_names;
  if (s.real != nullptr) s.reset_mirror(flip_coin);
  s.durable_names = s.names;
}

void FaultEnv::note_directory_sync(const std::string& path) {
  const std::scoped_lock lock(state_->mutex);
  state_->sync_subdirectories(path);
}

void FaultEnv::damage(const std::string& path, std::uint64_t offset, unsigned char bits) {
  const std::scoped_lock lock(state_->mutex);
  const auto inode = state_->find(path);
  if (!inode || offset >= inode->data.size()) return;
  inode->data[offset] = static_cast<char>(static_cast<unsigned char>(inode->data[offset]) ^ bits);
  inode->mark_dirty(offset, offset + 1);
  inode->sync();
  if (state_->real != nullptr) std::ofstream(path) << inode->data;
}

void FaultEnv::make_unreadable(const std::string& path, std::uint64_t offset) {
  const std::scoped_lock lock(state_->mutex);
  if (const auto inode = state_->find(path)) inode->bad.insert(offset / kSector);
}

void FaultEnv::put_file(const std::string& path, std::string contents) {
  const std::scoped_lock lock(state_->mutex);
  auto inode = std::make_shared<Inode>();
  inode->data = contents;
  inode->durable = std::move(contents);
  state_->names[path] = inode;
  state_->durable_names[path] = inode;
  if (state_->real != nullptr) std::ofstream(path) << inode->data;
}

std::string FaultEnv::contents(const std::string& path) const {
  const std::scoped_lock lock(state_->mutex);
  const auto inode = state_->find(path);
  return inode ? inode->data : std::string();
}

std::vector<std::string> FaultEnv::names() const {
  const std::scoped_lock lock(state_->mutex);
  std::vector<std::string> out;
  for (const auto& [name, inode] : state_->names) out.push_back(name);
  return out;
}

Result<std::unique_ptr<EnvFile>> FaultEnv::create_file(const std::string& path) {
  if (before_create) before_create(path);
  const std::scoped_lock lock(state_->mutex);
  if (const int code = state_->check_fault(kCreate); code != 0)
    return io_failure(code, "create", path);
  if (state_->find(path)) return io_failure(EEXIST, "create", path);
  Result<std::unique_ptr<EnvFile>> real;
  if (state_->real != nullptr) real = state_->real->create_file(path);
  if (!real) return real;
  if (state_->simulated) state_->names[path] = std::make_shared<Inode>();
  return std::make_unique<FaultFile>(state_, state_->find(path), *std::move(real), path, true);
}

Result<std::unique_ptr<EnvFile>> FaultEnv::open_file(const std::string& path, bool writable) {
  const std::scoped_lock lock(state_->mutex);
  if (const int code = state_->check_fault(kRead); code != 0) return io_failure(code, "open", path);
  auto inode = state_->find(path);
  if (!inode && state_->simulated) return io_failure(ENOENT, "open", path);
  Result<std::unique_ptr<EnvFile>> real;
  if (state_->real != nullptr) real = state_->real->open_file(path, writable);
  if (!real) return real;
  return std::make_unique<FaultFile>(state_, std::move(inode), *std::move(real), path, writable);
}

Result<std::unique_ptr<EnvMapping>> FaultEnv::create_mapping(const std::string& path,
                                                             std::size_t size) {
  const std::scoped_lock lock(state_->mutex);
  for (const Op op : {kCreate, kPreallocate, kMap}) {
    if (const int code = state_->check_fault(op); code != 0) return io_failure(code, "map", path);
  }
  if (!state_->simulated) return state_->real->create_mapping(path, size);
  if (state_->real != nullptr) return io_failure(ENOTSUP, "map", path);
  if (state_->find(path)) return io_failure(EEXIST, "create", path);
  auto inode = std::make_shared<Inode>();
  if (!state_->fits(*inode, size)) return io_failure(ENOSPC, "preallocate", path);
  inode->data.resize(size);
  inode->mapped = true;
  state_->names[path] = inode;
  return std::make_unique<MemoryMapping>(std::move(inode));
}

Result<std::string> FaultEnv::read_file(const std::string& path) {
  const std::scoped_lock lock(state_->mutex);
  if (const int code = state_->check_fault(kRead); code != 0) return io_failure(code, "read", path);
  if (state_->real != nullptr) return state_->real->read_file(path);
  const auto inode = state_->find(path);
  if (!inode) return io_failure(ENOENT, "open", path);
  if (!inode->can_read(0, inode->data.size())) return io_failure(EIO, "read", path);
  return inode->data;
}

Result<void> FaultEnv::rename_file(const std::string& from, const std::string& to) {
  std::unique_lock lock(state_->mutex);
  if (const int code = state_->check_fault(kRename); code != 0)
    return io_failure(code, "rename", from);
  if (state_->simulated) {
    const auto inode = state_->find(from);
    if (!inode) return io_failure(ENOENT, "rename", from);
    state_->names.erase(from);
    state_->names[to] = inode;
  }
  if (state_->real != nullptr) {
    if (auto renamed = state_->real->rename_file(from, to); !renamed) return renamed;
  }
  lock.unlock();
  if (after_rename) after_rename(to);
  return {};
}

Result<void> FaultEnv::remove_file(const std::string& path) {
  const std::scoped_lock lock(state_->mutex);
  if (const int code = state_->check_fault(kRemove); code != 0)
    return io_failure(code, "remove", path);
  if (state_->simulated && state_->names.erase(path) == 0) {
    return io_failure(ENOENT, "remove", path);
  }
  if (state_->real != nullptr) return state_->real->remove_file(path);
  return {};
}

Result<std::vector<std::string>> FaultEnv::list_directory(const std::string& path) {
  const std::scoped_lock lock(state_->mutex);
  if (const int code = state_->check_fault(kRead); code != 0) return io_failure(code, "list", path);
  if (state_->real != nullptr) return state_->real->list_directory(path);
  std::vector<std::string> out;
  for (const auto& [name, inode] : state_->names) {
    if (is_child(name, path)) out.push_back(name.substr(path.size() + 1));
  }
  std::shuffle(out.begin(), out.end(), state_->random);
  return out;
}

Result<void> FaultEnv::make_directories(const std::string& path) {
  if (state_->real == nullptr) return {};
  std::unique_lock lock(state_->mutex);
  if (const int code = state_->check_fault(kMakeDirectory); code != 0) {
    return io_failure(code, "create", path);
  }
  if (state_->simulated) {
    for (std::string name = path; !state_->real->exists(name); name = parent_of(name)) {
      state_->directories[name] = false;
    }
  }
  lock.unlock();  // For note_directory_sync().
  return state_->real->make_directories(path);
}

Result<void> FaultEnv::sync_directory(const std::string& path) {
  const std::scoped_lock lock(state_->mutex);
  if (const int code = state_->check_fault(kSyncDirectory); code != 0) {
    return io_failure(code, "fsync", path);
  }
  if (!state_->simulated) return state_->real->sync_directory(path);
  state_->sync_subdirectories(path);
  std::erase_if(state_->durable_names,
                [&](const auto& entry) { return is_child(entry.first, path); });
  for (const auto& [name, inode] : state_->names) {
    if (is_child(name, path)) state_->durable_names[name] = inode;
  }
  return {};
}

bool FaultEnv::exists(const std::string& path) {
  if (state_->real != nullptr) return state_->real->exists(path);
  const std::scoped_lock lock(state_->mutex);
  return state_->find(path) != nullptr;
}

bool FaultEnv::is_memory_file_system(const std::string& path) {
  return !state_->simulated && state_->real->is_memory_file_system(path);
}

DiskSpace FaultEnv::space(const std::string&) {
  const std::scoped_lock lock(state_->mutex);
  if (state_->capacity == 0) return state_->space;
  return {.free = state_->capacity - std::min(state_->capacity, state_->used()),
          .total = state_->capacity};
}

std::uint64_t FaultEnv::random_bits() {
  if (state_->real != nullptr) return state_->real->random_bits();
  const std::scoped_lock lock(state_->mutex);
  return 0x9E3779B97F4A7C15U * ++state_->nonces;
}

}  // namespace vxs::store::test
