#include "daemon/app/maintenance/guarded_env.hh"

#include <fmt/format.h>

#include <cerrno>

#include "store/base/result.hh"

namespace vxs::daemon {

Result<void> GuardedEnv::check_ownership(const std::string& path) const {
  for (const process::LockedDirectory* directory : directories_) {
    const std::string& root = directory->path();
    const bool inside =
        path.starts_with(root) && (path.size() == root.size() || path[root.size()] == '/');
    if (!inside) continue;
    if (directory->is_owned()) break;
    return io_error(fmt::format("{}: directory {} was removed or replaced", path, root), ESTALE);
  }
  return {};
}

Result<std::unique_ptr<EnvFile>> GuardedEnv::create_file(const std::string& path) {
  VXS_TRY(check_ownership(path));
  return target().create_file(path);
}

Result<std::unique_ptr<EnvFile>> GuardedEnv::open_file(const std::string& path, bool writable) {
  if (writable) {
    VXS_TRY(check_ownership(path));
  }
  return target().open_file(path, writable);
}

Result<std::unique_ptr<EnvMapping>> GuardedEnv::create_mapping(const std::string& path,
                                                               std::size_t size) {
  VXS_TRY(check_ownership(path));
  return target().create_mapping(path, size);
}

Result<void> GuardedEnv::rename_file(const std::string& from, const std::string& to) {
  VXS_TRY(check_ownership(to));
  return target().rename_file(from, to);
}

Result<void> GuardedEnv::remove_file(const std::string& path) {
  VXS_TRY(check_ownership(path));
  return target().remove_file(path);
}

Result<void> GuardedEnv::make_directories(const std::string& path) {
  VXS_TRY(check_ownership(path));
  return target().make_directories(path);
}

}  // namespace vxs::daemon
