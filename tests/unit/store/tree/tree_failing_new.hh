// Allocation failure injection. Linking this file replaces the global operator new and delete.
#pragma once

namespace vxs::store::test {

/// Lets `count` more allocations succeed and makes the next one fail, once. A negative value
/// disables the failure.
void fail_allocation(long count);
/// While this is enabled, every allocation with std::nothrow fails.
void fail_optional_allocations(bool is_enabled);
/// Returns true if the requested failure has occurred, or if none was requested.
[[nodiscard]] bool allocation_failed();

}  // namespace vxs::store::test
