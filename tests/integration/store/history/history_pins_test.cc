// Tests pins, which preserve revisions after their epoch has expired.
#include <filesystem>
#include <set>

#include "store/history/format/pin_names.hh"
#include "store/history/reader/check.hh"
#include "store/history/reader/repository.hh"
#include "tests/support/history/history_fixture.hh"
#include "tests/support/store/fault_env.hh"

namespace vxs::history_test {
namespace {

constexpr std::uint64_t kSizeWithPins = 3U << 20U;

class HistoryPinsTest : public HistoryFixture {
 protected:
  HistoryPinsTest() {
    adjust_options = [](store::HistoryOptions& options) { options.max_size = kSizeWithPins; };
    scenario.time_step_us = 60'000'000;
    scenario.keep_versions = false;
    reopen();
  }
  template <typename Predicate>
  void run_until(Predicate&& condition) {
    // Smaller than 16, so that `condition` is checked at least once even during an epoch of only 16
    // records.
    constexpr std::size_t kBatchSize = 13;
    for (int i = 0; i < 50'000 && !HasFatalFailure(); ++i) {
      step();
      if (scenario.records().size() - added_records < kBatchSize) continue;
      flush();
      if (condition()) return;
    }
    FAIL() << "the condition was never met";
  }
  [[nodiscard]] std::set<std::string> refs(const std::string& prefix) const {
    const auto names = lines(git_ok(repository, "for-each-ref --format='%(refname)' " + prefix));
    return {names.begin(), names.end()};
  }
  [[nodiscard]] store::ObjectId resolve_id(const std::string& revision) const {
    return *store::ObjectId::from_hex(lines(git_ok(repository, "rev-parse " + revision)).front());
  }
  // Returns the log of the ten minutes up to `revision`, without commit IDs or the root commit.
  [[nodiscard]] std::string recent_log(const std::string& revision) const {
    const std::string time = lines(git_ok(repository, "log -1 --format=%ct " + revision)).front();
    return git_ok(
        repository,
        "log --first-parent --min-parents=1 --format='%T %at %(trailers:key=Seq)' --since=" +
            std::to_string(std::stoll(time) - 600) + ' ' + revision);
  }
  // Adds records until all current full-resolution commits have expired.
  void run_until_epochs_expire() {
    std::set<std::string> before = refs("refs/epochs");
    const std::size_t initial_count = before.size();
    run_until([&] {
      before.merge(refs("refs/epochs"));
      return before.size() > initial_count;
    });
    run_until([&] {
      return std::ranges::none_of(before, [&](const std::string& name) {
        return std::filesystem::exists(repository + '/' + name);
      });
    });
  }
  void crash_domain(DomId domid) {
    const Seq seq = scenario.last_seq() + 1;
    scenario.start("boot-0");  // Reserves the sequence number.
    ++added_records;
    const auto result = writer->add(store::StateRecord{
        .seq = seq,
        .time_us = 1'700'000'000'000'000 + static_cast<std::int64_t>(seq) * scenario.time_step_us,
        .change = store::DomainShutdown{.domid = domid, .seen = true, .reason = 3},
        .request = {}});
    ASSERT_TRUE(result) << result.error().message;
    publish();
  }

  // Creates the pin "pin1" at a revision that is preceded by ten minutes of full-resolution commits
  // on `main`.
  void create_test_pin() {
    run_until([&] {
      return refs("refs/epochs").size() > 1 &&
             lines(git_ok(repository, "rev-list --first-parent main --not rollup/1m")).size() > 11;
    });
    ASSERT_TRUE(writer->pin("pin1", resolve_id("main")));
  }

  std::mt19937_64 random{3};
  std::function<void()> step = [this] { scenario.random_step(random); };
};

TEST_F(HistoryPinsTest, PinKeepsTenMinutesOfCommitsAfterEpochExpires) {
  create_test_pin();
  const std::string before = recent_log("main");
  run_until_epochs_expire();
  EXPECT_EQ(recent_log("refs/pinned/pin1"), before);
  EXPECT_EQ(fsck_errors(repository), "");
  const std::string root = git_ok(repository, "log --max-parents=0 --format=%s refs/pinned/pin1");
  EXPECT_TRUE(root.starts_with("snapshot: full tree at #")) << root;
  // The pin is self-contained, and nothing else depends on it.
  reopen();
  EXPECT_EQ(recent_log("refs/pinned/pin1"), before);
  ASSERT_TRUE(writer->unpin("pin1"));
  EXPECT_EQ(refs("refs/pinned").size(), 0U);
  EXPECT_EQ(fsck_errors(repository), "");
}

// Regression test. A pin's commits are copied when their epoch expires. If the copies for two pins
// started at the same commit, they were copied endlessly and deleted together. Pins "one" and "two"
// also end at the same commit.
TEST_F(HistoryPinsTest, Bug_PinsOfSameRevisionAreIndependent) {
  for (int i = 0; i < 5; ++i) scenario.write("/a/" + std::to_string(i), "1");
  flush();
  const std::string before = recent_log("main");
  for (const std::string name : {"one", "two"}) ASSERT_TRUE(writer->pin(name, resolve_id("main")));
  ASSERT_TRUE(writer->pin("first", resolve_id("main~4")));
  run_until_epochs_expire();
  std::set<std::string> roots;
  for (const std::string name : {"one", "two", "first"}) {
    const std::string root = "log --max-parents=0 --format=%H%n%B refs/pinned/" + name;
    EXPECT_NE(git_ok(repository, root).find("Reason: pinned " + name), std::string::npos);
    roots.insert(lines(git_ok(repository, root)).front());
  }
  EXPECT_EQ(roots.size(), 3U);
  EXPECT_EQ(recent_log("refs/pinned/one"), before);
  ASSERT_TRUE(writer->unpin("one"));
  reopen();
  EXPECT_EQ(recent_log("refs/pinned/two"), before);
  run_until_epochs_expire();  // This also deletes the packs of the removed pin.
  EXPECT_EQ(recent_log("refs/pinned/two"), before);
  EXPECT_EQ(fsck_errors(repository), "");
}

TEST_F(HistoryPinsTest, Bug_RejectsPinWhileEpochIsBeingTruncated) {
  constexpr std::uint64_t kSize = 1U << 20U;
  scenario.time_step_us = 50'000;
  adjust_options = [](store::HistoryOptions& options) { options.max_size = 0; };
  reopen();
  for (int i = 0; i < 1500; ++i) {
    scenario.write("/a/" + std::to_string(i % 20), std::to_string(random()));
  }
  flush();
  adjust_options = [](store::HistoryOptions& options) { options.max_size = kSize; };
  reopen();
  while (refs("refs/epochs").empty()) ASSERT_TRUE(writer->maintain().value_or(false));
  const std::string epoch = *refs("refs/epochs").begin();
  const store::ObjectId end = resolve_id(epoch);
  const auto rejected = writer->pin("pin1", end);
  ASSERT_FALSE(rejected);
  EXPECT_NE(rejected.error().message.find("try again"), std::string::npos);
  while (writer->maintain().value_or(false)) {
  }
  ASSERT_NE(resolve_id(epoch), end);
  EXPECT_TRUE(writer->pin("pin1", resolve_id(epoch)));
}

TEST_F(HistoryPinsTest, RejectsInvalidPins) {
  scenario.write("/a", "1");
  flush();
  const auto rejected = [&](const std::string& name, const store::ObjectId& commit) {
    const auto result = writer->pin(name, commit);
    return !result && result.error().kind == Error::Kind::kRejected;
  };
  const store::ObjectId head = resolve_id("main");
  for (const std::string name :
       {"", "../heads/main", "a/b", "a..b", "1234", "x.lock", "-x", "crash-x", "a b", "a\n"}) {
    EXPECT_TRUE(rejected(name, head)) << name;
  }
  EXPECT_TRUE(rejected("x", resolve_id("main^{tree}")));
  EXPECT_TRUE(rejected("x", store::ObjectId{}));
  ASSERT_TRUE(writer->pin("x", head));
  EXPECT_TRUE(rejected("x", head));
  EXPECT_FALSE(writer->unpin("y"));
  EXPECT_FALSE(writer->unpin("../heads/main"));
  EXPECT_EQ(resolve_id("main"), head);
}

TEST_F(HistoryPinsTest, CrashCreatesPinAndCrashLoopEvictsNoOtherPins) {
  scenario.write("/local/domain/1/name", "web1");
  scenario.write("/local/domain/2/name", "../../heads/main");
  flush();
  ASSERT_TRUE(writer->pin("pin1", resolve_id("main")));
  crash_domain(2);
  for (int i = 0; i < 20; ++i) {
    crash_domain(1);
    scenario.write("/a", std::to_string(i));
    flush();
    const auto resumed = writer->add(
        store::StateRecord{.seq = scenario.last_seq() + 1,
                           .time_us = 1'800'000'000'000'000,
                           .change = store::DomainShutdown{.domid = 1, .seen = false, .reason = {}},
                           .request = {}});
    ASSERT_TRUE(resumed);
    scenario.start("boot-0");
    ++added_records;
  }
  const auto pins = refs("refs/pinned");
  EXPECT_EQ(pins.size(), 5U);
  EXPECT_TRUE(pins.contains("refs/pinned/pin1"));
  EXPECT_EQ(std::ranges::count_if(
                pins, [](const auto& pin) { return pin.starts_with("refs/pinned/crash-web1-"); }),
            3);
  EXPECT_EQ(log("-1 --format=%s refs/pinned/crash-web1-" + std::to_string(scenario.last_seq() - 2)),
            "web1 (dom1): shutdown crash\n");
}

TEST_F(HistoryPinsTest, EvictsOldestCrashPinAtSizeLimit) {
  constexpr DomId kCrashes = 45;
  scenario.time_step_us = 100'000'000;
  step = [this] {
    scenario.write("/a/" + std::to_string(random() % 20), std::to_string(random()));
  };
  run_until([&] { return refs("refs/epochs").size() >= 2; });
  ASSERT_TRUE(writer->pin("pin1", resolve_id("main")));
  for (DomId domid = 1; domid <= kCrashes; ++domid) {
    crash_domain(domid);
    for (int i = 0; i < 5; ++i) step();
    flush();
  }
  EXPECT_EQ(refs("refs/pinned").size(), kCrashes + 1U);
  run_until_epochs_expire();
  const auto pins = refs("refs/pinned");
  const auto has_pin = [&pins](const std::string& prefix) {
    return std::ranges::any_of(pins, [&](const auto& pin) { return pin.starts_with(prefix); });
  };
  EXPECT_TRUE(has_pin("refs/pinned/pin1"));
  EXPECT_TRUE(has_pin("refs/pinned/crash-dom" + std::to_string(kCrashes) + "-"));
  EXPECT_FALSE(has_pin("refs/pinned/crash-dom1-")) << pins.size();
  EXPECT_EQ(fsck_errors(repository), "");
}

TEST_F(HistoryPinsTest, WriterCrashWhileRewritingPinLosesNothing) {
  create_test_pin();
  const std::string before = recent_log("main");
  const std::string name = "refs/pinned/pin1";
  const store::ObjectId old = resolve_id(name);
  // Find the publish during which the pin's epoch expires, and save a copy of the repository from
  // just before it.
  const std::string original = repository;
  const std::string copy = scratch.path() + "/before.git";
  const auto copy_to = [](const std::string& from, const std::string& to) {
    std::filesystem::remove_all(to);
    std::filesystem::copy(from, to, std::filesystem::copy_options::recursive);
  };
  std::size_t first_record = 0;
  while (resolve_id(name) == old && !HasFailure()) {
    copy_to(repository, copy);
    first_record = added_records;
    for (int i = 0; i < 40; ++i) scenario.random_step(random);
    flush();
    for (int i = 0; i < 3 && writer->maintain().value_or(false); ++i) {
    }
  }
  repository = scratch.path() + "/trial.git";
  store::HistoryOptions options;
  options.repository = repository;
  options.host = "testhost";
  options.boot_id = "boot-0";
  options.sync = false;
  options.max_size = kSizeWithPins;
  bool reached_end = false;
  for (int fail_index = 0; !reached_end && !HasFailure(); fail_index += 1 + fail_index / 6) {
    SCOPED_TRACE(fail_index);
    copy_to(copy, repository);
    auto failing = store::test::FaultEnv::wrapping(*env);
    auto crashing_writer = *store::open_history_writer(failing, options);
    std::vector<store::Change> changes;
    for (std::size_t i = first_record; i < added_records; ++i) {
      ASSERT_TRUE(crashing_writer->add(scenario.records()[i].view(changes)));
    }
    failing.fail_at(fail_index);
    bool keep_going = crashing_writer->publish().has_value();
    for (int i = 0; i < 3 && keep_going; ++i)
      keep_going = crashing_writer->maintain().value_or(false);
    reached_end = !failing.fault_triggered();
    crashing_writer.reset();
    ASSERT_EQ(fsck_errors(repository), "");
    ASSERT_EQ(recent_log(name), before);
    reopen();
    ASSERT_EQ(fsck_errors(repository), "");
    ASSERT_EQ(recent_log(name), before);
  }
  EXPECT_TRUE(reached_end);
}

}  // namespace
}  // namespace vxs::history_test
