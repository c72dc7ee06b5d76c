// Applies the ExpiryRules to a repository, and keeps its pins and its AgeClock.
#pragma once

#include <cstdint>
#include <functional>
#include <set>
#include <string>
#include <vector>

#include "store/history/format/expiry.hh"
#include "store/history/index/indexer.hh"
#include "store/history/retention/epoch_set.hh"
#include "store/history/retention/pack_compactor.hh"

namespace vxs::store {

/// Not thread-safe. Times are in microseconds since the Unix epoch. After a kIo error, the object
/// must be discarded.
class Retention {
 public:
  /// The references must outlive this object.
  Retention(RepositoryFiles& files, EpochSet& epochs, PackCompactor& compactor, Indexer& indexer,
            ExpiryRules rules);

  /// Loads the pins and the clock. Call it first.
  [[nodiscard]] Result<void> open(AgeClock::Reading now);
  /// Sets the time for the other methods.
  void set_time(AgeClock::Reading now);
  /// Adds a commit to the dates of the current epoch.
  void add_change(std::int64_t time_us) noexcept { epochs_.add_change(time_us, clock_.now_us()); }
  /// Saves the dates and the clock, if the next writer needs them. Call it before publishing.
  [[nodiscard]] Result<void> save_times();

  /// Pins a published commit. Fails with kRejected, and changes nothing, if the name is invalid or
  /// taken, the commit is unknown, or the pins would exceed their limits.
  [[nodiscard]] Result<void> pin(const std::string& name, const ObjectId& commit);
  /// Fails with kRejected if the pin does not exist.
  [[nodiscard]] Result<void> unpin(const std::string& name);

  /// The size of the changes that fill the current epoch.
  [[nodiscard]] std::uint64_t epoch_capacity() const noexcept;
  [[nodiscard]] bool is_epoch_full() const;
  /// Returns true if the current epoch must end even without another change.
  [[nodiscard]] bool is_epoch_over() const noexcept;
  /// Returns true if a change at `time_us` belongs to the next epoch.
  [[nodiscard]] bool is_epoch_old(std::int64_t time_us) const noexcept;

  /// Drops the epochs that are too old, and as many as needed to make room for `incoming` bytes.
  [[nodiscard]] Result<void> expire(std::uint64_t incoming);
  /// Drops these epochs, even if they are pinned. REQUIRES: they do not include the current one.
  [[nodiscard]] Result<void> drop(const std::set<EpochNumber>& numbers, LossCause cause);

 private:
  using Filter = std::function<bool(const Epoch&)>;

  [[nodiscard]] bool is_pinned(const Epoch& epoch) const { return pinned_.contains(epoch.number); }
  /// The size of the epoch's packs and index files.
  [[nodiscard]] std::uint64_t bytes(const Epoch& epoch) const;
  [[nodiscard]] std::uint64_t total_bytes(const Filter& filter) const;
  Result<void> load_pins();

  RepositoryFiles& files_;
  EpochSet& epochs_;
  PackCompactor& compactor_;
  Indexer& indexer_;
  const ExpiryRules rules_;
  std::set<EpochNumber> pinned_;
  AgeClock clock_, saved_clock_;
  bool has_corrected_dates_ = false;
};

}  // namespace vxs::store
