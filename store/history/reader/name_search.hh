// Uses the index to narrow the search for a VM name on a host with many domains.
#pragma once

#include <cstddef>
#include <optional>
#include <set>
#include <string_view>

#include "protocol/ids.hh"
#include "store/history/reader/repository.hh"

namespace vxs::store::reader {

/// Returns a superset of the domids that are named `name` in the commit `as_of`. `name` is
/// formatted as in commit messages. Returns nullopt if the history cannot be read, or if it is
/// cheaper to read the names of all `domain_count` domains.
[[nodiscard]] std::optional<std::set<DomId>> find_name_candidates(const Repository& repository,
                                                                  const ObjectId& as_of,
                                                                  std::string_view name,
                                                                  std::size_t domain_count);

}  // namespace vxs::store::reader
