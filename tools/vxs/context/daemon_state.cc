#include "tools/vxs/context/daemon_state.hh"

#include <algorithm>
#include <cstdlib>
#include <filesystem>

#include "store/base/read_text.hh"
#include "store/base/text.hh"
#include "store/journal/load_state.hh"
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
  if (const auto denied = read_permission_error(directory)) return io_error(*denied);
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
    if (attempt == kMaxAttempts) return io_error(loaded.error().message);
  }
}

std::string journal_directory(const CommonOptions& common, const Location& location,
                              const DaemonStatus* daemon) {
  std::error_code error;
  if (daemon != nullptr &&
      std::filesystem::equivalent(status_value(*daemon, "state-dir"), location.state_dir, error)) {
    return std::string(status_value(*daemon, "journal-dir"));
  }
  return common.state_dir.empty() ? location.journal_dir : location.state_dir + "/journal";
}

std::string_view status_value(const DaemonStatus& status, std::string_view key) {
  const auto line = std::find_if(status.begin(), status.end(),
                                 [&](const auto& entry) { return entry.first == key; });
  return line == status.end() ? std::string_view() : std::string_view(line->second);
}

std::uint64_t status_number(const DaemonStatus& status, std::string_view key) {
  return std::strtoull(std::string(status_value(status, key)).c_str(), nullptr, 10);
}

std::string current_boot_id() {
  return std::string(trim(read_text("/proc/sys/kernel/random/boot_id").value_or("")));
}

}  // namespace vxs::tools
