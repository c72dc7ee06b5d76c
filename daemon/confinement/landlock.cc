#include "daemon/confinement/landlock.hh"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "store/base/descriptor.hh"

namespace vxs::confinement {
namespace {

// The build host's kernel headers may be older than the running kernel, so the interface is
// declared here. The system call numbers are the same on all architectures.
constexpr long kCreateRuleset = 444;
constexpr long kAddRule = 445;
constexpr long kRestrictSelf = 446;
constexpr unsigned long kQueryVersion = 1;
constexpr unsigned long kRulePathBeneath = 1;

struct RulesetAttributes {
  std::uint64_t files = 0;
  std::uint64_t network = 0;
  std::uint64_t scopes = 0;
};
struct [[gnu::packed]] PathRule {
  std::uint64_t rights;
  std::int32_t fd;
};

constexpr std::uint64_t kExecute = 1U << 0U;
constexpr std::uint64_t kWriteFile = 1U << 1U;
constexpr std::uint64_t kReadFile = 1U << 2U;
constexpr std::uint64_t kReadDirectory = 1U << 3U;
constexpr std::uint64_t kRemoveDirectory = 1U << 4U;
constexpr std::uint64_t kRemoveFile = 1U << 5U;
constexpr std::uint64_t kMakeDirectory = 1U << 7U;
constexpr std::uint64_t kMakeFile = 1U << 8U;
constexpr std::uint64_t kMakeSymlink = 1U << 12U;
constexpr std::uint64_t kReparent = 1U << 13U;
constexpr std::uint64_t kTruncate = 1U << 14U;
constexpr std::uint64_t kDeviceIoctl = 1U << 15U;
/// The only rights that a rule for a file other than a directory may contain.
constexpr std::uint64_t kFileRights = kWriteFile | kReadFile | kTruncate;

constexpr std::uint64_t kScopeSignals = 1U << 1U;

/// Version 1 (Linux 5.13 to 5.18) forbids every rename between directories, which Git needs.
constexpr long kOldestVersion = 2;

/// Returns everything that this version of Landlock can deny.
RulesetAttributes restrictions_of(long version) {
  const std::uint64_t newest = version >= 5 ? kDeviceIoctl : version >= 3 ? kTruncate : kReparent;
  return {.files = 2 * newest - 1, .scopes = version >= 6 ? kScopeSignals : 0};
}

std::uint64_t rights_of(Access access) {
  constexpr std::uint64_t kModify = kWriteFile | kTruncate | kMakeFile | kRemoveFile |
                                    kMakeDirectory | kRemoveDirectory | kReparent;
  return kReadFile | kReadDirectory | (access == Access::kOwn ? kModify : 0) |
         (access == Access::kRun ? kExecute : 0) |
         (access == Access::kLink ? kModify | kMakeSymlink : 0);
}

}  // namespace

LandlockResult restrict_files(const std::vector<Grant>& grants) {
  const long version = ::syscall(kCreateRuleset, nullptr, 0UL, kQueryVersion);
  if (version < kOldestVersion) return {};
  const RulesetAttributes attributes = restrictions_of(version);
  const Descriptor ruleset(
      static_cast<int>(::syscall(kCreateRuleset, &attributes, sizeof attributes, 0UL)));
  if (!ruleset) return {};
  for (const Grant& grant : grants) {
    Descriptor file;
    struct stat status {};
    if (grant.directory < 0) {
      file.reset(::open(grant.path.c_str(), O_PATH | O_CLOEXEC));
      if (!file || ::fstat(file.get(), &status) != 0) continue;
    }
    const bool is_directory = !file || S_ISDIR(status.st_mode);
    const std::uint64_t valid = attributes.files & (is_directory ? ~0ULL : kFileRights);
    const PathRule rule{.rights = rights_of(grant.access) & valid,
                        .fd = file ? file.get() : grant.directory};
    // This fails for pipes and memfds, which Landlock does not restrict.
    (void)::syscall(kAddRule, long{ruleset.get()}, kRulePathBeneath, &rule, 0UL);
  }
  if (::syscall(kRestrictSelf, long{ruleset.get()}, 0UL) != 0) return {};
  return {.files = true, .signals = attributes.scopes != 0};
}

}  // namespace vxs::confinement
