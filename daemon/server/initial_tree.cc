#include "daemon/server/initial_tree.hh"

#include <array>
#include <vector>

namespace vxs::daemon {
namespace {

using protocol::Access;
using protocol::PermEntry;
using store::Change;
using store::ChangeKind;

store::PermRef owner_only_perms(store::PermTable& perms, DomId control) {
  return perms.intern(std::array{PermEntry{.domid = control, .access = Access::kNone}});
}
store::PermRef world_readable_perms(store::PermTable& perms, DomId control) {
  return perms.intern(std::array{PermEntry{.domid = control, .access = Access::kNone},
                                 PermEntry{.domid = kDomIdAny, .access = Access::kRead}});
}

Change set_perms_change(std::string_view path, store::PermRef perms) {
  return Change{.kind = ChangeKind::kSetPerms,
                .implicit = true,
                .path = path,
                .value = {},
                .perms = std::move(perms)};
}
Change create_change(std::string_view path, store::PermRef perms) {
  return Change{.kind = ChangeKind::kCreate,
                .implicit = true,
                .path = path,
                .value = {},
                .perms = std::move(perms)};
}

}  // namespace

store::Tree initial_tree(store::TreeStats& stats, store::PermTable& perms, DomId control) {
  return {stats, owner_only_perms(perms, control), owner_only_perms(perms, control),
          world_readable_perms(perms, control)};
}

Result<void, protocol::ErrorCode> commit_initial_tree(Server& server) {
  store::PermTable& perms = server.head().perm_table();
  const DomId control = server.domains().control_domid();
  const store::PermRef owner_only = owner_only_perms(perms, control);
  std::vector<Change> changes{
      set_perms_change("/", owner_only), set_perms_change("@introduceDomain", owner_only),
      set_perms_change("@releaseDomain", world_readable_perms(perms, control))};
  // If the journal was not writable at start-up, a client may have created these nodes first.
  for (const std::string_view path : {"/tool", "/tool/xenstored"}) {
    if (server.head().tree().find(path) == nullptr)
      changes.push_back(create_change(path, owner_only));
  }
  return server.commit_daemon(changes, "create initial tree");
}

}  // namespace vxs::daemon
