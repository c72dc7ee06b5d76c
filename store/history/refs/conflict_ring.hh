// A bounded list of the most recent failed transactions. They are stored as refs/conflicts/SEQ in
// the packed-refs file.
#pragma once

#include <deque>
#include <string>
#include <string_view>

#include "protocol/ids.hh"
#include "store/history/git/object_store.hh"

namespace vxs::store {

class ConflictRing {
 public:
  static constexpr std::size_t kMaxConflicts = 1000;
  static constexpr std::size_t kMaxPerDomain = 50;

  /// Loads the conflicts from the contents of packed-refs, skipping any whose commit is unreadable.
  void load(std::string_view packed_refs, ObjectStore& objects);
  /// Adds a conflict, or replaces the one with the same sequence number. Evicts the oldest conflict
  /// if a limit is exceeded.
  void add(Seq seq, DomId domid, const ObjectId& commit);
  /// Removes all conflicts with a sequence number of at most `up_to`. Returns true if there were
  /// any.
  bool remove_up_to(Seq up_to);
  /// Returns `packed_refs` with its refs/conflicts entries replaced by this list. Other refs are
  /// preserved.
  [[nodiscard]] std::string merged_into(std::string_view packed_refs) const;
  [[nodiscard]] std::size_t size() const noexcept { return conflicts_.size(); }

 private:
  struct Conflict {
    Seq seq = 0;
    DomId domid = 0;
    ObjectId commit;
  };
  std::deque<Conflict> conflicts_;  // In ascending order of sequence number.
};

}  // namespace vxs::store
