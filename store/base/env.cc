#include "store/base/env.hh"

#include <cerrno>
#include <system_error>

namespace vxs::store {

IoError make_io_error(int code, std::string_view action, std::string_view path) {
  IoError error;
  error.code = code;
  error.what.append(action).append(" ").append(path).append(": ");
  error.what += std::generic_category().message(code);
  return error;
}

IoResult<void> Env::link_file(const std::string& /*target*/, const std::string& path) {
  return tl::unexpected(make_io_error(ENOTSUP, "link", path));
}

IoResult<void> write_file(Env& env, const std::string& path, std::string_view bytes) {
  if (env.exists(path)) (void)env.remove_file(path);
  auto file = env.create_file(path);
  if (!file) return tl::unexpected(file.error());
  auto written = (*file)->write_at(0, bytes);
  if (written) written = (*file)->sync();
  if (!written) (void)env.remove_file(path);
  return written;
}

}  // namespace vxs::store
