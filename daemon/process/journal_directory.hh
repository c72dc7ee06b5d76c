// Places the journal directory in memory (docs/explanation/architecture.md, "Journal").
#pragma once

#include <string>

#include "store/base/result.hh"

namespace vxs::process {

/// Name of the lock file in the journal directory.
inline constexpr const char* kLockName = ".lock";

/// Makes `path` resolve to a directory on a tmpfs. A new directory has mode 0700.
///
/// If `path` is not on a tmpfs, it becomes a symbolic link to `/dev/shm/vxenstored-ID/journal`,
/// where ID is unpredictable. The parent of that directory must keep its owner, but the directory
/// itself may be given to another user. A link that has outlived its target is replaced.
///
/// Creating a link also deletes this user's abandoned journals from /dev/shm: those that are not
/// locked, and to which no link in their original directory refers.
///
/// If no tmpfs is writable, `path` becomes an ordinary directory that holds only the lock. Fails if
/// it is a directory on a disk with other contents.
[[nodiscard]] Result<void> prepare_journal_directory(const std::string& path);

}  // namespace vxs::process
