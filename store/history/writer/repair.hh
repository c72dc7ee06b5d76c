// Detects damage to the repository and sets the damaged part aside, so that the history continues
// from a snapshot without an administrator (docs/reference/git-format.md, "Damage").
//
// The unit that is set aside is the pack group, because no other group depends on an epoch or a
// pin. The repository that remains is therefore valid for stock git. `main` moves back to the
// newest rollup commit that remains.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "protocol/ids.hh"
#include "store/base/result.hh"
#include "store/history/format/damaged_directory.hh"
#include "store/history/format/repair_state.hh"
#include "store/history/git/object_store.hh"
#include "store/history/git/repository_files.hh"
#include "store/history/retention/pack_compactor.hh"

namespace vxs::store {

/// A running writer only requests a repair. The next writer performs it while it opens, before any
/// other part has read the repository. Every step can be repeated after a crash. Not thread-safe.
/// Methods fail with kIo.
class Repair {
 public:
  /// Each finding is appended to `warnings`. The references must outlive this object.
  Repair(RepositoryFiles& files, std::vector<std::string>& warnings)
      : files_(files), damaged_(files), warnings_(warnings) {}

  /// Verifies the state files and the .keep files, and adds missing checksums. Must be called
  /// first, after RepositoryFiles::prepare().
  [[nodiscard]] Result<void> check_files();
  /// Verifies the refs and the newest packs, and performs a repair if one is due. A repair reads
  /// every pack. `objects` is reopened afterwards.
  [[nodiscard]] Result<void> run(ObjectStore& objects);

  /// Requests a repair because of `cause`. If the snapshot of the previous repair has not been
  /// published, the next larger part of the history is suspected instead of `suspect`.
  [[nodiscard]] Result<void> request(std::string_view cause, RepairState::Suspect suspect);
  /// Verifies the newest packs and, if `whole_epoch` is set, all packs of the current epoch.
  /// Requests a repair if that epoch is damaged, and only reports damage to other packs.
  [[nodiscard]] Result<void> check_packs(const PackCompactor& compactor, bool whole_epoch);

  /// The repair in progress, if there is one.
  [[nodiscard]] const std::optional<RepairState>& state() const noexcept { return state_; }
  [[nodiscard]] bool is_due() const noexcept { return state_ && state_->is_due; }
  /// Ends the repair. Call it once the snapshot has been published.
  [[nodiscard]] Result<void> finish();

 private:
  struct Pack {
    std::string name, group;
    bool is_damaged = false;
  };
  using GroupFilter = std::function<bool(std::string_view group)>;

  void report(std::string_view text);
  /// Like request(), for damage that the repair is certain to find again.
  Result<void> schedule(std::string_view cause);
  /// Returns the file. If it is not corrupt, it is rewritten with a valid checksum if necessary.
  Result<CheckedContents> check_file(const std::string& name);
  Result<void> check_state_file(const std::string& name);
  Result<bool> is_intact(const std::string& pack);

  /// Returns the names of the refs that the writer maintains, apart from refs/conflicts.
  Result<std::vector<std::string>> own_refs();
  /// Returns true if the ref is rightly absent or points to a readable commit.
  Result<bool> is_valid_ref(ObjectStore& objects, const std::string& name);
  /// Restores a ref in which one bit was flipped. Returns false if the damage is of another kind.
  Result<bool> correct_ref(ObjectStore& objects, const std::string& name);
  Result<void> check_refs(ObjectStore& objects);
  /// Removes the lines of packed-refs that are malformed or point to missing objects.
  Result<void> prune_packed_refs(ObjectStore& objects, bool is_expected);

  Result<void> perform(ObjectStore& objects);
  /// Fills packs_, and deletes the superseded packs, which hold copies of the same objects.
  Result<void> verify_all_packs(ObjectStore& objects);
  Result<void> set_aside_damaged_groups(ObjectStore& objects);
  /// Restarts each branch that is not intact from the next coarser one.
  Result<void> restart_branches(ObjectStore& objects);
  /// Removes the epochs and pins whose commits are missing.
  Result<void> remove_broken_refs(ObjectStore& objects);
  Result<void> set_aside(ObjectStore& objects, const GroupFilter& filter);
  Result<std::string> format_current_refs();

  RepositoryFiles& files_;
  DamagedDirectory damaged_;
  std::vector<std::string>& warnings_;
  ObjectHasher hasher_;
  std::optional<RepairState> state_;
  std::set<std::string> reported_packs_;
  // The following describe the repair that this object performs.
  std::vector<Pack> packs_;  // The packs that have not been set aside.
  bool has_found_cause_ = false;
  std::size_t moved_packs_ = 0, removed_pins_ = 0;
};

}  // namespace vxs::store
