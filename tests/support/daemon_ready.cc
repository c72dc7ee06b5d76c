#include "tests/support/daemon_ready.hh"

#include <sys/wait.h>
#include <unistd.h>

#include <cstdlib>
#include <stdexcept>

#include "tests/support/contents.hh"
#include "tests/support/eventually.hh"
#include "tests/support/wire_client.hh"

namespace vxs::support {
namespace {

bool is_ready(const std::string& socket_path) {
  try {
    WireClient client(socket_path);
    const Frame reply = client.call(kRead, zstrings({"/"}));
    // Socket clients may not read the root node unless they act for the control domain (A4).
    return reply.error().empty() || reply.error() == "EACCES";
  } catch (const WireError&) {
    return false;
  }
}

std::string describe_exit(int status) {
  return WIFSIGNALED(status) ? "was killed by signal " + std::to_string(WTERMSIG(status))
                             : "exited with status " + std::to_string(WEXITSTATUS(status));
}

}  // namespace

std::string required_env(const char* name) {
  const char* value = std::getenv(name);
  if (value == nullptr) throw std::runtime_error(std::string(name) + " is not set");
  return value;
}

void require_program(const std::string& path, const std::string& remedy) {
  if (access(path.c_str(), R_OK) != 0) {
    throw std::runtime_error(path + " is missing; hint: " + remedy);
  }
}

void wait_for_daemon_ready(ChildProcess& process, const std::string& socket_path,
                           const std::string& output, std::chrono::milliseconds timeout) {
  const auto has_replied = [&] {
    if (is_ready(socket_path)) return true;
    if (const auto status = process.wait(std::chrono::milliseconds(0))) {
      throw std::runtime_error("the daemon " + describe_exit(*status) + ":\n" + contents(output));
    }
    return false;
  };
  if (!eventually(has_replied, timeout)) {
    throw std::runtime_error("timed out waiting for a reply on " + socket_path + ":\n" +
                             contents(output));
  }
}

}  // namespace vxs::support
