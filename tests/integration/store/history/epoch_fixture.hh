// Fixture for tests of epochs: a writer with limits and a simulated clock, and a steady workload.
#pragma once

#include <gmock/gmock.h>

#include <filesystem>
#include <set>
#include <string>
#include <vector>

#include "store/base/time_text.hh"
#include "store/history/format/damage_report.hh"
#include "store/history/reader/check.hh"
#include "tests/support/history/history_fixture.hh"

namespace vxs::history_test {

/// Returns the total size of the files below a directory.
inline std::uint64_t bytes_below(const std::string& directory) {
  std::uint64_t bytes = 0;
  for (const auto& file : std::filesystem::recursive_directory_iterator(directory)) {
    if (file.is_regular_file()) bytes += file.file_size();
  }
  return bytes;
}

class EpochFixture : public HistoryFixture {
 protected:
  EpochFixture() {
    settings.max_size = 256U << 10U;  // About eight epochs of two or three rounds.
    settings.squash_rate = 0;
    settings.sync = false;
    settings.clock = [this] { return now; };
    adjust_options = [this](store::HistoryOptions& options) {
      options = settings;
      options.repository = repository;
    };
    reopen();
  }

  void write(const std::string& path, const std::string& value) {
    scenario.write(path, value).commit.time_us = now * kSecondUs;
  }
  /// Generates two writes, a merge and a failed transaction. The transactions started up to 40
  /// records ago, and thus often in an earlier epoch. Some values recur, and one never changes.
  void generate_round() {
    if (scenario.tree().find("/d") == nullptr) write("/d/still/leaf", "never changes");
    const auto base = [&] {
      return scenario.last_seq() - random() % std::min<Seq>(40, scenario.last_seq());
    };
    write("/d/round", "round " + std::to_string(++rounds) + std::string(1000, '.'));
    write("/d/toggle/" + std::to_string(random() % 2), std::to_string(random() % 2));
    const auto changes =
        scenario.write_changes(scenario.tree(), "/d/tx", std::to_string(rounds % 5));
    scenario.commit(changes, store::CommitKind::kMerge, 0, base()).commit.time_us = now * kSecondUs;
    scenario.conflict(changes, 0, base(), "/d/tx", scenario.last_seq()).conflict.time_us =
        now * kSecondUs;
  }

  /// Does what the daemon does, until every record is published and no work remains. Each start
  /// record is a reboot.
  Result<void> catch_up() {
    if (writer->needs_snapshot()) {
      const Seq seq = writer->durable_seq() + 1;
      VXS_TRY(writer->add_snapshot(scenario.at(seq), seq, now * kSecondUs, seq, seq, 0, "damage"));
      VXS_TRY(writer->publish());
    }
    std::vector<store::Change> changes;
    for (Seq seq = writer->durable_seq() + 1; seq <= scenario.last_seq(); ++seq) {
      const store::Record record = scenario.records().at(seq - 1).view(changes);
      const auto* start = std::get_if<store::StartRecord>(&record);
      VXS_TRY(start != nullptr ? writer->add_reset(*start, seq) : writer->add(record));
      if (writer->pack_is_full()) VXS_TRY(writer->publish());
    }
    VXS_TRY(writer->publish());
    for (bool has_work = true; has_work;) has_work = VXS_TRY(writer->maintain());
    return {};
  }
  /// Throws on failure, which also ends the caller's loop.
  static void require(const Result<void>& result) {
    if (!result) throw std::runtime_error(result.error().text());
  }
  void run_round() {
    generate_round();
    require(catch_up());
  }
  /// Runs rounds until `count` further epochs have started, and checks the size limit.
  void run_epochs(std::uint64_t count) {
    for (const auto last = epochs().back().number + count; epochs().back().number < last;) {
      run_round();
      ASSERT_LE(bytes_below(repository), settings.max_size);
    }
  }

  [[nodiscard]] store::RepositoryFiles files() const { return {*env, repository, false}; }
  [[nodiscard]] std::vector<store::Epoch> epochs() const {
    auto repository_files = files();
    return store::read_epochs(repository_files).value();
  }
  [[nodiscard]] std::set<store::EpochNumber> ended_epochs() const {
    std::set<store::EpochNumber> numbers;
    for (const store::Epoch& epoch : epochs()) numbers.insert(epoch.number);
    numbers.erase(*numbers.rbegin());
    return numbers;
  }
  [[nodiscard]] store::ObjectId head() const { return files().read_ref("refs/heads/main").value(); }
  /// Returns the paths of the packs or index files of an epoch, relative to the repository.
  [[nodiscard]] std::vector<std::string> files_of(
      store::EpochNumber epoch, std::string_view suffix,
      const std::string& directory = "objects/pack/") const {
    const auto names = files().list(directory).value();
    std::set<std::string> paths;
    for (const std::string& name : names) {
      if (store::parse_epoch_file(name).epoch == epoch && name.ends_with(suffix))
        paths.insert(directory + name);
    }
    return {paths.begin(), paths.end()};
  }
  /// Searches every file, and every object in case Git has compressed it.
  [[nodiscard]] bool holds(const std::string& text) const {
    const std::string search = "grep -qaF '" + text + "'";
    return shell(search + " -r " + repository).status == 0 ||
           git(repository, "cat-file --batch-all-objects --batch | " + search).status == 0;
  }
  [[nodiscard]] bool holds_round(int round) const {
    return holds("round " + std::to_string(round) + "...");
  }
  [[nodiscard]] std::string damage_report() const {
    auto repository_files = files();
    const auto findings = store::read_damage_report(repository_files).value();
    std::string text;
    for (const auto& finding : findings) text += finding.text + '\n';
    return text;
  }
  /// Returns the findings of `vxs fsck`.
  [[nodiscard]] std::string fsck_findings() const {
    const auto opened = open_with_index(repository);
    if (!opened) return opened.error().text();
    std::string text;
    (void)store::reader::check_history(
        *opened, [&](const auto& finding) { text += finding.message + '\n'; });
    return text;
  }
  void expect_valid() const {
    EXPECT_EQ(fsck_errors(repository), "");
    EXPECT_EQ(fsck_findings(), "");
    EXPECT_EQ(image_of_commit(repository, head().hex()), image_of(scenario.tree()));
  }
  /// Checks that each record after `after` is on its branch exactly once, and in order.
  void expect_records_after(Seq after, const std::string& path, const std::string& remote = "") {
    for (const std::string branch : {"main", "failed"}) {
      std::vector<Seq> expected, found;
      for (Seq seq = scenario.last_seq(); seq > after; --seq) {
        const bool has_failed = scenario.records().at(seq - 1).kind == OwnedRecord::Kind::kConflict;
        if (has_failed == (branch == "failed")) expected.push_back(seq);
      }
      for (const std::string& line :
           lines(git_ok(path, "log --first-parent --format='%(trailers:key=Seq,valueonly)' " +
                                  remote + branch))) {
        if (!line.empty() && std::stoull(line) > after) found.push_back(std::stoull(line));
      }
      EXPECT_EQ(found, expected) << branch;
    }
  }

  store::HistoryOptions settings{
      .repository = {}, .host = "testhost", .boot_id = "boot-0", .version = "0.1"};
  std::int64_t now = 1'700'000'000;  ///< In seconds.
  int rounds = 0;
  std::mt19937_64 random{1};
};

}  // namespace vxs::history_test
