// Checks that redacted secrets do not appear in any object in the repository.
#include "store/history/format/redaction.hh"

#include <array>

#include "protocol/escape.hh"
#include "store/history/reader/load_tree.hh"
#include "tests/support/history/history_fixture.hh"

namespace vxs::history_test {
namespace {

constexpr const char* kSecretValue = "hunter2-the-secret";

class RedactionTest : public HistoryFixture {
 protected:
  RedactionTest() {
    adjust_options = [this](store::HistoryOptions& options) {
      options.redact = {"/vm/*/password", "/keys/**", "credentials"};
      options.squash_rate = squash_rate;
    };
    reopen();
  }
  /// Returns the contents of all objects, including unreachable ones.
  std::string all_objects() {
    return git_ok(repository, "cat-file --batch --batch-all-objects --unordered");
  }
  std::string value_at(const std::string& git_path) {
    return git_ok(repository, "cat-file blob main:" + git_path);
  }
  std::uint32_t squash_rate = 0;
};

TEST_F(RedactionTest, NoObjectContainsSecret) {
  scenario.write("/vm/1/password", kSecretValue);                      // Create.
  scenario.write("/vm/1/password", std::string(kSecretValue) + "-2");  // Overwrite.
  scenario.write("/keys/deep/er", std::string("x-") + kSecretValue);   // Matched by **.
  scenario.write("/keys/deep/er/child", std::string(kSecretValue));    // Leaf becomes a directory.
  scenario.write("/keys/deep/er", std::string(kSecretValue) + "-3");   // Value of a directory.
  const Seq base = scenario.last_seq();
  scenario.write("/other", "plain");
  scenario.commit(
      {{store::ChangeKind::kWrite, "/vm/1/password", std::string(kSecretValue) + "-4", {}}},
      store::CommitKind::kMerge, 3, base);  // Transaction branch.
  scenario.conflict(
      {{store::ChangeKind::kWrite, "/vm/1/password", std::string(kSecretValue) + "-5", {}}}, 3,
      base, "/other", scenario.last_seq());  // Failed transaction.
  flush();
  const std::string objects = all_objects();
  EXPECT_EQ(objects.find("hunter2"), std::string::npos);
  EXPECT_NE(objects.find("plain"), std::string::npos) << "other values must be stored";
  EXPECT_EQ(value_at("vm/~0xx/1/password"), "<redacted>\n");
  EXPECT_EQ(repository_errors(repository), "");
}

TEST_F(RedactionTest, RedactsSquashedCommitsAndSnapshots) {
  squash_rate = 1;
  reopen();
  scenario.time_step_us = 10;
  for (int i = 0; i < 50; ++i)
    scenario.write("/vm/1/password", kSecretValue + std::to_string(i), 1);
  flush();
  const auto result =
      writer->add_snapshot(scenario.tree(), scenario.last_seq() + 10, 0, scenario.last_seq(),
                           scenario.last_seq() + 10, 1, "test");
  ASSERT_TRUE(result) << result.error().message;
  publish();
  EXPECT_EQ(all_objects().find("hunter2"), std::string::npos);
}

TEST_F(RedactionTest, NewRulesApplyFromNextRecord) {
  scenario.write("/new/name", "written-earlier");
  scenario.write("/vm/1/password", kSecretValue);
  flush();
  writer->redact({"/new/**"});
  scenario.write("/new/name", kSecretValue);
  scenario.write("/new/other", kSecretValue);
  scenario.write("/vm/1/password", "not-a-secret");
  flush();
  const std::string objects = all_objects();
  EXPECT_EQ(objects.find("hunter2"), std::string::npos);
  EXPECT_NE(objects.find("written-earlier"), std::string::npos)
      << "existing history must not change";
  EXPECT_NE(objects.find("not-a-secret"), std::string::npos);
  EXPECT_EQ(repository_errors(repository), "");
}

TEST_F(RedactionTest, LoadingTreeReportsRedactedValues) {
  scenario.write("/vm/1/password", kSecretValue);
  scenario.write("/vm/1/name", "<redacted>");  // A guest can write the marker itself.
  scenario.write("/keys/empty", "");
  flush();
  store::PermTable perms;
  store::TreeStats stats;
  const auto owner = perms.intern(std::array{protocol::PermEntry{}});
  store::Tree loaded(stats, owner, owner, owner);
  std::vector<std::string> missing;
  const auto seq = store::load_tree_from_history(repository, perms, loaded, missing);
  ASSERT_TRUE(seq) << seq.error().message;
  EXPECT_EQ(missing, std::vector<std::string>{"/vm/1/password"});
  EXPECT_EQ(loaded.find("/vm/1/password")->value(), "");
  EXPECT_EQ(loaded.find("/vm/1/name")->value(), "<redacted>");
}

TEST_F(RedactionTest, CredentialsAreMaskedInEveryKindOfCommit) {
  const std::string path = "/local/domain/0/backend/qdisk/5/768/params";
  const auto target = [](int i) { return "rbd:a:key=hunter2" + std::to_string(i) + ":id=b\\:c"; };
  scenario.write(path, target(0));
  scenario.write(path, "iscsi://u%hunter2-whose-end-is-beyond-the-displayed-bytes@h/i/0");
  for (const char* copy :
       {"/libxl/5/device/qdisk/768/params", "/vm/1/image/dmargs", "/vm/1/image/dm-argv/007",
        "/xapi/1/private/vbd/768/vdi-id", "/local/domain/2/backend/vbd/5/768/hotplug-error"}) {
    scenario.write(copy, target(1));
  }
  scenario.write(path + "/child", "1");
  const Seq base = scenario.last_seq();
  scenario.write("/data/plain", "key=ordinary");
  scenario.commit({{store::ChangeKind::kWrite, path, target(2), {}}}, store::CommitKind::kMerge, 3,
                  base);
  scenario.conflict({{store::ChangeKind::kWrite, path, target(3), {}}}, 3, base, "/data/plain",
                    scenario.last_seq());
  flush();
  writer->set_lag(600'000);  // Squashes the following records.
  for (int i = 4; i < 9; ++i) scenario.write(path, target(i), 3);
  flush();
  ASSERT_TRUE(writer->add_snapshot(scenario.tree(), scenario.last_seq() + 10, 0,
                                   scenario.last_seq(), scenario.last_seq() + 10, 1, "test"));
  publish();
  const std::string objects = all_objects();
  EXPECT_EQ(objects.find("hunter2"), std::string::npos);
  EXPECT_NE(objects.find("rbd:a:key=<redacted>:id=b\\\\:c\n"), std::string::npos);
  EXPECT_EQ(value_at("data/plain"), "key=ordinary\n");
  EXPECT_EQ(repository_errors(repository), "");
}

TEST_F(RedactionTest, NewCommitsDoNotRepeatASecretStoredBeforeTheRule) {
  writer->redact({});
  scenario.write("/a/params", "iscsi://u%hunter2-whose-end-is-beyond-the-displayed-bytes@h/i/0");
  scenario.write("/a/password", kSecretValue);
  flush();
  writer->redact({"credentials", "/a/password"});
  scenario.write("/a/params", "");
  scenario.write("/a/password", "");
  flush();
  const std::string messages = log("-2 --format=%B main");
  EXPECT_EQ(messages.find("hunter2"), std::string::npos) << messages;
  EXPECT_NE(messages.find("iscsi://u%<redacted>@h/i/0"), std::string::npos) << messages;
}

// A value that resembles a SHA-1 collision is stored with the same mode as a masked one.
TEST(Redaction, GuestCannotForgeMarker) {
  for (const std::string value : {"\x01<redacted>", "<omitted>"}) {
    const std::string blob = store::escape_complete_value(value);
    EXPECT_FALSE(store::is_incomplete_value(blob));
    EXPECT_EQ(protocol::unescape(blob), value);
  }
}

// Regression test. If the journal ended before the history did, redacted values were restored as
// empty strings even though the older state had them.
TEST_F(RedactionTest, Bug_LoadingTreeRestoresRedactedValuesFromOlderState) {
  scenario.write("/vm/1/password", kSecretValue);
  scenario.write("/vm/2/password", kSecretValue);
  const store::Tree tree = scenario.tree();
  const store::OlderState older{tree, scenario.last_seq()};
  scenario.write("/vm/1/name", "later");
  scenario.remove("/vm/2");
  scenario.write("/vm/2/password", "second guest's secret: hunter2");
  flush();
  store::PermTable perms;
  store::TreeStats stats;
  const auto owner = perms.intern(std::array{protocol::PermEntry{}});
  store::Tree loaded(stats, owner, owner, owner);
  std::vector<std::string> missing;
  ASSERT_TRUE(store::load_tree_from_history(repository, perms, loaded, missing, &older));
  EXPECT_EQ(missing, (std::vector<std::string>{"/vm/1/password", "/vm/2/password"}));
  EXPECT_EQ(loaded.find("/vm/1/password")->value(), kSecretValue);
  EXPECT_EQ(loaded.find("/vm/2/password")->value(), "") << "the node was recreated";
  EXPECT_EQ(loaded.find("/vm/1/name")->value(), "later");
}

TEST_F(RedactionTest, RecoveryUsesAnOlderValueOnlyIfItsMaskedFormMatches) {
  scenario.write("/libxl/1/params", "rbd:vms/same:key=AAAA");
  scenario.write("/libxl/2/params", "rbd:vms/old:key=AAAA");
  scenario.write("/libxl/3/params", "/dev/old");
  const store::Tree tree = scenario.tree();
  const store::OlderState older{tree, scenario.last_seq()};
  scenario.write("/libxl/2/params", "rbd:vms/new:key=BBBB");
  scenario.write("/libxl/3/params", "rbd:vms/new:key=BBBB");
  flush();
  store::PermTable perms;
  store::TreeStats stats;
  const auto owner = perms.intern(std::array{protocol::PermEntry{}});
  store::Tree loaded(stats, owner, owner, owner);
  std::vector<std::string> missing;
  ASSERT_TRUE(store::load_tree_from_history(repository, perms, loaded, missing, &older));
  EXPECT_EQ(missing.size(), 3U);
  EXPECT_EQ(loaded.find("/libxl/1/params")->value(), "rbd:vms/same:key=AAAA");
  EXPECT_EQ(loaded.find("/libxl/2/params")->value(), "");
  EXPECT_EQ(loaded.find("/libxl/3/params")->value(), "");
}

}  // namespace
}  // namespace vxs::history_test
