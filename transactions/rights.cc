#include "transactions/rights.hh"

namespace vxs::transactions {
namespace {

bool matches(const protocol::PermEntry& entry, DomId domid, Incarnation incarnation) noexcept {
  return entry.domid == domid && entry.incarnation == incarnation;
}

bool matches_caller(const protocol::PermEntry& entry, const Caller& caller) noexcept {
  return matches(entry, caller.domid, caller.incarnation) ||
         (caller.target != kDomIdInvalid &&
          matches(entry, caller.target, caller.target_incarnation));
}

}  // namespace

Rights rights_of(const Caller& caller, const store::PermSet& perms) noexcept {
  if (caller.privileged) return kRightAll;
  const auto entries = perms.entries();
  if (matches_caller(entries.front(), caller)) return kRightAll;
  for (const auto& entry : entries.subspan(1)) {
    // DOMID_ANY has no incarnation, but its entry is stale if its writer lacked the feature (B8).
    if (matches_caller(entry, caller) ||
        (entry.domid == kDomIdAny && entry.incarnation != kIncarnationStale)) {
      return static_cast<Rights>(entry.access);
    }
  }
  return static_cast<Rights>(entries.front().access);
}

}  // namespace vxs::transactions
