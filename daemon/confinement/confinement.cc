#include "daemon/confinement/confinement.hh"

#include <grp.h>
#include <linux/capability.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <ctime>
#include <optional>
#include <system_error>
#include <utility>

#include "daemon/confinement/landlock.hh"
#include "daemon/confinement/system_calls.hh"
#include "store/base/numbers.hh"
#include "store/base/random.hh"
#include "store/base/read_text.hh"
#include "store/base/text.hh"

namespace vxs::confinement {
namespace {

struct Mechanism {
  bool Status::*active;
  const char* name;
};
/// The index is the bit number in Status::to_bits(), so add new entries at the end.
constexpr std::array<Mechanism, 5> kMechanisms{{{&Status::no_capabilities, "no-capabilities"},
                                                {&Status::no_new_privs, "no-new-privs"},
                                                {&Status::seccomp, "seccomp"},
                                                {&Status::landlock, "landlock"},
                                                {&Status::signal_scope, "signal-scope"}}};

bool drop_capabilities() {
  // Clearing the permitted set also clears the ambient set.
  __user_cap_header_struct header{.version = _LINUX_CAPABILITY_VERSION_3, .pid = 0};
  const std::array<__user_cap_data_struct, _LINUX_CAPABILITY_U32S_3> none{};
  return ::syscall(SYS_capset, &header, none.data()) == 0;
}

/// Returns the group that can see all processes if /proc is mounted with hidepid, unless that is
/// root's group. The daemon needs it to identify its clients.
std::optional<gid_t> find_proc_group() {
  std::optional<gid_t> group;
  const std::string mounts = read_text("/proc/self/mounts").value_or("");
  for (const std::string_view line : split_lines(mounts)) {
    const auto fields = split_words(line);
    if (fields.size() < 4 || fields[1] != "/proc") continue;
    for (std::string_view option : split(fields[3], ',')) {
      if (consume_prefix(option, "gid=")) group = parse_integer<gid_t>(option);
    }
  }
  return group;
}

/// assign_directories() has established that these calls are permitted.
void change_user(const User& user, Role role) {
  if (user.uid == ::geteuid()) return;
  const auto group = role == Role::kDaemon ? find_proc_group() : std::nullopt;
  if (::setgroups(group ? 1 : 0, group ? &*group : nullptr) != 0 ||
      ::setresgid(user.gid, user.gid, user.gid) != 0 ||
      ::setresuid(user.uid, user.uid, user.uid) != 0) {
    throw std::system_error(errno, std::generic_category(), "cannot become user " + user.name);
  }
  // The change has disabled core dumps and tracing by the same user. That must remain so for the
  // history process, which holds unredacted values and shares its user with Git.
  if (role == Role::kDaemon) (void)::prctl(PR_SET_DUMPABLE, 1UL);
}

Status confine(const User& user, std::vector<Grant> grants, Role role) {
  grants.push_back({kRandomDevice, Access::kRead});
  Status status;
  if (kAvailable) {
    ::tzset();  // loads the time zone while its file is accessible
    status.no_new_privs = ::prctl(PR_SET_NO_NEW_PRIVS, 1UL, 0UL, 0UL, 0UL) == 0;
    const LandlockResult landlock = restrict_files(grants);
    status.landlock = landlock.files;
    status.signal_scope = landlock.signals;
  }
  change_user(user, role);
  if (kAvailable) {
    status.no_capabilities = drop_capabilities();
    status.seccomp = restrict_system_calls(role);
  }
  return status;
}

}  // namespace

std::uint32_t Status::to_bits() const noexcept {
  std::uint32_t bits = 0;
  for (std::size_t i = 0; i < kMechanisms.size(); ++i) {
    if (this->*kMechanisms[i].active) bits |= 1U << i;
  }
  return bits;
}

Status Status::from_bits(std::uint32_t bits) noexcept {
  Status status;
  for (std::size_t i = 0; i < kMechanisms.size(); ++i) {
    status.*kMechanisms[i].active = (bits >> i & 1U) != 0;
  }
  return status;
}

std::string Status::to_text() const {
  std::string text;
  for (const Mechanism& mechanism : kMechanisms) {
    if (this->*mechanism.active) text.append(text.empty() ? "" : " ").append(mechanism.name);
  }
  return text;
}

Status confine_daemon(const User& user, const std::vector<std::string>& directories,
                      int state_directory) {
  // /proc identifies the clients. Landlock still denies the files that expose another process's
  // memory, environment or descriptors.
  std::vector<Grant> grants{
      {"/proc", Access::kRead},           {"/dev/null", Access::kOwn},
      {"/etc/localtime", Access::kRead},  {"/usr/share/zoneinfo", Access::kRead},
      {"/usr/lib", Access::kRead},  // to suggest a binary for a hot swap
      {{}, Access::kOwn, state_directory}};
  for (const std::string& path : directories) grants.push_back({path, Access::kOwn});
  return confine(user, std::move(grants), Role::kDaemon);
}

Status confine_history(const User& user, const std::string& repository, bool writable) {
  return confine(user, {{repository, writable ? Access::kOwn : Access::kRead}},
                 writable ? Role::kHistoryWriter : Role::kHistoryReader);
}

void change_history_user(const User& user) { change_user(user, Role::kHistoryWriter); }

}  // namespace vxs::confinement
