#include "tests/system/etcd/replicate.hh"

#include <sys/wait.h>

#include <cstdlib>
#include <stdexcept>

#include "tests/support/contents.hh"
#include "tests/support/daemon_ready.hh"
#include "tests/support/eventually.hh"
#include "tests/support/temp_dir.hh"

namespace vxs::test {
namespace {

std::map<std::string, std::string> environment() {
  const std::string build = support::required_env("VXS_BUILD_DIR");
  support::require_program(build + "/replication/vxenstored-replicate",
                           "ninja vxenstored-replicate");
  // An agent would otherwise replace the status files and sockets of this machine's own services.
  static const support::TempDir run_directory;
  return {{"PATH",
           build + "/daemon:" + build + "/replication:" + build + "/tools:" + std::getenv("PATH")},
          {"XENSTORED_RUNDIR", run_directory.path()}};
}

}  // namespace

CompletedProcess run_program(const std::vector<std::string>& arguments) {
  const support::TempDir dir;
  support::Command command;
  command.argv = {"/bin/sh", "-c", "d=$0; exec \"$@\" >\"$d/out\" 2>\"$d/err\" </dev/null",
                  dir.path()};
  command.argv.insert(command.argv.end(), arguments.begin(), arguments.end());
  command.env = environment();
  support::ChildProcess child(command);
  const auto status = child.wait(support::kDefaultTimeout);
  if (!status) throw std::runtime_error(arguments.front() + " did not exit in time");
  return {WIFEXITED(*status) ? WEXITSTATUS(*status) : 128 + WTERMSIG(*status),
          support::contents(dir.path() + "/out"), support::contents(dir.path() + "/err")};
}

bool is_etcd_timeout(const std::string& error) {
  // The gRPC client and the etcd server capitalise this error differently.
  return error.find("Deadline Exceeded") != std::string::npos ||
         error.find("deadline exceeded") != std::string::npos;
}

CompletedProcess run_pool(const std::vector<std::string>& arguments) {
  CompletedProcess result;
  support::eventually([&] {
    result = run_program(arguments);
    return result.exit_code == 0 || !is_etcd_timeout(result.err);
  });
  return result;
}

support::ChildProcess start_program(const std::vector<std::string>& arguments,
                                    const std::string& output) {
  return support::ChildProcess(
      {.argv = arguments, .env = environment(), .unset = {}, .output = output});
}

std::vector<std::string> replicate_command(const std::vector<std::string>& etcd,
                                           const std::string& host,
                                           const std::vector<std::string>& extra_args) {
  std::vector<std::string> args{
      support::required_env("VXS_BUILD_DIR") + "/replication/vxenstored-replicate", "--config",
      "/dev/null", "--name", host};
  for (const std::string& member : etcd) args.insert(args.end(), {"--etcd", member});
  args.insert(args.end(), extra_args.begin(), extra_args.end());
  return args;
}

support::ChildProcess start_replicate(const std::vector<std::string>& etcd, const std::string& host,
                                      const std::vector<std::string>& extra_args,
                                      const std::string& output) {
  return start_program(replicate_command(etcd, host, extra_args), output);
}

}  // namespace vxs::test
