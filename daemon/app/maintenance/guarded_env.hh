// An Env wrapper that stops background threads and the shutdown code from writing to a directory
// that another daemon may have taken over.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "daemon/host/process/locked_directory.hh"
#include "store/base/env_wrapper.hh"
#include "store/base/result.hh"

namespace vxs::daemon {

/// Forwards all calls to another Env. In a directory that this daemon no longer owns, calls that
/// create, rename or remove an entry, or that open a file for writing, fail with ESTALE.
class GuardedEnv final : public EnvWrapper {
 public:
  /// `env` and the directories must outlive this object. A path belongs to the first directory that
  /// contains it.
  GuardedEnv(Env& env, std::vector<const process::LockedDirectory*> directories)
      : EnvWrapper(env), directories_(std::move(directories)) {}

  Result<std::unique_ptr<EnvFile>> create_file(const std::string& path) override;
  Result<std::unique_ptr<EnvFile>> open_file(const std::string& path, bool writable) override;
  Result<std::unique_ptr<EnvMapping>> create_mapping(const std::string& path,
                                                     std::size_t size) override;
  Result<void> rename_file(const std::string& from, const std::string& to) override;
  Result<void> remove_file(const std::string& path) override;
  Result<void> make_directories(const std::string& path) override;

 private:
  [[nodiscard]] Result<void> check_ownership(const std::string& path) const;

  std::vector<const process::LockedDirectory*> directories_;
};

}  // namespace vxs::daemon
