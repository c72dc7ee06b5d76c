#include "store/history_reader/blame.hh"

#include <algorithm>
#include <map>

#include "store/history/commit_message.hh"
#include "store/history/redaction.hh"
#include "store/history_reader/fold.hh"
#include "store/history_reader/line.hh"
#include "store/history_reader/main_line.hh"
#include "store/history_reader/requests.hh"
#include "store/history_reader/tree_diff.hh"
#include "store/history_reader/tree_view.hh"

namespace vxs::store::reader {
namespace {

class Blamer {
 public:
  Blamer(const Repository& repository, std::string path)
      : repository_(repository), path_(std::move(path)) {}

  /// Collects the nodes to blame.
  ReadResult<void> list(const TreeView& tree) {
    const auto top = tree.find(path_);
    if (!top) return tl::make_unexpected(top.error());
    if (!*top) return {};
    std::vector<std::pair<std::string, HistoryNode>> stack{{path_, **top}};
    while (!stack.empty()) {
      const auto [path, node] = std::move(stack.back());
      stack.pop_back();
      auto value = tree.value(node);
      if (!value) return tl::make_unexpected(value.error());
      auto meta = tree.meta(node);
      if (!meta) return tl::make_unexpected(meta.error());
      open_.emplace(path, Open{nodes_.size()});
      nodes_.push_back({path, *std::move(value), std::move(meta->perms), {}, {}});
      auto children = tree.children_in_order(node);
      if (!children) return tl::make_unexpected(children.error());
      const std::string prefix = path == "/" ? path : path + "/";
      for (auto child = children->rbegin(); child != children->rend(); ++child) {
        stack.emplace_back(prefix + child->name, std::move(child->node));
      }
    }
    return {};
  }

  ReadResult<void> explain(const ObjectId& newest) {
    ReadResult<void> looked;
    const auto wants = [this](const CommitKey& key) { return may_explain(key); };
    const auto done = walk_line(repository_, newest, {.wants = {wants}},
                                [&](const CommitHead& head, const std::string&) {
                                  if (!head.split) looked = look_at(head);
                                  return looked && !open_.empty();
                                });
    return done ? looked : done;
  }

  std::vector<BlamedNode> take() { return std::move(nodes_); }

 private:
  struct Open {
    std::size_t index = 0;
    bool value = true, perms = true;  // True while not yet attributed.
  };

  /// Returns true if a commit with this key may have changed a pending node.
  [[nodiscard]] bool may_explain(const CommitKey& key) const {
    if (key.kind == CommitKey::Kind::kAll) {
      // Look for a pending node at or below the path. This takes two lookups, because siblings such
      // as "/a-b" sort between "/a" and "/a/b".
      if (key.text == "/") return !open_.empty();
      if (open_.contains(key.text)) return true;
      const std::string below = std::string(key.text) + '/';
      const auto first = open_.lower_bound(below);
      return first != open_.end() && first->first.starts_with(below);
    }
    const bool is_made = key.kind == CommitKey::Kind::kMade;
    if (!is_made && key.kind != CommitKey::Kind::kWritten) return false;
    const auto node = open_.find(key.text);
    return node != open_.end() && (is_made || node->second.value);
  }

  ReadResult<void> look_at(const CommitHead& head) {
    CommitHead parent;  // The root commit is compared with the empty tree.
    if (!head.first_parent.is_null()) {
      const auto read = read_commit_head(repository_, head.first_parent);
      if (!read) return tl::make_unexpected(read.error());
      parent = *read;
    }
    const bool is_merge = !head.second_parent.is_null();
    const auto author = read_commit(repository_, is_merge ? head.second_parent : head.id);
    if (!author) return tl::make_unexpected(author.error());
    const std::vector<HistoryCommit> records = unfold(*author);  // Newest first.
    return diff_trees(TreeView(repository_, parent.tree), TreeView(repository_, head.tree), path_,
                      [&](const NodeChange& change) {
                        attribute(change, records, is_merge ? head.id : ObjectId{});
                        return !open_.empty();
                      });
  }

  void attribute(const NodeChange& change, const std::vector<HistoryCommit>& records,
                 const ObjectId& merge) {
    const auto found = open_.find(change.path);
    if (found == open_.end()) return;
    Open& open = found->second;
    if (open.value && (change.created || change.value_changed())) {
      const std::string value = shown_value(nodes_[open.index].value);
      nodes_[open.index].value_by = {last_to(records, change.path, "write", &value), merge};
      open.value = false;
    }
    if (open.perms && (change.created || change.perms_changed())) {
      nodes_[open.index].perms_by = {last_to(records, change.path, "perms", nullptr), merge};
      open.perms = false;
    }
    if (!open.value && !open.perms) open_.erase(found);
  }

  /// Returns the newest of `records` that created the node or applied `op` to it. Long request
  /// lists are truncated, so the change may not be listed: if no record lists it, or the listed
  /// value differs from `value`, the newest record with a truncated list is preferred.
  static const HistoryCommit& last_to(const std::vector<HistoryCommit>& records,
                                      std::string_view path, std::string_view op,
                                      const std::string* value) {
    const HistoryCommit* silent = nullptr;
    for (const HistoryCommit& record : records) {
      const CommitRequests said = requests_of(record);
      const auto last = std::ranges::find_if(
          said.requests.rbegin(), said.requests.rend(),
          [&](const auto& r) { return r.path == path && (r.op == "create" || r.op == op); });
      if (last != said.requests.rend()) {
        const bool is_left =
            value == nullptr || last->outcome == *value ||
            (last->outcome == kRedacted && *value == shown_value(kRedacted)) ||
            (last->outcome.starts_with(kLeftOut) && *value == shown_value(kLeftOut));
        return silent == nullptr || is_left ? record : *silent;
      }
      if (!said.complete && silent == nullptr) silent = &record;
    }
    return silent == nullptr ? records.front() : *silent;
  }

  const Repository& repository_;
  std::string path_;
  std::vector<BlamedNode> nodes_;
  std::map<std::string, Open, std::less<>> open_;
};

}  // namespace

ReadResult<std::vector<BlamedNode>> blame(const Repository& repository, const ObjectId& head,
                                          const std::string& path) {
  const auto commit = read_commit_head(repository, head);
  if (!commit) return tl::make_unexpected(commit.error());
  Blamer blamer(repository, path);
  if (auto done = blamer.list(TreeView(repository, commit->tree)); !done) {
    return tl::make_unexpected(done.error());
  }
  if (auto done = blamer.explain(head); !done) return tl::make_unexpected(done.error());
  return blamer.take();
}

}  // namespace vxs::store::reader
