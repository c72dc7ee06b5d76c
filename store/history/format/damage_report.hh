// The report of damage to the repository (docs/reference/git-format.md, "Damage").
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "store/base/result.hh"
#include "store/history/git/repository_files.hh"

namespace vxs::store {

/// Holds the report and the packs that were set aside. An administrator may delete it at any time.
/// Relative to the repository.
inline constexpr std::string_view kDamagedDirectory = "vxenstored/damaged";

struct DamageFinding {
  std::int64_t time = 0;  ///< Seconds since the Unix epoch.
  std::string text;       ///< One line that describes the damage and its handling.
};

/// Returns the report, oldest finding first. It is empty if no damage was found. Error: kIo.
[[nodiscard]] Result<std::vector<DamageFinding>> read_damage_report(RepositoryFiles& files);
/// Adds a finding to the report, which keeps the newest 20. A repeated text replaces the earlier
/// finding. Error: kIo.
[[nodiscard]] Result<void> add_to_damage_report(RepositoryFiles& files,
                                                const DamageFinding& finding);

}  // namespace vxs::store
