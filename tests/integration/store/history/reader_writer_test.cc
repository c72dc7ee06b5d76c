// Tests of the history reader on the output of the real history writer. The results are compared
// with the model's trees and with stock Git.
#include <gtest/gtest.h>

#include <algorithm>
#include <random>
#include <set>

#include "store/history/reader/change_log.hh"
#include "store/history/reader/check.hh"
#include "store/history/reader/path_trace.hh"
#include "store/history/reader/requests.hh"
#include "store/history/reader/revision_lookup.hh"
#include "store/history/reader/tree_view.hh"
#include "tests/support/history/history_fixture.hh"

namespace vxs::history_test {
namespace {

namespace reader = store::reader;

/// Maps each path to its value, its permissions and its children in creation order.
using Image = std::map<std::string, std::string>;

Image model_image(const store::Tree& tree) {
  Image image;
  tree.walk([&](std::string_view path, const store::Node& node) {
    const auto entries = node.perms()->entries();
    std::string text = std::string(node.value()) + '|' +
                       store::format_permissions({entries.begin(), entries.end()}) + '|';
    for (store::NodeCursor child(node); child; child.next())
      text += std::string(child->name()) + ' ';
    image[std::string(path)] = text;
    return true;
  });
  return image;
}

Image history_image(const reader::TreeView& tree) {
  Image image;
  std::vector<std::pair<std::string, reader::HistoryNode>> stack{{"/", **tree.find("/")}};
  while (!stack.empty()) {
    const auto [path, node] = stack.back();
    stack.pop_back();
    std::string text =
        *tree.value(node) + '|' + store::format_permissions(tree.meta(node)->perms) + '|';
    const auto children = tree.children_in_order(node);
    for (const auto& child : *children) {
      text += child.name + ' ';
      stack.emplace_back((path == "/" ? path : path + "/") + child.name, child.node);
    }
    image[path] = text;
  }
  return image;
}

class WriterRoundTripTest : public HistoryFixture {
 protected:
  void write_random(int steps) {
    std::mt19937_64 random(7);
    for (int i = 0; i < steps; ++i) {
      scenario.random_step(random);
      if (record_images) images[scenario.last_seq()] = model_image(scenario.tree());
      if (random() % 40 == 0) flush();
    }
    flush();
  }

  bool record_images = false;
  std::map<Seq, Image> images;  ///< Filled only if `record_images` is set.

  /// Returns the commit IDs that stock Git lists for `git_path`, excluding split commits.
  std::vector<std::string> git_log(const std::string& git_path) {
    return lines(log("--first-parent --format=%H --invert-grep --grep='^Split: ' main -- '" +
                     git_path + "'"));
  }
};

// After the clock steps back, committer times stay at their previous maximum until the clock
// catches up.
TEST_F(WriterRoundTripTest, Bug_ResolvesTimesAfterClockStepsBack) {
  constexpr std::int64_t kStart = 1'800'000'000;
  constexpr std::int64_t kMinute = 60;
  // The changes are one minute apart, except that the third change is an hour ahead and the sixth
  // change is dated 1970.
  const std::vector<std::int64_t> times{kStart,
                                        kStart + kMinute,
                                        kStart + 62 * kMinute,
                                        kStart + 3 * kMinute,
                                        kStart + 4 * kMinute,
                                        kMinute,
                                        kStart + 6 * kMinute};
  for (const std::int64_t time : times) {
    scenario.write("/a", std::to_string(scenario.last_seq() + 1)).commit.time_us = time * 1'000'000;
  }
  flush();
  const auto repo = *open_with_index(repository);
  const auto seq_at = [&](std::int64_t time) {
    const auto id = reader::resolve_revision(
        repo, {reader::Revision::Kind::kTime, 0, time * 1'000'000, time * 1'000'000 + 999'999, ""});
    return id ? reader::read_commit(repo, *id)->message.newest_seq() : 0;  // or a marker after it
  };
  EXPECT_EQ(seq_at(kStart + 6 * kMinute), 7U);
  EXPECT_EQ(seq_at(kStart + 5 * kMinute), 5U);
  EXPECT_EQ(seq_at(kStart + 2 * kMinute), 2U);
  EXPECT_EQ(seq_at(kStart), 1U);
  std::vector<Seq> since;
  reader::LogFilter filter;
  filter.since_us = (kStart + 3 * kMinute) * 1'000'000;
  const auto status = reader::walk_log(repo, *repo.main_head(), filter, [&](const auto& entry) {
    since.push_back(entry.seq());
    return true;
  });
  ASSERT_TRUE(status);
  EXPECT_EQ(since, (std::vector<Seq>{7, 6, 5, 4}));
}

// There are four records per second, as during a VM start.
TEST_F(WriterRoundTripTest, DistinguishesTimesWithinOneSecond) {
  for (int i = 0; i < 12; ++i) scenario.write("/a", std::to_string(i));
  flush();
  const auto repo = *open_with_index(repository);
  const std::int64_t second = scenario.records().front().commit.time_us / 1'000'000;
  const auto revision = [](std::int64_t time_us) {
    return *reader::parse_simple_revision(reader::format_utc_time(time_us));
  };
  for (const OwnedRecord& record : scenario.records()) {
    const auto id = reader::resolve_revision(repo, revision(record.commit.time_us));
    ASSERT_TRUE(id) << id.error().text();
    const auto commit = *reader::read_commit(repo, *id);
    // A time without a fraction covers the whole second.
    const bool is_whole_second = record.commit.time_us % 1'000'000 == 0;
    EXPECT_EQ(commit.seq(),
              is_whole_second ? std::min<Seq>(record.commit.seq + 3, 12) : record.commit.seq);
    if (!is_whole_second) {
      EXPECT_EQ(commit.time_us, record.commit.time_us);
    }
  }
  std::vector<std::int64_t> found;
  reader::LogFilter filter;
  filter.since_us = (second + 1) * 1'000'000 + 250'000;
  filter.until_us = (second + 1) * 1'000'000 + 750'000;
  const auto status = reader::walk_log(repo, *repo.main_head(), filter, [&](const auto& entry) {
    found.push_back(entry.time_us % 1'000'000);
    return true;
  });
  ASSERT_TRUE(status);
  EXPECT_EQ(found, (std::vector<std::int64_t>{750'000, 500'000, 250'000}));
}

// Regression test: a revision inside a gap silently resolved to the tree before the gap.
TEST_F(WriterRoundTripTest, Bug_RevisionInsideGapIsNotFound) {
  for (int i = 0; i < 3; ++i) scenario.write("/a", std::to_string(i));
  flush();
  const Seq before = scenario.last_seq();
  for (int i = 3; i < 7; ++i) scenario.write("/a", std::to_string(i));
  added_records = scenario.records().size();
  const Seq after = scenario.last_seq();
  ASSERT_TRUE(writer->add_snapshot(scenario.tree(), after, 1'700'000'100'000'000, before + 1, after,
                                   after - before, "disk full"));
  flush();
  const auto repo = *open_with_index(repository);
  const auto resolve_seq = [&](Seq seq) {
    return reader::resolve_revision(repo, {reader::Revision::Kind::kSeq, seq, 0, 0, ""});
  };
  EXPECT_TRUE(resolve_seq(before));
  EXPECT_TRUE(resolve_seq(after));
  const auto inside_gap = resolve_seq(before + 1);
  ASSERT_FALSE(inside_gap);
  EXPECT_EQ(inside_gap.error().kind, Error::Kind::kNotFound);
  EXPECT_NE(inside_gap.error().text().find("vxs show " + std::to_string(after)), std::string::npos)
      << inside_gap.error().text();
}

TEST_F(WriterRoundTripTest, EveryRevisionMatchesModel) {
  record_images = true;
  write_random(300);
  const auto repo = open_with_index(repository);
  ASSERT_TRUE(repo) << repo.error().text();
  std::size_t compared = 0;
  for (const auto& [seq, image] : images) {
    reader::Revision revision;
    revision.kind = reader::Revision::Kind::kSeq;
    revision.seq = seq;
    const auto commit = reader::resolve_revision(*repo, revision);
    // `seq` precedes the first commit, or is a failed transaction after the last commit.
    if (!commit) continue;
    const auto head = reader::read_commit_head(*repo, *commit);
    ASSERT_EQ(history_image(reader::TreeView(*repo, head->tree)), image) << seq;
    ++compared;
  }
  EXPECT_GT(compared, 280u);
}

TEST_F(WriterRoundTripTest, PathLogMatchesGitPlusPermissionChanges) {
  write_random(600);
  const auto repo = open_with_index(repository);
  ASSERT_TRUE(repo);
  const auto head = repo->main_head();
  const auto tree = reader::read_commit_head(*repo, *head)->tree;
  std::set<std::string> paths;
  for (const auto& record : scenario.records()) {
    if (record.kind != OwnedRecord::Kind::kCommit) continue;
    for (const auto& change : record.changes) {
      if (change.path.starts_with('/') && paths.size() < 60) paths.insert(change.path);
    }
  }
  ASSERT_GT(paths.size(), 10u);
  std::size_t compared = 0;
  for (const std::string& path : paths) {
    if (path == "/") continue;
    const std::string git_path =
        reader::trace_path(*repo, reader::TracedPath(path), tree)->git_path;
    std::vector<std::string> reader_commits;
    std::vector<std::string> common_commits;
    const auto git_commits = git_log(git_path);
    const auto status = reader::walk_log(*repo, *head, {path, {}, 0, {}}, [&](const auto& entry) {
      const std::string id = entry.id.hex();
      reader_commits.push_back(id);
      if (std::find(git_commits.begin(), git_commits.end(), id) != git_commits.end()) {
        common_commits.push_back(id);
        return true;
      }
      const auto requests = reader::parse_requests(entry).requests;
      EXPECT_TRUE(std::any_of(requests.begin(), requests.end(),
                              [&](const auto& request) {
                                return request.path == path || request.path.starts_with(path + '/');
                              }))
          << path << ' ' << entry.subject;
      return true;
    });
    ASSERT_TRUE(status) << status.error().text();
    auto sorted_git_commits = git_commits;
    std::sort(sorted_git_commits.begin(), sorted_git_commits.end());
    std::sort(common_commits.begin(), common_commits.end());
    EXPECT_EQ(common_commits, sorted_git_commits) << path << " at " << git_path;
    EXPECT_EQ(std::set<std::string>(reader_commits.begin(), reader_commits.end()).size(),
              reader_commits.size())
        << path;
    compared += reader_commits.size();
  }
  EXPECT_GT(compared, 100u);
}

TEST_F(WriterRoundTripTest, FsckFindsNoProblems) {
  write_random(500);
  const auto repo = open_with_index(repository);
  ASSERT_TRUE(repo);
  const auto counts = reader::check_history(
      *repo, [](const reader::Finding& finding) { ADD_FAILURE() << finding.message; });
  EXPECT_GT(counts.commits, 300u);
  EXPECT_GT(counts.conflicts, 0u);
}

TEST_F(WriterRoundTripTest, LogFollowsChildrenAcrossBucketSplit) {
  for (int i = 0; i < 520; ++i) scenario.write("/many/n" + std::to_string(i), "v");
  scenario.write("/many/n3", "again");
  flush();
  const auto repo = open_with_index(repository);
  ASSERT_TRUE(repo);
  std::vector<Seq> seqs;
  const auto status =
      reader::walk_log(*repo, *repo->main_head(), {"/many/n3", {}, 0, {}}, [&](const auto& entry) {
        seqs.push_back(entry.seq());
        return true;
      });
  ASSERT_TRUE(status);
  EXPECT_EQ(seqs, (std::vector<Seq>{521, 4}));
  const reader::TreeView tree(*repo, reader::read_commit_head(*repo, *repo->main_head())->tree);
  EXPECT_EQ(tree.children_in_order(**tree.find("/many"))->size(), 520u);
}

}  // namespace
}  // namespace vxs::history_test
