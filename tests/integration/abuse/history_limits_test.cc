// End-to-end tests of the history's limits: the quota and its reserve, epochs, the maximum
// age and the history in memory. They use a real daemon, fake guests, vxs and stock git.
#include <gmock/gmock.h>

#include <filesystem>
#include <fstream>
#include <random>

#include "tests/integration/abuse/requests.hh"
#include "tests/support/fake_guest.hh"
#include "tests/support/fake_machine.hh"
#include "tests/support/history/history_fixture.hh"
#include "tests/support/requests.hh"
#include "tests/support/run_vxs.hh"
#include "tests/support/shared_memory.hh"
#include "tests/support/status_field.hh"
#include "tests/support/vxenstored_process.hh"
#include "tests/support/wire_client.hh"

namespace vxs::abuse {
namespace {

using support::eventually;
using testing::HasSubstr;

class HistoryLimits : public testing::Test {
 protected:
  /// Starts or restarts the daemon. `settings` are the lines of the [history] table.
  void start(const std::string& settings) {
    std::ofstream(config_file_) << "[history]\n" << settings << '\n';
    if (daemon) {
      (void)daemon->terminate();
      daemon->restart();
    } else {
      daemon.emplace(support::VxenstoredOptions{.args = {"--config", config_file_},
                                                .parent_dir = support::scratch_parent(),
                                                .machine = machine.dir()});
    }
    dom0.emplace(daemon->socket_path());
  }
  static std::string home(std::uint32_t domid) { return "/local/domain/" + std::to_string(domid); }
  static std::string backend(std::uint32_t domid) {
    return "/local/domain/0/backend/vif/" + std::to_string(domid) + "/0";
  }
  /// Creates a domain with one vif. Its UUID is derived from the first letter of its name.
  void boot(std::uint32_t domid, const std::string& name) {
    machine.create_domain(domid, {static_cast<std::uint8_t>(name.front())});
    ASSERT_EQ(support::create_domain_path(*dom0, domid), "");
    const std::uint32_t tx = start_tx(*dom0);
    for (const auto& [path, value] : {std::pair(home(domid) + "/name", name),
                                      {home(domid) + "/domid", std::to_string(domid)},
                                      {home(domid) + "/device/vif/0/backend", backend(domid)},
                                      {home(domid) + "/device/vif/0/state", "1"},
                                      {backend(domid) + "/state", "1"}}) {
      ASSERT_EQ(abuse::write(*dom0, path, value, tx), kOk);
    }
    ASSERT_EQ(commit(*dom0, tx), kOk);
    guest.emplace(machine.machine(), domid);
    ASSERT_EQ(dom0->call(support::kIntroduce, guest->introduce_payload()).error(), "");
  }
  void connect(std::uint32_t domid) {
    ASSERT_EQ(abuse::write(*dom0, backend(domid) + "/state", "2"), kOk);
    ASSERT_EQ(abuse::write(*guest, "device/vif/0/state", "4"), kOk);
    ASSERT_EQ(abuse::write(*dom0, backend(domid) + "/state", "4"), kOk);
  }
  void stop(std::uint32_t domid) {
    machine.shutdown(domid, support::kReboot);
    const std::string event = "(dom" + std::to_string(domid) + "): ";
    ASSERT_TRUE(eventually([&] { return log().find(event + "shutdown") != std::string::npos; }));
    ASSERT_EQ(rm(*dom0, "/local/domain/0/backend/vif/" + std::to_string(domid)), kOk);
    ASSERT_EQ(rm(*dom0, home(domid)), kOk);
    guest.reset();
    machine.destroy(domid);
    const std::string released = "dom" + std::to_string(domid) + ": released";
    ASSERT_TRUE(eventually([&] { return log().find(released) != std::string::npos; }));
  }
  void catch_up() {
    ASSERT_TRUE(eventually([&] { return status(*dom0, "history-lag-records") == 0; }));
  }
  std::string git(const std::string& arguments) {
    catch_up();
    return history_test::git(daemon->history_dir(), arguments).text;
  }
  std::string log() { return git("log --format=%s -n 20"); }
  test::VxsResult vxs(std::vector<std::string> arguments) {
    catch_up();
    arguments.insert(arguments.begin(), {"--config", config_file_});
    return test::run_vxs(arguments, {{"XENSTORED_RUNDIR", daemon->dir()}});
  }
  bool is_logged(const std::string& text) {
    return eventually([&] { return daemon->output().find(text) != std::string::npos; });
  }

 private:
  support::TempDir scratch_{support::scratch_parent()};
  std::string config_file_ = scratch_.path() + "/vxenstored.toml";

 protected:
  support::FakeMachine machine;
  std::optional<support::VxenstoredProcess> daemon;
  std::optional<support::WireClient> dom0;
  std::optional<support::FakeGuest> guest;
};

TEST_F(HistoryLimits, FloodOfResetsEndsNoEpoch) {
  support::reserve_shared_memory();
  start("max-size = '64M'");
  boot(5, "evil");
  for (int i = 0; i < 3000; ++i) {
    ASSERT_EQ(call(*guest, support::kResetWatches, {""}), kOk);
    if (i % 100 == 0) {
      ASSERT_EQ(abuse::write(*guest, "data/x", std::to_string(i)), kOk);
    }
  }
  catch_up();
  const auto env = make_posix_env();
  store::RepositoryFiles files(*env, daemon->history_dir(), false);
  EXPECT_THAT(store::read_epochs(files).value(), testing::SizeIs(1));
  EXPECT_GT(status(*dom0, "history-seq"), 3000);
}

TEST_F(HistoryLimits, DiagnosisIsRightOrUnknownForGuestOverQuota) {
  support::reserve_shared_memory();
  start("guest-burst = '64K'");
  boot(5, "web1");
  connect(5);
  std::mt19937_64 random{1};
  std::string value(2000, ' ');
  for (int i = 0; i < 200; ++i) {
    for (char& c : value) c = static_cast<char>('a' + random() % 26);
    ASSERT_EQ(abuse::write(*guest, "data/stats", value), kOk);
  }
  stop(5);
  boot(6, "web1");
  connect(6);
  catch_up();
  EXPECT_THAT(support::status_field(control(*dom0, {"vxs-status"}), "history-over-quota-domains"),
              testing::StartsWith("dom6"));
  const auto connected = vxs({"why", "web1"});
  EXPECT_EQ(connected.exit_code, 0) << connected.out << connected.err;

  // The guest uses up its reserve, with the help of its backend.
  const auto toggle = [&](int rounds) {
    for (int i = 0; i < rounds; ++i) {
      ASSERT_EQ(abuse::write(*guest, "device/vif/0/state", i % 2 == 0 ? "5" : "4"), kOk);
      ASSERT_EQ(abuse::write(*dom0, backend(6) + "/state", i % 2 == 0 ? "5" : "4"), kOk);
    }
    catch_up();
  };
  toggle(1500);
  const long commits = status(*dom0, "history-commits");
  toggle(500);
  EXPECT_LE(status(*dom0, "history-commits"), commits + 5);
  stop(6);
  boot(7, "web1");
  connect(7);
  const auto unknown = vxs({"why", "web1"});
  EXPECT_EQ(unknown.exit_code, 5) << unknown.out << unknown.err;
  EXPECT_THAT(unknown.out, HasSubstr("quota"));
}

TEST_F(HistoryLimits, QuotaFollowsFromMaxSizeAndStaleValuesAreMarked) {
  support::reserve_shared_memory();
  start("max-size = '64M'");
  boot(5, "evil");
  ASSERT_EQ(abuse::write(*guest, "data/ip", "10.0.0.1"), kOk);
  for (int i = 0; i < 600; ++i) {
    // A squashed commit stores only the last value of each node.
    const std::string path = "junk/" + std::to_string(i % 64);
    ASSERT_EQ(abuse::write(*guest, path, std::string(2000, 'v') + std::to_string(i)), kOk);
  }
  ASSERT_EQ(abuse::write(*guest, "data/ip", "10.0.0.2"), kOk);
  catch_up();
  EXPECT_TRUE(is_logged("dom5 exceeded its history quota (burst 1 MiB, then 1 MiB per day)"));
  const std::string seq = std::to_string(status(*dom0, "history-seq"));
  for (const char* revision : {"now", "HEAD", seq.c_str()}) {
    EXPECT_THAT(vxs({"read", "--at", revision, "evil:data/ip"}).err,
                HasSubstr("may be stale: dom5"))
        << revision;
  }
  EXPECT_THAT(vxs({"ls", "evil:data"}).out, HasSubstr("(may be stale)"));
  EXPECT_THAT(vxs({"--json", "read", "evil:data/ip"}).out, HasSubstr(R"("may_be_stale":true)"));
  EXPECT_THAT(vxs({"blame", "evil:data/ip"}).out, HasSubstr("(may be stale)"));
  EXPECT_THAT(vxs({"diff", "HEAD~1"}).err, HasSubstr("may be stale"));
  EXPECT_EQ(vxs({"read", "evil:name"}).err, "");
  start("max-size = '64M'");  // Writes the aggregate commit.
  const auto current = vxs({"read", home(5) + "/data/ip"});
  EXPECT_EQ(current.out + current.err, "<omitted>\n");
}

TEST_F(HistoryLimits, LogDoesNotAttributeAForgedBackendToItsVictim) {
  support::reserve_shared_memory();
  start("");
  boot(6, "victim");
  boot(7, "evil");
  const auto log_write = [&](const std::string& state) {
    EXPECT_EQ(abuse::write(*guest, "backend/vif/6/0/state", state), kOk);
    return vxs({"--json", "log", "-n", "1"}).out;
  };
  for (const char* state : {"5", "6"})
    EXPECT_THAT(log_write(state), testing::Not(HasSubstr("victim")));
  ASSERT_EQ(abuse::write(*dom0, home(6) + "/device/vif/0/backend", home(7) + "/backend/vif/6/0"),
            kOk);
  EXPECT_THAT(log_write("4"), HasSubstr(R"("vm_label":"victim)"));
}

TEST_F(HistoryLimits, IdleDaemonDeletesExpiredChanges) {
  support::reserve_shared_memory();
  start("enabled = true");
  (void)daemon->terminate();
  std::filesystem::remove_all(daemon->history_dir());
  std::filesystem::remove_all(daemon->journal_dir());
  {
    history_test::Scenario scenario;  // Its records are from 2023.
    scenario.write("/local/domain/7/name", "disp4711");
    scenario.remove("/local/domain/7");
    const auto env = make_posix_env();
    store::HistoryOptions options;
    options.repository = daemon->history_dir();
    std::int64_t now = scenario.records().back().commit.time_us / 1'000'000;
    options.clock = [&now] { return now; };
    const auto writer = store::open_history_writer(*env, options).value();
    std::vector<store::Change> changes;
    for (const auto& record : scenario.records()) ASSERT_TRUE(writer->add(record.view(changes)));
    ASSERT_TRUE(writer->publish());
    now = std::time(nullptr);  // The host has been idle since.
    ASSERT_TRUE(writer->maintain());
    writer->save_clock();
  }
  const auto has_trace = [&] {
    return git("cat-file --batch-all-objects --batch").find("disp4711") != std::string::npos;
  };
  start("max-age = '0'");
  ASSERT_TRUE(has_trace());
  start("max-age = '30d'");
  EXPECT_TRUE(eventually([&] { return !has_trace(); }));
  ASSERT_EQ(abuse::write(*dom0, "/tool/new", "1"), kOk);
  EXPECT_THAT(log(), HasSubstr("/tool/new"));
  EXPECT_THAT(vxs({"status", "--history"}).out, HasSubstr("max-age 30d"));
  EXPECT_EQ(vxs({"fsck"}).exit_code, 0);
}

TEST_F(HistoryLimits, HistoryInMemoryLeavesNothingInTheStateDirectory) {
  support::reserve_shared_memory();
  start("");
  for (int i = 0; i < 100; ++i)
    ASSERT_EQ(abuse::write(*dom0, "/tool/earlier", std::to_string(i)), kOk);
  catch_up();
  start("storage = 'memory'");
  EXPECT_TRUE(is_logged("The earlier history remains on disk in " + daemon->history_dir() + '.'));
  ASSERT_EQ(history_test::shell("rm -r " + daemon->history_dir() + ".before-*").status, 0);
  boot(5, "disp4711");
  EXPECT_THAT(vxs({"log"}).out, HasSubstr("disp4711"));
  EXPECT_THAT(vxs({"--state-dir", daemon->state_dir(), "log"}).out, HasSubstr("disp4711"));
  EXPECT_TRUE(std::filesystem::exists(daemon->runtime_dir() + "/history.git/HEAD"));
  EXPECT_FALSE(std::filesystem::exists(daemon->history_dir()));
  EXPECT_EQ(history_test::shell("grep -rl disp4711 " + daemon->state_dir()).text, "");

  start("storage = 'disk'");
  EXPECT_EQ(abuse::read(*dom0, home(5) + "/name"), "disp4711");
  EXPECT_EQ(git("show main:local/domain/~0xx/5/name"), "disp4711\n");
}

}  // namespace
}  // namespace vxs::abuse
