// A JournalTail on a journal in the same process. The journal may be written by another thread.
#pragma once

#include <memory>

#include "store/journal/writer/tail.hh"

namespace vxs::store {

class LocalSegmentSource : public SegmentSource {
 public:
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

// The arguments must outlive the tail.
[[nodiscard]] std::shared_ptr<JournalTail> open_tail(Env& env, const Journal& journal,
                                                     PermTable& perms, Seq from_seq);

}  // namespace vxs::store
