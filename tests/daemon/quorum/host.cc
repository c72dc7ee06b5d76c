#include "tests/daemon/quorum/host.hh"

#include <signal.h>

#include <filesystem>
#include <fstream>

#include "daemon/host/process/file_lock.hh"
#include "tests/support/contents.hh"
#include "tests/support/daemon_ready.hh"

namespace vxs::test {

void Host::take_over() {
  kept_.take_from_writer();
  std::filesystem::remove_all(journal());
  kept_.restore(journal());
  start();
  wait_until_answering();
}

/// Waits for the state lock, which a previous daemon on this host may hold until it has exited.
void Host::await_lock() const {
  const std::string lock = dir() + "/state/.lock";
  const bool is_free = !std::filesystem::exists(lock) || support::eventually([&] {
    return process::FileLock::acquire_now(lock, "state").has_value();
  });
  if (!is_free) throw std::runtime_error("another process still holds " + lock);
}

void Host::start() {
  replicator_.reset();
  await_lock();
  replicator_ = std::make_unique<Replicator>(kept_, dir());
  const std::string programs = support::required_env("VXS_BUILD_DIR") + "/daemon/";
  support::Command command;
  const std::string limit = std::to_string(kStartLimit.count());
  command.argv = {programs + "vxenstored-supervise",
                  "--backoff-max",
                  "20",
                  "--start-timeout",
                  limit,
                  "--",
                  programs + "vxenstored",
                  "-N",
                  "--durability",
                  "quorum"};
  command.argv.insert(command.argv.end(), args_.begin(), args_.end());
  command.env["XENSTORED_RUNDIR"] = dir();
  command.output = dir() + "/output";
  supervisor_.emplace(command);
}

void Host::wait_until_answering() {
  support::wait_until_answering(*supervisor_, socket(), dir() + "/output", support::kPatience);
}

pid_t Host::daemon() const {
  const std::string supervisor = std::to_string(supervisor_->pid());
  std::ifstream children("/proc/" + supervisor + "/task/" + supervisor + "/children");
  pid_t first = 0;
  children >> first;
  return first;
}

void Host::kill_daemon() const {
  const bool killed = support::eventually([&] {
    const pid_t pid = daemon();
    return pid > 0 && ::kill(pid, SIGKILL) == 0;
  });
  if (!killed) throw std::runtime_error("cannot kill the daemon: it is not running");
}

void Host::signal_all(int number) const {
  supervisor_->signal(number);
  if (const pid_t pid = daemon(); pid > 0) ::kill(pid, number);
}

void Host::lose() {
  if (!supervisor_) return;
  supervisor_->signal(SIGSTOP);  // so that it cannot restart the daemon
  if (const pid_t pid = daemon(); pid > 0) ::kill(pid, SIGKILL);
  supervisor_->kill9();
  supervisor_.reset();
  replicator_.reset();
}

std::string Host::output() const { return support::contents(dir() + "/output"); }

}  // namespace vxs::test
