// `vxs blame`: shows the commits that last changed the value and the permissions of each node.
#include "store/history/reader/blame.hh"

#include <fmt/format.h>

#include "store/history/reader/requests.hh"
#include "store/history/reader/vm.hh"
#include "tools/vxs/commands/commands.hh"
#include "tools/vxs/commits/entry.hh"
#include "tools/vxs/commits/entry_summary.hh"
#include "tools/vxs/context/exit_code.hh"
#include "tools/vxs/context/expired.hh"
#include "tools/vxs/output/display.hh"
#include "tools/vxs/output/json.hh"

namespace vxs::tools {
namespace {

struct BlameOptions {
  std::string path;
};

void write_line(Output& out, const reader::HistoryCommit& commit, reader::VmLabels& labels,
                const std::string& text) {
  if (commit.is_boundary()) {
    out.write(Colour::kDim, fmt::format("{:>8}  {:<26}  {:<14}", "-", "-", "(expired)"));
    out.write(" " + text + "\n");
    return;
  }
  out.write(Colour::kYellow, fmt::format("{:>8}", commit.seq()));
  out.write(Colour::kDim, fmt::format("  {}  ", format_commit_time(commit)));
  out.write(Colour::kCyan, fmt::format("{:<14}", commit_author(commit, labels)));
  out.write(" " + text + "\n");
}

void add_commit(Json& json, const std::string& prefix, const reader::HistoryCommit& commit,
                reader::VmLabels& labels) {
  if (commit.is_boundary()) {
    for (const char* const field : {"seq", "commit", "time", "author", "domid"})
      json[prefix + field] = nullptr;
    return;
  }
  json[prefix + "seq"] = commit.seq();
  json[prefix + "commit"] = commit.id.hex();
  json[prefix + "time"] = commit_time_json(commit);
  json[prefix + "author"] = commit_author(commit, labels);
  json[prefix + "domid"] = or_null(reader::domain_of(commit));
}

void print(Context& context, reader::VmLabels& labels, const reader::BlamedNode& node,
           bool may_be_stale) {
  const std::string perms = display_permissions(node.perms);
  if (context.json()) {
    Json json{{"path", node.path}};
    add_bytes(json, "value", node.value);
    add_commit(json, "", node.value_change.commit, labels);
    json["permissions"] = perms;
    add_commit(json, "permissions_", node.perms_change.commit, labels);
    json["may_be_stale"] = may_be_stale;
    context.out.write(json_line("blame", std::move(json)));
    return;
  }
  write_line(
      context.out, node.value_change.commit, labels,
      node.path + " = " + display_value(node.value) + (may_be_stale ? " (may be stale)" : ""));
  if (node.perms_change.commit.id != node.value_change.commit.id) {
    write_line(context.out, node.perms_change.commit, labels, node.path + " permissions " + perms);
  }
}

/// Returns the range in which expired history may hide the last change of one of `nodes`.
reader::ChainQuery blamed_range(const std::vector<reader::BlamedNode>& nodes) {
  reader::ChainQuery range{.after_seq = ~Seq{0}};
  for (const reader::BlamedNode& node : nodes) {
    for (const auto* const commit : {&node.value_change.commit, &node.perms_change.commit}) {
      range.after_seq =
          std::min(range.after_seq, commit->message.newest_seq() - (commit->is_boundary() ? 1 : 0));
    }
  }
  return range;
}

int run(Context& context, const BlameOptions& options) {
  const auto repository = open_history(context);
  if (!repository) return report(context, repository.error());
  const auto head = repository->main_head();
  if (!head) return report(context, head.error());
  const auto resolved = resolve_path(*repository, *head, options.path);
  if (!resolved) return report(context, resolved.error());
  const auto tree = tree_at(*repository, *head, *resolved);
  if (!tree) return report(context, tree.error());
  const auto stale = warn_if_stale(*tree, resolved->path);
  if (!stale) return report(context, stale.error());
  const auto node = tree->find(resolved->path);
  if (!node) return report(context, node.error());
  if (!*node) {
    std::string hint = vm_path_hint(*repository, options.path);
    if (hint.empty()) hint = "; run 'vxs log " + options.path + "' to see whether it was removed";
    return report(context,
                  not_found("cannot blame " + options.path + ": path does not exist" + hint));
  }
  const auto nodes = reader::blame(*repository, *head, resolved->path);
  if (!nodes) return report(context, nodes.error());
  reader::VmLabels labels(*repository);
  for (const reader::BlamedNode& node : *nodes)
    print(context, labels, node, stale->covers(node.path));
  const auto noted = note_expired(context, *repository, blamed_range(*nodes));
  return noted ? kExitOk : report(context, noted.error());
}

}  // namespace

Command blame_command() {
  Command command("blame", "Show who last changed each node in a subtree");
  BlameOptions& options = command.runs<BlameOptions>(run);
  command.add("PATH", &options.path, "Xenstore path").required();
  command.use_pager();
  command.examples = {"vxs blame /local/domain/0/backend/vif/1/0", "vxs blame web1:memory/target"};
  return command;
}

}  // namespace vxs::tools
