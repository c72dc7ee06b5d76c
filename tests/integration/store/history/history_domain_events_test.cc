// Checks how domain events (introduced, shutdown, resumed, released) appear in stock git.
#include "store/history/reader/check.hh"
#include "store/history/reader/repository.hh"
#include "tests/support/history/history_fixture.hh"
#include "tests/support/shared_memory.hh"

namespace vxs::history_test {
namespace {

using store::DomainDiscovered;
using store::DomainIntroduced;
using store::DomainRemoved;
using store::DomainShutdown;

constexpr std::int64_t kStart = 1'797'719'736'909'123;  // 2026-12-19T22:35:36.909123Z
constexpr std::array<std::uint8_t, 16> kHandle{0x1a, 0x2b, 0x3c, 0x4d, 5,  6,  7,  8,
                                               9,    10,   11,   12,   13, 14, 15, 0xff};

class HistoryDomainEventsTest : public HistoryFixture {
 protected:
  HistoryDomainEventsTest() {
    scenario.write("/local/domain/1/name", "web1");
    flush();
    next_seq = scenario.last_seq() + 1;
  }
  void add_all(const std::vector<store::StateChange>& changes) {
    for (const store::StateChange& change : changes) {
      const auto result = writer->add(
          store::StateRecord{.seq = next_seq,
                             .time_us = kStart + static_cast<std::int64_t>(next_seq) * 1'000'000,
                             .change = change,
                             .request = {}});
      ASSERT_TRUE(result) << result.error().message;
      ++next_seq;
    }
  }
  std::vector<store::StateChange> lifecycle() const {
    return {DomainDiscovered{.domid = 1, .incarnation = 7, .handle = kHandle},
            DomainIntroduced{.domid = 1, .incarnation = 7, .connection = 4, .handle = kHandle},
            DomainIntroduced{.domid = 1, .incarnation = 7, .connection = 4, .handle = kHandle},
            DomainShutdown{.domid = 1, .seen = true, .reason = 3}, DomainRemoved{.domid = 1}};
  }
  void expect_valid_history() {
    EXPECT_EQ(repository_errors(repository), "");
    const auto opened = *open_with_index(repository);
    (void)store::reader::check_history(
        opened, [](const store::reader::Finding& finding) { ADD_FAILURE() << finding.message; });
    EXPECT_EQ(image_of_commit(repository, "main"), image_of(scenario.tree()));
  }

  Seq next_seq = 0;
};

TEST_F(HistoryDomainEventsTest, RecordsIntroductionCrashAndRelease) {
  add_all(lifecycle());
  publish();
  EXPECT_EQ(log("--reverse --format='%an|%s' main -- .special/domains"),
            "vxenstored|web1 (dom1): introduced\n"
            "vxenstored|web1 (dom1): shutdown crash\n"
            "vxenstored|web1 (dom1): released\n");
  EXPECT_EQ(git_ok(repository, "show main~1:.special/domains/~0xx/1"),
            "incarnation 7\n"
            "uuid 1a2b3c4d-0506-0708-090a-0b0c0d0e0fff\n"
            "introduced 2026-12-19T22:35:39.909123Z\n"
            "shutdown 2026-12-19T22:35:41.909123Z crash\n");
  const std::string patch = log("-p --format=%H -1 main~1 -- .special/domains");
  EXPECT_NE(patch.find("\n+shutdown 2026-12-19T22:35:41.909123Z crash\n"), std::string::npos)
      << patch;
  EXPECT_EQ(git_ok(repository, "ls-tree --name-only main .special/"),
            ".special/introduceDomain\n.special/releaseDomain\n");
  EXPECT_EQ(log("-1 --format=%B main~1"),
            "web1 (dom1): shutdown crash\n\nSeq: 5\nTime: 2026-12-19T22:35:41.909123Z\nDomain: 1\n"
            "Incarnation: 7\nDomain-Event: shutdown crash\nBoot: boot-0\n\n");
  expect_valid_history();
}

TEST_F(HistoryDomainEventsTest, RecordsResumeAndNewInstanceReleasesPrevious) {
  add_all({DomainIntroduced{.domid = 150, .incarnation = 7}, DomainShutdown{150, true, 2},
           DomainShutdown{150, false}, DomainShutdown{150, true, 77},
           DomainDiscovered{.domid = 150, .incarnation = 9}, DomainRemoved{150}});
  publish();
  EXPECT_EQ(log("--reverse --format=%s main -- .special/domains/~1xx/150"),
            "dom150: introduced\ndom150: shutdown suspend\ndom150: resumed\n"
            "dom150: shutdown reason-77\ndom150: released\n");
  expect_valid_history();
}

TEST_F(HistoryDomainEventsTest, RecordsShutdownOfDomainWithoutIntroduction) {
  add_all({DomainShutdown{.domid = 3, .seen = true, .reason = 3}});
  publish();
  EXPECT_EQ(git_ok(repository, "show main:.special/domains/~0xx/3"),
            "shutdown 2026-12-19T22:35:38.909123Z crash\n");
  add_all({DomainShutdown{.domid = 4, .seen = true}});  // Older journals record no shutdown reason.
  publish();
  EXPECT_EQ(log("-1 --format=%s main"), "dom4: shutdown unknown\n");
  expect_valid_history();
}

TEST_F(HistoryDomainEventsTest, HandleChangeUpdatesExistingDomainFile) {
  const DomainDiscovered changed{.domid = 1, .incarnation = 7, .handle = {0xa1}};
  add_all({DomainIntroduced{.domid = 1, .incarnation = 7, .handle = kHandle}, changed, changed});
  publish();
  EXPECT_EQ(log("--reverse --format=%s main -- .special/domains"),
            "web1 (dom1): introduced\nweb1 (dom1): uuid-changed\n");
  const std::string suffix = "\nintroduced 2026-12-19T22:35:38.909123Z\n";
  EXPECT_EQ(git_ok(repository, "show main:.special/domains/~0xx/1"),
            "incarnation 7\nuuid a1000000-0000-0000-0000-000000000000" + suffix);
  const std::vector<store::DomainSnapshot> current_domains{
      {.domid = 1, .incarnation = 7, .handle = {0xa2}}};
  ASSERT_TRUE(writer->add_snapshot(scenario.tree(), next_seq + 9, kStart, next_seq, next_seq + 9,
                                   10, "disk full", current_domains));
  publish();
  EXPECT_EQ(git_ok(repository, "show main:.special/domains/~0xx/1"),
            "incarnation 7\nuuid a2000000-0000-0000-0000-000000000000" + suffix);
  expect_valid_history();
}

TEST_F(HistoryDomainEventsTest, SnapshotContainsCurrentDomains) {
  add_all({DomainIntroduced{.domid = 1, .incarnation = 7}, DomainIntroduced{.domid = 2}});
  const std::string before = [&] {
    publish();
    return git_ok(repository, "show main:.special/domains/~0xx/1");
  }();
  const std::vector<store::DomainSnapshot> current_domains{
      {.domid = 1, .incarnation = 7, .is_shut_down = true},
      {.domid = 5, .incarnation = 90, .handle = kHandle}};
  ASSERT_TRUE(writer->add_snapshot(scenario.tree(), next_seq + 9, kStart, next_seq, next_seq + 9,
                                   10, "disk full", current_domains));
  publish();
  EXPECT_EQ(git_ok(repository, "show main:.special/domains/~0xx/1"),
            before + "shutdown unknown unknown\n");
  EXPECT_EQ(git_ok(repository, "show main:.special/domains/~0xx/5"),
            "incarnation 90\nuuid 1a2b3c4d-0506-0708-090a-0b0c0d0e0fff\nintroduced unknown\n");
  EXPECT_NE(git(repository, "cat-file -e main:.special/domains/~0xx/2").status, 0);
  expect_valid_history();
}

// After a crash, the writer receives all records after the last published one again.
TEST_F(HistoryDomainEventsTest, CommitsAreIndependentOfRestartPoint) {
  const Seq first = next_seq;
  add_all(lifecycle());
  publish();
  const std::string expected = git_ok(repository, "rev-parse main");
  const std::size_t count = lifecycle().size();
  for (std::size_t restart_index = 0; restart_index < count; ++restart_index) {
    const support::TempDir other(support::scratch_parent());
    repository = other.path() + "/again.git";
    reopen();
    for (const OwnedRecord& record : scenario.records()) add(record);
    next_seq = first;
    const auto changes = lifecycle();
    const auto middle = changes.begin() + static_cast<std::ptrdiff_t>(restart_index);
    add_all({changes.begin(), middle});
    publish();
    reopen();
    add_all({middle, changes.end()});
    publish();
    EXPECT_EQ(git_ok(repository, "rev-parse main"), expected) << restart_index;
    writer.reset();
  }
}

}  // namespace
}  // namespace vxs::history_test
