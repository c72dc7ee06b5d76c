#include "daemon/server/quotas/read_set.hh"

#include "protocol/path.hh"

namespace vxs::daemon {

using transactions::OperationKind;

ReadSet::ReadSet(std::span<const transactions::LoggedOperation> log) {
  for (const auto& logged : log) {
    paths_.emplace(logged.operation.path);
    const OperationKind kind = logged.operation.kind;
    if (kind == OperationKind::kDirectory || kind == OperationKind::kDirectoryPart) {
      directories_.emplace(logged.operation.path);
    }
  }
}

bool ReadSet::may_conflict_with(std::string_view path) const {
  if (paths_.contains(path)) return true;
  if (directories_.contains(protocol::parent_path(path))) return true;
  // Check whether `path` is an ancestor of an accessed path. Removing an ancestor removes the whole
  // subtree, and an ancestor's permissions can determine a reply.
  const std::string prefix = path == "/" ? "/" : std::string(path) + '/';
  const auto next = paths_.lower_bound(prefix);
  return next != paths_.end() && next->starts_with(prefix);
}

}  // namespace vxs::daemon
