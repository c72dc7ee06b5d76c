// Tests of the watch log, from the daemon and the history writer to `vxs watches` and `vxs show`.
#include <gmock/gmock.h>
#include <unistd.h>

#include <filesystem>
#include <fstream>
#include <map>
#include <nlohmann/json.hpp>
#include <set>

#include "tests/integration/tools/vxs/fixture.hh"
#include "tests/support/eventually.hh"
#include "tests/support/fake_guest.hh"
#include "tests/support/fake_machine.hh"
#include "tests/support/history/history_fixture.hh"
#include "tests/support/requests.hh"
#include "tests/support/vxenstored_process.hh"
#include "tests/support/wire_client.hh"

namespace vxs::test {
namespace {

using support::zstrings;
using testing::ElementsAre;
using testing::HasSubstr;
using testing::IsEmpty;
using testing::Not;

class WatchLogTest : public history_test::HistoryFixture {
 protected:
  static constexpr store::Origin kKernel{.connection = 1};
  static constexpr store::Origin kXl{.connection = 2, .pid = 812, .command = "xl"};
  static constexpr store::Origin kGuest{.domid = 5, .incarnation = 1, .connection = 3};

  WatchLogTest() {
    adjust_options = [this](store::HistoryOptions& options) {
      options.record_watches = record_watches_;
      options.guest_burst_bytes = options.guest_bytes_per_day = 64U << 10U;
    };
    reopen();
    scenario.keep_versions = false;
    scenario.write("/a", "0");
  }

  Seq record(const store::Origin& client, store::StateChange change, std::uint64_t number = 0) {
    store::StateRecord& state = scenario.state(change).state;
    state.watcher = client;
    state.watch_number = number;
    return state.seq;
  }
  Seq watch(const store::Origin& client, std::string_view path, std::uint64_t number = 0) {
    return record(client, store::WatchAdded{client.connection, path, "token"}, number);
  }
  Seq unwatch(const store::Origin& client, std::string_view path, std::uint64_t number = 0) {
    return record(client, store::WatchRemoved{client.connection, path, "token"}, number);
  }
  void churn(const store::Origin& client, std::string_view path, int count, DomId author = 0) {
    for (int i = 0; i < count; ++i) {
      watch(client, path, 1'000'000);
      unwatch(client, path, 1'000'000);
      if (i % 20 == 0) scenario.write("/a", std::to_string(i), author);
    }
  }

  VxsResult vxs(std::vector<std::string> arguments) {
    arguments.insert(arguments.begin(), {"--repository", repository, "--trust-index"});
    return run_vxs(arguments);
  }
  /// Returns "CLIENT PATH [END_REASON]" for each watch, and "note" for each note.
  std::vector<std::string> list(std::vector<std::string> arguments = {}) {
    arguments.insert(arguments.begin(), {"--json", "watches"});
    std::vector<std::string> lines;
    for (const auto& item : SampleTest::parse_json_lines(vxs(arguments).out)) {
      std::string& line = lines.emplace_back(item.value("client", "note"));
      for (const char* key : {"path", "end_reason"}) {
        if (item.contains(key) && item[key].is_string()) line += ' ' + item.value(key, "");
      }
    }
    return lines;
  }
  std::string show(Seq seq) { return vxs({"show", std::to_string(seq)}).out; }
  void expect_intact() {
    EXPECT_EQ(vxs({"fsck"}).exit_code, 0);
    // An unreferenced blob would make `vxs redact` drop the epoch.
    EXPECT_THAT(history_test::git_ok(repository, "fsck --strict --unreachable"),
                Not(HasSubstr("blob")));
  }

  bool record_watches_ = true;
};

TEST_F(WatchLogTest, RestartsLoseNothingAndChangeNoCommit) {
  watch(kXl, "/a");
  watch(kKernel, "/b");
  scenario.write("/a", "1");
  record(kXl, store::ConnectionReset{kXl.connection});
  watch(kGuest, "/c");
  scenario.write("/a", "2");
  unwatch(kKernel, "/b");
  flush();
  const std::string commits = log("--format=%H main");
  repository += ".restarted";
  for (const auto& next : scenario.records()) {
    reopen();
    add(next);
    publish();
  }
  EXPECT_EQ(log("--format=%H main"), commits);
  EXPECT_THAT(list({"--all"}),
              ElementsAre("xl[812] /a closed", "dom0 kernel /b removed", "dom5 /c"));
  EXPECT_THAT(list({"--at", "2"}), ElementsAre("xl[812] /a"));
  EXPECT_THAT(list({"--at", "@1700000000.6"}), ElementsAre("xl[812] /a"));
  EXPECT_THAT(list(), ElementsAre("dom5 /c"));
  EXPECT_THAT(vxs({"log", "-p"}).out + vxs({"diff", "1", "HEAD"}).out, Not(HasSubstr("watch")));
  EXPECT_EQ(vxs({"log", "@releaseDomain", "2.."}).out, "");
}

TEST_F(WatchLogTest, CrashBeforeRefUpdateLosesNothing) {
  watch(kXl, "/a");
  flush();
  const std::string head = log("--format=%H main");
  scenario.write("/a", "1");
  watch(kKernel, "/b");
  flush();
  std::ofstream(repository + "/refs/heads/main") << head;
  reopen();
  added_records = 0;
  flush();
  EXPECT_THAT(list({"--all"}), ElementsAre("xl[812] /a", "dom0 kernel /b"));
}

TEST_F(WatchLogTest, ReportsCorruptPendingEvents) {
  watch(kXl, "/a");
  flush();
  std::fstream(repository + "/vxenstored/pending-watches") << "9";
  EXPECT_NE(vxs({"fsck"}).exit_code, 0);
  reopen();
  scenario.write("/a", "1");
  flush();
  EXPECT_THAT(show(3), HasSubstr("none recorded\n    incomplete: "));
  expect_intact();
}

TEST_F(WatchLogTest, ReportsHistoryWithoutWatches) {
  record_watches_ = false;
  reopen();
  scenario.write("/a", "1");
  scenario.write("/a", "2");
  flush();
  EXPECT_THAT(vxs({"watches"}).err, HasSubstr("not recorded"));
  record_watches_ = true;
  reopen();
  watch(kXl, "/a");
  scenario.write("/a", "3");
  flush();
  EXPECT_THAT(show(2), HasSubstr("Matching watches: not recorded"));
  EXPECT_THAT(vxs({"watches", "--at", "2"}).err, HasSubstr("not recorded"));
  EXPECT_THAT(list(), ElementsAre("xl[812] /a", "note"));
}

TEST_F(WatchLogTest, ThousandsOfWatchesAreCompleteAndCheap) {
  constexpr int kWatches = 3000;
  const Seq early = watch(kXl, "/early");
  unwatch(kXl, "/early");
  for (unsigned i = 0; i < kWatches; ++i) watch(kKernel, "/kernel", i);
  flush();
  const std::uint64_t bytes = writer->stats().bytes;
  churn(kXl, "/churn", kWatches);
  flush();
  EXPECT_LT(writer->stats().bytes - bytes, 2U * kWatches * 300);
  EXPECT_EQ(list().size(), kWatches);
  EXPECT_EQ(list({"--all"}).size(), 2 * kWatches + 1);
  EXPECT_THAT(list({"--at", std::to_string(early)}), ElementsAre("xl[812] /early"));
  EXPECT_EQ(history_test::git(repository, "grep /early main").text, "") << "it was compacted";
  expect_intact();
}

TEST_F(WatchLogTest, WatchesOutliveTheirEpoch) {
  watch(kXl, "/a");
  churn(kKernel, "/expired", 21);
  flush();
  ASSERT_TRUE(writer->add_redaction_rules(std::vector<std::string>{"/secret"}));
  ASSERT_TRUE(writer->drop_epochs({1}));
  reopen();
  scenario.write("/a", "1");
  flush();
  EXPECT_THAT(show(scenario.last_seq()), HasSubstr("xl[812]  /a\n"));
  EXPECT_THAT(vxs({"watches", "--all", "/expired"}).err, HasSubstr("is missing"));
  expect_intact();
}

TEST_F(WatchLogTest, SnapshotAndResetReplaceWatches) {
  watch(kXl, "/a");
  churn(kKernel, "/churn", 50);
  watch(kKernel, "/a/gone");
  flush();
  store::SystemState state;
  ASSERT_TRUE(state.apply(store::WatchAdded{kXl.connection, "/a", "token"}));
  ASSERT_TRUE(state.apply(store::WatchAdded{9, "/a/new", "token"}));
  ASSERT_TRUE(
      writer->add_snapshot(scenario.tree(), 500, 0, 400, 500, 0, "gap", {}, {&state, true}));
  publish();
  EXPECT_THAT(list({"--all", "/a"}),
              ElementsAre("xl[812] /a unknown", "dom0 kernel /a/gone unknown", "xl[812] /a",
                          "unknown /a/new", "note"));
  ASSERT_TRUE(writer->add_snapshot(scenario.tree(), 600, 0, 501, 600, 0, "import", {}, {&state}));
  publish();
  EXPECT_THAT(list({"--by", "xl", "--at", "600"}), ElementsAre("note"));
  ASSERT_TRUE(writer->add(store::StateRecord{.seq = 601,
                                             .change = store::WatchAdded{kXl.connection, "/b"},
                                             .watcher = kXl,
                                             .watch_number = 1}));
  ASSERT_TRUE(writer->add_reset({.seq = 602, .boot_id = "boot-1"}, 602));
  publish();
  EXPECT_THAT(list({"--by", "xl", "--at", "600"}), ElementsAre("xl[812] /a"));
  EXPECT_THAT(list(), IsEmpty());
  expect_intact();
}

TEST_F(WatchLogTest, GuestPaysForItsWatchesAndThoseOfItsBackends) {
  watch(kKernel, "/a");
  churn(kXl, "/uncharged", 600, 6);
  churn(kGuest, "/a", 200);
  flush();
  EXPECT_THAT(writer->stats().over_quota_domains, ElementsAre(5));
  churn(kKernel, "/local/domain/5/device/vif/0/state", 1);
  flush();
  const std::string special = history_test::git_ok(repository, "rev-parse main:.special");
  churn(kGuest, "/a", 50);
  churn(kKernel, "/local/domain/0/backend/vif/5/0/rate", 41);
  flush();
  EXPECT_EQ(history_test::git_ok(repository, "rev-parse main:.special"), special);
  EXPECT_THAT(list(), ElementsAre("dom0 kernel /a", "note", "note"));
  EXPECT_THAT(show(scenario.last_seq()), HasSubstr("incomplete: watches of dom5 were omitted"));
}

TEST_F(WatchLogTest, SquashedRecordsHaveTheirOwnWatches) {
  scenario.time_step_us = 1;
  writer->set_lag(10'000'000);
  for (int i = 0; i < 300; ++i) scenario.write("/a", std::to_string(i));
  const Seq seq = watch(kXl, "/a");
  scenario.write("/a", "seen");
  unwatch(kXl, "/a");
  scenario.write("/a", "unseen");
  flush();
  ASSERT_THAT(log("-1 main"), HasSubstr("Record: " + std::to_string(seq - 1)));
  EXPECT_THAT(show(seq - 1), HasSubstr("Matching watches: none\n"));
  EXPECT_THAT(show(seq + 1), testing::EndsWith("xl[812]  /a\n"));
  EXPECT_THAT(show(seq + 3), HasSubstr("Matching watches: none\n"));
}

class LiveWatchLogTest : public testing::Test {
 protected:
  LiveWatchLogTest() {
    EXPECT_TRUE(support::eventually([&] { return vxs({"show", "HEAD"}).exit_code == 0; }));
  }
  static support::VxenstoredOptions options_for(const support::FakeMachine& machine) {
    support::VxenstoredOptions options;
    options.parent_dir = "/dev/shm";
    options.machine = machine.dir();
    return options;
  }
  [[nodiscard]] VxsResult vxs(const std::vector<std::string>& arguments) const {
    return run_vxs(arguments, {{"XENSTORED_RUNDIR", daemon_.dir()}, {"XENSTORED_PATH", ""}});
  }

  support::FakeMachine machine_;
  support::VxenstoredProcess daemon_{options_for(machine_)};
};

TEST_F(LiveWatchLogTest, CloneHasWatchOfClientThatNeverWrote) {
  ASSERT_EQ(support::WireClient(daemon_.socket_path())
                .call(support::kWatch, zstrings({"/tool/wrong", "secret-token"}))
                .error(),
            "");
  const std::string pid = std::to_string(getpid());
  EXPECT_THAT(vxs({"watches", "--by", pid}).out, HasSubstr("/tool/wrong"));
  daemon_.restart();
  support::WireClient writer(daemon_.socket_path());
  ASSERT_EQ(support::write(writer, "/tool/right", "1"), "");
  EXPECT_THAT(vxs({"show", "HEAD"}).out, HasSubstr("Matching watches: none\n"));
  const std::string clone = daemon_.dir() + "/clone.git";
  history_test::git_ok(daemon_.history_dir(),
                       "clone -q --mirror " + daemon_.history_dir() + ' ' + clone);
  const auto watches = SampleTest::parse_json_lines(
      vxs({"--repository", clone, "--json", "watches", "--by", pid}).out);
  ASSERT_EQ(watches.size(), 1U);
  EXPECT_EQ(watches[0]["path"], "/tool/wrong");
  EXPECT_EQ(watches[0]["end_reason"], "closed");
  EXPECT_THAT(history_test::git_ok(clone, "log -p"), Not(HasSubstr("secret-token")));
}

/// Compares the matches that `vxs show` computes with the events that the daemon sends.
class WatchMatchTest : public LiveWatchLogTest {
 protected:
  void SetUp() override {
    for (const std::uint32_t domid : {5U, 6U, 7U}) introduce(domid);
    run(support::kSetTarget, {"7", "5"});
    add_watches(dom0_, 0);
    for (auto& [domid, guest] : guests_) add_watches(guest, domid);
  }
  void introduce(std::uint32_t domid) {
    machine_.create_domain(domid);
    auto& guest = guests_.try_emplace(domid, machine_.machine(), domid).first->second;
    ASSERT_EQ(dom0_.call(support::kIntroduce, guest.introduce_payload()).error(), "");
  }
  static void add_watches(support::FrameClient& client, std::uint32_t domid) {
    for (const std::string path : {"/", "/t", "/t/a", "/t/a/b", "/t/a/missing", "/t/ab",
                                   "@introduceDomain", "@releaseDomain", "@releaseDomain/8"}) {
      for (const std::string depth : {"null", "0", "1"}) {
        std::string payload = zstrings({path, std::to_string(domid).append(path).append(depth)});
        if (depth != "null") payload += zstrings({depth});
        ASSERT_EQ(client.call(support::kWatch, payload).error(), "");
      }
    }
    client.drain();
  }
  void run(support::Type type, std::initializer_list<std::string_view> args, std::uint32_t tx = 0) {
    ASSERT_EQ(dom0_.call(type, zstrings(args), tx).error(), "");
  }
  void compare() {
    std::set<std::string> sent, matched;
    for (const auto& event : dom0_.drain()) sent.insert(event.token);
    for (const std::uint32_t domid : {5U, 6U, 7U}) {
      for (const auto& event : guests_.at(domid).drain()) sent.insert(event.token);
    }
    const auto commit = SampleTest::parse_json_lines(vxs({"--json", "show", "HEAD"}).out).at(0);
    for (const auto& match : commit["watches"]["matches"]) {
      matched.insert(match["domid"].dump() + match.value("path", "") + match["depth"].dump());
    }
    EXPECT_THAT(sent, Not(IsEmpty()));
    EXPECT_EQ(matched, sent) << commit["subject"];
  }

  support::WireClient dom0_{daemon_.socket_path()};
  std::map<std::uint32_t, support::FakeGuest> guests_;
};

TEST_F(WatchMatchTest, AgreesWithDaemonOnNodes) {
  for (const bool in_transaction : {false, true}) {
    const auto check = [&](support::Type type, std::initializer_list<std::string_view> args) {
      const std::uint32_t tx = in_transaction ? support::begin(dom0_) : 0;
      run(type, args, tx);
      if (in_transaction) run(support::kTransactionEnd, {"T"}, tx);
      compare();
    };
    check(support::kWrite, {"/t/a/b"});
    check(support::kSetPerms, {"/t/a", "n0", "r6"});
    check(support::kSetPerms, {"/t/a", "n5"});
    check(support::kWrite, {"/t/a/b"});
    check(support::kRm, {"/t"});
  }
  const std::uint32_t tx = support::begin(dom0_);
  run(support::kWrite, {"/t/ab"}, tx);
  for (int i = 0; i < 70; ++i) run(support::kWrite, {"/u/" + std::to_string(i)}, tx);
  run(support::kRm, {"/t/ab"}, tx);
  run(support::kWrite, {"/t/a/b"}, tx);
  run(support::kTransactionEnd, {"T"}, tx);
  compare();
}

TEST_F(WatchMatchTest, AgreesWithDaemonOnDomainEvents) {
  introduce(8);
  compare();
  machine_.shutdown(8, support::kCrash);
  dom0_.wait_for_event();
  compare();
  run(support::kRelease, {"8"});
  compare();
  run(support::kRelease, {"6"});
  EXPECT_EQ(vxs({"watches", "--by", "6", "--at", "now"}).exit_code, 1);
  EXPECT_THAT(vxs({"watches", "--by", "6"}).out, HasSubstr("/t/a/missing"));
}

}  // namespace
}  // namespace vxs::test
