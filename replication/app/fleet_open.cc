// `vxs fleet open`: runs a command against a temporary daemon that serves a copy of a store.
#include <fmt/format.h>
#include <sys/stat.h>

#include <csignal>
#include <cstdlib>
#include <filesystem>
#include <thread>

#include "replication/app/commands.hh"
#include "replication/app/stores.hh"
#include "replication/copy/restore.hh"
#include "tools/vxs/daemon_status.hh"

namespace vxs::replication {
namespace {

constexpr int kReadTries = 10;
/// The daemon needs one or two seconds to recover a large journal.
constexpr Time kStartPatience = std::chrono::seconds(60);
constexpr Time kHistoryPatience = std::chrono::seconds(10);

/// A temporary directory that only the user can access. It is created in /dev/shm if possible,
/// because the store may contain passwords.
class PrivateDirectory {
 public:
  PrivateDirectory() {
    std::error_code error;
    const std::string parent = std::filesystem::is_directory("/dev/shm", error)
                                   ? std::string("/dev/shm")
                                   : std::filesystem::temp_directory_path(error).string();
    path_ = parent + "/vxs-fleet.XXXXXX";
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

struct Place {
  const Pool* pool;
  StoreEntry store;
};
/// Finds the pool that contains the store. On failure, prints an error and returns the exit status.
tl::expected<Place, int> find_place(const std::vector<Pool>& pools, const std::string& wanted) {
  const std::string name = wanted.substr(wanted.find('/') + 1);
  const auto answers =
      ask_all(pools, [&](const Pool& pool) { return find_store(*pool.etcd, name); });
  std::vector<Place> places;
  int silent = 0;
  for (std::size_t i = 0; i < pools.size(); ++i) {
    if (!is_called(pools[i].name_of(name), wanted)) continue;
    if (!answers[i]) silent = report_silent(pools[i], answers[i].error());
    if (answers[i] && *answers[i]) places.push_back({&pools[i], **answers[i]});
  }
  if (places.size() == 1) return places.front();
  if (places.empty() && silent != 0) return tl::unexpected(silent);
  if (places.empty()) {
    return tl::unexpected(report(
        kExitRefused,
        fmt::format("store '{}' not found in etcd; run `vxs fleet` to list the stores", wanted)));
  }
  return tl::unexpected(
      report(kExitRefused, fmt::format("store name '{0}' is ambiguous: add the pool, as in {1}",
                                       wanted, places.front().pool->name_of(name))));
}

tl::expected<Restored, std::string> restore(Etcd& etcd, const std::string& store,
                                            const std::string& directory) {
  const auto env = store::make_posix_env();
  Restore restore(*env, directory, journal_prefix(store));
  for (int tries = 1;;) {
    const auto page = etcd.read(restore.next());
    if (!page && ++tries > kReadTries) return tl::unexpected(page.error());
    if (!page) {
      restore.missed();
      continue;
    }
    const auto is_last = restore.take(*page);
    if (!is_last) return tl::unexpected(is_last.error());
    if (*is_last) return restore.result();
  }
}

Command daemon_on(const std::string& directory) {
  return {
      .arguments = {"vxenstored", "--no-fork", "--xen", "off", "--on-reboot", "restore", "--config",
                    "/dev/null", "--state-dir", directory + "/state", "--journal-dir",
                    directory + "/journal", "--pid-file", directory + "/pid"},
      .environment = {{"XENSTORED_RUNDIR", directory}, {"XENSTORED_PATH", directory + "/socket"}},
      .output = directory + "/log"};
}

/// The daemon writes its pid file once it is ready to serve clients.
bool is_ready(const std::string& directory) {
  struct stat info {};
  return stat((directory + "/pid").c_str(), &info) == 0 && info.st_size > 0;
}

/// Waits for the history to catch up with the journal, so that `vxs log` shows the latest change.
void wait_for_history(const std::string& directory, Seq seq) {
  for (const Time late = now() + kHistoryPatience; now() < late;) {
    const auto status = tools::ask_daemon(directory + "/socket");
    if (!status) return;
    for (const auto& [key, value] : *status) {
      if (key == "history-seq" && std::strtoull(value.c_str(), nullptr, 10) >= seq) return;
    }
    std::this_thread::sleep_for(std::chrono::milliseconds(10));
  }
}

/// Waits for `program` to exit and returns its exit status. Sends it SIGHUP if this process
/// receives a termination signal.
int wait_for_end(Program& program, const Signals& signals) {
  for (;;) {
    wait_for({program.fd(), signals.fd()}, now() + std::chrono::seconds(60));
    if (signals.take()) program.signal(SIGHUP);
    if (const auto status = program.wait(std::chrono::milliseconds(0))) return *status;
  }
}

Command shell_in(const OpenOptions& options, const std::string& directory) {
  Command command{
      .arguments = options.command,
      .environment = {{"XENSTORED_PATH", directory + "/socket"}, {"XENSTORED_RUNDIR", directory}}};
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
  const auto place = find_place(context.pools, options.store);
  if (!place) return place.error();
  const StoreEntry& store = place->store;
  const PrivateDirectory directory;
  if (directory.path().empty()) return report(kExitUnusable, "cannot create a temporary directory");
  const auto restored = restore(*place->pool->etcd, store.name, directory.path() + "/journal");
  if (!restored) return report(kExitUnusable, restored.error());
  if (restored->seq == 0) {
    return report(kExitRefused,
                  fmt::format("cannot open store '{}': etcd has no journal records for it yet. A "
                              "host uploads its journal only with journal = true in [replication]",
                              options.store));
  }

  Program daemon(daemon_on(directory.path()));
  const Time late = now() + kStartPatience;
  while (!is_ready(directory.path())) {
    if (daemon.wait(std::chrono::milliseconds(5)) || now() > late || context.signals.take()) {
      fmt::print(stderr, "{}",
                 store::make_posix_env()->read_file(directory.path() + "/log").value_or(""));
      return report(kExitUnusable,
                    "cannot start a temporary vxenstored on the copy; see its log above");
    }
  }
  wait_for_history(directory.path(), restored->seq);
  fmt::print(stderr, "opened store {} from host {} at #{} (last updated {})\n", options.store,
             store.writer.host, restored->seq, store.writer.time);
  Program program(shell_in(options, directory.path()));
  const int status = wait_for_end(program, context.signals);
  daemon.signal(SIGTERM);
  (void)daemon.wait(std::chrono::seconds(5));
  return status;
}

}  // namespace vxs::replication
