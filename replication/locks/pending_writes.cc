#include "replication/locks/pending_writes.hh"

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <chrono>
#include <fstream>
#include <optional>
#include <thread>

#include "store/base/descriptor.hh"
#include "store/base/read_text.hh"

namespace vxs::replication {
namespace {

namespace fs = std::filesystem;

/// Multipath retries a requeued request after 100 ms, so a new request can overtake it.
constexpr std::chrono::milliseconds kRequeueDelay{200};

/// Returns nullopt unless `path` is a block device.
std::optional<fs::path> device_directory(const fs::path& path, const fs::path& sysfs) {
  struct stat status {};
  if (::stat(path.c_str(), &status) != 0 || !S_ISBLK(status.st_mode)) return std::nullopt;
  return sysfs / fmt::format("dev/block/{}:{}", major(status.st_rdev), minor(status.st_rdev));
}

void enable_iostats(const fs::path& directory) {
  // A partition uses the queue of its disk.
  for (const fs::path& file : {directory / "queue/iostats", directory / "../queue/iostats"}) {
    if (read_text(file).value_or("") == "0\n") std::ofstream(file) << "1\n";
  }
}

/// Ignores errors, because storage that fails requests is not queueing them.
void pass_through_queue(const fs::path& node) {
  constexpr std::size_t kBlockBytes = 4096;
  const Descriptor device(::open(node.c_str(), O_RDONLY | O_DIRECT | O_CLOEXEC));
  if (!device) return;
  alignas(kBlockBytes) std::array<char, kBlockBytes> block{};
  [[maybe_unused]] const ssize_t count = ::pread(device.get(), block.data(), block.size(), 0);
  (void)::fsync(device.get());
}

bool counts_no_writes(const fs::path& directory) {
  std::ifstream counters(directory / "inflight");
  unsigned reads = 0, writes = 0;
  if (counters >> reads >> writes) return writes == 0;
  // The kernel fails the requests of a device that it removes.
  std::error_code error;
  return fs::is_directory(directory.parent_path(), error) &&
         fs::status(directory, error).type() == fs::file_type::not_found;
}

bool flush_device(const fs::path& node, const fs::path& directory) {
  enable_iostats(directory);
  pass_through_queue(node);
  if (!counts_no_writes(directory)) return false;
  std::this_thread::sleep_for(kRequeueDelay);
  pass_through_queue(node);
  return counts_no_writes(directory);
}

/// `losetup -d` leaves a loop device bound until blkback has closed it, after the last request.
bool flush_loop_devices(const fs::path& file, const fs::path& sysfs) {
  std::error_code error;
  for (fs::directory_iterator entry(sysfs / "block", error), end; !error && entry != end;
       entry.increment(error)) {
    const fs::path& directory = entry->path();
    if (read_text(directory / "loop/backing_file").value_or("") != file.string() + '\n') continue;
    if (!flush_device("/dev" / directory.filename(), directory)) return false;
  }
  return !error;
}

/// A loop device completes a write in this host's page cache.
bool flush_page_cache(const fs::path& file) {
  const Descriptor image(::open(file.c_str(), O_RDONLY | O_NONBLOCK | O_CLOEXEC));
  // A file system that has become read-only discards its dirty pages.
  if (image) return ::fsync(image.get()) == 0 || errno == EROFS || errno == EINVAL;
  if (errno != ENOENT && errno != ESTALE) return false;
  ::sync();  // the file may only have been renamed, or its file system detached
  return true;
}

}  // namespace

void enable_request_counters(const fs::path& path, const fs::path& sysfs) {
  if (const auto directory = device_directory(path, sysfs)) enable_iostats(*directory);
}

bool flush_pending_writes(const fs::path& path, const fs::path& sysfs) {
  if (const auto directory = device_directory(path, sysfs)) return flush_device(path, *directory);
  std::error_code error;
  const fs::path file = fs::canonical(path, error);
  return flush_loop_devices(error ? path : file, sysfs) && flush_page_cache(path);
}

}  // namespace vxs::replication
