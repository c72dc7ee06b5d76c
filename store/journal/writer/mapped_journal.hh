// The implementation of Journal. Its segments are mapped files on a tmpfs, so an append is a memory
// copy followed by one release store.
#pragma once

#include <memory>
#include <optional>

#include "store/base/result.hh"
#include "store/journal/format/record_codec.hh"
#include "store/journal/journal.hh"
#include "store/journal/writer/segment_preparer.hh"
#include "store/journal/writer/segment_store.hh"

namespace vxs::store {

class MappedJournal final : public Journal {
 public:
  /// Call start() before appending. See JournalOptions for `needs_quorum`.
  MappedJournal(std::unique_ptr<SegmentStore> store, Seq last_seq, bool needs_quorum);
  ~MappedJournal() override;
  /// Returns a damaged() journal, which rejects every record with `failure` and modifies no file.
  [[nodiscard]] static std::unique_ptr<Journal> read_only(std::unique_ptr<SegmentStore> store,
                                                          Seq last_seq, Error failure);

  /// Sets the checkpoint state found by recovery: the newest checkpoint, the previous one (or 0),
  /// and the number of bytes replayed after the newest.
  void set_checkpoint(Seq seq, Seq previous, std::uint64_t bytes_since) noexcept;
  /// Opens the first segment of this run. On error, the journal is left failing().
  void start(const SegmentOpening& opening);

  [[nodiscard]] Seq last_seq() const noexcept override { return last_seq_; }
  [[nodiscard]] Seq durable_seq() const noexcept override {
    return store_->durable_seq.load(std::memory_order_acquire);
  }
  [[nodiscard]] std::uint64_t bytes() const noexcept override { return store_->bytes(); }
  [[nodiscard]] std::uint64_t bytes_since_checkpoint() const noexcept override {
    return bytes_since_checkpoint_;
  }
  void raise_budget(std::uint64_t bytes) override { store_->raise_budget(bytes); }
  [[nodiscard]] bool segment_file_exists() const override { return store_->segment_file_exists(); }
  [[nodiscard]] std::optional<LocatedSegment> find_segment(Seq seq) const override {
    return store_->find(seq);
  }
  [[nodiscard]] Seq next_reset(Seq from) const override { return store_->next_reset(from); }
  void checkpoint_done(Seq seq) override;
  void history_done(Seq seq) override;
  [[nodiscard]] bool append_is_durable() const noexcept override { return append_is_durable_; }
  void set_replicated_seq(Seq seq) override;
  [[nodiscard]] Result<void> append(const Record& record) override;
  [[nodiscard]] bool damaged() const noexcept override { return is_read_only_; }
  [[nodiscard]] bool failing() const noexcept override { return failure_.has_value(); }
  [[nodiscard]] bool probe() override;
  [[nodiscard]] bool wants_preparation() const noexcept override;
  void prepare() override;
  [[nodiscard]] Result<void> rotate() override;

 private:
  /// Validates a record and computes the sizes of its payload and its frame, in bytes.
  [[nodiscard]] Result<void> measure(const Record& record, std::size_t& payload_size,
                                     std::size_t& frame_size);
  /// Encodes the record last passed to measure() as a frame, without the checksum.
  void put_frame(const Record& record, std::size_t payload_size, char* out);
  [[nodiscard]] Result<void> next_segment(std::size_t frame_size);
  void switch_to(std::shared_ptr<Segment> segment, const SegmentOpening& opening);
  void collect_prepared();
  void remove_covered();
  void remove_fallback_segments();

  const std::unique_ptr<SegmentStore> store_;
  const bool append_is_durable_;
  SegmentPreparer preparer_;
  std::shared_ptr<Segment> current_;
  std::shared_ptr<Segment> next_;
  char* base_ = nullptr;  ///< Start of current_'s mapping.
  std::size_t write_offset_ = 0;
  std::size_t size_ = 0;
  std::size_t prepare_at_ = 0;    ///< Write offset at which to prepare the next segment.
  SegmentOpening first_opening_;  ///< Opening block of the first segment, kept for retries.
  std::optional<Error> failure_;
  bool is_read_only_ = false;

  RecordEncoder encoder_;
  Seq last_seq_;
  Seq checkpoint_seq_ = 0;
  Seq previous_checkpoint_ = 0;  ///< If 0, the fallback is a replay from the first record.
  Seq history_seq_ = 0;
  /// Segments may remain that are needed only to recover from the previous checkpoint.
  bool has_fallback_segments_ = false;
  std::uint64_t bytes_since_checkpoint_ = 0;
};

}  // namespace vxs::store
