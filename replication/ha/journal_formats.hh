// The journal formats with which this version can lead an HA store. See
// docs/explanation/replication.md, "Format upgrades".
#pragma once

#include <algorithm>
#include <string>
#include <vector>

#include "store/journal/format/checkpoint_format.hh"
#include "store/journal/format/segment_format.hh"

namespace vxs::replication {

static_assert(store::kJournalVersion == 4 && store::kCheckpointVersion == 1,
              "An HA store's journal outlives every upgrade. Keep the daemon and JournalRestorer "
              "able to read the previous format, and move it from `current` to `older` below.");

/// Each format is "<segment version>.<checkpoint version>", as in LeaderKey::journal_format.
struct JournalFormats {
  std::string current = "4.1";       ///< the daemon writes this format
  std::vector<std::string> older{};  ///< it also reads these

  /// Returns whether serving a journal of `format` locks out the version that wrote it.
  [[nodiscard]] bool upgrades(const std::string& format) const {
    return std::ranges::find(older, format) != older.end();
  }
  /// `format` is empty for a store that has never been served.
  [[nodiscard]] bool can_read(const std::string& format) const {
    return format.empty() || format == current || upgrades(format);
  }
};

}  // namespace vxs::replication
