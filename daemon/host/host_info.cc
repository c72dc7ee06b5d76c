#include "daemon/host/host_info.hh"

#include <sys/stat.h>
#include <unistd.h>

#include <fstream>

namespace vxs::daemon {

const std::string& boot_id() {
  static const std::string id = [] {
    std::ifstream file("/proc/sys/kernel/random/boot_id");
    std::string line;
    return std::getline(file, line) && !line.empty() ? line : "unknown";
  }();
  return id;
}

std::string host_name() {
  char name[256] = {};
  if (::gethostname(name, sizeof name - 1) != 0 || name[0] == '\0') return "localhost";
  return name;
}

int process_id() { return ::getpid(); }

bool on_same_file_system(const std::string& path, const std::string& other) {
  struct stat path_stat {};
  struct stat other_stat {};
  return ::stat(path.c_str(), &path_stat) == 0 && ::stat(other.c_str(), &other_stat) == 0 &&
         path_stat.st_dev == other_stat.st_dev;
}

}  // namespace vxs::daemon
