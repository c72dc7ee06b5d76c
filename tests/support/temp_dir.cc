#include "tests/support/temp_dir.hh"

#include <cerrno>
#include <cstdlib>
#include <cstring>
#include <filesystem>
#include <stdexcept>

namespace vxs::support {

TempDir::TempDir(const std::string& parent) : path_(parent + "/vxs-XXXXXX") {
  if (mkdtemp(path_.data()) == nullptr) {
    throw std::runtime_error("mkdtemp " + path_ + ": " + std::strerror(errno));
  }
}

TempDir::~TempDir() {
  std::error_code ignored;
  std::filesystem::remove_all(path_, ignored);
}

void remove_busy_directory(const std::string& directory) {
  std::error_code error;
  do {
    std::filesystem::remove_all(directory, error);
  } while (error == std::errc::directory_not_empty ||
           error == std::errc::no_such_file_or_directory);
  if (error) throw std::filesystem::filesystem_error("cannot remove", directory, error);
}

}  // namespace vxs::support
