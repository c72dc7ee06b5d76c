// Tests of vxs on squashed and aggregate commits. Each record must be addressable by its sequence
// number, as if it had its own commit.
#include <gmock/gmock.h>
#include <nlohmann/json.hpp>

#include <sstream>

#include "tests/store/history/history_fixture.hh"
#include "tests/tools/run_vxs.hh"

namespace vxs::history_test {
namespace {

using nlohmann::json;
using testing::HasSubstr;

// The history contains:
// - #1: create /a and /b.
// - #2 to #5, squashed: dom3 writes /a, dom4 writes /b, dom3 writes /a, dom3 creates /c/d.
// - #6: a commit with a single record.
// - #7: a failed transaction that conflicts with #3.
class VxsFoldedTest : public HistoryFixture {
 protected:
  VxsFoldedTest() {
    scenario.commit({{store::ChangeKind::kCreate, "/a", "0", perms(), false},
                     {store::ChangeKind::kCreate, "/b", "0", perms(), false}},
                    store::CommitKind::kSingle);
    flush();
    writer->note_lag(600'000);
    scenario.write("/a", "1", 3);
    scenario.write("/b", "1", 4);
    scenario.write("/a", "2", 3);
    scenario.write("/c/d", "x", 3);
    flush();
    writer->note_lag(0);
    scenario.write("/a", "3", 5);
    scenario.conflict({{store::ChangeKind::kWrite, "/b", "9", {}, false}}, 6, 1, "/b", 3);
    flush();
  }
  std::vector<OwnedChange> more_than_are_listed() {
    std::vector<OwnedChange> many;
    for (int i = 100; i < 200; ++i) {
      many.push_back({store::ChangeKind::kCreate, "/n" + std::to_string(i), "", perms(), false});
    }
    return many;
  }
  store::PermRef perms() { return scenario.perms({{0, protocol::Access::kNone, 0}}); }
  test::Outcome vxs(std::vector<std::string> arguments) {
    arguments.insert(arguments.begin(), {"--repository", repository});
    return test::run_vxs(arguments);
  }
  /// Appends two more records to the current squashed commit and returns the `vxs blame` result for
  /// `path`.
  json blamed(const std::string& path) {
    scenario.write("/c", "3", 5);
    scenario.write("/c", "4", 5);
    flush();
    const auto all = objects(vxs({"--json", "blame", path}).out);
    EXPECT_EQ(all.size(), 1U);
    return all.empty() ? json() : all[0];
  }
  static std::vector<json> objects(const std::string& text) {
    std::vector<json> all;
    std::istringstream stream(text);
    for (std::string line; std::getline(stream, line);) all.push_back(json::parse(line));
    return all;
  }
  static std::vector<Seq> seqs(const std::vector<json>& all) {
    std::vector<Seq> found;
    for (const json& one : all) found.push_back(one["seq"]);
    return found;
  }
};

TEST_F(VxsFoldedTest, LogPrintsOneObjectPerRecord) {
  const auto all = objects(vxs({"--json", "log"}).out);
  EXPECT_EQ(seqs(all), (std::vector<Seq>{6, 5, 4, 3, 2, 1}));
  EXPECT_EQ(all[3]["domid"], 4);
  EXPECT_EQ(all[3]["op"], "write");
  EXPECT_EQ(all[3]["paths"], json::array({"/b"}));
  EXPECT_EQ(all[3]["connection"], 17);
  EXPECT_EQ(all[3]["squashed"]["first_seq"], 2);
  EXPECT_EQ(all[3]["squashed"]["last_seq"], 5);
  EXPECT_EQ(all[3]["requests"], json::array({"write /b 0→1"}));
  EXPECT_EQ(all[0].at("squashed"), nullptr);
  EXPECT_EQ(seqs(objects(vxs({"--json", "log", "/a"}).out)), (std::vector<Seq>{6, 4, 2, 1}));
  EXPECT_EQ(seqs(objects(vxs({"--json", "log", "--domain", "3"}).out)),
            (std::vector<Seq>{5, 4, 2}));
  EXPECT_THAT(vxs({"log"}).out, HasSubstr("dom4: write /b 0→1\n"));
  EXPECT_THAT(vxs({"log", "-p", "/b"}).out, HasSubstr("dom4: write /b 0→1\n    write /b 0→1\n"));
}

TEST_F(VxsFoldedTest, ShowFindsRecordInSquashedCommit) {
  for (const std::string seq : {"2", "3", "4", "5"}) {
    const test::Outcome run = vxs({"--json", "show", seq});
    ASSERT_EQ(run.exit_code, 0) << run.err;
    EXPECT_EQ(seqs(objects(run.out)), std::vector<Seq>{std::stoul(seq)});
  }
  const test::Outcome run = vxs({"show", "3"});
  EXPECT_THAT(run.out, HasSubstr("dom4: write /b 0→1"));
  EXPECT_THAT(run.out, HasSubstr("this commit contains #2 to #5"));
  EXPECT_EQ(run.out.find("/a"), std::string::npos) << run.out;
}

TEST_F(VxsFoldedTest, AtUsesTreeOfSquashedCommitAndWarns) {
  const test::Outcome run = vxs({"at", "3", "read", "/a"});
  EXPECT_EQ(run.exit_code, 0) << run.err;
  EXPECT_EQ(run.out, "2\n");
  EXPECT_THAT(run.err, HasSubstr("#2 to #5 are squashed into one commit"));
  EXPECT_EQ(vxs({"at", "5", "read", "/a"}).err, "");
  EXPECT_EQ(vxs({"at", "1", "read", "/a"}).out, "0\n");
}

TEST_F(VxsFoldedTest, BlameAndConflictsIdentifyRecordInSquashedCommit) {
  const auto blamed = objects(vxs({"--json", "blame", "/b"}).out);
  ASSERT_EQ(blamed.size(), 1U);
  EXPECT_EQ(blamed[0]["seq"], 3);
  EXPECT_EQ(blamed[0]["domid"], 4);
  EXPECT_EQ(blamed[0]["permissions_seq"], 1);
  EXPECT_EQ(objects(vxs({"--json", "blame", "/c/d"}).out)[0]["seq"], 5);
  EXPECT_THAT(vxs({"conflicts"}).out, HasSubstr("conflicts with #3 by dom0: dom4: write /b 0→1"));
  EXPECT_EQ(vxs({"fsck"}).exit_code, 0);
}

// Regression test: a commit message lists only the first changes of a large transaction. The
// unlisted changes were attributed to the newest record of the squashed commit, regardless of its
// author.
TEST_F(VxsFoldedTest, Bug_BlameAttributesUnlistedChangeToTruncatedRecord) {
  writer->note_lag(600'000);
  scenario.write("/b", "2", 4);
  scenario.commit(more_than_are_listed(), store::CommitKind::kTransaction, 3);
  const json found = blamed("/n199");
  EXPECT_EQ(found["seq"], 9);
  EXPECT_EQ(found["domid"], 3);
}

TEST_F(VxsFoldedTest, Bug_DiffWarnsAboutRevisionInSquashedCommit) {
  const test::Outcome run = vxs({"diff", "3", "6"});
  EXPECT_EQ(run.exit_code, 0) << run.err;
  EXPECT_THAT(run.err, HasSubstr("#2 to #5 are squashed into one commit"));
  EXPECT_EQ(vxs({"diff", "1", "5"}).err, "");
}

// The newest record, #7, is a failed transaction, so it has no commit on main.
TEST_F(VxsFoldedTest, Bug_ResolvesTrailingSeqWithoutCommit) {
  const test::Outcome run = vxs({"at", "7", "read", "/a"});
  EXPECT_EQ(run.exit_code, 0) << run.err;
  EXPECT_EQ(run.out, "3\n");
  EXPECT_THAT(vxs({"at", "8", "read", "/a"}).err, HasSubstr("the history ends at #7"));
}

// Regression test: a guest could get its value attributed to the previous writer of the node in the
// same squashed commit.
TEST_F(VxsFoldedTest, Bug_BlameDoesNotAttributeUnlistedOverwriteToEarlierWriter) {
  writer->note_lag(600'000);
  scenario.write("/b", "honest", 4);
  std::vector<OwnedChange> many = more_than_are_listed();
  many.push_back({store::ChangeKind::kWrite, "/b", "forged", {}, false});
  scenario.commit(std::move(many), store::CommitKind::kTransaction, 3);
  const json found = blamed("/b");
  EXPECT_EQ(found["value"], "forged");
  EXPECT_EQ(found["domid"], 3);
}

// Regression test: a transaction lists each of its writes to a node, but blame compared only the
// first with the final value. It then attributed the value to another guest whose list of changes
// was truncated.
TEST_F(VxsFoldedTest, Bug_BlameUsesLastWriteOfTransaction) {
  writer->note_lag(600'000);
  scenario.commit({{store::ChangeKind::kWrite, "/b", "first", {}, false},
                   {store::ChangeKind::kWrite, "/b", "last", {}, false}},
                  store::CommitKind::kTransaction, 3);
  scenario.commit(more_than_are_listed(), store::CommitKind::kTransaction, 4);
  const json found = blamed("/b");
  EXPECT_EQ(found["value"], "last");
  EXPECT_EQ(found["domid"], 3);
}

TEST_F(VxsFoldedTest, Bug_BlameFindsWriterOfRedactedValue) {
  writer->redact({"/b"});
  writer->note_lag(600'000);
  scenario.write("/b", "secret", 3);
  scenario.commit(more_than_are_listed(), store::CommitKind::kTransaction, 4);
  const json found = blamed("/b");
  EXPECT_EQ(found["value"], "<redacted>");
  EXPECT_EQ(found["domid"], 3);

  // An empty value is not redacted.
  scenario.write("/b", "secret", 3);
  std::vector<OwnedChange> many = more_than_are_listed();
  for (OwnedChange& change : many) change.path[1] = 'm';
  many.push_back({store::ChangeKind::kWrite, "/b", "", {}, false});
  scenario.commit(std::move(many), store::CommitKind::kTransaction, 4);
  EXPECT_EQ(blamed("/b")["domid"], 4);
}

// Regression test: a transaction that failed because a new daemon process had resumed it was
// reported as conflicting with #0 by dom0.
TEST_F(VxsFoldedTest, Bug_UnknownConflictCauseIsNotReportedAsDom0) {
  auto& resumed = scenario.conflict({}, 9, 1, "/b", 0);
  resumed.conflict.blocking_domid = kDomIdInvalid;
  auto& old = scenario.conflict({}, 9, 1, "/b", 2);
  old.conflict.blocking_domid = kDomIdInvalid;
  flush();
  EXPECT_EQ(log("-1 --format='%(trailers:key=Conflicts-With)' refs/conflicts/8"),
            "Conflicts-With: seq=unknown domain=unknown request=READ path=/b\n\n");
  EXPECT_EQ(log("-1 --format='%(trailers:key=Conflicts-With)' refs/conflicts/9"),
            "Conflicts-With: seq=2 domain=unknown request=READ path=/b\n\n");
  const std::string text = vxs({"conflicts"}).out;
  EXPECT_THAT(text, HasSubstr("READ /b conflicts with an unknown change"));
  EXPECT_THAT(text, HasSubstr("#2 by an unknown domain: dom3: write /a"));
  EXPECT_THAT(vxs({"show", "8"}).out, HasSubstr("conflicts with an unknown change"));
  EXPECT_EQ(vxs({"conflicts", "--domain", "0"}).out, vxs({"conflicts", "--domain", "6"}).out)
      << "dom0 is the known cause of only the conflict of dom6";
  const auto all = objects(vxs({"--json", "conflicts", "--domain", "9"}).out);
  ASSERT_EQ(all.size(), 2U);
  const json expected{{"seq", nullptr}, {"domid", nullptr}, {"request", "READ"}, {"path", "/b"}};
  EXPECT_TRUE(all[0]["conflicts_with"] == expected || all[1]["conflicts_with"] == expected) << text;
  EXPECT_EQ(vxs({"fsck"}).exit_code, 0);
}

// dom7 exceeds its history quota with #8. It then writes /g (#9) and creates /h (#10). dom0 writes
// /a (#11), and the aggregate commit follows.
class VxsSummaryTest : public VxsFoldedTest {
 protected:
  VxsSummaryTest() {
    adjust = [](store::HistoryOptions& options) {
      options.guest_at_once = 1;
      options.guest_a_day = 0;
    };
    reopen();
    scenario.write("/g", "was known", 7);
    scenario.write("/g", "secret", 7);
    scenario.write("/h", "x", 7);
    scenario.write("/a", "4");
    flush();
    EXPECT_TRUE(writer->sum_up(store::HistoryWriter::kAtTheEnd).value_or(false));
    publish();
  }
};

TEST_F(VxsSummaryTest, LogPrintsOneLinePerAggregatedNode) {
  EXPECT_EQ(seqs(objects(vxs({"--json", "log", "--since", "7"}).out)),
            (std::vector<Seq>{10, 9, 11, 8}));
  EXPECT_EQ(seqs(objects(vxs({"--json", "log", "/g"}).out)), (std::vector<Seq>{9, 8}));
  EXPECT_TRUE(objects(vxs({"--json", "log", "/g"}).out).at(0).at("aggregated").is_object());
  EXPECT_EQ(seqs(objects(vxs({"--json", "log", "/a"}).out)), (std::vector<Seq>{11, 6, 4, 2, 1}));
  EXPECT_THAT(vxs({"log", "/h"}).out, HasSubstr("dom7: create /h <omitted> 1 bytes "));
}

TEST_F(VxsSummaryTest, ShowAtBlameAndDiffFindAggregatedChanges) {
  const std::string shown = vxs({"show", "9"}).out;
  EXPECT_THAT(shown, HasSubstr("last change to this node by dom7 from #9 to #10"));
  EXPECT_THAT(shown, HasSubstr("dom7: write /g <omitted> 6 bytes "));
  EXPECT_THAT(vxs({"show", "11"}).out, HasSubstr("dom0: write /a 3→4"));
  EXPECT_EQ(vxs({"at", "11", "read", "/h"}).out, "<omitted>\n");
  EXPECT_EQ(vxs({"at", "8", "read", "/g"}).out, "was known\n");
  const auto blamed = objects(vxs({"--json", "blame", "/g"}).out);
  ASSERT_EQ(blamed.size(), 1U);
  EXPECT_EQ(blamed[0]["value"], "<omitted>");
  EXPECT_EQ(blamed[0]["seq"], 9);
  EXPECT_EQ(blamed[0]["domid"], 7);
  const std::string diff = vxs({"diff", "8", "11"}).out;
  EXPECT_THAT(diff, HasSubstr("/h"));
  EXPECT_THAT(diff, HasSubstr("<omitted>"));
  EXPECT_EQ(vxs({"conflicts"}).exit_code, 0);
  const test::Outcome fsck = vxs({"fsck"});
  EXPECT_EQ(fsck.exit_code, 0) << fsck.out;
}

}  // namespace
}  // namespace vxs::history_test
