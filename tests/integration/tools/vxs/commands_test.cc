// Tests of `vxs show`, `ls`, `read`, `diff`, `blame`, `log --failed` and `path` on the sample
// history.

#include <gmock/gmock.h>
#include <nlohmann/json.hpp>

#include "store/history/format/pin_names.hh"
#include "tests/integration/tools/vxs/fixture.hh"

namespace vxs::test {
namespace {

using testing::ElementsAre;
using testing::HasSubstr;
using testing::Not;

using ShowTest = SampleTest;
using AtTest = SampleTest;
using DiffTest = SampleTest;
using BlameCommandTest = SampleTest;
using ConflictsTest = SampleTest;
using PathTest = SampleTest;

TEST_F(ShowTest, PrintsHeaderAndChangesBySeqOrCommit) {
  const VxsResult by_seq = vxs({"show", "3"});
  EXPECT_EQ(by_seq.exit_code, 0) << by_seq.err;
  EXPECT_THAT(by_seq.out, HasSubstr("commit " + history_.create.hex() + "\n"));
  EXPECT_THAT(by_seq.out, HasSubstr("Seq:            3\n"));
  EXPECT_THAT(by_seq.out, HasSubstr("    + /tool/example = hello (n0)\n"));
  EXPECT_EQ(vxs({"show", history_.create.hex()}).out, by_seq.out);
  EXPECT_EQ(vxs({"show", history_.create.hex().substr(0, 9)}).out, by_seq.out);
}

TEST_F(ShowTest, ShowsMergeAsMergedTransaction) {
  const VxsResult run = vxs({"show", "9"});
  EXPECT_THAT(run.out, HasSubstr("commit " + history_.merge.hex()));
  EXPECT_THAT(run.out, HasSubstr("→ merged\n"));
  EXPECT_THAT(run.out, Not(HasSubstr("/tool/other")));
}

TEST_F(ShowTest, ShowsFailedTransactionWithCause) {
  const VxsResult run = vxs({"show", "10"});
  EXPECT_EQ(run.exit_code, 0) << run.err;
  EXPECT_THAT(run.out,
              HasSubstr("failed: DIRECTORY /tool conflicts with #8 by xenstore-write[812]"));
  EXPECT_THAT(run.out, HasSubstr("+ /tool/third = never"));
  const auto json = parse_json_lines(vxs({"show", "10", "--json"}).out).at(0);
  EXPECT_EQ(json["conflicts_with"]["seq"], 8);
  EXPECT_EQ(json["conflicts_with"]["path"], "/tool");
}

TEST_F(ShowTest, ExitCodesForMissingAndInvalidRevisions) {
  EXPECT_EQ(vxs({"show", "2"}).exit_code, 1);
  EXPECT_EQ(vxs({"show", "1000"}).exit_code, 1);
  EXPECT_EQ(vxs({"show", "deadbeef"}).exit_code, 1);
  EXPECT_EQ(vxs({"show", "nonsense"}).exit_code, 2);
}

TEST_F(AtTest, ReadEscapesLikeXenstoreRead) {
  const VxsResult run = vxs({"read", "--at", "5", "/local/domain/5/data"});
  EXPECT_EQ(run.exit_code, 0) << run.err;
  EXPECT_EQ(run.out, "a\\x1b[31mred\\0\\n\"\\\\\\xff\n");
}

TEST_F(AtTest, ReadRawPrintsUnmodifiedBytes) {
  EXPECT_EQ(vxs({"read", "--at", "5", "--raw", "/local/domain/5/data"}).out, kBinaryValue);
  EXPECT_EQ(vxs({"read", "--at", "5", "--raw", "/tool"}).out, "");
}

TEST_F(AtTest, AcceptsEveryKindOfRevision) {
  const auto value = [&](const std::string& revision) {
    return vxs({"read", "--at", revision, "/local/domain/5/data"}).out;
  };
  EXPECT_EQ(value("4"), "\n");
  EXPECT_EQ(value("10"), "merged\n");
  EXPECT_EQ(value("now"), "merged\n");
  EXPECT_EQ(value("2023-11-14T22:14:05"), "\n");
  EXPECT_EQ(value("@1700000040"), "\n");
  EXPECT_EQ(value(history_.domain.hex().substr(0, 10)), "\n");
  EXPECT_EQ(value(history_.branch.hex()), "merged\n");
  // An age counts from the end of this saved history, and must not be parsed as an option.
  EXPECT_EQ(value("-5s"), "merged\n");
  EXPECT_EQ(value("-65s"), "\n");
}

TEST_F(AtTest, SeqWithoutCommitResolvesToPrecedingState) {
  EXPECT_EQ(vxs({"read", "--at", "2", "/tool/example"}).exit_code, 1);
  EXPECT_EQ(vxs({"read", "--at", "3", "/tool/example"}).out, "hello\n");
}

TEST_F(AtTest, ListPrintsTreeInCreationOrder) {
  const VxsResult run = vxs({"ls", "--at", "8", "/tool"});
  EXPECT_EQ(run.exit_code, 0) << run.err;
  EXPECT_EQ(run.out, "xenstored = \"\"\nexample = \"hello\"\n child = \"1\"\nother = \"x\"\n");
  EXPECT_THAT(vxs({"ls", "--at", "8", "-p", "/tool/example"}).out,
              HasSubstr("child = \"1\"   (n0,r5#1)\n"));
}

TEST_F(AtTest, RelativePathsResolveUnderDom0) {
  EXPECT_EQ(vxs({"read", "../5/data"}).exit_code, 2);
  EXPECT_EQ(vxs({"read", "name"}).exit_code, 1);
}

TEST_F(AtTest, JsonHasPathValueAndPermissions) {
  const auto entries = parse_json_lines(vxs({"ls", "--at", "8", "/tool", "--json"}).out);
  ASSERT_EQ(entries.size(), 4u);
  EXPECT_EQ(entries[2]["path"], "/tool/example/child");
  EXPECT_EQ(entries[2]["value"], "1");
  EXPECT_EQ(entries[2]["permissions"], "n0,r5#1");
  const auto single_node =
      parse_json_lines(vxs({"--json", "read", "--at", "5", "/local/domain/5/data"}).out);
  EXPECT_EQ(single_node.at(0)["value_base64"], "YRtbMzFtcmVkAAoiXP8=");
  EXPECT_THAT(single_node.at(0)["value"].get<std::string>(), testing::EndsWith("\\\uFFFD"));
}

TEST_F(AtTest, RevisionsOutsideHistoryAreNotFound) {
  const VxsResult early = vxs({"ls", "--at", "2001-01-01", "/"});
  EXPECT_EQ(early.exit_code, 5);
  EXPECT_THAT(early.err, HasSubstr("the history, which starts with #1 at 2023-11-14 22:13:30"));
  const VxsResult late = vxs({"ls", "--at", "99", "/"});
  EXPECT_EQ(late.exit_code, 5);
  EXPECT_THAT(late.err, HasSubstr("cannot find #99: the history ends at #11"));
}

TEST_F(DiffTest, ShowsValuesNodesAndPermissions) {
  const VxsResult run = vxs({"diff", "5", "9"});
  EXPECT_EQ(run.exit_code, 0) << run.err;
  EXPECT_EQ(run.out,
            "    ~ /local/domain/5/data: \"a\\x1b[31mred\\0\\n\\\"\\\\\\xff\" → merged\n"
            "    + /tool/example/child = 1 (n0,r5#1)\n"
            "    + /tool/other = x (n0)\n");
  EXPECT_EQ(vxs({"diff", "6", "7"}).out, "    p /tool/example/child: n0 → n0,r5#1\n");
  EXPECT_EQ(vxs({"diff", "7", "6", "/tool"}).out, "    p /tool/example/child: n0,r5#1 → n0\n");
  EXPECT_EQ(vxs({"diff", "7", "7"}).out, "");
}

TEST_F(DiffTest, JsonHasOneObjectPerNode) {
  const auto entries = parse_json_lines(vxs({"diff", "6", "7", "--json"}).out);
  ASSERT_EQ(entries.size(), 1u);
  EXPECT_EQ(entries[0]["op"], "perms");
  EXPECT_EQ(entries[0]["path"], "/tool/example/child");
  EXPECT_EQ(entries[0]["old_permissions"], "n0");
  EXPECT_EQ(entries[0]["new_permissions"], "n0,r5#1");
}

TEST_F(DiffTest, UnknownPathIsNotFound) {
  EXPECT_EQ(vxs({"diff", "3", "9", "/no/such"}).exit_code, 1);
  EXPECT_EQ(vxs({"diff", "3", "9", "/no//such"}).exit_code, 2);
}

TEST_F(BlameCommandTest, PrintsAuthorsOfValueAndPermissions) {
  const VxsResult run = vxs({"blame", "/local/domain/5/data"});
  EXPECT_EQ(run.exit_code, 0) << run.err;
  EXPECT_EQ(
      run.out,
      "       9  2023-11-14 22:14:50  dom5           /local/domain/5/data = merged\n"
      "       4  2023-11-14 22:14:00  xenstore-write /local/domain/5/data permissions n5#1\n");
  const auto entries = parse_json_lines(vxs({"blame", "/local/domain/5/data", "--json"}).out);
  ASSERT_EQ(entries.size(), 1u);
  EXPECT_EQ(entries[0]["seq"], 9);
  EXPECT_EQ(entries[0]["commit"], history_.merge.hex());
  EXPECT_EQ(entries[0]["permissions_seq"], 4);
}

TEST_F(BlameCommandTest, RemovedNodeIsNotFoundAndSuggestsLog) {
  const VxsResult run = vxs({"blame", "/tool/example"});
  EXPECT_EQ(run.exit_code, 1);
  EXPECT_THAT(run.err, HasSubstr("vxs --state-dir " + dir_.path() + " log /tool/example"));
}

TEST_F(ConflictsTest, ReportsConflictingChangeAndPath) {
  const VxsResult run = vxs({"log", "--failed"});
  EXPECT_EQ(run.exit_code, 0) << run.err;
  EXPECT_THAT(run.out, HasSubstr("conflict dom5 transaction 8"));
  EXPECT_THAT(run.out, HasSubstr("DIRECTORY /tool conflicts with #8 by xenstore-write[812]\n"));
  const std::string details = vxs({"show", "10"}).out;
  EXPECT_THAT(details, HasSubstr("  create /tool/other x\n"));
  EXPECT_THAT(details, HasSubstr("Transaction 8 started at #7"));
  EXPECT_THAT(details, HasSubstr("dom5, connection 21\n"));
}

TEST_F(ConflictsTest, SupportsFiltersAndJson) {
  EXPECT_EQ(vxs({"log", "--failed", "--by", "7"}).out, "");
  EXPECT_EQ(vxs({"log", "--failed", "--by", "0"}).out, "") << "dom0 only caused the conflict";
  EXPECT_NE(vxs({"log", "--failed", "/too*"}).out, "") << "the transaction read /tool";
  EXPECT_NE(vxs({"log", "--failed", "dom5", "-1"}).out, "");
  EXPECT_NE(vxs({"log", "--failed", "--by", "5"}).out, "");
  EXPECT_EQ(vxs({"log", "--failed", "--since", "10"}).out, "");
  EXPECT_EQ(vxs({"log", "--failed", "--since", "2023-11-14T22:15:01"}).out, "");
  const auto entries = parse_json_lines(vxs({"log", "--failed", "--json"}).out);
  ASSERT_EQ(entries.size(), 1u);
  EXPECT_EQ(entries[0]["seq"], 10);
  EXPECT_EQ(entries[0]["domid"], 5);
  EXPECT_EQ(entries[0]["transaction"]["id"], 8);
  EXPECT_EQ(entries[0]["paths"], nlohmann::json({"/tool/third"}));
  EXPECT_EQ(entries[0]["conflicts_with"], nlohmann::json({{"seq", 8},
                                                          {"domid", 0},
                                                          {"client", "xenstore-write[812]"},
                                                          {"time", "2023-11-14T22:14:40Z"},
                                                          {"request", "DIRECTORY"},
                                                          {"path", "/tool"},
                                                          {"is_removed", false},
                                                          {"has_expired", false}}));
}

TEST_F(PathTest, PrintsGitPathAtRevision) {
  EXPECT_EQ(vxs({"path", "/local/domain/5/data"}).out, "local/domain/~0xx/5/data\n");
  EXPECT_EQ(vxs({"path", "/tool/other"}).out.substr(0, 6), "tool/~");
  EXPECT_EQ(vxs({"path", "--at", "7", "/tool/xenstored"}).out, "tool/xenstored\n");
  EXPECT_EQ(vxs({"path", "@releaseDomain"}).out, ".special/releaseDomain\n");
}

TEST_F(PathTest, MissingNodePrintsPathAndExitsWithCode1) {
  const VxsResult run = vxs({"path", "/local/domain/1234/name"});
  EXPECT_EQ(run.exit_code, 1);
  EXPECT_EQ(run.out, "local/domain/~12xx/1234/name\n");
  const auto json = parse_json_lines(vxs({"path", "/vm", "--json"}).out).at(0);
  EXPECT_EQ(json["exists"], false);
  EXPECT_EQ(vxs({"path", "bad path"}).exit_code, 2);
}

TEST_F(ShowTest, AcceptsGitRevisionSyntax) {
  repository_.set_ref(store::pin_ref("before"), history_.perms);
  EXPECT_EQ(vxs({"show", "HEAD"}).out, vxs({"show", "11"}).out);
  const std::vector<std::pair<std::string, store::ObjectId>> cases{
      {"HEAD", history_.remove},
      {"@", history_.remove},
      {"main~0", history_.remove},
      {"#5", history_.binary},
      {"5^", history_.domain},
      {"#5^^", history_.create},
      {"HEAD~2", history_.concurrent},
      {"HEAD^^2~1", history_.perms},
      {"before", history_.perms},
      {"before~2", history_.binary},
      {history_.merge.hex().substr(0, 10) + "^2", history_.merge}};
  for (const auto& [revision, commit] : cases) {
    EXPECT_THAT(vxs({"show", revision}).out, testing::StartsWith("commit " + commit.hex()))
        << revision;
  }
  EXPECT_THAT(vxs({"show", "HEAD~99"}).err, HasSubstr("#1 has no parent"));
  EXPECT_EQ(vxs({"show", "5^2"}).exit_code, 1);
  EXPECT_EQ(vxs({"show", "HEAD~x"}).exit_code, 2);
}

TEST_F(DiffTest, AcceptsRangesAndDefaultsToHead) {
  const std::string full_diff = vxs({"diff", "5", "11"}).out;
  const std::string tool = vxs({"diff", "5", "11", "/tool"}).out;
  ASSERT_NE(tool, "");
  ASSERT_NE(tool, full_diff);
  for (const char* operand : {"5", "5..", "5..11", "6^...HEAD"}) {
    EXPECT_EQ(vxs({"diff", operand}).out, full_diff) << operand;
    EXPECT_EQ(vxs({"diff", operand, "/tool"}).out, tool) << operand;
  }
  EXPECT_EQ(vxs({"diff", "..5"}).out, vxs({"diff", "11", "5"}).out);
  EXPECT_EQ(vxs({"diff", "5", "2023-11-14T22:15:10Z"}).out, full_diff);
  EXPECT_THAT(vxs({"diff", "5", "HAED"}).err, HasSubstr("invalid revision 'HAED'"));
  EXPECT_EQ(vxs({"diff", "5..9", "/tool", "/local"}).exit_code, 2);
}

}  // namespace
}  // namespace vxs::test
