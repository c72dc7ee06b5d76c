// A stand-in for a new binary that fails during a live update. It carries vxenstored's ELF note but
// never serves. The file update-mode in the run directory specifies when and how it fails, for
// example "inherited exit 7":
// - When: "immediately", "inherited" (after receiving the supervisor's descriptors) or
//   "taken-over" (after reporting the takeover).
// - How: "exit N", "signal N" or "hang".
#include <signal.h>
#include <unistd.h>

#include <cstdlib>
#include <fstream>
#include <string>

#include "daemon/supervisor/client/client.hh"
#include "daemon/supervisor/protocol/role.hh"

namespace {

// Connects to the supervisor and, if `take_over` is set, reports the takeover. Returns false if
// that fails or if the supervisor did not start this process for a live update.
bool connect_to_supervisor(bool take_over) {
  vxs::supervisor::InheritedState inherited;
  auto supervisor =
      vxs::supervisor::Client::adopt(vxs::supervisor::Role::from_environment().channel, inherited);
  return supervisor && *supervisor && inherited.update == vxs::supervisor::UpdateRole::kTrial &&
         (!take_over || (*supervisor)->taken_over());
}

}  // namespace

int main() {
  const char* directory = std::getenv("XENSTORED_RUNDIR");
  std::ifstream file(std::string(directory ? directory : ".") + "/update-mode");
  std::string when;
  std::string mode;
  int number = 0;
  file >> when >> mode >> number;
  if (when != "immediately" && !connect_to_supervisor(when == "taken-over")) return 99;
  if (mode == "hang") {
    for (;;) ::pause();
  }
  if (mode == "signal") ::raise(number);
  return number;
}
