// Starts, drops and sets aside epochs (format/epochs.hh). This is the only code that deletes
// history.
//
// Each operation first saves the new list of epochs, and then makes the repository match it: the
// refs, the file `shallow` and finally the packs. Git can read the repository after each of these
// steps, and open() repeats them after a crash.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "store/history/format/age_clock.hh"
#include "store/history/format/epochs.hh"
#include "store/history/format/missing_periods.hh"
#include "store/history/format/newest_seq.hh"
#include "store/history/git/object_store.hh"
#include "store/history/git/repository_files.hh"
#include "store/history/retention/pack_compactor.hh"

namespace vxs::store {

/// An optional file without contents, which is removed to make room on a completely full disk.
inline constexpr const char* kSpareFile = "vxenstored/spare";

/// Not thread-safe. Methods fail with kIo, after which the object must be discarded.
class EpochSet {
 public:
  using Log = std::function<void(const std::string&)>;

  /// Each removed pin is reported in `warnings`, and each removed epoch to `log`, which may be
  /// empty. The references must outlive this object.
  EpochSet(RepositoryFiles& files, ObjectStore& objects, PackCompactor& compactor,
           std::vector<std::string>& warnings, Log log)
      : files_(files),
        objects_(objects),
        compactor_(compactor),
        warnings_(warnings),
        log_(std::move(log)) {}

  /// Loads the list. If it does not describe the repository, for example in a clone or after a
  /// fetch, adopts all objects as one epoch. REQUIRES: the compactor is open.
  [[nodiscard]] Result<void> open();

  /// Oldest first. Any change invalidates the results of these three methods.
  [[nodiscard]] std::span<const Epoch> all() const noexcept { return epochs_; }
  [[nodiscard]] std::span<const Epoch> ended() const noexcept {
    return all().first(epochs_.size() - 1);
  }
  [[nodiscard]] const Epoch& current() const noexcept { return epochs_.back(); }
  /// The size of an epoch's packs, without superseded ones.
  [[nodiscard]] std::uint64_t bytes(const Epoch& epoch) const;
  [[nodiscard]] Result<bool> contains(const Epoch& epoch, const ObjectId& object);
  /// Returns the oldest epoch that contains the object and has not been set aside, or 0.
  [[nodiscard]] Result<EpochNumber> find(const ObjectId& object);

  /// Adds a commit to the dates of the current epoch. `recorded_us` is a time of the AgeClock.
  void add_change(std::int64_t time_us, std::int64_t recorded_us) noexcept;
  /// Corrects the times of recording, and limits them to `now_us`. Returns true if any has changed.
  bool correct_dates(const AgeClock::Correction& correction, std::int64_t now_us) noexcept;
  /// Saves the dates, unless open() can derive them. Call it before updating the branches.
  [[nodiscard]] Result<void> save_dates();
  /// The time of the last commit, or 0 if it is unknown.
  [[nodiscard]] std::int64_t head_time_us() const noexcept { return head_time_us_; }
  [[nodiscard]] bool is_epoch_marker(const ObjectId& commit);

  /// Copies `heads` and their trees into the open pack, and returns the boundary for start_next().
  /// REQUIRES: they are published, and the open pack is empty. Other error: kDamaged, after which
  /// the caller must reset the open pack.
  [[nodiscard]] Result<EpochBoundary> copy_heads(const BranchHeads& heads);
  /// Ends the current epoch, and publishes the open pack as the start of the next one.
  [[nodiscard]] Result<void> start_next(const EpochBoundary& boundary);
  /// Sets the current epoch aside, and starts one that awaits a snapshot.
  [[nodiscard]] Result<void> restart_after(const EpochBoundary& lost);
  /// Sets the start of the current epoch, if it began without a commit. Call it between publishing
  /// its first pack and updating the branches.
  [[nodiscard]] Result<void> set_start(const EpochBoundary& start);

  /// Deletes epochs, and the refs that point into them. Ignores the current epoch. Records and logs
  /// the period with its cause.
  [[nodiscard]] Result<void> drop(const std::set<EpochNumber>& numbers, LossCause cause);
  /// Like drop() with kDamage, but keeps their packs in kDamagedDirectory until they are dropped.
  [[nodiscard]] Result<void> set_aside(const std::set<EpochNumber>& numbers);

  /// Gives a copy another list and other heads, and deletes the packs of all other epochs. After a
  /// crash, open() finds either state. REQUIRES: the objects are published.
  [[nodiscard]] Result<void> replace(std::vector<Epoch> epochs, const RecordedHead& head);

 private:
  using Refs = std::map<std::string, ObjectId>;

  /// Returns the epoch that owns the packs with this number, or nullptr.
  [[nodiscard]] const Epoch* owner(EpochNumber packs) const noexcept;
  /// Searches the packs with the selected numbers. Loose objects count as number 0.
  Result<bool> search(const std::function<bool(EpochNumber)>& is_selected, const ObjectId& object);
  Result<bool> search(std::span<const std::string> names,
                      const std::function<bool(EpochNumber)>& is_selected, const ObjectId& object);
  /// Returns true if the branches need objects that belong to no epoch.
  Result<bool> needs_adoption();
  Result<void> adopt();
  Result<std::int64_t> find_oldest_time();
  Result<void> extend_dates_to_heads();
  Result<void> save_list();

  Result<void> resume_replacement();
  Result<void> move_heads(const RecordedHead& head);
  /// Saves the list, and makes the repository match it.
  Result<void> apply();
  Result<void> match_list();
  /// Like apply(), but also records and logs the periods that this removes.
  Result<void> apply_removal(std::string_view verb, std::span<const MissingPeriod> periods);
  Result<void> update_refs(const Refs& epoch_refs);
  Result<void> remove_packs();
  Result<void> remove_loose_objects();
  Result<void> update_damaged_directory();

  RepositoryFiles& files_;
  ObjectStore& objects_;
  PackCompactor& compactor_;
  std::vector<std::string>& warnings_;
  Log log_;
  std::vector<Epoch> epochs_;
  EpochDates saved_dates_;  // Of the current epoch.
  bool has_unsaved_dates_ = false;
  std::int64_t head_time_us_ = 0;
  std::map<EpochNumber, std::uint64_t> set_aside_bytes_;
};

}  // namespace vxs::store
