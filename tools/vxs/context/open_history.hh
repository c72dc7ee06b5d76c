// Opens the history for a monitor or a check. Queries use open_history() from context.hh instead.
#pragma once

#include <string>

#include "store/base/result.hh"
#include "store/history/reader/repository.hh"

namespace vxs::tools {

/// Sets libgit2's limits and caches for this process, and leaves the verification of object IDs to
/// Repository::object().
void tune_libgit2();
/// The same without the cache of objects, for a command that reads each object once.
void tune_libgit2_for_scan();

/// Returns the user's cache for the indexes of saved histories, or "" if the user has no home.
[[nodiscard]] std::string query_cache_directory();

/// Opens the history that this host's daemon writes, as far as it is published.
[[nodiscard]] Result<store::reader::Repository> open_published_history(const std::string& path);

}  // namespace vxs::tools
