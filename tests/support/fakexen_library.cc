#include "tests/support/fakexen_library.hh"

#include <cstdlib>

#include "tests/support/daemon_ready.hh"

namespace vxs::support {
namespace {

std::string effective_env(const Command& command, const std::string& name) {
  const auto it = command.env.find(name);
  if (it != command.env.end()) return it->second;
  const char* inherited = std::getenv(name.c_str());
  return inherited == nullptr ? "" : inherited;
}

}  // namespace

std::string fakexen_library() {
  return required_env("VXS_BUILD_DIR") + "/tests/fakexen/libfakexen.so";
}

void disable_asan_link_order_check(Command& command) {
  const std::string options = effective_env(command, "ASAN_OPTIONS");
  command.env["ASAN_OPTIONS"] = options + (options.empty() ? "" : ":") + "verify_asan_link_order=0";
}

void preload_fakexen(const std::string& directory, Command& command) {
  command.env["FAKEXEN_DIR"] = directory;
  std::string& preloaded = command.env["LD_PRELOAD"];
  preloaded = fakexen_library() + (preloaded.empty() ? "" : ":") + preloaded;
  disable_asan_link_order_check(command);
}

}  // namespace vxs::support
