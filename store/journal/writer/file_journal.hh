// Journal that writes with pwrite() and does not sync its records. Used for Durability::kProcess
// when the directory is not on a memory filesystem.
#pragma once

#include <memory>
#include <string>

#include "store/base/result.hh"
#include "store/journal/writer/batch_writer.hh"
#include "store/journal/writer/journal_core.hh"

namespace vxs::store {

class FileJournal final : public JournalCore {
 public:
  FileJournal(std::shared_ptr<SegmentStore> store, Seq last_seq);

  [[nodiscard]] bool append_is_durable() const noexcept override { return false; }
  [[nodiscard]] Result<void> append(const Record& record) override;
  [[nodiscard]] Result<void> flush() override;
  [[nodiscard]] bool failing() const noexcept override { return failure_.code != 0; }
  [[nodiscard]] bool probe() override;
  [[nodiscard]] bool wants_preparation() const noexcept override;
  void prepare() override;
  void start(const SegmentOpening& opening, StartMode mode) override;
  [[nodiscard]] Result<void> reopen() override;

 private:
  [[nodiscard]] Result<void> write_pending();

  BatchWriter writer_;
  std::string pending_;  ///< Frames appended since the last flush, without checksums.
  /// After a failed prepare(), the next attempt waits until the free capacity drops to this value.
  std::uint64_t retry_preparation_below_ = ~std::uint64_t{0};
  Error failure_;              ///< The code is 0 unless failing().
  bool records_lost_ = false;  ///< Records were lost, so no more are accepted.
};

}  // namespace vxs::store
