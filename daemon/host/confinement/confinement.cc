#include "daemon/host/confinement/confinement.hh"

#include <link.h>
#include <linux/capability.h>
#include <sys/auxv.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <array>
#include <ctime>
#include <filesystem>
#include <system_error>

#include "daemon/host/confinement/landlock.hh"
#include "daemon/host/confinement/system_calls.hh"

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
  // This needs CAP_SETPCAP. It is only a second defence, because no_new_privs already stops uid 0
  // from regaining capabilities through exec.
  for (unsigned long capability = 0; ::prctl(PR_CAPBSET_DROP, capability, 0UL, 0UL, 0UL) == 0;) {
    ++capability;
  }
  // Clearing the permitted set also clears the ambient set.
  __user_cap_header_struct header{.version = _LINUX_CAPABILITY_VERSION_3, .pid = 0};
  const std::array<__user_cap_data_struct, _LINUX_CAPABILITY_U32S_3> none{};
  return ::syscall(SYS_capset, &header, none.data()) == 0;
}

/// Allows a dynamically linked program to start. The grants name directories, because a package
/// upgrade replaces the files in them.
void grant_shared_libraries(std::vector<Grant>& grants) {
  for (const char* path : {"/etc/ld.so.cache", "/lib", "/lib64", "/usr/lib", "/usr/lib64",
                           "/usr/local/lib", "/usr/local/lib64"}) {
    grants.push_back({path, Access::kList});
  }
  const auto add_object = [](dl_phdr_info* object, std::size_t /*size*/, void* context) {
    if (object->dlpi_name[0] != '/') return 0;  // the program itself, or the vDSO
    std::error_code ignored;
    const bool is_loader = object->dlpi_addr == ::getauxval(AT_BASE);
    static_cast<std::vector<Grant>*>(context)->push_back(
        {std::filesystem::canonical(object->dlpi_name, ignored).parent_path(),
         is_loader ? Access::kExecute : Access::kRead});
    return 0;
  };
  (void)::dl_iterate_phdr(add_object, &grants);
}

Status confine(const std::vector<Grant>& grants, Role role) {
  if (!kAvailable) return {};
  ::tzset();  // loads the time zone while its file is accessible
  Status status;
  status.no_new_privs = ::prctl(PR_SET_NO_NEW_PRIVS, 1UL, 0UL, 0UL, 0UL) == 0;
  const LandlockResult landlock = restrict_files(grants);
  status.landlock = landlock.files;
  status.signal_scope = landlock.signals;
  status.no_capabilities = drop_capabilities();
  status.seccomp = restrict_system_calls(role);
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

Status confine_daemon(const DaemonPolicy& policy) {
  // /proc identifies the clients. Landlock still denies the files that expose another process's
  // memory, environment or descriptors.
  std::vector<Grant> grants{{"/proc", Access::kRead},
                            {"/dev/null", Access::kWrite},
                            {"/etc/localtime", Access::kRead},
                            {"/usr/share/zoneinfo", Access::kRead}};
  const auto add = [&grants](const std::vector<std::string>& paths, Access access) {
    for (const std::string& path : paths) grants.push_back({path, access});
  };
  add(policy.directories, Access::kOwnWithSockets);
  const auto add_open = [&grants](const std::vector<int>& directories, Access access) {
    for (const int fd : directories) grants.push_back({{}, access, fd});
  };
  add_open(policy.open_directories, Access::kOwnWithSockets);
  add_open(policy.open_writable, Access::kWrite);
  add(policy.writable, Access::kWrite);
  add(policy.readable, Access::kRead);
  add(policy.programs, Access::kExecute);
  if (policy.xen) {
    add({"/dev/xen/evtchn", "/dev/xen/gntdev", "/dev/xen/privcmd", "/dev/xen/hypercall",
         "/proc/xen/privcmd", "/proc/xen/xsd_kva"},
        Access::kDevice);
    add({"/sys/hypervisor"}, Access::kRead);
  }
  grant_shared_libraries(grants);
  return confine(grants, Role::kDaemon);
}

Status confine_history(const std::string& repository, bool writable) {
  return confine({{repository, writable ? Access::kOwn : Access::kList}},
                 writable ? Role::kHistoryWriter : Role::kHistoryReader);
}

}  // namespace vxs::confinement
