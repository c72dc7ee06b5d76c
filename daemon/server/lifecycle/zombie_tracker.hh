// Finds zombies: domains that Xen still lists long after the daemon released them. Xen keeps a
// destroyed domain until its last page is unmapped, and does not signal when that happens.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <vector>

#include "daemon/server/common/clock.hh"
#include "daemon/server/domains/domains.hh"
#include "daemon/xen/hypervisor.hh"

namespace vxs::daemon {

struct Zombie {
  DomId domid = 0;
  std::int64_t since_us = 0;  ///< Wall-clock time of its release, or of the daemon's start.
};

/// Uses no node or request of a guest, and its memory does not grow with the number of reboots.
class ZombieTracker {
 public:
  static constexpr std::int64_t kGraceUs = 60'000'000;

  /// `hypervisor` is nullptr without Xen. All arguments must outlive this object.
  ZombieTracker(Hypervisor* hypervisor, const Domains& domains, Clock& clock)
      : hypervisor_(hypervisor), domains_(domains), clock_(clock), start_us_(clock.wall_us()) {}

  /// `live_handle` is set after a RELEASE request, which does not destroy the domain.
  void note_release(DomId domid, const std::optional<DomainHandle>& live_handle);
  /// Queries Xen, and returns the zombies, oldest first. REQUIRES: the daemon runs on Xen.
  [[nodiscard]] HypervisorResult<std::vector<Zombie>> find();

 private:
  struct Release {
    std::int64_t time_us = 0;
    std::optional<DomainHandle> live_handle{};
  };
  static constexpr std::size_t kPruneInterval = 256;

  /// Drops the domains that Xen has freed, or whose domids are in use again.
  [[nodiscard]] HypervisorResult<void> prune();

  Hypervisor* hypervisor_;
  const Domains& domains_;
  Clock& clock_;
  std::int64_t start_us_;
  std::map<DomId, Release> releases_;
  std::size_t release_count_ = 0;
};

}  // namespace vxs::daemon
