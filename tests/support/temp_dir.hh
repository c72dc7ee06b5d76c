// A private temporary directory for a test.
#pragma once

#include <string>

namespace vxs::support {

class TempDir {
 public:
  // Creates <parent>/vxs-XXXXXX with mode 0700, or throws std::runtime_error. The name is short
  // because Unix socket paths are limited to 107 bytes.
  explicit TempDir(const std::string& parent = "/tmp");
  // Removes the directory recursively.
  ~TempDir();
  TempDir(const TempDir&) = delete;
  TempDir& operator=(const TempDir&) = delete;

  [[nodiscard]] const std::string& path() const { return path_; }

 private:
  std::string path_;
};

// Recursively removes a directory in which a daemon may be creating files concurrently. Throws
// std::filesystem::filesystem_error on failure.
void remove_busy_directory(const std::string& directory);

}  // namespace vxs::support
