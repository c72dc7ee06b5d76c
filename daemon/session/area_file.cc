#include "daemon/session/area_file.hh"

#include <fcntl.h>
#include <fmt/format.h>
#include <linux/falloc.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>
#include <utility>

#include "store/base/byte_size.hh"

#ifndef MFD_NOEXEC_SEAL
#define MFD_NOEXEC_SEAL 0x0008U  // Linux 6.3 and later warn if no exec flag is given.
#endif

namespace vxs::daemon {
namespace {

constexpr int kSeals = F_SEAL_SHRINK | F_SEAL_GROW;

tl::unexpected<Error> errno_error(const char* operation, std::uint64_t size) {
  const int code = errno;
  return os_error(
      fmt::format("cannot set up the session area ({}): {} failed", format_size(size), operation),
      code);
}

}  // namespace

Result<AreaFile> AreaFile::create(std::uint64_t size) {
  constexpr unsigned kFlags = MFD_CLOEXEC | MFD_ALLOW_SEALING;
  Descriptor fd(::memfd_create("vxenstored-wire-area", kFlags | MFD_NOEXEC_SEAL));
  if (!fd && errno == EINVAL) fd.reset(::memfd_create("vxenstored-wire-area", kFlags));
  if (!fd) return errno_error("memfd_create", size);
  if (::ftruncate(fd.get(), static_cast<off_t>(size)) != 0) return errno_error("ftruncate", size);
  if (::fcntl(fd.get(), F_ADD_SEALS, kSeals | F_SEAL_SEAL) != 0)
    return errno_error("F_ADD_SEALS", size);
  return AreaFile(std::move(fd), size);
}

Result<AreaFile> AreaFile::adopt(Descriptor fd) {
  const int seals = ::fcntl(fd.get(), F_GET_SEALS);
  if (seals < 0 || (seals & kSeals) != kSeals) {
    return damaged("invalid session area: not a sealed memfd");
  }
  struct stat status {};
  if (::fstat(fd.get(), &status) != 0) return errno_error("fstat", 0);
  return AreaFile(std::move(fd), static_cast<std::uint64_t>(status.st_size));
}

Result<void> AreaFile::map_front(std::uint64_t length) {
  base_ = remap(nullptr, 0, 0, length);
  if (base_ == nullptr) return errno_error("mmap", length);
  mapped_ = length;
  // Disable huge pages regardless of shmem_enabled, so that a slot uses only the pages it touches.
  (void)::madvise(base_, length, MADV_NOHUGEPAGE);
  return {};
}

AreaFile::AreaFile(AreaFile&& other) noexcept
    : fd_(std::move(other.fd_)),
      size_(other.size_),
      base_(std::exchange(other.base_, nullptr)),
      mapped_(other.mapped_) {}

AreaFile::~AreaFile() {
  if (base_ != nullptr) ::munmap(base_, mapped_);
}

bool AreaFile::reserve(std::uint64_t offset, std::uint64_t length) const noexcept {
  int code = 0;
  do {
    code = ::fallocate(fd_.get(), FALLOC_FL_KEEP_SIZE, static_cast<off_t>(offset),
                       static_cast<off_t>(length));
  } while (code != 0 && errno == EINTR);
  return code == 0;
}

void AreaFile::release_pages(std::uint64_t offset, std::uint64_t length) const noexcept {
  if (length == 0) return;
  while (::fallocate(fd_.get(), FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE,
                     static_cast<off_t>(offset), static_cast<off_t>(length)) != 0 &&
         errno == EINTR) {
  }
}

char* AreaFile::remap(char* address, std::uint64_t offset, std::uint64_t old_length,
                      std::uint64_t new_length) const noexcept {
  if (new_length == 0) {
    if (old_length != 0) ::munmap(address, old_length);
    return nullptr;
  }
  // Without MAP_NORESERVE, qemu-user tries to commit memory for the entire mapping.
  void* const mapping =
      old_length == 0
          ? ::mmap(nullptr, new_length, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_NORESERVE,
                   fd_.get(), static_cast<off_t>(offset))
          : ::mremap(address, old_length, new_length, new_length > old_length ? MREMAP_MAYMOVE : 0);
  return mapping == MAP_FAILED ? nullptr : static_cast<char*>(mapping);
}

}  // namespace vxs::daemon
