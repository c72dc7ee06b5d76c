// `vxs at`: reads a node or lists a subtree at a given revision.
#include <cstdint>
#include <string>
#include <vector>

#include "protocol/escape.hh"
#include "store/base/result.hh"
#include "tools/vxs/commands/commands.hh"
#include "tools/vxs/context/exit_code.hh"
#include "tools/vxs/output/display.hh"
#include "tools/vxs/output/json.hh"

namespace vxs::tools {
namespace {

struct AtOptions {
  std::string revision, path;
  std::string action;  ///< "ls" or "read"
  bool raw = false;
  bool permissions = false;  ///< ls: also print the permissions
  std::uint64_t depth = 0;   ///< ls: maximum number of levels below the path; 0: no limit
};

class NodePrinter {
 public:
  NodePrinter(Context& context, const AtOptions& options, const reader::TreeView& tree,
              const store::StalePaths& stale)
      : context_(context), options_(options), tree_(tree), stale_(stale) {}

  Result<void> print_value(const std::string& path, const reader::HistoryNode& node) {
    if (context_.json()) return print_json(path, node);
    const auto value = VXS_TRY(tree_.value(node));
    if (options_.raw) {
      context_.out.write_raw(value);
    } else {
      context_.out.write(protocol::escaped(value) + "\n");
    }
    return {};
  }

  /// Prints the descendants of `path`, indented in the style of xenstore-ls.
  Result<void> print_subtree(const std::string& path, const reader::HistoryNode& node) {
    VXS_TRY(push_children(path, node, 0));
    while (!stack_.empty() && context_.out.is_open()) {
      const Item item = std::move(stack_.back());
      stack_.pop_back();
      const auto printed =
          context_.json() ? print_json(item.path, item.child.node) : print_line(item);
      if (!printed) return printed;
      context_.out.end_of_item();
      if (item.depth + 1 == options_.depth) continue;
      VXS_TRY(push_children(item.path, item.child.node, item.depth + 1));
    }
    return {};
  }

 private:
  struct Item {
    std::string path;
    reader::HistoryChild child;
    std::size_t depth = 0;
  };

  Result<void> push_children(const std::string& path, const reader::HistoryNode& node,
                             std::size_t depth) {
    auto children = VXS_TRY(tree_.children_in_order(node));
    const std::string prefix = path == "/" ? path : path + "/";
    for (auto child = children.rbegin(); child != children.rend(); ++child) {
      std::string child_path = prefix + child->name;
      stack_.push_back({std::move(child_path), std::move(*child), depth});
    }
    return {};
  }

  Result<void> print_line(const Item& item) {
    const auto value = VXS_TRY(tree_.value(item.child.node));
    context_.out.write(std::string(item.depth, ' '));
    context_.out.write(Colour::kCyan, item.child.name);
    context_.out.write(" = \"" + protocol::escaped(value) + "\"");
    if (options_.permissions) {
      const auto meta = VXS_TRY(tree_.meta(item.child.node));
      context_.out.write(Colour::kDim, "   (" + display_permissions(meta.perms) + ")");
    }
    if (stale_.covers(item.path)) context_.out.write(Colour::kYellow, "   (may be stale)");
    context_.out.write("\n");
    return {};
  }

  Result<void> print_json(const std::string& path, const reader::HistoryNode& node) {
    const auto value = VXS_TRY(tree_.value(node));
    const auto meta = VXS_TRY(tree_.meta(node));
    Json json{{"path", path}};
    add_bytes(json, "value", value);
    json["permissions"] = display_permissions(meta.perms);
    const auto children = VXS_TRY(tree_.children(node));
    json["child_count"] = children.size();
    json["may_be_stale"] = stale_.covers(path);
    context_.out.write(json_line("node", std::move(json)));
    return {};
  }

  Context& context_;
  const AtOptions& options_;
  const reader::TreeView& tree_;
  const store::StalePaths& stale_;
  std::vector<Item> stack_;
};

int run(Context& context, const AtOptions& options) {
  const auto repository = open_history(context);
  if (!repository) return report(context, repository.error());
  const auto commit = find_revision(*repository, options.revision);
  if (!commit) return report(context, commit.error());
  if (const auto result = warn_if_squashed(*repository, *commit, options.revision); !result) {
    return report(context, result.error());
  }
  const auto resolved = resolve_path(*repository, *commit, options.path);
  if (!resolved) return report(context, resolved.error());
  const auto tree = tree_at(*repository, *commit, *resolved);
  if (!tree) return report(context, tree.error());
  const std::string& path = resolved->path;
  const auto stale = warn_if_stale(*tree, path);
  if (!stale) return report(context, stale.error());
  const auto node = tree->find(path);
  if (!node) return report(context, node.error());
  if (!*node) {
    return report(context,
                  not_found(options.path + " does not exist at revision " + options.revision));
  }
  NodePrinter printer(context, options, *tree, *stale);
  const auto result = options.action == "ls" ? printer.print_subtree(path, **node)
                                             : printer.print_value(path, **node);
  return result ? kExitOk : report(context, result.error());
}

}  // namespace

Command at_command() {
  Command command("at", "Read or list nodes at a past revision");
  AtOptions& options = command.runs<AtOptions>(run);
  command.add("REV", &options.revision, "Sequence number, commit, pin or time").required();
  command.add("ACTION", &options.action, "ls or read").required().one_of({"ls", "read"});
  command.add("PATH", &options.path, "Xenstore path").required();
  command.add("--raw", &options.raw, "Print the value without escaping or a newline (read)");
  command.add("-p,--permissions", &options.permissions, "Show permissions (ls)");
  command.add("--depth", &options.depth, "Descend at most COUNT levels (ls; 0: all)")
      .takes("COUNT");
  command.uses_pager = [&options] { return options.action == "ls"; };
  command.examples = {"vxs at '10 minutes ago' ls web1:device",
                      "vxs at 83^ read /local/domain/1/name"};
  return command;
}

}  // namespace vxs::tools
