// `vxs diff`: shows the differences between the trees at two revisions.
#include "store/history/reader/tree_diff.hh"

#include <fmt/format.h>

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "protocol/path.hh"
#include "store/history/format/placeholders.hh"
#include "store/history/reader/revision_lookup.hh"
#include "tools/vxs/commands/commands.hh"
#include "tools/vxs/commands/diff_starts.hh"
#include "tools/vxs/commits/entry.hh"
#include "tools/vxs/commits/transaction.hh"
#include "tools/vxs/context/exit_code.hh"
#include "tools/vxs/context/missing.hh"
#include "tools/vxs/context/moment.hh"
#include "tools/vxs/output/json.hh"

namespace vxs::tools {
namespace {

struct DiffOptions {
  std::string from, to, path;
  bool starts = false;  ///< `from` and `to` name VMs whose starts are compared
};

/// Like select_moment(), but a time before the start of the history selects the oldest commit.
Result<Moment> moment_or_oldest(const Context& context, const reader::Repository& repository,
                                const std::string& revision) {
  auto moment = select_moment(context, repository, revision);
  if (moment || moment.error().kind != Error::Kind::kNotFound) return moment;
  const auto parsed = reader::parse_revision(repository, revision);
  if (!parsed || parsed->kind != reader::Revision::Kind::kTime) return moment;
  const auto oldest = VXS_TRY(reader::oldest_commit(repository));
  if (parsed->to_us >= oldest.time_us && repository.may_have_boundaries())
    return moment;  // A hole.
  context.limits.add(
      {Limit::Kind::kMissingMoment,
       fmt::format("'{}' is older than the history{}; comparing from its first commit, #{} at {}",
                   revision, oldest.is_boundary ? " (older history is missing)" : "", oldest.seq,
                   reader::format_local_time(oldest.time_us)),
       fmt::format("use {} or a later revision", oldest.seq)});
  return Moment{*parsed, oldest.id};
}

/// Rewrites the operands "A", "A PATH", "A..B" and "A..B PATH" as "A B PATH". An omitted revision
/// is HEAD.
Result<DiffOptions> expand_operands(const reader::Repository& repository, DiffOptions options) {
  if (const auto range = reader::split_range(options.from)) {
    if (!options.path.empty()) {
      return invalid("unexpected argument '" + options.path +
                     "': expected at most one path after a range");
    }
    options.path = options.to;
    options.from = range->from;
    options.to = range->to;
  } else if (options.path.empty() && options.to.find_first_of("/:@") != std::string::npos) {
    // A bare word is never taken as a path, so that a mistyped revision is reported as such.
    const auto revision = reader::parse_revision(repository, options.to);
    if (!revision && revision.error().kind == Error::Kind::kInvalid) {
      std::swap(options.to, options.path);
    }
  }
  if (options.from.empty()) options.from = "HEAD";
  if (options.to.empty()) options.to = "HEAD";
  return options;
}

/// Selects the changes between two commits.
Result<reader::LogFilter> filter_between(const reader::Repository& repository,
                                         const store::ObjectId& from, const store::ObjectId& to) {
  const auto first = VXS_TRY(reader::read_commit_head(repository, from));
  const auto last = VXS_TRY(reader::read_commit_head(repository, to));
  reader::LogFilter filter;
  filter.after_seq = std::min(first.seq, last.seq);
  filter.up_to_seq = std::max(first.seq, last.seq);
  return filter;
}

/// Returns the placeholder of the node at `path`, or "" unless it exists and its value is hidden.
std::string placeholder_of(const reader::TreeView& tree, std::string_view path) {
  const auto node = tree.find(path).value_or(std::nullopt);
  bool is_hidden = false;
  const std::string value = node ? tree.value(*node, &is_hidden).value_or("") : "";
  return is_hidden ? value : "";
}

/// Adds a limit if a node at or below `path` may have been written, but has the same placeholder in
/// both trees.
Result<void> check_hidden_values(const Context& context, const reader::TreeView& from,
                                 const reader::TreeView& to, const std::string& path,
                                 reader::LogFilter filter) {
  const reader::Repository& repository = to.repository();
  const auto is_placeholder = [](std::string_view value) {
    return store::is_incomplete_value(value) || value.find(store::kOmitted) != std::string::npos;
  };
  if (path != "/") filter.path = path;
  filter.key_filters = {[&](const store::CommitKey& key) {
    return key.kind == store::CommitKey::Kind::kValue && is_placeholder(key.text);
  }};
  std::string found;
  const auto check = [&](std::string_view node) {
    const std::string placeholder = placeholder_of(to, node);
    if (!placeholder.empty() && placeholder == placeholder_of(from, node)) found = node;
  };
  const auto visit = [&](const reader::HistoryCommit& commit) {
    for (const store::RequestTrailer& request : commit.message.requests) {
      if (is_placeholder(request.new_value()) &&
          (path == "/" || protocol::is_within(request.path, path)))
        check(request.path);
    }
    return found.empty();
  };
  const auto head = VXS_TRY(repository.main_head());
  VXS_TRY(reader::walk_log(repository, head, filter, visit));
  // Any node may have been written in a missing range.
  if (found.empty() && !VXS_TRY(reader::find_missing(repository, head, filter.range())).empty()) {
    VXS_TRY(reader::diff_trees({repository, {}}, to, path, [&](const reader::NodeChange& node) {
      if (is_placeholder(node.new_value.value_or(""))) check(node.path);
      return found.empty();
    }));
  }
  if (!found.empty()) {
    context.limits.add({Limit::Kind::kHiddenValue, found + " may differ, but its values are hidden",
                        fmt::format("run 'vxs log {}' to list the writes", shell_word(found))});
  }
  return {};
}

/// Reports the lost updates at or below `path` that `filter` selects. The trees cannot show them.
Result<void> note_overwrites(Context& context, const reader::Repository& repository,
                             reader::LogFilter filter, const std::string& path) {
  constexpr std::size_t kMaxNotes = 10;
  context.out.flush();
  if (!context.out.is_open()) return {};
  filter.only_overwrites = true;
  reader::VmLabels labels(repository);
  std::size_t count = 0;
  Result<std::vector<Collision>> lost;
  const auto head = VXS_TRY(repository.main_head());
  VXS_TRY(reader::walk_log(repository, head, filter, [&](const reader::HistoryCommit& commit) {
    lost = find_overwritten(commit, labels);
    if (!lost) return false;
    for (const Collision& collision : *lost) {
      if (path != "/" && !protocol::is_within(collision.path, path)) continue;
      if (++count > kMaxNotes) return false;
      print_error(fmt::format("note: #{} by {} overwrote {}: {}", commit.seq(),
                              commit_client(commit, labels), collision.describe(),
                              labels.path(commit, collision.path)));
    }
    return true;
  }));
  VXS_TRY(lost);
  if (count > kMaxNotes)
    print_error(with_source(context.common, "note: run 'vxs log --overwrites' to list the others"));
  return {};
}

/// Whether both operands are VMs, and neither is also a revision.
bool names_two_vms(const reader::Repository& repository, const DiffOptions& options) {
  const auto is_only_vm = [&](const std::string& text) {
    if (reader::parse_simple_revision(text)) return false;
    const auto revision = reader::parse_revision(repository, text);
    return !revision && revision.error().kind == Error::Kind::kInvalid && find_vm(repository, text);
  };
  return options.path.empty() && !options.to.empty() && !reader::split_range(options.from) &&
         is_only_vm(options.from) && is_only_vm(options.to);
}

int run(Context& context, const DiffOptions& raw_options) {
  bool is_current = false;
  const auto repository = open_history(context, &is_current);
  if (!repository) return report(context, repository.error());
  if (raw_options.starts || names_two_vms(*repository, raw_options))
    return diff_starts(context, *repository, is_current, raw_options.from, raw_options.to);
  const auto expanded = expand_operands(*repository, raw_options);
  if (!expanded) return report(context, expanded.error());
  const DiffOptions& options = *expanded;
  const auto report_revision = [&](Error error) {
    if (error.kind == Error::Kind::kInvalid && find_vm(*repository, options.from) &&
        find_vm(*repository, options.to)) {
      error.hint = "to compare the starts of two VMs, add --starts";
    }
    return report(context, error);
  };
  const auto newer = select_moment(context, *repository, options.to);
  if (!newer) return report_revision(newer.error());
  const auto older = moment_or_oldest(context, *repository, options.from);
  if (!older) return report_revision(older.error());
  const auto resolved =
      resolve_path(*repository, newer->commit, options.path.empty() ? "/" : options.path);
  if (!resolved) return report(context, resolved.error());
  const std::string& path = resolved->path;
  const auto from = tree_at(*repository, older->commit, *resolved);
  if (!from) return report(context, from.error());
  const auto to = tree_at(*repository, newer->commit, *resolved);
  if (!to) return report(context, to.error());
  auto stale = check_nodes(context, *newer, *to, path, Extent::kSubtree);
  if (stale) stale = check_nodes(context, *older, *from, path, Extent::kSubtree);
  if (!stale) return report(context, stale.error());
  const auto from_node = from->find(path);
  if (!from_node) return report(context, from_node.error());
  const auto to_node = to->find(path);
  if (!to_node) return report(context, to_node.error());
  if (!*from_node && !*to_node)
    return report(context, absent_node(*repository, options.path, " at either revision"));
  const auto result = reader::diff_trees(*from, *to, path, [&](const reader::NodeChange& change) {
    if (context.json()) {
      context.out.write(json_line("diff", change_json(change)));
    } else {
      write_change(context.out, change);
    }
    context.out.end_of_item();
    return context.out.is_open();
  });
  if (!result) return report(context, result.error());
  const auto between = filter_between(*repository, older->commit, newer->commit);
  if (!between) return report(context, between.error());
  auto noted = check_hidden_values(context, *from, *to, path, *between);
  if (noted) noted = note_overwrites(context, *repository, *between, path);
  return noted ? kExitOk : report(context, noted.error());
}

}  // namespace

Command diff_command() {
  Command command("diff", "Compare two revisions or two VM starts");
  DiffOptions& options = command.runs<DiffOptions>(run);
  command.add("A", &options.from, "Old REV, a range A..B, or a VM").required();
  command.add("B", &options.to, "New REV (default: HEAD), or a second VM");
  command.add("PATH", &options.path, "Compare only this subtree");
  command
      .add("--starts", &options.starts,
           "Compare the starts of VMs A and B, even if they are also revisions")
      .needs("B")
      .excludes("PATH");
  command.use_pager();
  command.declare(kReadsHistory);
  command.examples = {"vxs diff HEAD~3", "vxs diff 10..20", "vxs diff yesterday /tool",
                      "vxs diff web1 mail1"};
  return command;
}

}  // namespace vxs::tools
