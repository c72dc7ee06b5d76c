#include "store/base/env.hh"

#include "store/base/result.hh"

namespace vxs {

Result<void> write_file(Env& env, const std::string& path, std::string_view bytes) {
  if (env.exists(path)) (void)env.remove_file(path);
  auto file = VXS_TRY(env.create_file(path));
  auto written = file->write_at(0, bytes);
  if (written) written = file->sync();
  if (!written) (void)env.remove_file(path);
  return written;
}

}  // namespace vxs
