// Creates the next segment on a background thread. Allocating and mapping 16 MiB takes about 10 ms,
// which is too long to block a request.
#pragma once

#include <atomic>
#include <memory>
#include <thread>

#include "store/base/result.hh"
#include "store/journal/writer/segment_store.hh"

namespace vxs::store {

/// Not thread-safe: only the journal's thread may call its methods.
class SegmentPreparer {
 public:
  explicit SegmentPreparer(SegmentStore& store) : store_(store) {}
  /// Waits for the thread, and discards the segment if take() was not called.
  ~SegmentPreparer();
  SegmentPreparer(const SegmentPreparer&) = delete;
  SegmentPreparer& operator=(const SegmentPreparer&) = delete;

  /// Starts creating a segment. REQUIRES: !started().
  void start();
  /// Returns true between start() and take().
  [[nodiscard]] bool started() const noexcept { return started_; }
  /// Returns true if take() would not block.
  [[nodiscard]] bool done() const noexcept { return done_.load(std::memory_order_acquire); }
  /// Waits for the thread and returns the segment or the error. REQUIRES: started().
  [[nodiscard]] Result<std::shared_ptr<Segment>> take();

 private:
  void create_segment() noexcept;

  SegmentStore& store_;
  std::thread thread_;
  std::atomic<bool> done_{false};
  bool started_ = false;
  Result<std::shared_ptr<Segment>> result_;
};

}  // namespace vxs::store
