#include "store/history/reader/vm_nodes.hh"

#include <algorithm>
#include <optional>

#include "store/base/text.hh"
#include "store/history/reader/change_log.hh"
#include "store/history/reader/revision_lookup.hh"
#include "store/history/reader/tree_view.hh"
#include "store/xen/paths.hh"
#include "store/xen/place.hh"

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

/// Returns true for a driver domain's directory of all backends, or of those of one type. A large
/// commit that creates it has no key for the backends in it.
bool is_above_driver_backends(std::string_view path) {
  return xen::consume_domain_path(path).value_or(0) != 0 && consume_until(path, '/') == "backend" &&
         path.find('/') == std::string_view::npos;
}

}  // namespace

Result<VmNodes> VmNodes::find(const Repository& repository, const ObjectId& head,
                              const DomainInstance& vm) {
  VmNodes nodes(vm.domid);
  nodes.may_lack_links_ = VXS_TRY(history_source(repository)).is_partial;
  VXS_TRY(nodes.find_uuids(repository, head, vm));
  VXS_TRY(nodes.find_uuid_reuse(repository, head));
  return nodes;
}

Result<void> VmNodes::find_uuids(const Repository& repository, const ObjectId& head,
                                 const DomainInstance& vm) {
  const std::string domain_path = xen::domain_path(domid_);
  const std::string link = xen::domain_path(domid_, "vm");
  LogFilter filter;
  filter.after_seq = std::max<Seq>(vm.from_seq, 1) - 1;
  filter.key_filters.emplace_back([&](const CommitKey& key) {
    return may_touch(key, link) || (key.is_node() && key.text == domain_path) ||
           (key.kind == CommitKey::Kind::kSubtree && is_above_driver_backends(key.text)) ||
           ((key.kind == CommitKey::Kind::kNodeCreated || key.kind == CommitKey::Kind::kSubtree) &&
            unknown_driver(key.text) != 0);
  });
  filter.prune = [&](const CommitKey& key) {
    const bool may_add_driver = key.is_node() && key.kind != CommitKey::Kind::kNodeWritten;
    return may_add_driver ? std::nullopt : prune_outside(key, link);
  };
  Seq next_change = ~Seq{0};
  bool next_is_removal = false;
  const auto add = [&](std::string_view value, Seq seq) {
    const bool is_removal = value.empty();
    if (const std::string_view uuid = xen::linked_uuid(value); seq <= vm.to_seq && !uuid.empty()) {
      uuids_.push_back({.uuid = std::string(uuid),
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
    if (seq <= vm.to_seq) add_drivers(repository, commit);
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
    if (TreeView(repository, commit.tree)
            .find(xen::domain_path(domid_, "device"))
            .value_or(std::nullopt)) {
      add_linked_drivers(repository, commit.tree);
      const CommitHead oldest = VXS_TRY(oldest_commit(repository));
      if (oldest.seq >= vm.from_seq) add_linked_drivers(repository, oldest.tree);
    }
  }
  return {};
}

DomId VmNodes::unknown_driver(std::string_view path) const {
  // This runs for many index keys, so reject most of them without a complete parse.
  std::string_view rest = path;
  const DomId host = xen::consume_domain_path(rest).value_or(0);
  if (host == 0 || !rest.starts_with(xen::kBackendPrefix) || drivers_.contains(host)) return 0;
  const xen::Place place = xen::parse(path);
  return place.area == xen::Area::kBackends && place.domid == domid_ && place.key.empty()
             ? host
             : DomId{0};
}

void VmNodes::add_drivers(const Repository& repository, const HistoryCommit& commit) {
  const auto& requests = commit.message.requests;
  for (const RequestTrailer& request : requests) {
    const DomId host = unknown_driver(request.path);
    if (host != 0) drivers_.insert(host);
  }
  if (requests.empty() || !requests.back().is_listed()) add_linked_drivers(repository, commit.tree);
}

void VmNodes::add_linked_drivers(const Repository& repository, const ObjectId& root) {
  const TreeView tree(repository, root);
  const auto children = [&](const HistoryNode& node) {
    return tree.children(node).value_or(std::vector<HistoryChild>());
  };
  const std::string path = xen::domain_path(domid_, "device");
  const auto devices = tree.find(path).value_or(std::nullopt);
  if (!devices) return;
  for (const HistoryChild& type : children(*devices)) {
    for (const HistoryChild& device : children(type.node)) {
      const std::string link = xen::frontend_path(domid_, type.name, device.name) + "/backend";
      if (const DomId host = unknown_driver(link_in(repository, root, link)); host != 0)
        drivers_.insert(host);
    }
  }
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
    const std::string_view uuid = key.is_node() ? xen::parse(key.text).uuid : std::string_view();
    return !uuid.empty() && std::ranges::find(uuids_, uuid, &UuidRange::uuid) != uuids_.end();
  });
  return walk_log(repository, head, filter, [&](const HistoryCommit& commit) {
    const Seq seq = commit.message.newest_seq();
    for (UuidRange& range : uuids_) {
      // Only the transaction that creates a VM has too many changes to list.
      const auto is_reuse = [&](const RequestTrailer& request) {
        return request.is_listed()
                   ? request.op() != Op::kRm && xen::parse(request.path).uuid == range.uuid
                   : !commit.enclosing_range;
      };
      if (seq > range.unlinked_at && std::ranges::any_of(commit.message.requests, is_reuse)) {
        range.last = std::min(range.last, seq - 1);
      }
    }
    return true;
  });
}

bool VmNodes::may_be_shared_ancestor(std::string_view path) const {
  const xen::Place place = xen::parse(path);
  if (place.area == xen::Area::kDomain && drivers_.contains(place.host_domid)) return true;
  return place.domid.value_or(0) == 0 && place.uuid.empty();
}

bool VmNodes::contains(std::string_view path, Seq seq) const { return contains(path, seq, seq); }

bool VmNodes::ever_contains(std::string_view path) const { return contains(path, 0, ~Seq{0}); }

bool VmNodes::contains(std::string_view path, Seq first, Seq last) const {
  const xen::Place place = xen::parse(path);
  if (place.area == xen::Area::kBackendErrors && place.host_domid != 0 &&
      place.host_domid != domid_ && !may_lack_links_ && !drivers_.contains(place.host_domid))
    return false;
  return place.belongs_to(domid_) || std::ranges::any_of(uuids_, [&](const UuidRange& range) {
           return range.uuid == place.uuid && range.first <= last && first <= range.last;
         });
}

}  // namespace vxs::store::reader
