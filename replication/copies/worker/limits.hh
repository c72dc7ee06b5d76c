// Confines a worker and the Git processes that it starts.
#pragma once

#include <string>

#include "store/base/descriptor.hh"
#include "store/base/result.hh"

namespace vxs::replication::copy_worker {

struct Workplace {
  Descriptor directory;    ///< The repository. Git inherits it.
  std::string repository;  ///< Its path, which works even if the user cannot search its parents.
  std::string scratch;     ///< A directory for temporary files, shared by this user's workers.
};

/// Gives up root, lowers the priority, and limits memory, CPU time and file access. If `writes` is
/// set, also waits for the repository's lock. Only Git needs the scratch directory, which a full
/// disk may have no room for. Error: kIo.
[[nodiscard]] Result<Workplace> confine_worker(const std::string& repository, bool writes,
                                               bool runs_git);

}  // namespace vxs::replication::copy_worker
