#include "tools/vxs/commits/refusal_format.hh"

#include <fmt/format.h>

#include "protocol/escape.hh"
#include "store/base/plural.hh"
#include "tools/vxs/commits/entry.hh"
#include "tools/vxs/commits/entry_summary.hh"
#include "tools/vxs/context/context.hh"
#include "tools/vxs/output/display.hh"
#include "tools/vxs/output/json.hh"

namespace vxs::tools {

std::string describe_omissions(const reader::RefusalOmissions& omissions,
                               reader::VmLabels& labels) {
  const std::string amount =
      omissions.count == 0
          ? "refused requests may have been"
          : fmt::format("at least {} {}", plural(omissions.count, "refused request"),
                        omissions.count == 1 ? "was" : "were");
  return fmt::format("{} omitted, most recently from {} (#{})", amount,
                     commit_author(omissions.newest, labels), omissions.newest.seq());
}

Result<std::vector<std::string>> explain_refusal(const reader::HistoryCommit& commit,
                                                 reader::VmLabels& labels) {
  std::vector<std::string> lines;
  const auto refusal = store::parse_refusal(commit.domain_event());
  if (!refusal) return lines;
  lines.push_back(describe_refusal(*refusal, commit, labels) + '.');
  if (refusal->is_omission()) {
    lines.emplace_back(
        "The client failed too often, or the journal or its history quota was full. More of its "
        "refusals may be omitted during the next hour.");
  } else if (refusal->quota.empty() && has_invalid_path(*refusal)) {
    lines.emplace_back("Each component of a path must consist of letters, digits, -, _ and @.");
  }
  const auto node = VXS_TRY(reader::find_denying_node(labels.repository(), commit));
  if (!node) return lines;
  const std::string subject =
      node->path == refusal->path
          ? "The node"
          : fmt::format("The history has no such node. Its nearest ancestor, {},",
                        labels.path(commit, node->path));
  lines.push_back(fmt::format("{} had the permissions {} (owner: {}).", subject,
                              display_permissions(node->perms),
                              labels.label(commit, node->perms.front().domid)));
  lines.push_back(node->set_by ? fmt::format("They were set by {} in #{}.",
                                             commit_client(*node->set_by, labels),
                                             node->set_by->message.newest_seq())
                               : "The change that set them is not recorded.");
  if (commit.source().is_ingested())
    lines.emplace_back("The imported log may lack the node's real permissions.");
  return lines;
}

Result<Json> denial_json(const reader::HistoryCommit& commit, reader::VmLabels& labels) {
  const auto node = VXS_TRY(reader::find_denying_node(labels.repository(), commit));
  if (!node) return Json();
  const auto& change = node->set_by;
  return Json{
      {"path", node->path},
      {"permissions", display_permissions(node->perms)},
      {"set_seq", change ? Json(change->message.newest_seq()) : Json()},
      {"set_by", change ? Json(protocol::escaped(commit_client(*change, labels))) : Json()}};
}

Json refusal_json(const store::Refusal& refusal) {
  return {{"request", protocol::escaped(refusal.request)},
          {"error", protocol::escaped(refusal.error)},
          {"path", or_null(protocol::escaped(refusal.path))},
          {"quota", or_null(protocol::escaped(refusal.quota))},
          {"limit", refusal.limit == 0 ? Json() : Json(refusal.limit)},
          {"count", refusal.count}};
}

}  // namespace vxs::tools
