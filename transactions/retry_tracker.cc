#include "transactions/retry_tracker.hh"

#include <algorithm>

#include "transactions/path_hash.hh"

namespace vxs::transactions {

void RetryTracker::add_conflict(const Branch& branch, Seq seq, TxId next_id, std::int64_t now_us) {
  if (branch.log().empty()) return;
  add_conflict(Attempt{.retry = branch.retry()}, branch.log().front().operation, seq, next_id,
               now_us);
}

void RetryTracker::add_conflict(const Attempt& attempt, const Operation& first, Seq seq,
                                TxId next_id, std::int64_t now_us) {
  if (conflicts_.size() == kMaxConflicts) conflicts_.pop_back();
  store::RetryLink link{.previous = seq, .first = seq, .attempt = 2};
  if (attempt.retry.previous != 0) {
    link.first = attempt.retry.first;
    link.attempt = attempt.retry.attempt + 1;
  }
  conflicts_.insert(conflicts_.begin(), {.link = link,
                                         .deadline_us = now_us + kWindowUs,
                                         .path_hash = PathHash::of(first.path).value(),
                                         .next_id = next_id,
                                         .kind = first.kind});
}

store::RetryLink RetryTracker::take(const Branch& branch, const Operation& first) {
  if (conflicts_.empty()) return {};
  return take(Attempt{.id = branch.id(), .started_us = branch.started_us()}, first);
}

store::RetryLink RetryTracker::take(const Attempt& attempt, const Operation& first) {
  const auto found = std::ranges::find_if(conflicts_, [&](const FailedAttempt& failed) {
    return attempt.id >= failed.next_id && attempt.started_us <= failed.deadline_us &&
           first.kind == failed.kind && PathHash::of(first.path).value() == failed.path_hash;
  });
  if (found == conflicts_.end()) return {};
  const store::RetryLink link = found->link;
  conflicts_.erase(found);
  return link;
}

}  // namespace vxs::transactions
