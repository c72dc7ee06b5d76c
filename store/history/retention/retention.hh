// Decides when an epoch ends and which epochs expire (docs/reference/git-format.md, "Retention").
#pragma once

#include <cstdint>
#include <functional>
#include <set>
#include <string>
#include <vector>

#include "store/history/index/indexer.hh"
#include "store/history/retention/epoch_set.hh"
#include "store/history/retention/pack_compactor.hh"

namespace vxs::store {

/// Not thread-safe. Times are in microseconds since the Unix epoch. After a kIo error, the object
/// must be discarded.
class Retention {
 public:
  /// See HistoryOptions.
  struct Limits {
    std::uint64_t max_size = 0;
    std::int64_t max_age_us = 0;
    std::function<std::int64_t()> spare_bytes{};
  };

  /// The references must outlive this object.
  Retention(RepositoryFiles& files, EpochSet& epochs, PackCompactor& compactor, Indexer& indexer,
            std::vector<std::string>& warnings, Limits limits);

  /// Finds the pinned epochs. Call it first.
  [[nodiscard]] Result<void> load_pins();
  /// Pins a published commit. Fails with kRejected, and changes nothing, if the name is invalid or
  /// taken, the commit is unknown, or the pins would exceed their limits.
  [[nodiscard]] Result<void> pin(const std::string& name, const ObjectId& commit);
  /// Fails with kRejected if the pin does not exist.
  [[nodiscard]] Result<void> unpin(const std::string& name);

  /// The size of the changes that fill the current epoch, as of the last call to expire().
  [[nodiscard]] std::uint64_t epoch_capacity() const noexcept;
  [[nodiscard]] bool is_epoch_full() const;
  /// Returns true if a change at `time_us` belongs to the next epoch.
  [[nodiscard]] bool is_epoch_old(std::int64_t time_us) const noexcept;

  /// Drops the epochs that are too old, and as many as needed to make room for `incoming` bytes.
  [[nodiscard]] Result<void> expire(std::int64_t now_us, std::uint64_t incoming);
  /// Drops these epochs, even if they are pinned. REQUIRES: they do not include the current one.
  [[nodiscard]] Result<void> drop(const std::set<EpochNumber>& numbers);

 private:
  using Filter = std::function<bool(const Epoch&)>;

  [[nodiscard]] bool is_pinned(const Epoch& epoch) const { return pinned_.contains(epoch.number); }
  /// The size of the epoch's packs and index files.
  [[nodiscard]] std::uint64_t bytes(const Epoch& epoch) const;
  [[nodiscard]] std::uint64_t total_bytes(const Filter& filter) const;
  /// Returns the epoch up to which the maximum age is exceeded, or 0. Epochs expire in order, even
  /// if a wrong clock has dated some of them.
  [[nodiscard]] EpochNumber find_newest_too_old(std::int64_t now_us) const;
  [[nodiscard]] std::set<EpochNumber> select_expired(std::int64_t now_us, std::uint64_t incoming);

  RepositoryFiles& files_;
  EpochSet& epochs_;
  PackCompactor& compactor_;
  Indexer& indexer_;
  std::vector<std::string>& warnings_;
  const Limits limits_;
  const std::uint64_t max_size_;  // The largest number if there is no limit.
  std::uint64_t available_;       // max_size_, or less if the disk is too small for it.
  std::set<EpochNumber> pinned_;
  bool has_reported_low_space_ = false;
};

}  // namespace vxs::store
