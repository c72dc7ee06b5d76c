// Tests that the history continues after damage to the repository, and that `vxs fsck` finds it.
#include <gmock/gmock.h>

#include <filesystem>
#include <fstream>
#include <map>
#include <set>

#include "store/base/checksum_line.hh"
#include "store/history/format/damaged_directory.hh"
#include "store/history/format/newest_seq.hh"
#include "store/history/format/state_files.hh"
#include "store/history/reader/check.hh"
#include "tests/support/history/history_fixture.hh"
#include "tests/support/store/fault_env.hh"

namespace vxs::history_test {
namespace {

class HistoryDamageTest : public HistoryFixture {
 protected:
  static constexpr std::uint64_t kLimit = 4U << 20U;  // An epoch has 32 records.

  // Writes a history with every kind of file, and generates further records for the next writer.
  HistoryDamageTest() {
    adjust_options = [](store::HistoryOptions& options) {
      options.max_size = kLimit;
      options.socket = "/run/socket";
    };
    reopen();
    for (int i = 0; i < 110; ++i) {
      // Several records share a minute, so that the rollups do not have the commits of `main`.
      scenario.time_step_us = i % 3 == 0 ? 1'800'000'000 : 1000;
      scenario.write("/dir/n" + std::to_string(i % 7), "value " + std::to_string(i));
      if (i % 20 == 5) {
        scenario.conflict({{store::ChangeKind::kWrite, "/dir/n0", "x", {}, false}}, 3,
                          scenario.last_seq(), "/dir/n0", 2);
      }
      if (i % 8 == 0) flush();
      if (i == 40) {
        EXPECT_TRUE(writer->pin("early", id_of("main")));
      }
    }
    flush();
    EXPECT_TRUE(writer->pin("late", id_of("main")));
    reopen();
    while (writer->maintain().value()) continue;
    EXPECT_TRUE(writer->remove_superseded_packs());
    writer.reset();
    EXPECT_TRUE(files().write_state("redact-rules", "done /secret\n"));
    EXPECT_TRUE(files().write_state("over-quota", "9 1 1000 0 0\n"));
    EXPECT_TRUE(files().write_state("rollup-1m", "0 0\n"));
    old_seq = scenario.last_seq();
    scenario.write("/secret", "hunter2");
    scenario.remove("/secret");
    for (int i = 0; i < 40; ++i) scenario.write("/dir/n" + std::to_string(i % 7), "new");
    std::filesystem::copy(repository, original, std::filesystem::copy_options::recursive);
  }

  [[nodiscard]] store::RepositoryFiles files() const { return {*env, repository, false}; }
  [[nodiscard]] std::string aside() const { return repository + "/vxenstored/damaged"; }
  [[nodiscard]] store::ObjectId id_of(const std::string& revision) const {
    return *store::ObjectId::from_hex(git_ok(repository, "rev-parse " + revision).substr(0, 40));
  }
  void restore() {
    writer.reset();
    std::filesystem::remove_all(repository);
    std::filesystem::copy(original, repository, std::filesystem::copy_options::recursive);
  }
  void flip(const std::string& name, std::size_t offset, int mask = 2) const {
    std::string bytes = *env->read_file(repository + '/' + name);
    bytes.at(offset) = static_cast<char>(bytes.at(offset) ^ mask);
    std::ofstream(repository + '/' + name, std::ios::binary | std::ios::in) << bytes;
  }
  /// Returns the path, without a suffix, of each pack whose group starts with `prefix`. An empty
  /// prefix selects the current epoch.
  [[nodiscard]] std::vector<std::string> packs_of(const std::string& prefix) const {
    std::vector<std::string> stems;
    const auto names = *files().pack_names();
    for (const std::string& name : names) {
      if (!name.ends_with(".idx")) continue;
      const std::string stem = name.substr(0, name.size() - 4);
      const std::string group = *files().read_pack_group(stem);
      if (prefix.empty() ? group.empty() : group.starts_with(prefix)) {
        stems.push_back("objects/pack/" + stem);
      }
    }
    return stems;
  }
  [[nodiscard]] std::string report() const {
    auto repository_files = files();
    const auto findings = *store::DamagedDirectory(repository_files).findings();
    std::string text;
    for (const auto& finding : findings) text += finding.text + '\n';
    return text;
  }
  [[nodiscard]] std::string fsck_findings() const {
    std::string text;
    (void)store::reader::check_history(
        *store::reader::Repository::open(repository),
        [&](const store::reader::Finding& finding) { text += finding.message + '\n'; });
    return text;
  }

  /// Does what the daemon does, until `writer` has published every record.
  Result<void> follow() {
    if (writer->needs_snapshot()) {
      const Seq seq = std::max(writer->durable_seq(), old_seq + 2);
      VXS_TRY(writer->add_snapshot(scenario.at(seq), seq, 1'800'000'000'000'000, seq, seq, 0, "x"));
      VXS_TRY(writer->publish());
    }
    std::vector<store::Change> changes;
    for (const OwnedRecord& record : scenario.records()) VXS_TRY(writer->add(record.view(changes)));
    VXS_TRY(writer->publish());
    for (int i = 0; i < 1000; ++i) {
      const auto more = writer->maintain();
      if (!more && more.error().kind == Error::Kind::kDamaged) continue;
      if (!VXS_TRY(more)) break;
    }
    return {};
  }
  void expect_history_continues() {
    warnings.clear();
    for (int attempt = 0;; ++attempt) {
      if (!writer) reopen();
      ASSERT_TRUE(writer);
      for (const std::string& warning : writer->take_warnings()) warnings += warning;
      EXPECT_GE(writer->durable_seq(), old_seq);
      EXPECT_EQ(store::newest_history_seq(*env, repository), writer->durable_seq());
      const auto result = follow();
      if (result) break;
      ASSERT_EQ(result.error().code, store::HistoryWriter::kRewritten) << result.error().message;
      ASSERT_LT(attempt, 2) << result.error().message;
      writer.reset();
    }
    EXPECT_EQ(writer->durable_seq(), scenario.last_seq());
    EXPECT_EQ(image_of_commit(repository, "main"), image_of(scenario.tree()));
  }
  [[nodiscard]] bool has_ref(const std::string& name) const {
    return !files().read_ref(name)->is_null();
  }

  std::string original = scratch.path() + "/original.git";
  Seq old_seq = 0;
  std::string warnings;
};

TEST_F(HistoryDamageTest, IntactRepositoryIsNotReported) {
  EXPECT_EQ(fsck_findings(), "");
  expect_history_continues();
  EXPECT_EQ(warnings, "");
  EXPECT_FALSE(std::filesystem::exists(aside()));
  for (const auto& file : std::filesystem::directory_iterator(repository + "/vxenstored")) {
    if (!file.is_regular_file()) continue;
    EXPECT_THAT(store::kStateFiles, testing::Contains(file.path().filename().string()));
    EXPECT_TRUE(verify_checksum(*env->read_file(file.path())).is_verified()) << file.path();
  }
}

TEST_F(HistoryDamageTest, ContinuesAfterFlippedBitInEveryKindOfFile) {
  std::vector<std::string> names{"HEAD",
                                 "packed-refs",
                                 "refs/heads/main",
                                 "refs/heads/rollup/1m",
                                 "refs/heads/rollup/1h",
                                 "refs/epochs/31",
                                 "refs/pinned/early",
                                 "vxenstored/index/" + id_of("main").hex()};
  for (const char* name : {"last-seq", "obsolete", "over-quota", "pack-groups", "redact-rules",
                           "rollup-1m", "socket"}) {
    names.push_back(std::string("vxenstored/") + name);
  }
  for (const std::string group : {"", "epoch", "rollup/1m", "rollup/1h"}) {
    const std::string stem = packs_of(group).at(0);
    names.insert(names.end(), {stem + ".pack", stem + ".idx"});
    if (!group.empty()) names.push_back(stem + ".keep");
  }
  for (const std::string& name : names) {
    const std::size_t size = std::filesystem::file_size(original + '/' + name);
    int mask = 1;
    for (const std::size_t offset : {std::size_t{0}, size / 3, size - size / 8, size - 1}) {
      SCOPED_TRACE(name + " at " + std::to_string(offset));
      restore();
      flip(name, offset, mask);
      mask <<= 2;
      if (name.starts_with("objects") || name.starts_with("refs") || name.starts_with("vxen")) {
        EXPECT_NE(fsck_findings(), "");
      }
      EXPECT_EQ(store::newest_history_seq(*env, repository), old_seq);
      ASSERT_NO_FATAL_FAILURE(expect_history_continues());
      if (!name.starts_with("vxenstored/index")) {  // The index is a cache, and is just rebuilt.
        EXPECT_NE(report(), "");
        EXPECT_THAT(warnings, testing::HasSubstr("the repository was damaged"));
      }
      if (!name.ends_with(".pack") && !name.ends_with(".idx")) {
        EXPECT_THAT(report(), testing::Not(testing::HasSubstr("snapshot"))) << "nothing is lost";
        EXPECT_EQ(files().read_state("redact-rules"), "done /secret\n");
      } else if (report().find("snapshot") == std::string::npos) {
        continue;  // An old pack remains in place.
      }
      EXPECT_EQ(fsck_errors(repository), "");
    }
  }
}

TEST_F(HistoryDamageTest, SetsAsideOnlyCurrentEpochAndKeepsItReadable) {
  const store::ObjectId old_head = id_of("main");
  const std::string index = packs_of("").at(0) + ".idx";
  flip(index, std::filesystem::file_size(repository + '/' + index) - 1);
  reopen();
  ASSERT_TRUE(writer->needs_snapshot());
  std::vector<store::Change> changes;
  EXPECT_FALSE(writer->add(scenario.records().back().view(changes)));
  EXPECT_FALSE(writer->add_snapshot(scenario.tree(), old_seq - 1, 0, 0, 0, 0, "older state"));
  expect_history_continues();
  EXPECT_THAT(log("--all --format=%s"), testing::HasSubstr("gap: changes may be missing (#96..#" +
                                                           std::to_string(old_seq + 2) + ")"));
  EXPECT_TRUE(has_ref("refs/epochs/31") && has_ref("refs/epochs/95"));
  EXPECT_TRUE(has_ref("refs/pinned/early"));
  EXPECT_FALSE(has_ref("refs/pinned/late"));
  EXPECT_THAT(report(), testing::HasSubstr("removing 1 pin"));
  EXPECT_EQ(fsck_findings(), "");
  EXPECT_EQ(git_ok(aside(), "rev-parse main refs/pinned/late"),
            old_head.hex() + '\n' + old_head.hex() + '\n');
  EXPECT_EQ(git(aside(), "rev-list --objects main").status, 0);
  EXPECT_TRUE(
      store::reader::Repository::open(aside())->object(id_of("refs/epochs/31"), GIT_OBJECT_COMMIT));
}

TEST_F(HistoryDamageTest, ContinuesAfterFilesAreOverwrittenOrDeleted) {
  const std::vector<std::vector<std::string>> cases{{"refs/heads/main"},
                                                    {"refs/heads/main", "vxenstored/last-seq"},
                                                    {"refs/heads/rollup/1m"},
                                                    {"refs/heads/rollup/1h"},
                                                    {"refs/epochs/63"},
                                                    {"refs/pinned/early"},
                                                    {"packed-refs"},
                                                    {"vxenstored/rollup-1m"},
                                                    {"vxenstored/over-quota"},
                                                    {"vxenstored/obsolete"},
                                                    {packs_of("rollup/1m").at(0) + ".keep"}};
  for (const auto& names : cases) {
    SCOPED_TRACE(names.back());
    restore();
    for (const std::string& name : names) {
      std::ofstream(repository + '/' + name) << std::string(30, '\0');
    }
    EXPECT_EQ(store::newest_history_seq(*env, repository), old_seq);
    ASSERT_NO_FATAL_FAILURE(expect_history_continues());
    EXPECT_NE(report(), "");
    EXPECT_EQ(fsck_errors(repository), "");
    EXPECT_EQ(fsck_findings(), "");
  }
  for (const bool is_ref : {true, false}) {
    restore();
    for (const std::string& stem : packs_of("")) {
      std::filesystem::remove(repository + '/' + (is_ref ? "refs/heads/main" : stem + ".pack"));
    }
    ASSERT_NO_FATAL_FAILURE(expect_history_continues());
    EXPECT_TRUE(has_ref("refs/epochs/31"));
    EXPECT_EQ(fsck_errors(repository), "");
  }
}

TEST_F(HistoryDamageTest, DamageWhileWriterIsOpenRequestsRepair) {
  reopen();
  writer->release_memory();
  for (const std::string& stem : packs_of("")) {
    for (std::size_t offset = 12; offset < 600; offset += 9) flip(stem + ".pack", offset);
  }
  const auto result = follow();
  ASSERT_FALSE(result);
  EXPECT_EQ(result.error().code, store::HistoryWriter::kRewritten);
  writer.reset();
  expect_history_continues();
  EXPECT_TRUE(has_ref("refs/epochs/31"));
  EXPECT_EQ(fsck_errors(repository), "");
}

TEST_F(HistoryDamageTest, FailureWithoutDamagedFileSetsMoreAsideOnlyIfItRecurs) {
  const store::ObjectId old_head = id_of("main");
  const auto fail_and_reopen = [this] {
    writer.reset();
    auto repository_files = files();
    std::vector<std::string> ignored;
    store::Repair repair(repository_files, ignored);
    ASSERT_TRUE(repair.check_files());
    ASSERT_TRUE(repair.request("a failure", store::RepairState::Suspect::kNothing));
    reopen();
    EXPECT_TRUE(writer->needs_snapshot());
  };
  fail_and_reopen();
  EXPECT_EQ(id_of("main"), old_head);
  fail_and_reopen();
  EXPECT_EQ(id_of("main"), id_of("rollup/1m"));
  EXPECT_TRUE(has_ref("refs/epochs/31"));
  fail_and_reopen();
  EXPECT_FALSE(has_ref("refs/heads/main"));
  EXPECT_EQ(git(aside(), "rev-list --objects " + old_head.hex()).status, 0);
  expect_history_continues();
  EXPECT_EQ(fsck_errors(repository), "");
}

TEST_F(HistoryDamageTest, RepairResumesAfterCrashAtAnyStep) {
  const std::string pack = packs_of("").at(0) + ".pack";
  bool reached_end = false;
  for (int fail_index = 0; !reached_end && !HasFailure(); fail_index += 1 + fail_index / 40) {
    SCOPED_TRACE(fail_index);
    restore();
    flip(pack, 40);
    auto failing = store::test::FaultEnv::wrapping(*env);
    failing.fail_at(fail_index);
    store::HistoryOptions options{
        .repository = repository, .host = "h", .boot_id = "b", .version = "0"};
    adjust_options(options);
    (void)store::open_history_writer(failing, options);
    reached_end = !failing.fault_triggered();
    EXPECT_EQ(store::newest_history_seq(*env, repository), old_seq);
    ASSERT_NO_FATAL_FAILURE(expect_history_continues());
    EXPECT_TRUE(has_ref("refs/epochs/31"));
    EXPECT_TRUE(std::filesystem::exists(aside() + '/' + pack));
    EXPECT_EQ(fsck_errors(repository), "");
  }
}

TEST_F(HistoryDamageTest, PacksThatWereSetAsideCountTowardsSizeLimit) {
  const auto bytes_in = [](const std::string& directory) {
    std::uint64_t bytes = 0;
    for (const auto& file : std::filesystem::directory_iterator(directory + "/objects/pack")) {
      bytes += file.file_size();
    }
    return bytes;
  };
  std::ofstream(repository + "/refs/heads/rollup/1h") << "garbage";
  expect_history_continues();
  ASSERT_EQ(git(aside(), "cat-file -e refs/epochs/31").status, 0);
  const std::uint64_t limit = bytes_in(aside()) + bytes_in(repository);
  adjust_options = [limit](store::HistoryOptions& options) { options.max_size = limit; };
  reopen();
  publish();
  ASSERT_TRUE(writer->remove_superseded_packs());
  EXPECT_LT(bytes_in(aside()) + bytes_in(repository), limit);
  EXPECT_NE(git(aside(), "cat-file -e refs/epochs/31").status, 0) << "the oldest epoch goes first";
  EXPECT_EQ(git(aside(), "cat-file -e rollup/1m").status, 0);
}

TEST_F(HistoryDamageTest, RedactionDeletesPacksThatWereSetAside) {
  flip(packs_of("").at(0) + ".pack", 40);
  expect_history_continues();
  const auto has_value = [this] { return shell("grep -rqa 'value 10' " + repository).status == 0; };
  ASSERT_FALSE(std::filesystem::is_empty(aside() + "/objects/pack"));
  ASSERT_TRUE(has_value());
  ASSERT_TRUE(writer->redact_history("/dir/*"));
  while (writer->maintain().value_or(false)) continue;
  reopen();
  EXPECT_FALSE(has_value());
  EXPECT_NE(report(), "");
}

TEST_F(HistoryDamageTest, FilesOfEarlierVersionGainChecksums) {
  std::map<std::string, std::string> old_files;
  for (const auto& file : std::filesystem::recursive_directory_iterator(repository)) {
    if (!file.is_regular_file()) continue;
    const auto checked = verify_checksum(*env->read_file(file.path()));
    if (checked.is_verified()) old_files[file.path()] = checked.contents;
  }
  // A wrong sequence number would make the history appear to be ahead of the journal.
  old_files.at(repository + "/vxenstored/last-seq").insert(41, "9");
  for (const auto& [path, text] : old_files) std::ofstream(path) << text;
  EXPECT_EQ(store::newest_history_seq(*env, repository), old_seq);
  reopen();
  EXPECT_EQ(writer->durable_seq(), old_seq);
  for (const auto& [path, text] : old_files) {
    if (text.empty() || path.ends_with("last-seq")) continue;
    EXPECT_EQ(*env->read_file(path), with_checksum(text));
  }
  expect_history_continues();
  EXPECT_EQ(report(), "");
  EXPECT_EQ(fsck_findings(), "");
}

TEST_F(HistoryDamageTest, FsckReadsCommitsOfEveryRef) {
  for (const auto& [group, ref] :
       {std::pair{"epoch 63", "refs/epochs/63"}, {"rollup/1h", "refs/heads/rollup/1h"}}) {
    restore();
    for (const std::string& stem : packs_of(group)) {
      std::filesystem::remove(repository + '/' + stem + ".idx");
    }
    EXPECT_THAT(fsck_findings(), testing::HasSubstr(std::string(ref) + ": cannot read commit"));
  }
}

}  // namespace
}  // namespace vxs::history_test
