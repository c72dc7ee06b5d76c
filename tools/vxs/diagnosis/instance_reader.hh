// Reads the commits of a domain instance and turns them into the input of the model in model/.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "store/base/result.hh"
#include "store/history/format/history_source.hh"
#include "store/history/reader/commit.hh"
#include "store/history/reader/repository.hh"
#include "tools/vxs/diagnosis/instance_finder.hh"
#include "tools/vxs/diagnosis/model/instance_history.hh"

namespace vxs::tools {

/// A commit that was read for an instance.
struct InstanceCommit {
  Seq seq = 0;
  std::int64_t time_us = 0;
  store::ObjectId id, tree;
  store::ObjectId parent;  ///< Null for a root commit.
};

struct RecordedInstance {
  diagnosis::InstanceHistory history;      ///< Has no records if the commits were all irrelevant.
  std::vector<InstanceCommit> commits;     ///< Oldest first.
  std::vector<DomId> partly_read_domains;  ///< They have too many events to read them all.
};

/// `now_us` is the time up to which the history is complete. The cost is bounded, whatever a guest
/// has written: commits beyond the limit become a gap. Errors: kIo, kDamaged.
[[nodiscard]] Result<RecordedInstance> read_instance(const store::reader::Repository& repository,
                                                     const InstanceLocation& location,
                                                     std::int64_t now_us);

/// Describes the input of a history and its limits. Returns "" if it was not ingested.
[[nodiscard]] std::string describe_scope(const store::reader::HistoryCommit& commit);

}  // namespace vxs::tools
