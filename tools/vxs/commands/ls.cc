// `vxs ls` and `vxs read`: list a subtree or print a value, as recorded at any revision.
#include <cstdint>
#include <string>
#include <vector>

#include "protocol/escape.hh"
#include "store/base/result.hh"
#include "store/history/reader/vm.hh"
#include "tools/vxs/cli/shared_options.hh"
#include "tools/vxs/commands/commands.hh"
#include "tools/vxs/context/exit_code.hh"
#include "tools/vxs/context/past_node.hh"
#include "tools/vxs/output/display.hh"
#include "tools/vxs/output/json.hh"

namespace vxs::tools {
namespace {

struct NodeOptions {
  std::string path = "/", revision;
  bool raw = false;          ///< read: do not escape the value
  bool full_paths = false;   ///< ls: print paths instead of indented names
  bool permissions = false;  ///< ls: also print the permissions
  std::uint64_t depth = 0;   ///< ls: maximum number of levels below the path; 0: no limit
};

class NodePrinter {
 public:
  NodePrinter(Context& context, const NodeOptions& options, const reader::TreeView& tree,
              const store::StalePaths& stale)
      : context_(context), options_(options), tree_(tree), stale_(stale) {}

  Result<void> print_value(const std::string& path, const reader::HistoryNode& node) {
    if (context_.json()) return print_json(path, node);
    bool is_hidden = false;
    const auto value = VXS_TRY(tree_.value(node, &is_hidden));
    if (options_.raw && is_hidden) {
      context_.limits.add({Limit::Kind::kHiddenValue,
                           "cannot print the value of " + path + ": it is redacted, omitted or cut",
                           "use xenstore-read for the present value, or omit --raw"});
    } else if (options_.raw) {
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
      auto printed = context_.json() ? print_json(item.path, item.child.node) : print_line(item);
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

  [[nodiscard]] Result<std::string> permissions_of(const reader::HistoryNode& node) const {
    const auto meta = VXS_TRY(tree_.meta(node));
    const auto visible = VXS_TRY(reader::visible_permissions(tree_, meta.perms));
    return display_permissions(visible);
  }

  Result<void> print_line(const Item& item) {
    const auto value = VXS_TRY(tree_.value(item.child.node));
    if (!options_.full_paths) context_.out.write(std::string(item.depth, ' '));
    context_.out.write(Colour::kCyan, options_.full_paths ? item.path : item.child.name);
    context_.out.write(" = \"" + protocol::escaped(value) + "\"");
    if (options_.permissions) {
      const auto permissions = VXS_TRY(permissions_of(item.child.node));
      context_.out.write(Colour::kDim, "   (" + permissions + ")");
    }
    if (stale_.covers(item.path)) context_.out.write(Colour::kYellow, "   (may be stale)");
    context_.out.write("\n");
    return {};
  }

  Result<void> print_json(const std::string& path, const reader::HistoryNode& node) {
    const auto value = VXS_TRY(tree_.value(node));
    const auto permissions = VXS_TRY(permissions_of(node));
    Json json{{"path", path}};
    add_bytes(json, "value", value);
    json["permissions"] = permissions;
    const auto children = VXS_TRY(tree_.children(node));
    json["child_count"] = children.size();
    json["may_be_stale"] = stale_.covers(path);
    context_.out.write(json_line("node", std::move(json)));
    return {};
  }

  Context& context_;
  const NodeOptions& options_;
  const reader::TreeView& tree_;
  const store::StalePaths& stale_;
  std::vector<Item> stack_;
};

template <auto Print, Extent kExtent>
int run_node_printer(Context& context, const NodeOptions& options) {
  if (options.revision.empty()) require_node(context, options.path);
  const auto repository = open_history(context);
  if (!repository) return report(context, repository.error());
  const auto found = find_past_node(context, *repository, options.path, options.revision, kExtent);
  if (!found) return report(context, found.error());
  NodePrinter printer(context, options, found->tree, found->stale);
  const auto result = (printer.*Print)(found->path, found->node);
  return result ? kExitOk : report(context, result.error());
}

}  // namespace

Command ls_command() {
  Command command("ls",
                  "List a subtree, now or at a past revision\n\n"
                  "Reads the history, in which secrets are masked. The output and the options -f "
                  "and -p are those of xenstore-ls.");
  NodeOptions& options =
      command.runs<NodeOptions>(run_node_printer<&NodePrinter::print_subtree, Extent::kSubtree>);
  command.add("PATH", &options.path, "Subtree to list (default: /)");
  add_at_option(command, options.revision);
  command.add("-f,--full-paths", &options.full_paths, "Show full paths instead of indented names");
  command.add("-p,--permissions", &options.permissions, "Show permissions");
  command.add("--depth", &options.depth, "Descend at most COUNT levels (0: all)").takes("COUNT");
  command.use_pager();
  command.declare(kReadsHistory);
  command.examples = {"vxs ls /tool", "vxs ls -f web1:device --at '10 minutes ago'"};
  return command;
}

Command read_command() {
  Command command("read",
                  "Print a node's value, now or at a past revision\n\n"
                  "Reads the history, in which secrets are masked.");
  NodeOptions& options =
      command.runs<NodeOptions>(run_node_printer<&NodePrinter::print_value, Extent::kNode>);
  command.add("PATH", &options.path, "Node to read").required();
  add_at_option(command, options.revision);
  command.add("--raw", &options.raw, "Print the value without escaping or a newline");
  command.declare(kReadsHistory);
  command.examples = {"vxs read web1:memory/target", "vxs read /local/domain/1/name --at 83^"};
  return command;
}

}  // namespace vxs::tools
