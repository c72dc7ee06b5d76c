#include "store/history/reader/query_cache.hh"

#include <gmock/gmock.h>

#include <chrono>
#include <filesystem>
#include <string>

#include "store/history/reader/recent_ids.hh"
#include "tests/support/temp_dir.hh"

namespace vxs::store::reader {
namespace {

namespace fs = std::filesystem;
using testing::ElementsAre;
using testing::IsEmpty;

class QueryCacheTest : public testing::Test {
 protected:
  QueryCache open(const std::string& name, std::string_view variant = "") {
    fs::create_directory(home_ / name);
    return QueryCache::open(root_, home_ / name, variant, 10'000).value();
  }
  static void set_last_use(const QueryCache& cache, std::chrono::days age) {
    fs::last_write_time(cache.path("source"), fs::file_time_type::clock::now() - age);
  }

  support::TempDir directory_;
  fs::path home_ = directory_.path(), root_ = home_ / ".cache/vxs";
  std::string bytes_ = std::string(4000, 'x');
};

TEST_F(QueryCacheTest, CreatesPrivateFilesOnlyWhenSaving) {
  const QueryCache cache = open("a.git");
  EXPECT_FALSE(fs::exists(home_ / ".cache"));
  ASSERT_TRUE(cache.save("part", bytes_));
  EXPECT_THAT(open("a.git/../a.git").list(), ElementsAre("part"));
  EXPECT_THAT(open("a.git", "main-2").list(), IsEmpty());
  EXPECT_THAT(open("b.git").list(), IsEmpty());
  for (const auto& entry : fs::recursive_directory_iterator(home_ / ".cache"))
    EXPECT_EQ(entry.status().permissions() & ~fs::perms::owner_all, fs::perms::none) << entry;
}

TEST_F(QueryCacheTest, IsNotUsedIfOthersHaveAccess) {
  const QueryCache cache = open("a.git");
  ASSERT_TRUE(cache.save("part", bytes_));
  fs::permissions(root_, fs::perms::others_write, fs::perm_options::add);
  EXPECT_FALSE(QueryCache::open(root_, home_ / "a.git", ""));
  EXPECT_THAT(cache.list(), IsEmpty());
  EXPECT_FALSE(cache.save("other", ""));
}

TEST_F(QueryCacheTest, EvictsTheLeastRecentlyQueriedHistory) {
  const QueryCache first = open("a.git"), second = open("b.git");
  ASSERT_TRUE(first.save("part", bytes_) && second.save("part", bytes_));
  set_last_use(first, std::chrono::days(2));
  set_last_use(second, std::chrono::days(1));
  open("a.git");
  ASSERT_TRUE(open("c.git").save("part", bytes_));
  EXPECT_THAT(first.list(), ElementsAre("part"));
  EXPECT_THAT(second.list(), IsEmpty());
}

TEST_F(QueryCacheTest, OneHistoryCannotExceedTheLimit) {
  const QueryCache cache = open("a.git");
  EXPECT_TRUE(cache.save("1", bytes_) && cache.save("2", bytes_));
  EXPECT_FALSE(cache.save("3", bytes_));
  EXPECT_EQ(cache.list().size(), 2U);
}

TEST_F(QueryCacheTest, ForgetsHistoriesThatAreDeletedOrUnused) {
  const QueryCache deleted = open("a.git"), unused = open("b.git"), recent = open("c.git");
  ASSERT_TRUE(deleted.save("part", "") && unused.save("part", "") && recent.save("part", ""));
  fs::create_directory(root_ / "notes");
  fs::remove(home_ / "a.git");
  set_last_use(unused, std::chrono::days(31));
  set_last_use(recent, std::chrono::days(29));
  open("d.git");
  EXPECT_THAT(deleted.list(), IsEmpty());
  EXPECT_THAT(unused.list(), IsEmpty());
  EXPECT_THAT(recent.list(), ElementsAre("part"));
  EXPECT_TRUE(fs::exists(root_ / "notes"));
}

TEST(RecentIdsTest, KeepsIdsInUseAndForgetsTheOthers) {
  const auto id = [](int number) { return ObjectHasher().digest(std::to_string(number)); };
  RecentIds ids(10);
  EXPECT_TRUE(ids.insert(id(0)));
  for (int i = 1; i < 100; ++i) {
    EXPECT_TRUE(ids.insert(id(i)));
    EXPECT_FALSE(ids.insert(id(0)));
    EXPECT_FALSE(ids.insert(id(std::max(1, i - 2))));
  }
  EXPECT_TRUE(ids.insert(id(1)));
}

}  // namespace
}  // namespace vxs::store::reader
