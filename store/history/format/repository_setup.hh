// The configuration and README of a new history repository.
#pragma once

#include <string>

#include "store/history/git/repository_files.hh"

namespace vxs::store {

/// Returns the argument for RepositoryFiles::prepare(). `version` is the version of vxenstored.
[[nodiscard]] RepositorySetup history_repository_setup(const std::string& host,
                                                       const std::string& version);

}  // namespace vxs::store
