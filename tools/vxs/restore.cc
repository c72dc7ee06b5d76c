// `vxs restore`: restores a subtree from the history to the running store in one transaction.
#include <fmt/format.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <filesystem>
#include <iostream>
#include <map>
#include <optional>
#include <utility>
#include <vector>

#include "daemon/host/config/config.hh"
#include "store/history/domain_life.hh"
#include "store/history/redaction.hh"
#include "store/history/tree_text.hh"
#include "store/history/xen_path.hh"
#include "store/history_reader/main_line.hh"
#include "store/history_reader/requests.hh"
#include "store/history_reader/vm.hh"
#include "store/history_reader/whole_number.hh"
#include "tools/vxs/commands.hh"
#include "tools/vxs/entry.hh"
#include "tools/vxs/exit_code.hh"
#include "tools/vxs/life_text.hh"
#include "tools/vxs/live_store.hh"
#include "tools/vxs/state_place.hh"
#include "tools/vxs/writers_since.hh"

extern "C" {  // xenstore.h does not declare C linkage
#include <xenstore.h>
}

namespace vxs::tools {
namespace {

using Perms = std::vector<protocol::PermEntry>;

/// A node in the running store or in the latest commit.
struct NewNode {
  std::optional<std::string> value;  ///< nullopt if the value is not in the history
  Perms perms;                       ///< without incarnations, as in the wire protocol
};

/// A node at the revision that is being restored.
struct OldNode {
  std::string path, value;
  bool has_value = true;          ///< false if the value is not in the history
  Perms shown;                    ///< the original permissions, without incarnations
  Perms perms;                    ///< the permissions to restore, which exclude destroyed domains
  std::optional<NewNode> newest;  ///< the same node in the latest commit, if it exists
};

Perms as_shown(Perms perms) {
  for (protocol::PermEntry& entry : perms) entry.incarnation = 0;
  return perms;
}

/// Returns the incarnation of `domid` in the tree `root`, or nullopt if the domain does not exist.
std::optional<Incarnation> incarnation_in(const reader::Repository& repository,
                                          const store::ObjectId& root, DomId domid) {
  const std::string text = reader::domain_file(repository, root, domid);
  return reader::whole_number<Incarnation>(store::life_value(text, "incarnation"));
}

/// Reads a subtree at a past revision and determines which values and permissions can be restored.
class OldTree {
 public:
  OldTree(const reader::Repository& repository, const store::ObjectId& now,
          const reader::TreeView& tree)
      : repository_(repository), now_(repository, now), tree_(tree) {}

  reader::ReadResult<std::vector<OldNode>> read(const std::string& path) {
    // Read the ancestors too. They are restored only if they no longer exist.
    for (std::size_t slash = path.find('/', 1); slash != std::string::npos;
         slash = path.find('/', slash + 1)) {
      if (const auto done = add(path.substr(0, slash)); !done) {
        return tl::make_unexpected(done.error());
      }
    }
    above_ = nodes_.size();
    const auto top = add(path);
    if (!top) return tl::make_unexpected(top.error());
    for (std::vector<Item> rest{{path, *top}}; !rest.empty();) {
      const Item item = std::move(rest.back());
      rest.pop_back();
      const auto children = tree_.children_in_order(item.node);
      if (!children) return tl::make_unexpected(children.error());
      const std::string prefix = item.path == "/" ? item.path : item.path + '/';
      for (const reader::HistoryChild& child : *children) {
        const auto done = add(prefix + child.name, child.node);
        if (!done) return tl::make_unexpected(done.error());
        rest.push_back({prefix + child.name, child.node});
      }
    }
    return std::move(nodes_);
  }
  /// Returns how many of the leading nodes from read() are ancestors of the path.
  [[nodiscard]] std::size_t above() const noexcept { return above_; }

 private:
  struct Item {
    std::string path;
    reader::HistoryNode node;
  };

  reader::ReadResult<reader::HistoryNode> add(const std::string& path) {
    const auto node = tree_.find(path);
    if (!node) return tl::make_unexpected(node.error());
    if (!*node)
      return reader::not_found("cannot restore " + path +
                               ": the path did not exist at that revision");
    return add(path, **node).map([&] { return **node; });
  }

  reader::ReadResult<void> add(const std::string& path, const reader::HistoryNode& node) {
    OldNode old;
    old.path = path;
    bool is_left_out = false;
    const auto value = tree_.value(node, &is_left_out);
    if (!value) return tl::make_unexpected(value.error());
    const auto meta = tree_.meta(node);
    if (!meta) return tl::make_unexpected(meta.error());
    old.has_value = !is_left_out;
    if (old.has_value) old.value = *value;
    old.perms = present(meta->perms);
    old.shown = as_shown(meta->perms);
    auto newest = read_newest(path);
    if (!newest) return tl::make_unexpected(newest.error());
    old.newest = *std::move(newest);
    nodes_.push_back(std::move(old));
    return {};
  }

  reader::ReadResult<std::optional<NewNode>> read_newest(const std::string& path) {
    const auto node = now_.find(path);
    if (!node) return tl::make_unexpected(node.error());
    if (!*node) return std::nullopt;
    bool is_left_out = false;
    auto value = now_.value(**node, &is_left_out);
    if (!value) return tl::make_unexpected(value.error());
    const auto meta = now_.meta(**node);
    if (!meta) return tl::make_unexpected(meta.error());
    NewNode newest{.value = {}, .perms = as_shown(meta->perms)};
    if (!is_left_out) newest.value = *std::move(value);
    return newest;
  }

  /// Removes the entries of destroyed domains, so that a new domain with the same domid does not
  /// inherit their access.
  Perms present(const Perms& perms) {
    Perms filtered;
    for (protocol::PermEntry entry : perms) {
      const bool is_gone = entry.incarnation != 0 && life_of(entry.domid) != entry.incarnation;
      if (is_gone && !filtered.empty()) continue;
      if (is_gone) entry = {};  // every node needs an owner, so use dom0
      entry.incarnation = 0;
      filtered.push_back(entry);
    }
    return filtered;
  }

  std::optional<Incarnation> life_of(DomId domid) {
    const auto [life, is_new] = lives_.try_emplace(domid);
    if (is_new) life->second = incarnation_in(repository_, now_.root(), domid);
    return life->second;
  }

  const reader::Repository& repository_;
  reader::TreeView now_;  ///< the tree of the latest commit
  const reader::TreeView& tree_;
  std::map<DomId, std::optional<Incarnation>> lives_;
  std::vector<OldNode> nodes_;
  std::size_t above_ = 0;
};

std::string system_error(std::string_view what, const std::string& path) {
  return fmt::format("cannot {} {}: {}", what, path, std::strerror(errno));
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
  reader::ReadResult<std::optional<NewNode>> read(const std::string& path) {
    unsigned int size = 0;
    const Freed<void> value(xs_read(store_, id_, path.c_str(), &size));
    if (!value && errno == ENOENT) return std::nullopt;
    if (!value) return reader::unreadable(system_error("read", path));
    NewNode node{.value = std::string(static_cast<const char*>(value.get()), size), .perms = {}};
    const Freed<xs_permissions> perms(xs_get_permissions(store_, id_, path.c_str(), &size));
    if (!perms) return reader::unreadable(system_error("read", path));
    for (unsigned int i = 0; i < size; ++i) {
      const xs_permissions& entry = perms.get()[i];
      node.perms.push_back({.domid = static_cast<DomId>(entry.id),
                            .access = static_cast<protocol::Access>(entry.perms & 3U),
                            .incarnation = 0});
    }
    return node;
  }

  reader::ReadResult<void> write(const reader::NodeChange& change) {
    const std::string& path = change.path;
    const std::string& value = *change.new_value;
    if (change.value_changed() && !xs_write(store_, id_, path.c_str(), value.data(),
                                            static_cast<unsigned int>(value.size()))) {
      return reader::unreadable(system_error("write", path));
    }
    if (!change.perms_changed()) return {};
    std::vector<xs_permissions> perms;
    for (const protocol::PermEntry& entry : change.new_perms) {
      perms.push_back({.id = entry.domid, .perms = static_cast<unsigned int>(entry.access)});
    }
    if (xs_set_permissions(store_, id_, path.c_str(), perms.data(),
                           static_cast<unsigned int>(perms.size()))) {
      return {};
    }
    return reader::unreadable(system_error("set the permissions of", path));
  }

  /// Returns false if the transaction conflicted with another change and must be retried.
  reader::ReadResult<bool> commit() {
    if (xs_transaction_end(store_, std::exchange(id_, 0), false)) return true;
    if (errno == EAGAIN) return false;
    return reader::unreadable(fmt::format("cannot commit the transaction: {}; nothing was changed",
                                          std::strerror(errno)));
  }

 private:
  xs_handle* store_;
  xs_transaction_t id_;
};

struct Restoration {
  reader::NodeChange change;
  std::string refusal;
};

bool is_of_driver(std::string_view path) {
  const store::XenPath xen = store::parse_xen_path(path);
  const bool is_of_device =
      xen.side == store::XenPath::Side::kFront || xen.side == store::XenPath::Side::kBack;
  return (is_of_device && !xen.rest.empty()) || xen.rest.starts_with("store/") ||
         xen.rest.starts_with("console/");
}

/// Returns true if the latest commit matches the node in the running store.
bool is_up_to_date(const std::optional<NewNode>& newest, const std::optional<NewNode>& now) {
  if (!newest || !now) return newest.has_value() == now.has_value();
  return newest->perms == now->perms && (!newest->value || newest->value == now->value);
}

/// Returns the reason to refuse the change, or "" if it is allowed.
std::string refusal_of(const reader::NodeChange& change, const OldNode& old,
                       const Writers& writers) {
  if (is_of_driver(change.path))
    return "a driver uses this node and does not expect an older value";
  if (change.created && !old.has_value) return "the value is not in the history";
  if (change.perms_changed() && old.perms != old.shown)
    return "the permissions refer to a destroyed domain";
  return change.created ? writers.objection_to_return(change.path) : writers.objection(change.path);
}

/// Compares `nodes` with the running store and returns the changes that restore them. Adds one
/// message to `skipped` for each value that cannot be restored.
reader::ReadResult<std::vector<Restoration>> plan(Transaction& transaction,
                                                  const std::vector<OldNode>& nodes,
                                                  std::size_t above, const Writers& writers,
                                                  std::vector<std::string>& skipped) {
  std::vector<Restoration> steps;
  for (std::size_t i = 0; i < nodes.size(); ++i) {
    const OldNode& old = nodes[i];
    const auto now = transaction.read(old.path);
    if (!now) return tl::make_unexpected(now.error());
    if (*now && i < above) continue;
    if (!old.has_value) {
      skipped.push_back(fmt::format(
          "skipped the value of {}: it is masked or omitted in the history; {}", old.path,
          *now ? "the node keeps its current value"
               : "--force creates the node with an empty value"));
    }
    Restoration step;
    reader::NodeChange& change = step.change;
    change.path = old.path;
    change.new_value = old.value;
    change.new_perms = old.perms;
    change.created = !*now;
    if (*now) {
      change.old_value = (*now)->value;
      change.old_perms = (*now)->perms;
      if (!old.has_value) change.new_value = change.old_value;
      if (change.old_perms == old.shown) change.new_perms = old.shown;
      if (!change.value_changed() && !change.perms_changed()) continue;
    }
    step.refusal = is_up_to_date(old.newest, *now)
                       ? refusal_of(change, old, writers)
                       : "the node has a recent change that is not in the history yet";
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

void print(Context& context, const std::vector<Restoration>& steps, bool is_applied) {
  const store::Redaction secrets(config::Config().redacted());
  for (const Restoration& step : steps) {
    const reader::NodeChange shown = without_secrets(step.change, secrets);
    if (context.json()) {
      Json json = change_json(shown);
      json["op"] = change_json(step.change)["op"];  // masking can make the two values equal
      json["refusal_reason"] = or_null(step.refusal);
      json["applied"] = is_applied;
      context.out.write(json_line("restore", json));
      continue;
    }
    if (step.change.value_changed() && !shown.value_changed()) {
      context.out.write(Colour::kYellow,
                        fmt::format("    ~ {}: only a masked secret differs", shown.path));
      context.out.write("\n");
    }
    write_change(context.out, shown);
    if (!step.refusal.empty()) {
      context.out.write(Colour::kRed,
                        (is_applied ? "      forced: " : "      refused: ") + step.refusal);
      context.out.write("\n");
    }
  }
  context.out.flush();
}

/// The nodes to restore, and the clients that have changed them since the revision.
struct Past {
  std::vector<OldNode> nodes;
  std::size_t above = 0;
  Writers writers;
};

reader::ReadResult<Past> read_past(const Context& context, const RestoreOptions& options,
                                   bool is_first) {
  const auto repository = open_history(context);
  if (!repository) return tl::make_unexpected(repository.error());
  const auto head = repository->main_head();
  if (!head) return tl::make_unexpected(head.error());
  const auto now = reader::read_commit_head(*repository, *head);
  if (!now) return tl::make_unexpected(now.error());
  const auto place = find_place(*repository, *head, options.path);
  if (!place) return tl::make_unexpected(place.error());
  const auto commit = find_moment(*repository, options.moment);
  if (!commit) return tl::make_unexpected(commit.error());
  if (is_first) {
    const auto said = say_if_folded(*repository, *commit, options.moment);
    if (!said) return tl::make_unexpected(said.error());
  }
  const auto then = reader::read_commit_head(*repository, *commit);
  if (!then) return tl::make_unexpected(then.error());
  const auto tree = tree_at(*repository, *commit, *place);
  if (!tree) return tl::make_unexpected(tree.error());
  if (place->path.starts_with('@')) {
    return reader::bad_request(
        "cannot restore " + place->path +
        ": special nodes have no value; use xenstore-chmod to set their watch permissions");
  }
  OldTree old(*repository, now->tree, *tree);
  auto nodes = old.read(place->path);
  if (!nodes) return tl::make_unexpected(nodes.error());
  auto writers = Writers::read(*repository, *head, place->path, then->seq);
  if (!writers) return tl::make_unexpected(writers.error());
  return Past{*std::move(nodes), old.above(), *std::move(writers)};
}

/// Makes one attempt to restore the nodes. Returns the exit code, or nullopt after a conflict.
reader::ReadResult<std::optional<int>> try_once(Context& context, const RestoreOptions& options,
                                                const Past& past, xs_handle* store) {
  Transaction transaction(store);
  if (!transaction.is_open()) {
    return reader::unreadable(fmt::format("cannot start a transaction: {}", std::strerror(errno)));
  }
  std::vector<std::string> skipped;
  const auto steps = plan(transaction, past.nodes, past.above, past.writers, skipped);
  if (!steps) return tl::make_unexpected(steps.error());
  const auto refused =
      std::ranges::count_if(*steps, [](const Restoration& step) { return !step.refusal.empty(); });
  const bool applies = options.apply && (refused == 0 || options.force);
  if (applies) {
    for (const Restoration& step : *steps) {
      if (const auto done = transaction.write(step.change); !done) {
        return tl::make_unexpected(done.error());
      }
    }
    const auto done = transaction.commit();
    if (!done) return tl::make_unexpected(done.error());
    if (!*done) return std::nullopt;
  }
  print(context, *steps, applies);
  for (const std::string& message : skipped) std::cerr << "vxs: " << printable(message) << '\n';
  if (steps->empty()) {
    std::cerr << (skipped.empty()
                      ? "vxs: nothing to restore: the nodes already match that revision\n"
                      : "vxs: nothing else to restore\n");
  } else if (refused != 0 && !options.force) {
    std::cerr << "vxs: nothing was changed because "
              << quantity(static_cast<std::uint64_t>(refused), "node was", "nodes were")
              << " refused; restore a narrower path or use --force\n";
    return kExitFinding;
  } else if (!options.apply) {
    std::cerr << "vxs: dry run, nothing was changed; use --apply to restore\n";
  }
  return kExitOk;
}

/// Returns an error message if the history is not the one that the daemon writes (for example, a
/// clone of another host's history), otherwise "".
std::string foreign_history(const Location& location) {
  const auto status = ask_daemon(location.socket);
  const std::string own(status ? told(*status, "history-repository") : "");
  std::error_code error;
  if (own.empty() || std::filesystem::equivalent(own, location.history_dir, error)) return {};
  return fmt::format(
      "cannot restore from {}: the daemon at {} writes its history to {}; use --force to restore "
      "from another history",
      location.history_dir, location.socket, own);
}

}  // namespace

int run(Context& context, const RestoreOptions& options) {
  const auto location = locate(context.common);
  if (!location) return report(context, location.error());
  if (const std::string why = foreign_history(*location); !why.empty() && !options.force) {
    return report(context, {reader::ReadError::Kind::kNotFound, why});
  }
  constexpr int kTries = 20;
  for (int i = 0; i < kTries; ++i) {
    // Read the history again for each attempt, because the conflicting change may have affected the
    // nodes to restore.
    const auto past = read_past(context, options, i == 0);
    if (!past) return report(context, past.error());
    const auto store = open_store(location->socket);
    if (!store) return report(context, {reader::ReadError::Kind::kUnreadable, store.error()});
    const auto code = try_once(context, options, *past, store->get());
    if (!code) return report(context, code.error());
    if (*code) return **code;
  }
  return report(context,
                {reader::ReadError::Kind::kUnreadable,
                 fmt::format("cannot restore {0}: the transaction conflicted {1} times and nothing "
                             "was changed; run 'vxs log --follow {0}' to see the other writers",
                             options.path, kTries)});
}

}  // namespace vxs::tools
