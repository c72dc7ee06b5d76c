// The POSIX implementation of Env.
#include <dirent.h>
#include <fcntl.h>
#include <linux/magic.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/statfs.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include <cerrno>
#include <utility>

#include "store/base/env.hh"
#include "store/base/random.hh"
#include "store/base/result.hh"

namespace vxs {
namespace {

tl::unexpected<Error> io_failure(int code, std::string_view action, std::string_view path) {
  return os_error(action, path, code);
}

int open_retrying(const std::string& path, int flags) {
  int fd = -1;
  do {
    fd = ::open(path.c_str(), flags | O_CLOEXEC, 0600);
  } while (fd < 0 && errno == EINTR);
  return fd;
}

int fallocate_retrying(int fd, std::uint64_t size) {
  int code = 0;
  do {
    code = ::posix_fallocate(fd, 0, static_cast<off_t>(size));
  } while (code == EINTR);
  return code;
}

Result<void> read_some(int fd, const std::string& path, std::uint64_t offset, std::size_t size,
                       std::string& out) {
  out.resize(size);
  std::size_t done = 0;
  while (done < size) {
    const ssize_t n =
        ::pread(fd, out.data() + done, size - done, static_cast<off_t>(offset + done));
    if (n < 0 && errno == EINTR) continue;
    if (n < 0) return io_failure(errno, "read", path);
    if (n == 0) break;
    done += static_cast<std::size_t>(n);
  }
  out.resize(done);
  return {};
}

class PosixFile final : public EnvFile {
 public:
  PosixFile(Descriptor fd, std::string path) : fd_(std::move(fd)), path_(std::move(path)) {}

  Result<void> write_at(std::uint64_t offset, std::string_view data) override {
    while (!data.empty()) {
      const ssize_t n = ::pwrite(fd_.get(), data.data(), data.size(), static_cast<off_t>(offset));
      if (n < 0 && errno == EINTR) continue;
      if (n < 0) return io_failure(errno, "write", path_);
      if (n == 0) return io_failure(EIO, "write", path_);
      data.remove_prefix(static_cast<std::size_t>(n));
      offset += static_cast<std::uint64_t>(n);
    }
    return {};
  }

  Result<void> read_at(std::uint64_t offset, std::size_t size, std::string& out) override {
    return read_some(fd_.get(), path_, offset, size, out);
  }

  Result<void> sync() override {
    int rc = 0;
    do {
      rc = ::fdatasync(fd_.get());
    } while (rc < 0 && errno == EINTR);
    if (rc < 0) return io_failure(errno, "fdatasync", path_);
    return {};
  }

  Result<void> preallocate(std::uint64_t size) override {
    if (const int code = fallocate_retrying(fd_.get(), size); code != 0) {
      return io_failure(code, "preallocate", path_);
    }
    return {};
  }

  Result<void> truncate(std::uint64_t size) override {
    int rc = 0;
    do {
      rc = ::ftruncate(fd_.get(), static_cast<off_t>(size));
    } while (rc < 0 && errno == EINTR);
    if (rc < 0) return io_failure(errno, "truncate", path_);
    return {};
  }

  Result<std::uint64_t> size() override {
    struct stat info {};
    if (::fstat(fd_.get(), &info) < 0) return io_failure(errno, "stat", path_);
    return static_cast<std::uint64_t>(info.st_size);
  }

 private:
  Descriptor fd_;
  std::string path_;
};

class PosixMapping final : public EnvMapping {
 public:
  PosixMapping(void* base, std::size_t size) noexcept : base_(base), size_(size) {}
  PosixMapping(const PosixMapping&) = delete;
  PosixMapping& operator=(const PosixMapping&) = delete;
  ~PosixMapping() override { ::munmap(base_, size_); }
  std::span<std::byte> bytes() noexcept override { return {static_cast<std::byte*>(base_), size_}; }
  void release_page_tables() noexcept override { (void)::madvise(base_, size_, MADV_DONTNEED); }

 private:
  void* base_;
  std::size_t size_;
};

class PosixEnv final : public Env {
 public:
  Result<std::unique_ptr<EnvFile>> create_file(const std::string& path) override {
    Descriptor fd(open_retrying(path, O_RDWR | O_CREAT | O_EXCL));
    if (!fd) return io_failure(errno, "create", path);
    return std::make_unique<PosixFile>(std::move(fd), path);
  }

  Result<std::unique_ptr<EnvFile>> open_file(const std::string& path, bool writable) override {
    Descriptor fd(open_retrying(path, writable ? O_RDWR : O_RDONLY));
    if (!fd) return io_failure(errno, "open", path);
    return std::make_unique<PosixFile>(std::move(fd), path);
  }

  Result<std::unique_ptr<EnvMapping>> create_mapping(const std::string& path,
                                                     std::size_t size) override {
    const Descriptor fd(open_retrying(path, O_RDWR | O_CREAT | O_EXCL));
    if (!fd) return io_failure(errno, "create", path);
    if (const int code = fallocate_retrying(fd.get(), size); code != 0) {
      ::unlink(path.c_str());
      return io_failure(code, "preallocate", path);
    }
    // Prefault the pages, so that later appends do not incur page faults.
    void* base =
        ::mmap(nullptr, size, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_POPULATE, fd.get(), 0);
    if (base == MAP_FAILED) {
      const int code = errno;
      ::unlink(path.c_str());
      return io_failure(code, "map", path);
    }
    return std::make_unique<PosixMapping>(base, size);
  }

  Result<std::string> read_file(const std::string& path) override {
    const Descriptor fd(open_retrying(path, O_RDONLY | O_NONBLOCK));  // A FIFO reads as empty.
    if (!fd) return io_failure(errno, "open", path);
    struct stat info {};
    if (::fstat(fd.get(), &info) < 0) return io_failure(errno, "stat", path);
    std::string out;
    VXS_TRY(read_some(fd.get(), path, 0, static_cast<std::size_t>(info.st_size), out));
    return out;
  }

  Result<void> rename_file(const std::string& from, const std::string& to) override {
    if (::rename(from.c_str(), to.c_str()) < 0) return io_failure(errno, "rename", from);
    return {};
  }

  Result<void> remove_file(const std::string& path) override {
    if (::unlink(path.c_str()) < 0) return io_failure(errno, "remove", path);
    return {};
  }

  Result<std::vector<std::string>> list_directory(const std::string& path) override {
    const std::unique_ptr<DIR, int (*)(DIR*)> dir(::opendir(path.c_str()), &::closedir);
    if (!dir) return io_failure(errno, "list", path);
    std::vector<std::string> names;
    for (;;) {
      errno = 0;
      const dirent* entry = ::readdir(dir.get());
      if (entry == nullptr) break;
      const std::string_view name = entry->d_name;
      if (name != "." && name != "..") names.emplace_back(name);
    }
    if (errno != 0) return io_failure(errno, "list", path);
    return names;
  }

  Result<void> make_directories(const std::string& path) override {
    // mkdir() blocks on a frozen file system, even if the directory exists.
    if (struct stat info{}; ::stat(path.c_str(), &info) == 0 && S_ISDIR(info.st_mode)) return {};
    for (std::size_t end = path.find('/', 1);; end = path.find('/', end + 1)) {
      const std::string prefix = path.substr(0, end);
      if (::mkdir(prefix.c_str(), 0700) == 0) {
        VXS_TRY(sync_directory(prefix + "/.."));
      } else if (errno != EEXIST) {
        const int code = errno;
        // EROFS or EACCES from mkdir() is harmless if the directory already exists.
        struct stat info {};
        if (::stat(prefix.c_str(), &info) < 0 || !S_ISDIR(info.st_mode)) {
          return io_failure(code, "create directory", prefix);
        }
      }
      if (end == std::string::npos) return {};
    }
  }

  Result<void> sync_directory(const std::string& path) override {
    const Descriptor fd(open_retrying(path, O_RDONLY | O_DIRECTORY));
    if (!fd) return io_failure(errno, "open", path);
    if (::fsync(fd.get()) < 0) return io_failure(errno, "fsync", path);
    return {};
  }

  bool exists(const std::string& path) override {
    struct stat info {};
    return ::lstat(path.c_str(), &info) == 0;
  }

  bool is_memory_file_system(const std::string& path) override {
    struct statfs info {};
    if (::statfs(path.c_str(), &info) < 0) return false;
    switch (static_cast<std::uint32_t>(info.f_type)) {
      case TMPFS_MAGIC:
      case RAMFS_MAGIC:
      case HUGETLBFS_MAGIC:
        return true;
      default:
        return false;
    }
  }

  DiskSpace space(const std::string& path) override {
    struct statvfs info {};
    if (::statvfs(path.c_str(), &info) < 0 || info.f_blocks == 0) return {};
    return {.free = std::uint64_t{info.f_bavail} * info.f_frsize,
            .total = std::uint64_t{info.f_blocks} * info.f_frsize};
  }

  std::uint64_t random_bits() override { return vxs::random_bits(); }
};

}  // namespace

std::unique_ptr<EnvFile> make_posix_file(Descriptor fd, std::string name) {
  return std::make_unique<PosixFile>(std::move(fd), std::move(name));
}

std::unique_ptr<Env> make_posix_env() { return std::make_unique<PosixEnv>(); }

}  // namespace vxs
