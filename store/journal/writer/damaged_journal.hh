// A read-only journal that rejects every record. Used when the journal directory is damaged, or
// when the state being served could not be written to it.
#pragma once

#include <memory>
#include <utility>

#include "store/base/result.hh"
#include "store/journal/writer/journal_core.hh"

namespace vxs::store {

class DamagedJournal final : public JournalCore {
 public:
  /// Every append() returns `failure`.
  DamagedJournal(std::shared_ptr<SegmentStore> store, Seq last_seq, Error failure)
      : JournalCore(std::move(store), last_seq, /*may_remove_segments=*/false),
        failure_(std::move(failure)) {}

  [[nodiscard]] bool append_is_durable() const noexcept override { return true; }
  [[nodiscard]] Result<void> append(const Record&) override { return tl::unexpected(failure_); }
  [[nodiscard]] Result<void> flush() override { return {}; }
  [[nodiscard]] bool failing() const noexcept override { return true; }
  [[nodiscard]] bool damaged() const noexcept override { return true; }
  [[nodiscard]] bool probe() override { return false; }
  [[nodiscard]] bool wants_preparation() const noexcept override { return false; }
  void prepare() override {}
  void start(const SegmentOpening&, StartMode) override {}

 private:
  Error failure_;
};

}  // namespace vxs::store
