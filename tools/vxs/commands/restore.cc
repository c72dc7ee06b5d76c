// `vxs restore`: restores a subtree from the history to the running store in one transaction.
#include <fmt/format.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <filesystem>
#include <iostream>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "daemon/client/query/open_store.hh"
#include "daemon/config/config.hh"
#include "protocol/path.hh"
#include "store/base/numbers.hh"
#include "store/base/plural.hh"
#include "store/base/result.hh"
#include "store/history/format/domain_file.hh"
#include "store/history/format/redaction.hh"
#include "store/history/git/tree_object.hh"
#include "store/history/reader/requests.hh"
#include "store/history/reader/revision_lookup.hh"
#include "store/history/reader/vm.hh"
#include "store/xen/nodes.hh"
#include "store/xen/paths.hh"
#include "store/xen/place.hh"
#include "tools/vxs/commands/commands.hh"
#include "tools/vxs/commits/entry.hh"
#include "tools/vxs/commits/later_writers.hh"
#include "tools/vxs/context/daemon_state.hh"
#include "tools/vxs/context/exit_code.hh"
#include "tools/vxs/context/live_store.hh"
#include "tools/vxs/context/moment.hh"
#include "tools/vxs/output/json.hh"

extern "C" {  // xenstore.h does not declare C linkage
#include <xenstore.h>
}

namespace vxs::tools {
namespace {

struct RestoreOptions {
  std::string path, revision;
  bool apply = false, force = false;
};

using Perms = std::vector<protocol::PermEntry>;

/// A node in the running store or in the latest commit.
struct CurrentNode {
  std::optional<std::string> value;  ///< nullopt if the value is not in the history
  Perms perms;                       ///< without incarnations, as in the wire protocol
};

/// A node at the revision that is being restored.
struct OldNode {
  std::string path, value;
  bool has_value = true;  ///< false if the value is not in the history
  Perms wire_perms;       ///< the original permissions, without incarnations
  Perms perms;            ///< the permissions to restore, which exclude destroyed domains
  std::optional<CurrentNode> at_head;  ///< the same node in the latest commit, if it exists
};

Perms without_incarnations(Perms perms) {
  for (protocol::PermEntry& entry : perms) entry.incarnation = 0;
  return perms;
}

/// Returns the incarnation of `domid` in the tree `root`, or nullopt if the domain does not exist.
std::optional<Incarnation> read_incarnation(const reader::Repository& repository,
                                            const store::ObjectId& root, DomId domid) {
  const std::string text = reader::domain_file(repository, root, domid);
  return parse_integer<Incarnation>(store::domain_file_value(text, "incarnation"));
}

Result<std::optional<CurrentNode>> read_recorded_node(const reader::TreeView& tree,
                                                      const std::string& path) {
  const auto node = VXS_TRY(tree.find(path));
  if (!node) return std::nullopt;
  bool is_omitted = false;
  auto value = VXS_TRY(tree.value(*node, &is_omitted));
  const auto meta = VXS_TRY(tree.meta(*node));
  const Perms perms = VXS_TRY(reader::visible_permissions(tree, meta.perms));
  CurrentNode recorded{.value = {}, .perms = without_incarnations(perms)};
  if (!is_omitted) recorded.value = std::move(value);
  return recorded;
}

/// Reads a subtree at a past revision and determines which values and permissions can be restored.
class OldTreeReader {
 public:
  OldTreeReader(const reader::Repository& repository, const store::ObjectId& head_root,
                const reader::TreeView& tree)
      : repository_(repository), head_tree_(repository, head_root), tree_(tree) {}

  Result<std::vector<OldNode>> read(const std::string& path) {
    // Read the ancestors too. They are restored only if they no longer exist.
    for (std::size_t slash = path.find('/', 1); slash != std::string::npos;
         slash = path.find('/', slash + 1)) {
      VXS_TRY(add(path.substr(0, slash)));
    }
    ancestor_count_ = nodes_.size();
    const auto subtree_root = VXS_TRY(add(path));
    for (std::vector<Item> stack{{path, subtree_root}}; !stack.empty();) {
      const Item item = std::move(stack.back());
      stack.pop_back();
      const auto children = VXS_TRY(tree_.children_in_order(item.node));
      const std::string prefix = item.path == "/" ? item.path : item.path + '/';
      for (const reader::HistoryChild& child : children) {
        VXS_TRY(add(prefix + child.name, child.node));
        stack.push_back({prefix + child.name, child.node});
      }
    }
    return std::move(nodes_);
  }
  /// Returns how many of the leading nodes from read() are ancestors of the path.
  [[nodiscard]] std::size_t ancestor_count() const noexcept { return ancestor_count_; }

 private:
  struct Item {
    std::string path;
    reader::HistoryNode node;
  };

  Result<reader::HistoryNode> add(const std::string& path) {
    const auto node = VXS_TRY(tree_.find(path));
    if (!node)
      return not_found("cannot restore " + path + ": the path did not exist at that revision");
    return add(path, *node).map([&] { return *node; });
  }

  Result<void> add(const std::string& path, const reader::HistoryNode& node) {
    OldNode old;
    old.path = path;
    bool is_omitted = false;
    const auto value = VXS_TRY(tree_.value(node, &is_omitted));
    const auto meta = VXS_TRY(tree_.meta(node));
    old.has_value = !is_omitted;
    if (old.has_value) old.value = value;
    const Perms perms = VXS_TRY(reader::visible_permissions(tree_, meta.perms));
    old.perms = without_destroyed_domains(perms);
    old.wire_perms = without_incarnations(perms);
    old.at_head = VXS_TRY(read_recorded_node(head_tree_, path));
    nodes_.push_back(std::move(old));
    return {};
  }

  /// Removes the entries of destroyed domains, so that a new domain with the same domid does not
  /// inherit their access.
  Perms without_destroyed_domains(const Perms& perms) {
    Perms filtered;
    for (protocol::PermEntry entry : perms) {
      const bool is_destroyed =
          entry.incarnation != 0 && current_incarnation(entry.domid) != entry.incarnation;
      if (is_destroyed && !filtered.empty()) continue;
      if (is_destroyed) entry = {};  // every node needs an owner, so use dom0
      entry.incarnation = 0;
      filtered.push_back(entry);
    }
    return filtered;
  }

  std::optional<Incarnation> current_incarnation(DomId domid) {
    const auto [it, inserted] = incarnations_.try_emplace(domid);
    if (inserted) it->second = read_incarnation(repository_, head_tree_.root(), domid);
    return it->second;
  }

  const reader::Repository& repository_;
  reader::TreeView head_tree_;  ///< the tree of the latest commit
  const reader::TreeView& tree_;
  std::map<DomId, std::optional<Incarnation>> incarnations_;
  std::vector<OldNode> nodes_;
  std::size_t ancestor_count_ = 0;
};

std::string errno_message(std::string_view action, const std::string& path) {
  return fmt::format("cannot {} {}: {}", action, path, std::strerror(errno));
}

/// A transaction on the running daemon. The destructor aborts it unless commit() was called.
class Transaction {
 public:
  explicit Transaction(xs_handle* store) : store_(store), id_(xs_transaction_start(store)) {}
  ~Transaction() {
    if (id_ != 0) xs_transaction_end(store_, id_, true);
  }
  Transaction(const Transaction&) = delete;
  Transaction& operator=(const Transaction&) = delete;

  [[nodiscard]] bool is_open() const noexcept { return id_ != 0; }

  /// Returns nullopt if the node does not exist.
  Result<std::optional<CurrentNode>> read(const std::string& path) {
    unsigned int size = 0;
    const client::MallocPtr<void> value(xs_read(store_, id_, path.c_str(), &size));
    if (!value && errno == ENOENT) return std::nullopt;
    if (!value) return io_error(errno_message("read", path));
    CurrentNode node{.value = std::string(static_cast<const char*>(value.get()), size),
                     .perms = {}};
    const client::MallocPtr<xs_permissions> perms(
        xs_get_permissions(store_, id_, path.c_str(), &size));
    if (!perms) return io_error(errno_message("read", path));
    for (unsigned int i = 0; i < size; ++i) {
      const xs_permissions& entry = perms.get()[i];
      node.perms.push_back({.domid = static_cast<DomId>(entry.id),
                            .access = static_cast<protocol::Access>(entry.perms & 3U),
                            .incarnation = 0});
    }
    return node;
  }

  Result<void> write(const reader::NodeChange& change) {
    const std::string& path = change.path;
    const std::string& value = *change.new_value;
    if (change.value_changed() && !xs_write(store_, id_, path.c_str(), value.data(),
                                            static_cast<unsigned int>(value.size()))) {
      return io_error(errno_message("write", path));
    }
    if (!change.perms_changed()) return {};
    std::vector<xs_permissions> perms;
    perms.reserve(change.new_perms.size());
    for (const protocol::PermEntry& entry : change.new_perms) {
      perms.push_back({.id = entry.domid, .perms = static_cast<unsigned int>(entry.access)});
    }
    if (xs_set_permissions(store_, id_, path.c_str(), perms.data(),
                           static_cast<unsigned int>(perms.size()))) {
      return {};
    }
    return io_error(errno_message("set the permissions of", path));
  }

  /// Returns false if the transaction conflicted with another change and must be retried.
  Result<bool> commit() {
    if (xs_transaction_end(store_, std::exchange(id_, 0), false)) return true;
    if (errno == EAGAIN) return false;
    return io_error(fmt::format("cannot commit the transaction: {}; nothing was changed",
                                std::strerror(errno)));
  }

 private:
  xs_handle* store_;
  xs_transaction_t id_;
};

struct RestoreStep {
  reader::NodeChange change;
  std::string refusal;
};

bool is_driver_node(std::string_view path) {
  const xen::Place place = xen::parse(path);
  if (place.is_in_device_end() || place.side == xen::Side::kConsole) return !place.key.empty();
  return place.area == xen::Area::kDomain && protocol::is_below(place.subpath, "/store");
}

/// Returns the guests to which the node at `path` belongs.
std::vector<DomId> owning_guests(std::string_view path) {
  const xen::Place place = xen::parse(path);
  std::vector<DomId> guests;
  if (place.host_domid != 0) guests.push_back(place.host_domid);
  if (const DomId domid = place.domid.value_or(0); domid != 0 && domid != place.host_domid)
    guests.push_back(domid);
  return guests;
}

/// Returns true if the latest commit matches the node in the running store.
bool is_up_to_date(const std::optional<CurrentNode>& at_head,
                   const std::optional<CurrentNode>& current) {
  if (!at_head || !current) return at_head.has_value() == current.has_value();
  return at_head->perms == current->perms && (!at_head->value || at_head->value == current->value);
}

/// The evidence in one commit of which domain has a domid.
struct DomainIdentity {
  std::optional<Incarnation> incarnation;  ///< nullopt unless the domain is introduced
  Seq created = 0;                         ///< the record that created the domain path, or 0
  std::string name;                        ///< formatted as in commit messages
  std::string uuid;
};

Result<DomainIdentity> read_identity(const reader::TreeView& tree, DomId domid) {
  DomainIdentity identity{.incarnation = read_incarnation(tree.repository(), tree.root(), domid),
                          .name = reader::vm_name_in(tree, domid),
                          .uuid = reader::vm_identity_in(tree, domid).uuid};
  const auto directory = VXS_TRY(tree.find(xen::domain_path(domid)));
  if (!directory) return identity;
  const auto meta = VXS_TRY(tree.meta(*directory));
  identity.created = meta.created.seq;
  return identity;
}

/// Returns the reason not to restore the nodes of `old` where `latest` is now, or "".
std::string describe_replacement(const DomainIdentity& old, const DomainIdentity& latest,
                                 DomId domid) {
  const auto differs = [](const std::string& a, const std::string& b) {
    return !a.empty() && !b.empty() && a != b;
  };
  // Before a domain is introduced and after it is released, only its nodes identify it.
  const bool is_replaced = old.incarnation
                               ? old.incarnation != latest.incarnation
                               : (latest.created != 0 && latest.created != old.created) ||
                                     differs(old.uuid, latest.uuid) ||
                                     (latest.incarnation && differs(old.name, latest.name));
  if (!is_replaced) return {};
  const std::string owner = reader::vm_label(old.name, domid);
  if (!latest.incarnation && (latest.created == 0 || latest.created == old.created))
    return fmt::format("the node belonged to {}, which has been destroyed", owner);
  return fmt::format(
      "the domid was reused: the node belonged to {}, and now belongs to a later domain, {}", owner,
      reader::vm_label(latest.name, domid));
}

/// A guest whose domid appears in the paths to restore.
struct AffectedDomain {
  std::string refusal;  ///< "" if the domid still belongs to the same domain
  /// The identifying nodes in the latest commit, by path.
  std::map<std::string, std::optional<CurrentNode>> at_head;
};
using AffectedDomains = std::map<DomId, AffectedDomain>;

Result<AffectedDomains> read_domains(const std::vector<OldNode>& nodes,
                                     const reader::TreeView& old_tree,
                                     const reader::TreeView& head_tree) {
  AffectedDomains domains;
  for (const OldNode& node : nodes) {
    for (const DomId domid : owning_guests(node.path)) {
      if (domains.contains(domid)) continue;
      const auto old = VXS_TRY(read_identity(old_tree, domid));
      const auto latest = VXS_TRY(read_identity(head_tree, domid));
      AffectedDomain& domain = domains[domid];
      domain.refusal = describe_replacement(old, latest, domid);
      for (const char* const name : {"name", "vm"}) {
        const std::string path = xen::domain_path(domid, name);
        domain.at_head[path] = VXS_TRY(read_recorded_node(head_tree, path));
      }
    }
  }
  return domains;
}

/// Returns the reason why `path` may now belong to another domain, or "". The history may be
/// behind, so the running store is checked too, in the transaction.
Result<std::string> domain_refusal(Transaction& transaction, const AffectedDomains& domains,
                                   const std::string& path) {
  for (const DomId domid : owning_guests(path)) {
    const AffectedDomain& domain = domains.at(domid);
    if (!domain.refusal.empty()) return domain.refusal;
    for (const auto& [identifying_path, at_head] : domain.at_head) {
      const auto current = VXS_TRY(transaction.read(identifying_path));
      if (!is_up_to_date(at_head, current)) {
        return fmt::format(
            "the domid may have been reused: {} has a recent change that is not in the history yet",
            identifying_path);
      }
    }
  }
  return std::string();
}

/// Returns the reason to refuse the change, or "" if it is allowed.
std::string refusal_reason(const reader::NodeChange& change, const OldNode& old,
                           const LaterWriters& writers) {
  if (is_driver_node(change.path))
    return "a driver uses this node and does not expect an older value";
  const bool creates_empty_node = change.created && old.value.empty();
  if (xen::is_command_node(change.path) && change.value_changed() && !creates_empty_node)
    return "the node carries requests to the VM, which would act on an older value";
  if (change.created && !old.has_value) return "the value is not in the history";
  if (change.value_changed() && old.at_head && !old.at_head->value)
    return "the current value is not in the history, so it would be lost";
  if (change.perms_changed() && old.perms != old.wire_perms)
    return "the permissions refer to a destroyed domain";
  return change.created ? writers.describe_recreate_conflict(change.path)
                        : writers.describe_conflict(change.path);
}

/// The values that cannot be restored.
struct SkippedValues {
  std::vector<std::string> messages;
  std::size_t written_count = 0;  ///< those that may have been replaced since the revision
};

/// Returns true if the existing node may no longer have the hidden value of the revision.
bool may_be_replaced(const OldNode& old, const CurrentNode& current, const LaterWriters& writers) {
  // A hidden value is never empty, and stays hidden until it is replaced.
  return writers.may_have_written(old.path) || current.value->empty() || !old.at_head ||
         old.at_head->value;
}

/// Compares `nodes` with the running store and returns the changes that restore them. Adds the
/// values that cannot be restored to `skipped`.
Result<std::vector<RestoreStep>> plan_restore(Transaction& transaction,
                                              const std::vector<OldNode>& nodes,
                                              std::size_t ancestor_count,
                                              const AffectedDomains& domains,
                                              const LaterWriters& writers, SkippedValues& skipped) {
  std::vector<RestoreStep> steps;
  for (std::size_t i = 0; i < nodes.size(); ++i) {
    const OldNode& old = nodes[i];
    const auto current = VXS_TRY(transaction.read(old.path));
    if (current && i < ancestor_count) continue;
    if (!old.has_value) {
      std::string_view outcome = "--force creates the node with an empty value";
      if (current && may_be_replaced(old, *current, writers)) {
        outcome = "the node keeps its current value, which may be from a later write";
        ++skipped.written_count;
      } else if (current) {
        outcome = "the node keeps its current value";
      }
      skipped.messages.push_back(
          fmt::format("skipped the value of {}: it is masked or omitted in the history; {}",
                      old.path, outcome));
    }
    RestoreStep step;
    reader::NodeChange& change = step.change;
    change.path = old.path;
    change.new_value = old.value;
    change.new_perms = old.perms;
    change.created = !current;
    if (current) {
      change.old_value = current->value;
      change.old_perms = current->perms;
      if (!old.has_value) change.new_value = change.old_value;
      if (change.old_perms == old.wire_perms) change.new_perms = old.wire_perms;
      if (!change.value_changed() && !change.perms_changed()) continue;
    }
    step.refusal = VXS_TRY(domain_refusal(transaction, domains, old.path));
    if (step.refusal.empty()) {
      step.refusal = is_up_to_date(old.at_head, current)
                         ? refusal_reason(change, old, writers)
                         : "the node has a recent change that is not in the history yet";
    }
    steps.push_back(std::move(step));
  }
  return steps;
}

/// Returns the change for display. Its values come from the live store, so they may hold secrets.
reader::NodeChange without_secrets(reader::NodeChange change, const store::Redaction& secrets) {
  for (std::optional<std::string>* value : {&change.old_value, &change.new_value}) {
    if (!*value) continue;
    if (secrets.hides(change.path, **value)) {
      *value = store::kRedacted;
    } else if (auto masked = secrets.mask(change.path, **value)) {
      *value = std::move(masked);
    }
  }
  return change;
}

void print_steps(Context& context, const std::vector<RestoreStep>& steps, bool is_applied) {
  const store::Redaction secrets(config::Config().redaction_rules());
  for (const RestoreStep& step : steps) {
    const reader::NodeChange displayed = without_secrets(step.change, secrets);
    if (context.json()) {
      Json json = change_json(displayed);
      json["op"] = change_json(step.change)["op"];  // masking can make the two values equal
      json["refusal_reason"] = or_null(step.refusal);
      json["applied"] = is_applied;
      context.out.write(json_line("restore", json));
      continue;
    }
    if (step.change.value_changed() && !displayed.value_changed()) {
      context.out.write(Colour::kYellow,
                        fmt::format("    ~ {}: only a masked secret differs", displayed.path));
      context.out.write("\n");
    }
    write_change(context.out, displayed);
    if (!step.refusal.empty()) {
      context.out.write(Colour::kRed,
                        (is_applied ? "      forced: " : "      refused: ") + step.refusal);
      context.out.write("\n");
    }
  }
  context.out.flush();
}

/// A subtree that was created after the revision.
struct LaterSubtree {
  std::string path;
  bool has_hidden_value = false;
};

/// The nodes to restore, and the clients that have changed them since the revision.
struct RestoreSource {
  std::vector<OldNode> nodes;
  std::size_t ancestor_count = 0;
  AffectedDomains domains;
  LaterWriters writers;
  std::vector<LaterSubtree> kept;
};

/// Returns the subtrees below `path` that only `head_tree` has.
Result<std::vector<LaterSubtree>> find_later_subtrees(const reader::TreeView& old_tree,
                                                      const reader::TreeView& head_tree,
                                                      const std::string& path) {
  std::vector<LaterSubtree> roots;
  VXS_TRY(reader::diff_trees(old_tree, head_tree, path, [&](const reader::NodeChange& change) {
    if (!change.created || change.removed) return true;
    if (roots.empty() || !protocol::is_below(change.path, roots.back().path))
      roots.push_back({change.path});
    roots.back().has_hidden_value |= store::is_incomplete_value(change.new_value.value_or(""));
    return true;
  }));
  return roots;
}

/// Without `force`, prints no command that would remove a value which the history lacks.
void print_kept(const std::vector<LaterSubtree>& kept, bool force) {
  std::string commands;
  for (const LaterSubtree& subtree : kept) {
    if (force || !subtree.has_hidden_value) {
      commands += "    xenstore-rm " + printable(subtree.path) + '\n';
    } else {
      std::cerr << "vxs: " << printable(subtree.path)
                << " was created after that revision and is kept; removing it would lose a value "
                   "that is not in the history\n";
    }
  }
  if (commands.empty()) return;
  std::cerr << "vxs: nodes that were created after that revision are kept; to remove them, run:\n"
            << commands;
}

Result<RestoreSource> read_source(const Context& context, const RestoreOptions& options) {
  const auto repository = VXS_TRY(open_history_for_update(context));
  const auto head = VXS_TRY(repository.main_head());
  const auto head_commit = VXS_TRY(reader::read_commit_head(repository, head));
  const auto target = VXS_TRY(resolve_path(repository, head, options.path));
  const Moment moment = VXS_TRY(select_moment(context, repository, options.revision));
  const store::ObjectId& commit = moment.commit;
  const auto old_commit = VXS_TRY(reader::read_commit_head(repository, commit));
  const auto tree = VXS_TRY(tree_at(repository, commit, target));
  VXS_TRY(check_nodes(context, moment, tree, target.path, Extent::kSubtree));
  if (options.apply && context.limits.decisive() != nullptr) {
    return reader::missing_moment(
        fmt::format("cannot restore {}: its state at that revision is unknown", options.path),
        "choose another revision, or use --force to restore the recorded state");
  }
  if (target.path.starts_with('@')) {
    return invalid("cannot restore " + target.path + ": special nodes have no value",
                   "use xenstore-chmod to set their watch permissions");
  }
  OldTreeReader old_reader(repository, head_commit.tree, tree);
  auto nodes = old_reader.read(target.path);
  if (!nodes) {
    if (!nodes.error().hint.empty()) return tl::unexpected(nodes.error());
    return with_hint(nodes.error(), vm_path_hint(repository, options.path));
  }
  auto writers = VXS_TRY(LaterWriters::read(repository, head, target.path, old_commit.seq));
  auto domains =
      VXS_TRY(read_domains(*nodes, tree, reader::TreeView(repository, head_commit.tree)));
  // The nodes of a later domain with the same domid are not offered for removal.
  auto kept = VXS_TRY(find_later_subtrees(tree, {repository, head_commit.tree}, target.path));
  std::erase_if(kept, [&](const LaterSubtree& subtree) {
    return std::ranges::any_of(owning_guests(subtree.path), [&](DomId domid) {
      return domains.contains(domid) && !domains.at(domid).refusal.empty();
    });
  });
  return RestoreSource{*std::move(nodes), old_reader.ancestor_count(), std::move(domains),
                       std::move(writers), std::move(kept)};
}

/// Makes one attempt to restore the nodes. Returns the exit code, or nullopt after a conflict.
Result<std::optional<int>> try_restore(Context& context, const RestoreOptions& options,
                                       const RestoreSource& source, xs_handle* store) {
  Transaction transaction(store);
  if (!transaction.is_open()) {
    return io_error(fmt::format("cannot start a transaction: {}", std::strerror(errno)));
  }
  SkippedValues skipped;
  const auto steps = VXS_TRY(plan_restore(transaction, source.nodes, source.ancestor_count,
                                          source.domains, source.writers, skipped));
  const auto refused_count =
      std::ranges::count_if(steps, [](const RestoreStep& step) { return !step.refusal.empty(); });
  const bool should_apply = options.apply && (refused_count == 0 || options.force);
  if (should_apply) {
    for (const RestoreStep& step : steps) {
      VXS_TRY(transaction.write(step.change));
    }
    const auto result = VXS_TRY(transaction.commit());
    if (!result) return std::nullopt;
  }
  print_steps(context, steps, should_apply);
  for (const std::string& message : skipped.messages)
    std::cerr << "vxs: " << printable(message) << '\n';
  print_kept(source.kept, options.force);
  if (steps.empty()) {
    std::cerr << (skipped.messages.empty() && source.kept.empty()
                      ? "nothing to restore: the nodes already match that revision\n"
                      : "nothing else to restore\n");
  } else if (refused_count != 0 && !options.force) {
    std::cerr << "vxs: nothing was changed because "
              << plural(static_cast<std::uint64_t>(refused_count), "node was", "nodes were")
              << " refused; restore a narrower path or use --force\n";
    return kExitFailure;
  } else if (!options.apply) {
    std::cerr << "dry run, nothing was changed; use --apply to restore\n";
  } else if (!context.json()) {
    std::cerr << "restored " << plural(steps.size(), "node") << '\n';
  }
  if (skipped.written_count == 0) return kExitOk;
  std::cerr << "vxs: cannot restore " << plural(skipped.written_count, "value")
            << " that may have changed since that revision; see the skipped paths above\n";
  return kExitFailure;
}

/// Returns an error message if the history is not the one that the daemon writes (for example, a
/// clone of another host's history), otherwise "".
std::string foreign_history_error(const Location& location, const Result<client::Status>& status) {
  const std::string daemon_repository(status ? status->history_repository.value_or("") : "");
  std::error_code error;
  if (daemon_repository.empty() ||
      std::filesystem::equivalent(daemon_repository, location.history_dir, error))
    return {};
  return fmt::format(
      "cannot restore from {}: the daemon at {} writes its history to {}; use --force to restore "
      "from another history",
      location.history_dir, location.socket, daemon_repository);
}

int run(Context& context, const RestoreOptions& options) {
  if (!context.common.host.empty())
    return report(context, refuse_host(context.common, "this command needs the live store"));
  const auto location = context.source.location();
  if (!location) return report(context, location.error());
  // Without a reply, the history cannot be checked, and the transaction would block.
  if (const auto& daemon = context.source.daemon(); !daemon && daemon.error().code == ETIMEDOUT)
    return report(context, daemon.error());
  if (const std::string message = foreign_history_error(*location, context.source.daemon());
      !message.empty() && !options.force) {
    // Do not suggest --force for a history that cannot be used at all, such as a report.
    if (const auto history = open_history_for_update(context); !history)
      return report(context, history.error());
    return report(context, rejected(message));
  }
  constexpr int kMaxAttempts = 20;
  for (int i = 0; i < kMaxAttempts; ++i) {
    // Read the history again for each attempt, because the conflicting change may have affected the
    // nodes to restore.
    const auto source = read_source(context, options);
    if (!source) return report(context, source.error());
    const auto store = client::open_store(location->socket);
    if (!store) return report(context, store.error());
    const auto exit_code = try_restore(context, options, *source, store->get());
    if (!exit_code) return report(context, exit_code.error());
    if (*exit_code) return **exit_code;
  }
  return report(
      context,
      with_hint(
          io_error(fmt::format(
              "cannot restore {}: the transaction conflicted {} times and nothing was changed",
              options.path, kMaxAttempts)),
          fmt::format("run 'vxs log --follow {}' to see the other writers",
                      shell_word(options.path))));
}

}  // namespace

Command restore_command() {
  Command command(
      "restore",
      "Restore nodes and their permissions from the history\n\n"
      "Restores PATH and its descendants in one transaction. Nodes created after the revision are "
      "kept and listed. Without --apply, only prints the changes.\n\n"
      "Undoes one client's changes: the first client to change PATH after the revision. To protect "
      "other work, refuses nodes that a second client has changed, that a driver uses, that carry "
      "requests to a VM, that belonged to a destroyed domain or a reused domid, or whose old or "
      "current value is not in the history. If any node is refused, changes nothing and exits with "
      "status 1. Also exits with status 1 if it skips a hidden value that was overwritten.");
  RestoreOptions& options = command.runs<RestoreOptions>(run);
  command.add("PATH", &options.path, "Subtree to restore").required();
  command.add("--at", &options.revision, "Restore from this revision").takes("REV").required();
  command.add("--apply", &options.apply, "Write the changes to the store");
  command.add("--dry-run", Option::Ignored{}, "Only print the changes (default)")
      .excludes("--apply");
  command.add("--force", &options.force,
              "Restore refused nodes too, and accept another host's history");
  command.needs = [&options] {
    return (options.apply ? kModifiesWithHistory : kReadsOnlyRealHistory)
        .claiming(options.force ? Claim::kOwnStatus : Claim::kState);
  };
  command.examples = {"vxs restore /tool/backup --at 5m",
                      "vxs restore /tool/backup --at 1234 --apply"};
  return command;
}

}  // namespace vxs::tools
