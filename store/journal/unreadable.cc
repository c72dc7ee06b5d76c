#include "store/journal/unreadable.hh"

#include <algorithm>
#include <cerrno>

namespace vxs::store {
namespace {

constexpr std::uint64_t kReadAtOnce = 4096;  // The smallest unit that the kernel reads.

}  // namespace

bool is_unreadable(const IoError& error) noexcept {
  return error.code == EIO || error.code == EBADMSG || error.code == EUCLEAN;
}

IoResult<std::string> read_what_is_left(Env& env, const std::string& path, std::uint64_t most) {
  auto file = env.open_file(path, false);
  if (!file) return tl::unexpected(file.error());
  const auto size = (*file)->size();
  if (!size) return tl::unexpected(size.error());
  const std::uint64_t wanted = std::min(*size, most);
  std::string bytes;
  auto read = (*file)->read_at(0, static_cast<std::size_t>(wanted), bytes);
  if (read) return bytes;
  if (!is_unreadable(read.error())) return tl::unexpected(read.error());
  bytes.assign(static_cast<std::size_t>(wanted), '\xFF');
  std::string page;
  for (std::uint64_t at = 0; at < wanted; at += kReadAtOnce) {
    const auto here = static_cast<std::size_t>(std::min(kReadAtOnce, wanted - at));
    read = (*file)->read_at(at, here, page);
    if (read) {
      bytes.replace(static_cast<std::size_t>(at), page.size(), page);
    } else if (!is_unreadable(read.error())) {
      return tl::unexpected(read.error());
    }
  }
  return bytes;
}

}  // namespace vxs::store
