// Tests of `vxs log --follow`.

#include <gmock/gmock.h>
#include <nlohmann/json.hpp>

#include <chrono>
#include <filesystem>

#include "tests/integration/tools/vxs/fixture.hh"
#include "tests/support/child_process.hh"
#include "tests/support/contents.hh"
#include "tests/support/eventually.hh"

namespace vxs::test {
namespace {

class FollowTest : public SampleTest {
 protected:
  /// Uses tmpfs so that disk load from other tests does not affect the measured latency.
  FollowTest() : SampleTest("/dev/shm") {}

  [[nodiscard]] std::string output() const { return support::contents(dir_.path() + "/out"); }
  /// Waits until `text` appears in the output and returns the elapsed time.
  std::chrono::milliseconds wait_for(const std::string& text) const {
    const auto start = std::chrono::steady_clock::now();
    const auto is_printed = [&] { return output().find(text) != std::string::npos; };
    EXPECT_TRUE(support::eventually(is_printed)) << "not printed: " << text << "\n" << output();
    return std::chrono::duration_cast<std::chrono::milliseconds>(std::chrono::steady_clock::now() -
                                                                 start);
  }
  support::ChildProcess follow(std::vector<std::string> extra_arguments) const {
    support::Command command;
    command.argv = {vxs_binary(), "--state-dir", dir_.path(), "log", "--follow"};
    command.argv.insert(command.argv.end(), extra_arguments.begin(), extra_arguments.end());
    command.env = environment();
    command.output = dir_.path() + "/out";
    return support::ChildProcess(command);
  }
  store::ObjectId add_commit(int seq, const std::string& subject, const store::ObjectId& parent) {
    Model model;
    model["/"] = {"", "n0", "1.0", true, false, false};
    model["/n" + std::to_string(seq)] = {"v",   "n0",  std::to_string(seq) + ".0",
                                         false, false, false};
    const auto commit = repository_.write_commit(
        repository_.write_tree(model), {parent}, "dom0", kFirstTime + 10 * seq,
        subject + "\n\nSeq: " + std::to_string(seq) + "\nDomain: 0\n");
    repository_.set_ref("refs/heads/main", commit);
    return commit;
  }
};

TEST_F(FollowTest, PrintsNewCommitsPromptlyOldestFirst) {
  support::ChildProcess child = follow({});
  wait_for("dom0 rm /tool/example");
  EXPECT_LT(output().find("dom0 create /tool/other x"), output().find("dom0 rm /tool/example"));
  const auto first = add_commit(12, "dom0 create /n12 v", history_.remove);
  // vxs should take at most one second. The margin allows for a loaded test machine.
  EXPECT_LT(wait_for("dom0 create /n12 v").count(), 3000);
  add_commit(13, "dom0 create /n13 v", first);
  wait_for("dom0 create /n13 v");
  EXPECT_EQ(seqs(output()).back(), "13");
  EXPECT_EQ(lines(output()).size(), 12u);
  child.kill9();
}

TEST_F(FollowTest, PrintsAFailedTransactionThatIsPublishedAfterANewerChange) {
  const std::string ref = dir_.path() + "/history.git/refs/heads/failed";
  std::filesystem::rename(ref, dir_.path() + "/failed");
  support::ChildProcess child = follow({"--transactions"});
  wait_for("dom5");
  std::filesystem::rename(dir_.path() + "/failed", ref);
  wait_for("conflicts with #8");
  EXPECT_EQ(seqs(output()), (std::vector<std::string>{"4", "9", "10"}));
  child.kill9();
}

TEST_F(FollowTest, FollowsPathSinceSeqAsJson) {
  support::ChildProcess child = follow({"/n13", "--since", "11", "--json"});
  const auto first = add_commit(12, "dom0 create /n12 v", history_.remove);
  add_commit(13, "dom0 create /n13 v", first);
  wait_for("dom0 create /n13 v");
  const auto entries = parse_json_lines(output());
  ASSERT_EQ(entries.size(), 1u);
  EXPECT_EQ(entries[0]["seq"], 13);
  child.kill9();
}

// Regression test: only the last ten changes were printed, as if --since had not been given.
TEST_F(FollowTest, Bug_SincePrintsAllLaterChanges) {
  store::ObjectId parent = history_.remove;
  for (int seq = 12; seq < 30; ++seq) {
    parent = add_commit(seq, "dom0 create /n" + std::to_string(seq) + " v", parent);
  }
  support::ChildProcess child = follow({"--since", "11"});
  wait_for("dom0 create /n29 v");
  EXPECT_EQ(seqs(output()).front(), "12");
  child.kill9();
}

}  // namespace
}  // namespace vxs::test
