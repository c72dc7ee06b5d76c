// An in-memory Env, which lets fuzz targets and tests read and write files without system calls.
// Memory mappings are not supported. Not thread-safe.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "store/base/env.hh"

namespace vxs::fuzz {

class MemoryEnv final : public Env {
 public:
  /// Creates or replaces the file at `path`.
  void put(const std::string& path, std::string content);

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
  DiskSpace space(const std::string&) override { return {}; }
  std::uint64_t random_bits() override { return ++random_; }

 private:
  using Content = std::shared_ptr<std::string>;
  std::map<std::string, Content> files_;
  std::uint64_t random_ = 0;
};

}  // namespace vxs::fuzz
