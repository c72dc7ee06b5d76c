// Enforces the size limit. At the end of each epoch, `main` restarts from the tip of `rollup/1m`,
// so that the oldest epoch of individual commits can be deleted when space is needed.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>

#include "protocol/ids.hh"
#include "store/base/result.hh"
#include "store/history/git/object_store.hh"
#include "store/history/git/repository_files.hh"
#include "store/history/index/indexer.hh"
#include "store/history/refs/conflict_ring.hh"
#include "store/history/refs/main_branch.hh"
#include "store/history/retention/deferred_error.hh"
#include "store/history/retention/epoch_copy.hh"
#include "store/history/retention/pack_compactor.hh"
#include "store/history/retention/pins.hh"
#include "store/history/retention/rollup_branch.hh"

namespace vxs::store {

/// Maintains the rollups, and ends, truncates and expires epochs. Without a size limit, it only
/// completes the operations of the previous writer. Not thread-safe.
///
/// Damage that can be skipped is reported as a deferred error. After any other error, an operation
/// may be incomplete. Discard the object; open() completes or discards the operation.
class Retention {
 public:
  /// `max_size` is the size limit in bytes, or 0. The references must outlive this object.
  Retention(RepositoryFiles& files, ObjectStore& objects, PackCompactor& compactor,
            Indexer& indexer, MainBranch& main, ConflictRing& conflicts, Pins& pins,
            DeferredError& deferred_error, std::uint64_t max_size);

  /// Completes or discards the operations that the previous writer left unfinished. REQUIRES: the
  /// compactor and `main` are open.
  [[nodiscard]] Result<void> open();

  /// Queues the next commit of `main` for the rollups.
  void enqueue(const ObjectId& commit);
  /// Passes up to `max_commits` queued commits to the rollups. The default is bounded because new
  /// records and shutdown wait for the call to finish.
  [[nodiscard]] Result<void> update_rollups(std::size_t max_commits = 4000);
  /// Publishes the rollups if they are due, and takes one step towards the size limit. Does nothing
  /// while `main` has unpublished commits or the rollup is behind.
  [[nodiscard]] Result<void> enforce_size_limit();
  /// Runs one step of rollup and size limit work. Returns true if there was work, in which case
  /// more may remain.
  [[nodiscard]] Result<bool> step();

  /// Returns true if the current epoch must end before record `seq`, which follows the last record
  /// of `main`.
  [[nodiscard]] bool starts_epoch(Seq seq);
  /// Ends the current epoch, unless the rollup is too far behind. REQUIRES: `main` is published.
  [[nodiscard]] Result<void> catch_up_and_end_epoch();

  /// Returns true while the commits of a pin or of a truncated epoch are being copied.
  [[nodiscard]] bool is_copying() const noexcept { return truncation_ || pins_.is_copying(); }
  [[nodiscard]] std::optional<Seq> truncating_epoch() const noexcept {
    return truncation_ ? std::optional(truncating_epoch_) : std::nullopt;
  }
  void release_memory() noexcept { minute_rollup_.release_memory(); }

 private:
  /// Returns true if the current epoch has at least `count` commits on `main`.
  bool has_commits(std::uint64_t count);
  Result<void> limit_damaged_packs();
  Result<void> free_space();
  Result<void> end_epoch();
  Result<void> start_epoch(Seq epoch);
  Result<void> expire_epochs();
  Result<void> drop_epoch(Seq epoch);
  Result<void> drop_unused_rollups();
  // An epoch can be oversized after the size limit was set or lowered. It is truncated by copying
  // its newest commits and deleting the original.
  Result<void> start_truncation(Seq epoch, double fraction);
  Result<void> continue_truncation();
  /// Deletes the whole epoch if damage prevents it from being truncated.
  Result<void> abandon_truncation(const Error& error);
  /// Deletes either the epoch or its copy, whichever the epoch's ref does not point to.
  Result<void> finish_truncation();

  RepositoryFiles& files_;
  ObjectStore& objects_;
  PackCompactor& compactor_;
  Indexer& indexer_;
  MainBranch& main_;
  ConflictRing& conflicts_;
  Pins& pins_;
  DeferredError& deferred_error_;
  const std::uint64_t max_size_;  // 0 if there is no limit.
  // The size of the packs that were set aside, or the maximum until they have been measured.
  std::uint64_t damaged_bytes_ = ~std::uint64_t{0};
  RollupBranch minute_rollup_;
  std::unique_ptr<EpochCopy> truncation_;  // Copies the newest part of truncating_epoch_.
  Seq truncating_epoch_ = 0;
  std::uint64_t epoch_commits_ = 0;
  ObjectId uncounted_;  // The newest commit from before open() that epoch_commits_ lacks, or null.
};

}  // namespace vxs::store
