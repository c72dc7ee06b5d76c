// Tests how `log`, `show`, `top conflicts`, `blame` and `diff` present colliding transactions.
#include <gmock/gmock.h>
#include <nlohmann/json.hpp>

#include <array>

#include "store/base/text.hh"
#include "tests/support/history/history_fixture.hh"
#include "tests/support/run_vxs.hh"

namespace vxs::history_test {
namespace {

using testing::HasSubstr;

// xl's first attempt (#4) loses to #3. Its retry (#6) overwrites #5.
class TransactionOutputTest : public HistoryFixture {
 protected:
  TransactionOutputTest() {
    scenario.write("/state", "1");
    scenario.write("/owner", "none");
    set_client(scenario.write("/state", "2").commit.origin, "vif-bridge", 7);
    const auto changes = scenario.write_changes(scenario.tree(), "/owner", "none");
    store::AttemptRecord& first = scenario.conflict(changes, 0, 2, "/state", 3).conflict;
    set_client(first.origin, "xl", 8);
    first.details.started_us = first.time_us - 300'000;
    set_client(scenario.write("/owner", "libvirt").commit.origin, "libvirtd", 9);
    store::CommitRecord& retry = scenario.commit(changes, store::CommitKind::kMerge, 0, 3).commit;
    set_client(retry.origin, "xl", 8);
    retry.details = {.started_us = retry.time_us - 300'000,
                     .retry = {4, 4, 2},
                     .steps = steps_,
                     .step_count = 5,
                     .overwrites = overwrites_};
    flush();
  }
  static void set_client(store::Origin& origin, std::string_view command, int pid) {
    origin.command = command;
    origin.pid = pid;
  }
  test::VxsResult vxs(std::vector<std::string> arguments) {
    arguments.insert(arguments.begin(), {"--repository", repository});
    return test::run_vxs(arguments);
  }

 private:
  std::array<store::TransactionStep, 3> steps_{
      {{.path = "/state", .data = "2"},
       {.path = "/lock", .error = protocol::ErrorCode::kNoent},
       {.request = protocol::MessageType::kWrite, .path = "/owner", .data = "none"}}};
  std::array<store::Overwrite, 1> overwrites_{{{5, 0, "/owner"}}};
};

TEST_F(TransactionOutputTest, GraphShowsCausesOverwritesAndRetries) {
  EXPECT_EQ(vxs({"log", "--graph", "-n", "5"}).out, R"(2023-11-14
●─╮   22:13:21.500 #6 xl[8]        write /owner libvirt→none
│ │           ↳ overwrote #5 by libvirtd[9]: /owner
│ │           ↳ retry of #4 (attempt 2, inferred)
● │   22:13:21.250 #5 libvirtd[9]  write /owner none→libvirt
│ │           ↳ overwritten by #6
├─╯           #6 started at #3
│ ×   22:13:21.000 #4 xl[8]        FAILED write /owner none→none
│ │           ↳ READ /state conflicts with #3 by vif-bridge[7]
● │   22:13:20.750 #3 vif-bridge[7]  write /state 1→2
│ │           ↳ made #4 fail
├─╯
●     22:13:20.500 #2 dom0 kernel  create /owner none
)");
  EXPECT_THAT(vxs({"log", "--graph", "--oneline", "-n", "1"}).out,
              testing::EndsWith("\n├─╯   #6 started at #3\n"));
}

TEST_F(TransactionOutputTest, ShowPresentsTheWholeTransaction) {
  EXPECT_THAT(vxs({"show", "6"}).out,
              HasSubstr(R"( at #3 (22:13:21.200) and was merged after 300 ms.

It overwrote #5 by libvirtd[9], which it had not seen:
    22:13:21.250  write /owner none→libvirt

Attempts (inferred):
    1. #4  READ /state conflicts with #3 by vif-bridge[7]
  > 2. #6  committed

Requests, in order:
    read  /state = 2
    read  /lock (ENOENT)
    write /owner = none
    … and 2 more (not recorded)

Changes:
    ~ /owner: libvirt → none
)"));
  EXPECT_EQ(vxs({"show", "6^2"}).out, vxs({"show", "6"}).out);
  const auto failed = nlohmann::json::parse(vxs({"--json", "show", "4"}).out);
  EXPECT_EQ(failed["conflicts_with"]["client"], "vif-bridge[7]");
  EXPECT_EQ(failed["transaction"]["duration_us"], 300'000);
  EXPECT_EQ(failed["details"]["attempts"][1]["outcome"], "committed");
}

TEST_F(TransactionOutputTest, EveryViewMentionsTheOverwrite) {
  const auto mentions = HasSubstr("overwrote #5 by libvirtd[9]");
  EXPECT_THAT(vxs({"log"}).out, mentions);
  EXPECT_THAT(vxs({"blame", "/owner"}).out, mentions);
  EXPECT_THAT(vxs({"diff", "3", "6"}).err, mentions) << "although the trees are equal";
  EXPECT_EQ(vxs({"diff", "3", "6", "/state"}).err, "");
  EXPECT_EQ(vxs({"top", "conflicts"}).out, R"(CONFLICTS  OVERWRITES  SUSPECTED  PATH AND CLIENTS
        0           1          0  /owner
                                    xl overwrote libvirtd in #6
        1           0          0  /state
                                    xl lost to vif-bridge in #4
)");
}

TEST_F(TransactionOutputTest, CrowdedGraphFitsEightyColumns) {
  const std::string path = '/' + std::string(1000, 'p');
  for (int i = 0; i < 8; ++i) {
    scenario.conflict(scenario.write_changes(scenario.tree(), path, "●\n"), 0, 2, path, 3);
  }
  flush();
  const auto run = test::run_vxs_on_terminal({"--repository", repository, "log", "--graph", "-p"},
                                             {{"NO_COLOR", "1"}, {"COLUMNS", "80"}});
  EXPECT_THAT(run.out, HasSubstr("started at #2 (too many branches to draw)"));
  const auto takes_column = [](unsigned char c) { return c != '\r' && (c & 0xc0) != 0x80; };
  for (const std::string_view line : split_lines(run.out)) {
    EXPECT_LE(std::ranges::count_if(line, takes_column), 80) << line;
  }
}

}  // namespace
}  // namespace vxs::history_test
