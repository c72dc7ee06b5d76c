#include "tests/support/store/fault_env.hh"

#include <algorithm>
#include <cerrno>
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
  std::uint64_t countdown = 0;
  int code = 0;
  bool sticky = false;
};

static std::string parent_of(const std::string& path) { return path.substr(0, path.rfind('/')); }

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
  std::uint64_t operations = 0;

  // Returns the errno that the operation must fail with, or 0 if it may proceed.
  int check_fault(Op op) {
    if (frozen) return EIO;
    if (op != kRead) ++operations;
    for (Fault& fault : faults) {
      if ((fault.ops & op) == 0 || fault.countdown == 0) continue;
      if (fault.countdown > 1) {
        --fault.countdown;
        continue;
      }
      if (!fault.sticky) fault.countdown = 0;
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
};

namespace {

tl::unexpected<Error> io_failure(int code, const char* action, const std::string& path) {
  return os_error(action, path, code);
}

class MemoryFile final : public EnvFile {
 public:
  MemoryFile(std::shared_ptr<FaultEnv::State> state, std::shared_ptr<Inode> inode, std::string path,
             bool writable)
      : state_(std::move(state)),
        inode_(std::move(inode)),
        path_(std::move(path)),
        boot_count_(state_->boot_count),
        writable_(writable) {}

  Result<void> write_at(std::uint64_t offset, std::string_view data) override {
    const std::scoped_lock lock(state_->mutex);
    if (!writable_) return io_failure(EBADF, "write", path_);
    if (const int code = check_fault(kWrite); code != 0) {
      if (!state_->frozen && boot_count_ == state_->boot_count &&
          state_->fits(*inode_, offset + data.size())) {
        const std::size_t prefix = state_->random() % (data.size() + 1);
        put(offset, data.substr(0, prefix));
      }
      return io_failure(code, "write", path_);
    }
    if (!state_->fits(*inode_, offset + data.size())) return io_failure(ENOSPC, "write", path_);
    put(offset, data);
    return {};
  }

  Result<void> read_at(std::uint64_t offset, std::size_t size, std::string& out) override {
    const std::scoped_lock lock(state_->mutex);
    if (const int code = check_fault(kRead); code != 0) return io_failure(code, "read", path_);
    if (!inode_->can_read(offset, size)) return io_failure(EIO, "read", path_);
    out.clear();
    if (offset < inode_->data.size()) out = inode_->data.substr(offset, size);
    return {};
  }

  Result<void> sync() override {
    const std::scoped_lock lock(state_->mutex);
    if (const int code = check_fault(kSync); code != 0) {
      // Like the kernel, mark the pages clean even though they were not written.
      if (!state_->frozen) inode_->dirty.clear();
      return io_failure(code, "fdatasync", path_);
    }
    inode_->sync();
    return {};
  }

  Result<void> preallocate(std::uint64_t size) override {
    const std::scoped_lock lock(state_->mutex);
    if (const int code = check_fault(kPreallocate); code != 0)
      return io_failure(code, "preallocate", path_);
    if (!state_->fits(*inode_, size)) return io_failure(ENOSPC, "preallocate", path_);
    if (size > inode_->data.size()) inode_->data.resize(size);
    return {};
  }

  Result<void> truncate(std::uint64_t size) override {
    const std::scoped_lock lock(state_->mutex);
    if (const int code = check_fault(kTruncate); code != 0)
      return io_failure(code, "truncate", path_);
    inode_->mark_dirty(size, inode_->data.size());
    inode_->data.resize(size);
    return {};
  }

  Result<std::uint64_t> size() override {
    const std::scoped_lock lock(state_->mutex);
    return inode_->data.size();
  }

 private:
  int check_fault(Op op) const {
    return boot_count_ != state_->boot_count ? EIO : state_->check_fault(op);
  }
  void put(std::uint64_t offset, std::string_view data) {
    if (offset + data.size() > inode_->data.size()) inode_->data.resize(offset + data.size());
    inode_->data.replace(offset, data.size(), data);
    inode_->mark_dirty(offset, offset + data.size());
  }

  std::shared_ptr<FaultEnv::State> state_;
  std::shared_ptr<Inode> inode_;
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
FaultEnv::~FaultEnv() = default;

void FaultEnv::fail(unsigned ops, std::uint64_t nth, int code, bool sticky) {
  const std::scoped_lock lock(state_->mutex);
  state_->faults.push_back({ops, nth, code, sticky});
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

std::uint64_t FaultEnv::operations() const {
  const std::scoped_lock lock(state_->mutex);
  return state_->operations;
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
  s.durable_names = surviving_names;
}

void FaultEnv::damage(const std::string& path, std::uint64_t offset, unsigned char bits) {
  const std::scoped_lock lock(state_->mutex);
  const auto inode = state_->find(path);
  if (!inode || offset >= inode->data.size()) return;
  inode->data[offset] = static_cast<char>(static_cast<unsigned char>(inode->data[offset]) ^ bits);
  inode->mark_dirty(offset, offset + 1);
  inode->sync();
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
  const std::scoped_lock lock(state_->mutex);
  if (const int code = state_->check_fault(kCreate); code != 0)
    return io_failure(code, "create", path);
  if (state_->find(path)) return io_failure(EEXIST, "create", path);
  auto inode = std::make_shared<Inode>();
  state_->names[path] = inode;
  return std::make_unique<MemoryFile>(state_, std::move(inode), path, true);
}

Result<std::unique_ptr<EnvFile>> FaultEnv::open_file(const std::string& path, bool writable) {
  const std::scoped_lock lock(state_->mutex);
  if (const int code = state_->check_fault(kRead); code != 0) return io_failure(code, "open", path);
  auto inode = state_->find(path);
  if (!inode) return io_failure(ENOENT, "open", path);
  return std::make_unique<MemoryFile>(state_, std::move(inode), path, writable);
}

Result<std::unique_ptr<EnvMapping>> FaultEnv::create_mapping(const std::string& path,
                                                             std::size_t size) {
  const std::scoped_lock lock(state_->mutex);
  for (const Op op : {kCreate, kPreallocate, kMap}) {
    if (const int code = state_->check_fault(op); code != 0) return io_failure(code, "map", path);
  }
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
  const auto inode = state_->find(path);
  if (!inode) return io_failure(ENOENT, "open", path);
  if (!inode->can_read(0, inode->data.size())) return io_failure(EIO, "read", path);
  return inode->data;
}

Result<void> FaultEnv::rename_file(const std::string& from, const std::string& to) {
  const std::scoped_lock lock(state_->mutex);
  if (const int code = state_->check_fault(kRename); code != 0)
    return io_failure(code, "rename", from);
  const auto inode = state_->find(from);
  if (!inode) return io_failure(ENOENT, "rename", from);
  state_->names.erase(from);
  state_->names[to] = inode;
  return {};
}

Result<void> FaultEnv::remove_file(const std::string& path) {
  const std::scoped_lock lock(state_->mutex);
  if (const int code = state_->check_fault(kRemove); code != 0)
    return io_failure(code, "remove", path);
  if (state_->names.erase(path) == 0) return io_failure(ENOENT, "remove", path);
  return {};
}

Result<std::vector<std::string>> FaultEnv::list_directory(const std::string& path) {
  const std::scoped_lock lock(state_->mutex);
  if (const int code = state_->check_fault(kRead); code != 0) return io_failure(code, "list", path);
  std::vector<std::string> out;
  for (const auto& [name, inode] : state_->names) {
    if (parent_of(name) == path) out.push_back(name.substr(path.size() + 1));
  }
  std::shuffle(out.begin(), out.end(), state_->random);
  return out;
}

Result<void> FaultEnv::make_directories(const std::string&) { return {}; }

Result<void> FaultEnv::sync_directory(const std::string& path) {
  const std::scoped_lock lock(state_->mutex);
  if (const int code = state_->check_fault(kSyncDirectory); code != 0) {
    return io_failure(code, "fsync", path);
  }
  std::erase_if(state_->durable_names,
                [&](const auto& entry) { return parent_of(entry.first) == path; });
  for (const auto& [name, inode] : state_->names) {
    if (parent_of(name) == path) state_->durable_names[name] = inode;
  }
  return {};
}

bool FaultEnv::exists(const std::string& path) {
  const std::scoped_lock lock(state_->mutex);
  return state_->find(path) != nullptr;
}

bool FaultEnv::is_memory_file_system(const std::string&) { return false; }

DiskSpace FaultEnv::space(const std::string&) {
  const std::scoped_lock lock(state_->mutex);
  if (state_->capacity == 0) return {};
  return {.free = state_->capacity - std::min(state_->capacity, state_->used()),
          .total = state_->capacity};
}

std::uint64_t FaultEnv::random_bits() {
  const std::scoped_lock lock(state_->mutex);
  return 0x9E3779B97F4A7C15U * ++state_->nonces;
}

}  // namespace vxs::store::test
