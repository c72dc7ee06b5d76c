#include "daemon/app/host.hh"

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

bool on_one_file_system(const std::string& path, const std::string& other) {
  struct stat one {};
  struct stat two {};
  return ::stat(path.c_str(), &one) == 0 && ::stat(other.c_str(), &two) == 0 &&
         one.st_dev == two.st_dev;
}

}  // namespace vxs::daemon
