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
    if (request.op() == Op::kRm &&
        may_touch(CommitKey{CommitKey::Kind::kSubtree, request.path}, link)) {
      value.emplace();
    } else if (request.path == link && request.op() != Op::kPerms) {
      value.emplace(request.new_value());
    }
  }
  return value;
}

bool exists_after(const Repository& repository, const HistoryCommit& commit,
                  const std::string& path) {
  if (!commit.enclosing_range) {
    return TreeView(repository, commit.tree).find(path).value_or(std::nullopt).has_value();
  }
  return std::ranges::any_of(commit.message.requests, [&](const RequestTrailer& request) {
    return request.op() == Op::kCreate && request.path == path;
  });
}

/// Returns the UUID in /vm/UUID/... or /xapi/UUID/..., or "" for any other path.
std::string_view uuid_in_path(std::string_view path) noexcept {
  const bool has_uuid = consume_prefix(path, "/vm/") || consume_prefix(path, "/xapi/");
  return has_uuid ? consume_until(path, '/') : std::string_view();
}

}  // namespace

Result<VmNodes> VmNodes::find(const Repository& repository, const ObjectId& head,
                              const DomainInstance& vm) {
  VmNodes nodes(vm.domid);
  VXS_TRY(nodes.find_uuids(repository, head, vm));
  VXS_TRY(nodes.find_uuid_reuse(repository, head));
  return nodes;
}

Result<void> VmNodes::find_uuids(const Repository& repository, const ObjectId& head,
                                 const DomainInstance& vm) {
  const std::string domain_path = fmt::format("/local/domain/{}", domid_);
  const std::string link = domain_path + "/vm";
  LogFilter filter;
  filter.after_seq = std::max<Seq>(vm.from_seq, 1) - 1;
  filter.key_filters.emplace_back([&](const CommitKey& key) {
    return may_touch(key, link) || (key.is_node() && key.text == domain_path);
  });
  Seq next_change = ~Seq{0};
  bool next_is_removal = false;
  const auto add = [&](std::string_view value, Seq seq) {
    const bool is_removal = value.empty();
    if (seq <= vm.to_seq && consume_prefix(value, "/vm/") && looks_like_uuid(value)) {
      uuids_.push_back({.uuid = std::string(value),
                        .first = seq,
                        .last = next_is_removal ? ~Seq{0} : next_change,
                        .unlinked_at = next_is_removal ? next_change : ~Seq{0}});
    }
    next_change = seq;
    next_is_removal = is_removal;
  };
  ObjectId earlier = head;  // A commit from before the oldest change that was found.
  std::size_t changes = 0;
  VXS_TRY(walk_log(repository, head, filter, [&](const HistoryCommit& commit) {
    const Seq seq = commit.message.newest_seq();
    if (seq > vm.to_seq && exists_after(repository, commit, domain_path)) last_seq_ = seq - 1;
    const auto value = link_after(repository, commit, link);
    if (!value) return true;
    add(*value, seq);
    earlier = commit.parents.empty() ? ObjectId{} : commit.parents.front();
    return seq > vm.to_seq || ++changes < kMaxLinkChanges;
  }));
  // The commit that set the node may have expired.
  if (!earlier.is_null()) {
    const CommitHead commit = VXS_TRY(read_commit_head(repository, earlier));
    add(link_in(repository, commit.tree, link), 0);
  }
  return {};
}

Result<void> VmNodes::find_uuid_reuse(const Repository& repository, const ObjectId& head) {
  LogFilter filter;
  filter.after_seq = ~Seq{0};
  for (const UuidRange& range : uuids_) {
    filter.after_seq = std::min(filter.after_seq, range.unlinked_at);
  }
  if (filter.after_seq == ~Seq{0}) return {};
  if (last_seq_ != ~Seq{0}) filter.up_to_seq = last_seq_;
  filter.key_filters.emplace_back([&](const CommitKey& key) {
    const std::string_view uuid = key.is_node() ? uuid_in_path(key.text) : std::string_view();
    return !uuid.empty() && std::ranges::find(uuids_, uuid, &UuidRange::uuid) != uuids_.end();
  });
  return walk_log(repository, head, filter, [&](const HistoryCommit& commit) {
    const Seq seq = commit.message.newest_seq();
    for (UuidRange& range : uuids_) {
      // Only the transaction that creates a VM has too many changes to list.
      const auto is_reuse = [&](const RequestTrailer& request) {
        return request.is_listed()
                   ? request.op() != Op::kRm && uuid_in_path(request.path) == range.uuid
                   : !commit.enclosing_range;
      };
      if (seq > range.unlinked_at && std::ranges::any_of(commit.message.requests, is_reuse)) {
        range.last = std::min(range.last, seq - 1);
      }
    }
    return true;
  });
}

bool VmNodes::may_be_shared_ancestor(std::string_view path) noexcept {
  return parse_xen_path(path).domid.value_or(0) == 0 && uuid_in_path(path).empty() &&
         !path.starts_with("/xenops/domain/") && !path.starts_with("/local/domain/0/device-model/");
}

bool VmNodes::contains(std::string_view path, Seq seq) const { return contains(path, seq, seq); }

bool VmNodes::ever_contains(std::string_view path) const { return contains(path, 0, ~Seq{0}); }

bool VmNodes::contains(std::string_view path, Seq first, Seq last) const {
  const auto starts_with_domid = [this](std::string_view text) {
    return parse_integer<DomId>(consume_until(text, '/')) == domid_;
  };
  if (const std::string_view uuid = uuid_in_path(path); !uuid.empty()) {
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
