#include "daemon/process/host_info.hh"

#include <unistd.h>

#include <string_view>

#include "store/base/read_text.hh"
#include "store/base/text.hh"

namespace vxs::daemon {

const std::string& boot_id() {
  static const std::string id = [] {
    const std::string text = read_text("/proc/sys/kernel/random/boot_id").value_or("");
    const std::string_view line = trim(text);
    return std::string(line.empty() ? "unknown" : line);
  }();
  return id;
}

std::string host_name() {
  char name[256] = {};
  if (::gethostname(name, sizeof name - 1) != 0 || name[0] == '\0') return "localhost";
  return name;
}

int process_id() { return ::getpid(); }

}  // namespace vxs::daemon
