#include "daemon/app/guarded_env.hh"

#include <cerrno>

namespace vxs::daemon {

store::IoResult<void> GuardedEnv::check_ownership(const std::string& path) const {
  for (const process::LockedDirectory* directory : directories_) {
    const std::string& root = directory->path();
    const bool inside =
        path.starts_with(root) && (path.size() == root.size() || path[root.size()] == '/');
    if (inside && !directory->is_owned()) {
      return tl::unexpected(
          store::IoError{ESTALE, path + ": directory " + root + " was removed or replaced"});
    }
  }
  return {};
}

store::IoResult<std::unique_ptr<store::EnvFile>> GuardedEnv::create_file(const std::string& path) {
  if (auto owned = check_ownership(path); !owned) return tl::unexpected(owned.error());
  return env_->create_file(path);
}

store::IoResult<std::unique_ptr<store::EnvFile>> GuardedEnv::open_file(const std::string& path,
                                                                       bool writable) {
  if (writable) {
    if (auto owned = check_ownership(path); !owned) return tl::unexpected(owned.error());
  }
  return env_->open_file(path, writable);
}

store::IoResult<std::unique_ptr<store::EnvMapping>> GuardedEnv::create_mapping(
    const std::string& path, std::size_t size) {
  if (auto owned = check_ownership(path); !owned) return tl::unexpected(owned.error());
  return env_->create_mapping(path, size);
}

store::IoResult<void> GuardedEnv::rename_file(const std::string& from, const std::string& to) {
  if (auto owned = check_ownership(to); !owned) return owned;
  return env_->rename_file(from, to);
}

store::IoResult<void> GuardedEnv::remove_file(const std::string& path) {
  if (auto owned = check_ownership(path); !owned) return owned;
  return env_->remove_file(path);
}

store::IoResult<void> GuardedEnv::link_file(const std::string& target, const std::string& path) {
  if (auto owned = check_ownership(path); !owned) return owned;
  return env_->link_file(target, path);
}

store::IoResult<void> GuardedEnv::make_directories(const std::string& path) {
  if (auto owned = check_ownership(path); !owned) return owned;
  return env_->make_directories(path);
}

}  // namespace vxs::daemon
