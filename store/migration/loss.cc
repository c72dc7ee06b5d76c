#include "store/migration/loss.hh"

#include "protocol/escape.hh"

namespace vxs::store::migration {
namespace {

std::string format_owner(const Loss& loss) {
  std::string text;
  if (loss.domid) text = "dom" + std::to_string(*loss.domid);
  if (loss.connection != 0) {
    if (!text.empty()) text += ", ";
    text += "connection " + std::to_string(loss.connection);
  }
  return text.empty() ? "all domains" : text;
}

std::string format_watch(const Loss& loss) {
  return "the watch on " + protocol::escaped(loss.name) + " (token " +
         protocol::escaped(loss.token) + ")";
}

std::string format_detail(const Loss& loss) {
  const std::string number = std::to_string(loss.number);
  switch (loss.kind) {
    case Loss::Kind::kWatchDepth:
      return format_watch(loss) + " loses its depth limit (" + number +
             ") and will fire at any depth";
    case Loss::Kind::kFeatures:
      return "the feature setting (" + number + ") is lost";
    case Loss::Kind::kDomainQuota:
    case Loss::Kind::kGlobalQuota:
      return "the quota " + protocol::escaped(loss.name) + " = " + number +
             " requires C xenstored 4.22 or later";
    case Loss::Kind::kDomain:
      return "feature and quota settings are lost because the domain has no ring and owns no nodes";
    case Loss::Kind::kWatch:
      if (loss.number == 0) return format_watch(loss) + " is lost with its connection";
      return format_watch(loss) + " exceeds the path-max quota (" + number + ")";
  }
  return "";
}

}  // namespace

std::string describe(const Loss& loss) { return format_owner(loss) + ": " + format_detail(loss); }

std::string_view loss_name(Loss::Kind kind) noexcept {
  switch (kind) {
    case Loss::Kind::kWatchDepth:
      return "watch_depth";
    case Loss::Kind::kFeatures:
      return "features";
    case Loss::Kind::kDomainQuota:
      return "domain_quota";
    case Loss::Kind::kGlobalQuota:
      return "global_quota";
    case Loss::Kind::kDomain:
      return "domain";
    case Loss::Kind::kWatch:
      return "watch";
  }
  return "";
}

}  // namespace vxs::store::migration
