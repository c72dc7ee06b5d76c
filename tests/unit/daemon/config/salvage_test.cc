#include "daemon/config/salvage.hh"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <filesystem>
#include <fstream>

#include "daemon/config/settings.hh"
#include "tests/support/temp_dir.hh"

namespace vxs::config {
namespace {

class Salvage : public testing::Test {
 protected:
  [[nodiscard]] Config salvage(const std::string& text) const {
    std::ofstream(file_) << text;
    const auto is_valid = [](const ConfigFiles& files) {
      return resolve({}, files, {}).has_value();
    };
    return resolve({}, salvage_files(file_, "the\nfault", is_valid), {}).value();
  }

  support::TempDir dir_;
  const std::string file_ = dir_.path() + "/main.toml";
};

TEST_F(Salvage, KeepsSettingsBeforeAndAfterAnyFault) {
  for (const std::string fault :
       {"typo = 1", "log-level = 'loud'", "log-level = debug", "log-dir = \"open", "a = [1,",
        "a = '''", "=", "\xff\x01", "# \xff", "keep-orphans = true", "quota = 3", "[quota",
        "[quota]", "[[quota]]", "<<<<<<< HEAD", "state-dir = '/a'\njournal-dir = '/a'"}) {
    SCOPED_TRACE(fault);
    const Config config =
        salvage("keep-orphans = true\r\n" + fault +
                "\n[quota] # a = 1\nnodes = 7\n[trace]\ncontrol = [\n'+acc', # x\n'-io']");
    EXPECT_TRUE(config.keep_orphans);
    EXPECT_EQ(config.quotas[Quota::kNodes], 7U);
    EXPECT_THAT(config.trace_control, testing::ElementsAre("+acc", "-io"));
    EXPECT_EQ(fault_of(config.files), "the?fault");
  }
}

TEST_F(Salvage, KeepsValidKeysOfInlineTable) {
  EXPECT_EQ(salvage("quota = {a = 1, nodes = 7}").quotas[Quota::kNodes], 7U);
}

TEST_F(Salvage, KeysBelowBrokenHeaderDoNotJoinPreviousTable) {
  for (const std::string header : {"[quota-soft", "quota-soft]", "[quota_soft]"}) {
    EXPECT_EQ(salvage("[quota]\nnodes = 7\n" + header + "\nnodes = 1").quotas[Quota::kNodes], 7U);
  }
}

TEST_F(Salvage, SkipsUnreadableFilesAndKeepsPrecedence) {
  const std::string drop_ins = dir_.path() + "/main.d";
  std::filesystem::create_symlink("missing/file", file_);
  EXPECT_FALSE(read_config_files(file_, false));
  std::filesystem::create_directory(drop_ins);
  std::ofstream(drop_ins + "/a.toml") << "quota = {nodes = 7, watches = 7}";
  std::filesystem::create_symlink("missing", drop_ins + "/b.toml");
  std::ofstream(drop_ins + "/c.toml") << "quota = {nodes = 'many', watches = 8}";
  const Config config = salvage("");
  EXPECT_EQ(config.quotas[Quota::kNodes], 7U);
  EXPECT_EQ(config.quotas[Quota::kWatches], 8U);
}

}  // namespace
}  // namespace vxs::config
