// LD_PRELOAD library that arms a crash point in a new daemon before main() runs.
//
// CRASH_AT_START names a file. If that file exists, it contains the name of the point. The library
// deletes it, so that only one daemon crashes.
#include <unistd.h>

#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <string>
#include <string_view>

#include "daemon/supervisor/protocol/role.hh"
#include "tests/support/crash_points.hh"

namespace {

[[gnu::constructor]] void arm_crash_point() {
  using namespace vxs::test::preserved;
  const char* const role = std::getenv(vxs::supervisor::kRoleVariable);
  const char* const file = std::getenv("CRASH_AT_START");
  if (role == nullptr || file == nullptr || !std::string_view(role).starts_with("daemon:")) return;
  std::string point;
  if (!(std::ifstream(file) >> point)) return;
  ::unlink(file);
  const std::string program = std::filesystem::read_symlink("/proc/self/exe");
  if (!set_crash_point(::getpid(), program, read_crash_points(program).at(point))) std::abort();
}

}  // namespace
