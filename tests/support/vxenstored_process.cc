#include "tests/support/vxenstored_process.hh"

#include <gtest/gtest.h>
#include <signal.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <cstdlib>
#include <filesystem>
#include <stdexcept>
#include <string_view>
#include <utility>

#include "tests/support/contents.hh"
#include "tests/support/daemon_ready.hh"
#include "tests/support/fakexen_library.hh"
#include "tests/support/wire_client.hh"

namespace vxs::support {
namespace {

bool reports_crash(std::string_view line, bool expects_crashes) {
  const auto has = [line](const char* text) { return line.find(text) != std::string_view::npos; };
  if (has("ERROR: AddressSanitizer") || has("ERROR: LeakSanitizer") || has(" ThreadSanitizer: ") ||
      has(": runtime error: ")) {
    return true;
  }
  if (expects_crashes || has("signal 9") || has("signal 5")) return false;
  return has(") exited unexpectedly (") || has("the daemon is not responding") ||
         has("the history process terminated with");
}

void fail_after_crash(const std::string& report) {
  ADD_FAILURE() << "unexpected crash:\n" << report;
  if (testing::UnitTest::GetInstance()->current_test_suite() == nullptr) std::abort();
}

}  // namespace

std::string find_crash_report(const std::string& log, bool expects_crashes) {
  for (std::size_t begin = 0, end = 0; begin < log.size(); begin = end + 1) {
    end = std::min(log.find('\n', begin), log.size());
    if (reports_crash(std::string_view(log).substr(begin, end - begin), expects_crashes))
      return log.substr(begin);
  }
  return {};
}

void expect_no_crash(const std::string& log, bool expects_crashes) {
  constexpr std::size_t kContextBytes = 1000, kMaxBytes = 10'000;
  const std::size_t size = find_crash_report(log, expects_crashes).size();
  if (size == 0) return;
  fail_after_crash(log.substr(log.size() - std::min(log.size(), size + kContextBytes), kMaxBytes));
}

VxenstoredProcess::VxenstoredProcess(VxenstoredOptions options)
    : options_(std::move(options)), dir_(options_.parent_dir) {
  if (options_.program.empty())
    options_.program = required_env("VXS_BUILD_DIR") + "/daemon/vxenstored";
  start();
}

VxenstoredProcess::~VxenstoredProcess() {
  // A clean shutdown flushes the logs and runs LeakSanitizer.
  if (process_->running()) ::kill(-supervisor_pid(), SIGCONT);
  (void)terminate();
  // A linked journal would occupy /dev/shm until another daemon deletes it.
  std::error_code ignored;
  const std::filesystem::path journal = std::filesystem::read_symlink(journal_dir(), ignored);
  if (journal.string().starts_with("/dev/shm/vxenstored-"))
    std::filesystem::remove_all(journal.parent_path(), ignored);
  expect_no_crash(contents(output_path()), options_.expects_crashes);
  if (supervisor_crash_signal_ != 0)
    fail_after_crash("the supervisor was killed by signal " +
                     std::to_string(supervisor_crash_signal_));
}

void VxenstoredProcess::start() {
  require_program(options_.program, "ninja vxenstored");
  Command command;
  command.argv = options_.wrapper;
  for (const std::string& argument : std::vector<std::string>{
           options_.program, "--no-fork", "--xen", options_.machine.empty() ? "off" : "on",
           "--state-dir", state_dir(), "--journal-dir", journal_dir(), "--pid-file", dir() + "/pid",
           "--backoff-max", "20ms"}) {
    command.argv.push_back(argument);
  }
  command.argv.insert(command.argv.end(), options_.args.begin(), options_.args.end());
  command.env = options_.env;
  command.env["XENSTORED_RUNDIR"] = dir();
  if (!options_.machine.empty()) preload_fakexen(options_.machine, command);
  command.unset = {"XENSTORED_PATH", "NOTIFY_SOCKET"};
  command.output = output_path();
  command.is_group = true;
  process_.emplace(command);
  wait_for_daemon_ready(*process_, socket_path(), output_path(), options_.start_timeout);
}

std::string VxenstoredProcess::output() const {
  if (process_) {
    yield_to(orphan_ != 0 ? orphan_ : daemon_of(supervisor_pid()));
    yield_to(supervisor_pid());
  }
  return contents(output_path());
}

pid_t VxenstoredProcess::daemon_pid() const {
  if (orphan_ != 0) return orphan_;
  pid_t pid = 0;
  if (!eventually([&] { return (pid = daemon_of(supervisor_pid())) != 0; }))
    throw std::runtime_error("the daemon is not running:\n" + output());
  return pid;
}

pid_t VxenstoredProcess::history_pid() const {
  pid_t pid = 0;
  const auto find = [&] {
    for (const pid_t member : members_of(supervisor_pid())) {
      if (is_history_process(member)) pid = member;
    }
    return pid != 0;
  };
  if (!eventually(find))
    throw std::runtime_error("the history process is not running:\n" + output());
  return pid;
}

void VxenstoredProcess::resume_daemon() const { ::kill(daemon_pid(), SIGCONT); }

pid_t VxenstoredProcess::kill_daemon_nowait() const {
  pid_t pid = 0;
  if (!eventually([&] { return ::kill(pid = daemon_pid(), SIGKILL) == 0; }))
    throw std::runtime_error("cannot kill the daemon:\n" + output());
  return pid;
}

void VxenstoredProcess::kill_daemon() const {
  const pid_t pid = kill_daemon_nowait();
  if (!eventually([&] { return ::kill(pid, 0) != 0; }))
    throw std::runtime_error("the daemon was not reaped after SIGKILL");
}

void VxenstoredProcess::kill_and_hold() const {
  stop_process(supervisor_pid());
  const pid_t pid = kill_daemon_nowait();
  if (!eventually([&] { return has_exited(pid); }))
    throw std::runtime_error("the daemon did not exit after SIGKILL");
}

void VxenstoredProcess::resume_supervisor() const { process_->signal(SIGCONT); }

void VxenstoredProcess::kill_supervisor() {
  orphan_ = daemon_pid();
  process_->signal(SIGKILL);
  (void)process_->wait(kDefaultTimeout);
  (void)WireClient(socket_path()).call(kRead, zstrings({"/"}));
}

void VxenstoredProcess::kill9() {
  process_->kill9();
  orphan_ = 0;
  const int status = process_->wait({}).value_or(0);
  const int number = WIFSIGNALED(status) ? WTERMSIG(status) : SIGKILL;
  if (number != SIGKILL && number != SIGTRAP) supervisor_crash_signal_ = number;
}

void VxenstoredProcess::restart() {
  kill9();
  start();
}

std::optional<int> VxenstoredProcess::terminate(std::chrono::milliseconds timeout) {
  process_->signal(SIGTERM);
  auto status = process_->wait(timeout);
  kill9();
  return status;
}

}  // namespace vxs::support
