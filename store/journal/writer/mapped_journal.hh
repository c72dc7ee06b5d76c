// Memory-mapped journal, used for Durability::kMemory, and for kProcess and kQuorum on a tmpfs. An
// append is a memory copy followed by one release store.
#pragma once

#include <memory>
#include <utility>

#include "store/base/result.hh"
#include "store/journal/writer/journal_core.hh"
#include "store/journal/writer/segment_preparer.hh"

namespace vxs::store {

class MappedJournal final : public JournalCore {
 public:
  /// If `append_is_durable` is false, records become durable through set_replicated_seq().
  MappedJournal(std::shared_ptr<SegmentStore> store, Seq last_seq, bool append_is_durable);
  ~MappedJournal() override;

  [[nodiscard]] bool append_is_durable() const noexcept override { return append_is_durable_; }
  void set_replicated_seq(Seq seq) override;
  [[nodiscard]] Result<void> append(const Record& record) override;
  [[nodiscard]] Result<void> flush() override { return {}; }
  [[nodiscard]] bool failing() const noexcept override { return failure_.code != 0; }
  [[nodiscard]] bool probe() override;
  [[nodiscard]] bool wants_preparation() const noexcept override;
  void prepare() override;
  void start(const SegmentOpening& opening, StartMode mode = StartMode::kImmediate) override;
  [[nodiscard]] Result<void> reopen() override;

 private:
  [[nodiscard]] Result<void> next_segment(std::size_t frame_size);
  void switch_to(std::shared_ptr<Segment> segment, const SegmentOpening& opening);

  void collect_prepared();

  const bool append_is_durable_;
  SegmentPreparer preparer_;
  std::shared_ptr<Segment> current_;
  std::shared_ptr<Segment> next_;
  char* base_ = nullptr;  ///< Start of current_'s mapping.
  std::size_t write_offset_ = 0;
  std::size_t size_ = 0;
  std::size_t prepare_at_ = 0;    ///< Write offset at which to prepare the next segment.
  SegmentOpening first_opening_;  ///< Opening block of the first segment, kept for retries.
  Error failure_;                 ///< The code is 0 unless failing().
};

}  // namespace vxs::store
