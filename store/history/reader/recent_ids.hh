// A set of object IDs that forgets the oldest, for walks whose memory must not grow with a history.
#pragma once

#include <algorithm>
#include <cstddef>
#include <unordered_set>
#include <vector>

#include "store/history/git/object_id.hh"

namespace vxs::store::reader {

/// Remembers at least the last `capacity` distinct IDs, and at most twice as many.
class RecentIds {
 public:
  explicit RecentIds(std::size_t capacity) : capacity_(capacity) {}

  /// Returns false if `id` is remembered. In either case, it becomes a recent ID.
  bool insert(const ObjectId& id) {
    ObjectId& slot = hot_[ObjectIdHash()(id) % kHotSlots];
    if (slot == id && !id.is_null()) return false;
    if (newer_.size() >= capacity_) start_generation();
    slot = id;
    return newer_.insert(id).second && !older_.contains(id);
  }

  void clear() {
    start_generation();
    older_.clear();
  }

 private:
  static constexpr std::size_t kHotSlots = 4096;

  void start_generation() {
    older_.swap(newer_);
    newer_.clear();
    std::ranges::fill(hot_, ObjectId{});
  }

  std::size_t capacity_;
  std::unordered_set<ObjectId, ObjectIdHash> newer_, older_;
  std::vector<ObjectId> hot_{kHotSlots};  ///< A part of `newer_` that fits the processor's cache.
};

}  // namespace vxs::store::reader
