// Tests for the TOML configuration file: the effect of every key, and errors with file and line.
#include <gmock/gmock.h>
#include <sys/stat.h>

#include <cstdlib>
#include <filesystem>
#include <regex>

#include "protocol/credentials.hh"
#include "protocol/path_glob.hh"
#include "tests/daemon/shell/config_fixture.hh"
#include "tests/support/contents.hh"

namespace vxs::config {
namespace {

using ::testing::Contains;
using ::testing::ElementsAre;
using ::testing::ElementsAreArray;
using ::testing::HasSubstr;
using ::testing::IsSupersetOf;

class File : public ConfigTest {
 protected:
  /// Parses `text`, which must be invalid, and returns the error message without the file name.
  std::string complaint(const std::string& text) {
    const std::string path = "/etc/some.toml";
    Config config;
    const auto read = parse_text(path, text, config);
    if (read) {
      ADD_FAILURE() << "invalid file was accepted: " << text;
      return "";
    }
    EXPECT_EQ(read.error().text.rfind(path, 0), 0U) << read.error().text;
    return read.error().text.substr(path.size());
  }

  static std::string source_file(const std::string& name) {
    const char* source = std::getenv("VXS_SOURCE_DIR");
    return support::contents(std::string(source ? source : ".") + "/" + name);
  }
  static std::string example() { return source_file("docs/vxenstored.toml.example"); }
};

TEST_F(File, AppliesEveryKey) {
  const std::string file = write_file(
      "run-dir = '/r'\nsocket = '/so'\npid-file = '/p'\nstate-dir = '/s'\njournal-dir = '/j'\n"
      "log-dir = '/l'\ndurability = 'disk'\non-reboot = 'reset'\nhistory = false\n"
      "xen = 'off'\nkeep-orphans = true\nlarge-directory-replies = true\njournal-max-size = "
      "'300M'\n"
      "[trace]\nfile = '/t'\ncontrol = ['+acc', '-obj']\n"
      "[quota]\nnodes = 1\nwatches = 2\noutstanding = 3\nmemory = 4\ntransactions = 5\n"
      "transaction-nodes = 6\nnode-permissions = 7\npath-max = 8\nnode-size = 9\n"
      "[quota-soft]\nmemory = 10\n[timeout]\nwatch-event = 11\n");
  const Config config = good({"--config", file});
  EXPECT_EQ(config.config_file, file);
  EXPECT_EQ(config.run_dir, "/r");
  EXPECT_EQ(config.socket_path, "/so");
  EXPECT_EQ(config.pid_file, "/p");
  EXPECT_EQ(config.state_dir, "/s");
  EXPECT_EQ(config.journal_dir, "/j");
  EXPECT_EQ(config.log_dir, "/l");
  EXPECT_EQ(config.durability, store::Durability::kDisk);
  EXPECT_EQ(config.after_reboot, AfterReboot::kEmpty);
  EXPECT_FALSE(config.history);
  EXPECT_EQ(config.xen, XenMode::kOff);
  EXPECT_TRUE(config.keep_orphans);
  EXPECT_TRUE(config.long_directories);
  EXPECT_EQ(config.journal_budget_bytes, 300ULL << 20);
  EXPECT_EQ(config.trace_file, "/t");
  EXPECT_THAT(config.trace_control, ElementsAre("+acc", "-obj"));
  const std::array<std::uint32_t, kQuotaCount> quotas{1, 2, 3, 4, 5, 6, 7, 8, 9, 10};
  EXPECT_EQ(config.quotas.values, quotas);
  EXPECT_EQ(config.watch_event_timeout, std::chrono::seconds(11));
}

TEST_F(File, HistoryAcceptsBooleanOrTable) {
  EXPECT_FALSE(good({"--config", write_file("history = false\n")}).history);
  const Config config = good({"--config", write_file("[history]\nenabled = false\n"
                                                     "redact = ['/vm/*/pw', '/keys/**']\n")});
  EXPECT_FALSE(config.history);
  EXPECT_THAT(config.redact, ElementsAre("/vm/*/pw", "/keys/**"));
  EXPECT_TRUE(good({"--config", write_file("")}).redact.empty());
  const Config share =
      good({"--config", write_file("[history]\nguest-burst = '0M'\nguest-rate = '7M/day'\n")});
  EXPECT_EQ(share.guest_burst_bytes, 0U);
  EXPECT_EQ(share.guest_bytes_per_day, 7U << 20);
  EXPECT_THAT(complaint("[history]\nguest-burst = -1\n"),
              HasSubstr(":2: invalid value '-1' for 'history.guest-burst'"));
  const store::KeepFree size =
      good({"--config", write_file("[history]\nmax-size = '2G'\n")}).history_size;
  EXPECT_EQ(size.bytes({.free = 0, .total = 1ULL << 40}), 2ULL << 30);
  EXPECT_EQ(Config().history_size.bytes({.free = 0, .total = 50'000'000}), 5'000'000U);
  EXPECT_THAT(complaint("[history]\nmax-size = 2\n"),
              HasSubstr(":2: invalid value '2' for 'history.max-size'"));
}

TEST_F(File, RedactAcceptsOnlyPathPatterns) {
  EXPECT_THAT(complaint("[history]\nredact = '/a'\n"),
              HasSubstr(":2: invalid value '/a' for 'history.redact': expected an array"));
  EXPECT_THAT(complaint("[history]\nredact = [\n'/a',\n'b']\n"),
              HasSubstr(":4: invalid value 'b' for 'history.redact'"));
  EXPECT_THAT(complaint("[history]\nredact = ['/a**']\n"), HasSubstr(":2: invalid value '/a**'"));
  EXPECT_THAT(complaint("[history]\nredact = [7]\n"),
              HasSubstr(":2: invalid value '7' for 'history.redact'"));
  EXPECT_EQ(complaint("[history]\nsheep = 1\n"), ":2: unknown key 'history.sheep'");
  std::string many = "[history]\nredact = [";
  for (int i = 0; i < 101; ++i) many += "'/a',";
  EXPECT_THAT(complaint(many + "]\n"), HasSubstr("at most 100"));
}

// The example configuration and the man page must both list the default patterns.
TEST_F(File, RedactsKnownSecretsByDefault) {
  std::vector<std::string_view> defaults(kSecrets.begin(), kSecrets.end());
  defaults.push_back(protocol::kCredentialsRule);
  EXPECT_THAT(good({}).redacted(), ElementsAreArray(defaults));
  const Config more = good({"--config", write_file("[history]\nredact = ['/keys/**']\n")});
  EXPECT_THAT(more.redacted(), Contains("/keys/**"));
  EXPECT_THAT(more.redacted(), IsSupersetOf(kSecrets));
  const std::string off = "[history]\nredact-secrets = false\nredact = ['/keys/**']\n";
  EXPECT_THAT(good({"--config", write_file(off)}).redacted(), ElementsAre("/keys/**"));
  for (const std::string_view secret : kSecrets) {
    EXPECT_TRUE(protocol::is_path_glob(secret)) << secret;
    EXPECT_THAT(example(), HasSubstr(secret));
    EXPECT_THAT(source_file("tools/man/vxenstored.toml.5"), HasSubstr(secret));
  }
}

TEST_F(File, KeepFreeAcceptsPercentageSizeOrBoth) {
  const auto keeps = [this](const std::string& value, std::uint64_t total_mib) {
    const Config config =
        good({"--config", write_file("[history]\nkeep-free = '" + value + "'\n")});
    return config.keep_free.bytes({.free = 0, .total = total_mib << 20}) >> 20;
  };
  EXPECT_EQ(keeps("5%", 100'000), 5'000U);
  EXPECT_EQ(keeps("300M", 100'000), 300U);
  EXPECT_EQ(keeps("2G", 100'000), 2048U);
  EXPECT_EQ(keeps("1G 5%", 100'000), 1024U);
  EXPECT_EQ(keeps("1G 5%", 1'000), 50U);
  EXPECT_EQ(keeps("0%", 1'000), 0U);
  EXPECT_EQ(good({}).keep_free, store::KeepFree());
  for (const std::string bad :
       {"", "5", "51%", "1% 2%", "1M 1G", "-1%", "1X", "1% 1G 2%", "1G 5% 1G", "5 %", "5% ", "%"}) {
    EXPECT_THAT(complaint("[history]\nkeep-free = '" + bad + "'\n"),
                HasSubstr("for 'history.keep-free': expected a percentage"))
        << bad;
  }
}

TEST_F(File, SizesAcceptUnits) {
  const auto history = [this](const std::string& line) {
    return good({"--config", write_file("[history]\n" + line + "\n")});
  };
  const store::KeepFree both{.percent = 10, .mib = 8192};
  for (const std::string text : {"10% 8G", "10% 8 GiB", "8 GiB 10%"}) {
    EXPECT_EQ(history("max-size = '" + text + "'").history_size, both) << text;
  }
  EXPECT_EQ(history("max-size = '8 GiB'").history_size.mib, 8192U);
  EXPECT_EQ(history("max-size = '10GB'").history_size.mib, 9537U);
  EXPECT_EQ(history("max-size = '1K'").history_size.mib, 1U) << "0 would mean unlimited";
  EXPECT_EQ(history("max-size = 0").history_size.mib, 0U);
  EXPECT_EQ(history("guest-burst = '1.5 MiB'").guest_burst_bytes, 3U << 19);
  EXPECT_EQ(history("guest-rate = '1M/hour'").guest_bytes_per_day, 24U << 20);
  for (const std::string rate : {"100M", "100/day", "100M/week", "1T/hour"}) {
    EXPECT_THAT(complaint("[history]\nguest-rate = '" + rate + "'\n"), HasSubstr("\"100M/day\""));
  }
  EXPECT_THAT(complaint("journal-max-size = 256\n"), HasSubstr("from 4 MiB to 1 TiB with a unit"));
}

TEST_F(File, UnknownKeySuggestsClosestMatch) {
  EXPECT_THAT(complaint("[history]\nsize = '1G'\n"), HasSubstr("did you mean 'history.max-size'?"));
  EXPECT_THAT(complaint("[quota]\nwatchs = 1\n"), HasSubstr("did you mean 'quota.watches'?"));
  EXPECT_THAT(complaint("log_level = 'info'\n"), HasSubstr("did you mean 'log-level'?"));
  EXPECT_THAT(complaint("[shared-store]\n"), HasSubstr("did you mean 'ha-store'?"));
  EXPECT_EQ(complaint("sheep = 1\n"), ":1: unknown key 'sheep'");
}

TEST_F(File, UnknownKeysAreErrorsWithFileAndLine) {
  EXPECT_EQ(complaint("history = true\nhistroy = true\n"),
            ":2: unknown key 'histroy'; did you mean 'history'?");
  EXPECT_EQ(complaint("[quota]\nnodes = 1\n\nsheep = 2\n"), ":4: unknown key 'quota.sheep'");
  EXPECT_EQ(complaint("[quota]\nsoft-memory = 2\n"),
            ":2: unknown key 'quota.soft-memory'; did you mean 'quota.memory'?");
  EXPECT_EQ(complaint("[quota-soft]\nnodes = 2\n"), ":2: unknown key 'quota-soft.nodes'");
  EXPECT_EQ(complaint("[trace]\nlevel = 2\n"), ":2: unknown key 'trace.level'");
  EXPECT_EQ(complaint("[timeout]\nfoo = 2\n"), ":2: unknown key 'timeout.foo'");
  EXPECT_THAT(complaint("\n[sheep]\nfoo = 2\n"), HasSubstr(":2: unknown key 'sheep'"));
}

// vxenstored-replicate reads the same file and validates its own keys.
TEST_F(File, IgnoresReplicatorTables) {
  Config config;
  const auto read =
      parse_text("/f",
                 "[replication]\netcd = ['http://[::1]:2379']\njournal = true\n[ha-store]\na = 1\n"
                 "[fleet]\nb = 1\n",
                 config);
  ASSERT_TRUE(read) << read.error().text;
  EXPECT_TRUE(config.journal_is_copied);
  EXPECT_EQ(
      complaint("[replication]\njournal = 1\n"),
      ":2: invalid value '1' for 'replication.journal': expected true or false, without quotes");
}

TEST_F(File, BadValuesAreErrorsWithFileAndLine) {
  EXPECT_EQ(complaint("\nhistory = \"yes\"\n"),
            ":2: invalid value 'yes' for 'history': expected true or false, without quotes");
  EXPECT_EQ(complaint("durability = 'iron'\n"),
            ":1: invalid value 'iron' for 'durability': expected memory, process, disk or quorum");
  EXPECT_EQ(complaint("xen = true\n"),
            ":1: invalid value 'true' for 'xen': expected auto, on or off");
  EXPECT_EQ(complaint("state-dir = 7\n"),
            ":1: invalid value '7' for 'state-dir': expected a path in quotes");
  EXPECT_EQ(complaint("state-dir = ''\n"),
            ":1: invalid value '' for 'state-dir': expected a path in quotes");
  EXPECT_THAT(complaint("[quota]\nnodes = -1\n"),
              HasSubstr(":2: invalid value '-1' for 'quota.nodes': expected an integer"));
  EXPECT_THAT(complaint("[quota]\nnodes = 1.5\n"), HasSubstr(":2: invalid value '1.5'"));
  EXPECT_THAT(complaint("[quota]\nnodes = 2147483648\n"),
              HasSubstr(":2: invalid value '2147483648'"));
  EXPECT_THAT(complaint("[trace]\ncontrol = '+io'\n"), HasSubstr("expected an array"));
  EXPECT_THAT(complaint("[trace]\ncontrol = [\n'+io',\n'io']\n"),
              HasSubstr(":4: invalid value 'io' for 'trace.control'"));
  EXPECT_THAT(complaint("quota = 3\n"),
              HasSubstr(":1: invalid value '3' for 'quota': expected a table"));
  EXPECT_THAT(complaint("journal-max-size = '1M'\n"),
              HasSubstr(":1: invalid value '1M' for 'journal-max-size'"));
}

TEST_F(File, SyntaxErrorsIncludeFileAndLine) {
  EXPECT_THAT(complaint("history = true\n= 3\n"), HasSubstr(":2: "));
  EXPECT_THAT(complaint("history = true\nhistory = true\n"), HasSubstr(":2: "));
}

TEST_F(File, RejectsUnreadableFile) {
  EXPECT_THAT(bad({"--config", dir_.path() + "/nowhere.toml"}), HasSubstr("nowhere.toml"));
  EXPECT_THAT(bad({"--config", dir_.path()}), HasSubstr("cannot read "));
}

TEST_F(File, ReloadKeepsCommandLineOverrides) {
  const std::vector<std::string> line{"--config", write_file("[quota]\nnodes = 1\nwatches = 1\n"),
                                      "-E", "50"};
  const Config before = good(line);
  (void)write_file("[quota]\nnodes = 2\nwatches = 2\n");
  const auto after = parse_again(line, before);
  ASSERT_TRUE(after) << after.error().text;
  EXPECT_EQ(after->quotas[Quota::kNodes], 50U);
  EXPECT_EQ(after->quotas[Quota::kWatches], 2U);
  (void)write_file("[quota]\n\nnodes = -2\n");
  const auto wrong = parse_again(line, before);
  ASSERT_FALSE(wrong);
  EXPECT_TRUE(wrong.error().text.starts_with(before.config_file + ":3: ")) << wrong.error().text;
}

TEST_F(File, ReloadAcceptsNewDefaultFileButRejectsRemovedOne) {
  const Config none = good({});
  EXPECT_EQ(none.config_file, "");
  environment_.default_config_file = write_file("[quota]\nnodes = 2\n");
  const auto come = parse_again({}, none);
  ASSERT_TRUE(come) << come.error().text;
  EXPECT_EQ(come->config_file, environment_.default_config_file);
  EXPECT_EQ(come->quotas[Quota::kNodes], 2U);
  std::filesystem::remove(environment_.default_config_file);
  const auto gone = parse_again({}, *come);
  ASSERT_FALSE(gone);
  EXPECT_THAT(gone.error().text, HasSubstr("cannot read "));
}

// Opening a FIFO blocks until there is a writer, which would stop the daemon from serving clients.
TEST_F(File, ReloadRejectsPipe) {
  Config before;
  before.config_file = dir_.path() + "/pipe";
  ASSERT_EQ(::mkfifo(before.config_file.c_str(), 0600), 0);
  const auto after = parse_again({"--config", before.config_file}, before);
  ASSERT_FALSE(after);
  EXPECT_THAT(after.error().text, HasSubstr("is a pipe"));
}

TEST_F(File, AcceptsEmptyFile) { EXPECT_TRUE(good({"--config", write_file("")}).history); }

TEST_F(File, ExampleIsValid) {
  ASSERT_FALSE(example().empty());
  const Config config = good({"--config", write_file(example())});
  EXPECT_EQ(config.run_dir, "/var/run/xenstored");
}

// Every commented-out key in the example must exist, and its value must be the real default.
TEST_F(File, UncommentedExampleMatchesDefaults) {
  const std::string text =
      std::regex_replace(example(), std::regex("(^|\n)#([a-z-]+ = |\\[)"), "$1$2");
  ASSERT_NE(text, example());
  const Config with = good({"--config", write_file(text)});
  const Config without = good({});
  EXPECT_EQ(with.run_dir, without.run_dir);
  EXPECT_EQ(with.socket_path, without.socket_path);
  EXPECT_EQ(with.state_dir, without.state_dir);
  EXPECT_EQ(with.journal_dir, without.journal_dir);
  EXPECT_EQ(with.log_dir, without.log_dir);
  EXPECT_EQ(with.durability, without.durability);
  EXPECT_EQ(with.history, without.history);
  EXPECT_EQ(with.redacted(), without.redacted());
  EXPECT_EQ(with.keep_free, without.keep_free);
  EXPECT_EQ(with.history_size, without.history_size);
  EXPECT_EQ(with.guest_burst_bytes, without.guest_burst_bytes);
  EXPECT_EQ(with.guest_bytes_per_day, without.guest_bytes_per_day);
  EXPECT_EQ(with.keep_connections, without.keep_connections);
  EXPECT_EQ(with.log_level, without.log_level);
  EXPECT_EQ(with.xen, without.xen);
  EXPECT_EQ(with.keep_orphans, without.keep_orphans);
  EXPECT_EQ(with.long_directories, without.long_directories);
  EXPECT_EQ(with.journal_budget_bytes, without.journal_budget_bytes);
  EXPECT_EQ(with.quotas, without.quotas);
  EXPECT_EQ(with.watch_event_timeout, without.watch_event_timeout);
}

}  // namespace
}  // namespace vxs::config
