// Tests that crashes are attributed to the domain for which the daemon was working, and that a
// guest cannot cause more than a few of them.
#include <gmock/gmock.h>
#include <signal.h>

#include <filesystem>
#include <fstream>
#include <map>
#include <memory>
#include <optional>
#include <string>

#include "tests/crash/planted_bug.hh"
#include "tests/support/contents.hh"
#include "tests/support/eventually.hh"
#include "tests/support/fake_guest.hh"
#include "tests/support/fake_machine.hh"
#include "tests/support/helper_path.hh"
#include "tests/support/requests.hh"
#include "tests/support/run_vxs.hh"
#include "tests/support/store_dump.hh"
#include "tests/support/vxenstored_process.hh"
#include "tests/support/wire_client.hh"

namespace vxs::test {
namespace {

#if !defined(VXS_ASAN) && !defined(VXS_TSAN)
using support::eventually;
using support::FakeGuest;
using support::GuestPage;
using support::zstrings;
using testing::HasSubstr;
using testing::Not;

constexpr const char* kTrigger = "planted-trigger";
constexpr std::uint32_t kCulprit = 5, kBystander = 6;

class CrashAttribution : public testing::Test {
 protected:
  void start(const std::string& trigger = kTrigger, std::vector<std::string> args = {}) {
    args.insert(args.end(), {"-w", "update=60", "--backoff-max", "5s"});
    host_.emplace(support::VxenstoredOptions{
        .args = std::move(args),
        .env = {{"LD_PRELOAD", support::helper_path("libplanted_bug.so")},
                {"PLANTED_BUG_TRIGGER", trigger},
                {"PLANTED_BUG_THREAD", "xenstored"},
                {"PLANTED_BUG_ARM_FILE", arm_file()}},
        .parent_dir = "/dev/shm",
        .machine = machine_.dir(),
        .expects_crashes = true});
    dom0_.emplace(host_->socket_path());
    add_guest(kCulprit);
    add_guest(kBystander);
  }
  void TearDown() override {
    if (HasFailure()) std::printf("daemon output:\n%s\n", host_->output().c_str());
  }

  [[nodiscard]] std::string arm_file() const { return dir_.path() + "/armed"; }
  void arm(Effect effect = Effect::kAbort) const {
    std::ofstream(arm_file()) << std::string(static_cast<std::size_t>(effect), 'x');
  }
  void disarm() const { std::filesystem::remove(arm_file()); }

  void add_guest(std::uint32_t domid) {
    machine_.create_domain(domid);
    guests_[domid] = std::make_unique<FakeGuest>(machine_.machine(), domid);
    ASSERT_EQ(create_domain_path(*dom0_, domid), "");
    ASSERT_EQ(dom0_->call(support::kIntroduce, guests_[domid]->introduce_payload()).error(), "");
  }
  void destroy_culprit() {
    guests_.erase(kCulprit);
    machine_.destroy(kCulprit);
    ASSERT_TRUE(machine_.wait_until_gone(kCulprit));
  }
  FakeGuest& culprit() { return *guests_.at(kCulprit); }
  FakeGuest& bystander() { return *guests_.at(kBystander); }
  void send_write(const std::string& value) {
    culprit().send({.type = support::kWrite, .payload = zstrings({"data"}) + value});
  }
  std::string control(std::initializer_list<std::string_view> args) {
    return dom0_->call(support::kControl, zstrings(args)).payload.c_str();
  }
  std::string disabled_guests() { return status_value(*dom0_, "disabled-guests"); }
  std::string vxs(const std::string& command) const {
    return run_vxs({command}, {{"XENSTORED_RUNDIR", host_->dir()}, {"XENSTORED_PATH", ""}}).out;
  }

  /// Checks that the culprit alone is disabled, after exactly `restarts` restarts.
  void expect_culprit_disabled(std::uint64_t restarts) {
    EXPECT_TRUE(eventually([&] { return disabled_guests() != "none"; }));
    EXPECT_EQ(disabled_guests(), "dom5");
    EXPECT_EQ(write(bystander(), "data", "fine"), "");
    EXPECT_EQ(status_number(*dom0_, "restarts"), restarts);
  }
  /// Requests a ring reset. The daemon has seen the request when this returns.
  void request_reset() {
    culprit().page().set(GuestPage::kConnection, 1);
    culprit().notify();
    for (int i = 0; i < 3; ++i) ASSERT_EQ(write(bystander(), "data", "barrier"), "");
  }
  bool is_reset_pending() { return culprit().page().get(GuestPage::kConnection) == 1; }
  /// Opens a transaction in which `client` has written the trigger.
  static std::uint32_t open_bad_transaction(support::FrameClient& client) {
    const std::uint32_t tx = begin(client);
    EXPECT_EQ(write(client, "/local/domain/5/data", kTrigger, tx), "");
    return tx;
  }

  support::TempDir dir_;
  support::FakeMachine machine_;
  std::optional<support::VxenstoredProcess> host_;
  std::optional<support::WireClient> dom0_;
  std::map<std::uint32_t, std::unique_ptr<FakeGuest>> guests_;
};

TEST_F(CrashAttribution, GuestStaysDisabledUntilDom0EnablesIt) {
  start();
  arm(Effect::kFault);
  EXPECT_EQ(write(culprit(), "data", kTrigger), "EIO");
  expect_culprit_disabled(2);
  EXPECT_EQ(status_number(*dom0_, "poison-requests"), 1U);
  EXPECT_THAT(vxs("status"), HasSubstr("1 guest (dom5) repeatedly crashed"));
  EXPECT_THAT(vxs("metrics"), HasSubstr("\nvxenstored_disabled_guests 1\n"));

  request_reset();
  ASSERT_EQ(dom0_->call(support::kIntroduce, culprit().introduce_payload()).error(), "");
  host_->kill_daemon();
  const std::string binary = support::required_env("VXS_BUILD_DIR") + "/daemon/vxenstored";
  ASSERT_EQ(control({"live-update", "-f", binary}), "OK");
  ASSERT_EQ(control({"live-update", "-s"}), "OK");
  ASSERT_EQ(host_->terminate(), 0);
  host_->restart();  // with a new session area
  dom0_.emplace(host_->socket_path());
  request_reset();
  EXPECT_TRUE(is_reset_pending());
  EXPECT_EQ(disabled_guests(), "dom5");

  EXPECT_EQ(control({"vxs-enable-ring", "7"}), "ENOENT");
  EXPECT_EQ(control({"vxs-enable-ring", "5"}), "OK");
  EXPECT_FALSE(is_reset_pending());
  EXPECT_EQ(culprit().page().get(GuestPage::kError), 0U);
  culprit().reinitialise();
  EXPECT_EQ(write(culprit(), "data", "fine"), "");
  host_->kill_daemon();
  EXPECT_EQ(read(culprit(), "data"), "fine");
  EXPECT_EQ(disabled_guests(), "none");
}

TEST_F(CrashAttribution, CountSurvivesRingResetAndEnablingClearsIt) {
  start();
  // Crashes the daemon once, because the next daemon finds the bug disarmed.
  const auto crash_once = [&] {
    const pid_t daemon = host_->daemon_pid();
    ASSERT_EQ(::kill(host_->supervisor_pid(), SIGSTOP), 0);
    arm();
    send_write(kTrigger);
    ASSERT_TRUE(eventually([&] { return support::process_state(daemon) == 'Z'; }));
    disarm();
    host_->resume_supervisor();
  };
  crash_once();
  EXPECT_EQ(culprit().reply().error(), "");
  request_reset();
  ASSERT_TRUE(culprit().wait_for_field(GuestPage::kConnection, 0));
  culprit().reinitialise();
  crash_once();
  expect_culprit_disabled(2);
  ASSERT_EQ(control({"vxs-enable-ring", "5"}), "OK");
  culprit().reinitialise();
  crash_once();
  EXPECT_EQ(culprit().reply().error(), "");
  EXPECT_EQ(disabled_guests(), "none");
}

TEST_F(CrashAttribution, NewDomainWithSameDomidIsServed) {
  start();
  arm();
  send_write(kTrigger);
  expect_culprit_disabled(2);
  host_->kill_and_hold();
  destroy_culprit();
  host_->resume_supervisor();
  add_guest(kCulprit);
  host_->kill_daemon();
  EXPECT_EQ(write(culprit(), "data", "fine"), "");
  EXPECT_EQ(disabled_guests(), "none");
}

TEST_F(CrashAttribution, AttributedCrashesCauseNoBackOff) {
  start();
  arm();
  for (FakeGuest* guest : {&culprit(), &bystander()})
    EXPECT_EQ(write(*guest, "data", kTrigger), "EIO");
  FakeGuest kernel(machine_.machine(), 0);
  for (int i = 0; i < 2; ++i) EXPECT_EQ(write(kernel, "/data", kTrigger), "EIO");
  EXPECT_EQ(write(kernel, "/data", "fine"), "");
  EXPECT_EQ(disabled_guests(), "dom5 dom6");
  ASSERT_EQ(host_->terminate(), 0);  // flushes the log
  EXPECT_THAT(host_->output(), Not(HasSubstr("restarting in")));
}

// A node's name is first copied on its own when the tree is updated, after the journal.
TEST_F(CrashAttribution, RecordThatCrashesTheReplayIsDiscarded) {
  start();
  ASSERT_EQ(write(culprit(), "data", "before"), "");
  arm();
  const std::string path = std::string("/local/domain/5/") + kTrigger;
  EXPECT_EQ(write(culprit(), path, ""), "EIO");
  expect_culprit_disabled(1);  // the daemon that crashed in the replay has recorded no start
  EXPECT_EQ(write(*dom0_, path, ""), "EIO");
  dom0_.emplace(host_->socket_path());
  for (int i = 0; i < 3; ++i) {
    EXPECT_EQ(read(*dom0_, path), "ENOENT");
    EXPECT_EQ(read(*dom0_, "/local/domain/5/data"), "before");
    EXPECT_EQ(write(bystander(), "data", "after"), "");
    host_->kill_daemon();
  }
  EXPECT_TRUE(eventually([&] { return status_value(*dom0_, "history-lag-records") == "0"; }));
  EXPECT_EQ(status_value(*dom0_, "history-state"), "ok");
  EXPECT_THAT(host_->output(), HasSubstr("discarding the journal record"));
}

TEST_F(CrashAttribution, ExternalKillsDoNotCount) {
  start();
  for (const int signal : {SIGKILL, SIGSEGV, SIGABRT}) {
    for (int i = 0; i < 2; ++i) {
      const pid_t daemon = host_->daemon_pid();
      arm(Effect::kStop);
      send_write(kTrigger);
      ASSERT_TRUE(eventually([&] { return support::process_state(daemon) == 'T'; }));
      disarm();
      ::kill(daemon, signal);
      ::kill(daemon, SIGCONT);
      ASSERT_EQ(culprit().reply().error(), "");
      ASSERT_NE(host_->daemon_pid(), daemon);
    }
  }
  EXPECT_EQ(disabled_guests(), "none");
}

TEST_F(CrashAttribution, HangsCount) {
  start(kTrigger, {"--watchdog", "1500ms"});
  arm(Effect::kHang);
  send_write(kTrigger);
  expect_culprit_disabled(2);
}

TEST_F(CrashAttribution, RestoringTransactionsCounts) {
  start();
  const std::uint32_t innocent = begin(bystander());
  ASSERT_EQ(write(bystander(), "other", "fine", innocent), "");
  (void)open_bad_transaction(culprit());
  arm();
  host_->kill_daemon();
  expect_culprit_disabled(3);
  EXPECT_EQ(end(bystander(), innocent), "");
}

TEST_F(CrashAttribution, RebaseCounts) {
  start();
  (void)open_bad_transaction(culprit());
  ASSERT_EQ(write(*dom0_, "/local/domain/5/data", "changed"), "");
  arm();
  // Exceeds the limit on distinct snapshots, so the oldest transaction is rebased.
  for (int i = 0; i < 70; ++i) {
    (void)begin(*dom0_);
    ASSERT_EQ(write(*dom0_, "/counter", std::to_string(i)), "");
  }
  expect_culprit_disabled(2);
}

TEST_F(CrashAttribution, Dom0LosesTransactionsThatCannotBeRestored) {
  start();
  const std::uint32_t tx = open_bad_transaction(*dom0_);
  arm();
  host_->kill_daemon();
  EXPECT_EQ(end(*dom0_, tx), "ENOENT");
  EXPECT_EQ(disabled_guests(), "none");
  disarm();
  const std::uint32_t next = open_bad_transaction(*dom0_);
  host_->kill_daemon();
  EXPECT_EQ(end(*dom0_, next), "");
}

// In the next two tests, the trigger is the path that a relative watch reports.
TEST_F(CrashAttribution, Bug_EventFromDriverDomainIsAttributedToTheWatchingGuest) {
  start("data/planted");
  ASSERT_EQ(dom0_->call(support::kSetPerms, zstrings({"/local/domain/5", "b5"})).error(), "");
  ASSERT_EQ(culprit().call(support::kWatch, zstrings({"data", "token"})).error(), "");
  arm();
  bystander().send(
      {.type = support::kWrite, .payload = zstrings({"/local/domain/5/data/planted"})});
  ASSERT_TRUE(eventually([&] { return disabled_guests() != "none"; }));
  ASSERT_EQ(disabled_guests(), "dom5");
  EXPECT_EQ(bystander().reply().error(), "");
  expect_culprit_disabled(2);
}

TEST_F(CrashAttribution, EventFromDom0IsAttributedToTheWatchingGuest) {
  start("data/planted");
  ASSERT_EQ(culprit().call(support::kWatch, zstrings({"data", "token"})).error(), "");
  arm();
  EXPECT_EQ(write(*dom0_, "/local/domain/5/data/planted", ""), "");
  expect_culprit_disabled(2);
}

TEST_F(CrashAttribution, CleanUpIsAbandonedAndReleaseSucceeds) {
  start("clean up after dom5");
  ASSERT_EQ(write(culprit(), "data", "old"), "");
  arm();
  EXPECT_EQ(dom0_->call(support::kRelease, zstrings({"5"})).error(), "");
  EXPECT_EQ(status_number(*dom0_, "restarts"), 2U);
  destroy_culprit();
  host_->kill_daemon();
  EXPECT_EQ(write(bystander(), "data", "fine"), "");
  EXPECT_EQ(status_number(*dom0_, "restarts"), 3U);
}
#endif

}  // namespace
}  // namespace vxs::test
