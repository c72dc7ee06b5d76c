#include "store/journal/unreadable.hh"

#include <algorithm>
#include <cerrno>

#include "store/base/result.hh"

namespace vxs::store {
namespace {

constexpr std::uint64_t kReadBytes = 4096;  // The smallest unit that the kernel reads.

}  // namespace

tl::unexpected<Error> unsupported_format(const std::string& path, const std::string& cause) {
  return rejected("cannot read " + path + ": " + cause + ". The file is unchanged",
                  "run the vxenstored version that wrote it, or save the state with that version's "
                  "'vxs export', move the journal directory and history.git aside, and run "
                  "'vxs import'");
}

bool is_unreadable(const Error& error) noexcept {
  return error.code == EIO || error.code == EBADMSG || error.code == EUCLEAN;
}

Result<std::string> read_tolerating_errors(Env& env, const std::string& path,
                                           std::uint64_t max_bytes) {
  auto file = VXS_TRY(env.open_file(path, false));
  const auto size = VXS_TRY(file->size());
  const std::uint64_t length = std::min(size, max_bytes);
  std::string bytes;
  auto read = file->read_at(0, static_cast<std::size_t>(length), bytes);
  if (read) return bytes;
  if (!is_unreadable(read.error())) return tl::unexpected(read.error());
  bytes.assign(static_cast<std::size_t>(length), '\xFF');
  std::string page;
  for (std::uint64_t offset = 0; offset < length; offset += kReadBytes) {
    const auto chunk_size = static_cast<std::size_t>(std::min(kReadBytes, length - offset));
    read = file->read_at(offset, chunk_size, page);
    if (read) {
      bytes.replace(static_cast<std::size_t>(offset), page.size(), page);
    } else if (!is_unreadable(read.error())) {
      return tl::unexpected(read.error());
    }
  }
  return bytes;
}

}  // namespace vxs::store
