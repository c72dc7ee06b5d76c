#include "store/journal/writer/overflow_env.hh"

#include <fcntl.h>
#include <linux/falloc.h>
#include <sys/mman.h>
#include <sys/stat.h>

#include <algorithm>
#include <bitset>
#include <cerrno>
#include <cstring>
#include <string_view>
#include <utility>

namespace vxs::store {
namespace {

constexpr const char* kAreaName = "the journal's overflow area";
constexpr std::size_t kSlotCount = 1024;
constexpr std::uint64_t kSlotBytes = std::uint64_t{1} << 32U;
/// The journal leaves a sixteenth of its file system to other programs, but at most this much.
constexpr std::uint64_t kMaxHeadroomBytes = 16U << 20U;
constexpr std::size_t kCopyBytes = 256U << 10U;

std::uint64_t slot_offset(std::size_t index) { return (index + 1) * kSlotBytes; }

std::uint64_t headroom(const DiskSpace& space) {
  return std::min(space.total / 16, kMaxHeadroomBytes);
}

bool is_full(const Error& error) { return error.code == ENOSPC || error.code == EDQUOT; }

Result<void> copy_contents(EnvFile& from, EnvFile& to) {
  const std::uint64_t size = VXS_TRY(from.size());
  std::string buffer;
  for (std::uint64_t offset = 0; offset < size; offset += kCopyBytes) {
    VXS_TRY(from.read_at(offset, kCopyBytes, buffer));
    VXS_TRY(to.write_at(offset, buffer));
  }
  return {};
}

class ExtentFile final : public EnvFile {
 public:
  explicit ExtentFile(OverflowEnv::Extent extent)
      : file_(make_posix_file(std::move(extent.file), "journal segment")), start_(extent.offset) {}

  Result<void> read_at(std::uint64_t offset, std::size_t size, std::string& out) override {
    return file_->read_at(start_ + offset, size, out);
  }
  Result<std::uint64_t> size() override {
    const std::uint64_t end = VXS_TRY(file_->size());
    return end - std::min(end, start_);
  }
  Result<void> write_at(std::uint64_t, std::string_view) override { return read_only(); }
  Result<void> sync() override { return read_only(); }
  Result<void> preallocate(std::uint64_t) override { return read_only(); }
  Result<void> truncate(std::uint64_t) override { return read_only(); }

 private:
  static Result<void> read_only() { return os_error("cannot modify a journal segment", EBADF); }

  std::unique_ptr<EnvFile> file_;
  std::uint64_t start_;
};

}  // namespace

/// An entry of the table at the start of the area. It is replaced by a single write within one
/// page, which a signal cannot interrupt.
struct OverflowEnv::TableEntry {
  char name[56];  ///< NUL-terminated; empty if the slot is free
  std::uint64_t size;
};

struct OverflowEnv::Area {
  /// Allocates or, with FALLOC_FL_PUNCH_HOLE, frees a range.
  [[nodiscard]] Result<void> allocate(int mode, std::uint64_t offset, std::uint64_t length) const {
    while (length != 0 &&
           ::fallocate(fd, mode, static_cast<off_t>(offset), static_cast<off_t>(length)) != 0) {
      if (errno != EINTR) return os_error("cannot grow", kAreaName, errno);
    }
    return {};
  }
  /// Frees the pages of a slot from position `from` onwards.
  void clear(std::size_t index, std::uint64_t from = 0) const {
    (void)allocate(FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, slot_offset(index) + from,
                   kSlotBytes - from);
  }

  int fd = -1;  ///< owned by `file`
  std::unique_ptr<EnvFile> file;
  std::mutex mutex;
  std::bitset<kSlotCount> used;  ///< guarded by mutex
};

/// The contents of one file. Like an inode, they exist for as long as the file has a name or is
/// open.
class OverflowEnv::Slot {
 public:
  Slot(std::shared_ptr<Area> area, std::size_t index, const TableEntry& entry)
      : area_(std::move(area)), index_(index), entry_(entry) {}
  Slot(const Slot&) = delete;
  Slot& operator=(const Slot&) = delete;
  ~Slot() {
    if (entry_.name[0] != '\0') return;  // The next daemon needs the file.
    area_->clear(index_);
    const std::scoped_lock lock(area_->mutex);
    area_->used.reset(index_);
  }

  [[nodiscard]] Area& area() const noexcept { return *area_; }
  [[nodiscard]] std::uint64_t offset() const noexcept { return slot_offset(index_); }
  [[nodiscard]] std::uint64_t size() const {
    const std::scoped_lock lock(mutex_);
    return entry_.size;
  }

  /// An empty name removes the file.
  Result<void> set_name(std::string_view name) {
    const std::scoped_lock lock(mutex_);
    TableEntry entry{.name = {}, .size = entry_.size};
    if (name.size() >= sizeof entry.name) return os_error("cannot create", name, ENAMETOOLONG);
    name.copy(entry.name, name.size());
    return store(entry);
  }

  /// Allocates the new pages, so that writing to them cannot fail.
  Result<void> resize(std::uint64_t size) {
    if (size >= kSlotBytes) return os_error("cannot grow", kAreaName, EFBIG);
    const std::scoped_lock lock(mutex_);
    TableEntry entry = entry_;
    const std::uint64_t old_size = std::exchange(entry.size, size);
    if (size > old_size) {
      VXS_TRY(area_->allocate(0, offset() + old_size, size - old_size));
    }
    VXS_TRY(store(entry));
    if (size < old_size) area_->clear(index_, size);
    return {};
  }

 private:
  Result<void> store(const TableEntry& entry) {
    VXS_TRY(area_->file->write_at(index_ * sizeof entry,
                                  {reinterpret_cast<const char*>(&entry), sizeof entry}));
    entry_ = entry;
    return {};
  }

  const std::shared_ptr<Area> area_;
  const std::size_t index_;
  mutable std::mutex mutex_;
  TableEntry entry_;  ///< guarded by mutex_
};

class OverflowEnv::SlotFile final : public EnvFile {
 public:
  explicit SlotFile(std::shared_ptr<Slot> slot) : slot_(std::move(slot)) {}

  Result<void> write_at(std::uint64_t offset, std::string_view data) override {
    VXS_TRY(preallocate(offset + data.size()));
    return slot_->area().file->write_at(slot_->offset() + offset, data);
  }
  Result<void> read_at(std::uint64_t offset, std::size_t size, std::string& out) override {
    const std::uint64_t end = slot_->size();
    const std::uint64_t length = std::min<std::uint64_t>(size, end - std::min(end, offset));
    return slot_->area().file->read_at(slot_->offset() + offset, length, out);
  }
  Result<void> sync() override { return {}; }
  Result<void> preallocate(std::uint64_t size) override {
    return size > slot_->size() ? slot_->resize(size) : Result<void>();
  }
  Result<void> truncate(std::uint64_t size) override { return slot_->resize(size); }
  Result<std::uint64_t> size() override { return slot_->size(); }

 private:
  std::shared_ptr<Slot> slot_;
};

class OverflowEnv::SlotMapping final : public EnvMapping {
 public:
  static Result<std::unique_ptr<EnvMapping>> create(std::shared_ptr<Slot> slot, std::size_t size) {
    VXS_TRY(slot->resize(size));
    void* const base = ::mmap(nullptr, size, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_POPULATE,
                              slot->area().fd, static_cast<off_t>(slot->offset()));
    if (base == MAP_FAILED) return os_error("cannot map", kAreaName, errno);
    return std::make_unique<SlotMapping>(std::move(slot),
                                         std::span(static_cast<std::byte*>(base), size));
  }
  SlotMapping(std::shared_ptr<Slot> slot, std::span<std::byte> bytes)
      : slot_(std::move(slot)), bytes_(bytes) {}
  SlotMapping(const SlotMapping&) = delete;
  SlotMapping& operator=(const SlotMapping&) = delete;
  ~SlotMapping() override { ::munmap(bytes_.data(), bytes_.size()); }

  std::span<std::byte> bytes() noexcept override { return bytes_; }
  void release_page_tables() noexcept override {
    (void)::madvise(bytes_.data(), bytes_.size(), MADV_DONTNEED);
  }

 private:
  std::shared_ptr<Slot> slot_;
  std::span<std::byte> bytes_;
};

/// A new file whose size is not known yet. It starts in the directory, and moves to the area when a
/// write does not fit. It must not outlive the OverflowEnv.
class OverflowEnv::GrowingFile final : public EnvFile {
 public:
  GrowingFile(OverflowEnv& env, std::string path, std::unique_ptr<EnvFile> file)
      : env_(env), path_(std::move(path)), file_(std::move(file)) {}

  Result<void> write_at(std::uint64_t offset, std::string_view data) override {
    if (has_moved_) return file_->write_at(offset, data);
    if (env_.has_space(data.size())) {
      auto written = file_->write_at(offset, data);
      if (written || !is_full(written.error())) return written;
    }
    auto copy = std::make_unique<SlotFile>(VXS_TRY(env_.add(path_)));
    VXS_TRY(copy_contents(*file_, *copy));
    file_ = std::move(copy);
    has_moved_ = true;
    VXS_TRY(env_.target().remove_file(path_));
    return file_->write_at(offset, data);
  }
  Result<void> read_at(std::uint64_t offset, std::size_t size, std::string& out) override {
    return file_->read_at(offset, size, out);
  }
  Result<void> sync() override { return file_->sync(); }
  Result<void> preallocate(std::uint64_t size) override { return file_->preallocate(size); }
  Result<void> truncate(std::uint64_t size) override { return file_->truncate(size); }
  Result<std::uint64_t> size() override { return file_->size(); }

 private:
  OverflowEnv& env_;
  std::string path_;
  std::unique_ptr<EnvFile> file_;
  bool has_moved_ = false;
};

OverflowEnv::OverflowEnv(Env& target, std::string journal_directory, std::string marker)
    : EnvWrapper(target), prefix_(std::move(journal_directory) + '/'), marker_(std::move(marker)) {}

OverflowEnv::~OverflowEnv() = default;

Result<void> OverflowEnv::attach(Descriptor memory) {
  if (!memory) {
    memory.reset(::memfd_create("vxenstored-journal-overflow", MFD_CLOEXEC));
    if (!memory) return os_error("cannot create", kAreaName, errno);
    // A process with a read-only descriptor must not be able to reopen it for writing.
    (void)::fchmod(memory.get(), S_IRUSR);
  }
  auto area = std::make_shared<Area>();
  area->fd = memory.get();
  area->file = make_posix_file(std::move(memory), kAreaName);
  std::string table;
  VXS_TRY(area->file->read_at(0, kSlotCount * sizeof(TableEntry), table));
  for (std::size_t index = 0; index < table.size() / sizeof(TableEntry); ++index) {
    TableEntry entry{};
    std::memcpy(&entry, table.data() + index * sizeof entry, sizeof entry);
    entry.name[sizeof entry.name - 1] = '\0';
    area->used.set(index);
    // A slot without a name frees its pages here. The previous daemon may have crashed first.
    auto slot = std::make_shared<Slot>(area, index, entry);
    if (entry.name[0] == '\0') continue;
    // Two slots have one name if the previous daemon crashed while it replaced a checkpoint with an
    // equivalent one.
    if (!files_.try_emplace(prefix_ + entry.name, slot).second) (void)slot->set_name({});
  }
  area_ = std::move(area);
  return {};
}

int OverflowEnv::descriptor() const noexcept { return area_ ? area_->fd : -1; }

bool OverflowEnv::has_lost_files() {
  const auto file = target().open_file(marker_, false);
  return file && (*file)->size().value_or(0) != 0 && files().empty();
}

void OverflowEnv::forget_lost_files() {
  const std::scoped_lock lock(mutex_);
  set_marker(!files_.empty());
}

void OverflowEnv::set_marker(bool is_set) {
  if (const auto file = target().open_file(marker_, true)) (void)(*file)->truncate(is_set ? 1 : 0);
}

std::vector<std::string> OverflowEnv::files() const {
  const std::scoped_lock lock(mutex_);
  std::vector<std::string> paths;
  paths.reserve(files_.size());
  for (const auto& [path, slot] : files_) paths.push_back(path);
  return paths;
}

std::uint64_t OverflowEnv::bytes() const {
  const std::scoped_lock lock(mutex_);
  std::uint64_t total = 0;
  for (const auto& [path, slot] : files_) total += slot->size();
  return total;
}

bool OverflowEnv::can_move_back() {
  const std::uint64_t needed = bytes();
  // The margin prevents the next file from overflowing again.
  return needed != 0 && has_space(2 * needed);
}

Result<void> OverflowEnv::move_back(const std::string& path) {
  auto slot = find(path);
  if (!slot) return {};
  // The file in the area hides the copy until the copy is complete.
  (void)target().remove_file(path);
  const auto copy = VXS_TRY(target().create_file(path));
  SlotFile original(std::move(slot));
  auto copied = copy_contents(original, *copy);
  copied ? void(drop(path)) : void(target().remove_file(path));
  return copied;
}

std::optional<OverflowEnv::Extent> OverflowEnv::share(const std::string& path) const {
  const auto slot = find(path);
  if (!slot) return std::nullopt;
  const std::string link = "/proc/self/fd/" + std::to_string(area_->fd);
  return Extent{Descriptor(::open(link.c_str(), O_RDONLY | O_CLOEXEC)), slot->offset()};
}

bool OverflowEnv::may_overflow(const std::string& path) const {
  return area_ && path.starts_with(prefix_) && path.find('/', prefix_.size()) == std::string::npos;
}

bool OverflowEnv::has_space(std::uint64_t bytes) {
  const DiskSpace available = space(prefix_);
  return available.free >= bytes + headroom(available);
}

std::shared_ptr<OverflowEnv::Slot> OverflowEnv::find(const std::string& path) const {
  const std::scoped_lock lock(mutex_);
  const auto found = files_.find(path);
  return found == files_.end() ? nullptr : found->second;
}

Result<std::shared_ptr<OverflowEnv::Slot>> OverflowEnv::add(const std::string& path) {
  std::size_t index = 0;
  {
    const std::scoped_lock lock(area_->mutex);
    while (index < kSlotCount && area_->used.test(index)) ++index;
    if (index == kSlotCount) return os_error("cannot add a file to", kAreaName, ENOSPC);
    area_->used.set(index);
  }
  auto slot = std::make_shared<Slot>(area_, index, TableEntry{});
  const std::scoped_lock lock(mutex_);
  set_marker(true);
  VXS_TRY(slot->set_name(std::string_view(path).substr(prefix_.size())));
  files_.emplace(path, slot);
  return slot;
}

bool OverflowEnv::drop(const std::string& path) {
  const auto slot = find(path);
  if (!slot) return false;
  (void)slot->set_name({});  // Cannot fail: the entry's page exists.
  const std::scoped_lock lock(mutex_);
  files_.erase(path);
  if (files_.empty()) set_marker(false);
  return true;
}

Result<std::unique_ptr<EnvFile>> OverflowEnv::create_file(const std::string& path) {
  if (!may_overflow(path)) return target().create_file(path);
  if (find(path)) return os_error("create", path, EEXIST);
  auto file = target().create_file(path);
  if (file) return std::make_unique<GrowingFile>(*this, path, *std::move(file));
  if (!is_full(file.error())) return file;
  return std::make_unique<SlotFile>(VXS_TRY(add(path)));  // There are no free inodes.
}

Result<std::unique_ptr<EnvMapping>> OverflowEnv::create_mapping(const std::string& path,
                                                                std::size_t size) {
  if (!may_overflow(path)) return target().create_mapping(path, size);
  if (exists(path)) return os_error("create", path, EEXIST);
  if (has_space(size)) {
    auto mapping = target().create_mapping(path, size);
    if (mapping || !is_full(mapping.error())) return mapping;
  }
  auto mapping = SlotMapping::create(VXS_TRY(add(path)), size);
  if (!mapping) drop(path);
  return mapping;
}

Result<std::unique_ptr<EnvFile>> OverflowEnv::open_file(const std::string& path, bool writable) {
  if (auto slot = find(path)) return std::make_unique<SlotFile>(std::move(slot));
  return target().open_file(path, writable);
}

Result<std::string> OverflowEnv::read_file(const std::string& path) {
  const auto slot = find(path);
  if (!slot) return target().read_file(path);
  std::string contents;
  VXS_TRY(SlotFile(slot).read_at(0, slot->size(), contents));
  return contents;
}

Result<void> OverflowEnv::rename_file(const std::string& from, const std::string& to) {
  const auto slot = find(from);
  if (!slot) {
    VXS_TRY(target().rename_file(from, to));
    drop(to);
    return {};
  }
  if (!may_overflow(to)) return os_error("rename", from, EXDEV);
  VXS_TRY(slot->set_name(std::string_view(to).substr(prefix_.size())));
  (void)target().remove_file(to);
  const std::scoped_lock lock(mutex_);
  files_.erase(from);
  const auto replaced = std::exchange(files_[to], slot);
  return replaced ? replaced->set_name({}) : Result<void>();
}

Result<void> OverflowEnv::remove_file(const std::string& path) {
  // Remove a hidden, incomplete copy first, so that a crash cannot reveal it.
  auto removed = target().remove_file(path);
  return drop(path) ? Result<void>() : std::move(removed);
}

Result<std::vector<std::string>> OverflowEnv::list_directory(const std::string& path) {
  auto names = VXS_TRY(target().list_directory(path));
  if (path + '/' != prefix_) return names;
  for (const std::string& file : files()) {
    std::string name = file.substr(prefix_.size());
    if (std::ranges::find(names, name) == names.end()) names.push_back(std::move(name));
  }
  return names;
}

bool OverflowEnv::exists(const std::string& path) { return find(path) || target().exists(path); }

std::unique_ptr<EnvFile> read_extent(OverflowEnv::Extent extent) {
  return std::make_unique<ExtentFile>(std::move(extent));
}

}  // namespace vxs::store
