#include "daemon/server/lifecycle/zombie_tracker.hh"

#include <algorithm>
#include <utility>

#include "store/base/result.hh"

namespace vxs::daemon {

void ZombieTracker::note_release(DomId domid, const std::optional<DomainHandle>& live_handle) {
  if (hypervisor_ == nullptr) return;
  if (++release_count_ % kPruneInterval == 0) (void)prune();  // find() reports a lasting error.
  releases_[domid] = {clock_.wall_us(), live_handle};
}

HypervisorResult<void> ZombieTracker::prune() {
  std::vector<DomId> domids;
  domids.reserve(releases_.size());
  for (const auto& [domid, release] : releases_) domids.push_back(domid);
  const auto listed = VXS_TRY(hypervisor_->domains(domids));
  std::map<DomId, Release> remaining;
  for (const DomainInfo& info : listed) {
    const auto found = releases_.find(info.domid);
    // Any guest can make a domain known again, by naming it in a permission, but not introduced.
    if (found == releases_.end() || domains_.is_introduced(info.domid)) continue;
    if (info.dying || (info.handle && info.handle == found->second.live_handle))
      remaining.insert(*found);
  }
  releases_ = std::move(remaining);
  return {};
}

HypervisorResult<std::vector<Zombie>> ZombieTracker::find() {
  // An earlier daemon process may have released some of them.
  const auto dying = hypervisor_->dying_domains();
  for (const DomId domid : dying.value_or(std::vector<DomId>())) {
    if (domains_.find(domid) == nullptr) releases_.try_emplace(domid, Release{start_us_});
  }
  VXS_TRY(prune());
  const std::int64_t now_us = clock_.wall_us();
  std::vector<Zombie> zombies;
  for (auto& [domid, release] : releases_) {
    release.time_us = std::min(release.time_us, now_us);  // The clock may have been set back.
    if (now_us - release.time_us >= kGraceUs) zombies.push_back({domid, release.time_us});
  }
  if (zombies.empty() && !dying) return tl::unexpected(dying.error());
  std::ranges::stable_sort(zombies, {}, &Zombie::since_us);
  return zombies;
}

}  // namespace vxs::daemon
