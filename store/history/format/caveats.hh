// Records the omissions and assumptions of an ingestion, so that a diagnosis can state them. They
// are suffixes of the `Boot:` trailer of every commit, as in
// "ingested-trace-log-partial-1.filtered".
#pragma once

#include <array>
#include <string>
#include <string_view>
#include <vector>

namespace vxs::store {

struct Caveat {
  std::string_view suffix;
  std::string_view description;  ///< A clause in lower case.

  [[nodiscard]] constexpr bool applies_to(std::string_view boot_id) const noexcept {
    return boot_id.find(suffix) != std::string_view::npos;
  }
};

/// Any change may be missing from the log, even for a domain whose creation it shows, so a node's
/// last value may be out of date. Implies HistorySource::is_partial.
inline constexpr Caveat kFiltered{".filtered", "the log may have been filtered"};
inline constexpr Caveat kSkipped{".skipped", "some lines were missing or could not be used"};
inline constexpr Caveat kMasked{".masked", "some values were masked"};
inline constexpr Caveat kSuperseded{".superseded", "only the last of several dumps was used"};
inline constexpr Caveat kMerged{".merged",
                                "separate listings were assumed to show the same moment"};
inline constexpr Caveat kAssumedDom0{".assumed-dom0",
                                     "nodes without a full path were assumed to be in dom0"};
inline constexpr Caveat kAssumedCommits{".assumed-commits",
                                        "transactions were assumed to have been committed"};
inline constexpr std::array kCaveats{kFiltered, kSkipped,     kMasked,        kSuperseded,
                                     kMerged,   kAssumedDom0, kAssumedCommits};

/// Returns the description of each caveat in a `Boot:` trailer.
[[nodiscard]] inline std::vector<std::string> describe_caveats(std::string_view boot_id) {
  std::vector<std::string> descriptions;
  for (const Caveat& caveat : kCaveats) {
    if (caveat.applies_to(boot_id)) descriptions.emplace_back(caveat.description);
  }
  return descriptions;
}

}  // namespace vxs::store
