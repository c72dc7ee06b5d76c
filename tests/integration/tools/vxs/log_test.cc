// Tests of `vxs log` on the sample history.

#include <gmock/gmock.h>
#include <nlohmann/json.hpp>

#include "tests/integration/tools/vxs/fixture.hh"

namespace vxs::test {
namespace {

using testing::ElementsAre;
using testing::HasSubstr;
using testing::Not;

using LogTest = SampleTest;

TEST_F(LogTest, PrintsOneLinePerCommitNewestFirst) {
  const VxsResult run = vxs({"log"});
  EXPECT_EQ(run.exit_code, 0) << run.err;
  EXPECT_THAT(seqs(run.out), ElementsAre("11", "9", "8", "-", "7", "6", "5", "4", "3", "1"));
  EXPECT_EQ(lines(run.out)[0], "      11  2023-11-14 22:15:10  " +
                                   history_.remove.hex().substr(0, 10) + "  dom0 rm /tool/example");
}

TEST_F(LogTest, ShowsMergeWithTheSubjectOfItsChange) {
  const VxsResult run = vxs({"log"});
  EXPECT_THAT(run.out, HasSubstr(history_.merge.hex().substr(0, 10)));
  EXPECT_THAT(run.out, Not(HasSubstr("merge dom5")));
}

TEST_F(LogTest, FollowsLeafIntoDirectoryAndBucket) {
  const VxsResult run = vxs({"log", "/tool/example"});
  EXPECT_EQ(run.exit_code, 0) << run.err;
  EXPECT_THAT(seqs(run.out), ElementsAre("11", "7", "6", "3"));
  EXPECT_THAT(seqs(vxs({"log", "/tool/example/child"}).out), ElementsAre("11", "7", "6"));
  EXPECT_THAT(seqs(vxs({"log", "/tool/xenstored"}).out), ElementsAre("1"));
}

TEST_F(LogTest, ShowsBothSidesOfMergeForPath) {
  EXPECT_THAT(seqs(vxs({"log", "/local/domain/5/data"}).out), ElementsAre("9", "5", "4"));
  EXPECT_THAT(seqs(vxs({"log", "/tool/other"}).out), ElementsAre("8"));
}

TEST_F(LogTest, FindsLongNameByXenstorePath) {
  EXPECT_THAT(seqs(vxs({"log", "/local/domain/5/" + kLongName}).out), ElementsAre("4"));
}

TEST_F(LogTest, PatchShowsPermissionOnlyChange) {
  const VxsResult run = vxs({"log", "-p", "-n", "2", "/tool/example/child"});
  EXPECT_THAT(run.out, HasSubstr("    p /tool/example/child: n0 → n0,r5#1\n"));
  EXPECT_THAT(run.out, HasSubstr("    - /tool/example/child = 1\n"));
}

TEST_F(LogTest, FiltersByDomainTimeSeqAndCount) {
  EXPECT_THAT(seqs(vxs({"log", "--by", "5"}).out), ElementsAre("10", "9", "5"));
  EXPECT_THAT(seqs(vxs({"log", "--since", "8"}).out), ElementsAre("11", "9"));
  EXPECT_THAT(seqs(vxs({"log", "--since", "2023-11-14T22:14:50"}).out), ElementsAre("11", "9"));
  EXPECT_THAT(seqs(vxs({"log", "--since", history_.concurrent.hex().substr(0, 12)}).out),
              ElementsAre("11", "9"));
  EXPECT_THAT(seqs(vxs({"log", "-n", "1"}).out), ElementsAre("11"));
  EXPECT_THAT(seqs(vxs({"log", "/tool", "--by", "0", "--limit", "2"}).out), ElementsAre("11", "8"));
}

TEST_F(LogTest, NoMatchExitsWithCode1) {
  const VxsResult run = vxs({"log", "/no/such/path"});
  EXPECT_EQ(run.exit_code, 1);
  EXPECT_EQ(run.out, "");
  EXPECT_THAT(run.err, HasSubstr("no matching changes under /no/such/path"));
  EXPECT_EQ(vxs({"log", "--by", "99"}).exit_code, 1);
}

TEST_F(LogTest, JsonHasAllDocumentedFields) {
  const auto entries = parse_json_lines(vxs({"log", "--json"}).out);
  ASSERT_EQ(entries.size(), 10u);
  for (const auto& object : entries) {
    for (const char* key : {"seq", "commit", "time", "domid", "connection", "op", "paths",
                            "transaction", "conflicts_with"}) {
      EXPECT_TRUE(object.contains(key)) << key << " in " << object;
    }
  }
  const auto& merged = entries[1];
  EXPECT_EQ(merged["seq"], 9);
  EXPECT_EQ(merged["commit"], history_.merge.hex());
  EXPECT_EQ(merged["transaction"]["is_merge"], true);
  EXPECT_EQ(merged["transaction"]["overwrites"], nullptr) << "not recorded";
  EXPECT_EQ(merged["time"], "2023-11-14T22:14:50Z");
  EXPECT_EQ(merged["domid"], 5);
  EXPECT_EQ(merged["connection"], 21);
  EXPECT_EQ(merged["op"], "write");
  EXPECT_EQ(merged["paths"], nlohmann::json({"/local/domain/5/data"}));
  EXPECT_EQ(merged["transaction"]["id"], 7);
  EXPECT_EQ(merged["conflicts_with"], nullptr);
  EXPECT_EQ(entries[3]["op"], "split");
  EXPECT_EQ(entries[3]["seq"], nullptr);
  EXPECT_EQ(entries[9]["domid"], nullptr);
  EXPECT_EQ(entries[0]["process"]["pid"], 812);
  EXPECT_EQ(entries[0]["process"]["uid"], 0);
  EXPECT_EQ(entries[0]["process"]["command"], "xenstore-write");
}

TEST_F(LogTest, JsonListsPathsOmittedFromCommitMessage) {
  const auto entries = parse_json_lines(vxs({"log", "--json", "--since", "3", "-n", "9"}).out);
  const auto& domain = entries.back();
  EXPECT_EQ(domain["seq"], 4);
  EXPECT_EQ(domain["paths"],
            nlohmann::json({"/local", "/local/domain", "/local/domain/5", "/local/domain/5/data",
                            "/local/domain/5/" + kLongName}));
}

TEST_F(LogTest, JsonPatchPreservesBinaryValues) {
  const auto entries =
      parse_json_lines(vxs({"log", "--json", "-p", "/local/domain/5/data", "--since", "4"}).out);
  ASSERT_EQ(entries.size(), 2u);
  EXPECT_EQ(entries[0]["changes"][0]["new_value"], "merged");
  EXPECT_EQ(entries[1]["changes"][0]["new_value_base64"], "YRtbMzFtcmVkAAoiXP8=");
  EXPECT_EQ(entries[1]["changes"][0]["old_value"], "");
}

TEST_F(LogTest, EscapesGuestControlledBytes) {
  for (const auto& arguments :
       std::vector<std::vector<std::string>>{{"log", "-p"},
                                             {"log", "-p", "--json"},
                                             {"show", "5"},
                                             {"ls", "--at", "5", "/"},
                                             {"read", "--at", "5", "/local/domain/5/data"},
                                             {"diff", "3", "9"},
                                             {"blame", "/"},
                                             {"log", "--failed"}}) {
    const VxsResult run = vxs(arguments);
    EXPECT_EQ(run.exit_code, 0) << arguments[0] << run.err;
    EXPECT_EQ(run.out.find('\x1b'), std::string::npos) << arguments[0];
    EXPECT_EQ(run.out.find('\0'), std::string::npos) << arguments[0];
    EXPECT_EQ(run.out.find('\xff'), std::string::npos) << arguments[0];
  }
}

TEST_F(LogTest, AcceptsGitRangesAndCounts) {
  EXPECT_THAT(seqs(vxs({"log", "3..5"}).out), ElementsAre("5", "4"));
  EXPECT_THAT(seqs(vxs({"log", "#8.."}).out), ElementsAre("11", "9"));
  EXPECT_THAT(seqs(vxs({"log", "..3"}).out), ElementsAre("3", "1"));
  EXPECT_THAT(seqs(vxs({"log", "HEAD~2..HEAD", "/tool"}).out), ElementsAre("11", "10"));
  EXPECT_THAT(seqs(vxs({"log", "HEAD^", "-2"}).out), ElementsAre("9", "8"));
  EXPECT_EQ(vxs({"log", "3..5", "--since", "1"}).exit_code, 2);
  EXPECT_EQ(vxs({"log", "HAED~1"}).exit_code, 2);
}

TEST_F(LogTest, ReverseAppliesAfterTheLimit) {
  EXPECT_THAT(seqs(vxs({"log", "--reverse", "-3"}).out), ElementsAre("8", "9", "11"));
  EXPECT_EQ(vxs({"log", "--reverse", "/no/such/path"}).exit_code, 1);
}

TEST_F(LogTest, OnelinePrintsSequenceNumberAndSubject) {
  EXPECT_EQ(vxs({"log", "--oneline", "-1"}).out, "#11 dom0 rm /tool/example\n");
}

TEST_F(LogTest, GrepSearchesSubjectsPathsAndValues) {
  EXPECT_THAT(seqs(vxs({"log", "--grep", "initial|^merged$"}).out), ElementsAre("9", "1"));
  EXPECT_THAT(seqs(vxs({"log", "--grep", "/n{250}$"}).out), ElementsAre("4"))
      << "this path is omitted from the commit message";
  EXPECT_EQ(vxs({"log", "--grep", "HELLO"}).exit_code, 1);
  EXPECT_THAT(seqs(vxs({"log", "-i", "--grep", "HELLO"}).out), ElementsAre("3"));
  EXPECT_EQ(vxs({"log", "--grep", "("}).exit_code, 2);
}

TEST_F(LogTest, UnknownOperationIsUsageError) {
  const VxsResult run = vxs({"log", "--op", "delete"});
  EXPECT_EQ(run.exit_code, 2);
  EXPECT_THAT(run.err, HasSubstr("expected one of create, write, rm, perms"));
  EXPECT_THAT(run.err, HasSubstr("did you mean 'rm'?"));
}

TEST_F(LogTest, UtcAppliesToInputAndOutput) {
  auto variables = environment();
  variables["TZ"] = "UTC-1";
  const std::string state = "--state-dir=" + dir_.path();
  EXPECT_THAT(run_vxs({state, "log", "-1"}, variables).out, HasSubstr(" 23:15:10 "));
  EXPECT_THAT(run_vxs({state, "log", "--utc", "--until", "2023-11-14 22:15:10"}, variables).out,
              HasSubstr("11  2023-11-14 22:15:10 "));
}

}  // namespace
}  // namespace vxs::test
