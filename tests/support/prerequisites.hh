// Skips a test if the machine lacks a privilege or an optional package (tests/README.md).
//
// Unlike GTEST_SKIP(), these functions also work in constructors and helpers, because they throw an
// exception that GoogleTest ignores. Call them on the test's thread, and not in SetUpTestSuite().
// A program without test cases prints "SKIP: " and the message, and exits with 77.
#pragma once

#include <string>

namespace vxs::support {

// Skip the test with "missing privilege: NAME" or "missing package: NAME". tools/check counts these
// messages. A package has its Debian name.
[[noreturn]] void missing_privilege(const std::string& name);
[[noreturn]] void missing_package(const std::string& name);

// Like the above, unless the shell command `probe` succeeds. Its output is discarded.
void require_privilege(const std::string& name, const std::string& probe);
void require_package(const std::string& name, const std::string& probe);

// Returns true if this process can run programs as other users.
[[nodiscard]] bool can_change_user();
void require_other_users();

// Moves this process into a private mount namespace. Without CAP_SYS_ADMIN, it first becomes root
// of a user namespace that has no other users. Later calls have no effect.
// REQUIRES: the process has one thread.
void require_mount_namespace();
// Calls require_mount_namespace(), and also requires access to /dev/fuse.
void require_fuse();

}  // namespace vxs::support
