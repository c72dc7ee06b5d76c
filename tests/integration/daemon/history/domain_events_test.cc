// End-to-end test of domain events in the history, using a real daemon, a fake Xen machine and
// stock git.
#include <gtest/gtest.h>

#include "tests/support/fake_guest.hh"
#include "tests/support/fake_machine.hh"
#include "tests/support/history/git_tool.hh"
#include "tests/support/requests.hh"
#include "tests/support/vxenstored_process.hh"
#include "tests/support/wire_client.hh"

namespace vxs::daemon {
namespace {

using support::eventually;

TEST(DomainEvents, GitLogShowsIntroductionCrashAndRelease) {
  support::FakeMachine machine;
  support::VxenstoredOptions options;
  options.machine = machine.dir();
  support::VxenstoredProcess daemon(options);
  support::WireClient dom0(daemon.socket_path());
  machine.create_domain(5);
  ASSERT_EQ(support::create_domain_path(dom0, 5), "");
  support::FakeGuest guest(machine.machine(), 5);
  ASSERT_EQ(dom0.call(support::kIntroduce, guest.introduce_payload()).error(), "");

  const auto log = [&] {
    support::WireClient reader(daemon.socket_path());
    support::request_history_publish(reader);
    return history_test::git(daemon.history_dir(),
                             "log --reverse --format=%s -- "
                             ".special/domains/~0xx/5")
        .text;
  };
  EXPECT_TRUE(eventually([&] { return log() == "dom5: introduced\n"; })) << log();
  daemon.restart();  // must not start a new domain instance
  machine.shutdown(5, support::kCrash);
  EXPECT_TRUE(eventually([&] { return log() == "dom5: introduced\ndom5: shutdown crash\n"; }))
      << log();
  const auto file = history_test::git_ok(daemon.history_dir(), "show main:.special/domains/~0xx/5");
  EXPECT_NE(file.find("\nuuid 01010101-0101-0101-0101-010101010101\nintroduced 20"),
            std::string::npos)
      << file;
  machine.destroy(5);
  EXPECT_TRUE(eventually([&] { return log().ends_with("\ndom5: released\n"); })) << log();
}

}  // namespace
}  // namespace vxs::daemon
