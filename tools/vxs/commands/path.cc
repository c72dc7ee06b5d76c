// `vxs path`: prints the location of a node in the Git repository.
#include "store/history/reader/path_trace.hh"

#include "store/history/reader/revision_lookup.hh"
#include "tools/vxs/cli/shared_options.hh"
#include "tools/vxs/commands/commands.hh"
#include "tools/vxs/context/exit_code.hh"
#include "tools/vxs/output/json.hh"

namespace vxs::tools {
namespace {

struct PathOptions {
  std::string path, revision;
};

int run(Context& context, const PathOptions& options) {
  const auto repository = open_history(context);
  if (!repository) return report(context, repository.error());
  const auto commit =
      find_revision(*repository, options.revision.empty() ? "now" : options.revision);
  if (!commit) return report(context, commit.error());
  const auto target = resolve_path(*repository, *commit, options.path);
  if (!target) return report(context, target.error());
  const std::string& path = target->path;
  const auto tree = tree_at(*repository, *commit, *target);
  if (!tree) return report(context, tree.error());
  if (tree->root().is_null()) {
    return report(context, not_found("cannot locate " + options.path +
                                     ": the VM does not exist at this revision"));
  }
  const auto trace = reader::trace_path(*repository, reader::TracedPath(path), tree->root());
  if (!trace) return report(context, trace.error());
  const bool is_directory =
      trace->node && trace->node->kind == reader::HistoryNode::Kind::kDirectory;
  if (context.json()) {
    context.out.write(json_line("git_path", {{"path", path},
                                             {"git_path", trace->git_path},
                                             {"exists", trace->node.has_value()},
                                             {"is_directory", is_directory},
                                             {"commit", commit->hex()}}));
  } else {
    context.out.write(trace->git_path + "\n");
  }
  return trace->node ? kExitOk : kExitFailure;
}

}  // namespace

Command path_command() {
  Command command(
      "path",
      "Print a node's location in the Git repository\n\n"
      "A node with children is a directory, and its value is in the file .value. If the node does "
      "not exist, prints the location that it would have and exits with status 1.");
  PathOptions& options = command.runs<PathOptions>(run);
  command.add("PATH", &options.path, "Node to locate").required();
  add_at_option(command, options.revision);
  command.declare(kReadsHistory.claiming(Claim::kOwnStatus));
  command.examples = {"vxs path web1:name", "vxs git show main:$(vxs path /tool/a)"};
  return command;
}

}  // namespace vxs::tools
