// Detects damage to the repository and sets the damaged epochs aside, so that the history continues
// without an administrator (docs/reference/git-format.md, "Damage").
//
// If the head of `main` and its tree are readable, a new epoch starts from them. Otherwise the
// history continues from a snapshot. Either way, `main` does not move back.
//
// If packs are missing when a writer opens, as in a copy of a live history, it keeps the complete
// commits instead. `main` then moves back to the newest one, from which a snapshot continues.
#pragma once

#include <cstdint>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "store/history/retention/epoch_set.hh"

namespace vxs::store {

/// A running writer only requests a repair. The next writer performs it while it opens, before any
/// other part has read a commit. Every step can be repeated after a crash. Not thread-safe. Methods
/// fail with kIo.
class Repair {
 public:
  /// Each finding is appended to `warnings`. The references must outlive this object.
  Repair(RepositoryFiles& files, ObjectStore& objects, PackCompactor& compactor, EpochSet& epochs,
         std::vector<std::string>& warnings)
      : files_(files),
        objects_(objects),
        compactor_(compactor),
        epochs_(epochs),
        warnings_(warnings) {}

  /// Verifies the state files and packed-refs, and that they match the packs. Call it before
  /// opening the compactor and the epochs.
  [[nodiscard]] Result<void> check_files();
  /// Verifies the branches and the newest packs, and performs a repair if one is needed or was
  /// requested. A repair reads every pack.
  [[nodiscard]] Result<void> run();

  /// Returns the epochs that lack their first or last commit, or have a corrupt pack. Verifies the
  /// smallest packs, up to `max_bytes` in total.
  [[nodiscard]] Result<std::set<EpochNumber>> find_damage(std::uint64_t max_bytes = UINT64_MAX);
  /// Requests a repair, which sets `epochs` aside even if their packs are intact. If it has nothing
  /// to set aside, a snapshot skips the record that failed.
  [[nodiscard]] Result<void> request(std::string_view cause, const std::set<EpochNumber>& epochs);

  [[nodiscard]] bool needs_snapshot() const noexcept {
    return state_.needs_snapshot || epochs_.current().awaits_snapshot();
  }
  /// Ends the repair. Call it once the snapshot has been published.
  [[nodiscard]] Result<void> finish() { return save({}); }

 private:
  /// The contents of vxenstored/repair-state.
  struct State {
    std::string cause{};  // Not empty if a repair is due.
    std::set<EpochNumber> epochs{};
    bool needs_snapshot = false;
  };

  void report(std::string_view text);
  Result<void> load();
  Result<void> save(State state);
  Result<void> check_state_file(std::string_view name);
  Result<void> check_packed_refs();
  /// Makes the list of epochs and the branches match the packs (format/complete_part.hh).
  Result<void> keep_complete_part();
  /// Returns true if the commit is readable and in the current epoch. A branch that continued from
  /// any other commit would break when that commit's epoch expires.
  Result<bool> is_valid_head(const ObjectId& commit);
  /// Restores a ref that is missing, corrupt or outdated. Returns false if it is still invalid.
  Result<bool> check_branch(BranchIndex branch);
  Result<void> perform();
  /// Starts a new epoch, and sets the current one aside if it is damaged.
  Result<void> leave_current_epoch();

  RepositoryFiles& files_;
  ObjectStore& objects_;
  PackCompactor& compactor_;
  EpochSet& epochs_;
  std::vector<std::string>& warnings_;
  State state_;
};

}  // namespace vxs::store
