#include "tools/vxs/state_place.hh"

#include <algorithm>
#include <cstdlib>
#include <filesystem>
#include <fstream>

#include "store/journal/load_state.hh"
#include "tools/vxs/permission.hh"

namespace vxs::tools {
namespace {

using protocol::Access;
using protocol::PermEntry;

store::Tree first_tree(store::TreeStats& stats, store::PermTable& perms, DomId control) {
  const PermEntry owner{.domid = control, .access = Access::kNone};
  const PermEntry anybody{.domid = kDomIdAny, .access = Access::kRead};
  const store::PermRef own = perms.intern(std::array{owner});
  return {stats, own, own, perms.intern(std::array{owner, anybody})};
}

}  // namespace

StateTree::StateTree(DomId control) : tree_(first_tree(stats_, perms_, control)) {}

reader::ReadResult<store::RecoveryReport> load_state(const std::string& directory,
                                                     StateTree& state) {
  // Otherwise an inaccessible journal could be mistaken for an absent one.
  if (const auto denied = read_denied(directory)) return reader::unreadable(*denied);
  // Retry, because a running daemon deletes old files when it writes a checkpoint.
  constexpr int kReadings = 5;
  const auto env = store::make_posix_env();
  const store::Tree empty = state.tree();
  for (int reading = 1;; ++reading) {
    store::RecoveryReport report;
    state.tree() = empty;
    const auto loaded =
        store::load_state(*env, directory, running_boot(), state.perms(), state.tree(), report);
    if (loaded) return report;
    if (reading == kReadings) return reader::unreadable(loaded.error().message);
  }
}

std::string journal_directory(const CommonOptions& common, const Location& location,
                              const DaemonStatus* daemon) {
  std::error_code error;
  if (daemon != nullptr &&
      std::filesystem::equivalent(told(*daemon, "state-dir"), location.state_dir, error)) {
    return std::string(told(*daemon, "journal-dir"));
  }
  return common.state_dir.empty() ? location.journal_dir : location.state_dir + "/journal";
}

std::string_view told(const DaemonStatus& status, std::string_view key) {
  const auto line = std::find_if(status.begin(), status.end(),
                                 [&](const auto& each) { return each.first == key; });
  return line == status.end() ? std::string_view() : std::string_view(line->second);
}

std::uint64_t told_number(const DaemonStatus& status, std::string_view key) {
  return std::strtoull(std::string(told(status, key)).c_str(), nullptr, 10);
}

std::string running_boot() {
  std::ifstream file("/proc/sys/kernel/random/boot_id");
  std::string boot;
  std::getline(file, boot);
  return boot;
}

}  // namespace vxs::tools
