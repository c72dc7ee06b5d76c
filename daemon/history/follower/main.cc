// Entry point of vxenstored-history, whose standard input is a channel to the daemon.
#include <fcntl.h>
#include <git2/common.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#include <csignal>
#include <cstdio>
#include <string_view>
#include <utility>

#include "daemon/confinement/system_calls.hh"
#include "daemon/history/follower/daemon_link.hh"
#include "daemon/history/follower/follower.hh"
#include "daemon/history/follower/queries.hh"
#include "daemon/process/heap.hh"
#include "store/base/random.hh"
#include "store/base/version.hh"

namespace {

/// Gives the daemon priority when CPU time is scarce.
constexpr int kFollowerNiceness = 5;
constexpr const char* kUsage =
    "usage: vxenstored-history [--help | --version]\n\n"
    "Writes vxenstored's Git history. vxenstored starts this program itself.\n"
    "See vxenstored-history(8).\n";

bool is_socket(int fd) {
  struct stat status {};
  return ::fstat(fd, &status) == 0 && S_ISSOCK(status.st_mode);
}

void detach_from_supervisor() {
  // The supervisor may have inherited descriptors that are not close-on-exec.
  ::closefrom(STDERR_FILENO + 1);
  // A signal for the whole service must leave the daemon time to flush the history.
  for (const int number : {SIGHUP, SIGINT, SIGTERM, SIGUSR1, SIGUSR2, SIGPIPE, SIGXFSZ}) {
    (void)std::signal(number, SIG_IGN);
  }
  (void)::prctl(PR_SET_NAME, "vxs-history");
  // Unlike the daemon, this process must not be protected from the OOM killer.
  const vxs::Descriptor score(::open("/proc/self/oom_score_adj", O_RDWR | O_CLOEXEC));
  if (char sign = 0; ::read(score.get(), &sign, 1) == 1 && sign == '-')
    (void)!::pwrite(score.get(), "0", 1, 0);
}

}  // namespace

int main(int argc, char** argv) {
  using namespace vxs;
  using namespace vxs::daemon::history;
  const std::string_view option = argc == 2 ? argv[1] : "";
  if (option == "--version") {
    std::printf("vxenstored-history %s\n", std::string(version()).c_str());
    return 0;
  }
  if (argc != 1 || !is_socket(STDIN_FILENO)) {
    const bool wants_help = option == "--help" || option == "-h";
    std::fputs(kUsage, wants_help ? stdout : stderr);
    return wants_help ? 0 : 2;
  }
  detach_from_supervisor();
  process::limit_heaps();
  // libgit2 seeds its TLS library, which is never used here, and a starting daemon may be waiting.
  if (is_entropy_pending()) confinement::reject_blocking_getrandom();

  // The channel stays open until the process exits, so that the daemon never sees it closed while
  // the exit status is still undecided.
  DaemonLink daemon{Channel(Descriptor(::fcntl(STDIN_FILENO, F_DUPFD_CLOEXEC, 0)))};
  Descriptor file;
  const vxs::daemon::history::pb::Task task = daemon.receive_task(file);
  if (task.has_follow()) {
    (void)::setpriority(PRIO_PROCESS, 0, kFollowerNiceness);
    // ObjectStore verifies each object itself, ten times faster than libgit2 does.
    git_libgit2_opts(GIT_OPT_ENABLE_STRICT_HASH_VERIFICATION, 0);
    Follower(daemon, task, std::move(file)).run();
  } else {
    answer_query(daemon, task, file);
  }
  return 0;
}
