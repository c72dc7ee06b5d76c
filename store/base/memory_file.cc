#include "store/base/memory_file.hh"

#include <fcntl.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>

namespace vxs {
namespace {

constexpr int kImmutableSeals = F_SEAL_SEAL | F_SEAL_SHRINK | F_SEAL_GROW | F_SEAL_WRITE;

}  // namespace

Result<Descriptor> make_memory_file(const char* name, std::string_view contents) {
  errno = ENOSPC;  // a short write does not set errno
  Descriptor file(::memfd_create(name, MFD_CLOEXEC | MFD_ALLOW_SEALING));
  if (!file || ::write(file.get(), contents.data(), contents.size()) != std::ssize(contents) ||
      ::fcntl(file.get(), F_ADD_SEALS, kImmutableSeals) != 0) {
    return os_error("cannot create the memory file", name, errno);
  }
  return file;
}

std::string read_memory_file(int fd) {
  struct stat status {};
  if (::fstat(fd, &status) != 0) return {};
  std::string contents(static_cast<std::size_t>(status.st_size), '\0');
  if (::pread(fd, contents.data(), contents.size(), 0) != status.st_size) return {};
  return contents;
}

bool is_sealed(int fd) {
  const int seals = ::fcntl(fd, F_GET_SEALS);
  return seals >= 0 && (seals & kImmutableSeals) == kImmutableSeals;
}

}  // namespace vxs
