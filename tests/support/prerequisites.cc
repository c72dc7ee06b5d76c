#include "tests/support/prerequisites.hh"

#include <gtest/gtest.h>
#include <sched.h>
#include <sys/mount.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cerrno>
#include <cstdio>
#include <cstdlib>
#include <fstream>
#include <system_error>

#include "tests/support/shell.hh"

namespace vxs::support {
namespace {

[[noreturn]] void skip_test(const std::string& message) {
  if (testing::UnitTest::GetInstance()->current_test_info() == nullptr) {
    std::printf("SKIP: %s\n", message.c_str());
    std::exit(77);
  }
  [&] { GTEST_SKIP() << message; }();
  throw testing::AssertionException(
      testing::TestPartResult(testing::TestPartResult::kSkip, __FILE__, __LINE__, message.c_str()));
}

bool probe_succeeds(const std::string& probe) {
  return run_in_shell("exec 2>&1; " + probe).wait_status == 0;
}

bool enter_user_namespace() {
  const auto set = [](const std::string& file, const std::string& text) {
    std::ofstream stream("/proc/self/" + file);
    return static_cast<bool>(stream << text << std::flush);
  };
  const std::string uid = std::to_string(::geteuid());
  const std::string gid = std::to_string(::getegid());
  return ::unshare(CLONE_NEWUSER) == 0 && set("setgroups", "deny") &&
         set("uid_map", "0 " + uid + " 1") && set("gid_map", "0 " + gid + " 1");
}

bool enter_mount_namespace() {
  return (::unshare(CLONE_NEWNS) == 0 || (enter_user_namespace() && ::unshare(CLONE_NEWNS) == 0)) &&
         ::mount("none", "/", nullptr, MS_REC | MS_PRIVATE, nullptr) == 0;
}

// Uses a child, because a process cannot leave a user namespace that turns out to be useless.
// Ubuntu's AppArmor policy allows its creation, but denies all capabilities in it.
bool can_mount() {
  const pid_t child = ::fork();
  if (child == 0)
    ::_exit(enter_mount_namespace() && ::mount("none", "/tmp", "tmpfs", 0, nullptr) == 0 ? 0 : 1);
  int status = 0;
  if (child < 0 || ::waitpid(child, &status, 0) != child)
    throw std::system_error(errno, std::generic_category(), "cannot probe for mount namespaces");
  return status == 0;
}

}  // namespace

void missing_privilege(const std::string& name) { skip_test("missing privilege: " + name); }
void missing_package(const std::string& name) { skip_test("missing package: " + name); }

void require_privilege(const std::string& name, const std::string& probe) {
  if (!probe_succeeds(probe)) missing_privilege(name);
}

void require_package(const std::string& name, const std::string& probe) {
  if (!probe_succeeds(probe)) missing_package(name);
}

bool can_change_user() {
  return probe_succeeds("setpriv --reuid 65534 --regid 65534 --clear-groups true");
}

void require_other_users() {
  if (!can_change_user()) missing_privilege("CAP_SETUID");
}

void require_mount_namespace() {
  static bool is_entered = false;
  if (is_entered) return;
  if (!can_mount()) missing_privilege("CAP_SYS_ADMIN or user namespaces");
  if (!enter_mount_namespace())
    throw std::system_error(errno, std::generic_category(), "cannot create a mount namespace");
  is_entered = true;
}

void require_fuse() {
  require_mount_namespace();
  require_privilege("/dev/fuse", "test -c /dev/fuse && true <>/dev/fuse");
}

}  // namespace vxs::support
