// Journal for Durability::kDisk, with group commit on a dedicated sync thread.
//
// The main thread encodes frames and queues them in flush(). The sync thread writes everything that
// is queued, syncs once and advances durable_seq. After start(), only the sync thread writes to the
// segments.
#pragma once

#include <atomic>
#include <condition_variable>
#include <functional>
#include <memory>
#include <mutex>
#include <string>
#include <thread>

#include "store/base/result.hh"
#include "store/journal/writer/batch_writer.hh"
#include "store/journal/writer/journal_core.hh"

namespace vxs::store {

class DiskJournal final : public JournalCore {
 public:
  /// `on_durable` is called on the sync thread. See BatchWriter for `carried_over`.
  DiskJournal(std::shared_ptr<SegmentStore> store, Seq last_seq, std::function<void()> on_durable,
              std::string carried_over);
  /// Writes all flushed records, then stops the sync thread.
  ~DiskJournal() override;

  [[nodiscard]] bool append_is_durable() const noexcept override { return false; }
  [[nodiscard]] Result<void> append(const Record& record) override;
  [[nodiscard]] Result<void> flush() override;
  [[nodiscard]] bool failing() const noexcept override;
  [[nodiscard]] bool probe() override;
  /// Always false, because the sync thread prepares the segments.
  [[nodiscard]] bool wants_preparation() const noexcept override { return false; }
  void prepare() override {}
  void start(const SegmentOpening& opening, StartMode mode) override;
  [[nodiscard]] Result<void> reopen() override;

 private:
  void run();
  void enqueue_pending();
  void write_queued(std::unique_lock<std::mutex>& lock);
  void handle_repair_request(std::unique_lock<std::mutex>& lock);
  [[nodiscard]] Result<void> wait_for_space(std::size_t frame_size);
  /// Updates `limit_` from the remaining capacity of the segments.
  void publish_limit();
  void fail(const Error& error);
  [[nodiscard]] Error current_failure() const;

  BatchWriter writer_;
  const std::function<void()> on_durable_;

  // Accessed only by the main thread.
  std::string pending_;
  std::uint64_t bytes_appended_ = 0;  ///< Total bytes of all frames accepted so far.

  std::atomic<bool> failed_{false};
  /// Value of bytes_appended_ at which the existing segments are full.
  std::atomic<std::uint64_t> limit_{0};

  mutable std::mutex mutex_;
  std::condition_variable work_cv_;  ///< Wakes the sync thread.
  std::condition_variable done_cv_;  ///< Wakes the main thread.
  std::string queue_;
  Error failure_;              ///< The error that set failed_.
  bool records_lost_ = false;  ///< Records were lost, so no more are accepted.
  bool repair_requested_ = false;
  bool reopen_requested_ = false;    ///< The requested repair is a reopen().
  std::size_t space_requested_ = 0;  ///< Size of a frame that is waiting for space, or 0.
  bool stop_ = false;

  std::string write_buffer_;         ///< Frames being written. Sync thread only.
  std::uint64_t bytes_written_ = 0;  ///< Total bytes of frames written. Sync thread only.
  std::thread thread_;
};

}  // namespace vxs::store
