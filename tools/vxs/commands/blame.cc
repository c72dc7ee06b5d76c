// `vxs blame`: shows the commits that last changed the value and the permissions of each node.
#include "store/history/reader/blame.hh"

#include <fmt/format.h>

#include "store/base/text.hh"
#include "store/history/reader/requests.hh"
#include "store/history/reader/vm.hh"
#include "tools/vxs/cli/shared_options.hh"
#include "tools/vxs/commands/commands.hh"
#include "tools/vxs/commits/entry.hh"
#include "tools/vxs/commits/entry_summary.hh"
#include "tools/vxs/commits/transaction.hh"
#include "tools/vxs/context/exit_code.hh"
#include "tools/vxs/context/missing.hh"
#include "tools/vxs/context/past_node.hh"
#include "tools/vxs/output/display.hh"
#include "tools/vxs/output/json.hh"

namespace vxs::tools {
namespace {

struct BlameOptions {
  std::string path, revision;
  bool no_children = false;
};

/// Such a commit has the result of changes that the history lacks, and does not name their authors.
bool hides_change(const reader::HistoryCommit& commit) {
  return commit.is_boundary() || commit.message.gap.has_value();
}

/// A pipe gets full paths and times. A terminal gets a heading with the subtree and the date of its
/// last change, and lines that are relative to both.
class BlameLines {
 public:
  BlameLines(Output& out, reader::VmLabels& labels, std::string root)
      : out_(out), labels_(labels), root_(std::move(root)) {}

  void write_heading(const std::vector<reader::BlamedNode>& nodes) {
    if (!out_.is_terminal()) return;
    for (const reader::BlamedNode& node : nodes) {
      for (const auto* const commit : {&node.value_change, &node.perms_change}) {
        date_ = std::max(date_, date_of(*commit));
        seq_width_ = std::max(seq_width_, fmt::format("#{}", commit->seq()).size());
      }
    }
    write_hanging(out_, {Colour::kBold, date_.empty() ? root_ : date_ + "  " + root_}, 0);
  }

  void write(const reader::HistoryCommit& commit, std::string_view path, const std::string& text) {
    if (out_.is_terminal()) return write_short(commit, path, text);
    if (hides_change(commit)) {
      out_.write(Colour::kDim, fmt::format("{:>8}  {:<26}  {:<14}", "-", "-", "(missing)"));
    } else {
      out_.write(Colour::kYellow, fmt::format("{:>8}", commit.seq()));
      out_.write(Colour::kDim, fmt::format("  {}  ", format_commit_time(commit)));
      out_.write(Colour::kCyan, fmt::format("{:<14}", commit_author(commit, labels_)));
    }
    out_.write(fmt::format(" {}{}\n", path, text));
  }

 private:
  static std::string date_of(const reader::HistoryCommit& commit) {
    if (hides_change(commit) || !commit.source().has_times()) return {};
    const std::string time = format_timestamp_ms(commit.time_us);
    return time.substr(0, time.find(' '));
  }

  void write_short(const reader::HistoryCommit& commit, std::string_view path,
                   const std::string& text) {
    const bool is_missing = hides_change(commit);
    std::string time = date_of(commit);
    if (!time.empty() && time == date_) time = format_time_of_day(commit.time_us);
    time = fmt::format("{:<12} ", time.empty() ? "-" : time);
    const std::string seq =
        fmt::format("{:<{}} ", is_missing ? "-" : fmt::format("#{}", commit.seq()), seq_width_);
    const std::string author =
        fmt::format("{:<12} ", is_missing ? "(missing)" : commit_author(commit, labels_));
    out_.write(Colour::kDim, time);
    out_.write(Colour::kYellow, seq);
    out_.write(Colour::kCyan, author);
    if (consume_prefix(path, root_)) consume_prefix(path, "/");
    write_hanging(out_, {Colour::kNone, std::string(path.empty() ? "." : path) + text},
                  display_width(time + seq + author));
  }

  Output& out_;
  reader::VmLabels& labels_;
  std::string root_, date_;
  std::size_t seq_width_ = 0;
};

void add_commit(Json& json, const std::string& prefix, const reader::HistoryCommit& commit,
                reader::VmLabels& labels) {
  if (hides_change(commit)) {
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

std::string describe_overwritten(const std::vector<Collision>& collisions) {
  std::string text;
  for (const Collision& collision : collisions) text += "; overwrote " + collision.describe();
  return text;
}

Json overwritten_json(const std::vector<Collision>& collisions) {
  Json json = Json::array();
  for (const Collision& collision : collisions) json.push_back(collision.json());
  return json;
}

Result<void> print(Context& context, BlameLines& lines, reader::VmLabels& labels,
                   const reader::BlamedNode& node, bool may_be_stale) {
  const std::string perms = display_permissions(node.perms);
  const auto lost = VXS_TRY(find_overwritten(node.value_change, labels, node.path));
  const auto lost_by_perms = VXS_TRY(find_overwritten(node.perms_change, labels, node.path));
  if (context.json()) {
    Json json{{"path", node.path}};
    add_bytes(json, "value", node.value);
    add_commit(json, "", node.value_change, labels);
    json["permissions"] = perms;
    add_commit(json, "permissions_", node.perms_change, labels);
    json["overwrites"] = overwritten_json(lost);
    json["permissions_overwrites"] = overwritten_json(lost_by_perms);
    json["may_be_stale"] = may_be_stale;
    context.out.write(json_line("blame", std::move(json)));
    return {};
  }
  lines.write(node.value_change, node.path,
              " = " + display_value(node.value) + (may_be_stale ? " (may be stale)" : "") +
                  describe_overwritten(lost));
  if (node.perms_change.id != node.value_change.id) {
    lines.write(node.perms_change, node.path,
                " permissions " + perms + describe_overwritten(lost_by_perms));
  }
  return {};
}

/// Returns the range in which expired history may hide the last change of one of `nodes`.
reader::ChainQuery blamed_range(const std::vector<reader::BlamedNode>& nodes, Seq newest) {
  reader::ChainQuery range{.after_seq = ~Seq{0}, .up_to_seq = newest};
  for (const reader::BlamedNode& node : nodes) {
    for (const auto* const commit : {&node.value_change, &node.perms_change}) {
      const auto& gap = commit->message.gap;
      const Seq first = gap ? gap->last : commit->message.newest_seq();
      range.after_seq = std::min(range.after_seq, first - (hides_change(*commit) ? 1 : 0));
    }
  }
  return range;
}

int run(Context& context, const BlameOptions& options) {
  if (options.revision.empty()) require_node(context, options.path);
  const auto repository = open_history(context);
  if (!repository) return report(context, repository.error());
  const auto found = find_past_node(context, *repository, options.path, options.revision,
                                    options.no_children ? Extent::kNode : Extent::kSubtree,
                                    IfDestroyed::kUseLastState);
  if (!found) return report(context, found.error());
  const auto nodes = reader::blame(*repository, found->commit, found->path, !options.no_children);
  if (!nodes) return report(context, nodes.error());
  reader::VmLabels labels(*repository);
  BlameLines lines(context.out, labels, found->path);
  if (!context.json()) lines.write_heading(*nodes);
  for (const reader::BlamedNode& node : *nodes) {
    const auto printed = print(context, lines, labels, node, found->stale.covers(node.path));
    if (!printed) return report(context, printed.error());
  }
  const auto head = reader::read_commit_head(*repository, found->commit);
  if (!head) return report(context, head.error());
  const auto noted = note_missing(context, *repository, blamed_range(*nodes, head->seq));
  return noted ? kExitOk : report(context, noted.error());
}

}  // namespace

Command blame_command() {
  Command command("blame", "Show who last changed each node in a subtree");
  BlameOptions& options = command.runs<BlameOptions>(run);
  command.add("PATH", &options.path, "Xenstore path").required();
  add_at_option(command, options.revision);
  command.add("--no-children", &options.no_children, "Show only the node itself");
  command.use_pager();
  command.declare(kReadsHistory);
  command.examples = {"vxs blame /local/domain/0/backend/vif/1/0",
                      "vxs blame web1:memory/target --at 1h"};
  return command;
}

}  // namespace vxs::tools
