// Tests pins, and the holes that follow pinned epochs.
#include "tests/integration/store/history/epoch_fixture.hh"

namespace vxs::history_test {
namespace {

class HistoryPinsTest : public EpochFixture {
 protected:
  [[nodiscard]] std::string refs(const std::string& prefix) const {
    return git_ok(repository, "for-each-ref --format='%(refname)' " + prefix);
  }
};

TEST_F(HistoryPinsTest, EpochSurvivesBeyondAHoleUntilItsLastPinIsRemoved) {
  run_epochs(2);
  run_round();
  const int pinned_round = rounds;
  require(writer->pin("one", head()));
  require(writer->pin("two", head()));
  run_epochs(20);
  require(writer->unpin("one"));
  git_ok(repository, "pack-refs --all");
  reopen();
  run_epochs(3);
  EXPECT_EQ(refs("refs/epochs"), "refs/epochs/failed/3\nrefs/epochs/main/3\n");
  EXPECT_TRUE(holds_round(pinned_round));
  EXPECT_EQ(git(repository, "merge-base --is-ancestor pinned/two epochs/main/3").status, 0);
  EXPECT_EQ(git(repository, "merge-base --is-ancestor pinned/two main").status, 1);
  expect_valid();
  git_ok(repository, "clone -q --mirror . ../mirror.git");
  EXPECT_EQ(fsck_errors(scratch.path() + "/mirror.git"), "");
  require(writer->unpin("two"));
  run_epochs(2);
  EXPECT_EQ(refs("refs/epochs refs/pinned"), "");
  EXPECT_FALSE(holds_round(pinned_round));
  expect_valid();
}

TEST_F(HistoryPinsTest, PinsAreLimitedToHalfOfTheSizeAndYieldToALowerLimit) {
  std::size_t pins = 0;
  for (int i = 0; i < 25; ++i) {
    run_epochs(1);
    const auto result = writer->pin("pin" + std::to_string(i), head());
    pins += result ? 1 : 0;
    EXPECT_TRUE(result || result.error().kind == Error::Kind::kRejected);
  }
  EXPECT_THAT(pins, testing::AllOf(testing::Gt(2U), testing::Lt(10U)));
  EXPECT_EQ(lines(refs("refs/pinned")).size(), pins);
  settings.max_size /= 3;
  reopen();
  run_epochs(2);
  EXPECT_THAT(writer->take_warnings(), testing::Contains(testing::HasSubstr("refs/pinned/pin0")));
  EXPECT_NE(refs("refs/pinned"), "");
  expect_valid();
}

TEST_F(HistoryPinsTest, RejectsInvalidPins) {
  run_round();
  const store::ObjectId expired = head();
  run_epochs(20);
  require(writer->pin("taken", head()));
  for (const char* name : {"", "taken", "../heads/main", "a/b", "a b", "1a", "a..b", "a.lock"})
    EXPECT_FALSE(writer->pin(name, head())) << name;
  EXPECT_FALSE(writer->pin("expired", expired));
  EXPECT_FALSE(
      writer->pin("tree", *store::ObjectId::from_hex(log("-1 --format=%T").substr(0, 40))));
  EXPECT_FALSE(writer->unpin("missing"));
  EXPECT_FALSE(writer->unpin("../heads/main"));
  EXPECT_EQ(refs("refs/pinned"), "refs/pinned/taken\n");
  run_round();
}

}  // namespace
}  // namespace vxs::history_test
