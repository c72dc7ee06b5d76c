// Tests of `vxs status` and `vxs metrics` against a real daemon that crashes or cannot serve a
// ring.
#include <gmock/gmock.h>

#include <csignal>
#include <filesystem>
#include <fstream>
#include <nlohmann/json.hpp>
#include <optional>
#include <string>
#include <vector>

#include "daemon/client/lists.hh"
#include "daemon/process/crash_record.hh"
#include "tests/support/contents.hh"
#include "tests/support/daemon_ready.hh"
#include "tests/support/fake_guest.hh"
#include "tests/support/fake_machine.hh"
#include "tests/support/run_vxs.hh"
#include "tests/support/store_dump.hh"
#include "tests/support/vxenstored_process.hh"
#include "tests/support/wire_client.hh"

namespace vxs::test {
namespace {

namespace fs = std::filesystem;
using support::eventually;
using support::FakeGuest;
using support::GuestPage;
using support::zstrings;
using testing::ContainsRegex;
using testing::HasSubstr;

TEST(CrashRecordFile, CountsSeriesUntilGap) {
  const support::TempDir dir;
  const std::string path = dir.path() + "/crashes";
  std::ofstream(path) << "12 damaged";
  EXPECT_EQ(process::read_crash_record(path)->total_crashes, 0U);
  constexpr std::int64_t kGap = process::kCrashSeriesGapUs;
  ASSERT_TRUE(process::record_crash(path, 10, "signal 6"));
  ASSERT_TRUE(process::record_crash(path, 9 + kGap, "exit status 1"));
  EXPECT_THAT(*process::read_crash_record(path),
              testing::FieldsAre(2U, 2U, 10, 9 + kGap, "exit status 1"));
  ASSERT_TRUE(process::record_crash(path, 9 + 2 * kGap, "signal 9"));
  EXPECT_THAT(*process::read_crash_record(path),
              testing::FieldsAre(3U, 1U, 9 + 2 * kGap, 9 + 2 * kGap, "signal 9"));
}

std::string daemon_binary() {
  return support::required_env("VXS_BUILD_DIR") + "/daemon/vxenstored";
}

void live_update(const std::string& socket) {
  support::WireClient dom0(socket);
  for (const auto& payload :
       {zstrings({"live-update", "-f", daemon_binary()}), zstrings({"live-update", "-s"})}) {
    ASSERT_STREQ(dom0.call(support::kControl, payload).payload.c_str(), "OK");
  }
}

TEST(CrashRecordFile, SurvivesSupervisorReExec) {
  const support::TempDir dir;
  const std::string supervisor = dir.path() + "/vxenstored";
  fs::copy_file(daemon_binary() + "-history", supervisor + "-history");
  const auto install = [&] {
    fs::remove(supervisor);
    fs::copy_file(daemon_binary(), supervisor);
  };
  install();
  support::VxenstoredProcess host({.args = {"-w", "update=60"}, .program = supervisor});
  const std::string pid = std::to_string(host.supervisor_pid());
  const auto kill_daemon = [&] {
    // A reply on a new connection shows that the supervisor is accepting clients.
    (void)support::WireClient(host.socket_path()).call(support::kRead, zstrings({"/"}));
    host.kill_daemon();
    (void)support::WireClient(host.socket_path()).call(support::kRead, zstrings({"/"}));
  };
  kill_daemon();
  install();
  live_update(host.socket_path());
  EXPECT_TRUE(eventually([&] { return fs::read_symlink("/proc/" + pid + "/exe") == supervisor; }));
  kill_daemon();
  const auto record = process::read_crash_record(process::crash_record_path(host.socket_path()));
  EXPECT_EQ(record->total_crashes, 2U);
  EXPECT_EQ(record->cause, "signal 9, SIGKILL");
  EXPECT_EQ(host.terminate(), 0);
}

class Health : public testing::Test {
 protected:
  void start(std::vector<std::string> args = {}) {
    // Disable the sanitizers' SIGSEGV handlers, which would make the daemon exit with a status code
    // instead of being terminated by the signal.
    const char* const asan = std::getenv("ASAN_OPTIONS");
    const char* const tsan = std::getenv("TSAN_OPTIONS");
    host_.emplace(support::VxenstoredOptions{
        .args = std::move(args),
        .env = {{"ASAN_OPTIONS", std::string(asan ? asan : "") + ":handle_segv=0"},
                {"TSAN_OPTIONS", std::string(tsan ? tsan : "") + ":handle_segv=0"}},
        .machine = machine_.dir()});
  }
  [[nodiscard]] VxsResult vxs(const std::vector<std::string>& arguments) const {
    return run_vxs(arguments, {{"XENSTORED_RUNDIR", host_->dir()}, {"XENSTORED_PATH", ""}});
  }
  /// Returns the problem of this kind from `vxs status --json`, or null. Also checks the exit
  /// status.
  [[nodiscard]] nlohmann::json problem(const std::string& kind) const {
    const VxsResult run = vxs({"status", "--json"});
    const auto status = nlohmann::json::parse(run.out);
    for (const auto& entry : status.at("problems")) {
      if (entry.at("problem") != kind) continue;
      EXPECT_EQ(run.exit_code, kind == "guest-rings-unserved" ? 0 : 1) << run.out;
      EXPECT_TRUE(entry.at("time").is_string()) << run.out;
      return entry;
    }
    return {};
  }
  [[nodiscard]] std::string problem_message(const std::string& kind) const {
    const auto found = problem(kind);
    return found.is_null() ? "" : found.at("message").get<std::string>();
  }
  [[nodiscard]] support::WireClient client() const {
    return support::WireClient(host_->socket_path());
  }
  void await_daemon() const {
    ASSERT_EQ(client().call(support::kRead, zstrings({"/"})).error(), "");
  }
  void crash(int signal) {
    host_->options().expects_crashes = true;
    await_daemon();
    const pid_t pid = host_->daemon_pid();
    ASSERT_GT(pid, 0);
    ASSERT_EQ(::kill(pid, signal), 0);
    ASSERT_TRUE(eventually([&] { return ::kill(pid, 0) != 0; }));
    await_daemon();
  }
  FakeGuest guest(std::uint32_t domid) {
    machine_.create_domain(domid);
    FakeGuest new_guest(machine_.machine(), domid);
    auto dom0 = client();
    const std::string domain_path = "/local/domain/" + std::to_string(domid);
    EXPECT_EQ(dom0.call(support::kMkdir, zstrings({domain_path})).error(), "");
    EXPECT_EQ(
        dom0.call(support::kSetPerms, zstrings({domain_path, "n" + std::to_string(domid)})).error(),
        "");
    EXPECT_EQ(dom0.call(support::kIntroduce, new_guest.introduce_payload()).error(), "");
    return new_guest;
  }
  static void corrupt_ring(FakeGuest& guest) {
    guest.page().set(GuestPage::kReqProd, guest.page().get(GuestPage::kReqCons) + 5000);
    guest.notify();
    ASSERT_TRUE(guest.wait_for_field(GuestPage::kError, 2));
  }
  /// Overflows the event queue of a new client and returns that client.
  [[nodiscard]] support::WireClient overflow_client_queue() const {
    auto stalled_client = client();
    EXPECT_EQ(
        stalled_client.call(support::kWatch, zstrings({"/busy", std::string(4000, 't')})).error(),
        "");
    auto dom0 = client();
    for (int i = 0; i < 4500; ++i) {
      const std::string path = "/busy/" + std::to_string(i / 100) + "/" + std::to_string(i);
      EXPECT_EQ(dom0.call(support::kWrite, zstrings({path})).error(), "");
    }
    return stalled_client;
  }
  /// Checks that `vxs status` reports no problems, except for low disk space, which depends on the
  /// test machine, and for `notice`, which must be merely informational.
  void expect_healthy(const std::string& notice = "") const {
    const VxsResult run = vxs({"status", "--json"});
    EXPECT_EQ(run.exit_code, 0) << run.out << run.err;
    const auto status = nlohmann::json::parse(run.out);
    for (const auto& entry : status.at("problems")) {
      if (entry.at("problem") == notice && entry.at("severity") == "info") continue;
      EXPECT_THAT(entry.at("problem").get<std::string>(), testing::EndsWith("-disk-low"));
    }
  }

  support::FakeMachine machine_;
  std::optional<support::VxenstoredProcess> host_;
};

TEST_F(Health, CrashesAreReportedWithCountSignalAndTime) {
  start();
  expect_healthy();
  crash(SIGKILL);
  EXPECT_THAT(problem_message("daemon-crashed"), ContainsRegex("crashed at 2.*SIGKILL"));
  for (int i = 0; i < 4; ++i) crash(SIGSEGV);
  EXPECT_THAT(problem_message("daemon-crashed"),
              ContainsRegex("crashed 5 times since 2.*most recently at 2.*SIGSEGV"));
  EXPECT_THAT(vxs({"status"}).out, testing::StartsWith("! The daemon crashed 5 times"));
  EXPECT_THAT(vxs({"metrics"}).out, HasSubstr("\nvxenstored_crashes_total 5\n"));
}

TEST_F(Health, UpdatesAndRestartsDoNotChangeCrashRecord) {
  start({"-w", "update=60"});
  const auto update_and_restart = [&] {
    const pid_t before = host_->daemon_pid();
    live_update(host_->socket_path());
    ASSERT_NE(host_->daemon_pid(), before);
    ASSERT_EQ(host_->terminate(), 0);
    host_->restart();  // Also starts a new supervisor.
  };
  update_and_restart();
  expect_healthy();
  crash(SIGKILL);
  update_and_restart();
  EXPECT_THAT(problem_message("daemon-crashed"), HasSubstr("crashed at"));
  crash(SIGKILL);
  EXPECT_THAT(problem_message("daemon-crashed"), HasSubstr("crashed 2 times"));
}

TEST_F(Health, CrashLoopIsReportedWhileDaemonIsDown) {
  start();
  host_->options().expects_crashes = true;
  // Without a journal directory, each start fails.
  ASSERT_EQ(::kill(host_->daemon_pid(), SIGSTOP), 0);
  fs::rename(host_->journal_dir(), host_->journal_dir() + ".moved");
  std::ofstream(host_->journal_dir()) << "not a directory";
  host_->kill_daemon();
  const std::string record = process::crash_record_path(host_->socket_path());
  ASSERT_TRUE(eventually([&] { return process::read_crash_record(record)->total_crashes >= 3; }));
  const VxsResult run = vxs({"status", "--json"});
  EXPECT_NE(run.exit_code, 0);
  EXPECT_THAT(run.out, HasSubstr("daemon-down"));
  EXPECT_THAT(run.out, ContainsRegex("crashed [0-9]+ times .*exit status 1.*do not stop it"));
}

TEST_F(Health, DisabledHostRingIsReportedUntilReset) {
  start();
  FakeGuest kernel(machine_.machine(), 0);
  corrupt_ring(kernel);
  EXPECT_THAT(problem_message("host-ring-unserved"),
              ContainsRegex("dom0 .* since 2.*request indices"));
  EXPECT_THAT(vxs({"metrics"}).out, HasSubstr("\nvxenstored_host_ring_up 0\n"));
  ASSERT_EQ(host_->terminate(), 0);
  host_->restart();
  EXPECT_THAT(problem_message("host-ring-unserved"), HasSubstr("protocol violation"));
  kernel.page().set(GuestPage::kConnection, 1);
  kernel.notify();
  ASSERT_TRUE(kernel.wait_for_field(GuestPage::kConnection, 0));
  expect_healthy();
  EXPECT_THAT(vxs({"metrics"}).out, HasSubstr("\nvxenstored_host_ring_up 1\n"));
}

TEST_F(Health, CutOffGuestIsShownEverywhereUntilItReconnects) {
  start();
  FakeGuest offender = guest(7);
  corrupt_ring(offender);
  ASSERT_EQ(host_->terminate(), 0);
  host_->restart();
  const VxsResult status = vxs({"status"});
  EXPECT_EQ(status.exit_code, 0) << "a guest must not be able to page the operator";
  EXPECT_THAT(status.out, HasSubstr("! 1 guest (dom7) cannot use Xenstore"));
  const auto has_reason = HasSubstr("ring disabled by the daemon after invalid ring indices");
  EXPECT_THAT(vxs({"log", "dom7"}).out, has_reason);
  EXPECT_THAT(vxs({"why", "dom7", "--json"}).out,
              testing::AllOf(HasSubstr("ring_disabled"), testing::Not(HasSubstr("unknown time"))));
  const std::string report = host_->dir() + "/report.tar.gz";
  ASSERT_EQ(vxs({"report", "dom7", "--output", report}).exit_code, 0);
  EXPECT_THAT(vxs({"-R", report, "why", "dom7", "--json"}).out, has_reason);

  offender.page().set(GuestPage::kConnection, 1);
  offender.notify();
  ASSERT_TRUE(offender.wait_for_field(GuestPage::kConnection, 0));
  expect_healthy();
  EXPECT_THAT(vxs({"log", "dom7"}).out, HasSubstr("ring reconnected"));
  const VxsResult why = vxs({"why", "dom7", "--json"});
  EXPECT_THAT(why.out, HasSubstr("and then reconnected"));
  EXPECT_THAT(why.out, testing::Not(HasSubstr("ring_disabled")));
}

TEST_F(Health, WhyReportsACutOffThatTheHistoryOmitted) {
  start();
  FakeGuest offender = guest(7);
  for (int i = 0; i < 3; ++i) {  // The limit for identical refusals.
    corrupt_ring(offender);
    offender.page().set(GuestPage::kConnection, 1);
    offender.notify();
    ASSERT_TRUE(offender.wait_for_field(GuestPage::kConnection, 0));
  }
  corrupt_ring(offender);
  EXPECT_THAT(vxs({"why", "dom7", "--json"}).out,
              HasSubstr("disabled by the daemon at an unknown time"));
}

TEST_F(Health, HostRingAttachFailureIsReported) {
  start({"--event", "999"});
  EXPECT_THAT(problem_message("host-ring-unserved"),
              ContainsRegex("dom0 .* since 2.*cannot bind event channel 999"));
}

TEST_F(Health, GuestRingAttachFailureIsReportedUntilAttachedOrDestroyed) {
  start();
  for (const std::uint32_t domid : {3U, 7U}) {
    (void)guest(domid);
    ASSERT_TRUE(machine_.machine().set_granted(domid, false));
  }
  ASSERT_EQ(host_->terminate(), 0);
  host_->restart();
  EXPECT_THAT(
      problem_message("guest-rings-unserved"),
      ContainsRegex(
          "^2 running guests .dom3 dom7. have been unable to use Xenstore since 2.*cannot map"));
  EXPECT_THAT(vxs({"metrics"}).out, HasSubstr("\nvxenstored_unserved_guest_rings 2\n"));
  ASSERT_TRUE(machine_.machine().set_granted(3, true));
  machine_.destroy(7);
  EXPECT_TRUE(eventually([&] { return problem_message("guest-rings-unserved").empty(); }));
  expect_healthy();
}

TEST_F(Health, ReportsDom0ClientAtQueueLimit) {
  start();
  auto stalled_client = overflow_client_queue();
  EXPECT_THAT(problem("events-missed").dump(), HasSubstr("pid " + std::to_string(::getpid())));
  EXPECT_THAT(stalled_client.drain(),
              testing::Contains(testing::Field(&support::Event::path, "/busy")));
}

TEST_F(Health, MissedEventsSurviveUpdateRestartAndCrash) {
  start({"-w", "update=60"});
  std::string last_message;
  const auto miss_more_events = [&] {
    (void)overflow_client_queue();
    const std::string message = problem_message("events-missed");
    EXPECT_NE(message, last_message);
    last_message = message;
  };
  miss_more_events();
  live_update(host_->socket_path());
  EXPECT_EQ(problem_message("events-missed"), last_message);

  miss_more_events();
  ASSERT_EQ(host_->terminate(), 0);
  host_->restart();
  EXPECT_EQ(problem_message("events-missed"), last_message);

  miss_more_events();
  const std::string count = last_message.substr(0, last_message.find(' ') + 1);
  ASSERT_TRUE(eventually([&] {
    return support::contents(host_->dir() + "/.vxenstored/reports/socket.incidents")
        .starts_with(count);
  }));
  crash(SIGKILL);
  EXPECT_EQ(problem_message("events-missed"), last_message);
}

// The file size limit reduces the session area to 256 slots.
TEST(SlotHealth, ExhaustedRingAndClientSlotsAreReported) {
  constexpr std::uint32_t kGuests = 223;  // 256 slots - 32 reserved slots - 1 slot for dom0.
  support::FakeMachine machine;
  support::VxenstoredProcess host({.parent_dir = "/dev/shm",
                                   .wrapper = {"/usr/bin/prlimit", "--fsize=48000000000"},
                                   .machine = machine.dir()});
  const auto status = [&] {
    return run_vxs({"status", "--json"}, {{"XENSTORED_RUNDIR", host.dir()}, {"XENSTORED_PATH", ""}})
        .out;
  };
  EXPECT_THAT(status(), testing::Not(HasSubstr("ring-slots-low")));
  support::WireClient dom0(host.socket_path());
  for (std::uint32_t domid = 1; domid <= kGuests + 1; ++domid) {
    machine.create_domain(domid);
    const FakeGuest guest(machine.machine(), domid);
    EXPECT_EQ(dom0.call(support::kIntroduce, guest.introduce_payload()).error(),
              domid <= kGuests ? "" : "ENOSPC");
  }
  EXPECT_THAT(status(), ContainsRegex("No more domains .* rings use 224 of 224"));

  std::vector<support::WireClient> idle;
  for (int i = 0; i < 32; ++i) idle.emplace_back(host.socket_path());
  const std::string rejected_status = status();
  EXPECT_THAT(rejected_status, ContainsRegex("closed the connection"));
  EXPECT_THAT(rejected_status, HasSubstr("close idle ones"));
  EXPECT_THAT(rejected_status, testing::Not(HasSubstr("systemctl")));
  EXPECT_THAT(host.output(), ContainsRegex("cannot accept a client .*: no free connection slot"));
  EXPECT_EQ(host.terminate(), 0);
}

TEST_F(Health, MisbehavingGuestsAreNotAHostProblem) {
  start({"-w", "watch-event=1", "--quota-soft", "memory=1000"});
  FakeGuest broken = guest(3);
  corrupt_ring(broken);

  FakeGuest stalled_guest = guest(4);
  ASSERT_EQ(stalled_guest.call(support::kWatch, zstrings({"/local/domain/4", "token"})).error(),
            "");
  auto dom0 = client();
  for (int i = 0; i < 100; ++i) {
    const std::string path = "/local/domain/4/" + std::to_string(i);
    ASSERT_EQ(dom0.call(support::kWrite, zstrings({path})).error(), "");
  }
  ASSERT_TRUE(eventually([&] { return status_number(dom0, "expired-events") != 0; }));
  expect_healthy("guests-cut-off");

  // The guest's ring is full, so replies stay queued until the `outstanding` quota throttles it.
  support::Frame request;
  request.type = support::kRead;
  request.payload = zstrings({"0"});
  for (int i = 0; i < 30; ++i) stalled_guest.send(request);
  ASSERT_TRUE(eventually([&] {
    const std::string usage = dom0.call(support::kControl, zstrings({"vxs-quota", "4"})).payload;
    const auto page = client::Page<client::DomainUsage>::parse(usage.substr(0, usage.size() - 1));
    return testing::Value(page.value().entries.at(0).throttle_reasons,
                          testing::Contains("outstanding"));
  }));
  expect_healthy("guests-cut-off");
}

}  // namespace
}  // namespace vxs::test
