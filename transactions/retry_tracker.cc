#include "transactions/retry_tracker.hh"

#include <algorithm>

#include "transactions/path_hash.hh"

namespace vxs::transactions {

void RetryTracker::add_conflict(const Branch& branch, Seq seq, TxId next_id, std::int64_t now_us) {
  if (branch.log().empty()) return;
  if (conflicts_.size() == kMaxConflicts) conflicts_.pop_back();
  store::RetryLink link{.previous = seq, .first = seq, .attempt = 2};
  if (branch.is_retry()) {
    link.first = branch.retry().first;
    link.attempt = branch.retry().attempt + 1;
  }
  const Operation& first = branch.log().front().operation;
  conflicts_.insert(conflicts_.begin(), {.link = link,
                                         .deadline_us = now_us + kWindowUs,
                                         .path_hash = PathHash::of(first.path).value(),
                                         .next_id = next_id,
                                         .kind = first.kind});
}

store::RetryLink RetryTracker::take(const Branch& branch, const Operation& first) {
  const auto found = std::ranges::find_if(conflicts_, [&](const FailedAttempt& failed) {
    return branch.id() >= failed.next_id && branch.started_us() <= failed.deadline_us &&
           first.kind == failed.kind && PathHash::of(first.path).value() == failed.path_hash;
  });
  if (found == conflicts_.end()) return {};
  const store::RetryLink link = found->link;
  conflicts_.erase(found);
  return link;
}

}  // namespace vxs::transactions
