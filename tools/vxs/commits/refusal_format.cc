#include "tools/vxs/commits/refusal_format.hh"

#include <fmt/format.h>

#include "protocol/escape.hh"
#include "tools/vxs/output/json.hh"

namespace vxs::tools {
namespace {

std::string refusal_reason(const store::Refusal& refusal) {
  if (refusal.quota.empty()) {
    return refusal.error == "EACCES" || refusal.error == "EPERM" ? "permission denied" : "error";
  }
  if (refusal.quota == "unknown") return "quota exceeded";
  return fmt::format("'{}' quota{} exceeded", protocol::escaped(refusal.quota),
                     refusal.limit == 0 ? "" : fmt::format(" of {}", refusal.limit));
}

}  // namespace

std::string describe_refusal(const store::Refusal& refusal,
                             const store::reader::HistoryCommit& commit,
                             store::reader::VmLabels& labels) {
  std::string text = protocol::escaped(refusal.request);
  if (!refusal.path.empty()) text += ' ' + labels.path(commit, protocol::escaped(refusal.path));
  text += refusal.count == 1 ? " refused" : fmt::format(" refused {} times", refusal.count);
  return fmt::format("{}: {} ({})", text, refusal_reason(refusal),
                     protocol::escaped(refusal.error));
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
