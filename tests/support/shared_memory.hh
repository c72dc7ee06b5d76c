// Lets parallel tests share a container's /dev/shm, which has 64 MiB and is mounted noexec. Every
// daemon keeps its journal there, unless its directory is on another tmpfs.
#pragma once

#include <string>

namespace vxs::support {

// Returns the parent directory for executables, and for files of more than about 5 MiB in total:
// /dev/shm if it is suitable, and otherwise /tmp.
[[nodiscard]] std::string scratch_parent();

// Call this before writing more than about 5 MiB to a journal. If /dev/shm is small, waits until
// every other process that has reserved it has exited. Later calls have no effect.
void reserve_shared_memory();

// Skips the test if /dev/shm is small (prerequisites.hh).
void require_large_shared_memory();

}  // namespace vxs::support
