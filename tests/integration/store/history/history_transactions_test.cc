// Tests how the history records transactions, and how its readers select and present them.
#include <gmock/gmock.h>

#include "store/history/format/transaction_steps.hh"
#include "store/history/reader/attempts.hh"
#include "store/history/reader/revision_lookup.hh"
#include "store/history/reader/secret_scan.hh"
#include "tests/support/history/history_fixture.hh"

namespace vxs::history_test {
namespace {

class HistoryTransactionsTest : public HistoryFixture {
 protected:
  using Exposure = store::reader::Exposure;
  using Source = store::reader::LogSource;
  using Seqs = std::vector<Seq>;
  using Type = protocol::MessageType;

  HistoryTransactionsTest() {
    scenario.write("/a", "none");
    scenario.write("/b", "0");
  }

  static OwnedChange set(std::string path, std::string value) {
    return {.path = std::move(path), .value = std::move(value), .perms = {}};
  }
  store::TransactionDetails details(std::vector<store::TransactionStep> steps) {
    const auto& kept = steps_.emplace_back(std::move(steps));
    return {.started_us = 1'700'000'000'000'001,
            .steps = kept,
            .step_count = static_cast<std::uint32_t>(kept.size())};
  }
  store::CommitRecord& commit(std::vector<OwnedChange> changes, DomId domid = 0) {
    return scenario.commit(std::move(changes), store::CommitKind::kMerge, domid, 2).commit;
  }
  store::AttemptRecord& fail(DomId domid = 0) {
    store::AttemptRecord& record = scenario.conflict({}, domid, 2, "/b", 2).conflict;
    record.details = details({{Type::kRead, "/seen", {}, "1"}});
    return record;
  }
  void limit_rate() {
    adjust_options = [](store::HistoryOptions& options) { options.squash_rate = 1; };
    reopen();
    scenario.time_step_us = 1;
  }

  store::reader::Repository open() {
    flush();
    return open_with_index(repository).value();
  }
  Seqs select(Source source, std::string path = "") {
    const auto opened = open();
    filter_.source = source;
    filter_.path = std::move(path);
    Seqs seqs;
    EXPECT_TRUE(walk_log(opened, *opened.main_head(), filter_, [&](const auto& found) {
      seqs.push_back(found.seq());
      return true;
    }));
    return seqs;
  }
  Exposure scan(const std::string& rule) {
    flush();
    store::RepositoryFiles files(*env, repository, false);
    return store::reader::SecretScanner(repository, store::Redaction({rule}))
        .scan(store::read_epochs(files)->back())
        .value();
  }

  store::reader::LogFilter filter_;
  std::deque<std::vector<store::TransactionStep>> steps_;
};

TEST_F(HistoryTransactionsTest, MergeShowsItsEffectStepsAndOverwrites) {
  scenario.write("/a", "libvirt");
  auto& record = commit({set("/a", "none"), set("/b", "1")});
  record.details = details({{Type::kRead, "/c", protocol::ErrorCode::kNoent},
                            {Type::kRead, "/d", {}, "ENOENT"},
                            {Type::kMkdir, "/a"},
                            {Type::kWrite, "/a", {}, "none"},
                            {Type::kWrite, "/b", {}, "1"},
                            {Type::kDirectory, "/", {}, {"a\0b\0", 4}}});
  record.details.step_count += 2;
  const store::Overwrite overwrite{3, 0, "/a"};
  record.details.overwrites = {&overwrite, 1};
  const auto merge = read_record(open(), 4).value();
  EXPECT_TRUE(merge.is_merge());
  EXPECT_THAT(log("-1 --format=%B main"),
              testing::HasSubstr("Started: 2023-11-14T22:13:20.000001Z\n"
                                 "Request: write /a libvirt→none\n"
                                 "Request: write /b 0→1\n"
                                 "Step: read /c ENOENT\n"
                                 "Step: read /d = ENOENT\n"
                                 "Step: mkdir /a\n"
                                 "Step: write write\n"
                                 "Step: directory / = a,b\n"
                                 "Step: … and 2 more\n"
                                 "Overwrote: seq=3 domain=0 path=/a\n"));
  const std::vector<store::StepTrailer> expected{
      {"read", "/c", "", "ENOENT"}, {"read", "/d", "ENOENT"}, {"mkdir", "/a"},
      {"write", "/a", "none"},      {"write", "/b", "1"},     {"directory", "/", "a,b"}};
  EXPECT_EQ(expand_steps(merge.message).steps, expected);
  EXPECT_EQ(expand_steps(merge.message).unlisted_count, 2U);

  commit({set("/b", "2")});
  filter_.only_transactions = true;
  EXPECT_EQ(select(Source::kAll), (Seqs{5, 4}));
  filter_.only_overwrites = true;
  EXPECT_EQ(select(Source::kAll), Seqs{4});
}

TEST_F(HistoryTransactionsTest, MergeWithoutRequestsGetsOldValuesFromMain) {
  scenario.write("/a", "libvirt");
  commit({set("/a", "none")});
  flush();
  const std::string id =
      git_ok(repository, "cat-file commit main | grep -v ^Request: | git --git-dir " + repository +
                             " hash-object -t commit -w --stdin");
  const auto opened = open();
  const auto merge = read_commit(opened, opened.expand(id.substr(0, 40)).value()).value();
  EXPECT_EQ(merge.subject, "merge transaction 7: dom0: write /a libvirt→none");
  EXPECT_EQ(merge.message.requests.at(0).format(), "write /a libvirt→none");
}

TEST_F(HistoryTransactionsTest, LogInterleavesBranchesAndMatchesReadsAndRepeatedValues) {
  Seqs all{2, 1}, failed, written{1};
  for (int i = 0; i < 100; ++i) {
    const bool fails = i % 3 != 1;
    const Seq seq = fails ? fail().seq : scenario.write("/a", "none").commit.seq;
    for (Seqs* list : {&all, fails ? &failed : &written}) list->insert(list->begin(), seq);
  }
  EXPECT_EQ(select(Source::kAll), all);
  EXPECT_EQ(select(Source::kFailed), failed);
  EXPECT_EQ(select(Source::kAll, "/seen"), failed);
  EXPECT_EQ(select(Source::kAll, "/a"), written);
  EXPECT_EQ(select(Source::kApplied, "/seen"), Seqs{});
  filter_.after_seq = 50;
  filter_.up_to_seq = 53;
  EXPECT_EQ(select(Source::kAll), (Seqs{53, 52, 51}));
}

TEST_F(HistoryTransactionsTest, FindsRetryChainFromEachAttempt) {
  fail();
  fail().outcome = store::AttemptOutcome::kRefused;
  fail().details.retry = {3, 3, 2};
  auto& last = commit({set("/b", "1")});
  last.details = details({});
  last.details.retry = {5, 3, 3};
  const auto opened = open();
  for (const Seq seq : Seqs{3, 5, 6}) {
    const auto chain = find_attempts(opened, read_record(opened, seq).value()).value();
    EXPECT_TRUE(chain.is_complete);
    ASSERT_EQ(chain.attempts.size(), 3U);
    EXPECT_EQ(chain.attempts.back().outcome(), "committed");
  }
  EXPECT_EQ(log("--grep='^Outcome: refused ENOSPC' --format='%(trailers:key=Seq)' failed"),
            "Seq: 4\n\n");

  const Seq first = fail().seq;
  const Seq missing = scenario.start("boot-0").start.seq;
  fail().details.retry = {missing, first, 3};
  EXPECT_FALSE(find_attempts(open(), read_record(open(), first).value())->is_complete);
}

TEST_F(HistoryTransactionsTest, SquashedRecordsKeepTheirSteps) {
  limit_rate();
  for (int i = 0; i < 10; ++i) {
    commit({set("/b", "1")}, 5).details =
        details({{Type::kRead, "/a", {}, "x"}, {Type::kWrite, "/b", {}, "1"}});
  }
  const std::vector<store::StepTrailer> expected{{"read", "/a", "x"}, {"write", "/b", "1"}};
  filter_.only_transactions = true;
  const Seqs seqs = select(Source::kApplied);
  EXPECT_EQ(seqs.size(), 10U);
  for (const Seq seq : seqs) {
    const auto record = read_record(open(), seq).value();
    EXPECT_EQ(expand_steps(record.message).steps, expected);
  }
  EXPECT_NE(log("--grep=^Squashed: main"), "");
}

TEST_F(HistoryTransactionsTest, OneMarkerReportsOmittedAttempts) {
  limit_rate();
  for (int i = 0; i < 50; ++i) fail(5);
  const Seq last_recorded = select(Source::kFailed).at(0);
  EXPECT_EQ(log("--grep='^Marker: omit' --format=%s failed"),
            "history: omit failed transactions of dom5\n");
  filter_.after_seq = 40;
  const auto omissions = find_omitted_attempts(open(), filter_).value();
  ASSERT_EQ(omissions.size(), 1U);
  EXPECT_EQ(omissions[0].first_seq, last_recorded + 1);
  EXPECT_THAT(omissions[0].describe(), testing::HasSubstr("dom5 were not recorded (above commit"));
  filter_.since_us = omissions[0].start_us + 2 * store::kOmissionPeriodUs;
  EXPECT_TRUE(find_omitted_attempts(open(), filter_)->empty());
  EXPECT_EQ(repository_errors(repository), "");
}

TEST_F(HistoryTransactionsTest, RedactionCoversSteps) {
  const std::string target = "iscsi://u%hunter2" + std::string(60, 'p') + "@h";
  fail().details = details({{Type::kRead, "/params", {}, target}});
  EXPECT_EQ(scan("credentials"), Exposure::kNone);
  EXPECT_EQ(log("--grep=hunter2 failed"), "");

  const auto secrets = details(
      {{Type::kRead, "/x", {}, "hunter2"}, {Type::kRead, "/params", {}, "rbd:a:key=hunter2"}});
  fail().details = secrets;
  EXPECT_EQ(scan("/x"), Exposure::kCertain);
  EXPECT_EQ(scan("credentials"), Exposure::kPossible);

  ASSERT_TRUE(writer->add_redaction_rules(std::vector<std::string>{"/x", "credentials"}));
  fail().details = secrets;
  EXPECT_EQ(scan("/x"), Exposure::kNone);
  EXPECT_EQ(scan("credentials"), Exposure::kNone);
  EXPECT_THAT(log("-1 failed^2"), testing::Not(testing::HasSubstr("hunter2")));
}

// Regression test: a value that no tree referred to made every redaction delete its epoch.
TEST_F(HistoryTransactionsTest, Bug_GuestCannotMakeUnrelatedRulesMatch) {
  limit_rate();
  scenario.write("/b", "x (dom7)", 5);
  for (int round = 0; round < 8; ++round) {
    const std::string unique = std::string(60, 'v') + std::to_string(round);
    std::vector<OwnedChange> changes(70, set("/b", unique + "listed"));
    for (auto& change : scenario.write_changes(scenario.tree(), "/d/z", unique + "removed")) {
      changes.push_back(std::move(change));
    }
    changes.push_back({.kind = store::ChangeKind::kRemove, .path = "/d", .value = {}, .perms = {}});
    changes.push_back(set("/b", unique + "replaced by the next record"));
    if (round == 0) scenario.conflict(changes, 6, 2, "/b", 2);
    auto& record = commit(changes, round == 0 ? 8 : 5);
    record.details = details({{Type::kWrite, "/never", protocol::ErrorCode::kAcces}});
    record.details.step_count = 1000;
  }
  EXPECT_EQ(scan("/never"), Exposure::kNone);
  EXPECT_EQ(scan("/local/domain/7/name"), Exposure::kNone);
  EXPECT_NE(log("--grep=^Squashed: main"), "");
  EXPECT_EQ(image_of_commit(repository, "main"), image_of(scenario.tree()));
  EXPECT_EQ(repository_errors(repository), "");
}

}  // namespace
}  // namespace vxs::history_test
