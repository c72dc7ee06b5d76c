// Lists the segments and checkpoints in a journal directory and reads the segment headers. Does not
// modify any file.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "store/base/env.hh"
#include "store/base/result.hh"
#include "store/journal/format/segment_format.hh"

namespace vxs::store {

struct FoundSegment {
  std::string path;
  std::uint64_t number = 0;  ///< Parsed from the file name.
  std::uint64_t file_bytes = 0;
  std::uint64_t published_length = 0;
  enum class State : std::uint8_t {
    kActive,  ///< Contains, or may contain, records.
    kUnused,  ///< Prepared in advance but never activated.
    kBad,     ///< Contains data, but the header is unreadable.
    kUnsupportedVersion,
  } state = State::kActive;
  SegmentIdentity identity;  ///< Valid for kActive.
  /// Valid for kActive. Inferred from the first record if the opening block is corrupt.
  SegmentOpening opening;
  bool opening_inferred = false;
};

struct JournalScan {
  std::vector<FoundSegment> segments;        ///< Sorted by number, ascending.
  std::vector<Seq> checkpoints;              ///< Sorted in ascending order.
  std::vector<std::string> temporary_files;  ///< Paths of unfinished temporary checkpoint files.
};

/// Scans a journal directory. A directory that does not exist is treated as empty.
[[nodiscard]] Result<JournalScan> scan_journal_directory(Env& env, const std::string& directory);

}  // namespace vxs::store
