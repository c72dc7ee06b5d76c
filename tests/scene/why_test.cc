// `vxs why` on the scene: the right cause for each start that failed, and none for the others.
#include <gtest/gtest.h>

#include <nlohmann/json.hpp>

#include "tests/scene/recorded.hh"
#include "tests/scene/starts.hh"

namespace vxs::scene {
namespace {

class Why : public ::testing::Test {
 protected:
  static void check(const Start& start) {
    SCOPED_TRACE(start.vm);
    const test::Outcome text = scene().vxs({"why", start.vm});
    SCOPED_TRACE(text.out + text.err);
    const test::Outcome outcome = scene().vxs({"--json", "why", start.vm});
    const bool is_healthy = start.cause.empty();
    EXPECT_EQ(outcome.exit_code, is_healthy ? 0 : 1);
    EXPECT_EQ(text.exit_code, outcome.exit_code);
    const auto json = nlohmann::json::parse(outcome.out, nullptr, false);
    ASSERT_TRUE(json.is_object()) << outcome.out;
    EXPECT_EQ(json["vm"], start.vm);
    EXPECT_EQ(json["healthy"], is_healthy);
    const std::size_t told = text.out.find("=>");
    if (is_healthy) {
      EXPECT_TRUE(json["cause"].is_null());
      EXPECT_EQ(told, std::string::npos);
      return;
    }
    EXPECT_EQ(json["cause"]["kind"], start.cause);
    EXPECT_EQ(json["cause"]["device"], start.device);
    EXPECT_NE(json["cause"]["message"].get<std::string>().find(start.text), std::string::npos);
    EXPECT_EQ(text.out.find("=>", told + 2), std::string::npos) << "one cause only";
  }
};

TEST_F(Why, NamesTheCauseOfEachFailedStart) {
  for (const Start& start : failing_starts()) check(start);
}

TEST_F(Why, NamesNoneForAHealthyStart) {
  for (const Start& start : healthy_starts()) check(start);
}

TEST_F(Why, ShowsTheStepsOfADeviceThatIsAskedFor) {
  const test::Outcome outcome = scene().vxs({"why", "slow1", "vif 0"});
  EXPECT_EQ(outcome.exit_code, 0) << outcome.err;
  EXPECT_NE(outcome.out.find("front Connected"), std::string::npos) << outcome.out;
  EXPECT_NE(outcome.out.find("usually "), std::string::npos) << outcome.out;
  EXPECT_EQ(outcome.out.find("vbd"), std::string::npos) << outcome.out;
  EXPECT_EQ(scene().vxs({"why", "slow1", "vif", "7"}).exit_code, 1);
}

}  // namespace
}  // namespace vxs::scene
