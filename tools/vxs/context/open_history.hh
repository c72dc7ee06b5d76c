// Opens the history for a monitor. Queries use open_history() from context.hh instead.
#pragma once

#include <string>

#include "store/base/result.hh"
#include "store/history/reader/repository.hh"

namespace vxs::tools {

/// Opens the history that this host's daemon writes, as far as it is published.
[[nodiscard]] Result<store::reader::Repository> open_published_history(const std::string& path);

}  // namespace vxs::tools
