#include "tools/vxs/conversion/mapped_input.hh"

#include <fcntl.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>
#include <zlib.h>

#include <array>
#include <cerrno>
#include <cstdint>
#include <cstdlib>
#include <memory>

#include "store/base/byte_size.hh"
#include "store/base/descriptor.hh"
#include "store/base/subprocess.hh"
#include "tools/vxs/output/errors.hh"

namespace vxs::tools {
namespace {

tl::unexpected<Error> too_large(const std::string& name, std::uint64_t max_bytes) {
  return io_error("cannot read " + name + ": it exceeds " + format_size(max_bytes), EFBIG);
}

Result<Descriptor> open_unnamed_file(const std::string& directory) {
  std::string path = directory + "/vxs-XXXXXX";
  Descriptor file(directory.empty() ? ::memfd_create("input", MFD_CLOEXEC)
                                    : ::mkostemp(path.data(), O_CLOEXEC));
  if (!file) return os_error("cannot create a file in", directory, errno);
  if (!directory.empty()) (void)::unlink(path.c_str());
  return file;
}

/// Returns a copy of `source`, decompressed if it is gzipped.
Result<Descriptor> expand_input(Descriptor source, const std::string& name, std::uint64_t max_bytes,
                                const std::string& directory) {
  Descriptor copy = VXS_TRY(open_unnamed_file(directory));
  const auto close = [](gzFile file) { (void)::gzclose(file); };
  const std::unique_ptr<gzFile_s, decltype(close)> file(::gzdopen(source.get(), "r"), close);
  if (!file) return os_error("cannot read", name, ENOMEM);
  (void)source.release();
  std::array<char, 64 << 10> chunk;
  for (std::uint64_t total = 0;;) {
    const int count = ::gzread(file.get(), chunk.data(), chunk.size());
    if (count <= 0) break;
    const std::string_view bytes(chunk.data(), static_cast<std::size_t>(count));
    total += bytes.size();
    if (total > max_bytes) return too_large(name, max_bytes);
    if (const auto written = write_fully(copy.get(), bytes); !written)
      return os_error("cannot write a temporary copy of", name, written.error());
  }
  const int read_errno = errno;
  int code = Z_OK;
  (void)::gzerror(file.get(), &code);
  if (code == Z_ERRNO) return os_error("cannot read", name, read_errno);
  if (code != Z_OK) print_error("warning: " + name + ": the gzip data is truncated or damaged");
  return copy;
}

}  // namespace

Result<MappedInput> MappedInput::open(const std::string& path, std::uint64_t max_bytes,
                                      const std::string& directory) {
  const std::string name = path == "-" ? "standard input" : path;
  Descriptor file(path == "-" ? ::fcntl(STDIN_FILENO, F_DUPFD_CLOEXEC, 0)
                              : ::open(path.c_str(), O_RDONLY | O_CLOEXEC));
  struct stat status {};
  if (!file || ::fstat(file.get(), &status) != 0) return os_error("cannot read", name, errno);
  if (std::cmp_greater(status.st_size, max_bytes)) return too_large(name, max_bytes);
  file = VXS_TRY(expand_input(std::move(file), name, max_bytes, directory));
  if (::fstat(file.get(), &status) != 0) return os_error("cannot read", name, errno);
  const auto size = static_cast<std::size_t>(status.st_size);
  if (size == 0) return MappedInput(std::string_view());
  void* address = ::mmap(nullptr, size, PROT_READ, MAP_PRIVATE, file.get(), 0);
  if (address == MAP_FAILED) return os_error("cannot map", name, errno);
  return MappedInput(std::string_view(static_cast<const char*>(address), size));
}

MappedInput::~MappedInput() {
  if (!text_.empty()) (void)::munmap(const_cast<char*>(text_.data()), text_.size());
}

}  // namespace vxs::tools
