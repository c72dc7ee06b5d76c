// The journal over mapped memory: policies process and quorum on tmpfs, and policy memory.
// An append is a memcpy and one release store.
#pragma once

#include <memory>
#include <utility>

#include "store/journal/journal_core.hh"
#include "store/journal/segment_preparer.hh"

namespace vxs::store {

class MappedJournal final : public JournalCore {
 public:
  /// Unless `append_is_durable`, records are safe when quorum_has() says so.
  MappedJournal(std::shared_ptr<SegmentStore> store, Seq last_seq, bool append_is_durable);
  ~MappedJournal() override;

  [[nodiscard]] bool append_is_durable() const noexcept override { return append_is_durable_; }
  void quorum_has(Seq seq) override;
  [[nodiscard]] IoResult<void> append(const Record& record) override;
  [[nodiscard]] IoResult<void> flush() override { return {}; }
  [[nodiscard]] bool failing() const noexcept override { return failure_.code != 0; }
  [[nodiscard]] bool probe() override;
  [[nodiscard]] bool wants_preparation() const noexcept override;
  void prepare() override;
  void begin(const SegmentOpening& opening, Begin how = Begin::kAtOnce) override;
  [[nodiscard]] IoResult<void> begin_anew() override;

 private:
  [[nodiscard]] IoResult<void> next_segment(std::size_t frame);
  void enter(std::shared_ptr<Segment> segment, const SegmentOpening& opening);

  void collect_prepared();

  const bool append_is_durable_;
  SegmentPreparer preparer_;
  std::shared_ptr<Segment> current_;
  std::shared_ptr<Segment> next_;
  char* base_ = nullptr;  ///< of current_
  std::size_t fill_ = 0;
  std::size_t size_ = 0;
  std::size_t prepare_at_ = 0;  ///< fill from which the next segment is wanted
  SegmentOpening pending_;      ///< of a first segment that could not be made yet
  IoError failure_;             ///< code 0: none
};

}  // namespace vxs::store
