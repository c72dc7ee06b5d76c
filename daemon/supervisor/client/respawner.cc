#include "daemon/supervisor/client/respawner.hh"

#include <fcntl.h>
#include <signal.h>
#include <spawn.h>
#include <spdlog/spdlog.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cstring>
#include <fstream>
#include <iterator>

#include "daemon/supervisor/protocol/channel.hh"
#include "store/base/c_strings.hh"

namespace vxs::supervisor {
namespace {

std::vector<std::string> environment_with(const std::string& variable) {
  std::vector<std::string> result;
  for (char** entry = environ; *entry != nullptr; ++entry) result.emplace_back(*entry);
  result.push_back(variable);
  return result;
}

/// Returns 0 on success, or an errno value. The new process inherits `channel` and starts with an
/// empty signal mask and default signal dispositions.
int spawn_process(pid_t& pid, const std::string& path, int channel,
                  std::vector<std::string> arguments, std::vector<std::string> environment) {
  posix_spawn_file_actions_t actions;
  posix_spawnattr_t attributes;
  ::posix_spawn_file_actions_init(&actions);
  ::posix_spawnattr_init(&attributes);
  // Duplicating a descriptor onto itself clears close-on-exec.
  ::posix_spawn_file_actions_adddup2(&actions, channel, channel);
  sigset_t empty_set;
  sigset_t full_set;
  ::sigemptyset(&empty_set);
  ::sigfillset(&full_set);
  ::posix_spawnattr_setsigmask(&attributes, &empty_set);
  ::posix_spawnattr_setsigdefault(&attributes, &full_set);
  ::posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETSIGMASK | POSIX_SPAWN_SETSIGDEF);
  const int error = ::posix_spawn(&pid, path.c_str(), &actions, &attributes,
                                  c_strings(arguments).data(), c_strings(environment).data());
  ::posix_spawnattr_destroy(&attributes);
  ::posix_spawn_file_actions_destroy(&actions);
  return error;
}

}  // namespace

void Respawner::capture(pid_t supervisor) {
  const std::string proc_dir = "/proc/" + std::to_string(supervisor);
  binary_.reset(::open((proc_dir + "/exe").c_str(), O_PATH | O_CLOEXEC));
  std::ifstream stream(proc_dir + "/cmdline", std::ios::binary);
  arguments_.clear();
  for (std::string arg; std::getline(stream, arg, '\0');) arguments_.push_back(arg);
}

Descriptor Respawner::spawn() {
  if (spawned_ > 0 && ::waitpid(spawned_, nullptr, WNOHANG) != 0) spawned_ = -1;
  if (!binary_ || arguments_.empty()) return {};
  auto pair = supervisor::Channel::make_pair();
  if (!pair) {
    spdlog::error("cannot start a new supervisor: {}", pair.error().message);
    return {};
  }
  const int child_fd = pair->second.get();
  const int error = spawn_process(
      spawned_, "/proc/self/fd/" + std::to_string(binary_.get()), child_fd, arguments_,
      environment_with(std::string(supervisor::kAdoptVariable) + "=" + std::to_string(child_fd)));
  if (error != 0) {
    spdlog::error("cannot start a new supervisor: {}", std::strerror(error));
    return {};
  }
  return std::move(pair->first);
}

}  // namespace vxs::supervisor
