// Base class of all Journal implementations. Handles record encoding, size accounting and the
// removal of segments that are no longer needed.
#pragma once

#include <memory>
#include <string>

#include "store/base/result.hh"
#include "store/journal/format/record_codec.hh"
#include "store/journal/journal.hh"
#include "store/journal/writer/segment_store.hh"

namespace vxs::store {

class JournalCore : public Journal {
 public:
  /// If `may_remove_segments` is false, segments are kept even when they are no longer needed.
  JournalCore(std::shared_ptr<SegmentStore> store, Seq last_seq, bool may_remove_segments = true);

  [[nodiscard]] Seq last_seq() const noexcept final { return last_seq_; }
  [[nodiscard]] Seq durable_seq() const noexcept final {
    return store_->durable_seq.load(std::memory_order_acquire);
  }
  [[nodiscard]] std::uint64_t bytes() const noexcept final { return store_->bytes(); }
  [[nodiscard]] std::uint64_t bytes_since_checkpoint() const noexcept final {
    return bytes_since_checkpoint_;
  }
  void raise_budget(std::uint64_t bytes) final { store_->raise_budget(bytes); }
  [[nodiscard]] bool segment_file_exists() const final { return store_->segment_file_exists(); }
  [[nodiscard]] std::optional<LocatedSegment> find_segment(Seq seq) const final {
    return store_->find(seq);
  }
  [[nodiscard]] Seq next_reset(Seq from) const final { return store_->next_reset(from); }
  void checkpoint_done(Seq seq) final;
  void history_done(Seq seq) final;

  /// Sets the checkpoint state found by recovery: the newest checkpoint, the previous one (or 0),
  /// and the number of bytes replayed after the newest.
  void set_checkpoint(Seq seq, Seq previous, std::uint64_t bytes_since) noexcept;
  enum class StartMode : std::uint8_t {
    kImmediate,
    kFailing,  ///< Defers the start until the first probe(). See JournalOptions::start_failing.
  };
  /// Opens the first segment of this run. On error, the journal is left failing().
  virtual void start(const SegmentOpening& opening, StartMode mode) = 0;
  [[nodiscard]] const std::shared_ptr<SegmentStore>& store() const noexcept { return store_; }

 protected:
  /// Validates a record and computes the sizes of its payload and its frame, in bytes.
  [[nodiscard]] Result<void> measure(const Record& record, std::size_t& payload_size,
                                     std::size_t& frame_size);
  /// Encodes the record last passed to measure() as a frame, without the checksum.
  void put_frame(const Record& record, std::size_t payload_size, char* out);
  void count_append(Seq seq, std::size_t frame_size) noexcept {
    last_seq_ = seq;
    bytes_since_checkpoint_ += frame_size;
  }
  /// Returns the error that append() reports between StartMode::kFailing and the first probe().
  [[nodiscard]] static Error previous_failure_error();

  const std::shared_ptr<SegmentStore> store_;

 private:
  void remove_covered();
  void remove_fallback_segments();

  RecordEncoder encoder_;
  const bool may_remove_segments_;
  Seq last_seq_;
  Seq checkpoint_seq_ = 0;
  Seq previous_checkpoint_ = 0;  ///< If 0, the fallback is a replay from the first record.
  Seq history_seq_ = 0;
  /// Segments may remain that are needed only to recover from the previous checkpoint.
  bool has_fallback_segments_ = false;
  std::uint64_t bytes_since_checkpoint_ = 0;
};

}  // namespace vxs::store
