// Lets a JournalTail read a journal in the same process. Another thread may write the journal.
#pragma once

#include <memory>
#include <optional>

#include "store/journal/writer/tail.hh"

namespace vxs::store {

class LocalSegmentSource : public SegmentSource {
 public:
  /// Both arguments must outlive this object.
  LocalSegmentSource(Env& env, const Journal& journal) : env_(env), journal_(journal) {}

  Seq durable_seq() override { return journal_.durable_seq(); }
  std::optional<SegmentInfo> find_segment(Seq seq) override;
  Seq next_reset(Seq from) override { return journal_.next_reset(from); }
  std::unique_ptr<EnvFile> open() override;

 private:
  Env& env_;
  const Journal& journal_;
  std::optional<LocatedSegment> found_;
};

}  // namespace vxs::store
