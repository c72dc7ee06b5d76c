// Computes a caller's access rights to a node (conformance C9..C17, D8).
#pragma once

#include <cstdint>

#include "protocol/ids.hh"
#include "protocol/permissions.hh"
#include "store/tree/perm_set.hh"

namespace vxs::transactions {

/// The identity on whose behalf a request runs. The daemon derives it from the connection. Socket
/// connections are privileged if the daemon runs in the control domain (A4).
struct Caller {
  DomId domid = 0;
  Incarnation incarnation = 0;
  bool privileged = true;
  /// The guest that a stub domain serves (SET_TARGET), or kDomIdInvalid.
  DomId target = kDomIdInvalid;
  Incarnation target_incarnation = 0;
};

/// Access right bits. kRightOwner is only granted together with all other rights (C9).
enum Right : std::uint8_t {
  kRightNone = 0,
  kRightRead = 1,
  kRightWrite = 2,
  kRightOwner = 4,
  kRightAll = 7,
};
using Rights = std::uint8_t;

/// Returns the rights of `caller` on a node with the permissions `perms` (C9). The first matching
/// rule applies:
/// 1. A privileged caller has all rights.
/// 2. If the owner is the caller or its target (same domid and incarnation), the caller has all
///    rights.
/// 3. Otherwise the caller has the access of the first later entry that is not stale and matches
///    the caller, its target or DOMID_ANY.
/// 4. Otherwise the caller has the default access from the owner entry.
[[nodiscard]] Rights rights_of(const Caller& caller, const store::PermSet& perms) noexcept;

}  // namespace vxs::transactions
