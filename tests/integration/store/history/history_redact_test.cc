// Tests the removal of values from existing history.
#include <algorithm>
#include <filesystem>
#include <set>

#include "store/history/reader/check.hh"
#include "store/history/reader/repository.hh"
#include "store/history/redact/redacted_message.hh"
#include "tests/support/history/history_fixture.hh"
#include "tests/support/store/fault_env.hh"

namespace vxs::history_test {
namespace {

constexpr const char* kSecret = "hunter2";

class HistoryRedactTest : public HistoryFixture {
 protected:
  HistoryRedactTest() {
    adjust_options = [this](store::HistoryOptions& options) { options.max_size = max_size; };
    scenario.keep_versions = false;
    reopen();
  }
  // Adds records of every kind, some of which contain the secret.
  void add_records(int steps) {
    constexpr std::size_t kBatchSize = 40;
    for (int i = 0; i < steps; ++i) {
      scenario.random_step(random);
      const auto domid = static_cast<DomId>(1 + random() % 3);
      const std::string domain_path = "/local/domain/" + std::to_string(domid);
      if (i % 7 == 0) scenario.write(domain_path + "/data/pw", kSecret + std::to_string(i), domid);
      if (i % 31 == 0) scenario.write(domain_path + "/data/pw/below", std::to_string(i), domid);
      if (i % 61 == 0) scenario.remove(domain_path + "/data/pw", domid);
      if (i % 11 == 0) {
        scenario.commit(scenario.write_changes(scenario.tree(), domain_path + "/data/pw",
                                               std::string("x") + kSecret),
                        store::CommitKind::kMerge, domid, scenario.last_seq() - 3);
        scenario.conflict(
            {{store::ChangeKind::kWrite, domain_path + "/data/pw", kSecret, {}, false}}, domid,
            scenario.last_seq() - 2, "/a", 2);
      }
      if (scenario.records().size() - added_records >= kBatchSize) flush();
    }
    flush();
  }
  [[nodiscard]] std::string objects_with_secret() const {
    return shell("cd " + repository + " && git cat-file --batch-all-objects --batch | grep -ac " +
                 kSecret)
        .text;
  }
  // Returns the commit metadata that redaction must not change.
  [[nodiscard]] std::string commit_metadata() const {
    return shell(
               "cd " + repository +
               " && git log --all --format='%an %at %cn %ct %p|%(trailers:key=Seq)|%(trailers:key="
               "Record)' | sed 's/ [0-9a-f]*|/|/; s/ [0-9a-f]* [0-9a-f]*|/|/' | sort")
        .text;
  }
  [[nodiscard]] std::string ref_names() const {
    return git_ok(repository, "for-each-ref --format='%(refname)'");
  }
  // Runs maintenance until the rewritten history is complete.
  void rewrite() {
    for (int i = 0; i < 100'000; ++i) {
      const auto more = writer->maintain();
      if (more) {
        ASSERT_TRUE(*more) << "maintenance stopped before the rewrite was complete";
        continue;
      }
      ASSERT_EQ(more.error().code, store::HistoryWriter::kRewritten) << more.error().message;
      return;
    }
    FAIL() << "the rewrite did not finish";
  }
  void expect_valid_history() {
    EXPECT_EQ(fsck_errors(repository), "");
    const auto opened = *store::reader::Repository::open(repository);
    (void)store::reader::check_history(
        opened, [](const store::reader::Finding& finding) { ADD_FAILURE() << finding.message; });
  }

  void expect_redacted() {
    add_records(800);
    const std::string head = git_ok(repository, "rev-parse main~9").substr(0, 40);
    ASSERT_TRUE(writer->pin("pin1", *store::ObjectId::from_hex(head)));
    EXPECT_NE(objects_with_secret(), "0\n");
    const std::string before = commit_metadata();
    const std::string refs = ref_names();
    ASSERT_TRUE(writer->redact_history("/local/*/*/data/pw"));
    rewrite();
    reopen();
    EXPECT_EQ(objects_with_secret(), "0\n");
    EXPECT_EQ(commit_metadata(), before);
    EXPECT_EQ(ref_names(), refs);
    EXPECT_NE(log("--all --grep='data/pw <redacted>' --format=%s"), "");
    expect_valid_history();
    EXPECT_EQ(writer->stats().redact_total_bytes, 0U);
    // Later writes must be redacted too.
    add_records(100);
    reopen();
    add_records(100);
    EXPECT_EQ(objects_with_secret(), "0\n");
    expect_valid_history();
  }

  std::uint64_t max_size = 3U << 20U;
  std::mt19937_64 random{5};
};

TEST_F(HistoryRedactTest, RemovesValuesAndPreservesEverythingElse) { expect_redacted(); }

TEST_F(HistoryRedactTest, WorksWithoutSizeLimit) {
  max_size = 0;
  reopen();
  expect_redacted();
}

TEST_F(HistoryRedactTest, CredentialsAreRemovedFromObjectsRollupsAndTheIndex) {
  scenario.time_step_us = 2'000'000;
  for (int i = 0; i < 1200; ++i) {
    const std::string secret = kSecret + std::to_string(i);
    scenario.write("/libxl/1/params", "rbd:a:key=" + secret + ":id=b");
    scenario.write("/libxl/2/params", "iscsi://u%" + secret + std::string(40, '$') + "@h/i/0");
    if (i % 40 == 0) flush();
  }
  flush();
  const auto index_has_secret = [this] {
    return shell("grep -raqs " + std::string(kSecret) + ' ' + repository + "/vxenstored").status ==
           0;
  };
  ASSERT_TRUE(index_has_secret());
  const std::string before = commit_metadata();
  ASSERT_TRUE(writer->redact_history("credentials"));
  rewrite();
  reopen();
  EXPECT_EQ(objects_with_secret(), "0\n");
  EXPECT_FALSE(index_has_secret());
  EXPECT_EQ(commit_metadata(), before);
  EXPECT_NE(log("main --grep='key=<redacted>:id=b→rbd:a:key=<redacted>:id=b' --format=%s"), "");
  expect_valid_history();
}

// Regression test. The name remained in subjects, and in the names and snapshots of crash pins.
TEST_F(HistoryRedactTest, Bug_VmNameIsRemovedEverywhere) {
  max_size = 1U << 20U;
  reopen();
  scenario.write("/local/domain/5/name", kSecret);
  scenario.write("/local/domain/6/name", std::string("a\" (dom7) ") + kSecret + " b");
  scenario.write("/local/domain/8/name", kSecret + std::string(60, 'x'));
  for (const DomId domid : {DomId{5}, DomId{6}, DomId{8}}) {
    const std::string home = "/local/domain/" + std::to_string(domid);
    scenario.state(store::DomainIntroduced{.domid = domid, .incarnation = domid});
    scenario.write(home + "/data/x", "1", domid);
    scenario.write(home + "/device/vif/0/state", "1");
    scenario.commit(scenario.write_changes(scenario.tree(), home + "/data/y", "2"),
                    store::CommitKind::kMerge, domid, scenario.last_seq() - 1);
    scenario.state(store::DomainShutdown{.domid = domid, .seen = true, .reason = 3});
  }
  // Continue until a pin has its own copy of the commits.
  const auto has_copy = [this] {
    return shell("grep -qs '^pinned crash-" + std::string(kSecret) + "' " + repository +
                 "/objects/pack/*.keep")
               .status == 0;
  };
  for (int i = 0; i < 100 && !has_copy(); ++i) {
    for (int k = 0; k < 20; ++k)
      scenario.write("/filler", std::to_string(k) + std::string(900, 'f'));
    flush();
  }
  ASSERT_TRUE(has_copy());
  const std::size_t pins = lines(git_ok(repository, "for-each-ref refs/pinned")).size();
  ASSERT_TRUE(writer->redact_history("/local/domain/*/name"));
  rewrite();
  reopen();
  while (writer->maintain().value()) continue;  // Rebuilds the index.
  EXPECT_EQ(objects_with_secret(), "0\n");
  EXPECT_EQ(shell("cd " + repository + " && grep -ral hunter2 .; find . -name '*hunter2*'").text,
            "");
  EXPECT_EQ(lines(git_ok(repository, "for-each-ref 'refs/pinned/crash-dom*'")).size(), pins);
  EXPECT_NE(log("--all --format=%s").find("dom5: shutdown crash\n"), std::string::npos);
  expect_valid_history();
}

// Regression test. If a history starts with a snapshot, `main`, `rollup/1m` and `rollup/1h` share
// their root commit. After redaction, that commit was deleted together with the first epoch.
TEST_F(HistoryRedactTest, Bug_RollupRootSurvivesExpiryOfFirstEpoch) {
  max_size = 1U << 20U;
  reopen();
  for (int i = 0; i < 60; ++i) {  // These nodes are never changed again.
    scenario.write("/still/" + std::to_string(i), std::to_string(random()));
  }
  added_records = scenario.records().size();
  ASSERT_TRUE(writer->add_snapshot(scenario.tree(), scenario.last_seq(), 1'700'000'100'000'000, 0,
                                   0, 0, "the history was lost"));
  scenario.time_step_us = 60'000'000;
  const auto ref_exists = [this](const std::string& ref) {
    return std::filesystem::exists(repository + '/' + ref);
  };
  for (int i = 0; i < 50 && !ref_exists("refs/heads/rollup/1h"); ++i) add_records(10);
  const auto root = [this](const std::string& revision) {
    return git_ok(repository, "rev-list --max-parents=0 " + revision);
  };
  ASSERT_EQ(root("main"), root("rollup/1m"));
  ASSERT_EQ(root("main"), root("rollup/1h"));
  ASSERT_TRUE(writer->redact_history("/local/domain/*/data/pw"));
  rewrite();
  reopen();
  expect_valid_history();
  const std::vector<std::string> epochs =
      lines(git_ok(repository, "for-each-ref --format='%(refname)' refs/epochs"));
  ASSERT_FALSE(epochs.empty());
  ASSERT_EQ(root(epochs.front()), root("main"));
  for (int i = 0; i < 200 && std::ranges::any_of(epochs, ref_exists); ++i) add_records(40);
  EXPECT_TRUE(std::ranges::none_of(epochs, ref_exists));
  add_records(200);  // Continue until the epoch's packs are deleted too.
  expect_valid_history();
}

TEST_F(HistoryRedactTest, Bug_PackedRefsAreSortedAfterRewrite) {
  add_records(150);  // Creates conflict refs with one to three digits.
  ASSERT_TRUE(writer->redact_history("/local/domain/*/data/pw"));
  rewrite();
  reopen();
  std::vector<std::string> names;
  for (const std::string& line : lines(shell("grep refs/ " + repository + "/packed-refs").text)) {
    names.push_back(line.substr(line.find(' ') + 1));
  }
  EXPECT_GT(names.size(), 5U);
  EXPECT_TRUE(std::ranges::is_sorted(names));
}

TEST_F(HistoryRedactTest, AcceptsNewRecordsDuringRewrite) {
  add_records(600);
  ASSERT_TRUE(writer->redact_history("/local/domain/**"));
  std::vector<store::Change> changes;
  while (true) {
    scenario.random_step(random);
    const auto add_result = writer->add(scenario.records()[added_records].view(changes));
    if (!add_result) {
      ASSERT_EQ(add_result.error().code, store::HistoryWriter::kRewritten);
      break;
    }
    ++added_records;
    const auto result = writer->publish();
    ASSERT_TRUE(result) << result.error().message;
  }
  reopen();
  flush();
  EXPECT_EQ(objects_with_secret(), "0\n");
  EXPECT_EQ(writer->durable_seq(), scenario.last_seq());
  expect_valid_history();
}

TEST_F(HistoryRedactTest, DoesNotInstallIncompleteRewrite) {
  add_records(100);
  const std::string before = commit_metadata();
  ASSERT_TRUE(writer->redact_history("/local/domain/*/data/pw"));
  rewrite();
  // Further calls on the old writer must fail without doing any damage.
  EXPECT_FALSE(writer->maintain());
  EXPECT_FALSE(writer->publish());
  EXPECT_FALSE(writer->redact_history("/a"));
  const std::string packs = repository + "/vxenstored/new/objects/pack";
  std::filesystem::remove(std::filesystem::directory_iterator(packs)->path());
  reopen();
  EXPECT_NE(objects_with_secret(), "0\n");
  EXPECT_EQ(commit_metadata(), before);
  expect_valid_history();
  rewrite();
  reopen();
  EXPECT_EQ(objects_with_secret(), "0\n");
  EXPECT_EQ(commit_metadata(), before);
  expect_valid_history();
}

TEST_F(HistoryRedactTest, CrashLeavesEitherOldOrNewHistory) {
  max_size = 1U << 20U;
  reopen();
  add_records(150);
  const std::string before = commit_metadata();
  const std::string original = repository;
  repository = scratch.path() + "/trial.git";
  bool reached_end = false;
  for (int fail_index = 0; !reached_end && !HasFailure(); fail_index += 1 + fail_index / 6) {
    SCOPED_TRACE(fail_index);
    writer.reset();
    std::filesystem::remove_all(repository);
    std::filesystem::copy(original, repository, std::filesystem::copy_options::recursive);
    auto failing = store::test::FaultEnv::wrapping(*env);
    store::HistoryOptions options;
    options.repository = repository;
    options.host = "testhost";
    options.boot_id = "boot-0";
    options.sync = false;
    options.max_size = max_size;
    auto crashing_writer = *store::open_history_writer(failing, options);
    ASSERT_TRUE(crashing_writer->redact_history("/local/domain/*/data/pw"));
    failing.fail_at(fail_index);
    while (crashing_writer->maintain().value_or(false)) {
    }
    crashing_writer.reset();
    // The next writer can also crash, while it installs the new history.
    reached_end = store::open_history_writer(failing, options).has_value();
    EXPECT_EQ(fsck_errors(repository), "");
    reopen();
    EXPECT_EQ(fsck_errors(repository), "");
    if (writer->stats().redact_total_bytes != 0) {
      rewrite();
      reopen();
    }
    EXPECT_EQ(objects_with_secret(), "0\n");
    EXPECT_EQ(commit_metadata(), before);
    EXPECT_TRUE(std::filesystem::is_empty(repository + "/vxenstored/new/objects/pack"));
  }
  EXPECT_TRUE(reached_end);
}

TEST(RedactedMessage, RedactsOnlyMatchingValues) {
  const store::Redaction redaction({"/tool/*", "/local/domain/*/state"});
  const auto redacted = [&](const std::string& subject, const std::string& requests,
                            const std::string& branch = {}) {
    return store::redacted_message(subject + "\n\nSeq: 7\nDomain: 5\n" + requests + "Boot: b\n",
                                   redaction, branch);
  };
  const std::string trailers = "\n\nSeq: 7\nDomain: 5\n";
  EXPECT_EQ(redacted("xl: write /tool/x 3→\"a b\"", "Request: write /tool/x 3→\"a b\"\n"),
            "dom5: update 1 node under /tool/x" + trailers +
                "Request: write /tool/x <redacted>\nBoot: b\n");
  EXPECT_EQ(
      redacted("xl: create web2 (dom3)",
               "Request: create+ /tool \"\"\nRequest: create /tool/x pass\nRequest: create /b 1\n"),
      "xl: create web2 (dom3)" + trailers +
          "Request: create+ /tool \"\"\nRequest: create /tool/x <redacted>\nRequest: create /b "
          "1\nBoot: b\n");
  EXPECT_EQ(redacted("dom0: set vif0 backend to InitWait on web1 (dom5)",
                     "Request: write /local/domain/5/state 1→2\n"),
            "dom5: update 1 node under /local/domain/5/state" + trailers +
                "Request: write /local/domain/5/state <redacted>\nBoot: b\n");
  EXPECT_EQ(redacted("merge transaction 7: web1 (dom5): write /tool/x 3", "",
                     "web1 (dom5): write /tool/x 3\n\nSeq: 7\nRequest: create /tool/x 3\n"),
            "merge transaction 7: dom5: update 1 node under /tool/x" + trailers + "Boot: b\n");
  for (const std::string requests :
       {"Request: write /other 3\n", "Request: rm /tool/x\n", "Request: perms /tool/x n5\n",
        "Request: … and 12 more\n", "Request: create /tool/x \"\"\n", "Request:", "Request: \n"}) {
    EXPECT_EQ(redacted("a 3", requests), "a 3" + trailers + requests + "Boot: b\n");
  }
}

TEST(RedactedMessage, RemovesOnlyHiddenVmNames) {
  const auto redacted = [](const std::string& subject, const std::string& trailers = "") {
    const std::string text = store::redacted_message(subject + "\n\nSeq: 7\nDomain: 5\n" + trailers,
                                                     store::Redaction({"/local/domain/5/name"}));
    return text.substr(0, text.find('\n'));
  };
  EXPECT_EQ(redacted("web1 (dom5): write data/x 1"), "dom5: write data/x 1");
  EXPECT_EQ(redacted("xl: update 2 nodes of web1 (dom5), 2 of db (dom55)"),
            "xl: update 2 nodes of dom5, 2 of db (dom55)");
  EXPECT_EQ(redacted("\"a b\" (dom5): released", "Domain-Event: released\n"), "dom5: released");
  EXPECT_EQ(redacted("xl: remove \"a b\"… (dom5)", "Request: rm /vm\n"),
            "dom5: update 1 node under /vm");
}

TEST(RedactedMessage, HidesValueOfUnlistedRequest) {
  const std::string message = store::redacted_message(
      "xl: create /a/b hunter2\n\nSeq: 7\nDomain: 0\nRequest: create+ /a \"\"\nRequest: … and 1 "
      "more\n",
      store::Redaction({"/a/b"}));
  EXPECT_EQ(message.find("hunter2"), std::string::npos) << message;
}

TEST(Redaction, AffectsMatchingPathsAndTheirAncestors) {
  const auto affects_subtree = [](const std::string& glob, const std::string& path) {
    return store::Redaction({glob}).affects_subtree(path);
  };
  for (const char* path : {"/", "/a", "/a/b", "/a/b/c"}) {
    EXPECT_TRUE(affects_subtree("/a/*/c", path)) << path;
    EXPECT_TRUE(affects_subtree("/**/c", path)) << path;
  }
  EXPECT_FALSE(affects_subtree("/a/*/c", "/b"));
  EXPECT_FALSE(affects_subtree("/a/*/c", "/a/b/d"));
  EXPECT_FALSE(affects_subtree("/a/*/c", "/a/b/c/d"));
  EXPECT_TRUE(affects_subtree("/a/**", "/a/b/c/d"));
  EXPECT_TRUE(affects_subtree("/", "/"));
  EXPECT_FALSE(affects_subtree("/", "/a"));
  EXPECT_FALSE(affects_subtree("/**", "@releaseDomain"));
}

}  // namespace
}  // namespace vxs::history_test
