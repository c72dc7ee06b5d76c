#include "store/history/reader/vm.hh"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <cctype>
#include <optional>
#include <set>
#include <vector>

#include "protocol/path.hh"
#include "store/base/numbers.hh"
#include "store/base/result.hh"
#include "store/base/text.hh"
#include "store/history/format/domain_file.hh"
#include "store/history/format/message_parts.hh"
#include "store/history/git/tree_object.hh"
#include "store/history/reader/boundary.hh"
#include "store/history/reader/commit_chain.hh"
#include "store/history/reader/commit_records.hh"
#include "store/history/reader/name_search.hh"
#include "store/history/reader/requests.hh"
#include "store/history/reader/revision_lookup.hh"
#include "store/xen/paths.hh"
#include "store/xen/place.hh"
#include "store/xen/uuid.hh"

namespace vxs::store::reader {
namespace {

/// Returns the untruncated value of a node, or "" if it is missing or not stored.
std::string value_at(const TreeView& tree, const std::string& path) {
  const auto node = tree.find(path);
  if (!node || !*node) return {};
  bool is_omitted = false;
  const auto value = tree.value(**node, &is_omitted);
  return value && !is_omitted ? *value : std::string();
}

std::string full_name_in(const TreeView& tree, DomId domid) {
  return value_at(tree, xen::domain_path(domid, "name"));
}

/// Returns the UUID in the domain's `vm` node, which may be a temporary one, or "".
std::string linked_uuid_in(const TreeView& tree, DomId domid) {
  const std::string link = value_at(tree, xen::domain_path(domid, "vm"));
  return std::string(xen::linked_uuid(link));
}

tl::unexpected<Error> vm_not_found(const Repository& repository, const ObjectId& as_of,
                                   std::string_view text) {
  if (text.starts_with('#') && parse_integer<Seq>(text.substr(1))) {
    return not_found(fmt::format("cannot find VM '{}': this is the number of a change", text),
                     fmt::format("run 'vxs show {}'", text.substr(1)));
  }
  const ObjectId head = repository.main_head().value_or(as_of);
  const auto last = read_commit_head(repository, as_of);
  if (const auto source = history_source(repository);
      source && source->is_excerpt() && as_of == head) {
    return not_found(fmt::format("cannot find VM '{}': it is not in this {}, which is partial",
                                 text, source->has_times() ? "log" : "dump"),
                     "if the VM still exists, use '-R /run/xenstored/socket' in dom0");
  }
  const auto missing = find_missing(repository, head);
  return not_found(
      fmt::format("cannot find VM '{}' in the history{}{}", text,
                  last && as_of != head ? fmt::format(" up to #{}", last->seq) : "",
                  missing && !missing->empty() ? "; " + missing->front().describe() : ""),
      "run 'vxs vms' to list the VMs");
}

/// A parsed VM argument. Unset fields match any VM.
struct VmSpec {
  std::string name;  ///< Formatted as in commit messages, so possibly truncated.
  std::optional<std::string> full_name;  ///< Unset if the user gave the formatted name.
  std::optional<DomId> domid;
  std::optional<Incarnation> incarnation;
  std::string uuid;      ///< Lower case. Set if the name could also be a UUID.
  std::string revision;  ///< The text after "@", if any.

  [[nodiscard]] bool is_domid() const { return name.empty() && domid && !incarnation; }
  /// Returns true if domain `id` has the requested name in `tree`.
  [[nodiscard]] bool matches_name_in(const TreeView& tree, DomId id) const {
    return matches_name(full_name_in(tree, id));
  }
  [[nodiscard]] bool matches_name(const std::string& found) const {
    return format_vm_name(found) == name && (!full_name || found == *full_name);
  }
};

/// Unless `allow_revision` is set, an "@" is part of the name.
std::optional<VmSpec> parse_vm_spec(std::string_view text, bool allow_revision) {
  VmSpec spec;
  if (const std::size_t at = text.find('@', 1); allow_revision && at != std::string_view::npos) {
    spec.revision = text.substr(at + 1);
    if (spec.revision.empty()) return std::nullopt;
    text = text.substr(0, at);
  }
  const std::string_view id = text.starts_with("dom") ? text.substr(3) : text;
  const std::string_view number = id.substr(0, id.find('#'));
  const auto label = parse_vm_label(text);
  if (const auto domid = parse_integer<DomId>(number); domid && !label) {
    spec.domid = domid;
    if (number.size() == id.size()) return spec;
    spec.incarnation = parse_integer<Incarnation>(id.substr(number.size() + 1));
    return spec.incarnation ? std::optional(spec) : std::nullopt;
  }
  if (label) {
    spec.domid = label->domid;
    text = label->name;
  } else if (text.find('/') != std::string_view::npos) {
    return std::nullopt;
  }
  // Accept both the raw name and the quoted or truncated form that vxs prints.
  const bool is_printed = text.starts_with('"') || text.ends_with("…");
  spec.name = is_printed ? std::string(text) : format_value(text);
  if (!is_printed) spec.full_name = text;
  if (xen::is_uuid(text) && !spec.domid) {
    for (const char c : text) spec.uuid += static_cast<char>(std::tolower(c));
  }
  return text.empty() ? std::nullopt : std::optional(spec);
}

/// Calls `visit` for each record selected by `query`, newest first. A squashed commit is expanded
/// into its records.
Result<void> walk_records(const Repository& repository, const ObjectId& newest,
                          const ChainQuery& query,
                          const std::function<bool(const HistoryCommit&)>& visit) {
  Result<void> status;
  const auto done =
      walk_chain(repository, newest, query, [&](const CommitHead& head, const std::string& bytes) {
        auto commit = head.second_parent.is_null() ? parse_commit(head.id, bytes)
                                                   : read_commit(repository, head.id);
        if (!commit) {
          status = tl::make_unexpected(commit.error());
          return false;
        }
        return std::ranges::all_of(expand_records(*commit), visit);
      });
  return done ? status : done;
}

/// Returns the domids to which `commit` gave the requested name, or a name that is identical after
/// truncation. If `spec` may be a UUID, any name counts.
std::vector<DomId> domids_named_by(const HistoryCommit& commit, const VmSpec& spec) {
  std::vector<DomId> named;
  for (const CommitRequest& request : parse_requests(commit).requests) {
    const xen::Place node = xen::parse(request.path);
    const bool is_name_node = node.domid && xen::is_domain_name_path(request.path);
    if (is_name_node && (request.new_value == spec.name || !spec.uuid.empty()) &&
        (!spec.domid || spec.domid == node.domid)) {
      named.push_back(*node.domid);
    }
  }
  return named;
}

/// Returns true if `commit` records the introduction of the requested domid and incarnation.
bool introduces(const HistoryCommit& commit, const VmSpec& spec) {
  return commit.event() == Op::kIntroduced && commit.message.domid() == *spec.domid &&
         commit.message.incarnation == *spec.incarnation;
}

/// The KeyPruner of a search for VM names, domain events and snapshots.
std::optional<std::size_t> prune_all_but_starts(const CommitKey& key) {
  using enum CommitKey::Kind;
  if (key.kind == kVmName || key.kind == kDomainEvent) return std::nullopt;
  if (key.kind != kSubtree) return 0;
  return key.text.size() < 2 ? std::nullopt : std::optional<std::size_t>(2);
}

class InstanceFinder {
 public:
  InstanceFinder(const Repository& repository, const ObjectId& as_of, const VmSpec& spec)
      : repository_(repository), as_of_(as_of), spec_(spec) {}

  /// Returns the matching instance in the tree of `commit`, or nullopt if there is none.
  Result<std::optional<DomainInstance>> find_in_commit(const ObjectId& commit) {
    const auto head = VXS_TRY(read_commit_head(repository_, commit));
    const TreeView tree(repository_, head.tree);
    auto domid = spec_.domid;
    if (!spec_.name.empty()) {
      const auto named = VXS_TRY(find_named(head.tree, commit));
      domid = named;
    }
    if (!domid) return std::nullopt;
    const auto from = VXS_TRY(creation_seq(tree, *domid));
    if (from == 0) return std::nullopt;
    return DomainInstance{.domid = *domid, .from_seq = from};
  }

  /// Searches backwards from `as_of_` for the most recent matching instance, and for its end.
  Result<std::optional<DomainInstance>> find_in_history() {
    std::optional<DomainInstance> found;
    VXS_TRY(walk_matches([&](const DomainInstance& instance) {
      found = instance;
      return false;
    }));
    if (found) return with_end_seq(*found);
    return without_path_;
  }

  /// Calls `visit` for each record that shows a matching instance, newest first and until it
  /// returns false. An instance may be visited more than once.
  Result<void> walk_matches(const std::function<bool(const DomainInstance&)>& visit) {
    Result<Seq> from = Seq{0};
    const auto done = walk_records(
        repository_, as_of_,
        {.key_filters = {[this](const CommitKey& key) { return may_start_instance(key); }},
         .prune = prune_all_but_starts},
        [&](const HistoryCommit& commit) {
          if (commit.event() == Op::kRefused) return true;
          const TreeView tree(repository_, commit.tree);
          std::optional<DomId> domid;
          if (commit.is_snapshot()) {
            const auto existing = find_in_snapshot(commit.tree);
            if (!existing) {
              from = tl::make_unexpected(existing.error());
              return false;
            }
            domid = *existing;
          } else if (spec_.name.empty()) {
            if (introduces(commit, spec_)) domid = spec_.domid;
          } else if (!commit.domain_event().empty()) {
            const auto event_domid = commit.message.domid().value_or(0);
            if (has_uuid(commit.tree, event_domid)) domid = event_domid;
          } else {
            const std::vector<DomId> named = domids_named_by(commit, spec_);
            const auto matches = [&](DomId candidate) {
              return spec_.matches_name_in(tree, candidate) || has_uuid(commit.tree, candidate);
            };
            const auto it = std::ranges::find_if(named, matches);
            if (it != named.end()) domid = *it;
          }
          if (!domid) return true;
          from = creation_seq(tree, *domid);
          if (from == Seq{0} && commit.is_boundary()) {
            const Seq seq = commit.message.newest_seq();
            without_path_ = {.domid = *domid, .from_seq = seq, .to_seq = seq};
          }
          return from && (*from == 0 || visit({.domid = *domid, .from_seq = *from}));
        });
    if (!done) return tl::make_unexpected(done.error());
    if (!from) return tl::make_unexpected(from.error());
    return {};
  }

  /// Returns `instance` with the sequence number of its removal filled in, if it was removed.
  Result<DomainInstance> with_end_seq(DomainInstance instance) {
    const std::string domain_path = xen::domain_path(instance.domid);
    ChainQuery query{.after_seq = instance.from_seq,
                     .prune = prune_other_kinds(CommitKey::Kind::kSubtree)};
    query.key_filters.emplace_back([&](const CommitKey& key) {
      return key.kind == CommitKey::Kind::kSubtree && (key.text == domain_path || key.text == "/");
    });
    const auto is_removal = [&](const CommitRequest& request) {
      return request.op == Op::kRm && request.path == domain_path;
    };
    const auto done = walk_records(repository_, as_of_, query, [&](const HistoryCommit& commit) {
      // The instance may have been created inside a squashed commit. Ignore that commit's earlier
      // records.
      const Seq seq = commit.message.newest_seq();
      if (seq <= instance.from_seq) return false;
      if (is_ended_by_snapshot(instance, commit)) {
        const bool has_successor =
            creation_seq({repository_, commit.tree}, instance.domid).value_or(0) != 0;
        instance.to_seq = has_successor ? seq - 1 : seq;
      }
      if (std::ranges::any_of(parse_requests(commit).requests, is_removal))
        instance.to_seq = commit.seq();
      return true;
    });
    if (!done) return tl::make_unexpected(done.error());
    return instance;
  }

 private:
  [[nodiscard]] bool is_ended_by_snapshot(const DomainInstance& instance,
                                          const HistoryCommit& commit) const {
    if (!commit.is_snapshot()) return false;
    const TreeView tree(repository_, commit.tree);
    if (!instance_exists(tree, instance).value_or(true)) return true;
    // 0.3.0 kept the creation keys across a reboot within a gap.
    return !spec_.name.empty() && !spec_.matches_name_in(tree, instance.domid) &&
           !has_uuid(commit.tree, instance.domid) &&
           ends_all_domains(repository_, commit).value_or(false);
  }

  /// Whether the requested UUID is the domain's handle, its temporary UUID or that of its VM.
  [[nodiscard]] bool has_uuid(const ObjectId& root, DomId domid) const {
    if (spec_.uuid.empty()) return false;
    if (domain_file_value(domain_file(repository_, root, domid), "uuid") == spec_.uuid) return true;
    const TreeView tree(repository_, root);
    const std::string linked = linked_uuid_in(tree, domid);
    // A temporary UUID differs from the VM's own only in its last group.
    const bool is_related = linked.starts_with(spec_.uuid.substr(0, spec_.uuid.rfind('-')));
    return linked == spec_.uuid || (is_related && vm_identity_in(tree, domid).uuid == spec_.uuid);
  }

  /// Finds an instance whose start is not recorded.
  Result<std::optional<DomId>> find_in_snapshot(const ObjectId& root) {
    if (!spec_.name.empty()) return find_named(root);
    const std::string file = domain_file(repository_, root, *spec_.domid);
    const auto incarnation = parse_integer<Incarnation>(domain_file_value(file, "incarnation"));
    return incarnation == spec_.incarnation ? spec_.domid : std::nullopt;
  }

  [[nodiscard]] bool may_start_instance(const CommitKey& key) const {
    if (key.kind == CommitKey::Kind::kSubtree) return key.text == "/";  // Possibly a snapshot.
    if (!spec_.uuid.empty()) {  // A domain that was never introduced has a name but no events.
      return key.kind == CommitKey::Kind::kDomainEvent || key.kind == CommitKey::Kind::kVmName;
    }
    if (!spec_.name.empty()) {
      return key.kind == CommitKey::Kind::kVmName && key.text == spec_.name;
    }
    return key.kind == CommitKey::Kind::kDomainEvent && key.text == std::to_string(*spec_.domid);
  }

  /// If `commit` is given, `root` is its tree, and its history may be used to skip domains.
  Result<std::optional<DomId>> find_named(const ObjectId& root, const ObjectId& commit = {}) {
    const TreeView tree(repository_, root);
    if (spec_.domid) {
      return spec_.matches_name_in(tree, *spec_.domid) ? spec_.domid : std::nullopt;
    }
    const auto domains = VXS_TRY(tree.find(xen::kDomainsPath));
    if (!domains) return std::nullopt;
    const auto children = VXS_TRY(tree.children(*domains));
    const auto possible =
        commit.is_null() || !spec_.uuid.empty()
            ? std::nullopt
            : find_name_candidates(repository_, commit, spec_.name, children.size());
    std::vector<Candidate> candidates;
    for (const HistoryChild& child : children) {
      const auto domid = parse_integer<DomId>(child.name);
      if (!domid || (possible && !possible->contains(*domid))) continue;
      const TreeView domain_path(repository_, child.node.id);  // Avoids a lookup from the root.
      if (child.node.kind == HistoryNode::Kind::kDirectory &&
          (spec_.matches_name(value_at(domain_path, "/name")) || has_uuid(root, *domid))) {
        const Seq created = VXS_TRY(creation_seq(tree, *domid));
        candidates.push_back({vm_identity_in(tree, *domid).migration, created, *domid});
      }
    }
    if (candidates.empty()) return std::nullopt;
    std::ranges::sort(candidates, std::greater<>());
    VXS_TRY(check_unambiguous(tree, candidates));
    return candidates.front().domid;
  }

  struct Candidate {
    VmIdentity::Migration migration = VmIdentity::Migration::kNone;
    Seq created = 0;
    DomId domid = 0;
    friend auto operator<=>(const Candidate&, const Candidate&) = default;
  };

  /// Fails if several of `candidates`, the best of which is first, are equally likely to be meant.
  /// Nodes that a destroyed domain left behind do not count, unless no domain is known to exist.
  Result<void> check_unambiguous(const TreeView& tree, std::vector<Candidate> candidates) const {
    const auto migration = candidates.front().migration;
    std::erase_if(candidates, [&](const Candidate& other) { return other.migration != migration; });
    if (candidates.size() < 2) return {};
    if (!domain_file(repository_, tree.root(), 0).empty() ||
        std::ranges::any_of(candidates, [&](const Candidate& candidate) {
          return !domain_file(repository_, tree.root(), candidate.domid).empty();
        })) {
      std::erase_if(candidates, [&](const Candidate& candidate) {
        return domain_file(repository_, tree.root(), candidate.domid).empty();
      });
    }
    if (candidates.size() < 2) return {};
    std::vector<std::string> labels;
    labels.reserve(candidates.size());
    for (const Candidate& candidate : candidates)
      labels.push_back(vm_label(vm_name_in(tree, candidate.domid), candidate.domid));
    return invalid(
        fmt::format("ambiguous VM {}: it matches {}", spec_.name, fmt::join(labels, ", ")),
        fmt::format("select one by its domid, as in dom{}", candidates.front().domid));
  }

  const Repository& repository_;
  ObjectId as_of_;
  const VmSpec& spec_;
  /// A match at a boundary between the removal of its domain path and its release.
  std::optional<DomainInstance> without_path_;
};

}  // namespace

std::string vm_label(std::string_view name, DomId domid) {
  return name.empty() ? fmt::format("dom{}", domid) : fmt::format("{} (dom{})", name, domid);
}

std::optional<NameAndDomid> parse_vm_label(std::string_view text) {
  const bool has_parentheses = text.ends_with(')');
  if (has_parentheses) text.remove_suffix(1);
  const std::string_view separator = has_parentheses ? " (dom" : "/";
  const std::size_t at = text.rfind(separator);
  if (at == std::string_view::npos) return std::nullopt;
  const auto domid = parse_integer<DomId>(text.substr(at + separator.size()));
  if (!domid) return std::nullopt;
  return NameAndDomid{.name = text.substr(0, at), .domid = *domid};
}

std::string domain_file(const Repository& repository, const ObjectId& tree, DomId domid) {
  return TreeView(repository, tree).read_file(domain_file_path(domid)).value_or("");
}

Result<std::vector<protocol::PermEntry>> visible_permissions(
    const TreeView& tree, const std::vector<protocol::PermEntry>& perms) {
  const auto is_alive = [&tree](const protocol::PermEntry& entry) -> Result<bool> {
    const std::string file = VXS_TRY(tree.read_file(domain_file_path(entry.domid)));
    if (!file.empty())
      return parse_integer<Incarnation>(domain_file_value(file, "incarnation")) ==
             entry.incarnation;
    // Until a domain is introduced, only its entry on its own domain path shows that it exists.
    std::string path;
    protocol::append_domain_path(entry.domid, path);
    const auto node = VXS_TRY(tree.find(path));
    if (!node) return false;
    const NodeMeta meta = VXS_TRY(tree.meta(*node));
    return std::ranges::any_of(meta.perms, [&entry](const protocol::PermEntry& other) {
      return other.domid == entry.domid && other.incarnation == entry.incarnation;
    });
  };
  std::vector<protocol::PermEntry> visible;
  for (const protocol::PermEntry& entry : perms) {
    bool is_visible = visible.empty() || !entry.can_die();
    if (!is_visible) is_visible = VXS_TRY(is_alive(entry));
    if (is_visible) visible.push_back(entry);
  }
  return visible;
}

std::string vm_name_in(const TreeView& tree, DomId domid) {
  return format_vm_name(full_name_in(tree, domid));
}

Result<std::vector<NamedGuest>> list_named_guests(const TreeView& tree, Seq seq) {
  std::vector<NamedGuest> guests;
  const auto domains = VXS_TRY(tree.find(xen::kDomainsPath));
  if (!domains) return guests;
  const auto children = VXS_TRY(tree.children(*domains));
  for (const HistoryChild& child : children) {
    const DomId domid = parse_integer<DomId>(child.name).value_or(0);
    const auto node = VXS_TRY(tree.find(xen::domain_path(domid, "name")));
    if (domid == 0 || !node) continue;
    std::string name = VXS_TRY(tree.value(*node));
    guests.push_back({std::move(name), domid, seq});
  }
  return guests;
}

Result<std::vector<NamedGuest>> list_guests_in_snapshots(const Repository& repository,
                                                         const ObjectId& as_of) {
  const auto is_root = [](const CommitKey& key) {
    return key.kind == CommitKey::Kind::kSubtree && key.text == "/";
  };
  const ChainQuery query{.key_filters = {is_root}, .prune = prune_all_but_starts};
  std::vector<std::pair<ObjectId, Seq>> trees;
  VXS_TRY(walk_records(repository, as_of, query, [&](const HistoryCommit& commit) {
    if (commit.is_snapshot()) trees.emplace_back(commit.tree, commit.message.newest_seq());
    return true;
  }));
  std::vector<NamedGuest> guests;
  for (const auto& [tree, seq] : trees) {
    const auto found = VXS_TRY(list_named_guests({repository, tree}, seq));
    guests.insert(guests.end(), found.begin(), found.end());
  }
  return guests;
}

VmIdentity vm_identity_in(const TreeView& tree, DomId domid) {
  using Migration = VmIdentity::Migration;
  std::string linked = linked_uuid_in(tree, domid);
  if (linked.empty()) return {};
  for (const auto& [node, migration] : {std::pair("origin-uuid", Migration::kOutgoing),
                                        std::pair("final-uuid", Migration::kIncoming)}) {
    std::string uuid = value_at(tree, xen::vm_path(linked, node));
    if (xen::is_uuid(uuid)) return {.uuid = std::move(uuid), .migration = migration};
  }
  return {.uuid = std::move(linked)};
}

Result<Seq> creation_seq(const TreeView& tree, DomId domid) {
  const auto domain_path = VXS_TRY(tree.find(xen::domain_path(domid)));
  if (!domain_path) return Seq{0};
  const auto meta = VXS_TRY(tree.meta(*domain_path));
  return meta.created.seq;
}

Result<bool> instance_exists(const TreeView& tree, const DomainInstance& vm) {
  if (vm.from_seq == 0) return true;
  return creation_seq(tree, vm.domid).map([&](Seq created) { return created == vm.from_seq; });
}

namespace {

Result<DomainInstance> find_by_spec(const Repository& repository, const ObjectId& as_of,
                                    std::string_view text, const std::optional<VmSpec>& spec,
                                    bool search_history) {
  if (!spec) {
    return invalid(fmt::format(
        "invalid VM '{}': expected a name (web1), a domid (7, dom7), both ('web1 (dom7)', web1/7), "
        "a UUID or a domain instance (dom7#161), optionally followed by @REV (web1@22:35)",
        text));
  }
  if (spec->is_domid() && spec->revision.empty()) {
    DomainInstance all;
    all.domid = *spec->domid;
    return all;
  }
  InstanceFinder finder(repository, as_of, *spec);
  if (!spec->revision.empty()) {
    const auto revision = VXS_TRY(parse_revision(repository, spec->revision));
    const auto commit = VXS_TRY(resolve_revision(repository, revision));
    const auto instance = VXS_TRY(finder.find_in_commit(commit));
    if (!instance)
      return not_found(fmt::format("cannot find VM '{}': it did not exist at that revision", text));
    return finder.with_end_seq(*instance);
  }
  if (!spec->incarnation) {
    const auto instance = VXS_TRY(finder.find_in_commit(as_of));
    if (instance) return *instance;
  }
  const auto instance =
      VXS_TRY(search_history || spec->incarnation ? finder.find_in_history()
                                                  : Result<std::optional<DomainInstance>>());
  if (!instance) return vm_not_found(repository, as_of, text);
  return *instance;
}

}  // namespace

Result<DomainInstance> find_vm(const Repository& repository, const ObjectId& as_of,
                               std::string_view text, bool search_history) {
  auto vm = find_by_spec(repository, as_of, text, parse_vm_spec(text, true), search_history);
  if (vm || text.find('@', 1) == std::string_view::npos) return vm;
  const auto named =
      find_by_spec(repository, as_of, text, parse_vm_spec(text, false), search_history);
  return named ? named : vm;
}

Result<std::vector<DomainInstance>> find_vms_by_uuid(const Repository& repository,
                                                     const ObjectId& as_of, std::string_view uuid) {
  const auto spec = parse_vm_spec(uuid, false);
  if (!spec || spec->uuid.empty()) {
    return invalid(fmt::format("invalid UUID '{}': expected 8-4-4-4-12 hexadecimal digits", uuid));
  }
  InstanceFinder finder(repository, as_of, *spec);
  std::set<std::pair<Seq, DomId>, std::greater<>> starts;
  const auto add = [&](const DomainInstance& instance) {
    starts.emplace(instance.from_seq, instance.domid);
    return true;
  };
  // The existing domain may have been started before the first commit.
  const auto existing = VXS_TRY(finder.find_in_commit(as_of));
  if (existing) add(*existing);
  VXS_TRY(finder.walk_matches(add));
  if (starts.empty()) return vm_not_found(repository, as_of, uuid);
  std::vector<DomainInstance> instances;
  for (const auto& [seq, domid] : starts) {
    const auto instance = VXS_TRY(finder.with_end_seq({.domid = domid, .from_seq = seq}));
    instances.push_back(instance);
  }
  return instances;
}

bool is_vm_name_or_uuid(std::string_view text) {
  const auto spec = parse_vm_spec(text, true);
  return spec && !spec->domid && spec->revision.empty();
}

Result<bool> mentions_vm(const Repository& repository, std::string_view text) {
  const auto head = VXS_TRY(repository.main_head());
  for (const std::string& name : {std::string(text), std::string(text).append(kIncomingSuffix)}) {
    const auto found = find_by_spec(repository, head, name, parse_vm_spec(name, false), true);
    if (found || found.error().kind == Error::Kind::kInvalid) return true;  // It may be ambiguous.
    if (found.error().kind != Error::Kind::kNotFound) return tl::unexpected(found.error());
  }
  return false;
}

const std::string& VmLabels::name(const HistoryCommit& commit, DomId domid) {
  if (domid == 0) return instances_[{}].name;
  // The tree of a transaction or of a squashed record need not be the state at its number.
  const bool is_plain =
      commit.message.seq && !commit.message.transaction && !commit.enclosing_range;
  // Reading the trees of each commit would take a third of the time of a log.
  if (const auto later = instances_.upper_bound({domid, commit.seq()});
      later != instances_.begin()) {
    const auto& [key, known] = *std::prev(later);
    if (key.first == domid &&
        (known.seen_tree == commit.tree || (is_plain && commit.seq() < known.seen_seq)))
      return known.name;
  }
  ObjectId tree = commit.tree;
  auto created = creation_seq(TreeView(repository_, tree), domid);
  if (created && *created == 0 && !commit.parents.empty()) {
    if (const auto parent = read_commit_head(repository_, commit.parents.front())) {
      tree = parent->tree;
      created = creation_seq(TreeView(repository_, tree), domid);
    }
  }
  const auto [it, is_new] = instances_.try_emplace({domid, created.value_or(0)});
  Instance& instance = it->second;
  if (is_new) instance.name = vm_name_in(TreeView(repository_, tree), domid);
  if (created.value_or(0) != 0) {
    instance.seen_tree = tree;
    if (is_plain) instance.seen_seq = std::max(instance.seen_seq, commit.seq());
  }
  return instance.name;
}

std::string VmLabels::label(const HistoryCommit& commit, DomId domid) {
  return vm_label(name(commit, domid), domid);
}

std::string VmLabels::path(const HistoryCommit& commit, std::string_view path) {
  const xen::Place place = xen::parse(path);
  // A backend keeps its full path, which names both domains.
  const auto domid = place.area == xen::Area::kBackends ? place.domid : place.host_domid;
  const std::string domain_path = xen::domain_path(domid.value_or(0)) + '/';
  if (!domid || *domid == 0 || !path.starts_with(domain_path)) return std::string(path);
  const std::string& known_name = name(commit, *domid);
  const bool plain =
      !known_name.empty() && known_name.find_first_of("\":@#/…") == std::string::npos;
  return (plain ? known_name : fmt::format("dom{}", *domid)) + ':' +
         std::string(path.substr(domain_path.size()));
}

}  // namespace vxs::store::reader
