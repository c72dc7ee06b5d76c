// Records the most recent changes to the head by path, so that a transaction conflict (EAGAIN) can
// be attributed to a commit and its author.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string_view>
#include <vector>

#include "protocol/ids.hh"
#include "store/tree/change.hh"

namespace vxs::transactions {

/// A fixed-size ring buffer of changes. Paths are stored as hashes; a collision can only cause a
/// diagnostic to name the wrong commit. Not thread-safe.
class RecentChanges {
 public:
  struct Culprit {
    Seq seq = 0;
    DomId author = 0;
  };

  /// Records a run of changes (store::run_length()) as a single entry, so that creating a deep
  /// chain of nodes does not evict older changes. Takes time linear in the length of the first
  /// path.
  void add(std::span<const store::Change> run, Seq seq, DomId author);
  void clear() noexcept {
    entries_.clear();
    next_ = 0;
  }

  /// Returns the latest commit after `since` that did any of the following, or nullopt if none is
  /// recorded:
  /// - created, removed or changed the permissions of `path` or one of its ancestors
  /// - wrote the value of `path`, if `match_value` is set
  /// - added or removed a child of `path`, if `match_children` is set
  [[nodiscard]] std::optional<Culprit> find_last_change(std::string_view path, bool match_value,
                                                        bool match_children, Seq since) const;

 private:
  static constexpr std::size_t kSize = 16384;
  struct Entry {
    Seq seq = 0;
    std::uint64_t path = 0;
    std::uint64_t parent = 0;  ///< hash of the parent path for a creation or removal, otherwise 0
    DomId author = 0;
    store::ChangeKind kind = store::ChangeKind::kWrite;
  };

  void add(const Entry& entry);

  std::vector<Entry> entries_;
  std::size_t next_ = 0;
};

}  // namespace vxs::transactions
