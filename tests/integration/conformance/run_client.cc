#include "tests/integration/conformance/run_client.hh"

#include <sys/wait.h>

#include "tests/support/child_process.hh"
#include "tests/support/contents.hh"
#include "tests/support/eventually.hh"
#include "tests/support/temp_dir.hh"

namespace vxs::conformance {

ClientResult run_client(const std::string& rundir, const std::vector<std::string>& argv,
                        const std::vector<std::string>& environment) {
  const support::TempDir dir("/dev/shm");
  const std::string output = dir.path() + "/output";
  support::Command command;
  command.argv = argv;
  command.env["XENSTORED_RUNDIR"] = rundir;
  for (const auto& entry : environment) {
    const auto equals = entry.find('=');
    command.env[entry.substr(0, equals)] = entry.substr(equals + 1);
  }
  command.unset = {"XENSTORED_PATH"};
  command.output = output;
  support::ChildProcess child(command);
  const auto status = child.wait(support::kDefaultTimeout);
  ClientResult result;
  if (status && WIFEXITED(*status)) result.exit_code = WEXITSTATUS(*status);
  result.output = support::contents(output);
  return result;
}

}  // namespace vxs::conformance
