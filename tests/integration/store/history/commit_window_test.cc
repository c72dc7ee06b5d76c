// Tests for CommitWindow: lookup of recent commits by sequence number, eviction, and reloading from
// the repository.
#include "store/history/refs/commit_window.hh"

#include <malloc.h>

#include <fstream>

#include "store/history/format/commit_message.hh"
#include "store/history/git/commit_object.hh"
#include "store/history/git/repository_files.hh"
#include "tests/support/history/history_fixture.hh"

namespace vxs::history_test {
namespace {

using store::CommitWindow;

class CommitWindowTest : public HistoryFixture {
 protected:
  static store::MainCommit commit(Seq seq) {
    store::MainCommit commit{.seq = seq, .commit = {}, .tree = {}, .first_seq = seq};
    return commit;
  }
  static std::int64_t anonymous_kb() {
    std::ifstream status("/proc/self/status");
    std::int64_t kb = -1;
    for (std::string word; status >> word;) {
      if (word == "RssAnon:") status >> kb;
    }
    return kb;
  }
  store::ObjectStore objects() { return store::ObjectStore::open(repository).value(); }
};

TEST_F(CommitWindowTest, KeepsNewestCommitsAndEvictsOldest) {
  auto store = objects();
  CommitWindow window(store, {});
  EXPECT_TRUE(window.empty());
  constexpr Seq kPushed = CommitWindow::kCapacity + 1000;
  // Only even sequence numbers have a commit.
  for (Seq i = 1; i <= kPushed; ++i) window.push(commit(2 * i));
  for (const Seq i : {kPushed - CommitWindow::kCapacity + 1, kPushed / 2, kPushed}) {
    ASSERT_TRUE(window.find(2 * i));
    EXPECT_EQ(window.find(2 * i)->seq, 2 * i);
    EXPECT_EQ(window.find(2 * i + 1)->seq, 2 * i);
    EXPECT_FALSE(window.find(2 * i)->predates_seq);
  }
  // A sequence number before the window yields the oldest entry, without reading the repository.
  ASSERT_TRUE(window.find(1));
  EXPECT_EQ(window.find(1)->seq, 2 * (kPushed - CommitWindow::kCapacity + 1));
}

#if !defined(VXS_ASAN) && !defined(VXS_TSAN)  // Sanitizer allocators retain freed memory.
// Regression test for heap fragmentation. The window was stored in blocks of nine commits, each of
// which pinned an otherwise free page, so 3.7 MB of data occupied 29 MB.
TEST_F(CommitWindowTest, Bug_DoesNotFragmentHeap) {
  auto store = objects();
  std::vector<std::string> temporaries;  // Simulates temporary allocations made for commits.
  CommitWindow window(store, {});
  const std::int64_t before = anonymous_kb();
  for (Seq i = 1; i <= CommitWindow::kCapacity; ++i) {
    window.push(commit(i));
    if (i % 3 == 0) temporaries.emplace_back(1500, 'x');
  }
  std::vector<std::string>().swap(temporaries);
  (void)malloc_trim(0);
  const auto size = static_cast<std::int64_t>(CommitWindow::kCapacity * sizeof(store::MainCommit));
  EXPECT_LT(anonymous_kb() - before, (size >> 10) + (2 << 10));
  EXPECT_FALSE(window.empty());
}
#endif

TEST_F(CommitWindowTest, SplitCommitReplacesPrecedingEntry) {
  auto store = objects();
  CommitWindow window(store, {});
  window.push(commit(1));
  window.push({.seq = 9, .commit = {}, .tree = {}, .first_seq = 5});
  window.push(commit(9));
  ASSERT_TRUE(window.find(9));
  EXPECT_EQ(window.find(9)->first_seq, 5U) << "the entry must still cover the squashed range";
  ASSERT_TRUE(window.find(6));
  EXPECT_EQ(window.find(6)->seq, 1U);
  EXPECT_TRUE(window.find(6)->predates_seq);
}

// After a restart the window contains only the head. Older commits are loaded on demand at one end
// of the ring buffer while new commits are appended at the other.
TEST_F(CommitWindowTest, LoadsOlderCommitsOnDemandWhileAppending) {
  constexpr Seq kExistingCommits = 300;
  for (Seq i = 0; i < kExistingCommits; ++i) scenario.write("/a", std::to_string(i));
  flush();
  const Seq newest = scenario.last_seq();
  auto store = objects();
  CommitWindow window(store, {});
  const auto id =
      store::RepositoryFiles(*env, repository, false).read_ref(store::RepositoryFiles::kMain);
  ASSERT_TRUE(id);
  std::string text;
  ASSERT_TRUE(store.read(*id, store::ObjectType::kCommit, text));
  window.push(
      {.seq = newest, .commit = *id, .tree = store::parse_commit(text)->tree, .first_seq = newest});
  for (Seq distance = 1; distance < kExistingCommits; ++distance) {
    window.push(commit(newest + distance));
    const Seq seq = newest - distance;
    const auto found = window.find(seq);
    ASSERT_TRUE(found);
    ASSERT_EQ(found->seq, seq);
    ASSERT_TRUE(store.read(found->commit, store::ObjectType::kCommit, text));
    ASSERT_EQ(store::CommitMessage::parse(store::parse_commit(text)->message).seq, seq);
    ASSERT_EQ(window.find(newest + distance)->seq, newest + distance);
    ASSERT_EQ(window.find(newest)->commit, *id);
  }
}

}  // namespace
}  // namespace vxs::history_test
