// Tests for the TOML configuration file: the effect of every key, and errors with file and line.
#include <gmock/gmock.h>
#include <sys/stat.h>

#include <cstdlib>
#include <filesystem>
#include <regex>

#include "daemon/config/file.hh"
#include "daemon/config/history_size.hh"
#include "protocol/credentials.hh"
#include "protocol/path_glob.hh"
#include "tests/support/contents.hh"
#include "tests/unit/daemon/config/config_fixture.hh"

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
  std::string file_error(const std::string& text) {
    const std::string path = "/etc/some.toml";
    const auto result = parse_files({{path, text}}, {});
    if (result) {
      ADD_FAILURE() << "invalid file was accepted: " << text;
      return "";
    }
    EXPECT_EQ(result.error().message.rfind(path, 0), 0U) << result.error().message;
    return result.error().message.substr(path.size());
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
      "log-dir = '/l'\non-reboot = 'reset'\nhistory = false\n"
      "xen = 'off'\nkeep-orphans = true\nlarge-directory-replies = true\njournal-max-size = "
      "'300M'\n"
      "[trace]\nfile = '/t'\ncontrol = ['+acc', '-obj']\n"
      "[quota]\nnodes = 11\nwatches = 2\noutstanding = 3\nmemory = 40000\ntransactions = 5\n"
      "transaction-nodes = 6\nnode-permissions = 7\npath-max = 80\nnode-size = 90\n"
      "transaction-requests = 12\n"
      "[quota-soft]\nmemory = 10\n[timeout]\nwatch-event = '11s'\n");
  const Config config = parse_valid({"--config", file});
  EXPECT_EQ(config.config_file, file);
  EXPECT_EQ(config.run_dir, "/r");
  EXPECT_EQ(config.socket_path, "/so");
  EXPECT_EQ(config.pid_file, "/p");
  EXPECT_EQ(config.state_dir, "/s");
  EXPECT_EQ(config.journal_dir, "/j");
  EXPECT_EQ(config.log_dir, "/l");
  EXPECT_EQ(config.on_reboot, OnReboot::kReset);
  EXPECT_FALSE(config.history_enabled);
  EXPECT_EQ(config.xen, XenMode::kOff);
  EXPECT_TRUE(config.keep_orphans);
  EXPECT_TRUE(config.large_directory_replies);
  EXPECT_EQ(config.journal_max_bytes, 300ULL << 20);
  EXPECT_EQ(config.trace_file, "/t");
  EXPECT_THAT(config.trace_control, ElementsAre("+acc", "-obj"));
  const std::array<std::uint32_t, kQuotaCount> quotas{11, 2, 3, 40000, 5, 6, 7, 80, 90, 12, 10};
  EXPECT_EQ(config.quotas.values, quotas);
  EXPECT_EQ(config.watch_event_timeout, std::chrono::seconds(11));
}

TEST_F(File, HistoryAcceptsBooleanOrTable) {
  EXPECT_FALSE(parse_valid({"--config", write_file("history = false\n")}).history_enabled);
  const Config config =
      parse_valid({"--config", write_file("[history]\nenabled = false\n"
                                          "redact = ['/vm/*/pw', '/keys/**']\n")});
  EXPECT_FALSE(config.history_enabled);
  EXPECT_THAT(config.redact, ElementsAre("/vm/*/pw", "/keys/**"));
  EXPECT_TRUE(parse_valid({"--config", write_file("")}).redact.empty());
  const Config quota_config =
      parse_valid({"--config", write_file("[history]\nguest-burst = '0M'\n")});
  EXPECT_EQ(quota_config.guest_burst_bytes, 0U);
  EXPECT_THAT(file_error("[history]\nguest-burst = -1\n"),
              HasSubstr(":2: invalid value '-1' for 'history.guest-burst'"));
  const KeepFree size =
      parse_valid({"--config", write_file("[history]\nmax-size = '2G'\n")}).history_max_size;
  EXPECT_EQ(size.bytes({.free = 0, .total = 1ULL << 40}), 2ULL << 30);
  EXPECT_EQ(Config().history_max_size.bytes({.free = 0, .total = 50'000'000}), 5'000'000U);
  EXPECT_THAT(file_error("[history]\nmax-size = 2\n"),
              HasSubstr(":2: invalid value '2' for 'history.max-size'"));
}

TEST_F(File, RedactAcceptsOnlyPathPatterns) {
  EXPECT_THAT(file_error("[history]\nredact = '/a'\n"),
              HasSubstr(":2: invalid value '/a' for 'history.redact': expected an array"));
  EXPECT_THAT(file_error("[history]\nredact = [\n'/a',\n'b']\n"),
              HasSubstr(":4: invalid value 'b' for 'history.redact'"));
  EXPECT_THAT(file_error("[history]\nredact = ['/a**']\n"), HasSubstr(":2: invalid value '/a**'"));
  EXPECT_THAT(file_error("[history]\nredact = [7]\n"),
              HasSubstr(":2: invalid value '7' for 'history.redact'"));
  EXPECT_EQ(file_error("[history]\nsheep = 1\n"), ":2: unknown key 'history.sheep'");
  std::string many = "[history]\nredact = [";
  for (int i = 0; i < 101; ++i) many += "'/a',";
  EXPECT_THAT(file_error(many + "]\n"), HasSubstr("at most 100"));
  std::string large = "[history]\nredact = [";
  for (int i = 0; i < 17; ++i) large += "'/" + std::string(1000, 'a') + "',";
  EXPECT_THAT(file_error(large + "]\n"), HasSubstr("at most 16 KiB"));
}

// The example configuration and the man page must both list the default patterns.
TEST_F(File, RedactsKnownSecretsByDefault) {
  std::vector<std::string_view> defaults(kSecretPatterns.begin(), kSecretPatterns.end());
  defaults.push_back(protocol::kCredentialsRule);
  EXPECT_THAT(parse_valid({}).redaction_rules(false), ElementsAreArray(defaults));
  EXPECT_THAT(parse_valid({"--on-reboot", "restore"}).redaction_rules(true),
              ElementsAreArray(defaults));
  defaults.push_back(protocol::kAllCredentialsRule);
  EXPECT_THAT(parse_valid({}).redaction_rules(true), ElementsAreArray(defaults));
  EXPECT_THAT(parse_valid({"--on-reboot", "reset"}).redaction_rules(false),
              ElementsAreArray(defaults));
  const Config extended =
      parse_valid({"--config", write_file("[history]\nredact = ['/keys/**']\n")});
  EXPECT_THAT(extended.redaction_rules(), Contains("/keys/**"));
  EXPECT_THAT(extended.redaction_rules(), IsSupersetOf(kSecretPatterns));
  const std::string off = "[history]\nredact-secrets = false\nredact = ['/keys/**']\n";
  EXPECT_THAT(parse_valid({"--config", write_file(off)}).redaction_rules(),
              ElementsAre("/keys/**"));
  for (const std::string_view secret : kSecretPatterns) {
    EXPECT_TRUE(protocol::is_path_glob(secret)) << secret;
    EXPECT_THAT(example(), HasSubstr(secret));
    EXPECT_THAT(source_file("docs/man/vxenstored.toml.5"), HasSubstr(secret));
  }
}

TEST_F(File, KeepFreeAcceptsPercentageSizeOrBoth) {
  const auto reserved_mib = [this](const std::string& value, std::uint64_t total_mib) {
    const Config config =
        parse_valid({"--config", write_file("[history]\nkeep-free = '" + value + "'\n")});
    return config.keep_free.bytes({.free = 0, .total = total_mib << 20}) >> 20;
  };
  EXPECT_EQ(reserved_mib("5%", 100'000), 5'000U);
  EXPECT_EQ(reserved_mib("300M", 100'000), 300U);
  EXPECT_EQ(reserved_mib("2G", 100'000), 2048U);
  EXPECT_EQ(reserved_mib("1G 5%", 100'000), 1024U);
  EXPECT_EQ(reserved_mib("1G 5%", 1'000), 50U);
  EXPECT_EQ(reserved_mib("0%", 1'000), 0U);
  EXPECT_EQ(parse_valid({}).keep_free, KeepFree());
  for (const std::string invalid :
       {"", "5", "51%", "1% 2%", "1M 1G", "-1%", "1X", "1% 1G 2%", "1G 5% 1G", "5 %", "5% ", "%"}) {
    EXPECT_THAT(file_error("[history]\nkeep-free = '" + invalid + "'\n"),
                HasSubstr("for 'history.keep-free': expected a percentage"))
        << invalid;
  }
}

TEST_F(File, SizesAcceptUnits) {
  const auto history = [this](const std::string& line) {
    return parse_valid({"--config", write_file("[history]\n" + line + "\n")});
  };
  const KeepFree both{.percent = 10, .mib = 8192};
  for (const std::string text : {"10% 8G", "10% 8 GiB", "8 GiB 10%"}) {
    EXPECT_EQ(history("max-size = '" + text + "'").history_max_size, both) << text;
  }
  EXPECT_EQ(history("max-size = '8 GiB'").history_max_size.mib, 8192U);
  EXPECT_EQ(history("max-size = '10GB'").history_max_size.mib, 9537U);
  EXPECT_EQ(history("max-size = '1K'").history_max_size.mib, 1U) << "0 would mean unlimited";
  EXPECT_EQ(history("max-size = 0").history_max_size.mib, 0U);
  EXPECT_EQ(history("guest-burst = '1.5 MiB'").guest_burst_bytes, 3U << 19);
  EXPECT_THAT(file_error("journal-max-size = 256\n"), HasSubstr("from 4 MiB to 1 TiB with a unit"));
}

TEST_F(File, TimeoutsNeedUnitAndAreRoundedUp) {
  const Config config =
      parse_valid({"--config", write_file("[timeout]\nwatch-event = '500ms'\nupdate = '2m'\n")});
  EXPECT_EQ(config.watch_event_timeout, std::chrono::seconds(1));
  EXPECT_EQ(config.update_timeout, std::chrono::minutes(2));
  EXPECT_THAT(file_error("timeout.update = 20\n"),
              HasSubstr("expected a duration from 0 to 30d with a unit"));
  EXPECT_THAT(file_error("timeout.update = 20s\n"), HasSubstr("a string in quotes"));
}

TEST_F(File, OnlyQuotasOfBytesAcceptSizes) {
  const Config config =
      parse_valid({"--config", write_file("quota.memory = '3MiB'\n"), "-S", "4KiB"});
  EXPECT_EQ(config.quotas[Quota::kMemory], 3U << 20);
  EXPECT_EQ(config.quotas[Quota::kNodeSize], 4096U);
  EXPECT_THAT(file_error("quota.memory = '2GiB'\n"), HasSubstr("a size below 2GiB"));
  EXPECT_THAT(file_error("quota.nodes = '1KiB'\n"), HasSubstr("expected an integer"));
}

TEST_F(File, MaxAgeNeedsWholeHours) {
  for (const auto& [text, hours] : {std::pair("36h", 36), {"30d", 720}, {"2w", 336}, {"0", 0}}) {
    const std::string file = write_file("[history]\nmax-age = '" + std::string(text) + "'\n");
    EXPECT_EQ(parse_valid({"--config", file}).history_max_age, std::chrono::hours(hours)) << text;
  }
  for (const std::string text : {"", "30", "d", "30m", "1.5h", "-1d", "99999w"}) {
    EXPECT_THAT(file_error("[history]\nmax-age = '" + text + "'\n"), HasSubstr("whole hours"));
  }
}

TEST_F(File, DefaultHistorySizeFitsOnATinyDisk) {
  EXPECT_EQ(Config().history_max_bytes({.free = 0, .total = 56U << 20U}), 28U << 20U);
  EXPECT_EQ(Config().history_max_bytes({.free = 0, .total = 80U << 20U}), 64U << 20U);
}

TEST_F(File, HistoryInMemoryIsAlwaysLimited) {
  constexpr std::uint64_t kMib = 1U << 20U;
  const auto parse = [this](const std::string& line) {
    return parse_valid({"--config", write_file("[history]\nstorage = 'memory'\n" + line + "\n")});
  };
  const auto limit_mib = [&](const std::string& line, std::uint64_t total_mib) {
    DiskSpace space;
    space.total = total_mib * kMib;
    return parse(line).history_max_bytes(space) / kMib;
  };
  EXPECT_EQ(parse("").history_dir(), "/run/vxenstored/history.git");
  EXPECT_EQ(limit_mib("", 50'000), 256U);
  EXPECT_EQ(limit_mib("", 1000), 100U);
  EXPECT_EQ(limit_mib("", 100), 25U);
  EXPECT_EQ(limit_mib("", 0), 64U);
  EXPECT_EQ(limit_mib("max-size = '1G'", 50'000), 1024U);
  EXPECT_EQ(limit_mib("max-size = 0", 1000), 250U);
  EXPECT_EQ(guest_quota_bytes(parse("").guest_burst_bytes, 256 * kMib), 4 * kMib);
  EXPECT_EQ(guest_quota_bytes(kMib, 256 * kMib), kMib);
  EXPECT_EQ(guest_quota_bytes(0, 256 * kMib), 0U);
  EXPECT_EQ(guest_quota_bytes(9 * kMib, 0), 9 * kMib);
}

TEST_F(File, UnknownKeySuggestsClosestMatch) {
  EXPECT_THAT(file_error("[history]\nsize = '1G'\n"),
              HasSubstr("did you mean 'history.max-size'?"));
  EXPECT_THAT(file_error("[quota]\nwatchs = 1\n"), HasSubstr("did you mean 'quota.watches'?"));
  EXPECT_THAT(file_error("log_level = 'info'\n"), HasSubstr("did you mean 'log-level'?"));
  EXPECT_THAT(file_error("[shared-store]\n"), HasSubstr("did you mean 'ha-store'?"));
  EXPECT_EQ(file_error("sheep = 1\n"), ":1: unknown key 'sheep'");
}

TEST_F(File, UnknownKeysAreErrorsWithFileAndLine) {
  EXPECT_EQ(file_error("history = true\nhistroy = true\n"),
            ":2: unknown key 'histroy'; did you mean 'history'?");
  EXPECT_EQ(file_error("[quota]\nnodes = 10\n\nsheep = 2\n"), ":4: unknown key 'quota.sheep'");
  EXPECT_EQ(file_error("[quota]\nsoft-memory = 2\n"),
            ":2: unknown key 'quota.soft-memory'; did you mean 'quota.memory'?");
  EXPECT_EQ(file_error("[quota-soft]\nnodes = 2\n"),
            ":2: unknown key 'quota-soft.nodes'; did you mean 'quota.nodes'?");
  EXPECT_EQ(file_error("[trace]\nlevel = 2\n"), ":2: unknown key 'trace.level'");
  EXPECT_EQ(file_error("[timeout]\nfoo = 2\n"), ":2: unknown key 'timeout.foo'");
  EXPECT_THAT(file_error("\n[sheep]\nfoo = 2\n"), HasSubstr(":2: unknown key 'sheep'"));
}

TEST_F(File, LeavesThePoolsKeysToTheirOwnParser) {
  EXPECT_TRUE(parse_files({{"/f", "[replication]\netcd = 1\n[ha-store]\na = 1\nttl = 3\n"}}, {}));
  EXPECT_EQ(file_error("[replication]\nshare-history = 1\n"),
            ":2: invalid value '1' for 'replication.share-history': expected true or false, "
            "without quotes");
}

TEST_F(File, BadValuesAreErrorsWithFileAndLine) {
  EXPECT_EQ(file_error("\nhistory = \"yes\"\n"),
            ":2: invalid value 'yes' for 'history': expected true or false, without quotes");
  EXPECT_EQ(file_error("on-reboot = 'fast'\n"),
            ":1: invalid value 'fast' for 'on-reboot': expected reset or restore");
  EXPECT_EQ(file_error("xen = true\n"),
            ":1: invalid value 'true' for 'xen': expected auto, on or off");
  EXPECT_EQ(file_error("state-dir = 7\n"),
            ":1: invalid value '7' for 'state-dir': expected a path in quotes");
  EXPECT_EQ(file_error("state-dir = ''\n"),
            ":1: invalid value '' for 'state-dir': expected a path in quotes");
  EXPECT_THAT(file_error("[quota]\nnodes = -1\n"),
              HasSubstr(":2: invalid value '-1' for 'quota.nodes': expected an integer"));
  EXPECT_THAT(file_error("[quota]\nnodes = 1.5\n"), HasSubstr(":2: invalid value '1.5'"));
  EXPECT_THAT(file_error("[quota]\nnodes = 2147483648\n"),
              HasSubstr(":2: invalid value '2147483648'"));
  EXPECT_THAT(file_error("[trace]\ncontrol = '+io'\n"), HasSubstr("expected an array"));
  EXPECT_THAT(file_error("[trace]\ncontrol = [\n'+io',\n'io']\n"),
              HasSubstr(":4: invalid value 'io' for 'trace.control'"));
  EXPECT_THAT(file_error("quota = 3\n"),
              HasSubstr(":1: invalid value '3' for 'quota': expected a table"));
  EXPECT_THAT(file_error("journal-max-size = '1M'\n"),
              HasSubstr(":1: invalid value '1M' for 'journal-max-size'"));
}

TEST_F(File, SyntaxErrorsIncludeFileAndLine) {
  EXPECT_THAT(file_error("history = true\n= 3\n"), HasSubstr(":2: "));
  EXPECT_THAT(file_error("history = true\nhistory = true\n"), HasSubstr(":2: "));
}

TEST_F(File, RejectsUnreadableFile) {
  EXPECT_THAT(parse_error({"--config", dir_.path() + "/nowhere.toml"}), HasSubstr("nowhere.toml"));
  EXPECT_THAT(parse_error({"--config", dir_.path()}), HasSubstr("cannot read "));
}

TEST_F(File, ReloadKeepsCommandLineOverrides) {
  const std::vector<std::string> line{"--config", write_file("[quota]\nnodes = 10\nwatches = 1\n"),
                                      "-E", "50"};
  const Config before = parse_valid(line);
  (void)write_file("[quota]\nnodes = 20\nwatches = 2\n");
  const auto after = reload(line, before);
  ASSERT_TRUE(after) << after.error().message;
  EXPECT_EQ(after->quotas[Quota::kNodes], 50U);
  EXPECT_EQ(after->quotas[Quota::kWatches], 2U);
  (void)write_file("[quota]\n\nnodes = -2\n");
  const auto invalid = reload(line, before);
  ASSERT_FALSE(invalid);
  EXPECT_TRUE(invalid.error().message.starts_with(before.config_file + ":3: "))
      << invalid.error().message;
}

TEST_F(File, ReloadAcceptsNewDefaultFileButRejectsRemovedOne) {
  const Config initial = parse_valid({});
  EXPECT_TRUE(initial.files.empty());
  environment_.default_config_file = write_file("[quota]\nnodes = 20\n");
  const auto created = reload({}, initial);
  ASSERT_TRUE(created) << created.error().message;
  EXPECT_EQ(created->config_file, environment_.default_config_file);
  EXPECT_EQ(created->quotas[Quota::kNodes], 20U);
  std::filesystem::remove(environment_.default_config_file);
  const auto removed = reload({}, *created);
  ASSERT_FALSE(removed);
  EXPECT_THAT(removed.error().message, HasSubstr("cannot read "));
}

// Opening a FIFO blocks until there is a writer, which would stop the daemon from serving clients.
TEST_F(File, ReloadRejectsPipe) {
  Config before;
  before.config_file = dir_.path() + "/pipe";
  ASSERT_EQ(::mkfifo(before.config_file.c_str(), 0600), 0);
  const auto after = reload({"--config", before.config_file}, before);
  ASSERT_FALSE(after);
  EXPECT_THAT(after.error().message, HasSubstr("is a pipe"));
}

TEST_F(File, AcceptsEmptyFile) {
  EXPECT_TRUE(parse_valid({"--config", write_file("")}).history_enabled);
}

TEST_F(File, ExampleIsValid) {
  ASSERT_FALSE(example().empty());
  const Config config = parse_valid({"--config", write_file(example())});
  EXPECT_EQ(config.run_dir, "/var/run/xenstored");
}

// Every commented-out key in the example must exist, and its value must be the real default.
TEST_F(File, UncommentedExampleMatchesDefaults) {
  const std::string text =
      std::regex_replace(example(), std::regex("(^|\n)#([a-z-]+ = |\\[)"), "$1$2");
  ASSERT_NE(text, example());
  const Config uncommented = parse_valid({"--config", write_file(text)});
  const Config defaults = parse_valid({});
  EXPECT_EQ(uncommented.run_dir, defaults.run_dir);
  EXPECT_EQ(uncommented.socket_path, defaults.socket_path);
  EXPECT_EQ(uncommented.state_dir, defaults.state_dir);
  EXPECT_EQ(uncommented.journal_dir, defaults.journal_dir);
  EXPECT_EQ(uncommented.log_dir, defaults.log_dir);
  EXPECT_EQ(uncommented.history_enabled, defaults.history_enabled);
  EXPECT_EQ(uncommented.redact, defaults.redact);
  EXPECT_EQ(uncommented.redact_secrets, defaults.redact_secrets);
  EXPECT_EQ(uncommented.keep_free, defaults.keep_free);
  EXPECT_EQ(uncommented.history_max_size, defaults.history_max_size);
  EXPECT_EQ(uncommented.guest_burst_bytes, defaults.guest_burst_bytes);
  EXPECT_EQ(uncommented.log_level, defaults.log_level);
  EXPECT_EQ(uncommented.xen, defaults.xen);
  EXPECT_EQ(uncommented.keep_orphans, defaults.keep_orphans);
  EXPECT_EQ(uncommented.large_directory_replies, defaults.large_directory_replies);
  EXPECT_EQ(uncommented.journal_max_bytes, defaults.journal_max_bytes);
  EXPECT_EQ(uncommented.quotas, defaults.quotas);
  EXPECT_EQ(uncommented.watch_event_timeout, defaults.watch_event_timeout);
}

}  // namespace
}  // namespace vxs::config
