// The directory vxenstored/damaged, which reports damage to the repository and keeps the part of
// the history that was set aside (docs/reference/git-format.md, "Damage"). That part is a bare
// repository which borrows the intact objects of the live one. An administrator may delete the
// directory at any time.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "store/base/result.hh"
#include "store/history/git/repository_files.hh"

namespace vxs::store {

/// Relative to the repository.
inline constexpr std::string_view kDamagedDirectory = "vxenstored/damaged";

struct DamageFinding {
  std::int64_t time = 0;  ///< Seconds since the Unix epoch.
  std::string text;       ///< One line that describes the damage and its handling.
};

/// Not thread-safe. Methods fail with kIo.
class DamagedDirectory {
 public:
  /// `files` is the live repository, and must outlive this object.
  explicit DamagedDirectory(RepositoryFiles& files) : files_(files) {}

  [[nodiscard]] std::string path() const { return files_.path() + '/' + relative(""); }

  /// Returns the report, oldest finding first. It is empty if no damage was found.
  [[nodiscard]] Result<std::vector<DamageFinding>> findings();
  /// Adds a finding to the report, which keeps the newest 20. A repeated text replaces the earlier
  /// finding.
  [[nodiscard]] Result<void> report(const DamageFinding& finding);

  /// Makes the directory a repository with `packed_refs`, unless it already has refs.
  [[nodiscard]] Result<void> create_repository(std::string_view packed_refs);
  /// Moves the pack `name` here. After a crash, the pack has either its index and its .keep file or
  /// no index in the live repository. REQUIRES: create_repository() has succeeded.
  [[nodiscard]] Result<void> take_pack(const std::string& name);
  /// Keeps the bytes of a corrupt state file, replacing an earlier copy.
  [[nodiscard]] Result<void> save_state_file(std::string_view name, std::string_view bytes);

  /// Deletes pack groups, starting with the oldest epoch, until the packs use at most `max_bytes`.
  /// Returns their remaining size.
  [[nodiscard]] Result<std::uint64_t> shrink_to(std::uint64_t max_bytes);
  /// Deletes everything that can contain data from Xenstore: the packs and the refs.
  [[nodiscard]] Result<void> discard_history();

 private:
  [[nodiscard]] static std::string relative(std::string_view name) {
    return std::string(kDamagedDirectory).append(name);
  }

  RepositoryFiles& files_;
};

}  // namespace vxs::store
