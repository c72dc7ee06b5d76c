// Records the most recent changes to the head by path, so that the cause of a conflict (EAGAIN) and
// an overwritten change can be attributed to a commit and its author.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <span>
#include <string_view>

#include "protocol/ids.hh"
#include "store/tree/change.hh"
#include "store/tree/tree.hh"

namespace vxs::transactions {

/// A commit and the client that made it.
struct CommitSource {
  Seq seq = 0;
  ConnectionId connection = 0;  ///< 0 for the daemon
  DomId domid = 0;
};

/// A bounded queue of the net effects of commits. A commit that leaves a value or a permission list
/// as it was has no entry for it. Paths are stored as hashes; a collision can only cause a
/// diagnostic to name the wrong commit. Not thread-safe.
class RecentChanges {
 public:
  static constexpr std::size_t kCapacity = 16384;

  enum class Effect : std::uint8_t {
    kValue,
    kPermissions,
    kCreated,
    kRemoved,
    kReplaced,  ///< removed with its subtree, and created again by the same commit
  };
  struct Entry {
    CommitSource source;
    std::uint64_t path = 0;
    std::uint64_t parent = 0;
    std::uint16_t depth = 0;  ///< the number of ancestors
    Effect effect = Effect::kValue;
  };

  /// The entries between two versions of the tree. Each query takes O(size()) time, and returns
  /// nullptr if no entry matches. The next commit invalidates the range and the results.
  class Range {
   public:
    /// Selects the commits after `since`, up to and including `until`.
    Range(const RecentChanges& changes, Seq since, Seq until);

    [[nodiscard]] std::size_t size() const noexcept {
      return static_cast<std::size_t>(end_ - newest_);
    }
    /// False if the oldest entries were evicted, or precede the start of this process.
    [[nodiscard]] bool is_complete() const noexcept { return is_complete_; }

    /// For a node that exists, returns its last change with that effect, or else its creation.
    [[nodiscard]] const Entry* last_change(std::string_view path, Effect effect) const;
    /// For a node that existed, returns its first change with that effect, or its earlier removal.
    [[nodiscard]] const Entry* first_change(std::string_view path, Effect effect) const;
    /// For a node that no longer exists, returns its removal, which may be that of an ancestor.
    [[nodiscard]] const Entry* removal(std::string_view path) const;
    /// Returns the last change to a node's list of children. Prefers one that was not undone.
    [[nodiscard]] const Entry* last_child_change(std::string_view path) const;

   private:
    std::deque<Entry>::const_reverse_iterator newest_;
    std::deque<Entry>::const_reverse_iterator end_;
    bool is_complete_;
  };

  /// Records a commit that consists of one run (store::run_length()), before it is applied.
  void add_run(const store::Tree& before, std::span<const store::Change> run,
               const CommitSource& source);
  /// Records any commit, by comparing the nodes that it names in two versions of the tree.
  void add_commit(const store::Tree& before, const store::Tree& after,
                  std::span<const store::Change> changes, const CommitSource& source);
  /// Discards all entries. The commits up to `seq` then count as unrecorded.
  void reset(Seq seq) noexcept {
    if (!entries_.empty()) entries_.clear();
    complete_after_ = seq;
  }

 private:
  class Position;

  void add(const Position& position, Effect effect, const CommitSource& source);
  /// `before` and `after` are the versions of the first node of the run, or nullptr.
  void add_created(const store::Node* before, const store::Node* after,
                   std::span<const store::Change> run, const CommitSource& source);

  std::deque<Entry> entries_;
  Seq complete_after_ = 0;
};

}  // namespace vxs::transactions
