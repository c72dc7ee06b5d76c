// Tests of vxs on squashed and aggregate commits. Each record must be addressable by its sequence
// number, as if it had its own commit.
#include <gmock/gmock.h>
#include <nlohmann/json.hpp>

#include <sstream>

#include "tests/support/history/history_fixture.hh"
#include "tests/support/run_vxs.hh"

namespace vxs::history_test {
namespace {

using nlohmann::json;
using testing::HasSubstr;

// The history contains:
// - #1: create /a and /b.
// - #2 to #5, squashed: dom3 writes /a, dom4 writes /b, dom3 writes /a, dom3 creates /c/d.
// - #6: a commit with a single record.
// - #7: a failed transaction that conflicts with #3.
class VxsSquashedTest : public HistoryFixture {
 protected:
  VxsSquashedTest() {
    scenario.commit({{store::ChangeKind::kCreate, "/a", "0", perms(), false},
                     {store::ChangeKind::kCreate, "/b", "0", perms(), false}},
                    store::CommitKind::kSingle);
    flush();
    writer->set_lag(600'000);
    scenario.write("/a", "1", 3);
    scenario.write("/b", "1", 4);
    scenario.write("/a", "2", 3);
    scenario.write("/c/d", "x", 3);
    flush();
    writer->set_lag(0);
    scenario.write("/a", "3", 5);
    scenario.conflict({{store::ChangeKind::kWrite, "/b", "9", {}, false}}, 6, 1, "/b", 3);
    flush();
  }
  std::vector<OwnedChange> too_many_changes_to_list() {
    std::vector<OwnedChange> changes;
    for (int i = 100; i < 200; ++i) {
      changes.push_back({store::ChangeKind::kCreate, "/n" + std::to_string(i), "", perms(), false});
    }
    return changes;
  }
  store::PermRef perms() { return scenario.perms({{0, protocol::Access::kNone, 0}}); }
  test::VxsResult vxs(std::vector<std::string> arguments) {
    arguments.insert(arguments.begin(), {"--repository", repository});
    return test::run_vxs(arguments);
  }
  /// Appends two more records to the current squashed commit and returns the `vxs blame` result for
  /// `path`.
  json blame(const std::string& path) {
    scenario.write("/c", "3", 5);
    scenario.write("/c", "4", 5);
    flush();
    const auto entries = parse_json_lines(vxs({"--json", "blame", path}).out);
    EXPECT_EQ(entries.size(), 1U);
    return entries.empty() ? json() : entries[0];
  }
  static std::vector<json> parse_json_lines(const std::string& text) {
    std::vector<json> entries;
    std::istringstream stream(text);
    for (std::string line; std::getline(stream, line);) entries.push_back(json::parse(line));
    return entries;
  }
  static std::vector<Seq> seqs(const std::vector<json>& entries) {
    std::vector<Seq> result;
    for (const json& entry : entries) result.push_back(entry["seq"]);
    return result;
  }
};

TEST_F(VxsSquashedTest, LogPrintsOneObjectPerRecord) {
  const auto entries = parse_json_lines(vxs({"--json", "log"}).out);
  EXPECT_EQ(seqs(entries), (std::vector<Seq>{6, 5, 4, 3, 2, 1}));
  EXPECT_EQ(entries[3]["domid"], 4);
  EXPECT_EQ(entries[3]["op"], "write");
  EXPECT_EQ(entries[3]["paths"], json::array({"/b"}));
  EXPECT_EQ(entries[3]["connection"], 17);
  EXPECT_EQ(entries[3]["squashed"]["first_seq"], 2);
  EXPECT_EQ(entries[3]["squashed"]["last_seq"], 5);
  EXPECT_EQ(entries[3]["requests"], json::array({"write /b 0→1"}));
  EXPECT_EQ(entries[0].at("squashed"), nullptr);
  EXPECT_EQ(seqs(parse_json_lines(vxs({"--json", "log", "/a"}).out)),
            (std::vector<Seq>{6, 4, 2, 1}));
  EXPECT_EQ(seqs(parse_json_lines(vxs({"--json", "log", "--by", "3"}).out)),
            (std::vector<Seq>{5, 4, 2}));
  EXPECT_THAT(vxs({"log"}).out, HasSubstr("dom4: write /b 0→1\n"));
  EXPECT_THAT(vxs({"log", "-p", "/b"}).out, HasSubstr("dom4: write /b 0→1\n    write /b 0→1\n"));
}

TEST_F(VxsSquashedTest, EveryBoundSelectsExactlyItsRecords) {
  const auto all = parse_json_lines(vxs({"--json", "log"}).out);
  ASSERT_EQ(all.size(), 6U);
  const auto selected = [&](const std::string& option, const std::string& bound) {
    return seqs(parse_json_lines(vxs({"--json", "log", option, bound}).out));
  };
  for (auto entry = all.begin(); entry != all.end(); ++entry) {
    std::string time = entry->at("time"), seq = entry->at("seq").dump();
    if (time.find('.') == std::string::npos) time.insert(time.size() - 1, ".000000");
    EXPECT_EQ(selected("--until", time), seqs({entry, all.end()})) << time;
    EXPECT_EQ(selected("--until", seq), seqs({entry, all.end()})) << seq;
    EXPECT_EQ(selected("--since", time), seqs({all.begin(), entry + 1})) << time;
    EXPECT_EQ(selected("--since", seq), seqs({all.begin(), entry})) << seq;
  }
}

TEST_F(VxsSquashedTest, ShowInventsNoRecordWithinTheRangeOfASquashedCommit) {
  writer->set_lag(600'000);
  scenario.write("/a", "4", 3);
  scenario.state(store::ConnectionReset{.connection = 17});
  scenario.write("/a", "5", 3);
  flush();
  ASSERT_THAT(log("-1 --format=%B main"), HasSubstr("Squashed: 8..10"));
  const test::VxsResult run = vxs({"show", "9"});
  EXPECT_EQ(run.exit_code, 1);
  EXPECT_THAT(run.err, HasSubstr("it did not change any node"));
}

TEST_F(VxsSquashedTest, ShowFindsRecordInSquashedCommit) {
  for (const std::string seq : {"2", "3", "4", "5"}) {
    const test::VxsResult run = vxs({"--json", "show", seq});
    ASSERT_EQ(run.exit_code, 0) << run.err;
    EXPECT_EQ(seqs(parse_json_lines(run.out)), std::vector<Seq>{std::stoul(seq)});
  }
  const test::VxsResult run = vxs({"show", "3"});
  EXPECT_THAT(run.out, HasSubstr("dom4: write /b 0→1"));
  EXPECT_THAT(run.out, HasSubstr("this commit contains #2 to #5"));
  EXPECT_EQ(run.out.find("/a"), std::string::npos) << run.out;
}

TEST_F(VxsSquashedTest, AtUsesTreeOfSquashedCommitAndWarns) {
  const test::VxsResult run = vxs({"read", "--at", "3", "/a"});
  EXPECT_EQ(run.exit_code, 5) << run.err;
  EXPECT_EQ(run.out, "2\n");
  EXPECT_THAT(run.err, HasSubstr("#2 to #5 are squashed into one commit"));
  EXPECT_EQ(vxs({"read", "--at", "5", "/a"}).err, "");
  EXPECT_EQ(vxs({"read", "--at", "1", "/a"}).out, "0\n");
}

TEST_F(VxsSquashedTest, BlameAndConflictsIdentifyRecordInSquashedCommit) {
  const auto blame = parse_json_lines(vxs({"--json", "blame", "/b"}).out);
  ASSERT_EQ(blame.size(), 1U);
  EXPECT_EQ(blame[0]["seq"], 3);
  EXPECT_EQ(blame[0]["domid"], 4);
  EXPECT_EQ(blame[0]["permissions_seq"], 1);
  EXPECT_EQ(parse_json_lines(vxs({"--json", "blame", "/c/d"}).out)[0]["seq"], 5);
  EXPECT_THAT(vxs({"log", "--failed"}).out, HasSubstr("conflicts with #3 by dom4"));
  EXPECT_THAT(vxs({"show", "7"}).out, HasSubstr("  write /b 0→1"));
  EXPECT_EQ(vxs({"fsck"}).exit_code, 0);
}

// Regression test: a commit message lists only the first changes of a large transaction. The
// unlisted changes were attributed to the newest record of the squashed commit, regardless of its
// author.
TEST_F(VxsSquashedTest, Bug_BlameAttributesUnlistedChangeToTruncatedRecord) {
  writer->set_lag(600'000);
  scenario.write("/b", "2", 4);
  scenario.commit(too_many_changes_to_list(), store::CommitKind::kTransaction, 3);
  const json result = blame("/n199");
  EXPECT_EQ(result["seq"], 9);
  EXPECT_EQ(result["domid"], 3);
}

TEST_F(VxsSquashedTest, Bug_DiffWarnsAboutRevisionInSquashedCommit) {
  const test::VxsResult run = vxs({"diff", "3", "6"});
  EXPECT_EQ(run.exit_code, 5) << run.err;
  EXPECT_THAT(run.err, HasSubstr("#2 to #5 are squashed into one commit"));
  EXPECT_EQ(vxs({"diff", "1", "5"}).err, "");
}

// The newest record, #7, is a failed transaction, so it has no commit on `main`.
TEST_F(VxsSquashedTest, Bug_ResolvesTrailingSeqWithoutCommit) {
  const test::VxsResult run = vxs({"read", "--at", "7", "/a"});
  EXPECT_EQ(run.exit_code, 0) << run.err;
  EXPECT_EQ(run.out, "3\n");
  EXPECT_THAT(vxs({"read", "--at", "8", "/a"}).err, HasSubstr("the history ends at #7"));
}

// Regression test: a guest could get its value attributed to the previous writer of the node in the
// same squashed commit.
TEST_F(VxsSquashedTest, Bug_BlameDoesNotAttributeUnlistedOverwriteToEarlierWriter) {
  writer->set_lag(600'000);
  scenario.write("/b", "honest", 4);
  std::vector<OwnedChange> changes = too_many_changes_to_list();
  changes.push_back({store::ChangeKind::kWrite, "/b", "forged", {}, false});
  scenario.commit(std::move(changes), store::CommitKind::kTransaction, 3);
  const json result = blame("/b");
  EXPECT_EQ(result["value"], "forged");
  EXPECT_EQ(result["domid"], 3);
}

// Regression test: a transaction lists each of its writes to a node, but `vxs blame` compared only
// the first write with the final value. It then attributed the value to another guest whose list of
// changes was truncated.
TEST_F(VxsSquashedTest, Bug_BlameUsesLastWriteOfTransaction) {
  writer->set_lag(600'000);
  scenario.commit({{store::ChangeKind::kWrite, "/b", "first", {}, false},
                   {store::ChangeKind::kWrite, "/b", "last", {}, false}},
                  store::CommitKind::kTransaction, 3);
  scenario.commit(too_many_changes_to_list(), store::CommitKind::kTransaction, 4);
  const json result = blame("/b");
  EXPECT_EQ(result["value"], "last");
  EXPECT_EQ(result["domid"], 3);
}

TEST_F(VxsSquashedTest, Bug_BlameFindsWriterOfRedactedValue) {
  writer->redact({"/b"});
  writer->set_lag(600'000);
  scenario.write("/b", "secret", 3);
  scenario.commit(too_many_changes_to_list(), store::CommitKind::kTransaction, 4);
  const json result = blame("/b");
  EXPECT_EQ(result["value"], "<redacted>");
  EXPECT_EQ(result["domid"], 3);

  // An empty value is not redacted.
  scenario.write("/b", "secret", 3);
  std::vector<OwnedChange> changes = too_many_changes_to_list();
  for (OwnedChange& change : changes) change.path[1] = 'm';
  changes.push_back({store::ChangeKind::kWrite, "/b", "", {}, false});
  scenario.commit(std::move(changes), store::CommitKind::kTransaction, 4);
  EXPECT_EQ(blame("/b")["domid"], 4);
}

// Regression test: a transaction that failed because a new daemon process had resumed it was
// reported as conflicting with #0 by dom0.
TEST_F(VxsSquashedTest, Bug_UnknownConflictCauseIsNotReportedAsDom0) {
  auto& resumed = scenario.conflict({}, 9, 1, "/b", 0);
  resumed.conflict.blocking_domid = kDomIdInvalid;
  auto& with_known_seq = scenario.conflict({}, 9, 1, "/b", 2);
  with_known_seq.conflict.blocking_domid = kDomIdInvalid;
  flush();
  EXPECT_EQ(log("-1 --format='%(trailers:key=Conflicts-With)' failed~^2"),
            "Conflicts-With: seq=unknown domain=unknown request=READ path=/b\n\n");
  EXPECT_EQ(log("-1 --format='%(trailers:key=Conflicts-With)' failed^2"),
            "Conflicts-With: seq=2 domain=unknown request=READ path=/b\n\n");
  const std::string text = vxs({"log", "--failed"}).out;
  EXPECT_THAT(text, HasSubstr("READ /b conflicts with an unknown change"));
  EXPECT_THAT(text, HasSubstr("#2 by dom3"));
  EXPECT_THAT(vxs({"show", "8"}).out, HasSubstr("conflicts with an unknown change"));
  EXPECT_EQ(vxs({"log", "--failed", "--by", "0"}).out, "") << "an unknown domain is not dom0";
  const auto entries = parse_json_lines(vxs({"--json", "log", "--failed", "--by", "9"}).out);
  ASSERT_EQ(entries.size(), 2U);
  const json expected{{"seq", nullptr},      {"domid", nullptr},    {"client", nullptr},
                      {"time", nullptr},     {"request", "READ"},   {"path", "/b"},
                      {"is_removed", false}, {"has_expired", false}};
  EXPECT_TRUE(entries[0]["conflicts_with"] == expected || entries[1]["conflicts_with"] == expected)
      << text;
  EXPECT_EQ(vxs({"fsck"}).exit_code, 0);
}

// dom7 exceeds its history quota with #8. It then writes /g (#9) and creates /h (#10). dom0 writes
// /a (#11), and the aggregate commit follows.
class VxsAggregateTest : public VxsSquashedTest {
 protected:
  VxsAggregateTest() {
    adjust_options = [](store::HistoryOptions& options) {
      options.guest_burst_bytes = 1;
      options.guest_bytes_per_day = 0;
    };
    reopen();
    scenario.write("/g", "old value", 7);
    scenario.write("/g", "secret", 7);
    scenario.write("/h", "x", 7);
    scenario.write("/a", "4");
    flush();
    EXPECT_TRUE(writer->flush_aggregate(store::HistoryWriter::kShutdownTime).value_or(false));
    publish();
  }
};

TEST_F(VxsAggregateTest, LogPrintsOneLinePerAggregatedNode) {
  EXPECT_EQ(seqs(parse_json_lines(vxs({"--json", "log", "--since", "7"}).out)),
            (std::vector<Seq>{10, 9, 11, 8}));
  EXPECT_EQ(seqs(parse_json_lines(vxs({"--json", "log", "/g"}).out)), (std::vector<Seq>{9, 8}));
  EXPECT_TRUE(
      parse_json_lines(vxs({"--json", "log", "/g"}).out).at(0).at("aggregated").is_object());
  EXPECT_EQ(seqs(parse_json_lines(vxs({"--json", "log", "/a"}).out)),
            (std::vector<Seq>{11, 6, 4, 2, 1}));
  EXPECT_THAT(vxs({"log", "/h"}).out, HasSubstr("dom7: create /h <omitted> 1 bytes "));
}

TEST_F(VxsAggregateTest, ShowAtBlameAndDiffFindAggregatedChanges) {
  const std::string show_output = vxs({"show", "9"}).out;
  EXPECT_THAT(show_output, HasSubstr("last change to this node by dom7 from #9 to #10"));
  EXPECT_THAT(show_output, HasSubstr("dom7: write /g <omitted> 6 bytes "));
  EXPECT_THAT(vxs({"show", "11"}).out, HasSubstr("dom0: write /a 3→4"));
  EXPECT_EQ(vxs({"read", "--at", "11", "/h"}).out, "<omitted>\n");
  EXPECT_EQ(vxs({"read", "--at", "8", "/g"}).out, "old value\n");
  const auto blame = parse_json_lines(vxs({"--json", "blame", "/g"}).out);
  ASSERT_EQ(blame.size(), 1U);
  EXPECT_EQ(blame[0]["value"], "<omitted>");
  EXPECT_EQ(blame[0]["seq"], 9);
  EXPECT_EQ(blame[0]["domid"], 7);
  const std::string diff = vxs({"diff", "8", "11"}).out;
  EXPECT_THAT(diff, HasSubstr("/h"));
  EXPECT_THAT(diff, HasSubstr("<omitted>"));
  EXPECT_EQ(vxs({"log", "--failed"}).exit_code, 0);
  const test::VxsResult fsck = vxs({"fsck"});
  EXPECT_EQ(fsck.exit_code, 0) << fsck.out;
}

}  // namespace
}  // namespace vxs::history_test
