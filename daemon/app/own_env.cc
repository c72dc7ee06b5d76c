#include "daemon/app/own_env.hh"

#include <cerrno>

namespace vxs::daemon {

store::IoResult<void> OwnEnv::check(const std::string& path) const {
  for (const process::OwnDirectory* directory : directories_) {
    const std::string& ours = directory->path();
    const bool below =
        path.starts_with(ours) && (path.size() == ours.size() || path[ours.size()] == '/');
    if (below && !directory->is_ours()) {
      return tl::unexpected(
          store::IoError{ESTALE, path + ": directory " + ours + " was removed or replaced"});
    }
  }
  return {};
}

store::IoResult<std::unique_ptr<store::EnvFile>> OwnEnv::create_file(const std::string& path) {
  if (auto ours = check(path); !ours) return tl::unexpected(ours.error());
  return env_->create_file(path);
}

store::IoResult<std::unique_ptr<store::EnvFile>> OwnEnv::open_file(const std::string& path,
                                                                   bool writable) {
  if (writable) {
    if (auto ours = check(path); !ours) return tl::unexpected(ours.error());
  }
  return env_->open_file(path, writable);
}

store::IoResult<std::unique_ptr<store::EnvMapping>> OwnEnv::create_mapping(const std::string& path,
                                                                           std::size_t size) {
  if (auto ours = check(path); !ours) return tl::unexpected(ours.error());
  return env_->create_mapping(path, size);
}

store::IoResult<void> OwnEnv::rename_file(const std::string& from, const std::string& to) {
  if (auto ours = check(to); !ours) return ours;
  return env_->rename_file(from, to);
}

store::IoResult<void> OwnEnv::remove_file(const std::string& path) {
  if (auto ours = check(path); !ours) return ours;
  return env_->remove_file(path);
}

store::IoResult<void> OwnEnv::link_file(const std::string& target, const std::string& path) {
  if (auto ours = check(path); !ours) return ours;
  return env_->link_file(target, path);
}

store::IoResult<void> OwnEnv::make_directories(const std::string& path) {
  if (auto ours = check(path); !ours) return ours;
  return env_->make_directories(path);
}

}  // namespace vxs::daemon
