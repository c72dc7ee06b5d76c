// Control block for libfailing_disk.so, a preloaded library that injects faults into journal I/O.
// The test and the daemon both map the file named by the FAILING_DISK environment variable.
#pragma once

#include <atomic>
#include <cstdint>

namespace vxs::test {

enum class DiskFaultKind : std::uint32_t {
  kNone,
  // These faults persist from the first affected call until the test changes `kind`.
  kNoSpace,     // pwrite() and posix_fallocate() fail with ENOSPC.
  kWriteFails,  // pwrite() fails with EIO.
  kBatchFails,  // Record writes fail with EIO, but segment headers can be written.
  kTornWrite,   // pwrite() writes half of the data, then fails with EIO.
  kSyncFails,   // fdatasync() fails with EIO.
  kSyncHangs,   // fdatasync() blocks until the fault is cleared.
  // These faults kill the process and replace `kind` with `next`.
  kDieInWrite,  // Killed after writing half of the data.
  kDieAfterWrite,
  kDieBeforeSync,
  kDieAfterSync,
};

struct FailingDisk {
  std::atomic<DiskFaultKind> kind;
  std::atomic<DiskFaultKind> next;  // Becomes `kind` when a fault kills the process.
  // Number of matching calls to let through before the fault starts.
  std::atomic<std::int32_t> calls_to_skip;
  std::atomic<std::uint32_t> injected;  // Number of faults injected.
};

}  // namespace vxs::test
