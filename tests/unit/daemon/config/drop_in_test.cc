// Tests for reading, merging and serialising the main configuration file and its drop-ins.
#include <gmock/gmock.h>
#include <sys/stat.h>

#include <filesystem>

#include "tests/unit/daemon/config/config_fixture.hh"

namespace vxs::config {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;

class DropIn : public ConfigTest {
 protected:
  DropIn() {
    environment_.default_config_file = main_;
    std::filesystem::create_directory(dir_.path() + "/test.d");
  }
  std::string output_of(const char* option) {
    const std::array argv{"vxenstored", option};
    return check_config(2, argv.data(), environment_).value().message;
  }

  const std::string main_ = dir_.path() + "/test.toml";
};

TEST_F(DropIn, OverridesMainFileInLexicalOrder) {
  write_file("[quota]\nnodes = 8\nwatches = 1\ntransactions = 1\n");
  write_file("quota.nodes = 9\n", "test.d/9.toml");
  write_file("[quota]\nnodes = 10\nwatches = 10\n", "test.d/10.toml");
  const Config config = parse_valid({});
  EXPECT_EQ(config.quotas[Quota::kNodes], 9U);
  EXPECT_EQ(config.quotas[Quota::kWatches], 10U);
  EXPECT_EQ(config.quotas[Quota::kTransactions], 1U);
  EXPECT_EQ(parse_valid({"-E", "5"}).quotas[Quota::kNodes], 5U);
}

TEST_F(DropIn, EveryFileOverridesTheGeneratedOne) {
  write_file("[quota]\nnodes = 30\nwatches = 30\ntransactions = 30\n", "test.d/00-enable.toml");
  write_file("quota.nodes = 20\n");
  write_file("quota.watches = 10\n", "test.d/00-a.toml");
  const Config config = parse_valid({});
  EXPECT_EQ(config.quotas[Quota::kNodes], 20U);
  EXPECT_EQ(config.quotas[Quota::kWatches], 10U);
  EXPECT_EQ(config.quotas[Quota::kTransactions], 30U);
}

TEST_F(DropIn, AppliesWithoutMainFileButNotToAnotherFile) {
  write_file("keep-orphans = true\n", "test.d/a.toml");
  EXPECT_TRUE(parse_valid({}).keep_orphans);
  EXPECT_TRUE(parse_valid({"--config", main_}).keep_orphans);
  EXPECT_FALSE(parse_valid({"--config", "/dev/null"}).keep_orphans);
}

TEST_F(DropIn, SkipsBackupsHiddenFilesAndPipes) {
  write_file("invalid", "test.d/a.toml~");
  write_file("invalid", "test.d/.a.toml");
  ASSERT_EQ(::mkfifo((dir_.path() + "/test.d/pipe.toml").c_str(), 0600), 0);
  EXPECT_TRUE(parse_valid({}).files.empty());
}

TEST_F(DropIn, ErrorsNameFileAndLine) {
  write_file("keep-orphans = true\n");
  const std::string file = write_file("\nsheep = 1\n", "test.d/a.toml");
  EXPECT_THAT(parse_error({}), HasSubstr(file + ":2: unknown key 'sheep'"));
  std::filesystem::remove(file);
  std::filesystem::create_symlink("missing", file);
  EXPECT_THAT(parse_error({}), HasSubstr("cannot read " + file));
}

TEST_F(DropIn, RedactionPatternsAccumulateWithinOneLimit) {
  write_file("history.redact = ['/a']\n");
  write_file("history.redact = ['/b']\n", "test.d/a.toml");
  EXPECT_THAT(parse_valid({}).redact, ElementsAre("/a", "/b"));
  std::string many = "history.redact = [";
  for (int i = 0; i < 99; ++i) many += "'/c',";
  write_file(many + "]\n", "test.d/b.toml");
  EXPECT_THAT(parse_error({}), HasSubstr("at most 100"));
}

TEST_F(DropIn, FinalHistoryStorageSelectsOnlyDefaults) {
  write_file("history.guest-burst = '9MiB'\n");
  write_file("history.storage = 'memory'\n", "test.d/a.toml");
  EXPECT_EQ(parse_valid({}).guest_burst_bytes, 9U << 20);
  EXPECT_EQ(parse_valid({}).history_max_size.mib, 256U);
  write_file("history.storage = 'disk'\n", "test.d/b.toml");
  EXPECT_EQ(parse_valid({}).history_max_size, Config().history_max_size);
}

TEST_F(DropIn, ReloadSeesAddedAndRemovedDropIn) {
  const Config initial = parse_valid({});
  const std::string file = write_file("keep-orphans = true\n", "test.d/a.toml");
  const Config added = reload({}, initial).value();
  EXPECT_TRUE(added.keep_orphans);
  std::filesystem::remove(file);
  EXPECT_FALSE(reload({}, added).value().keep_orphans);
}

TEST_F(DropIn, OverridesAreReported) {
  write_file("history = false\nquota.transaction = 1\n");
  const std::string file = write_file("quota.transactions = 2\n", "test.d/a.toml");
  EXPECT_EQ(output_of("--show-config"), main_ + ":1: history.enabled = false\n" + main_ +
                                            ":2: quota.transactions = 1 (overridden)\n" + file +
                                            ":1: quota.transactions = 2\n");
  EXPECT_THAT(output_of("--check-config"),
              HasSubstr(file + ":1 overrides 'quota.transactions' in " + main_ + ":2\n"));
}

TEST_F(DropIn, EncodedFilesAreParsedWithoutBeingOpened) {
  const ConfigFiles files{{"/missing/;1:", ""}, {"/missing/b", "keep-orphans = true # ;\n"}};
  const std::string bytes = encode_config_files(files);
  std::string_view input = bytes;
  EXPECT_EQ(consume_config_files(input), files);
  EXPECT_EQ(input, "");
  for (std::size_t size = 0; size < bytes.size(); ++size) {
    input = std::string_view(bytes).substr(0, size);
    EXPECT_FALSE(consume_config_files(input)) << size;
  }
  const std::array argv{"vxenstored", "--config", "/missing/a"};
  EXPECT_TRUE(reparse_config(3, argv.data(), environment_, files).value().keep_orphans);
}

}  // namespace
}  // namespace vxs::config
