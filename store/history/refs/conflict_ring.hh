// A bounded list of the most recent failed transactions. They are stored as refs/conflicts/SEQ in
// the packed-refs file.
#pragma once

#include <cstdint>
#include <deque>
#include <string>
#include <string_view>

#include "protocol/ids.hh"
#include "store/base/result.hh"
#include "store/history/git/object_store.hh"
#include "store/history/git/repository_files.hh"

namespace vxs::store {

/// Not thread-safe. Methods fail with kIo.
class ConflictRing {
 public:
  static constexpr std::size_t kMaxConflicts = 1000;
  static constexpr std::size_t kMaxPerDomain = 50;

  /// `files` and `objects` must outlive this object.
  ConflictRing(RepositoryFiles& files, ObjectStore& objects) : files_(files), objects_(objects) {}

  /// Loads the conflicts on the first call, skipping any whose commit is unreadable.
  [[nodiscard]] Result<void> load();
  /// Adds a conflict, or replaces the one with the same sequence number. Evicts the oldest conflict
  /// if a limit is exceeded. kMaxPerDomain applies to each value of `owner`, which is a domid or
  /// another identifier of a VM. REQUIRES: load() has succeeded.
  void add(Seq seq, std::uint64_t owner, const ObjectId& commit);
  /// Updates packed-refs if the list has changed. REQUIRES: the commits have been published.
  [[nodiscard]] Result<void> publish();
  /// Removes all conflicts with a sequence number of at most `up_to`, and calls publish().
  [[nodiscard]] Result<void> remove_up_to(Seq up_to);

 private:
  struct Conflict {
    Seq seq = 0;
    std::uint64_t owner = 0;  // The author's domid, if the conflict was loaded.
    ObjectId commit;
  };

  /// Returns `packed_refs` with its refs/conflicts entries replaced by this list. Other refs are
  /// preserved.
  [[nodiscard]] std::string merged_into(std::string_view packed_refs) const;

  RepositoryFiles& files_;
  ObjectStore& objects_;
  std::deque<Conflict> conflicts_;  // In ascending order of sequence number.
  bool is_loaded_ = false;
  bool has_changed_ = false;
};

}  // namespace vxs::store
