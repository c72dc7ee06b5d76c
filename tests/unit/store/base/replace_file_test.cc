#include "store/base/replace_file.hh"

#include <gmock/gmock.h>

#include <filesystem>

#include "store/base/numbers.hh"
#include "tests/support/store/fault_env.hh"
#include "tests/support/temp_dir.hh"

namespace vxs::replace_file_test {
namespace {

using store::test::FaultEnv;

// Returns the number in the file, "absent" or the error.
std::string read_number(Env& env) {
  const auto parse = [](std::string_view text) { return parse_integer<int>(text); };
  const auto number = read_state_file(env, "/d/file", parse, "resets it");
  if (!number) return number.error().text();
  return *number ? std::to_string(**number) : "absent";
}

TEST(StateFile, PowerCutAtAnyStepLeavesTheOldOrTheNewContents) {
  for (std::uint64_t seed = 0; seed < 20; ++seed) {
    bool is_written = false;
    for (std::uint64_t step = 0; !is_written; ++step) {
      FaultEnv env(seed);
      env.put_file("/d/file", "111");
      env.fail_at(step);
      is_written = write_state_file(env, "/d/file", "22222").has_value();
      env.clear_faults();
      env.power_cut(seed != 0);
      ASSERT_THAT(read_number(env), testing::AnyOf("22222", is_written ? "22222" : "111"));
      ASSERT_TRUE(write_state_file(env, "/d/file", "3"));
      EXPECT_THAT(env.names(), testing::ElementsAre("/d/file"));
    }
  }
}

TEST(StateFile, OnlyAMissingFileIsAbsent) {
  FaultEnv env;
  EXPECT_EQ(read_number(env), "absent");
  env.put_file("/d/file", "");
  EXPECT_EQ(read_number(env),
            "cannot read /d/file: the file is malformed. hint: delete it, which resets it");
  env.put_file("/d/file", "1");
  env.make_unreadable("/d/file", 0);
  EXPECT_THAT(read_number(env), testing::HasSubstr("hint: make the file readable"));
}

TEST(ReplaceFile, NeverWritesThroughALink) {
  const auto env = make_posix_env();
  for (const bool is_durable : {false, true}) {
    const support::TempDir dir;
    const std::string path = dir.path() + "/file", victim = dir.path() + "/victim";
    std::filesystem::create_symlink(victim, path);
    std::filesystem::create_symlink(victim, path + ".tmp");
    ASSERT_TRUE(is_durable ? write_state_file(*env, path, "1").has_value()
                           : replace_file(path, "1", 0600).has_value());
    EXPECT_FALSE(env->exists(victim));
    EXPECT_EQ(std::filesystem::symlink_status(path).permissions(), std::filesystem::perms{0600});
  }
}

}  // namespace
}  // namespace vxs::replace_file_test
