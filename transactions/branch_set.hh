// Bounds the memory that open transactions retain. Each open branch keeps an old version of the
// tree alive (docs/explanation/architecture.md, "Transactions"). BranchSet rebases branches onto
// the head, oldest first, when the old versions are too many, too large or too old.
//
// A rebase replays the branch's requests and can be slow. The work is therefore done in batches
// between requests, and the limits may be exceeded temporarily.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <unordered_set>

#include "protocol/ids.hh"
#include "transactions/branch.hh"

namespace vxs::transactions {

struct SnapshotLimits {
  std::size_t bases = 64;           ///< maximum number of distinct base versions
  std::size_t bytes = 16u << 20;    ///< maximum memory retained by old versions
  std::int64_t age_us = 5'000'000;  ///< maximum age of a base
  std::size_t steps = 250;          ///< work budget per enforce() call; see kUnlimitedSteps
};

/// The daemon's open branches, grouped by base. The set does not own them: remove a branch before
/// destroying it. Not thread-safe.
class BranchSet {
 public:
  explicit BranchSet(SnapshotLimits limits) : limits_(limits) {}

  void add(Branch& branch, std::int64_t now_us);
  void remove(Branch& branch);

  [[nodiscard]] std::size_t size() const noexcept { return size_; }
  [[nodiscard]] std::size_t bases() const noexcept { return groups_.size(); }
  /// Returns true if any branch is based on a version before `seq`.
  [[nodiscard]] bool has_base_before(Seq seq) const noexcept {
    return !groups_.empty() && groups_.begin()->first < seq;
  }
  [[nodiscard]] bool exceeds_memory_limit(const Head& head) const noexcept {
    return head.old_version_bytes() > limits_.bytes;
  }

  /// Rebases branches until the limits are met or the work budget is used up. Returns true if work
  /// remains; the caller should then serve other clients and call it again. `on_rebase` is called
  /// before each batch of work on a branch.
  bool enforce(const Head& head, std::int64_t now_us,
               const std::function<void(const Branch&)>& on_rebase = {});
  /// Calls Branch::rebase() on a branch in this set and moves it to the group of its new base.
  std::size_t rebase(Branch& branch, const Head& head, std::size_t steps, std::int64_t now_us);

 private:
  struct Group {
    std::int64_t opened_us = 0;  ///< when the first branch joined this group
    std::unordered_set<Branch*> branches;
  };
  void remove_from_group(Branch& branch, Seq base);
  [[nodiscard]] bool needs_rebase(const Head& head, std::int64_t now_us) const;

  SnapshotLimits limits_;
  std::map<Seq, Group> groups_;
  std::size_t size_ = 0;
  Branch* rebasing_ = nullptr;  ///< the branch whose rebase() is in progress
};

}  // namespace vxs::transactions
