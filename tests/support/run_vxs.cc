#include "tests/support/run_vxs.hh"

#include <pty.h>
#include <unistd.h>

#include <array>
#include <chrono>
#include <cstdlib>
#include <stdexcept>

#include "store/base/c_strings.hh"
#include "store/base/process_exit.hh"
#include "store/base/subprocess.hh"
#include "tests/support/child_process.hh"
#include "tests/support/contents.hh"
#include "tests/support/daemon_ready.hh"
#include "tests/support/temp_dir.hh"

namespace vxs::test {

std::string vxs_binary() {
  const std::string path = support::required_env("VXS_BUILD_DIR") + "/tools/vxs";
  support::require_program(path, "ninja vxs");
  return path;
}

VxsResult run_vxs(const std::vector<std::string>& arguments,
                  const std::map<std::string, std::string>& environment) {
  const support::TempDir dir;
  support::Command command;
  command.argv = {"/bin/sh", "-c", "d=$0; exec \"$@\" >\"$d/out\" 2>\"$d/err\"", dir.path(),
                  vxs_binary()};
  command.argv.insert(command.argv.end(), arguments.begin(), arguments.end());
  command.env = environment;
  command.env.emplace("TZ", "UTC");
  support::ChildProcess child(command);
  const auto status = child.wait(std::chrono::seconds(60));
  if (!status) throw std::runtime_error("vxs did not exit within 60 s");
  VxsResult run;
  run.exit_code = shell_status(*status);
  run.out = support::contents(dir.path() + "/out");
  run.err = support::contents(dir.path() + "/err");
  return run;
}

VxsResult run_vxs_on_terminal(const std::vector<std::string>& arguments,
                              const std::map<std::string, std::string>& environment) {
  std::vector<std::string> command = arguments;
  command.insert(command.begin(), vxs_binary());
  const std::vector<char*> argv = c_strings(command);
  int terminal = -1;
  const pid_t child = forkpty(&terminal, nullptr, nullptr, nullptr);
  if (child < 0) throw std::runtime_error("forkpty failed");
  if (child == 0) {
    unsetenv("NO_COLOR");
    unsetenv("VXS_PAGER");
    for (const char* const name : {"LESS", "LESSCHARSET", "LESSCHARDEF"}) unsetenv(name);
    setenv("PAGER", "cat", 1);  // An interactive pager would wait for input.
    setenv("TZ", "UTC", 1);
    for (const auto& [name, value] : environment) setenv(name.c_str(), value.c_str(), 1);
    execv(argv.front(), argv.data());
    _exit(127);
  }
  VxsResult run;
  std::array<char, 4096> chunk{};
  for (ssize_t bytes_read = 0; (bytes_read = read(terminal, chunk.data(), chunk.size())) > 0;) {
    run.out.append(chunk.data(), static_cast<std::size_t>(bytes_read));
  }
  close(terminal);
  run.exit_code = shell_status(reap_child(child).value());
  return run;
}

}  // namespace vxs::test
