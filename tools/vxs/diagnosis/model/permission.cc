#include "tools/vxs/diagnosis/model/permission.hh"

namespace vxs::diagnosis {

bool may_access(DomId domid, Incarnation incarnation,
                std::span<const protocol::PermEntry> permissions,
                protocol::Access required) noexcept {
  if (permissions.empty()) return true;
  const auto matches_domain = [&](const protocol::PermEntry& entry) {
    const bool any_incarnation = entry.incarnation == 0 || incarnation == 0;
    return entry.domid == domid && entry.incarnation != kIncarnationStale &&
           (any_incarnation || entry.incarnation == incarnation);
  };
  const protocol::PermEntry& owner = permissions.front();
  if (matches_domain(owner)) return true;
  protocol::Access access = owner.access;
  for (const protocol::PermEntry& entry : permissions.subspan(1)) {
    if (matches_domain(entry) ||
        (entry.domid == kDomIdAny && entry.incarnation != kIncarnationStale)) {
      access = entry.access;
      break;
    }
  }
  const auto bits = [](protocol::Access value) { return static_cast<unsigned>(value); };
  return (bits(access) & bits(required)) == bits(required);
}

}  // namespace vxs::diagnosis
