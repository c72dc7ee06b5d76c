// An Env wrapper that stops background threads and the shutdown code from writing to a directory
// that another daemon may have taken over.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "daemon/host/process/locked_directory.hh"
#include "store/base/env.hh"
#include "store/base/result.hh"

namespace vxs::daemon {

/// Forwards all calls to another Env. In a directory that this daemon no longer owns, calls that
/// create, rename or remove an entry, or that open a file for writing, fail with ESTALE.
class GuardedEnv final : public Env {
 public:
  /// The directories must outlive this object.
  GuardedEnv(std::unique_ptr<Env> env, std::vector<const process::LockedDirectory*> directories)
      : env_(std::move(env)), directories_(std::move(directories)) {}

  Result<std::unique_ptr<EnvFile>> create_file(const std::string& path) override;
  Result<std::unique_ptr<EnvFile>> open_file(const std::string& path, bool writable) override;
  Result<std::unique_ptr<EnvMapping>> create_mapping(const std::string& path,
                                                     std::size_t size) override;
  Result<std::unique_ptr<EnvMapping>> create_anonymous(std::size_t size) override {
    return env_->create_anonymous(size);
  }
  Result<std::string> read_file(const std::string& path) override { return env_->read_file(path); }
  Result<void> rename_file(const std::string& from, const std::string& to) override;
  Result<void> remove_file(const std::string& path) override;
  Result<void> link_file(const std::string& target, const std::string& path) override;
  std::string link_target(const std::string& path) override { return env_->link_target(path); }
  Result<std::vector<std::string>> list_directory(const std::string& path) override {
    return env_->list_directory(path);
  }
  Result<void> make_directories(const std::string& path) override;
  Result<void> sync_directory(const std::string& path) override {
    return env_->sync_directory(path);
  }
  bool exists(const std::string& path) override { return env_->exists(path); }
  bool is_memory_file_system(const std::string& path) override {
    return env_->is_memory_file_system(path);
  }
  DiskSpace space(const std::string& path) override { return env_->space(path); }
  std::uint64_t random_bits() override { return env_->random_bits(); }

 private:
  [[nodiscard]] Result<void> check_ownership(const std::string& path) const;

  std::unique_ptr<Env> env_;
  std::vector<const process::LockedDirectory*> directories_;
};

}  // namespace vxs::daemon
