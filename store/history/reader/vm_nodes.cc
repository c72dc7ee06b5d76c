#include "store/history/reader/vm_nodes.hh"

#include <fmt/format.h>

#include <algorithm>
#include <optional>

#include "store/base/numbers.hh"
#include "store/base/text.hh"
#include "store/history/format/xen_path.hh"
#include "store/history/reader/change_log.hh"
#include "store/history/reader/tree_view.hh"

namespace vxs::store::reader {
namespace {

/// Bounds the search if a guest is able to rewrite its `vm` node. Older changes are ignored.
constexpr std::size_t kMaxLinkChanges = 1000;

std::string link_in(const Repository& repository, const ObjectId& root, const std::string& link) {
  const TreeView tree(repository, root);
  const auto node = tree.find(link).value_or(std::nullopt);
  return node ? tree.value(*node).value_or("") : "";
}

/// Returns the value of the node `link` after `commit`, or "" if it is absent. Returns nullopt if
/// `commit` is a record of a squashed commit that does not affect the node.
std::optional<std::string> link_after(const Repository& repository, const HistoryCommit& commit,
                                      const std::string& link) {
  if (!commit.enclosing_range) return link_in(repository, commit.tree, link);
  // The tree of a squashed commit shows only the result of its last record.
  std::optional<std::string> value;
  for (const RequestTrailer& request : commit.message.requests) {
    if (request.op == "rm" && may_touch({CommitKey::Kind::kSubtree, request.path}, link)) {
      value.emplace();
    } else if (request.path == link && request.op != "perms") {
      value.emplace(request.new_value());
    }
  }
  return value;
}

}  // namespace

Result<VmNodes> VmNodes::find(const Repository& repository, const ObjectId& head,
                              const DomainInstance& vm) {
  const std::string link = fmt::format("/local/domain/{}/vm", vm.domid);
  LogFilter filter;
  filter.after_seq = std::max<Seq>(vm.from_seq, 1) - 1;
  filter.key_filters.emplace_back([&](const CommitKey& key) { return may_touch(key, link); });
  VmNodes nodes(vm.domid);
  Seq next_change = ~Seq{0};
  const auto add = [&](std::string_view value, Seq seq) {
    if (consume_prefix(value, "/vm/") && looks_like_uuid(value)) {
      nodes.uuids_.push_back({.uuid = std::string(value), .first = seq, .last = next_change});
    }
    next_change = seq;
  };
  ObjectId earlier = head;  // A commit from before the oldest change that was found.
  std::size_t changes = 0;
  VXS_TRY(walk_log(repository, head, filter, [&](const LogEntry& entry) {
    const HistoryCommit& commit = entry.commit;
    const auto value = link_after(repository, commit, link);
    if (!value) return true;
    add(*value, commit.message.newest_seq());
    earlier = commit.parents.empty() ? ObjectId{} : commit.parents.front();
    return ++changes < kMaxLinkChanges;
  }));
  // The commit that set the node may have expired.
  if (!earlier.is_null()) {
    const CommitHead commit = VXS_TRY(read_commit_head(repository, earlier));
    add(link_in(repository, commit.tree, link), 0);
  }
  return nodes;
}

bool VmNodes::contains(std::string_view path, Seq seq) const { return contains(path, seq, seq); }

bool VmNodes::ever_contains(std::string_view path) const { return contains(path, 0, ~Seq{0}); }

bool VmNodes::contains(std::string_view path, Seq first, Seq last) const {
  const auto starts_with_domid = [this](std::string_view text) {
    return parse_integer<DomId>(consume_until(text, '/')) == domid_;
  };
  if (consume_prefix(path, "/vm/") || consume_prefix(path, "/xapi/")) {
    const std::string_view uuid = consume_until(path, '/');
    return std::ranges::any_of(uuids_, [&](const UuidRange& range) {
      return range.uuid == uuid && range.first <= last && first <= range.last;
    });
  }
  if (consume_prefix(path, "/xenops/domain/")) return starts_with_domid(path);
  const XenPath parsed = parse_xen_path(path);
  if (parsed.domid == domid_) return true;
  if (parsed.side != XenPath::Side::kNone) return false;
  std::string_view rest = parsed.subpath;
  if (consume_prefix(rest, "device-model/")) return starts_with_domid(rest);
  if (!consume_prefix(rest, "error/backend/")) return false;
  consume_until(rest, '/');  // The device class.
  return starts_with_domid(rest);
}

}  // namespace vxs::store::reader
