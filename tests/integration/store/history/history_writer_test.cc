#include <algorithm>
#include <filesystem>
#include <fstream>
#include <random>

#include "store/history/format/newest_seq.hh"
#include "tests/support/history/history_fixture.hh"
#include "tests/support/long_run.hh"
#include "tests/support/shared_memory.hh"

namespace vxs::history_test {
namespace {

using store::CommitKind;

using HistoryWriterTest = HistoryFixture;

TEST_F(HistoryWriterTest, FreshRepositoryIsValidAndPrivate) {
  EXPECT_EQ(repository_errors(repository), "");
  EXPECT_EQ(writer->durable_seq(), 0U);
  EXPECT_EQ(shell("find '" + repository + "' -type d ! -perm 0700").text, "");
  scenario.write("/a", "1");
  flush();
  EXPECT_EQ(shell("find '" + repository + "' -type f ! -perm 0600").text, "");
  EXPECT_EQ(shell("find '" + repository + "' -type d ! -perm 0700").text, "");
}

TEST_F(HistoryWriterTest, OneWriteIsOneCommitWithValueAndNewline) {
  scenario.write("/tool/example", "v1");
  flush();
  EXPECT_EQ(git_ok(repository, "show main:tool/example"), "v1\n");
  EXPECT_EQ(git_ok(repository, "show main:tool/.meta"), ". 1.0 n0\nexample 1.1 n0\n");
  EXPECT_EQ(writer->durable_seq(), 1U);
  EXPECT_EQ(repository_errors(repository), "");
  EXPECT_EQ(image_of_commit(repository, "main"), image_of(scenario.tree()));
}

TEST_F(HistoryWriterTest, TreesMatchModelForRandomRecords) {
  std::mt19937_64 random(42);
  std::map<Seq, TreeImage> expected;
  for (int i = 0; i < support::quick_or_full(120, 400); ++i) {
    scenario.random_step(random);
    if (const OwnedRecord& record = scenario.records().back();
        record.kind == OwnedRecord::Kind::kCommit) {
      TreeImage image = image_of(scenario.tree());
      const bool is_redundant =
          record.commit.kind == CommitKind::kSingle && record.commit.origin.domid != 0 &&
          record.changes[0].kind == store::ChangeKind::kWrite && image == expected.rbegin()->second;
      if (!is_redundant) expected[scenario.last_seq()] = std::move(image);
    }
    if (random() % 20 == 0) flush();
    if (random() % 50 == 0) {
      flush();
      reopen();
    }
  }
  flush();
  EXPECT_EQ(repository_errors(repository), "");
  std::size_t seen = 0;
  for (const std::string& line :
       lines(log("--first-parent --format='%H %(trailers:key=Seq,valueonly,separator=%x2c)'"))) {
    const Seq seq = std::stoull("0" + line.substr(41));
    if (seq == 0) continue;
    ++seen;
    ASSERT_EQ(image_of_commit(repository, line.substr(0, 40)), expected.at(seq)) << seq;
  }
  EXPECT_EQ(seen, expected.size());
}

TEST_F(HistoryWriterTest, SubjectsNameActorAndAction) {
  scenario.write("/local/domain/5/device/vif/0/state", "3", 5);
  scenario.write("/local/domain/5/device/vif/0/state", "4", 5);
  scenario.write("/tool/x", "two words", 5);
  scenario.set_perms("/tool/x", scenario.perms({{5, protocol::Access::kNone, 2},
                                                {0, protocol::Access::kRead, kIncarnationStale}}));
  scenario.remove("/local/domain/5/device", 5);
  scenario.write("/tool/x", "\x1b[31m\n", 5);
  flush();
  EXPECT_EQ(log("--reverse --format='%an <%ae>|%s' main"),
            "dom5 <dom5@testhost>|dom5: set vif0 frontend to Initialised\n"
            "dom5 <dom5@testhost>|dom5: set vif0 frontend to Connected\n"
            "dom5 <dom5@testhost>|dom5: create /tool/x \"two words\"\n"
            "dom0 <dom0@testhost>|dom0: perms /tool/x n5#2,r0#stale\n"
            "dom5 <dom5@testhost>|dom5: rm device\n"
            "dom5 <dom5@testhost>|dom5: write /tool/x \"two words\"→\"\\x1b[31m\\n\"\n");
}

TEST_F(HistoryWriterTest, TrailersDescribeRecord) {
  OwnedRecord& record = scenario.write("/a/b", "1");
  record.commit.origin.pid = 4711;
  record.commit.origin.uid = 3;
  record.commit.origin.incarnation = 12;
  record.commit.origin.command = "evil\nSeq: 99\x1b";
  record.commit.time_us = 1'797'719'736'909'123;
  flush();
  EXPECT_EQ(log("-1 --format=%B main"),
            "evil\\nSeq: 99\\x1b: create /a/b 1\n\n"
            "Seq: 1\nTime: 2026-12-19T22:35:36.909123Z\nDomain: 0\nIncarnation: 12\n"
            "Connection: 17 pid=4711 uid=3 command=evil\\nSeq: 99\\x1b\n"
            "Request: create+ /a \"\"\nRequest: create /a/b 1\nBoot: boot-0\n\n");
}

TEST_F(HistoryWriterTest, RecordsLeafBecomingDirectory) {
  scenario.write("/a", "kept");
  scenario.write("/a/b", "1");
  flush();
  EXPECT_EQ(log("-1 --format='%(trailers:key=Became-Directory,valueonly)' main"), "/a\n\n");
  EXPECT_EQ(git_ok(repository, "show main:a/.value"), "kept\n");
  EXPECT_EQ(image_of_commit(repository, "main"), image_of(scenario.tree()));
}

TEST_F(HistoryWriterTest, LongMessagesAreBounded) {
  std::vector<OwnedChange> changes;
  for (int i = 0; i < 300; ++i) {
    changes.push_back({store::ChangeKind::kCreate, "/n" + std::to_string(i), "1",
                       scenario.perms({{0, protocol::Access::kNone, 0}}), false});
  }
  scenario.commit(std::move(changes), CommitKind::kTransaction);
  flush();
  const std::string message = log("-1 --format=%B main");
  EXPECT_TRUE(message.starts_with("dom0: update 300 nodes: /n0, /n1 and 298 more\n")) << message;
  EXPECT_NE(message.find("Request: … and 236 more\n"), std::string::npos);
}

TEST_F(HistoryWriterTest, MergeHasBranchAsSecondParent) {
  scenario.write("/a", "1");      // Sequence number 1.
  scenario.write("/other", "1");  // Sequence number 2.
  scenario.commit({{store::ChangeKind::kWrite, "/a", "2", {}, false}}, CommitKind::kMerge, 3, 1);
  flush();
  const std::string one = log("-1 --format=%H --grep='^Seq: 1$' main");
  EXPECT_EQ(log("-1 --format=%s main"), "merge transaction 7: dom3: write /a 1→2\n");
  EXPECT_EQ(log("-1 --format=%s main^1"), "dom0: create /other 1\n");
  EXPECT_EQ(log("-1 --format=%s main^2"), "dom3: write /a 1→2\n");
  EXPECT_EQ(log("-1 --format=%H main^2^"), one);
  EXPECT_EQ(git(repository, "show main^2:other").status, 128);
  EXPECT_EQ(git_ok(repository, "show main:a"), "2\n");
  EXPECT_EQ(repository_errors(repository), "");
}

TEST_F(HistoryWriterTest, FailedTransactionNamesConflictingChange) {
  scenario.write("/a", "1");
  scenario.write("/a", "2", 4);
  scenario.conflict({{store::ChangeKind::kWrite, "/a", "9", {}, false}}, 3, 1, "/a", 2);
  flush();
  EXPECT_EQ(git_ok(repository, "ls-tree failed"), "");
  EXPECT_EQ(log("--grep=^Conflicts-With: main"), "");
  EXPECT_EQ(log("-1 --format='%s%n%(trailers:key=Conflicts-With)' failed^2"),
            "conflict in transaction 9: dom3: write /a 1→9\n"
            "Conflicts-With: seq=2 domain=0 request=READ path=/a\n\n");
  EXPECT_EQ(log("-1 --format=%s failed^2^"), "dom0: create /a 1\n");
  EXPECT_EQ(git_ok(repository, "show main:a"), "2\n");
  EXPECT_EQ(repository_errors(repository), "");
}

TEST_F(HistoryWriterTest, KeepsEveryFailedTransactionAndPreservesOtherRefs) {
  scenario.keep_versions = false;
  scenario.write("/a", "1");
  flush();
  git_ok(repository, "update-ref refs/tags/user main");
  git_ok(repository, "pack-refs --all");
  reopen();
  for (int i = 0; i < 60; ++i) scenario.conflict({}, 9, 1, "/a", 1);
  flush();
  EXPECT_EQ(lines(git_ok(repository, "rev-list --first-parent --merges failed")).size(), 60U);
  reopen();
  for (int i = 0; i < 1200; ++i) {
    scenario.conflict({}, static_cast<DomId>(100 + i % 40), 1, "/a", 1);
    if (i == 600) {
      flush();
      reopen();
    }
  }
  flush();
  EXPECT_EQ(lines(git_ok(repository, "rev-list --first-parent --merges failed")).size(), 1260U);
  EXPECT_EQ(git_ok(repository, "rev-parse refs/tags/user"), git_ok(repository, "rev-parse main"));
  EXPECT_EQ(repository_errors(repository), "");
  scenario.write("/a", "2");
  flush();
  EXPECT_EQ(git_ok(repository, "show main:a"), "2\n");
}

TEST_F(HistoryWriterTest, SplitsDirectoryWith513ChildrenInSeparateCommit) {
  scenario.keep_versions = false;
  for (int i = 0; i < 400; ++i) scenario.write("/big/" + std::to_string(i), "v");
  for (int i = 0; i < 112; ++i) scenario.write("/big/key" + std::to_string(i) + "/x", "v");
  flush();
  EXPECT_EQ(log("--oneline --grep='^split' main"), "");
  scenario.write("/big/last", "v");
  flush();
  EXPECT_EQ(log("-1 --format='%s|%(trailers:key=After-Seq,valueonly,separator=%x20)' main"),
            "history: split /big into buckets|513\n");
  EXPECT_EQ(writer->durable_seq(), 513U);
  EXPECT_EQ(git_ok(repository, "show main:big/~3xx/399"), "v\n");
  EXPECT_EQ(image_of_commit(repository, "main"), image_of(scenario.tree()));
  EXPECT_EQ(image_of_commit(repository, "main^"), image_of(scenario.tree()));
  // The directory keeps its buckets even after it has been emptied and the writer restarted.
  for (int i = 0; i < 400; ++i) scenario.remove("/big/" + std::to_string(i));
  for (int i = 0; i < 112; ++i) scenario.remove("/big/key" + std::to_string(i));
  scenario.remove("/big/last");
  flush();
  reopen();
  EXPECT_EQ(writer->durable_seq(), scenario.last_seq());
  scenario.write("/big/7", "again");
  flush();
  EXPECT_EQ(git_ok(repository, "show main:big/~0xx/7"), "again\n");
  EXPECT_EQ(image_of_commit(repository, "main"), image_of(scenario.tree()));
  EXPECT_EQ(repository_errors(repository), "");
}

TEST_F(HistoryWriterTest, Bug_SplitsDirectoryLaterAfterTransient513Children) {
  for (int i = 0; i < 512; ++i) scenario.write("/tool/n" + std::to_string(i), "");
  auto changes = scenario.write_changes(scenario.tree(), "/tool/more", "");
  changes.push_back({store::ChangeKind::kRemove, "/tool/n0", "", {}, false});
  scenario.commit(std::move(changes), CommitKind::kTransaction);
  flush();
  EXPECT_EQ(git(repository, "cat-file -e main:tool/more").status, 0);
  scenario.write("/tool/n0", "");
  flush();
  EXPECT_NE(git(repository, "cat-file -e main:tool/more").status, 0);
  EXPECT_EQ(image_of_commit(repository, "main"), image_of(scenario.tree()));
}

TEST_F(HistoryWriterTest, HandlesHundredThousandChildren) {
#if defined(VXS_ASAN) || defined(VXS_TSAN)
  constexpr int kThousands = 15;
#else
  const int kThousands = support::quick_or_full(15, 100);
#endif
  scenario.keep_versions = false;
  for (int i = 0; i < kThousands; ++i) {
    std::vector<OwnedChange> changes;
    if (i == 0) changes = scenario.write_changes(scenario.tree(), "/huge", "");
    for (int j = 0; j < 1000; ++j) {
      changes.push_back({store::ChangeKind::kCreate, "/huge/n" + std::to_string(i * 1000 + j), "1",
                         scenario.perms({{0, protocol::Access::kNone, 0}}), false});
    }
    scenario.commit(std::move(changes), CommitKind::kTransaction);
  }
  flush();
  EXPECT_EQ(image_of_commit(repository, "main"), image_of(scenario.tree()));
}

TEST_F(HistoryWriterTest, HandlesPathWithThousandComponents) {
  std::string path;
  for (int i = 0; i < 1000; ++i) path += "/d";
  scenario.write(path, "deep");
  scenario.write(path, "deeper");
  scenario.remove("/d/d/d/d");
  scenario.write(path, "again");
  flush();
  EXPECT_EQ(image_of_commit(repository, "main"), image_of(scenario.tree()));
  EXPECT_EQ(fsck_errors(repository), "");
  reopen();
  scenario.write(path, "after a restart");
  flush();
  EXPECT_EQ(image_of_commit(repository, "main"), image_of(scenario.tree()));
}

TEST_F(HistoryWriterTest, CommitterTimeFollowsOnlyALargeCorrection) {
  for (const std::int64_t time : {2'000'000'000, 1'800'000'000, 1'799'999'000, 1'800'000'100}) {
    scenario.write("/a", std::to_string(time)).commit.time_us = time * 1'000'000;
    flush();
    reopen();
  }
  EXPECT_EQ(log("--format=%ct --grep=^Seq: main"),
            "1800000100\n1800000000\n1800000000\n2000000000\n");
  EXPECT_EQ(log("--since=@1800000050 --format=%at main"), "1800000100\n");
  EXPECT_NE(git_ok(repository, "cat-file -p main").find("\nlatest 2000000000\n"),
            std::string::npos);
  EXPECT_EQ(repository_errors(repository), "");
}

TEST_F(HistoryWriterTest, CommitterTimeIgnoresAnUnsetClock) {
  scenario.write("/a", "1").commit.time_us = 2'000'000'000'000'000;
  scenario.write("/a", "2").commit.time_us = 1'000'000'000'000'000;
  scenario.write("/a", "3").commit.time_us = -5;
  flush();
  reopen();
  scenario.write("/a", "4").commit.time_us = 1'500'000'000'000'000;
  flush();
  EXPECT_EQ(log("--reverse --format='%at %ct' --grep=^Seq: main"),
            "2000000000 2000000000\n1000000000 2000000000\n0 2000000000\n1500000000 2000000000\n");
  EXPECT_EQ(repository_errors(repository), "");
}

TEST_F(HistoryWriterTest, RejectsInconsistentRecordWithoutSideEffects) {
  scenario.write("/a", "1");
  flush();
  OwnedRecord bad = scenario.records().front();
  bad.commit.seq = 2;
  bad.changes = {{store::ChangeKind::kWrite, "/a", "half", {}, false},
                 {store::ChangeKind::kWrite, "/missing", "x", {}, false}};
  std::vector<store::Change> changes;
  const auto result = writer->add(bad.view(changes));
  ASSERT_FALSE(result);
  EXPECT_EQ(result.error().kind, Error::Kind::kRejected);
  scenario.write("/a", "2");
  flush();
  EXPECT_EQ(image_of_commit(repository, "main"), image_of(scenario.tree()));
}

TEST_F(HistoryWriterTest, IgnoresDuplicateRecords) {
  for (int i = 0; i < 5; ++i) scenario.write("/a", std::to_string(i));
  flush();
  const std::string head = git_ok(repository, "rev-parse main");
  reopen();
  for (const OwnedRecord& record : scenario.records()) add(record);
  publish();
  EXPECT_EQ(git_ok(repository, "rev-parse main"), head);
}

TEST_F(HistoryWriterTest, DurableSeqIncludesRecordsWithoutCommitAfterRestart) {
  scenario.write("/a", "1");
  scenario.start("boot-9");
  scenario.conflict({}, 3, 1, "/a", 1);
  flush();
  EXPECT_EQ(writer->durable_seq(), 3U);
  reopen();
  EXPECT_EQ(writer->durable_seq(), 3U);
  scenario.write("/a", "2");
  flush();
  EXPECT_EQ(log("-1 --format='%(trailers:key=Boot,valueonly)' main"), "boot-9\n\n");
  reopen();
  EXPECT_EQ(writer->durable_seq(), 4U);
}

// Unless the file system is a journalling one, a power cut can keep the update of the `last-seq`
// file but lose the update of `main`.
TEST_F(HistoryWriterTest, Bug_RecoversIfPowerCutKeepsLastSeqButLosesHead) {
  const std::string main = repository + "/refs/heads/main", before = scratch.path() + "/before";
  scenario.write("/a", "1");
  scenario.start("boot-9");
  scenario.conflict({}, 3, 1, "/a", 1);
  flush();
  std::filesystem::copy_file(main, before);
  scenario.write("/a", "2");
  flush();
  writer.reset();
  std::filesystem::rename(before, main);
  EXPECT_EQ(store::newest_history_seq(*env, repository), 4U);
  reopen();
  EXPECT_EQ(writer->durable_seq(), 4U);
  EXPECT_TRUE(writer->take_warnings().empty());
  add(scenario.write("/a", "3"));
  publish();
  EXPECT_EQ(log("-1 --format='%(trailers:key=Boot,valueonly)' main"), "boot-9\n\n");
}

TEST_F(HistoryWriterTest, StateRecordsAdvanceDurableSeqWithoutCommits) {
  scenario.write("/a", "1");
  flush();
  const std::string head = git_ok(repository, "rev-parse main");
  for (Seq seq = 2; seq <= 4; ++seq) {
    const auto result =
        writer->add(store::StateRecord{seq, 5, store::DomainDiscovered{.domid = 7}});
    ASSERT_TRUE(result) << result.error().message;
  }
  publish();
  EXPECT_EQ(writer->durable_seq(), 4U);
  EXPECT_EQ(git_ok(repository, "rev-parse main"), head);
  reopen();
  EXPECT_EQ(writer->durable_seq(), 4U);
}

TEST_F(HistoryWriterTest, StaleLocksAndTemporaryFilesAreRemovedAtStart) {
  scenario.write("/a", "1");
  flush();
  for (const char* name : {"/refs/heads/main.lock", "/packed-refs.lock", "/vxenstored/tmp/pack-1",
                           "/objects/pack/pack-0123.pack", "/objects/pack/pack-0123.keep"}) {
    std::ofstream(repository + name) << "junk";
  }
  reopen();
  scenario.write("/a", "2");
  flush();
  EXPECT_EQ(git_ok(repository, "show main:a"), "2\n");
  EXPECT_EQ(shell("ls '" + repository + "/vxenstored/tmp' '" + repository +
                  "/objects/pack' | grep -c -e pack-1$ -e 0123")
                .text,
            "0\n");
}

TEST_F(HistoryWriterTest, SameRecordsGiveTheSameCommitIds) {
  std::mt19937_64 random(7);
  for (int i = 0; i < 300; ++i) scenario.random_step(random);
  flush();
  const std::string expected_head = git_ok(repository, "rev-parse main");
  const std::string expected_conflicts =
      git_ok(repository, "rev-list --first-parent --merges failed");
  for (int variant = 0; variant < 3; ++variant) {
    const support::TempDir other(support::scratch_parent());
    repository = other.path() + "/again.git";
    reopen();
    for (const OwnedRecord& record : scenario.records()) {
      add(record);
      if (random() % 10 == 0) publish();
      if (variant > 0 && random() % 15 == 0) {
        if (variant == 1) publish();
        reopen();  // Variant 2 loses the unpublished records, which are then replayed.
        for (const OwnedRecord& old : scenario.records()) {
          if (&old == &record) break;
          add(old);
        }
        add(record);
      }
    }
    publish();
    EXPECT_EQ(git_ok(repository, "rev-parse main"), expected_head);
    EXPECT_EQ(git_ok(repository, "rev-list --first-parent --merges failed"), expected_conflicts);
    EXPECT_EQ(repository_errors(repository), "");
    writer.reset();
  }
}

// Failover in an HA store: the new leader has the failed leader's records and latest commits.
TEST_F(HistoryWriterTest, OtherHostProducesSameCommitsFromReplicatedRecords) {
  scenario.write("/a", "1");
  flush();
  const support::TempDir other(support::scratch_parent());
  ASSERT_EQ(shell("cp -r '" + repository + "' '" + other.path() + "/history.git'").status, 0);
  scenario.write("/a", "2");
  flush();
  const std::string expected_head = git_ok(repository, "rev-parse main");
  repository = other.path() + "/history.git";
  adjust_options = [](store::HistoryOptions& options) {
    options.host = "other";
    options.boot_id = "boot-1";
  };
  reopen();
  --added_records;
  flush();
  EXPECT_EQ(git_ok(repository, "rev-parse main"), expected_head);
  scenario.start("boot-1");
  scenario.write("/a", "3");
  flush();
  EXPECT_EQ(log("-2 --format='%ae %ce' main"),
            "dom0@other vxenstored@other\ndom0@testhost vxenstored@testhost\n");
  writer.reset();
}

TEST_F(HistoryWriterTest, StockGitCanLogBlameAndClone) {
  std::mt19937_64 random(3);
  for (int i = 0; i < 200; ++i) scenario.random_step(random);
  scenario.write("/tool/" + std::string(300, 'x'), std::string("nul\0esc\x1b\nutf8 \xc3\xbc", 15));
  scenario.write("/tool/plain", "1");
  flush();
  for (const char* command :
       {"log -p main", "log --graph --oneline --all", "log --stat main", "blame main -- tool/.meta",
        "blame main -- tool/plain", "log --full-history --oneline main -- tool/plain"}) {
    const Output output = git(repository, command);
    EXPECT_EQ(output.status, 0) << command << output.text;
    EXPECT_FALSE(output.text.empty()) << command;
  }
  const std::string clone = scratch.path() + "/clone";
  EXPECT_EQ(shell("git clone -q '" + repository + "' '" + clone + "'").text, "");
  EXPECT_EQ(git_ok(clone, "status --porcelain"), "");
  EXPECT_EQ(image_of_commit(clone, "HEAD"), image_of(scenario.tree()));
  EXPECT_EQ(shell("git clone -q --mirror '" + repository + "' '" + clone + ".git'").text, "");
  EXPECT_EQ(fsck_errors(clone + ".git"), "");
}

}  // namespace
}  // namespace vxs::history_test
