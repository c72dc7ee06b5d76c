// `vxs pool open`: runs a command against a temporary daemon that serves a copy of a store.
#include <fcntl.h>
#include <fmt/format.h>
#include <sys/stat.h>

#include <cerrno>
#include <csignal>
#include <cstdlib>
#include <filesystem>
#include <thread>

#include "daemon/client/query/queries.hh"
#include "protocol/escape.hh"
#include "replication/app/commands.hh"
#include "replication/app/stores.hh"
#include "replication/mirror/journal_restorer.hh"
#include "store/base/descriptor.hh"
#include "store/base/read_text.hh"
#include "store/base/result.hh"
#include "store/base/subprocess.hh"

namespace vxs::replication {
namespace {

constexpr int kMaxReadAttempts = 10;
/// The daemon needs one or two seconds to recover a large journal.
constexpr Time kStartTimeout = std::chrono::seconds(60);
constexpr Time kHistoryTimeout = std::chrono::seconds(10);

/// A temporary directory that only the user can access. It is created in /dev/shm if possible,
/// because the store may contain passwords.
class PrivateDirectory {
 public:
  PrivateDirectory() {
    std::error_code error;
    const std::string parent = std::filesystem::is_directory("/dev/shm", error)
                                   ? std::string("/dev/shm")
                                   : std::filesystem::temp_directory_path(error).string();
    path_ = parent + "/vxs-pool.XXXXXX";
    if (mkdtemp(path_.data()) == nullptr) path_.clear();
  }
  ~PrivateDirectory() {
    std::error_code error;
    if (!path_.empty()) std::filesystem::remove_all(path_, error);
  }
  PrivateDirectory(const PrivateDirectory&) = delete;
  PrivateDirectory& operator=(const PrivateDirectory&) = delete;
  [[nodiscard]] const std::string& path() const noexcept { return path_; }

 private:
  std::string path_;
};

Result<RestoreResult> restore(Etcd& etcd, const std::string& store, const std::string& directory) {
  const auto env = make_posix_env();
  JournalRestorer restorer(*env, directory, journal_prefix(store));
  for (int attempts = 1;;) {
    const auto page = etcd.read(restorer.next());
    if (!page && ++attempts > kMaxReadAttempts) return tl::unexpected(page.error());
    if (!page) {
      restorer.reduce_page_size();
      continue;
    }
    const auto is_last = VXS_TRY(restorer.add_page(*page));
    if (is_last) return restorer.result();
  }
}

/// Starts a daemon on the copy in `directory`. Its output goes to the file `log` there.
Result<Subprocess> start_daemon(const std::string& directory) {
  const std::string log_path = directory + "/log";
  const Descriptor log(::open(log_path.c_str(), O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600));
  if (!log) return os_error("cannot create", log_path, errno);
  return Subprocess::start(
      {.arguments = {"vxenstored", "--no-fork", "--xen", "off", "--on-reboot", "restore",
                     "--config", "/dev/null", "--state-dir", directory + "/state", "--journal-dir",
                     directory + "/journal", "--pid-file", directory + "/pid"},
       .environment = {{"XENSTORED_RUNDIR", directory}, {"XENSTORED_PATH", directory + "/socket"}},
       .descriptors = {{STDOUT_FILENO, log.get()}, {STDERR_FILENO, log.get()}},
       .parent_death_signal = SIGTERM,
       .new_session = true,
       .exec_failure_prefix = kExecFailurePrefix});
}

void stop_daemon(Subprocess& supervisor) {
  supervisor.signal(SIGTERM);
  // Kill the whole process group, because the daemon would survive its supervisor.
  if (!supervisor.wait_for(std::chrono::seconds(5))) (void)::kill(-supervisor.pid(), SIGKILL);
}

/// The daemon writes its pid file once it is ready to serve clients.
bool is_ready(const std::string& directory) {
  struct stat info {};
  return stat((directory + "/pid").c_str(), &info) == 0 && info.st_size > 0;
}

/// Waits for the history to catch up with the journal, so that `vxs log` shows the latest change.
void wait_for_history(const std::string& directory, Seq seq) {
  for (const Time deadline = now() + kHistoryTimeout; now() < deadline;) {
    const auto status = client::query_daemon_status(directory + "/socket");
    if (!status || status->history_seq >= seq) return;
    std::this_thread::sleep_for(std::chrono::milliseconds(10));
  }
}

/// Waits for `program` to exit and returns its exit status. Sends it SIGHUP if this process
/// receives a termination signal.
int wait_for_exit(Subprocess& program, const Signals& signals) {
  for (;;) {
    wait_readable({program.exit_fd(), signals.fd()}, now() + std::chrono::seconds(60));
    if (signals.consume()) program.signal(SIGHUP);
    if (const auto status = program.wait_for(std::chrono::milliseconds(0)))
      return shell_status(*status);
  }
}

Subprocess::Options user_command(const OpenOptions& options, const std::string& directory) {
  Subprocess::Options command{
      .arguments = options.command,
      .environment = {{"XENSTORED_PATH", directory + "/socket"}, {"XENSTORED_RUNDIR", directory}},
      .parent_death_signal = SIGKILL,
      .exec_failure_prefix = kExecFailurePrefix};
  if (!command.arguments.empty()) return command;
  const char* const shell = std::getenv("SHELL");
  command.arguments = {shell == nullptr || *shell == '\0' ? "/bin/sh" : shell};
  fmt::print(stderr,
             "Starting a shell in which vxs and the xenstore-* tools use a temporary copy of the "
             "store.\nWrites affect only this copy, which is deleted when the shell exits.\n");
  return command;
}

}  // namespace

int run(Context& context, const OpenOptions& options) {
  const auto found = find_store(context.etcd, options.store);
  if (!found) return report_error(kExitUnavailable, found.error());
  if (!*found) {
    return report_error(kExitRefused,
                        not_found(fmt::format("store '{}' not found in etcd", options.store),
                                  "run 'vxs pool' to list the stores")
                            .value());
  }
  const StoreEntry& store = **found;
  const PrivateDirectory directory;
  if (directory.path().empty())
    return report_error(kExitUnavailable, "cannot create a temporary directory");
  const auto restored = restore(context.etcd, store.name, directory.path() + "/journal");
  if (!restored) return report_error(kExitUnavailable, restored.error());
  if (restored->seq == 0) {
    return report_error(
        kExitRefused,
        fmt::format("cannot open store '{}': etcd has no journal records for it yet. A "
                    "host uploads its journal only with journal = true in [replication]",
                    options.store));
  }

  auto daemon = start_daemon(directory.path());
  if (!daemon) return report_error(kExitUnavailable, daemon.error());
  const Time deadline = now() + kStartTimeout;
  while (!is_ready(directory.path())) {
    if (daemon->wait_for(std::chrono::milliseconds(5)) || now() > deadline ||
        context.signals.consume()) {
      stop_daemon(*daemon);
      fmt::print(stderr, "{}", read_text(directory.path() + "/log").value_or(""));
      return report_error(kExitUnavailable,
                          "cannot start a temporary vxenstored on the copy; see its log above");
    }
  }
  wait_for_history(directory.path(), restored->seq);
  fmt::print(stderr, "opened store {} from host {} at #{} (last updated {})\n", options.store,
             store.leader.host, restored->seq, protocol::escaped(store.leader.time));
  if (store.leader.is_throttled)
    fmt::print(stderr,
               "warning: the mirror is throttled by its budget, so the copy may be older\n");
  auto program = Subprocess::start(user_command(options, directory.path()));
  const int status = program ? wait_for_exit(*program, context.signals)
                             : report_error(kExitUnavailable, program.error());
  stop_daemon(*daemon);
  return status;
}

}  // namespace vxs::replication
