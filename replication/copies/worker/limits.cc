#include "replication/copies/worker/limits.hh"

#include <fcntl.h>
#include <fmt/format.h>
#include <grp.h>
#include <linux/capability.h>
#include <linux/securebits.h>
#include <pwd.h>
#include <sys/file.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <array>
#include <cerrno>
#include <csignal>
#include <cstdlib>
#include <filesystem>

#include "daemon/confinement/confinement.hh"
#include "daemon/confinement/landlock.hh"
#include "store/base/read_text.hh"
#include "store/base/text.hh"

namespace vxs::replication::copy_worker {

namespace {

using confinement::Access;
using confinement::User;

constexpr uid_t kNobody = 65534;
constexpr rlim_t kMaxHeapBytes = 384U << 20U;
constexpr rlim_t kMaxCpuSeconds = 600;

/// Returns false in a user namespace whose only user is an ordinary one outside it.
bool is_real_root() {
  const std::string map = read_text("/proc/self/uid_map").value_or("");
  const auto words = split_words(map);
  return ::geteuid() == 0 && (words.size() != 3 || words[2] != "1");
}

/// Drops all other capabilities, and passes this one on to Git.
bool keep_capability(unsigned long capability) {
  __user_cap_header_struct header{_LINUX_CAPABILITY_VERSION_3, 0};
  const std::uint32_t bit = 1U << capability;
  std::array<__user_cap_data_struct, 2> data{{{bit, bit, bit}, {}}};
  return ::syscall(SYS_capset, &header, data.data()) == 0 &&
         ::prctl(PR_CAP_AMBIENT, PR_CAP_AMBIENT_RAISE, capability, 0UL, 0UL) == 0;
}

Result<void> leave_root(const Workplace& place, bool writes) {
  struct stat status {};
  if (::fstat(place.directory.get(), &status) != 0)
    return os_error("cannot examine", place.repository, errno);
  User user{status.st_uid, status.st_gid == 0 ? kNobody : status.st_gid, {}};
  if (user.uid == 0) {
    const passwd* entry = ::getpwnam(confinement::kHistoryUser);
    user = entry == nullptr ? User{kNobody, kNobody, {}} : User{entry->pw_uid, entry->pw_gid, {}};
    if (writes && !confinement::change_owner(place.repository, user))
      return io_error("cannot change the owner of " + place.repository);
  }
  // A daemon that runs as root writes files that no other user can read.
  const bool needs_capability = status.st_uid == 0 && !writes;
  const pid_t parent = ::getppid();
  if ((needs_capability && ::prctl(PR_SET_SECUREBITS, SECBIT_NO_SETUID_FIXUP) != 0) ||
      ::setgroups(0, nullptr) != 0 || ::setresgid(user.gid, user.gid, user.gid) != 0 ||
      ::setresuid(user.uid, user.uid, user.uid) != 0 ||
      (needs_capability && !keep_capability(CAP_DAC_READ_SEARCH) &&
       !keep_capability(CAP_DAC_OVERRIDE)))
    return os_error("cannot become user", std::to_string(user.uid), errno);
  (void)::prctl(PR_SET_PDEATHSIG, SIGKILL);  // The change of user has cleared it.
  if (::getppid() != parent) return io_error("the parent process has exited");
  return {};
}

Result<std::string> prepare_scratch() {
  namespace fs = std::filesystem;
  std::error_code error;
  fs::path parent = fs::temp_directory_path(error);
  if (::access(parent.c_str(), W_OK | X_OK) != 0) parent = "/tmp";
  std::string path = parent / fmt::format("vxenstored-copy-{}", ::geteuid());
  struct stat status {};
  if (::mkdir(path.c_str(), 0700) != 0 && errno != EEXIST)
    return os_error("cannot create", path, errno);
  if (::lstat(path.c_str(), &status) != 0 || !S_ISDIR(status.st_mode) ||
      status.st_uid != ::geteuid())
    return io_error("cannot use " + path + ": it belongs to another user");
  // Remove the files of killed workers.
  const auto newest = fs::last_write_time(path, error);
  for (const auto& entry : fs::directory_iterator(path, error)) {
    if (entry.last_write_time(error) < newest - std::chrono::hours(1) && !error)
      fs::remove_all(entry, error);
  }
  return path;
}

/// Git must see neither the caller's secrets nor its settings. Returns PATH.
std::string reset_environment() {
  const char* const inherited = std::getenv("PATH");
  std::string path = inherited == nullptr ? "/usr/bin:/bin" : inherited;
  ::clearenv();
  ::setenv("PATH", path.c_str(), 1);
  return path;
}

}  // namespace

Result<Workplace> confine_worker(const std::string& repository, bool writes, bool runs_git) {
  Workplace place;
  place.directory.reset(::open(repository.c_str(), O_RDONLY | O_DIRECTORY));
  if (!place.directory) return os_error("cannot open", repository, errno);
  place.repository = fmt::format("/proc/self/fd/{}/.", place.directory.get());
  if (writes && ::flock(place.directory.get(), LOCK_EX) != 0)
    return os_error("cannot lock", repository, errno);
  ::umask(0077);
  (void)::setpriority(PRIO_PROCESS, 0, 10);
  if (const Descriptor score(::open("/proc/self/oom_score_adj", O_WRONLY | O_CLOEXEC)); score)
    std::ignore = ::write(score.get(), "1000", 4);
  if (is_real_root()) VXS_TRY(leave_root(place, writes));
  if (runs_git) place.scratch = VXS_TRY(prepare_scratch());
  if (::chdir(runs_git ? place.scratch.c_str() : "/") != 0)
    return os_error("cannot enter", place.scratch, errno);
  const std::string programs = reset_environment() + ":/usr:/bin:/lib:/lib64";
  if (!confinement::kAvailable) return place;

  const auto limit = [](auto resource, rlim_t value) {
    const rlimit both{value, value};
    (void)::setrlimit(resource, &both);  // Fails if the limit is already lower.
  };
  limit(RLIMIT_DATA, kMaxHeapBytes);
  limit(RLIMIT_CPU, kMaxCpuSeconds);
  limit(RLIMIT_CORE, 0);
  std::vector<confinement::Grant> grants{{place.repository, writes ? Access::kOwn : Access::kRead},
                                         {place.scratch, Access::kLink},
                                         {"/dev/null", Access::kOwn},
                                         {"/dev/urandom", Access::kRead},
                                         {"/etc/ld.so.cache", Access::kRead}};
  for (const std::string_view directory : split_nonempty(programs, ':')) {
    for (const char* suffix : {"", "/../lib", "/../libexec"})
      grants.push_back({std::string(directory) + suffix, Access::kRun});
  }
  (void)::prctl(PR_SET_NO_NEW_PRIVS, 1UL, 0UL, 0UL, 0UL);
  (void)confinement::restrict_files(grants);
  return place;
}

}  // namespace vxs::replication::copy_worker
