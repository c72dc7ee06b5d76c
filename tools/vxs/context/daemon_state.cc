#include "tools/vxs/context/daemon_state.hh"

#include <filesystem>

#include "store/base/error_text.hh"
#include "store/base/read_text.hh"
#include "store/base/text.hh"
#include "store/journal/recovery/load_state.hh"
#include "tools/vxs/output/permission.hh"

namespace vxs::tools {
namespace {

using protocol::Access;
using protocol::PermEntry;

store::Tree make_initial_tree(store::TreeStats& stats, store::PermTable& perms,
                              DomId control_domid) {
  const PermEntry owner{.domid = control_domid, .access = Access::kNone};
  const PermEntry world_readable{.domid = kDomIdAny, .access = Access::kRead};
  const store::PermRef owner_only = perms.intern(std::array{owner});
  return {stats, owner_only, owner_only, perms.intern(std::array{owner, world_readable})};
}

}  // namespace

StateTree::StateTree(DomId control_domid)
    : tree_(make_initial_tree(stats_, perms_, control_domid)) {}

Result<store::RecoveryReport> load_state(const std::string& directory, StateTree& state) {
  // Check the permissions first, so that an inaccessible journal is not mistaken for an absent one.
  if (const auto denied = read_permission_error(directory)) return tl::unexpected(*denied);
  // Retry, because a running daemon deletes old files when it writes a checkpoint, so a file can
  // disappear while the state is being loaded.
  constexpr int kMaxAttempts = 5;
  const auto env = make_posix_env();
  const store::Tree empty = state.tree();
  for (int attempt = 1;; ++attempt) {
    store::RecoveryReport report;
    state.tree() = empty;
    const auto loaded =
        store::load_state(*env, directory, current_boot_id(), state.perms(), state.tree(), report);
    if (loaded) return report;
    if (attempt == kMaxAttempts) return with_kind(Error::Kind::kIo, loaded.error());
  }
}

std::string journal_directory(const CommonOptions& common, const Location& location,
                              const client::Status* daemon) {
  std::error_code error;
  if (daemon != nullptr &&
      std::filesystem::equivalent(daemon->state_dir.value_or(""), location.state_dir, error)) {
    return daemon->journal_dir.value_or("");
  }
  return common.state_dir.empty() ? location.journal_dir : location.state_dir + "/journal";
}

std::string current_boot_id() {
  return std::string(trim(read_text("/proc/sys/kernel/random/boot_id").value_or("")));
}

Result<void> check_journal_is_complete(const Result<client::Status>& daemon,
                                       const std::string& directory) {
  if (!daemon || daemon->journal_dir != directory) return {};
  if (daemon->journal_overflow_bytes.value_or(0) == 0) return {};
  return with_hint(io_error("cannot read the journal in " + directory +
                            ": its filesystem is full, so the daemon holds a part of it in memory"),
                   "free some space and try again");
}

}  // namespace vxs::tools
