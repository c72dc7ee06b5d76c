// Tests for the command line: the effect of every option, and the rejection of invalid ones.
#include <gmock/gmock.h>

#include "tests/daemon/shell/config_fixture.hh"

namespace vxs::config {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;

class Options : public ConfigTest {};

TEST_F(Options, DefaultsMatchDocumentation) {
  const Config config = good({});
  EXPECT_EQ(config.config_file, "");
  EXPECT_EQ(config.pid_file, "");
  EXPECT_EQ(config.trace_file, "");
  EXPECT_EQ(config.log_dir, "/var/lib/xen/xenstore");
  EXPECT_TRUE(config.daemonize);
  EXPECT_TRUE(config.history);
  EXPECT_FALSE(config.keep_orphans);
  EXPECT_FALSE(config.long_directories);
  EXPECT_EQ(config.durability, store::Durability::kProcess);
  EXPECT_EQ(config.after_reboot, AfterReboot::kAuto);
  EXPECT_EQ(config.xen, XenMode::kAuto);
  EXPECT_EQ(config.watch_event_timeout, std::chrono::seconds(20));
  EXPECT_EQ(config.quotas, QuotaSettings());
  EXPECT_THAT(config.warnings, IsEmpty());
  EXPECT_THAT(config.trace_control, IsEmpty());
}

TEST_F(Options, G1_QuotaDefaultsMatchDocumentation) {
  const QuotaSettings quotas;
  EXPECT_EQ(quotas[Quota::kNodes], 1000U);
  EXPECT_EQ(quotas[Quota::kWatches], 128U);
  EXPECT_EQ(quotas[Quota::kOutstanding], 20U);
  EXPECT_EQ(quotas[Quota::kMemory], 2621440U);
  EXPECT_EQ(quotas[Quota::kSoftMemory], 2097152U);
  EXPECT_EQ(quotas[Quota::kTransactions], 10U);
  EXPECT_EQ(quotas[Quota::kTransactionNodes], 1024U);
  EXPECT_EQ(quotas[Quota::kNodePermissions], 5U);
  EXPECT_EQ(quotas[Quota::kPathMax], 2048U);
  EXPECT_EQ(quotas[Quota::kNodeSize], 2048U);
}

TEST_F(Options, I1_AppliesShortOptions) {
  const Config config = good({"-F",
                              "/p/pid",
                              "-N",
                              "-T",
                              "/t/trace",
                              "-E",
                              "11",
                              "-S",
                              "12",
                              "-W",
                              "13",
                              "-t",
                              "14",
                              "-A",
                              "15",
                              "-M",
                              "16",
                              "-Q",
                              "outstanding=17",
                              "-q",
                              "memory=18",
                              "-w",
                              "watch-event=19",
                              "-K"});
  EXPECT_EQ(config.pid_file, "/p/pid");
  EXPECT_FALSE(config.daemonize);
  EXPECT_EQ(config.trace_file, "/t/trace");
  EXPECT_EQ(config.quotas[Quota::kNodes], 11U);
  EXPECT_EQ(config.quotas[Quota::kNodeSize], 12U);
  EXPECT_EQ(config.quotas[Quota::kWatches], 13U);
  EXPECT_EQ(config.quotas[Quota::kTransactions], 14U);
  EXPECT_EQ(config.quotas[Quota::kNodePermissions], 15U);
  EXPECT_EQ(config.quotas[Quota::kPathMax], 16U);
  EXPECT_EQ(config.quotas[Quota::kOutstanding], 17U);
  EXPECT_EQ(config.quotas[Quota::kSoftMemory], 18U);
  EXPECT_EQ(config.watch_event_timeout, std::chrono::seconds(19));
  EXPECT_TRUE(config.keep_orphans);
}

TEST_F(Options, I1_AppliesLongOptions) {
  const Config config =
      good({"--pid-file", "/p/pid", "--no-fork", "--trace-file=/t/trace", "--entry-nb=11",
            "--entry-size=12", "--watch-nb=13", "--transaction=14", "--perm-nb=15", "--path-max=16",
            "--quota=transaction-nodes=17", "--quota-soft=memory=18", "--timeout", "watch-event=19",
            "--keep-orphans", "--large-directory-replies=on", "--trace-control=+wrl",
            "--trace-control", "-io"});
  EXPECT_EQ(config.pid_file, "/p/pid");
  EXPECT_FALSE(config.daemonize);
  EXPECT_EQ(config.trace_file, "/t/trace");
  EXPECT_EQ(config.quotas[Quota::kNodes], 11U);
  EXPECT_EQ(config.quotas[Quota::kNodeSize], 12U);
  EXPECT_EQ(config.quotas[Quota::kWatches], 13U);
  EXPECT_EQ(config.quotas[Quota::kTransactions], 14U);
  EXPECT_EQ(config.quotas[Quota::kNodePermissions], 15U);
  EXPECT_EQ(config.quotas[Quota::kPathMax], 16U);
  EXPECT_EQ(config.quotas[Quota::kTransactionNodes], 17U);
  EXPECT_EQ(config.quotas[Quota::kSoftMemory], 18U);
  EXPECT_EQ(config.watch_event_timeout, std::chrono::seconds(19));
  EXPECT_TRUE(config.keep_orphans);
  EXPECT_TRUE(config.long_directories);
  EXPECT_THAT(config.trace_control, ElementsAre("+wrl", "-io"));
}

TEST_F(Options, AppliesVxenstoredSpecificOptions) {
  const Config config = good({"--state-dir=/s", "--journal-dir=/j", "--durability=disk",
                              "--on-reboot=reset", "--history=off", "--xen=off"});
  EXPECT_EQ(config.state_dir, "/s");
  EXPECT_EQ(config.history_dir(), "/s/history.git");
  EXPECT_EQ(config.journal_dir, "/j");
  EXPECT_EQ(config.durability, store::Durability::kDisk);
  EXPECT_EQ(config.after_reboot, AfterReboot::kEmpty);
  EXPECT_FALSE(config.history);
  EXPECT_EQ(config.xen, XenMode::kOff);
  EXPECT_EQ(good({"--durability", "memory"}).durability, store::Durability::kMemory);
  EXPECT_EQ(good({"--on-reboot", "restore"}).after_reboot, AfterReboot::kKeep);
  EXPECT_EQ(good({"--xen", "on"}).xen, XenMode::kOn);
}

// A quorum store is shared between hosts, so it is not tied to one host's guests or boot.
TEST_F(Options, QuorumDurabilityDisablesXenAndSurvivesReboot) {
  const Config config = good({"--durability=quorum"});
  EXPECT_EQ(config.durability, store::Durability::kQuorum);
  EXPECT_EQ(config.xen, XenMode::kOff);
  EXPECT_TRUE(config.keep_after_reboot(true));
  EXPECT_TRUE(config.journal_is_copied);
  EXPECT_THAT(bad({"--durability=quorum", "--xen=on"}), HasSubstr("with xen 'on'"));
  EXPECT_THAT(bad({"--durability=quorum", "--on-reboot=reset"}),
              HasSubstr("with on-reboot 'reset'"));
  EXPECT_THAT(bad({"--durability=quorum", "-U"}), HasSubstr("with --live-update"));
}

TEST_F(Options, I1_EveryQuotaCanBeSetByName) {
  for (const QuotaInfo& info : quota_infos()) {
    if (info.soft) continue;
    EXPECT_EQ(good({"-Q", std::string(info.name) + "=7"}).quotas[info.quota], 7U) << info.name;
  }
  EXPECT_EQ(good({"-Q", "permissions=7"}).quotas[Quota::kNodePermissions], 7U);
  EXPECT_EQ(good({"-Q", "path-length=7"}).quotas[Quota::kPathMax], 7U);
}

TEST_F(Options, I1_LastOccurrenceWins) {
  EXPECT_EQ(good({"-E", "5", "-Q", "nodes=6"}).quotas[Quota::kNodes], 6U);
  EXPECT_EQ(good({"-Q", "nodes=6", "-E", "5"}).quotas[Quota::kNodes], 5U);
  EXPECT_EQ(good({"-F", "/a", "-F", "/b"}).pid_file, "/b");
  const Config two = good({"-Q", "memory=1", "-Q", "outstanding=2"});
  EXPECT_EQ(two.quotas[Quota::kMemory], 1U);
  EXPECT_EQ(two.quotas[Quota::kOutstanding], 2U);
}

TEST_F(Options, I1_PathLimitIsCappedAndZeroMeansMaximum) {
  EXPECT_EQ(good({"-M", "3000"}).quotas[Quota::kPathMax], 2048U);
  EXPECT_EQ(good({"-M", "0"}).quotas[Quota::kPathMax], 2048U);
  EXPECT_EQ(good({"-M", "2047"}).quotas[Quota::kPathMax], 2047U);
}

TEST_F(Options, I1_RejectsAndReportsInvalidValues) {
  EXPECT_THAT(bad({"-E", "many"}),
              HasSubstr("invalid value 'many' for -E,--entry-nb: expected an integer"));
  EXPECT_THAT(bad({"-E", "-1"}), HasSubstr("'-1'"));
  EXPECT_THAT(bad({"-E", "2147483648"}), HasSubstr("2147483648"));
  EXPECT_THAT(bad({"-E", "1x"}), HasSubstr("'1x'"));
  EXPECT_THAT(bad({"-E", ""}), HasSubstr("-E"));
  EXPECT_THAT(bad({"-E"}), HasSubstr("--entry-nb"));
  EXPECT_THAT(bad({"-Q", "nodes"}), HasSubstr("NAME=NUMBER"));
  EXPECT_THAT(bad({"-Q", "sheep=3"}), HasSubstr("unknown quota 'sheep'"));
  EXPECT_THAT(bad({"-Q", "soft-memory=3"}), HasSubstr("soft-memory"));
  EXPECT_THAT(bad({"-q", "nodes=3"}), HasSubstr("unknown soft quota 'nodes'"));
  EXPECT_THAT(bad({"-w", "tea=3"}), HasSubstr("unknown timeout 'tea'"));
  EXPECT_THAT(bad({"--trace-control=io"}), HasSubstr("'io'"));
  EXPECT_THAT(bad({"--trace-control=+tea"}), HasSubstr("'+tea'"));
  EXPECT_THAT(bad({"--durability=iron"}),
              HasSubstr("'iron' for --durability: expected memory, process, disk or quorum"));
  EXPECT_THAT(bad({"--on-reboot=auto"}), HasSubstr("reset or restore"));
  EXPECT_THAT(bad({"--history=yes"}), HasSubstr("on or off"));
  EXPECT_THAT(bad({"--xen=maybe"}), HasSubstr("auto, on or off"));
}

TEST_F(Options, I1_UnknownOptionsAndPositionalArgumentsAreFatal) {
  EXPECT_THAT(bad({"--frobnicate"}), HasSubstr("--frobnicate"));
  EXPECT_THAT(bad({"start"}), HasSubstr("start"));
  EXPECT_THAT(bad({"-N", "--", "start"}), HasSubstr("start"));
}

TEST_F(Options, H7_AcceptsCXenstoredLiveUpdateOptions) {
  EXPECT_FALSE(good({}).live_update);
  EXPECT_TRUE(good({"--live-update"}).live_update);
  const Config config = good({"--no-fork", "--pid-file", "/p", "-E", "5", "-I", "off", "-U"});
  EXPECT_TRUE(config.live_update);
  EXPECT_FALSE(config.daemonize);
  EXPECT_EQ(config.quotas[Quota::kNodes], 5U);
}

TEST_F(Options, I1_A4_ParsesStoreAndControlDomainOptions) {
  const Config plain = good({"-N"});
  EXPECT_EQ(plain.store_domid, 0);
  EXPECT_EQ(plain.control_domid, 0);
  EXPECT_EQ(plain.own_event, 0U);
  const Config split = good({"--master-domid", "3", "--priv-domid=1", "-e", "7"});
  EXPECT_EQ(split.store_domid, 3);
  EXPECT_EQ(split.control_domid, 1);
  EXPECT_EQ(split.own_event, 7U);
  EXPECT_THAT(bad({"-m", "32752"}), HasSubstr("-m"));
  EXPECT_THAT(bad({"-p", "x"}), HasSubstr("-p"));
}

TEST_F(Options, I2_RemovedOptionsWarnAndAreIgnored) {
  const Config config = good({"-D", "-P", "-R", "-Ion", "-V", "-N"});
  EXPECT_EQ(config.warnings.size(), 5U);
  EXPECT_THAT(config.warnings, ::testing::Each(HasSubstr("ignored")));
  EXPECT_FALSE(config.daemonize);
  EXPECT_EQ(
      good({"--no-domain-init", "--output-pid", "--no-recovery", "--verbose"}).warnings.size(), 4U);
  for (const std::vector<std::string>& form : {std::vector<std::string>{"-I", "off", "-N"},
                                               {"-Ioff", "-N"},
                                               {"-I", "-N"},
                                               {"--internal-db", "on", "-N"},
                                               {"--internal-db=off", "-N"}}) {
    const Config with = good(form);
    EXPECT_THAT(with.warnings, ElementsAre(HasSubstr("--internal-db"))) << form.front();
    EXPECT_FALSE(with.daemonize);
  }
}

// Regression test: oxenstored probes a new binary by running it with its own options plus --help,
// and hands over if that succeeds. vxenstored passed the probe and then exited immediately, leaving
// the host without Xenstore.
TEST_F(Options, Bug_HelpWithUnknownOptionsFails) {
  const auto help = parse({"--live", "--restart", "--help"});
  ASSERT_FALSE(help.has_value());
  EXPECT_EQ(help.error().exit_code, 1);
  EXPECT_THAT(help.error().text, HasSubstr("--live"));
  EXPECT_EQ(parse({"-N", "--help"}).error().exit_code, 0);
}

TEST_F(Options, LogLevelOverridesFile) {
  EXPECT_EQ(good({}).log_level, LogLevel::kInfo);
  const std::string file = write_file("log-level = 'error'\n");
  EXPECT_EQ(good({"--config", file}).log_level, LogLevel::kError);
  EXPECT_EQ(good({"--config", file, "--log-level", "debug"}).log_level, LogLevel::kDebug);
  EXPECT_THAT(bad({"--log-level=loud"}), HasSubstr("expected error, warning, info or debug"));
}

TEST_F(Options, CheckConfigReportsResult) {
  const auto check = [this](std::vector<const char*> argv) {
    argv.insert(argv.begin(), "vxenstored");
    return check_config(static_cast<int>(argv.size()), argv.data(), environment_)
        .value_or(EarlyExit{"not requested", -1});
  };
  EXPECT_EQ(check({"-N"}).exit_code, -1);
  EXPECT_EQ(check({"--check-config"}).exit_code, 0);
  EXPECT_THAT(check({"--check-config", "-V"}).text, HasSubstr("warning: option -V,--verbose"));
  EXPECT_EQ(check({"--frobnicate", "--check-config"}).exit_code, 1);
  EXPECT_EQ(check({"--check-config", "--durability=quorum", "--xen=on"}).exit_code, 1);
  environment_.default_config_file = write_file("\nxen = 'maybe'\n");
  const EarlyExit invalid = check({"--check-config"});
  EXPECT_EQ(invalid.exit_code, 1);
  EXPECT_THAT(invalid.text, HasSubstr(environment_.default_config_file + ":2: invalid value"));
}

TEST_F(Options, HelpAndVersionExitSuccessfully) {
  for (const char* option : {"-H", "--help"}) {
    const auto help = parse({option});
    ASSERT_FALSE(help.has_value());
    EXPECT_EQ(help.error().exit_code, 0);
    EXPECT_THAT(help.error().text, HasSubstr("--pid-file"));
  }
  const auto version = parse({"--version"});
  ASSERT_FALSE(version.has_value());
  EXPECT_EQ(version.error().exit_code, 0);
  EXPECT_THAT(version.error().text, ::testing::MatchesRegex("vxenstored [0-9.]+\n"));
}

}  // namespace
}  // namespace vxs::config
