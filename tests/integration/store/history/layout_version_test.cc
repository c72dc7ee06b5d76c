#include <gmock/gmock.h>

#include "store/history/format/newest_seq.hh"
#include "store/history/reader/repository.hh"
#include "tests/support/history/history_fixture.hh"
#include "tests/support/history/unknown_layout.hh"

namespace vxs::history_test {
namespace {

using testing::HasSubstr;

class LayoutVersionTest : public HistoryFixture {};

TEST_F(LayoutVersionTest, NewRepositoryHasVersion2) {
  scenario.write("/a", "1");
  flush();
  EXPECT_THAT(git_ok(repository, "show main:.meta"), HasSubstr(" layout=2\n"));
  EXPECT_EQ(git_ok(repository, "config vxenstored.layout"), "2\n");
  EXPECT_TRUE(store::reader::Repository::open(repository));
}

TEST_F(LayoutVersionTest, Version3IsRefusedAndLeftUnchanged) {
  store::HistoryOptions options;
  options.repository = scratch.path() + "/old.git";
  options.socket = "/run/socket";
  ASSERT_NO_FATAL_FAILURE(make_layout3_repository(options.repository));
  const std::string before = list_files(options.repository);
  const auto refusal = testing::AllOf(
      HasSubstr("unsupported history layout version 3 in " + options.repository),
      HasSubstr("expected version 2"), HasSubstr("move it aside and restart vxenstored"));

  const auto opened = store::open_history_writer(*env, options);
  ASSERT_FALSE(opened);
  EXPECT_THAT(opened.error().text(), refusal);
  const auto newest = store::newest_history_seq(*env, options.repository);
  ASSERT_FALSE(newest);
  EXPECT_THAT(newest.error().text(), refusal);
  const auto reader = store::reader::Repository::open(options.repository);
  ASSERT_FALSE(reader);
  EXPECT_THAT(reader.error().text(), refusal);
  EXPECT_EQ(list_files(options.repository), before);
}

}  // namespace
}  // namespace vxs::history_test
