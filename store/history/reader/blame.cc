#include "store/history/reader/blame.hh"

#include <algorithm>
#include <map>
#include <utility>

#include "store/base/result.hh"
#include "store/history/format/message_parts.hh"
#include "store/history/format/placeholders.hh"
#include "store/history/format/redaction.hh"
#include "store/history/reader/commit_chain.hh"
#include "store/history/reader/commit_records.hh"
#include "store/history/reader/revision_lookup.hh"
#include "store/history/reader/tree_diff.hh"
#include "store/history/reader/tree_view.hh"

namespace vxs::store::reader {
namespace {

class Blamer {
 public:
  Blamer(const Repository& repository, std::string path)
      : repository_(repository), path_(std::move(path)) {}

  /// Collects the nodes to blame.
  Result<void> collect_nodes(const TreeView& tree, bool with_descendants) {
    const auto top = VXS_TRY(tree.find(path_));
    if (!top) return {};
    std::vector<std::pair<std::string, HistoryNode>> stack{{path_, *top}};
    while (!stack.empty()) {
      const auto [path, node] = std::move(stack.back());
      stack.pop_back();
      bool is_hidden = false;
      auto value = VXS_TRY(tree.value(node, &is_hidden));
      auto meta = VXS_TRY(tree.meta(node));
      pending_.emplace(path, PendingNode{.index = nodes_.size(), .is_hidden = is_hidden});
      nodes_.push_back({path, std::move(value), std::move(meta.perms), {}, {}});
      if (!with_descendants) break;
      auto children = VXS_TRY(tree.children_in_order(node));
      const std::string prefix = path == "/" ? path : path + "/";
      for (auto child = children.rbegin(); child != children.rend(); ++child) {
        stack.emplace_back(prefix + child->name, std::move(child->node));
      }
    }
    return {};
  }

  Result<void> walk_history(const ObjectId& newest) {
    Result<void> status;
    const auto key_filter = [this](const CommitKey& key) { return may_affect_pending(key); };
    const auto prune = [this](const CommitKey& key) { return prune_outside(key, path_); };
    const auto done = walk_chain(repository_, newest, {.key_filters = {key_filter}, .prune = prune},
                                 [&](const CommitHead& head, const std::string&) {
                                   if (!head.is_structural) status = visit_commit(head);
                                   return status && !pending_.empty();
                                 });
    return done ? status : done;
  }

  std::vector<BlamedNode> take_nodes() { return std::move(nodes_); }

 private:
  struct PendingNode {
    std::size_t index = 0;
    bool needs_value = true, needs_perms = true;  // True while not yet attributed.
    bool is_hidden = false;
  };
  using PendingNodes = std::map<std::string, PendingNode, std::less<>>;

  /// Returns true if a commit with this key may have changed a pending node.
  [[nodiscard]] bool may_affect_pending(const CommitKey& key) const {
    if (key.kind == CommitKey::Kind::kSubtree) {
      // Look for a pending node at or below the path. This takes two lookups, because siblings such
      // as "/a-b" sort between "/a" and "/a/b".
      if (key.text == "/") return !pending_.empty();
      if (pending_.contains(key.text)) return true;
      const std::string below = std::string(key.text) + '/';
      const auto first = pending_.lower_bound(below);
      return first != pending_.end() && first->first.starts_with(below);
    }
    const bool is_creation = key.kind == CommitKey::Kind::kNodeCreated;
    if (!is_creation && key.kind != CommitKey::Kind::kNodeWritten) return false;
    const auto node = pending_.find(key.text);
    return node != pending_.end() && (is_creation || node->second.needs_value);
  }

  Result<void> visit_commit(const CommitHead& head) {
    CommitHead parent;  // The root commit is compared with the empty tree.
    if (!head.first_parent.is_null()) {
      const auto read = VXS_TRY(read_commit_head(repository_, head.first_parent));
      parent = read;
    }
    const auto source = VXS_TRY(read_commit(repository_, head.id));
    const std::vector<HistoryCommit> records = expand_records(source);  // Newest first.
    for (const HistoryCommit& record : records) {
      for (const RequestTrailer& request : record.message.requests) {
        if (request.op() == Op::kWrite) attribute_hidden(pending_.find(request.path), record);
      }
    }
    if (head.gap || head.is_boundary) {  // Any hidden value may have been replaced.
      for (auto node = pending_.begin(); node != pending_.end();) attribute_hidden(node++, source);
    }
    return diff_trees(TreeView(repository_, parent.tree), TreeView(repository_, head.tree), path_,
                      [&](const NodeChange& change) {
                        attribute(change, records);
                        return !pending_.empty();
                      });
  }

  /// The trees do not show that one hidden value has replaced another, so any write counts.
  void attribute_hidden(PendingNodes::iterator node, const HistoryCommit& commit) {
    if (node == pending_.end() || !node->second.is_hidden ||
        !std::exchange(node->second.needs_value, false))
      return;
    nodes_[node->second.index].value_change = commit;
    if (!node->second.needs_perms) pending_.erase(node);
  }

  void attribute(const NodeChange& change, const std::vector<HistoryCommit>& records) {
    const auto found = pending_.find(change.path);
    if (found == pending_.end()) return;
    PendingNode& pending = found->second;
    if (pending.needs_value && (change.created || change.value_changed())) {
      const std::string value = format_value(nodes_[pending.index].value);
      nodes_[pending.index].value_change =
          find_last_change(records, change.path, Op::kWrite, &value);
      pending.needs_value = false;
    }
    if (pending.needs_perms && (change.created || change.perms_changed())) {
      nodes_[pending.index].perms_change =
          find_last_change(records, change.path, Op::kPerms, nullptr);
      pending.needs_perms = false;
    }
    if (!pending.needs_value && !pending.needs_perms) pending_.erase(found);
  }

  /// Returns the newest of `records` that created the node or applied `op` to it. A record's
  /// request list may be truncated and omit the change. Therefore, if no record lists the change,
  /// or the listed value differs from `value`, this prefers the newest record with a truncated
  /// list.
  static const HistoryCommit& find_last_change(const std::vector<HistoryCommit>& records,
                                               std::string_view path, Op op,
                                               const std::string* value) {
    const HistoryCommit* truncated = nullptr;
    for (const HistoryCommit& record : records) {
      const std::vector<RequestTrailer>& requests = record.message.requests;
      const auto last =
          std::ranges::find_if(requests.rbegin(), requests.rend(), [&](const auto& r) {
            return r.path == path && (r.op() == Op::kCreate || r.op() == op) && !r.repeats_value();
          });
      if (last != requests.rend()) {
        const bool matches_value =
            value == nullptr || last->new_value() == *value ||
            (last->new_value() == kRedacted && *value == format_value(kRedacted)) ||
            (last->new_value().starts_with(kOmitted) && *value == format_value(kOmitted));
        return truncated == nullptr || matches_value ? record : *truncated;
      }
      const bool is_complete = std::ranges::all_of(requests, &RequestTrailer::is_listed);
      if (!is_complete && truncated == nullptr) truncated = &record;
    }
    return truncated == nullptr ? records.front() : *truncated;
  }

  const Repository& repository_;
  std::string path_;
  std::vector<BlamedNode> nodes_;
  PendingNodes pending_;
};

}  // namespace

Result<std::vector<BlamedNode>> blame(const Repository& repository, const ObjectId& head,
                                      const std::string& path, bool with_descendants) {
  const auto commit = VXS_TRY(read_commit_head(repository, head));
  Blamer blamer(repository, path);
  VXS_TRY(blamer.collect_nodes(TreeView(repository, commit.tree), with_descendants));
  VXS_TRY(blamer.walk_history(head));
  return blamer.take_nodes();
}

}  // namespace vxs::store::reader
