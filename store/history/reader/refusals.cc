#include "store/history/reader/refusals.hh"

#include <algorithm>
#include <utility>

#include "protocol/path.hh"
#include "store/base/numbers.hh"
#include "store/history/format/refusal.hh"
#include "store/history/format/report_marks.hh"
#include "store/history/reader/commit_records.hh"
#include "store/history/reader/tree_view.hh"
#include "store/xen/place.hh"

namespace vxs::store::reader {
namespace {

/// Limits the work of each query, whatever the clients have done.
constexpr unsigned kMaxRefusalQueryCommits = 256;

/// Like walk_chain(), but parses the commits, and ends after `limit` of them.
Result<void> walk_parsed_commits(const Repository& repository, const ObjectId& newest,
                                 const ChainQuery& query,
                                 const std::function<Result<bool>(const HistoryCommit&)>& visit,
                                 unsigned limit = kMaxRefusalQueryCommits) {
  Result<bool> proceeds = true;
  unsigned count = 0;
  VXS_TRY(walk_chain(repository, newest, query, [&](const CommitHead& head, const std::string&) {
    proceeds = read_commit(repository, head.id).and_then(visit);
    return proceeds.value_or(false) && ++count < limit;
  }));
  VXS_TRY(proceeds);
  return {};
}

/// Returns the refusal if `commit` is a denied request with a complete, valid path.
std::optional<Refusal> parse_node_denial(const HistoryCommit& commit) {
  auto refusal = parse_refusal(commit.domain_event());
  if (!refusal || !refusal->is_denial() || refusal->path.size() >= kMaxRefusedPathBytes)
    return std::nullopt;
  protocol::PathContext rules;
  rules.is_privileged = rules.allow_special = true;
  std::string scratch;
  return protocol::canonicalize_path(refusal->path, rules, scratch) ? refusal : std::nullopt;
}

/// Returns the node at `path` or its nearest ancestor. `perms` is empty if there is none.
Result<DenyingNode> find_governing_node(const TreeView& tree, std::string_view path) {
  for (; !path.empty(); path = protocol::parent_path(path)) {
    const auto node = VXS_TRY(tree.find(path));
    if (!node) continue;
    auto meta = VXS_TRY(tree.meta(*node));
    return DenyingNode{std::string(path), std::move(meta.perms), std::nullopt};
  }
  return DenyingNode{};
}

/// Selects the commits that may have set the permissions of `path` or an ancestor.
ChainQuery query_permissions(std::string_view path) {
  return {.key_filters = {[path](const CommitKey& key) {
            return key.kind == CommitKey::Kind::kNodeCreated && protocol::is_within(path, key.text);
          }},
          .prune = [path](const CommitKey& key) -> std::optional<std::size_t> {
            if (key.kind != CommitKey::Kind::kNodeCreated) return 0;
            return prune_outside(key, path);
          }};
}

/// Returns the last record of `commit` that created the node or set its permissions.
Result<std::optional<HistoryCommit>> find_permission_change(const Repository& repository,
                                                            const HistoryCommit& commit,
                                                            std::string_view path) {
  const auto sets_permissions = [path](const RequestTrailer& request) {
    return request.path == path && (request.op() == Op::kCreate || request.op() == Op::kPerms);
  };
  for (const HistoryCommit& record : expand_records(commit)) {
    if (std::ranges::any_of(record.message.requests, sets_permissions)) return record;
  }
  if (commit.parents.empty() ||
      std::ranges::all_of(commit.message.requests, &RequestTrailer::is_listed)) {
    return std::nullopt;
  }
  const auto parent = VXS_TRY(read_commit_head(repository, commit.parents.front()));
  const auto before = VXS_TRY(find_governing_node({repository, parent.tree}, path));
  const auto after = VXS_TRY(find_governing_node({repository, commit.tree}, path));
  if (before.path == after.path && before.perms == after.perms) return std::nullopt;
  return commit;
}

/// Returns the guest that a stub domain serves, according to the toolstack, or else `domid`.
Result<DomId> find_served_guest(const TreeView& tree, DomId domid) {
  std::string path;
  protocol::append_domain_path(domid, path);
  const auto node = VXS_TRY(tree.find(path + "/target"));
  if (!node) return domid;
  const std::string value = VXS_TRY(tree.value(*node));
  return parse_integer<DomId>(value).value_or(domid);
}

/// Follows transactions::rights_of(), which is in a higher layer and needs exact incarnations.
bool grants_request(std::span<const protocol::PermEntry> perms, DomId domid, DomId target,
                    std::string_view request) {
  using protocol::Access;
  if (perms.empty()) return false;
  const auto entry = std::ranges::find_if(perms, [&](const protocol::PermEntry& candidate) {
    return (candidate.domid == domid || candidate.domid == target ||
            candidate.domid == kDomIdAny) &&
           candidate.incarnation != kIncarnationStale;
  });
  if (entry == perms.begin()) return true;
  const Access access = entry == perms.end() ? perms.front().access : entry->access;
  return request != "SET_PERMS" &&
         (access == Access::kBoth ||
          access == (is_read_request(request) ? Access::kRead : Access::kWrite));
}

}  // namespace

Result<std::optional<RefusalOmissions>> find_omitted_refusals(
    const Repository& repository, const ChainQuery& range, std::string_view path,
    const std::function<bool(const HistoryCommit&)>& accept, bool looks_back) {
  const auto is_wanted = [path](const CommitKey& key) {
    if (key.kind != CommitKey::Kind::kRefusedPath || !key.text.ends_with(kOmissionSuffix))
      return false;
    const std::string_view subtree = key.text.substr(0, key.text.size() - kOmissionSuffix.size());
    return path.empty() || subtree.empty() || protocol::is_within(path, subtree) ||
           protocol::is_within(subtree, path);
  };
  const auto head = VXS_TRY(repository.main_head());
  ChainQuery query{.key_filters = {is_wanted},
                   .up_to_seq = range.up_to_seq,
                   .until_us = range.until_us,
                   .prune = prune_other_kinds(CommitKey::Kind::kRefusedPath)};
  // An omission also stands for the refusals of the following period.
  std::optional<std::int64_t> start_us = range.since_us;
  if (looks_back && !start_us && range.after_seq != 0) {
    VXS_TRY(walk_chain(repository, head, {.up_to_seq = range.after_seq},
                       [&](const CommitHead& commit, const std::string&) {
                         start_us = commit.time_us;
                         return false;
                       }));
  }
  if (!looks_back) {
    query.after_seq = range.after_seq;
    query.since_us = range.since_us;
  } else if (start_us) {
    query.since_us = std::max<std::int64_t>(*start_us, 0) - OmittedRefusals::kPeriodUs;
  }

  std::optional<RefusalOmissions> found;
  unsigned count = 0;
  const auto add = [&](const HistoryCommit& commit) {
    // Other clients' omissions may lower the sum, but must not hide the first match.
    if (++count > kMaxRefusalQueryCommits && found) return false;
    const auto refusal = parse_refusal(commit.domain_event());
    if (!refusal || !refusal->is_omission() || commit.time_us < query.since_us ||
        !is_wanted({CommitKey::Kind::kRefusedPath, refusal->stored_path()}) ||
        (accept && !accept(commit))) {
      return true;
    }
    if (!found) found = RefusalOmissions{.newest = commit};
    if (commit.seq() > range.after_seq && commit.time_us >= range.since_us)
      found->count += refusal->count;
    return true;
  };
  VXS_TRY(walk_parsed_commits(repository, head, query, add, ~0U));
  return found;
}

Result<bool> has_refusal_within(const Repository& repository, std::string_view path) {
  const auto head = VXS_TRY(repository.main_head());
  const ChainQuery query{.key_filters = {[path](const CommitKey& key) {
                           return key.kind == CommitKey::Kind::kRefusedPath &&
                                  protocol::is_within(key.text, path);
                         }}};
  bool is_found = false;
  VXS_TRY(walk_parsed_commits(repository, head, query, [&](const HistoryCommit& commit) {
    const auto refusal = parse_refusal(commit.domain_event());
    is_found = refusal && protocol::is_within(refusal->path, path);
    return !is_found;
  }));
  return is_found;
}

Result<std::optional<DenyingNode>> find_denying_node(const Repository& repository,
                                                     const HistoryCommit& commit) {
  const auto denial = parse_node_denial(commit);
  if (!denial) return std::nullopt;
  auto node = VXS_TRY(find_governing_node({repository, commit.tree}, denial->path));
  if (node.perms.empty()) return std::nullopt;
  if (node.path != denial->path && is_vm_report(commit.message.boot_id)) {
    // The node may have existed, unless it belongs to a VM that the report covers.
    const DomId covered = xen::parse(node.path).domid.value_or(0);
    if (covered == 0 || xen::parse(denial->path).domid != covered) return std::nullopt;
  }
  const auto visit = [&](const HistoryCommit& earlier) -> Result<bool> {
    // The permissions differ if the change is in a gap.
    const auto then = VXS_TRY(find_governing_node({repository, earlier.tree}, node.path));
    if (then.path != node.path || then.perms != node.perms) return false;
    node.set_by = VXS_TRY(find_permission_change(repository, earlier, node.path));
    return !node.set_by;
  };
  VXS_TRY(walk_parsed_commits(repository, commit.id, query_permissions(node.path), visit));
  return node;
}

Result<std::optional<HistoryCommit>> find_late_grant(const Repository& repository,
                                                     const HistoryCommit& commit) {
  constexpr std::int64_t kWindowUs = 5'000'000;
  const auto denial = parse_node_denial(commit);
  const auto domid = commit.message.domid();
  if (!denial || !domid) return std::nullopt;
  const auto denying = VXS_TRY(find_governing_node({repository, commit.tree}, denial->path));
  const DomId target = VXS_TRY(find_served_guest({repository, commit.tree}, *domid));
  if (grants_request(denying.perms, *domid, target, denial->request)) return std::nullopt;

  ChainQuery query = query_permissions(denial->path);
  query.after_seq = commit.seq();
  query.until_us = commit.time_us + kWindowUs;
  std::optional<HistoryCommit> grant;
  const auto visit = [&](const HistoryCommit& later) -> Result<bool> {
    if (later.seq() <= commit.seq() || later.time_us > query.until_us) return true;
    const auto node = VXS_TRY(find_governing_node({repository, later.tree}, denial->path));
    if (!grants_request(node.perms, *domid, target, denial->request)) return true;
    auto change = VXS_TRY(find_permission_change(repository, later, node.path));
    if (change) grant = std::move(change);
    return true;
  };
  const auto head = VXS_TRY(repository.main_head());
  VXS_TRY(walk_parsed_commits(repository, head, query, visit));
  return grant;
}

}  // namespace vxs::store::reader
