#include "store/journal/writer/segment_preparer.hh"

#include <cassert>
#include <cerrno>
#include <exception>
#include <system_error>
#include <utility>

namespace vxs::store {

SegmentPreparer::~SegmentPreparer() {
  if (!started_) return;
  if (auto segment = take()) store_.discard(std::move(*segment));
}

void SegmentPreparer::create_segment() noexcept {
  try {
    result_ = store_.create_scaled();
  } catch (const std::exception&) {  // std::bad_alloc
    result_ = io_error({}, ENOMEM);
  }
  done_.store(true, std::memory_order_release);
}

void SegmentPreparer::start() {
  assert(!started());
  started_ = true;
  done_.store(false, std::memory_order_relaxed);
  try {
    thread_ = std::thread([this] { create_segment(); });
  } catch (const std::system_error&) {
    create_segment();  // Cannot start a thread, so do the work synchronously.
  }
}

Result<std::shared_ptr<Segment>> SegmentPreparer::take() {
  assert(started());
  if (thread_.joinable()) thread_.join();
  started_ = false;
  return std::exchange(result_, std::shared_ptr<Segment>());
}

}  // namespace vxs::store
