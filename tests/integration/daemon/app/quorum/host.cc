#include "tests/integration/daemon/app/quorum/host.hh"

#include <signal.h>

#include <filesystem>
#include <fstream>

#include "daemon/process/file_lock.hh"
#include "tests/support/contents.hh"
#include "tests/support/daemon_ready.hh"
#include "tests/support/vxenstored_process.hh"

namespace vxs::test {

void Host::become_leader() {
  remote_.revoke_leader();
  std::filesystem::remove_all(journal());
  remote_.restore(journal());
  start();
  wait_until_ready();
}

/// Waits for the state lock, which a previous daemon on this host may hold until it has exited.
void Host::await_lock() const {
  const std::string lock = dir() + "/state/";
  const bool is_free = !std::filesystem::exists(lock) || support::eventually([&] {
    return process::FileLock::try_acquire(lock, "state").has_value();
  });
  if (!is_free) throw std::runtime_error("another process still holds " + lock);
}

void Host::start() {
  replicator_.reset();
  await_lock();
  replicator_ = std::make_unique<Replicator>(remote_, dir());
  const std::string bin_dir = support::required_env("VXS_BUILD_DIR") + "/daemon/";
  support::Command command;
  const std::string timeout_ms = std::to_string(kStartTimeout.count());
  command.argv = {bin_dir + "vxenstored", "--backoff-max",   "20ms",
                  "--start-timeout",      timeout_ms + "ms", "-N",
                  "--ha-store",           "--journal-dir",   journal()};
  command.argv.insert(command.argv.end(), args_.begin(), args_.end());
  command.env["XENSTORED_RUNDIR"] = dir();
  if (watchdog_) {
    command.argv.insert(command.argv.begin() + 1,
                        {"--watchdog", std::to_string(watchdog_->count()) + "ms"});
  }
  command.output = dir() + "/output";
  command.is_group = true;
  supervisor_.emplace(command);
}

void Host::wait_until_ready() {
  support::wait_for_daemon_ready(*supervisor_, socket(), dir() + "/output",
                                 support::kDefaultTimeout);
}

pid_t Host::daemon() const { return support::daemon_of(supervisor_->pid()); }

void Host::kill_daemon() const {
  const bool killed = support::eventually([&] {
    const pid_t pid = daemon();
    return pid > 0 && ::kill(pid, SIGKILL) == 0;
  });
  if (!killed) throw std::runtime_error("cannot kill the daemon: it is not running");
}

void Host::signal_all(int signal_number) const {
  supervisor_->signal(signal_number);
  const pid_t pid = daemon();
  if (pid <= 0) return;
  if (signal_number == SIGSTOP) return support::stop_process(pid);
  ::kill(pid, signal_number);
}

void Host::crash() {
  if (!supervisor_) return;
  supervisor_.reset();
  // The daemon exits when it loses its replicator.
  support::expect_no_crash(output(), /*expects_crashes=*/true);
  replicator_.reset();
}

std::string Host::output() const { return support::contents(dir() + "/output"); }

}  // namespace vxs::test
