#include "daemon/server/lifecycle/domain_remover.hh"

#include <algorithm>
#include <cassert>
#include <cstdint>
#include <set>

namespace vxs::daemon {

using protocol::ErrorCode;
using Progress = NodeCleaner::Progress;

namespace {

/// The domains, nodes and events after which a clean-up pauses, so that clients are still served
/// when many guests die at once.
constexpr std::uint64_t kWorkPerBatch = 500;

}  // namespace

DomainRemover::DomainRemover(const Domains& domains, StateRecorder& recorder, Delivery& delivery,
                             Admission& admission, NodeCleaner& cleaner,
                             IntroducedDomains& introduced, ZombieTracker& zombies,
                             Hypervisor* hypervisor)
    : domains_(domains),
      recorder_(recorder),
      delivery_(delivery),
      admission_(admission),
      cleaner_(cleaner),
      introduced_(introduced),
      zombies_(zombies),
      hypervisor_(hypervisor) {}

Result<void, ErrorCode> DomainRemover::release(DomId domid) {
  assert(!domains_.is_permanent(domid));
  if (!domains_.is_introduced(domid)) return tl::unexpected(ErrorCode::kNoent);
  return destroy(domid, "released", Completes::kRequest);
}

Result<void, ErrorCode> DomainRemover::remove_predecessor(DomId domid) {
  mark_dead(domid);
  return destroy(domid, dead_domains_.at(domid), Completes::kStep);
}

Result<Progress, ErrorCode> DomainRemover::clean_nodes(DomId domid, std::string_view reason,
                                                       bool is_awaited) {
  if (hypervisor_ == nullptr) return Progress::kFinished;
  return cleaner_.clean(domid, reason, is_awaited);
}

Result<void, ErrorCode> DomainRemover::destroy(DomId domid, std::string_view reason,
                                               Completes completes) {
  // F6: the domain must not receive the events of its own clean-up.
  Connection* const connection = introduced_.connection_of(domid);
  const bool had_events =
      connection != nullptr && std::exchange(connection->receives_events, false);
  // An earlier request for the domain must not be overtaken.
  const auto progress =
      admission_.awaits_cleanup(domid) ? Progress::kPartial : clean_nodes(domid, reason, true);
  if (had_events) connection->receives_events = true;
  if (!progress) return tl::unexpected(progress.error());
  if (*progress == Progress::kFinished) return remove_domain(domid, completes);
  mark_dead(domid, reason);
  cleanup_pending_ = true;
  blocking_domain_ = domid;
  return tl::unexpected(ErrorCode::kBusy);
}

Result<void, ErrorCode> DomainRemover::remove_domain(DomId domid, Completes completes) {
  introduced_.prepare_removal(domid);
  const Domain& domain = *domains_.find(domid);
  Connection* const connection = introduced_.connection_of(domid);
  const bool was_introduced = domain.introduced;
  // Only a domain that was never attached in this process can have an inherited channel.
  const bool may_have_channel =
      introduced_.unattached().contains(domid) || (was_introduced && connection == nullptr);
  const auto dead = dead_domains_.find(domid);
  const bool is_destroyed = dead != dead_domains_.end() && dead->second == kReasonDestroyed;
  const auto live_handle = is_destroyed ? std::nullopt : std::optional(domain.handle);
  VXS_TRY(recorder_.record(store::DomainRemoved{.domid = domid}, completes));
  zombies_.note_release(domid, live_handle);
  introduced_.disconnect(domid, connection);
  cleaner_.note_removal(domid);
  dead_domains_.erase(domid);
  if (may_have_channel) drop_unclaimed_channels();
  admission_.end_cleanup(domid);
  if (was_introduced) {
    delivery_.fire_special("@releaseDomain");
    delivery_.fire_special("@releaseDomain", domid);
  }
  return {};
}

void DomainRemover::mark_dead(DomId domid, std::string_view reason) {
  introduced_.stop_serving(domid);
  if (Connection* const connection = introduced_.connection_of(domid)) admission_.take(*connection);
  if (dead_domains_.emplace(domid, reason).second) next_cleanup_ = std::min(next_cleanup_, domid);
}

void DomainRemover::clean_up_batch() {
  // The node index may still be incomplete after a restart.
  cleanup_pending_ = !dead_domains_.empty();
  if (cleanup_pending_ && !cleaner_.build_index()) return;
  if (next_cleanup_ == 0) cleanup_needs_space_ = false;
  const auto nodes_and_events = [this] {
    return cleaner_.removed_count() + delivery_.fired_count();
  };
  const std::uint64_t at_start = nodes_and_events();
  std::uint64_t work = 0;
  for (auto next = dead_domains_.lower_bound(next_cleanup_); next != dead_domains_.end();) {
    if (work + (nodes_and_events() - at_start) >= kWorkPerBatch) return;
    const auto [domid, reason] = *next++;
    next_cleanup_ = static_cast<DomId>(domid + 1);
    const auto progress = clean_nodes(domid, reason, admission_.awaits_cleanup(domid));
    work += progress == Progress::kFinished ? 1 : kWorkPerBatch;
    if (progress == Progress::kNoSpace) cleanup_needs_space_ = true;
    if (progress && *progress != Progress::kFinished) continue;
    // A request that waits for the domain removes it, or reports the journal's error.
    if (admission_.end_cleanup(domid) && progress) continue;
    if (!progress || !remove_domain(domid, Completes::kStep)) {
      next_cleanup_ = 0;
      cleanup_pending_ = cleanup_needs_space_ = false;  // retry() resumes the clean-up
      return;
    }
  }
  next_cleanup_ = 0;
  cleanup_pending_ = !dead_domains_.empty() && !cleanup_needs_space_;
}

void DomainRemover::retry() {
  if (!cleanup_pending_) clean_up_batch();
  if (cleaner_.unknown_cleanup_pending()) cleaner_.clean_up_unknown_domains();
}

void DomainRemover::clean_up_after_restart() {
  if (hypervisor_ == nullptr) return;
  for (const auto& [domid, reason] : dead_domains_) mark_dead(domid, reason);
  clean_up_batch();
  cleaner_.clean_up_unknown_domains();
}

void DomainRemover::drop_unclaimed_channels() {
  std::set<DomId> kept = introduced_.unattached();
  for (const auto& [domid, reason] : dead_domains_) kept.insert(domid);
  hypervisor_->drop_unclaimed(kept);
}

}  // namespace vxs::daemon
