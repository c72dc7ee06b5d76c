// Tests that the history continues after damage to the repository, and that `vxs fsck` finds it.
#include <fmt/format.h>

#include <fstream>

#include "store/history/format/newest_seq.hh"
#include "store/history/format/state_files.hh"
#include "tests/integration/store/history/epoch_fixture.hh"

namespace vxs::history_test {
namespace {

class HistoryDamageTest : public EpochFixture {
 protected:
  static constexpr store::EpochNumber kOld = 4, kCurrent = 6;

  // Writes a history with every kind of file, and generates further records for the next writer.
  HistoryDamageTest() {
    settings.max_size = 1U << 20U;
    settings.socket = "/run/socket";
    reopen();
    run_round();
    require(writer->pin("early", head()));
    require(writer->add_redaction_rules(std::vector<std::string>{"/secret"}));
    run_epochs(kCurrent - 2);
    require(writer->drop_epochs({2}));
    run_round();
    run_round();
    reopen();
    require(catch_up());
    require(writer->remove_superseded_packs());
    writer.reset();
    require(files().write_state("over-quota", ""));
    old_seq = scenario.last_seq();
    old_head = head();
    old_epochs = epochs();
    generate_round();
    std::filesystem::copy(repository, original, std::filesystem::copy_options::recursive);
  }

  void restore() {
    writer.reset();
    std::filesystem::remove_all(repository);
    std::filesystem::copy(original, repository, std::filesystem::copy_options::recursive);
  }
  void flip(const std::string& name, std::size_t offset) const {
    std::string bytes = env->read_file(repository + '/' + name).value();
    bytes.at(offset) = static_cast<char>(bytes.at(offset) ^ 2);
    std::ofstream(repository + '/' + name, std::ios::binary | std::ios::in) << bytes;
  }
  /// Damages a file in several ways. Calls `check` after each.
  void for_each_damage(const std::string& name, const std::function<void(bool is_missing)>& check) {
    const std::size_t size = std::filesystem::file_size(original + '/' + name);
    for (int kind = 0; kind < 4 && !HasFailure(); ++kind) {
      SCOPED_TRACE(name + ", damage " + std::to_string(kind));
      restore();
      if (kind < 2) flip(name, kind == 0 ? size / 3 : size - 2);
      if (kind == 2) std::ofstream(repository + '/' + name) << std::string(30, '\0');
      if (kind == 3) require(files().remove(name));
      check(kind == 3);
    }
  }
  /// Checks that the history continues from its head, and that every epoch but `lost` is reachable.
  void expect_history_continues(store::EpochNumber lost = 0) {
    reopen();
    ASSERT_TRUE(writer);
    EXPECT_GE(store::newest_history_seq(*env, repository).value(),
              old_seq - 1);  // The head's record.
    require(catch_up());
    expect_valid();
    const std::string commits =
        git_ok(repository, "rev-list main | git --git-dir " + repository + " cat-file --batch");
    EXPECT_NE(commits.find("parent " + old_head.hex()), std::string::npos) << "main moved back";
    const std::string parents = log("--all --format=%P");
    for (const store::Epoch& epoch : old_epochs) {
      if (epoch.number == lost || epoch.number == 1) continue;
      for (const store::ObjectId& start : epoch.start.heads)
        EXPECT_NE(parents.find(start.hex()), std::string::npos) << epoch.number;
    }
    if (lost != kCurrent) expect_records_after(old_epochs.back().start.seq, repository);
  }

  std::string original = scratch.path() + "/original.git";
  Seq old_seq = 0;
  store::ObjectId old_head;
  std::vector<store::Epoch> old_epochs;
};

TEST_F(HistoryDamageTest, IntactRepositoryIsNotReported) {
  expect_history_continues();
  EXPECT_THAT(writer->take_warnings(), testing::IsEmpty());
  EXPECT_EQ(damage_report(), "");
  for (const auto& file : std::filesystem::directory_iterator(repository + "/vxenstored")) {
    if (!file.is_regular_file()) continue;
    EXPECT_THAT(store::kStateFiles, testing::Contains(file.path().filename().string()));
    EXPECT_TRUE(verify_checksum(*env->read_file(file.path())).is_verified()) << file.path();
  }
}

TEST_F(HistoryDamageTest, DamagedPackCostsOnlyItsEpoch) {
  for (const store::EpochNumber epoch : {kOld, kCurrent}) {
    restore();
    for (const std::string& name : files_of(epoch, "")) {
      if (name.ends_with(".keep")) continue;
      for_each_damage(name, [&](bool is_missing) {
        EXPECT_TRUE(is_missing || !fsck_findings().empty());
        reopen();
        if (is_missing) {
          // The complete commits survive (history_live_copy_test.cc), but the loss is reported.
          require(catch_up());
          expect_valid();
          EXPECT_THAT(damage_report(), testing::HasSubstr("packs are missing"));
          store::RepositoryFiles state = files();
          const auto is_damage = [](const store::MissingPeriod& period) {
            return period.cause == store::LossCause::kDamage;
          };
          EXPECT_TRUE(epoch == kCurrent ||
                      std::ranges::any_of(store::read_missing_periods(state), is_damage));
        } else {
          expect_history_continues(epoch);
          EXPECT_THAT(damage_report(),
                      testing::HasSubstr("set aside epoch " + std::to_string(epoch)));
        }
        EXPECT_TRUE(is_missing || env->exists(repository + "/vxenstored/damaged/" + name));
        EXPECT_FALSE(files().read_ref("refs/pinned/early")->is_null());
      });
    }
  }
}

TEST_F(HistoryDamageTest, PackThatVanishesWhileWriterIsOpenIsFoundByFsck) {
  reopen();
  require(files().remove(files_of(kOld, ".pack").at(0)));
  EXPECT_THAT(fsck_findings(), testing::HasSubstr("epoch " + std::to_string(kOld)));
  require(writer->report_damage({kOld}));
  expect_history_continues(kOld);
  const store::Epoch& lost = *std::ranges::find(old_epochs, kOld, &store::Epoch::number);
  EXPECT_THAT(damage_report(), testing::HasSubstr(fmt::format("set aside epoch {} (#{}..#{})", kOld,
                                                              lost.start.seq + 1, lost.end.seq)));
}

TEST_F(HistoryDamageTest, DamagedRefOrStateFileIsReportedAndCostsNoCommit) {
  for (const char* name :
       {"HEAD", "refs/heads/main", "refs/heads/failed", "refs/pinned/early", "vxenstored/epochs",
        "vxenstored/epochs-copy", "vxenstored/last-seq", "vxenstored/obsolete",
        "vxenstored/over-quota", "vxenstored/redact-rules", "vxenstored/socket"}) {
    for_each_damage(name, [&](bool is_missing) {
      expect_history_continues();
      EXPECT_TRUE(is_missing || !writer->take_warnings().empty());
    });
  }
}

TEST_F(HistoryDamageTest, DerivedFilesAreRebuilt) {
  for (const std::string& name : std::vector<std::string>{
           "shallow", "refs/epochs/main/1", files_of(kOld, "", "vxenstored/index/").at(0),
           files_of(kCurrent, "", "vxenstored/index/").at(0)}) {
    for_each_damage(name, [&](bool) {
      expect_history_continues();
      EXPECT_TRUE(env->exists(repository + '/' + name));
    });
  }
}

TEST_F(HistoryDamageTest, RestoresPackedRefs) {
  git_ok(original, "pack-refs --all");
  for_each_damage("packed-refs", [&](bool) { expect_history_continues(); });
}

TEST_F(HistoryDamageTest, RestoresBranchThatPointsIntoAnEarlierEpoch) {
  git_ok(repository, "update-ref refs/heads/main pinned/early");
  expect_history_continues();
  EXPECT_THAT(damage_report(), testing::HasSubstr("restored refs/heads/main"));
}

TEST_F(HistoryDamageTest, LossOfBothEpochListsCostsNoCommit) {
  require(files().remove("vxenstored/epochs"));
  require(files().remove("vxenstored/epochs-copy"));
  expect_history_continues();
}

TEST_F(HistoryDamageTest, LossOfABranchAndItsRecordContinuesFromASnapshot) {
  for (const std::string branch : {"main", "failed"}) {
    for_each_damage("refs/heads/" + branch, [&](bool) {
      require(files().remove("vxenstored/last-seq"));
      // The newest record is a failed transaction.
      EXPECT_THAT(store::newest_history_seq(*env, repository).value(),
                  testing::AnyOf(old_seq, branch == "failed" ? old_seq - 1 : old_seq));
      reopen();
      ASSERT_TRUE(writer);
      require(catch_up());
      expect_valid();
    });
  }
}

TEST_F(HistoryDamageTest, ReadableHeadContinuesWithoutAGap) {
  reopen();
  require(writer->report_damage({kCurrent}));
  expect_history_continues(kCurrent);
  EXPECT_EQ(log("--grep=^Gap: main"), "");
  run_epochs(35);  // The packs that were set aside count towards the limit, and expire.
  EXPECT_EQ(bytes_below(repository + "/vxenstored/damaged/objects"), 0U);
}

TEST_F(HistoryDamageTest, HeadThatIsDestroyedWhileWriterIsOpenIsReplacedByASnapshot) {
  reopen();
  writer->release_memory();
  for (const std::string& name : files_of(kCurrent, ".pack"))
    std::ofstream(repository + '/' + name) << "garbage";
  const auto result = catch_up();
  ASSERT_FALSE(result);
  EXPECT_EQ(result.error().code, store::HistoryWriter::kNeedsRepair);
  reopen();
  ASSERT_TRUE(writer->needs_snapshot());
  std::vector<store::Change> changes;
  EXPECT_FALSE(writer->add(scenario.records().back().view(changes)));
  EXPECT_FALSE(writer->add_snapshot(scenario.tree(), old_seq - 1, 0, 0, 0, 0, "older state"));
  expect_history_continues(kCurrent);
  EXPECT_THAT(log("--format=%s main"),
              testing::HasSubstr("(#" + std::to_string(old_epochs.back().start.seq + 1) + "..#" +
                                 std::to_string(old_seq + 1) + ")"));
}

}  // namespace
}  // namespace vxs::history_test
