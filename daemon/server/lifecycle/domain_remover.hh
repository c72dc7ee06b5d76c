// Removes released and destroyed domains (conformance F6, F9): first their nodes, then their
// records and connections. The release events fire last.
//
// A domain that cannot be removed at once is "dead": it is no longer served, but stays in Domains
// until its last node is gone and the journal accepts the removal.
#pragma once

#include <map>
#include <optional>
#include <string_view>
#include <utility>

#include "daemon/server/execution/admission.hh"
#include "daemon/server/lifecycle/introduced_domains.hh"
#include "daemon/server/lifecycle/node_cleaner.hh"
#include "daemon/server/lifecycle/zombie_tracker.hh"

namespace vxs::daemon {

/// Main thread only.
class DomainRemover {
 public:
  /// `hypervisor` is nullptr without Xen. All arguments must outlive this object.
  DomainRemover(const Domains& domains, StateRecorder& recorder, Delivery& delivery,
                Admission& admission, NodeCleaner& cleaner, IntroducedDomains& introduced,
                ZombieTracker& zombies, Hypervisor* hypervisor);

  // --- requests ----------------------------------------------------------------
  /// Implements RELEASE (B15, F6). Fails with kNoent if the domain is not introduced.
  /// REQUIRES: the domain is not permanent.
  [[nodiscard]] Result<void, protocol::ErrorCode> release(DomId domid);
  /// Removes a known domain whose domid was reused, as a step of the current request (F8).
  [[nodiscard]] Result<void, protocol::ErrorCode> remove_predecessor(DomId domid);
  /// Call this after a request has failed. If it returns a domain, the request must not be
  /// answered, but held with Admission::hold_for_cleanup(): it has to remove that domain, which
  /// owns too many nodes for one loop iteration.
  [[nodiscard]] std::optional<DomId> take_blocking_domain() noexcept {
    return std::exchange(blocking_domain_, std::nullopt);
  }

  // --- dead domains ------------------------------------------------------------
  /// Stops serving a domain immediately, even though the journal has no record of its destruction
  /// yet. clean_up_batch() does the rest. `reason` must be a constant.
  void mark_dead(DomId domid, std::string_view reason = kReasonDestroyed);
  [[nodiscard]] bool is_dead(DomId domid) const { return dead_domains_.contains(domid); }
  [[nodiscard]] bool has_dead_domains() const noexcept { return !dead_domains_.empty(); }
  /// Cleans up after dead domains, a few hundred nodes per call. The domains take turns, so that a
  /// large one does not delay the release of the others. Call this in every loop iteration while
  /// cleanup_pending() is true.
  void clean_up_batch();
  /// Whether clean_up_batch() has more work to do and can make progress.
  [[nodiscard]] bool cleanup_pending() const noexcept {
    return cleanup_pending_ ||
           (cleanup_needs_space_ && cleaner_.has_journal_space(admission_.awaits_cleanup()));
  }
  [[nodiscard]] bool cleanup_needs_space() const noexcept { return cleanup_needs_space_; }
  /// Resumes the clean-ups that the journal interrupted.
  void retry();
  [[nodiscard]] bool needs_retry() const noexcept {
    return has_dead_domains() || cleaner_.unknown_cleanup_pending();
  }

  // --- recovery ----------------------------------------------------------------
  /// Like mark_dead(), but leaves the ring alone until clean_up_after_restart().
  void mark_dead_at_restart(DomId domid) { dead_domains_.emplace(domid, kReasonDestroyed); }
  /// Starts the clean-up after the domains that died before the restart, and removes the nodes
  /// of unknown domains, logging each domain. Call this before the first request but after all
  /// connections have been resumed, so that they receive the watch events.
  void clean_up_after_restart();
  /// Unbinds the inherited event channels that are no longer needed. A ring that waits to be
  /// attached keeps its channel, as proof of its domain's identity. So does a dead domain, because
  /// until its removal is recorded, the closed channel may be the only evidence of its death.
  void drop_unclaimed_channels();

 private:
  static constexpr std::string_view kReasonDestroyed = "destroyed";

  /// Removes a domain and its nodes for the current request (F9). `reason` goes into the commit
  /// message. If one batch is not enough, fails and sets take_blocking_domain().
  [[nodiscard]] Result<void, protocol::ErrorCode> destroy(DomId domid, std::string_view reason,
                                                          Completes completes);
  /// Removes a domain that has no nodes: clears the stub domain targets that refer to it, records
  /// the removal, detaches the ring and fires the release events. If the journal rejects a record,
  /// the remaining steps are left for another call.
  [[nodiscard]] Result<void, protocol::ErrorCode> remove_domain(DomId domid, Completes completes);
  /// Calls NodeCleaner::clean(), except without Xen, where nodes are not indexed.
  [[nodiscard]] Result<NodeCleaner::Progress, protocol::ErrorCode> clean_nodes(
      DomId domid, std::string_view reason, bool is_awaited);

  const Domains& domains_;
  StateRecorder& recorder_;
  Delivery& delivery_;
  Admission& admission_;
  NodeCleaner& cleaner_;
  IntroducedDomains& introduced_;
  ZombieTracker& zombies_;
  Hypervisor* hypervisor_;
  /// The domains that are no longer served but not yet removed, with the reason for NodeCleaner.
  std::map<DomId, std::string_view> dead_domains_;
  DomId next_cleanup_ = 0;  ///< the lowest domid that has not had its turn in this round
  bool cleanup_pending_ = false;
  bool cleanup_needs_space_ = false;  ///< a domain missed its turn in this round or the last one
  std::optional<DomId> blocking_domain_;
};

}  // namespace vxs::daemon
