#include "tools/vxs/diagnosis/instance_reader.hh"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <deque>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "protocol/escape.hh"
#include "store/base/numbers.hh"
#include "store/base/result.hh"
#include "store/history/format/commit_message.hh"
#include "store/history/format/meta_file.hh"
#include "store/history/format/xen_path.hh"
#include "store/history/git/commit_object.hh"
#include "store/history/reader/change_log.hh"
#include "store/history/reader/commit_chain.hh"
#include "store/history/reader/commit_records.hh"
#include "store/history/reader/requests.hh"
#include "store/history/reader/revision_lookup.hh"
#include "store/history/reader/tree_diff.hh"
#include "store/history/reader/vm.hh"
#include "tools/vxs/commits/entry.hh"
#include "tools/vxs/context/context.hh"
#include "tools/vxs/diagnosis/instance_format.hh"

namespace vxs::tools {
namespace {

namespace reader = store::reader;
using diagnosis::InstanceHistory;
using diagnosis::NodeChange;
using diagnosis::Stamp;
using reader::HistoryCommit;
using store::ObjectId;

/// Number of commits sampled for the baseline latencies of device setup steps.
constexpr int kMaxBaselineCommits = 300;

/// Maximum number of commits held for one instance, because a guest can create any number of
/// commits. The oldest and the newest commits are kept.
constexpr std::size_t kMaxCommits = 20'000;

/// Whether a node of the VM is relevant to diagnosing its start. This excludes most of the domain
/// path, which a guest may write to continuously.
bool is_relevant_to_start(const store::XenPath& parsed, DomId domid) {
  if (parsed.side != store::XenPath::Side::kNone || parsed.host_domid != domid) return true;
  constexpr std::array<std::string_view, 6> kRelevantPrefixes{
      "name", "device", "error", "console", "control/shutdown", "hvmloader"};
  return parsed.subpath.empty() || parsed.subpath == "vm" ||
         std::ranges::any_of(kRelevantPrefixes, [&](std::string_view prefix) {
           return parsed.subpath.starts_with(prefix);
         });
}

bool is_relevant_to_start(std::string_view path, DomId domid) {
  return belongs_to_vm(path, domid) && is_relevant_to_start(store::parse_xen_path(path), domid);
}

/// Whether commits with this key may record a step of a device's setup.
bool is_device_step(const store::CommitKey& key) {
  using Kind = store::CommitKey::Kind;
  return (key.kind == Kind::kNodeWritten || key.kind == Kind::kNodeCreated) &&
         (key.text.ends_with("/state") || key.text.ends_with("/hotplug-status"));
}

/// Returns the directories that can contain the VM's nodes: its domain path, its toolstack
/// directory and its directory in each class of dom0 backend.
Result<std::vector<std::string>> vm_directories(const reader::TreeView& tree, DomId domid) {
  std::vector<std::string> directories{fmt::format("/local/domain/{}", domid),
                                       fmt::format("/libxl/{}", domid)};
  const std::string backend_dir = "/local/domain/0/backend";
  const auto node = VXS_TRY(tree.find(backend_dir));
  if (!node) return directories;
  const auto device_classes = VXS_TRY(tree.children(*node));
  for (const reader::HistoryChild& device_class : device_classes) {
    directories.push_back(fmt::format("{}/{}/{}", backend_dir, device_class.name, domid));
  }
  return directories;
}

Stamp make_stamp(const HistoryCommit& commit, std::map<Seq, std::string>& started_by_cache) {
  Stamp stamp;
  stamp.time_us = commit.time_us;
  stamp.seq = commit.message.newest_seq();
  const auto domid = reader::domain_of(commit);
  if (!domid) {
    stamp.actor = {.domid = 0, .name = "vxenstored", .is_daemon = true};
    return stamp;
  }
  const reader::CommitConnection connection = reader::connection_of(commit);
  stamp.actor = {*domid, *domid == 0 ? "dom0 kernel" : fmt::format("dom{}", *domid)};
  if (connection.command.empty()) return stamp;
  std::string& started_by =
      started_by_cache[connection.first_seq == 0 ? stamp.seq : connection.first_seq];
  if (const auto trailer_value = commit.started_by(); !trailer_value.empty())
    started_by = trailer_value;
  stamp.actor.name = format_process(connection, started_by);
  return stamp;
}

class InstanceReader {
 public:
  InstanceReader(const reader::Repository& repository, DomId domid, BaselineLatency* baseline)
      : repository_(repository),
        baseline_(baseline),
        domid_(domid),
        domid_component_('/' + std::to_string(domid)),
        domain_path_("/local/domain" + domid_component_) {}

  Result<InstanceHistory> run(const ObjectId& newest, Seq seq, std::int64_t now_us) {
    newest_ = newest;
    if (baseline_ != nullptr) sample_baseline();
    std::int64_t until_us = now_us;
    reader::ChainQuery query{
        .key_filters = {[this](const auto& key) { return may_be_relevant(key); }}};
    while (true) {  // Each iteration reads one instance, from newest to oldest.
      Position position = Position::kWithin;
      reader::CommitHead last;
      Result<Position> scanned = position;
      const auto result = reader::walk_chain(
          repository_, newest, query, [&](const reader::CommitHead& head, const auto& bytes) {
            if (query.up_to_seq && head.seq > *query.up_to_seq) return true;
            last = head;
            scanned = scan_commit(head, bytes);
            position = scanned.value_or(position);
            return scanned && position == Position::kWithin;
          });
      VXS_TRY(result);
      VXS_TRY(scanned);
      // If the walk reached the start of the history, the creation is not recorded.
      const bool reached_history_start = position == Position::kWithin;
      if (reached_history_start && commits_.empty()) break;
      if (reached_history_start || last.first_seq <= seq) {
        return build_instance(position == Position::kBefore ? last.tree : ObjectId{}, until_us);
      }
      until_us = last.time_us;
      commits_.clear();
      oldest_commits_.clear();
      seen_introduction_ = seen_name_ = seen_guest_activity_ = false;
      // This instance is too new. Continue with the commits that precede it.
      query.up_to_seq = position == Position::kBefore ? last.seq : last.first_seq - 1;
    }
    return domain_not_found();
  }

 private:
  /// Position of a commit relative to the instance being read.
  enum class Position : std::uint8_t { kWithin, kAtStart, kBefore };

  [[nodiscard]] tl::unexpected<Error> domain_not_found() const {
    return not_found(fmt::format(
        "cannot find dom{0} in the history; for a VM named {0}, write {0}/DOMID", domid_));
  }

  /// Whether commits with this key may be relevant to the VM.
  [[nodiscard]] bool may_be_relevant(const store::CommitKey& key) const {
    using Kind = store::CommitKey::Kind;
    switch (key.kind) {
      case Kind::kDomainEvent:
        return key.text == std::string_view(domid_component_).substr(1);
      case Kind::kDomain:  // One commit by the guest is enough to show that it ran.
        return !seen_guest_activity_ && key.text == std::string_view(domid_component_).substr(1);
      case Kind::kSubtree:
        return is_relevant_to_start(key.text, domid_) || may_contain_vm_nodes(key);
      case Kind::kNodeCreated:
      case Kind::kNodeWritten:
        return key.text.find(domid_component_) != std::string_view::npos &&
               is_relevant_to_start(key.text, domid_);
      default:
        return false;
    }
  }

  /// Whether a subtree that was created or removed as a whole may have contained nodes of the VM.
  [[nodiscard]] bool may_contain_vm_nodes(const store::CommitKey& key) const {
    constexpr std::string_view kBackendDir = "/local/domain/0/backend";
    if (key.text.starts_with(kBackendDir)) {
      return key.text.rfind('/') <= kBackendDir.size();  // All backends, or a whole device class.
    }
    const auto covers = [&](std::string_view path) {
      return store::may_touch({store::CommitKey::Kind::kNodeCreated, path}, key.text);
    };
    return covers(domain_path_) || covers("/libxl" + domid_component_);
  }

  Result<Position> scan_commit(const reader::CommitHead& head, const std::string& bytes) {
    if (head.is_structural) return Position::kWithin;
    const auto commit = VXS_TRY(head.second_parent.is_null()
                                    ? reader::parse_commit(head.id, bytes)
                                    : reader::read_commit(repository_, head.second_parent));
    Position position = Position::kWithin;
    for (const HistoryCommit& record : reader::expand_records(commit)) {
      position = std::max(position, scan_record(record));
    }
    return position;
  }

  /// Whether the history contains any domain events. Read errors are ignored.
  [[nodiscard]] bool history_has_domain_events() const {
    const auto is_domain_event = [](const store::CommitKey& key) {
      return key.kind == store::CommitKey::Kind::kDomainEvent;
    };
    bool found = false;
    (void)reader::walk_chain(repository_, newest_, {.key_filters = {is_domain_event}},
                             [&](const auto&, const std::string& bytes) {
                               const auto commit = store::parse_commit(bytes);
                               found = commit && store::is_domain_event_commit(commit->message);
                               return !found;
                             });
    return found;
  }

  void sample_baseline() {
    int remaining = kMaxBaselineCommits;
    (void)reader::walk_chain(repository_, newest_, {.key_filters = {is_device_step}},
                             [&](const reader::CommitHead& head, const std::string& bytes) {
                               baseline_->record_commit(bytes, head.time_us);
                               if (!head.second_parent.is_null()) {
                                 const auto text =
                                     repository_.object(head.second_parent, GIT_OBJECT_COMMIT);
                                 if (text) baseline_->record_commit(*text, head.time_us);
                               }
                               return --remaining > 0;
                             });
  }

  Position scan_record(const HistoryCommit& commit) {
    const std::string_view event = commit.domain_event();
    if (!event.empty()) {
      if (reader::domain_of(commit) != domid_) return Position::kWithin;
      if (event == "released" && seen_introduction_) return Position::kBefore;
      seen_introduction_ = seen_introduction_ || event == "introduced";
      retain_commit(commit);
      return Position::kWithin;
    }
    const reader::CommitRequests requests = reader::parse_requests(commit);
    // One commit by the guest is enough to show that it ran.
    const bool is_guest_activity = !seen_guest_activity_ && reader::domain_of(commit) == domid_;
    seen_guest_activity_ = seen_guest_activity_ || is_guest_activity;
    bool affects_vm = is_guest_activity || !requests.complete || requests.requests.empty();
    Position position = Position::kWithin;
    for (const reader::CommitRequest& request : requests.requests) {
      affects_vm = affects_vm || is_relevant_to_start(request.path, domid_);
      seen_name_ = seen_name_ || request.path == domain_path_ + "/name";
      if (request.path != domain_path_ || request.op != "create") continue;
      // A late hotplug script can implicitly recreate the domain path of a destroyed VM. That does
      // not start a new instance.
      const bool starts_instance = !request.implicit || seen_introduction_ || seen_name_;
      if (starts_instance) position = Position::kAtStart;
    }
    if (affects_vm) retain_commit(commit);
    // Within one transaction the name is written after the domain path is created, so check again.
    if (position == Position::kWithin && seen_name_ && creates_domain_path(requests))
      position = Position::kAtStart;
    return position;
  }

  void retain_commit(const HistoryCommit& commit) {
    if (commits_.size() < kMaxCommits / 2) {
      commits_.push_back(commit);
      return;
    }
    oldest_commits_.push_back(commit);
    if (oldest_commits_.size() > kMaxCommits / 2) oldest_commits_.pop_front();
  }

  [[nodiscard]] bool creates_domain_path(const reader::CommitRequests& requests) const {
    return std::ranges::any_of(requests.requests, [&](const reader::CommitRequest& request) {
      return request.path == domain_path_ && request.op == "create";
    });
  }

  /// Builds the instance from the collected commits. `before` is the tree just before the instance
  /// started; if it is null, the tree of the first commit's parent is used.
  Result<InstanceHistory> build_instance(const ObjectId& before, std::int64_t until_us) {
    InstanceHistory instance;
    instance.domid = domid_;
    instance.until_us = until_us;
    instance.has_domain_events = seen_introduction_ || history_has_domain_events();
    commits_.insert(commits_.end(), oldest_commits_.begin(), oldest_commits_.end());
    std::ranges::reverse(commits_);
    ObjectId tree = before;
    if (tree.is_null() && !commits_.empty() && !commits_.front().parents.empty()) {
      const auto parent =
          VXS_TRY(reader::read_commit_head(repository_, commits_.front().parents.front()));
      tree = parent.tree;
    }
    VXS_TRY(add_orphaned_nodes(instance, tree));
    instance.uuid = reader::vm_identity_in(reader::TreeView(repository_, tree), domid_).uuid;
    for (const HistoryCommit& commit : commits_) {
      const Stamp stamp = make_stamp(commit, started_by_cache_);
      instance.until_us = std::max(instance.until_us, stamp.time_us);
      if (const auto event = commit.domain_event(); !event.empty()) {
        apply_domain_event(instance, commit, event, stamp);
        continue;
      }
      VXS_TRY(add_changes(instance, commit, stamp));
      const auto link = current_nodes_.find(domain_path_ + "/vm");
      if (link != current_nodes_.end() && link->second.stamp.seq == stamp.seq)
        apply_identity(instance, commit, stamp);
    }
    if (instance.changes.empty() && !instance.introduced_at) {
      return domain_not_found();
    }
    // A Xenstore domain is running before its nodes are written, and is never introduced.
    if (!instance.introduced_at && is_xenstore_domain(commits_.back().tree))
      instance.introduced_at = instance.changes.front().stamp;
    label_guest_changes(instance);
    return instance;
  }

  /// Whether init-xenstore-domain has recorded this domain as the one that runs the daemon.
  [[nodiscard]] bool is_xenstore_domain(const ObjectId& root) const {
    const reader::TreeView tree(repository_, root);
    const auto node = tree.find("/tool/xenstored/domid").value_or(std::nullopt);
    return node && tree.value(*node).value_or("") == std::to_string(domid_);
  }

  /// Replaces the actor "dom5" with "web1 (dom5)" in the VM's own changes.
  static void label_guest_changes(InstanceHistory& instance) {
    const std::string unnamed = reader::vm_label("", instance.domid);
    const std::string label = instance_label(instance);
    for (NodeChange& change : instance.changes) {
      Stamp& stamp = change.stamp;
      if (stamp.actor.domid == instance.domid && stamp.actor.name == unnamed)
        stamp.actor.name = label;
    }
  }

  /// Handles a commit that wrote the domain's `vm` node.
  void apply_identity(InstanceHistory& instance, const HistoryCommit& commit,
                      const Stamp& stamp) const {
    using Migration = reader::VmIdentity::Migration;
    auto identity = reader::vm_identity_in(reader::TreeView(repository_, commit.tree), domid_);
    // The tree of a squashed commit may no longer contain the domain.
    if (!identity.uuid.empty()) instance.uuid = std::move(identity.uuid);
    const bool is_incoming = identity.migration == Migration::kIncoming;
    if (instance.awaits_migration && !is_incoming) instance.migrated_in_at = stamp;
    instance.awaits_migration = is_incoming;
    if (identity.migration == Migration::kOutgoing) instance.migrated_out_at = stamp;
  }

  static void apply_domain_event(InstanceHistory& instance, const HistoryCommit& commit,
                                 std::string_view event, const Stamp& stamp) {
    if (event == "introduced") {
      instance.introduced_at = stamp;
      instance.incarnation = commit.message.incarnation.value_or(0);
    } else if (event == "released") {
      instance.released_at = stamp;
    } else if (event == "resumed") {
      instance.shut_down_at.reset();
      instance.shutdown_kind = diagnosis::Shutdown::kNone;
    } else if (event.starts_with("shutdown ")) {
      instance.shut_down_at = stamp;
      instance.shutdown_reason = event.substr(event.find(' ') + 1);
      const bool is_crash =
          instance.shutdown_reason == "crash" || instance.shutdown_reason == "watchdog";
      instance.shutdown_kind = is_crash ? diagnosis::Shutdown::kCrash : diagnosis::Shutdown::kClean;
    }
  }

  Result<void> add_orphaned_nodes(InstanceHistory& instance, const ObjectId& tree) {
    auto nodes = VXS_TRY(collect_vm_nodes(reader::TreeView(repository_, tree), domid_));
    for (const NodeChange& node : nodes) current_nodes_.insert_or_assign(node.path, node);
    instance.orphaned_nodes = std::move(nodes);
    return {};
  }

  Result<void> add_changes(InstanceHistory& instance, const HistoryCommit& commit,
                           const Stamp& stamp) {
    if (commit.enclosing_range) {
      add_requests(instance, commit, stamp);
      return {};
    }
    ObjectId before;
    if (!commit.parents.empty()) {
      const auto parent = VXS_TRY(reader::read_commit_head(repository_, commit.parents.front()));
      before = parent.tree;
    }
    return reader::diff_trees(
        reader::TreeView(repository_, before), reader::TreeView(repository_, commit.tree), "/",
        [&](const reader::NodeChange& node) {
          if (belongs_to_vm(node.path, domid_)) {
            add_change(instance, {stamp, node.path, node.new_value, node.created, node.new_perms});
          }
          return true;
        });
  }

  void add_change(InstanceHistory& instance, NodeChange change) {
    if (change.value) {
      current_nodes_.insert_or_assign(change.path, change);
    } else {
      current_nodes_.erase(change.path);
    }
    instance.changes.push_back(std::move(change));
  }

  /// Adds the changes of a record in a squashed or aggregate commit. The record has no tree of its
  /// own, so the changes come from the requests in the commit message.
  void add_requests(InstanceHistory& instance, const HistoryCommit& commit, const Stamp& stamp) {
    for (const reader::CommitRequest& request : reader::parse_requests(commit).requests) {
      const std::string path = protocol::unescape(request.path).value_or(request.path);
      if (request.op == "rm") {
        remove_subtree(instance, path, stamp);
      } else if (!belongs_to_vm(path, domid_)) {
        continue;
      } else if (request.op == "perms") {
        const auto existing = current_nodes_.find(path);
        auto permissions = store::parse_permissions(request.new_value);
        if (existing == current_nodes_.end() || !permissions) continue;
        add_change(instance, {stamp, path, existing->second.value, false, *std::move(permissions)});
      } else {
        const auto existing = current_nodes_.find(path);
        const bool is_new = request.op == "create" || existing == current_nodes_.end();
        auto permissions = is_new ? inherited_permissions(path) : existing->second.permissions;
        add_change(instance,
                   {stamp, path, decode_value(request.new_value), is_new, std::move(permissions)});
      }
    }
  }

  /// Returns the permissions that a new node at `path` inherits from its parent.
  [[nodiscard]] std::vector<protocol::PermEntry> inherited_permissions(
      const std::string& path) const {
    const auto parent = current_nodes_.find(path.substr(0, path.rfind('/')));
    return parent == current_nodes_.end() ? std::vector<protocol::PermEntry>()
                                          : parent->second.permissions;
  }

  void remove_subtree(InstanceHistory& instance, const std::string& path, const Stamp& stamp) {
    std::vector<std::string> removed_paths;
    for (auto node = current_nodes_.lower_bound(path); node != current_nodes_.end(); ++node) {
      if (!node->first.starts_with(path)) break;
      if (node->first.size() == path.size() || node->first[path.size()] == '/') {
        removed_paths.push_back(node->first);
      }
    }
    for (std::string& removed_path : removed_paths)
      add_change(instance, {stamp, std::move(removed_path), std::nullopt, false, {}});
  }

  /// Decodes a value as it appears in a commit message, where long values are truncated.
  static std::string decode_value(std::string_view text) {
    if (!text.starts_with('"')) return std::string(text);
    // Keep the ellipsis: the report's filter relies on it to recognise a truncated credential.
    const std::string ellipsis = text.ends_with("…") ? "…" : "";
    text.remove_prefix(1);
    text = text.substr(0, text.rfind('"'));
    return protocol::unescape(text).value_or(std::string(text)) + ellipsis;
  }

  const reader::Repository& repository_;
  BaselineLatency* baseline_;  ///< Null if no baseline was requested.
  ObjectId newest_;
  DomId domid_;
  std::string domid_component_;  ///< For example "/5".
  std::string domain_path_;
  std::vector<HistoryCommit> commits_;        ///< Newest first.
  std::deque<HistoryCommit> oldest_commits_;  ///< The oldest commits, once `commits_` is full.
  bool seen_introduction_ = false, seen_name_ = false, seen_guest_activity_ = false;
  std::map<Seq, std::string> started_by_cache_;
  /// The VM's nodes after the changes so far.
  std::map<std::string, NodeChange, std::less<>> current_nodes_;
};

}  // namespace

std::optional<DomId> relevant_domid(const store::CommitKey& key) {
  if (key.kind == store::CommitKey::Kind::kDomainEvent) {
    return key.text == "0" ? std::nullopt : parse_integer<DomId>(key.text);
  }
  if (!key.is_node()) return std::nullopt;
  const store::XenPath node = store::parse_xen_path(key.text);
  return node.domid.value_or(0) != 0 && is_relevant_to_start(node, *node.domid) ? node.domid
                                                                                : std::nullopt;
}

bool belongs_to_vm(std::string_view path, DomId domid) {
  const store::XenPath parsed = store::parse_xen_path(path);
  if (parsed.domid == domid) return true;
  constexpr std::string_view kErrorPrefix = "error/backend/";
  if (!parsed.subpath.starts_with(kErrorPrefix)) return false;
  const std::string_view device = parsed.subpath.substr(kErrorPrefix.size());  // "vif/5/0/error"
  const std::size_t domid_pos = std::min(device.find('/'), device.size() - 1) + 1;
  return device.substr(domid_pos).starts_with(std::to_string(domid) + '/');
}

Result<std::vector<NodeChange>> collect_vm_nodes(const reader::TreeView& tree, DomId domid) {
  const auto directories = VXS_TRY(vm_directories(tree, domid));
  std::vector<NodeChange> nodes;
  const reader::TreeView empty_tree(tree.repository(), {});
  for (const std::string& directory : directories) {
    const auto result =
        reader::diff_trees(empty_tree, tree, directory, [&](const reader::NodeChange& node) {
          if (belongs_to_vm(node.path, domid)) {
            nodes.push_back({{}, node.path, node.new_value, false, node.new_perms});
          }
          return true;
        });
    VXS_TRY(result);
  }
  return nodes;
}

Result<InstanceHistory> read_instance(const reader::Repository& repository, const ObjectId& head,
                                      DomId domid, Seq seq, std::int64_t now_us,
                                      BaselineLatency* baseline) {
  return InstanceReader(repository, domid, baseline).run(head, seq, now_us);
}

Result<InstanceHistory> load_instance(const CommonOptions& common,
                                      const reader::Repository& repository, const std::string& vm,
                                      std::optional<BaselineLatency>* baseline) {
  const auto id = VXS_TRY(repository.main_head());
  const auto head = VXS_TRY(reader::read_commit_head(repository, id));
  const auto found = VXS_TRY(reader::find_vm(repository, id, vm));
  if (baseline != nullptr) baseline->emplace(found.domid);
  return read_instance(repository, id, found.domid,
                       found.from_seq == 0 ? found.to_seq : found.from_seq,
                       history_as_of_us(common, head), baseline == nullptr ? nullptr : &**baseline);
}

}  // namespace vxs::tools
