#include "store/history/reader/load_tree.hh"

#include <algorithm>
#include <utility>

#include "protocol/credentials.hh"
#include "protocol/escape.hh"
#include "store/base/result.hh"
#include "store/history/format/complete_part.hh"
#include "store/history/format/epochs.hh"
#include "store/history/format/newest_seq.hh"
#include "store/history/format/placeholders.hh"
#include "store/history/format/redaction.hh"
#include "store/history/git/repository_files.hh"
#include "store/history/reader/revision_lookup.hh"
#include "store/history/reader/tree_view.hh"
#include "store/state/seq_jump.hh"

namespace vxs::store {
namespace {

using reader::HistoryChild;
using reader::HistoryNode;

class TreeLoader {
 public:
  TreeLoader(const reader::TreeView& view, PermTable& perms, Tree& tree, Seq seq,
             std::vector<std::string>& missing, const OlderState* older)
      : view_(view), perms_(perms), tree_(tree), seq_(seq), missing_(missing), older_(older) {}

  Result<void> load() {
    std::vector<std::string> old_paths;
    for (NodeCursor child(tree_.root()); child; child.next()) {
      old_paths.push_back('/' + std::string(child->name()));
    }
    for (const std::string& path : old_paths) (void)apply(ChangeKind::kRemove, path);
    for (const char* path : {"@releaseDomain", "@introduceDomain", "/"}) {
      const auto node = VXS_TRY(view_.find(path));
      if (!node)
        return io_error(std::string("cannot load the tree from the history: missing node ") + path);
      VXS_TRY(load_node(path, *node));
    }
    // Load depth first, so that parents precede their children and siblings keep their creation
    // order.
    while (!pending_.empty()) {
      const HistoryChild next = std::move(pending_.back());
      pending_.pop_back();
      VXS_TRY(load_node(next.name, next.node));
    }
    return {};
  }

 private:
  Result<void> load_node(const std::string& path, const HistoryNode& node) {
    const auto meta = VXS_TRY(view_.meta(node));
    const std::string value = load_value(path, node, meta.created.seq);
    const PermRef perms = perms_.intern(meta.perms);
    const bool already_exists = path == "/" || node.kind == HistoryNode::Kind::kSpecial;
    const bool loaded = already_exists ? (path != "/" || apply(ChangeKind::kWrite, path, value)) &&
                                             apply(ChangeKind::kSetPerms, path, {}, perms)
                                       : tree_.load(path, value, perms, seq_);
    if (!loaded) {
      return io_error("cannot load the tree from the history: invalid node " +
                      protocol::escaped(path));
    }
    auto children = VXS_TRY(view_.children_in_order(node));
    const std::string prefix = path == "/" ? path : path + '/';
    for (auto child = children.rbegin(); child != children.rend(); ++child) {
      pending_.push_back({prefix + child->name, std::move(child->node)});
    }
    return {};
  }

  bool apply(ChangeKind kind, std::string_view path, std::string_view value = {},
             const PermRef& perms = {}) {
    return tree_.apply({.kind = kind, .path = path, .value = value, .perms = perms}, seq_);
  }

  std::string load_value(const std::string& path, const HistoryNode& node, Seq created) {
    bool is_omitted = false;
    auto value = view_.value(node, &is_omitted);
    if (value && !is_omitted) return *std::move(value);
    missing_.push_back(path);
    // Fall back on the older value, although it may be stale. Do not use it if the node was created
    // after the older state: that is a different node, possibly with a different owner.
    const Node* const older =
        older_ != nullptr && created <= older_->seq ? older_->tree.find(path) : nullptr;
    if (older == nullptr) return {};
    // If credentials were masked, the rest of the value must match. Otherwise the older value
    // could, for example, refer to a different disk.
    const bool is_masked = value && *value != kRedacted && !value->starts_with(kOmitted);
    const auto matches = [&](protocol::CredentialForms forms) {
      return protocol::mask_credentials(older->value(), forms) == *value;
    };
    if (is_masked && !matches(protocol::kDiskForms) && !matches(protocol::kGeneralForms) &&
        !matches(protocol::kAllForms))
      return {};
    return std::string(older->value());
  }

  const reader::TreeView& view_;
  PermTable& perms_;
  Tree& tree_;
  Seq seq_;
  std::vector<std::string>& missing_;
  const OlderState* older_;
  std::vector<HistoryChild> pending_;  // Nodes still to load. `name` holds the full path.
};

}  // namespace

Result<Seq> load_tree_from_history(const std::string& repository, PermTable& perms, Tree& tree,
                                   std::vector<std::string>& missing, const OlderState* older) {
  auto opened = VXS_TRY(reader::Repository::open(repository));
  VXS_TRY(opened.limit_to_complete_part());
  const CompletePart* const part = opened.complete_part();
  if (part != nullptr && part->latest.is_null())
    return damaged("cannot load the tree from the history: its newest commits are missing");
  const auto env = make_posix_env();
  RepositoryFiles files(*env, repository, false);
  const auto read_head = [&](const ObjectId& id) { return reader::read_commit_head(opened, id); };
  auto newest = (part != nullptr ? part->latest : opened.main_head()).and_then(read_head);
  if (!newest &&
      part == nullptr) {  // If only the ref is damaged, the recorded head takes its place.
    const auto recorded = VXS_TRY(read_recorded_heads(files));
    if (!recorded.empty()) newest = read_head(recorded.front().heads[kMainBranch]);
  }
  const auto head = VXS_TRY(newest);
  // After damage, `main` may point to an older commit. Its tree is then not the latest state.
  const auto epochs = VXS_TRY(read_epochs(files));
  if (!epochs.empty() && epochs.back().awaits_snapshot() && epochs.back().start.seq > head.seq) {
    return damaged("cannot load the tree from the history: its newest commits were set aside");
  }
  if (head.seq == 0)
    return io_error(
        "cannot load the tree from the history: the head of main has no sequence number");
  const reader::TreeView view(opened, head.tree);
  const Seq seq = std::max(head.seq, newest_history_seq(*env, repository).value_or(0)) + kSeqJump;
  VXS_TRY(TreeLoader(view, perms, tree, seq, missing, older).load());
  return seq;
}

}  // namespace vxs::store
