#include "tools/vxs/commits/refusal_summary.hh"

#include <fmt/format.h>

#include "protocol/escape.hh"
#include "store/base/plural.hh"
#include "tools/vxs/context/context.hh"

namespace vxs::tools {
namespace {

std::string refusal_reason(const store::Refusal& refusal) {
  if (refusal.quota.empty()) {
    if (refusal.is_denial()) return "permission denied";
    if (refusal.error == "EEXIST") return "already exists";
    if (has_invalid_path(refusal)) return "invalid path";
    return refusal.error == "EINVAL" ? "invalid argument" : "error";
  }
  if (refusal.quota == "unknown") return "quota exceeded";
  return fmt::format("'{}' quota{} exceeded", protocol::escaped(refusal.quota),
                     refusal.limit == 0 ? "" : fmt::format(" of {}", refusal.limit));
}

}  // namespace

bool has_invalid_path(const store::Refusal& refusal) {
  return refusal.error == "EINVAL" && !refusal.path.empty() &&
         canonical_path(refusal.path).value_or("") != refusal.path;
}

std::string describe_refusal(const store::Refusal& refusal,
                             const store::reader::HistoryCommit& commit,
                             store::reader::VmLabels& labels) {
  if (refusal.is_ring_event()) return store::describe_ring_event(refusal);
  if (refusal.is_omission()) {
    return fmt::format("{} omitted under {}", plural(refusal.count, "refused request"),
                       labels.path(commit, protocol::escaped(refusal.path)));
  }
  std::string text = protocol::escaped(refusal.request);
  if (!refusal.path.empty()) text += ' ' + labels.path(commit, protocol::escaped(refusal.path));
  text += refusal.count == 1 ? " refused" : fmt::format(" refused {} times", refusal.count);
  return fmt::format("{}: {} ({})", text, refusal_reason(refusal),
                     protocol::escaped(refusal.error));
}

}  // namespace vxs::tools
