// Pack compaction. Keeps the number of packs low by merging small packs into larger ones, in size
// tiers. Superseded packs are deleted after a grace period, so that a running clone can finish.
// Packs of different epochs are never merged, so each epoch can be deleted independently.
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "store/base/result.hh"
#include "store/history/format/epochs.hh"
#include "store/history/git/object_store.hh"
#include "store/history/git/repository_files.hh"

namespace vxs::store {

/// Not thread-safe.
class PackCompactor {
 public:
  using Clock = std::chrono::steady_clock;
  /// A superseded pack is kept for this long, because git fsck fails if a pack that existed when it
  /// started is deleted before it is read. No reader can extend the period.
  static constexpr std::chrono::minutes kGracePeriod{5};
  /// If superseded packs exceed this size, the oldest ones lose their grace period. Each byte is
  /// copied up to four times, possibly all within one grace period.
  static constexpr std::uint64_t kMaxSupersededBytes = 48U << 20U;
  /// Maximum number of packs awaiting compaction. Exceeded only if there is no space to merge them.
  static constexpr std::size_t kMaxPacks = 64;
  /// Maximum number of objects in a merged pack; a merge needs about 10 bytes of memory per object.
  /// A pack with more than half this number is considered full and is never merged again.
  static constexpr std::size_t kMaxObjects = 2'000'000;

  struct Pack {
    std::string name;       ///< See pack_name().
    EpochNumber epoch = 0;  ///< The number in its name, or 0.
    std::uint64_t bytes = 0;
    std::size_t objects = 0;
    bool excluded = false;  ///< Never merged: corrupt, incomplete or not written by vxenstored.
  };

  /// A merge buffers up to `pack_memory` bytes of the new pack and spills the rest to a file.
  /// `files` and `objects` must outlive this object.
  PackCompactor(RepositoryFiles& files, ObjectStore& objects, std::size_t pack_memory = 192U << 10U,
                std::size_t max_objects = kMaxObjects);
  ~PackCompactor();
  PackCompactor(const PackCompactor&) = delete;
  PackCompactor& operator=(const PackCompactor&) = delete;

  /// Loads the list of packs from the repository. Error: kIo.
  [[nodiscard]] Result<void> open();
  /// Publishes and registers a pack of the current epoch or the next one. Error: kIo.
  [[nodiscard]] Result<void> publish_pack(const FinishedPack& pack, EpochNumber epoch);
  /// Publishes a pack of any epoch, even one that was once superseded, and calls open(). Error:
  /// kIo.
  [[nodiscard]] Result<void> import_pack(const FinishedPack& pack, EpochNumber epoch);
  /// Forgets the packs of the selected epochs, including superseded ones. The caller removes them.
  void forget(const std::function<bool(EpochNumber)>& is_selected);
  /// The live (not superseded) packs.
  [[nodiscard]] std::span<const Pack> packs() const noexcept { return packs_; }
  /// The size of an epoch's live packs, including their indexes.
  [[nodiscard]] std::uint64_t bytes_in_use(const Epoch& epoch) const noexcept;
  /// The total size of the packs. bytes_in_use() excludes superseded packs; bytes() includes them.
  [[nodiscard]] std::uint64_t bytes_in_use() const noexcept;
  [[nodiscard]] std::uint64_t bytes() const noexcept;
  /// Sets the limit for the total size of the packs (0: unlimited). A merge uses at most 1/16 of
  /// it.
  void set_size_limit(std::uint64_t size) noexcept { size_limit_ = size; }
  /// Call this after publishing each pack if step() is not being called. Does some compaction when
  /// nearly kMaxPacks packs are waiting for it. Returns true if the backlog is still too large;
  /// call it again before publishing the next pack. Errors: same as step().
  [[nodiscard]] Result<bool> reduce_backlog(Clock::time_point now = Clock::now());
  /// Does a bounded amount of work: deletes expired packs or advances a merge. Returns false if
  /// there was nothing to do. Errors: kIo; kDamaged once per corrupt pack, which is then excluded
  /// from compaction.
  [[nodiscard]] Result<bool> step(Clock::time_point now = Clock::now());
  /// Deletes superseded packs whose grace period is over. This is the part of step() that frees
  /// disk space without needing any. Returns true if a pack was deleted. Errors: same as step().
  [[nodiscard]] Result<bool> remove_expired(Clock::time_point now = Clock::now());
  /// Deletes all superseded packs without waiting for the end of their grace period.
  [[nodiscard]] Result<void> remove_superseded();

 private:
  struct ObsoletePack {
    std::string name;
    Clock::time_point expiry;
    std::int64_t deadline = 0;  // the expiry as Unix time, persisted for the next open()
    std::uint64_t bytes = 0;
  };

  /// Returns true if the pack will never be merged (again).
  [[nodiscard]] bool is_final(const Pack& pack) const noexcept;
  [[nodiscard]] std::size_t backlog_size() const noexcept;
  /// Returns the packs to merge next. The result is empty if no merge is due or space is
  /// insufficient.
  [[nodiscard]] std::vector<std::string> pick_compaction() const;
  [[nodiscard]] bool has_space(std::uint64_t bytes) const;
  /// A pack above this size is not merged again, because a copy doubles its disk usage until the
  /// grace period ends.
  [[nodiscard]] std::uint64_t full_pack_bytes() const noexcept;
  Result<std::uint64_t> file_size(const std::string& name, std::string_view suffix);
  /// Returns the epochs whose superseded packs have an object that their other packs lack. A copy
  /// of a live repository can have the list of superseded packs without the pack that replaced
  /// them.
  Result<std::set<EpochNumber>> find_unmerged_epochs(
      std::span<const std::string> names,
      const std::function<bool(const std::string&)>& is_superseded);
  struct Compaction;
  void start_compaction(std::vector<std::string> names);
  /// Advances the current merge, or starts the next one. Returns false if there is nothing to
  /// merge.
  Result<bool> compact_next(Clock::time_point now);
  /// Returns true when the merge is complete. Resets compaction_ on completion or error. REQUIRES:
  /// compaction_ is set.
  Result<bool> continue_compaction(Clock::time_point now);
  Result<bool> run_compaction_step(Clock::time_point now);
  Result<void> replace(const std::vector<std::string>& names, const std::string& merged_name,
                       const FinishedPack& merged, Clock::time_point now);
  [[nodiscard]] std::string pack_path(const std::string& name, std::string_view suffix) const;
  /// Ends the grace period of the oldest packs if the total exceeds kMaxSupersededBytes.
  void shorten_grace(Clock::time_point now) noexcept;
  Result<void> write_obsolete();

  RepositoryFiles& files_;
  ObjectStore& objects_;
  std::vector<Pack> packs_;  // oldest first, where the age is known
  std::vector<ObsoletePack> obsolete_;
  std::unique_ptr<Compaction> compaction_;  // the merge in progress; its inputs are still in packs_
  EpochNumber newest_epoch_ = 0;            // no packs are added to earlier epochs
  std::size_t pack_memory_;
  std::size_t max_objects_;
  std::uint64_t size_limit_ = 0;  // 0: unlimited
};

}  // namespace vxs::store
