// An Env that simulates power cuts while keeping real files that git and libgit2 can read.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <random>
#include <string>
#include <vector>

#include "tests/support/store/fault_env.hh"

namespace vxs::history_test {

/// Writes go both to real files under `root` and to a FaultEnv, which tracks what is durable. At a
/// power cut, unsynced data, unsynced directory entries and unsynced directories are each lost or
/// kept independently. This is more pessimistic than any real file system.
class PowerCutEnv final : public Env {
 public:
  PowerCutEnv(std::string root, std::uint64_t seed);

  /// Cuts the power at the `nth` modification from now (counting from 1). All later modifications
  /// fail.
  void cut_power_at(std::uint64_t nth);
  [[nodiscard]] bool is_cut() const { return disk_.fault_triggered(); }
  /// Resets the real files to the state of the simulated disk. If `all_lost` is true, all unsynced
  /// changes are discarded; otherwise a random subset survives. REQUIRES: no files are open.
  void restore_power(bool all_lost);

  /// Every commit that `main` has ever pointed to.
  [[nodiscard]] const std::vector<std::string>& heads() const { return heads_; }
  /// Replaces a file, both on the simulated disk and in the real directory.
  void put_file(const std::string& path, const std::string& text);

  Result<std::unique_ptr<EnvFile>> create_file(const std::string& path) override;
  Result<std::unique_ptr<EnvFile>> open_file(const std::string& path, bool writable) override;
  Result<std::unique_ptr<EnvMapping>> create_mapping(const std::string& path,
                                                     std::size_t size) override;
  Result<std::string> read_file(const std::string& path) override;
  Result<void> rename_file(const std::string& from, const std::string& to) override;
  Result<void> remove_file(const std::string& path) override;
  Result<std::vector<std::string>> list_directory(const std::string& path) override;
  Result<void> make_directories(const std::string& path) override;
  Result<void> sync_directory(const std::string& path) override;
  bool exists(const std::string& path) override;
  bool is_memory_file_system(const std::string& path) override;
  DiskSpace space(const std::string& path) override { return real_->space(path); }
  std::uint64_t random_bits() override;

 private:
  [[nodiscard]] bool is_lost(const std::string& directory, bool all_lost);

  std::unique_ptr<Env> real_ = make_posix_env();
  std::string root_;
  std::mt19937_64 random_;
  store::test::FaultEnv disk_;
  // Directories under root_. The value is true if the directory's own entry is durable.
  std::map<std::string, bool> directories_;
  std::vector<std::string> heads_;
};

}  // namespace vxs::history_test
