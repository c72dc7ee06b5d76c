#include "tools/vxs/diagnosis/instance_finder.hh"

#include <algorithm>
#include <set>
#include <span>
#include <string_view>
#include <unordered_map>
#include <utility>

#include "protocol/path.hh"
#include "store/base/numbers.hh"
#include "store/history/format/history_source.hh"
#include "store/history/format/message_parts.hh"
#include "store/history/format/refusal.hh"
#include "store/history/reader/boundary.hh"
#include "store/history/reader/commit_chain.hh"
#include "store/history/reader/commit_records.hh"
#include "store/history/reader/timeline.hh"
#include "store/history/reader/tree_diff.hh"
#include "store/history/reader/tree_view.hh"
#include "store/history/reader/vm.hh"
#include "store/xen/device.hh"
#include "store/xen/paths.hh"
#include "store/xen/place.hh"
#include "tools/vxs/diagnosis/model/node_role.hh"

namespace vxs::tools {
namespace {

namespace reader = store::reader;
using diagnosis::NodeRole;
using store::CommitKey;

/// A shared list spans many instances, so it keeps more commits.
constexpr std::size_t kSharedCommitsPerEnd = 16 * kCommitsPerEnd;

void append_commit(CommitList& list, const CommitRef& commit, std::size_t per_end) {
  if (!list.empty() && list.back().age == commit.age) return;
  if (list.size() == 4 * per_end) {
    const auto keep = static_cast<std::ptrdiff_t>(per_end);
    list.erase(list.begin() + keep, list.end() - keep);
  }
  list.push_back(commit);
}

using DomainPaths = std::map<DomId, reader::HistoryNode>;

/// Returns the domain paths whose domids satisfy `selects`. Does not read their contents, because a
/// host can have thousands.
Result<DomainPaths> list_domain_paths(const reader::TreeView& tree,
                                      const std::function<bool(DomId)>& selects) {
  DomainPaths paths;
  const auto directory = VXS_TRY(tree.find(xen::kDomainsPath));
  if (!directory) return paths;
  const auto children = VXS_TRY(tree.children(*directory));
  for (const reader::HistoryChild& child : children) {
    const auto domid = parse_integer<DomId>(child.name);
    if (domid && selects(*domid)) paths.emplace(*domid, child.node);
  }
  return paths;
}

/// The KeyPruner of a search for VM names and the nodes /local/domain/DOMID/name.
std::optional<std::size_t> prune_all_but_names(const CommitKey& key) {
  if (key.kind == CommitKey::Kind::kVmName) return std::nullopt;
  if (const auto size = store::prune_outside(key, xen::kDomainsPath)) return size;
  const std::size_t slash = key.text.find('/', xen::kDomainsPath.size() + 1);
  if (slash == std::string_view::npos) return std::nullopt;
  const auto size = store::prune_outside({key.kind, key.text.substr(slash)}, "/name");
  return size ? std::optional(slash + *size) : std::nullopt;
}

class InstanceScanner {
 public:
  InstanceScanner(const reader::Repository& repository, const InstanceQuery& query,
                  const std::function<Result<bool>(const InstanceLocation&)>& visit)
      : repository_(repository), query_(query), visit_(visit) {}

  Result<void> run(const reader::CommitHead& newest) {
    VXS_TRY(find_named_domids(newest));
    const auto existing = VXS_TRY(selected_domain_paths(newest.tree));
    for (const auto& [domid, node] : existing) pending(domid).is_vm = true;
    const auto introduced =
        VXS_TRY(reader::TreeView(repository_, newest.tree).introduced_domains());
    for (const DomId domid : introduced) {
      if (selects(domid)) pending(domid).is_vm = true;
    }
    Result<void> status;
    VXS_TRY(reader::walk_index_parts(
        repository_, newest.id,
        [&](const store::IndexPart& part, std::size_t first, const reader::CommitIdLookup& id_of) {
          status = scan_part(part, first, id_of);
          return status && !is_done();
        }));
    VXS_TRY(status);
    // The creation of the remaining instances is not recorded.
    while (!is_stopped_ && !pending_.empty()) VXS_TRY(emit(pending_.begin()->first, 0, {age_, {}}));
    return {};
  }

 private:
  /// An instance whose start has not been found yet.
  struct Pending {
    InstanceLocation location;
    bool is_vm = false;  ///< False if only other domains have written nodes about it.
    bool has_name = false, is_introduced = false, has_guest_commit = false;
  };

  [[nodiscard]] bool is_done() const {
    return is_stopped_ || (!is_in_range_ && std::ranges::none_of(pending_, [](const auto& entry) {
             return entry.second.is_vm;
           }));
  }

  [[nodiscard]] bool selects(DomId domid) const {
    if (!is_in_range_) return pending_.contains(domid);
    if (!query_.domids.empty()) return query_.domids.contains(domid);
    return domid != 0 && !other_names_.contains(domid);
  }

  Result<DomainPaths> selected_domain_paths(const store::ObjectId& tree) const {
    return list_domain_paths({repository_, tree}, [this](DomId domid) { return selects(domid); });
  }

  /// Returns the sequence number that created each selected domain path.
  Result<std::map<DomId, Seq>> creation_seqs(const store::ObjectId& tree) const {
    const reader::TreeView view(repository_, tree);
    const auto paths = VXS_TRY(selected_domain_paths(tree));
    std::map<DomId, Seq> created;
    for (const auto& [domid, node] : paths) {
      const auto meta = VXS_TRY(view.meta(node));
      created.emplace(domid, meta.created.seq);
    }
    return created;
  }

  Pending& pending(DomId domid) {
    const auto [entry, is_new] = pending_.try_emplace(domid);
    if (!is_new) return entry->second;
    InstanceLocation& location = entry->second.location;
    location.domid = domid;
    location.shared = &shared_;
    if (const auto next = successors_.find(domid); next != successors_.end())
      std::tie(location.end_seq, location.end_commit) = next->second;
    return entry->second;
  }

  /// Finds the domids that were named, but never with the requested name.
  Result<void> find_named_domids(const reader::CommitHead& newest) {
    if (query_.name.empty()) return {};
    const std::string name = store::format_value(query_.name);
    std::set<DomId> matching;
    const auto is_name_key = [&](const CommitKey& key) {
      return key.kind == CommitKey::Kind::kVmName ? key.text == name
                                                  : key.is_node() && key.text.ends_with("/name");
    };
    VXS_TRY(reader::walk_index_parts(
        repository_, newest.id, [&](const store::IndexPart& part, std::size_t, const auto&) {
          const auto found = part.find(is_name_key, prune_all_but_names);
          std::set<std::uint32_t> naming_commits;
          for (const auto& match : found.matches) {
            if (found.key(match).kind == CommitKey::Kind::kVmName)
              naming_commits.insert(match.commit);
          }
          for (const auto& match : found.matches) {
            const NodeRole role = diagnosis::classify_node(found.key(match).text);
            if (role.kind != NodeRole::Kind::kDomain) continue;
            (naming_commits.contains(match.commit) ? matching : other_names_).insert(*role.domid);
          }
          return true;
        }));
    for (const DomId domid : matching) other_names_.erase(domid);
    const auto unindexed = VXS_TRY(reader::list_guests_in_snapshots(repository_, newest.id));
    for (const reader::NamedGuest& guest : unindexed) {
      if (guest.name == query_.name) other_names_.erase(guest.domid);
    }
    return {};
  }

  [[nodiscard]] bool is_relevant(const CommitKey& key) const {
    if (key.kind == CommitKey::Kind::kDomainEvent) return true;
    if (key.kind == CommitKey::Kind::kDomain) {
      const DomId domid = parse_integer<DomId>(key.text).value_or(0);
      const auto found = pending_.find(domid);
      return domid != 0 && selects(domid) &&
             (found == pending_.end() || !found->second.has_guest_commit);
    }
    if (!key.is_node()) return false;
    const NodeRole role = diagnosis::classify_node(key.text);
    if (role.kind == NodeRole::Kind::kNone || role.kind == NodeRole::Kind::kGuestAgent)
      return false;
    if (key.kind == CommitKey::Kind::kSubtree) {
      if (!role.domid || is_domain_path(role)) return true;
    } else if (role.kind == NodeRole::Kind::kAncestor) {
      return false;
    }
    return selects(*role.domid);
  }

  /// Excludes the keys that is_relevant() rejects because they are about other domains.
  [[nodiscard]] std::optional<std::size_t> prune(const CommitKey& key) const {
    if (key.kind == CommitKey::Kind::kDomainEvent || key.kind == CommitKey::Kind::kDomain)
      return std::nullopt;
    if (!key.is_node()) return 0;
    if (key.text.starts_with(xen::kVmPrefix)) return xen::kVmPrefix.size();
    const auto owner = xen::owner_prefix(key.text);
    if (!owner || (owner->domid && selects(*owner->domid))) return std::nullopt;
    return owner->size;
  }

  [[nodiscard]] static bool is_domain_path(const NodeRole& role) {
    return role.kind == NodeRole::Kind::kDomain && role.key.empty();
  }

  Result<void> scan_part(const store::IndexPart& part, std::size_t first,
                         const reader::CommitIdLookup& id_of) {
    if (is_in_range_ && !since_seq_ && query_.since_us && part.earliest_us() < *query_.since_us) {
      const auto position =
          VXS_TRY(reader::locate_time(repository_, *query_.since_us, *query_.since_us - 1));
      since_seq_ = position.candidates.empty() ? 0 : position.candidates.front().seq;
    }
    const Seq after_seq = std::max(query_.after_seq, since_seq_.value_or(0));
    const bool leaves_range = is_in_range_ && after_seq != 0 && part.oldest_seq() <= after_seq;
    const auto stamps = leaves_range ? part.stamps() : std::vector<store::IndexPart::Stamp>();
    const auto found = part.find([this](const CommitKey& key) { return is_relevant(key); },
                                 [this](const CommitKey& key) { return prune(key); });
    std::vector<CommitKey> keys;
    for (auto match = found.matches.begin(); match != found.matches.end() && !is_stopped_;) {
      const std::size_t commit = match->commit;
      keys.clear();
      for (; match != found.matches.end() && match->commit == commit; ++match)
        keys.push_back(found.key(*match));
      if (commit < first) continue;
      if (leaves_range && stamps[commit].seq <= after_seq) is_in_range_ = false;
      VXS_TRY(scan_commit({age_ + commit, id_of(commit)}, keys));
    }
    age_ += part.size();
    if (age_ > query_.max_commits) is_stopped_ = true;
    return {};
  }

  Result<void> scan_commit(const CommitRef& commit, std::span<const CommitKey> keys) {
    std::set<DomId> boundaries;  // The domids for which the commit may start or end an instance.
    bool is_whole_tree = false;
    for (const CommitKey& key : keys) {
      if (key.kind == CommitKey::Kind::kDomainEvent) {
        const DomId domid = parse_integer<DomId>(key.text).value_or(0);
        // The errors of dom0 are no evidence, and must not displace its removals from the list.
        if (domid == 0 && !selects(domid)) continue;
        append_commit(shared_.by_domain[domid], commit, kSharedCommitsPerEnd);
        if (selects(domid)) boundaries.insert(domid);
      } else if (key.is_node()) {
        is_whole_tree = is_whole_tree || (key.kind == CommitKey::Kind::kSubtree &&
                                          protocol::is_within(xen::kDomainsPath, key.text));
        add_node_key(commit, key, boundaries);
      }
    }
    for (const CommitKey& key : keys) {
      if (key.kind == CommitKey::Kind::kDomain) add_guest_commit(commit, key, boundaries);
    }
    if (boundaries.empty() && !is_whole_tree) return {};
    const auto parsed = VXS_TRY(reader::read_commit(repository_, commit.id));
    // The index marks a squashed commit like this if its list of changes is truncated.
    if (is_whole_tree && !parsed.message.range) return scan_snapshot(commit, parsed);
    for (const DomId domid : boundaries) VXS_TRY(scan_boundary(commit, parsed, domid));
    return {};
  }

  void add_node_key(const CommitRef& commit, const CommitKey& key, std::set<DomId>& boundaries) {
    const NodeRole role = diagnosis::classify_node(key.text);
    const bool is_shared =
        key.kind == CommitKey::Kind::kSubtree && (!role.domid || is_domain_path(role));
    // Only the domain itself can remove its error reports, and that changes nothing.
    if (is_shared && key.text.starts_with(xen::kDomainPrefix) &&
        key.text.find("/error") == std::string_view::npos)
      append_commit(shared_.by_domain[role.host_domid], commit, kSharedCommitsPerEnd);
    if (!role.domid || !selects(*role.domid)) return;
    Pending& instance = pending(*role.domid);
    append_commit(instance.location.commits[role.host_domid], commit, kCommitsPerEnd);
    instance.is_vm = instance.is_vm || role.host_domid == *role.domid;
    instance.has_name =
        instance.has_name || (role.kind == NodeRole::Kind::kDomain && role.key == "name");
    if (is_domain_path(role) && key.kind != CommitKey::Kind::kNodeWritten)
      boundaries.insert(*role.domid);
  }

  /// One commit by the guest, wherever it wrote, shows that it ran.
  void add_guest_commit(const CommitRef& commit, const CommitKey& key,
                        const std::set<DomId>& boundaries) {
    const DomId domid = parse_integer<DomId>(key.text).value_or(0);
    if (!selects(domid) || boundaries.contains(domid)) return;  // A domain event has this key too.
    Pending& instance = pending(domid);
    if (std::exchange(instance.has_guest_commit, true)) return;
    append_commit(instance.location.commits[domid], commit, kCommitsPerEnd);
  }

  /// Compares the domain paths before and after a commit that lists no changes.
  Result<void> scan_snapshot(const CommitRef& commit, const reader::HistoryCommit& parsed) {
    append_commit(shared_.snapshots, commit, kSharedCommitsPerEnd);
    store::ObjectId parent_tree;
    if (!parsed.parents.empty()) {
      const auto parent = VXS_TRY(reader::read_commit_head(repository_, parsed.parents.front()));
      parent_tree = parent.tree;
    }
    const auto before = VXS_TRY(creation_seqs(parent_tree));
    const auto after = VXS_TRY(creation_seqs(parsed.tree));
    if (parsed.parents.empty() && parsed.source().is_partial) {
      for (const auto& [domid, seq] : after) pending(domid);
      return scan_start_of_excerpt(commit, parsed);
    }
    if (!parsed.source().has_times()) VXS_TRY(find_unlinked_failures({repository_, parsed.tree}));
    const bool are_all_new = VXS_TRY(reader::ends_all_domains(repository_, parsed));
    for (auto path = after.rbegin(); path != after.rend(); ++path) {
      const auto old = before.find(path->first);
      if (!are_all_new && old != before.end() && old->second == path->second) continue;
      pending(path->first).is_vm = true;
      VXS_TRY(emit(path->first, parsed.message.newest_seq(), commit));
    }
    for (const auto& [domid, seq] : before) {
      if (selects(domid)) pending(domid).is_vm = true;
    }
    return {};
  }

  /// Finds the backends in a complete dump whose script has failed, and that have no frontend.
  Result<void> find_unlinked_failures(const reader::TreeView& tree) {
    const auto add = [&](const reader::NodeChange& node) {
      const NodeRole role = diagnosis::classify_node(node.path);
      if (role.kind != NodeRole::Kind::kBackend || role.key != "hotplug-error") return true;

      const auto exists = [&](const std::string& path) {
        return tree.find(path).value_or(std::nullopt).has_value();
      };
      const DomId domid = *role.domid;
      const std::string backend =
          xen::backend_path(role.host_domid, role.device_class, domid, role.device_id);
      const std::string frontend =
          xen::frontend_path(domid, xen::frontend_class(role.device_class), role.device_id);
      // A script that fails during or after a detach leaves an error, but no online backend.
      const auto online = tree.find(backend + "/online").value_or(std::nullopt);
      if (!online || tree.value(*online).value_or("") != "1") return true;
      // A driver domain can invent a backend, but it cannot remove all of a VM's frontends.
      if (const auto devices = tree.find(xen::domain_path(domid, "device")).value_or(std::nullopt);
          devices && role.host_domid != 0) {
        const auto classes = tree.children(*devices);
        if (!classes || !classes->empty()) return true;
      }
      if (selects(domid) && exists(xen::domain_path(domid)) && !exists(frontend))
        pending(domid).location.unlinked_backends.push_back(backend);
      return true;
    };
    return reader::diff_trees({repository_, {}}, tree, xen::kDomainsPath, add,
                              [](std::string_view path) {
                                return diagnosis::classify_node(path).kind != NodeRole::Kind::kNone;
                              });
  }

  /// Emits all remaining VMs, including those of which an excerpt shows only the backends.
  Result<void> scan_start_of_excerpt(const CommitRef& commit, const reader::HistoryCommit& start) {
    const auto add = [&](const reader::NodeChange& node) {
      const NodeRole role = diagnosis::classify_node(node.path);
      const bool is_backend =
          role.kind == NodeRole::Kind::kBackend || role.kind == NodeRole::Kind::kBackendError;
      if (is_backend && selects(*role.domid)) {
        pending(*role.domid)
            .location.unlinked_backends.push_back(
                xen::backend_path(role.host_domid, role.device_class, *role.domid, role.device_id));
      }
      return true;
    };
    VXS_TRY(reader::diff_trees({repository_, {}}, {repository_, start.tree}, xen::kDomainsPath, add,
                               [](std::string_view path) {
                                 const NodeRole role = diagnosis::classify_node(path);
                                 return role.kind != NodeRole::Kind::kNone && role.key.empty();
                               }));
    for (auto& [domid, instance] : pending_) instance.is_vm = true;
    while (!pending_.empty())
      VXS_TRY(emit(pending_.begin()->first, start.message.newest_seq(), commit));
    return {};
  }

  Result<void> scan_boundary(const CommitRef& commit, const reader::HistoryCommit& parsed,
                             DomId domid) {
    const auto changes =
        VXS_TRY(parsed.is_merge() ? reader::read_commit(repository_, parsed.id) : parsed);
    const std::string domain_path = xen::domain_path(domid);
    for (const reader::HistoryCommit& record : reader::expand_records(changes)) {
      if (!selects(domid)) break;
      const store::Op event = record.event();
      // An omission can follow the release if the journal was full.
      const auto refusal = store::parse_refusal(record.domain_event());
      if (refusal && (domid == 0 || refusal->is_omission())) continue;
      if (event != store::Op::kNone && record.message.domid() == domid) {
        // The domid was reused without a new domain path.
        if (event == store::Op::kReleased && pending(domid).is_introduced)
          VXS_TRY(emit(domid, record.seq() + 1, commit));
        Pending& instance = pending(domid);
        instance.is_vm = true;
        instance.is_introduced = instance.is_introduced || event == store::Op::kIntroduced;
      } else if (const bool starts =
                     VXS_TRY(starts_instance(record, parsed.tree, domain_path, domid));
                 starts) {
        Pending& instance = pending(domid);
        instance.is_vm = true;
        append_commit(instance.location.commits[domid], commit, kCommitsPerEnd);
        VXS_TRY(emit(domid, record.seq(), commit));
      }
    }
    return {};
  }

  Result<bool> starts_instance(const reader::HistoryCommit& record, const store::ObjectId& tree,
                               const std::string& domain_path, DomId domid) {
    for (const store::RequestTrailer& request : record.message.requests) {
      if (request.op() == store::Op::kCreate && request.path == domain_path) {
        // A late script can implicitly recreate the domain path of a destroyed VM.
        const Pending& instance = pending(domid);
        return !request.implicit || instance.has_name || instance.is_introduced;
      }
      if (request.is_listed() || record.enclosing_range) continue;
      const reader::TreeView view(repository_, tree);
      const auto node = VXS_TRY(view.find(domain_path));
      if (!node) return false;
      const auto meta = VXS_TRY(view.meta(*node));
      return meta.created.seq == record.seq();
    }
    return false;
  }

  Result<void> emit(DomId domid, Seq first_seq, const CommitRef& commit) {
    Pending instance = std::move(pending_.extract(domid).mapped());
    successors_.insert_or_assign(domid, std::pair(first_seq, commit));
    if (is_stopped_ || !instance.is_vm) return {};
    instance.location.first_seq = first_seq;
    instance.location.first_commit = commit;
    const bool continues = VXS_TRY(visit_(instance.location));
    is_stopped_ = !continues;
    if (++found_count_ == query_.max_recent) is_in_range_ = false;
    return {};
  }

  const reader::Repository& repository_;
  const InstanceQuery& query_;
  const std::function<Result<bool>(const InstanceLocation&)>& visit_;
  std::set<DomId> other_names_;
  std::map<DomId, Pending, std::greater<>> pending_;
  /// For each domid, the first record and commit of the oldest instance found so far.
  std::unordered_map<DomId, std::pair<Seq, CommitRef>> successors_;
  SharedCommits shared_;
  std::uint64_t age_ = 0;  ///< The age of the newest commit of the current index part.
  std::size_t found_count_ = 0;
  std::optional<Seq> since_seq_;  // The position of `since_us`, once the scan may reach it.
  bool is_in_range_ = true, is_stopped_ = false;
};

}  // namespace

Result<void> find_instances(const reader::Repository& repository, const reader::CommitHead& newest,
                            const InstanceQuery& query,
                            const std::function<Result<bool>(const InstanceLocation&)>& visit) {
  return InstanceScanner(repository, query, visit).run(newest);
}

}  // namespace vxs::tools
