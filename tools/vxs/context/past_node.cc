#include "tools/vxs/context/past_node.hh"

#include <fmt/format.h>

#include <optional>
#include <utility>

#include "store/history/reader/commit_chain.hh"
#include "store/xen/paths.hh"
#include "tools/vxs/context/missing.hh"

namespace vxs::tools {
namespace {

/// Returns the commit that last removed `target`, which does not exist at `newest`.
Result<std::optional<reader::CommitHead>> find_removal(const reader::Repository& repository,
                                                       const store::ObjectId& newest,
                                                       const ResolvedPath& target) {
  reader::ChainQuery query{.after_seq = target.vm.from_seq,
                           .prune = reader::prune_other_kinds(store::CommitKey::Kind::kSubtree)};
  query.key_filters.emplace_back([&](const store::CommitKey& key) {
    return key.kind == store::CommitKey::Kind::kSubtree && store::may_touch(key, target.path);
  });
  std::optional<reader::CommitHead> removal;
  Result<std::optional<reader::HistoryNode>> before;
  const auto visit = [&](const reader::CommitHead& commit, const std::string&) {
    if (commit.first_parent.is_null() || commit.is_boundary) return false;
    before = tree_at(repository, commit.first_parent, target)
                 .and_then([&](const reader::TreeView& tree) { return tree.find(target.path); });
    if (before && *before) removal = commit;
    return before && !removal;
  };
  VXS_TRY(reader::walk_chain(repository, newest, query, visit));
  VXS_TRY(before);
  return removal;
}

Result<std::optional<PastNode>> read_past_node(const Context& context,
                                               const reader::Repository& repository,
                                               const Moment& moment, const ResolvedPath& target,
                                               Extent extent) {
  const store::ObjectId& commit = moment.commit;
  const auto tree = VXS_TRY(tree_at(repository, commit, target));
  auto stale = VXS_TRY(check_nodes(context, moment, tree, target.path, extent));
  const auto node = VXS_TRY(tree.find(target.path));
  if (!node) return std::nullopt;
  return PastNode{commit, tree, target.path, *node, std::move(stale)};
}

}  // namespace

void require_node(const Context& context, const std::string& path) {
  const auto is_covered = [path](const reader::Repository& log) -> Result<bool> {
    const auto head = VXS_TRY(log.main_head());
    const auto target = VXS_TRY(resolve_path(log, head, path));
    const auto tree = VXS_TRY(tree_at(log, head, target));
    const auto node = VXS_TRY(tree.find(target.path));
    if (node || target.vm.to_seq != ~Seq{0}) return true;
    return VXS_TRY(find_removal(log, head, target)).has_value();
  };
  context.source.require(path, [is_covered](const reader::Repository& log) {
    const auto covered = is_covered(log);
    return covered ? *covered : covered.error().kind != Error::Kind::kNotFound;
  });
}

Result<PastNode> find_past_node(const Context& context, const reader::Repository& repository,
                                const std::string& path, const std::string& revision, Extent extent,
                                IfDestroyed if_destroyed) {
  const Moment moment = VXS_TRY(select_moment(context, repository, revision));
  const auto target = VXS_TRY(resolve_path(repository, moment.commit, path));
  auto node = VXS_TRY(read_past_node(context, repository, moment, target, extent));
  if (node) return *std::move(node);
  const std::string when = revision.empty() ? "" : " at revision " + revision;
  const auto removal = VXS_TRY(find_removal(repository, moment.commit, target));
  if (!removal) return absent_node(repository, path, when);
  const Seq last_seq = VXS_TRY(reader::read_commit_head(repository, removal->first_parent)).seq;
  const bool is_destroyed = target.vm.to_seq != ~Seq{0};
  if (is_destroyed && revision.empty() && if_destroyed == IfDestroyed::kUseLastState) {
    context.limits.add(
        {Limit::Kind::kSource,
         fmt::format("the VM has been destroyed; showing {} at #{}, before its removal", path,
                     last_seq)});
    const Moment before{{}, removal->first_parent};
    auto last = VXS_TRY(read_past_node(context, repository, before, target, extent));
    if (last) return *std::move(last);
  }
  // The name may select another VM at the end of the history.
  std::string operand = target.path;
  if (target.vm.from_seq != 0)
    operand.replace(0, xen::domain_path(target.vm.domid).size(),
                    instance_operand(target.vm.domid, last_seq) + ':');
  return not_found(fmt::format("{} does not exist{}: it has been removed", path, when),
                   fmt::format("use '--at {}' for its last state, or run 'vxs log {}'", last_seq,
                               shell_word(operand)));
}

}  // namespace vxs::tools
