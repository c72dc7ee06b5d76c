// Tests for the command line: the effect of every option, and the rejection of invalid ones.
//
// IDs such as G1 in test names refer to docs/internals/conformance.md.
#include <gmock/gmock.h>

#include "store/base/version.hh"
#include "tests/unit/daemon/config/config_fixture.hh"

namespace vxs::config {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;

class Options : public ConfigTest {};

TEST_F(Options, DefaultsMatchDocumentation) {
  const Config config = parse_valid({});
  EXPECT_TRUE(config.files.empty());
  EXPECT_EQ(config.pid_file, "");
  EXPECT_EQ(config.trace_file, "");
  EXPECT_EQ(config.log_dir, "/var/lib/xen/xenstore");
  EXPECT_TRUE(config.daemonize);
  EXPECT_TRUE(config.history_enabled);
  EXPECT_FALSE(config.keep_orphans);
  EXPECT_FALSE(config.large_directory_replies);
  EXPECT_FALSE(config.ha_store);
  EXPECT_EQ(config.on_reboot, OnReboot::kAuto);
  EXPECT_EQ(config.xen, XenMode::kAuto);
  EXPECT_EQ(config.watch_event_timeout, std::chrono::seconds(20));
  EXPECT_EQ(config.quotas, QuotaSettings());
  EXPECT_THAT(config.warnings, IsEmpty());
  EXPECT_THAT(config.trace_control, IsEmpty());
}

TEST_F(Options, G1_QuotaDefaultsMatchDocumentation) {
  const QuotaSettings quotas;
  EXPECT_EQ(quotas[Quota::kNodes], 8192U);
  EXPECT_EQ(quotas[Quota::kWatches], 512U);
  EXPECT_EQ(quotas[Quota::kOutstanding], 20U);
  EXPECT_EQ(quotas[Quota::kSoftMemory], 6291456U);
  EXPECT_EQ(quotas[Quota::kTransactions], 64U);
  EXPECT_EQ(quotas[Quota::kTransactionNodes], 1024U);
  EXPECT_EQ(quotas[Quota::kNodePermissions], 5U);
  EXPECT_EQ(quotas[Quota::kPathMax], 2048U);
  EXPECT_EQ(quotas[Quota::kNodeSize], 2048U);
}

TEST_F(Options, I1_AppliesShortOptions) {
  const Config config = parse_valid({"-F",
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
      parse_valid({"--pid-file", "/p/pid", "--no-fork", "--trace-file=/t/trace", "--entry-nb=11",
                   "--entry-size=12", "--watch-nb=13", "--transaction=14", "--perm-nb=15",
                   "--path-max=16", "--quota=transaction-nodes=17", "--quota-soft=memory=18",
                   "--timeout", "watch-event=19", "--keep-orphans", "--large-directory-replies=on",
                   "--trace-control=+wrl", "--trace-control", "-io"});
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
  EXPECT_TRUE(config.large_directory_replies);
  EXPECT_THAT(config.trace_control, ElementsAre("+wrl", "-io"));
}

TEST_F(Options, AppliesVxenstoredSpecificOptions) {
  const Config config = parse_valid(
      {"--state-dir=/s", "--journal-dir=/j", "--on-reboot=reset", "--history=off", "--xen=off"});
  EXPECT_EQ(config.state_dir, "/s");
  EXPECT_EQ(config.history_dir(), "/s/history.git");
  EXPECT_EQ(config.journal_dir, "/j");
  EXPECT_EQ(config.on_reboot, OnReboot::kReset);
  EXPECT_FALSE(config.history_enabled);
  EXPECT_EQ(config.xen, XenMode::kOff);
  EXPECT_EQ(parse_valid({"--on-reboot", "restore"}).on_reboot, OnReboot::kRestore);
  EXPECT_EQ(parse_valid({"--xen", "on"}).xen, XenMode::kOn);
}

// A quorum store is shared between hosts, so it is not tied to one host's guests or boot.
TEST_F(Options, HaStoreDisablesXenAndSurvivesReboot) {
  const Config config = parse_valid({"--ha-store"});
  EXPECT_TRUE(config.ha_store);
  EXPECT_EQ(config.xen, XenMode::kOff);
  EXPECT_TRUE(config.restore_on_reboot(true));
  EXPECT_THAT(parse_error({"--ha-store", "--xen=on"}), HasSubstr("with xen 'on'"));
  EXPECT_THAT(parse_error({"--ha-store", "--on-reboot=reset"}),
              HasSubstr("with on-reboot 'reset'"));
  EXPECT_THAT(parse_error({"--ha-store", "-U"}), HasSubstr("with --live-update"));
}

TEST_F(Options, I1_EveryQuotaCanBeSetByName) {
  for (const QuotaInfo& info : quota_infos()) {
    if (info.soft) continue;
    EXPECT_EQ(parse_valid({"-Q", std::string(info.name) + "=7"}).quotas[info.quota], 7U)
        << info.name;
  }
  EXPECT_EQ(parse_valid({"-Q", "permissions=7"}).quotas[Quota::kNodePermissions], 7U);
  EXPECT_EQ(parse_valid({"-Q", "path-length=7"}).quotas[Quota::kPathMax], 7U);
}

TEST_F(Options, I1_LastOccurrenceWins) {
  EXPECT_EQ(parse_valid({"-E", "5", "-Q", "nodes=6"}).quotas[Quota::kNodes], 6U);
  EXPECT_EQ(parse_valid({"-Q", "nodes=6", "-E", "5"}).quotas[Quota::kNodes], 5U);
  EXPECT_EQ(parse_valid({"-F", "/a", "-F", "/b"}).pid_file, "/b");
  const Config combined = parse_valid({"-Q", "memory=1", "-Q", "outstanding=2"});
  EXPECT_EQ(combined.quotas[Quota::kMemory], 1U);
  EXPECT_EQ(combined.quotas[Quota::kOutstanding], 2U);
}

TEST_F(Options, I1_PathLimitIsCappedAndZeroMeansMaximum) {
  EXPECT_EQ(parse_valid({"-M", "3000"}).quotas[Quota::kPathMax], 2048U);
  EXPECT_EQ(parse_valid({"-M", "0"}).quotas[Quota::kPathMax], 2048U);
  EXPECT_EQ(parse_valid({"-M", "2047"}).quotas[Quota::kPathMax], 2047U);
}

TEST_F(Options, I1_RejectsAndReportsInvalidValues) {
  EXPECT_THAT(parse_error({"-E", "many"}),
              HasSubstr("invalid value 'many' for -E/--entry-nb: expected an integer"));
  EXPECT_THAT(parse_error({"-E", "-1"}), HasSubstr("'-1'"));
  EXPECT_THAT(parse_error({"-E", "2147483648"}), HasSubstr("2147483648"));
  EXPECT_THAT(parse_error({"-E", "1x"}), HasSubstr("'1x'"));
  EXPECT_THAT(parse_error({"-E", ""}), HasSubstr("-E"));
  EXPECT_THAT(parse_error({"-E"}), HasSubstr("--entry-nb"));
  EXPECT_THAT(parse_error({"-Q", "nodes"}), HasSubstr("NAME=NUMBER"));
  EXPECT_THAT(parse_error({"-Q", "sheep=3"}), HasSubstr("unknown quota 'sheep'"));
  EXPECT_THAT(parse_error({"-Q", "soft-memory=3"}), HasSubstr("soft-memory"));
  EXPECT_THAT(parse_error({"-q", "nodes=3"}), HasSubstr("unknown soft quota 'nodes'"));
  EXPECT_THAT(parse_error({"-w", "bad=3"}), HasSubstr("unknown timeout 'bad'"));
  EXPECT_THAT(parse_error({"--trace-control=io"}), HasSubstr("'io'"));
  EXPECT_THAT(parse_error({"--trace-control=+bad"}), HasSubstr("'+bad'"));
  EXPECT_THAT(parse_error({"--on-reboot=fast"}),
              HasSubstr("'fast' for --on-reboot: expected reset or restore"));
  EXPECT_THAT(parse_error({"--on-reboot=auto"}), HasSubstr("reset or restore"));
  EXPECT_THAT(parse_error({"--history=yes"}), HasSubstr("on or off"));
  EXPECT_THAT(parse_error({"--xen=maybe"}), HasSubstr("auto, on or off"));
}

TEST_F(Options, I1_UnknownOptionsAndPositionalArgumentsAreFatal) {
  EXPECT_THAT(parse_error({"--frobnicate"}), HasSubstr("--frobnicate"));
  EXPECT_THAT(parse_error({"start"}), HasSubstr("start"));
  EXPECT_THAT(parse_error({"-N", "--", "start"}), HasSubstr("start"));
}

TEST_F(Options, H7_AcceptsCXenstoredLiveUpdateOptions) {
  EXPECT_FALSE(parse_valid({}).live_update);
  EXPECT_TRUE(parse_valid({"--live-update"}).live_update);
  const Config config =
      parse_valid({"--no-fork", "--pid-file", "/p", "-E", "5", "-I", "off", "-U"});
  EXPECT_TRUE(config.live_update);
  EXPECT_FALSE(config.daemonize);
  EXPECT_EQ(config.quotas[Quota::kNodes], 5U);
}

TEST_F(Options, I1_A4_ParsesStoreAndControlDomainOptions) {
  const Config plain = parse_valid({"-N"});
  EXPECT_EQ(plain.store_domid, 0);
  EXPECT_EQ(plain.control_domid, 0);
  EXPECT_EQ(plain.event_port, 0U);
  const Config split = parse_valid({"--master-domid", "3", "--priv-domid=1", "-e", "7"});
  EXPECT_EQ(split.store_domid, 3);
  EXPECT_EQ(split.control_domid, 1);
  EXPECT_EQ(split.event_port, 7U);
  EXPECT_THAT(parse_error({"-m", "32752"}), HasSubstr("-m"));
  EXPECT_THAT(parse_error({"-p", "x"}), HasSubstr("-p"));
}

TEST_F(Options, I2_RemovedOptionsWarnAndAreIgnored) {
  const Config config = parse_valid({"-D", "-P", "-R", "-Ion", "-V", "-N"});
  EXPECT_EQ(config.warnings.size(), 5U);
  EXPECT_THAT(config.warnings, ::testing::Each(HasSubstr("ignored")));
  EXPECT_FALSE(config.daemonize);
  EXPECT_EQ(parse_valid({"--no-domain-init", "--output-pid", "--no-recovery", "--verbose"})
                .warnings.size(),
            4U);
  for (const std::vector<std::string>& arguments : {std::vector<std::string>{"-I", "off", "-N"},
                                                    {"-Ioff", "-N"},
                                                    {"-I", "-N"},
                                                    {"--internal-db", "on", "-N"},
                                                    {"--internal-db=off", "-N"}}) {
    const Config parsed = parse_valid(arguments);
    EXPECT_THAT(parsed.warnings, ElementsAre(HasSubstr("--internal-db"))) << arguments.front();
    EXPECT_FALSE(parsed.daemonize);
  }
}

// Regression test: oxenstored probes a new binary by running it with its own options plus --help,
// and hands over if that succeeds. vxenstored passed the probe and then exited immediately, leaving
// the host without Xenstore.
TEST_F(Options, Bug_HelpWithUnknownOptionsFails) {
  const auto help = parse({"--live", "--restart", "--help"});
  ASSERT_FALSE(help.has_value());
  EXPECT_EQ(help.error().exit_code, 1);
  EXPECT_THAT(help.error().message, HasSubstr("--live"));
  EXPECT_EQ(parse({"-N", "--help"}).error().exit_code, 0);
}

TEST_F(Options, LogLevelOverridesFile) {
  EXPECT_EQ(parse_valid({}).log_level, LogLevel::kInfo);
  const std::string file = write_file("log-level = 'error'\n");
  EXPECT_EQ(parse_valid({"--config", file}).log_level, LogLevel::kError);
  EXPECT_EQ(parse_valid({"--config", file, "--log-level", "debug"}).log_level, LogLevel::kDebug);
  EXPECT_THAT(parse_error({"--log-level=loud"}),
              HasSubstr("expected error, warning, info or debug"));
}

TEST_F(Options, CheckConfigReportsResult) {
  const auto check = [this](std::vector<const char*> argv) {
    argv.insert(argv.begin(), "vxenstored");
    return check_config(static_cast<int>(argv.size()), argv.data(), environment_)
        .value_or(EarlyExit{"not requested", -1});
  };
  EXPECT_EQ(check({"-N"}).exit_code, -1);
  EXPECT_EQ(check({"--check-config"}).exit_code, 0);
  EXPECT_THAT(check({"--check-config", "-V"}).message, HasSubstr("warning: option -V,--verbose"));
  EXPECT_EQ(check({"--frobnicate", "--check-config"}).exit_code, 1);
  EXPECT_THAT(check({"--check-config", "--state-dir=/etc/passwd"}).message,
              HasSubstr("not a directory"));
  EXPECT_THAT(check({"--check-config", "-M", "9999"}).message,
              HasSubstr("warning: quota path-max"));
  EXPECT_THAT(check({"--check-config", "--config",
                     write_file("[replication]\nbogus = 1\n", "other.toml").c_str()})
                  .message,
              HasSubstr(":2: unknown key 'replication.bogus'"));
  EXPECT_EQ(check({"--check-config", "--ha-store", "--xen=on"}).exit_code, 1);
  environment_.default_config_file = write_file("\nxen = 'maybe'\n");
  const EarlyExit invalid = check({"--check-config"});
  EXPECT_EQ(invalid.exit_code, 1);
  EXPECT_THAT(invalid.message, HasSubstr(environment_.default_config_file + ":2: invalid value"));
}

TEST_F(Options, DurationsNeedUnitExceptInCXenstoredOption) {
  using namespace std::chrono_literals;
  EXPECT_EQ(parse_valid({}).watchdog, std::nullopt);
  const Config config =
      parse_valid({"--watchdog", "0", "--backoff-max", "50ms", "--start-timeout=2m", "-w",
                   "watch-event=90", "-w", "update=1m"});
  EXPECT_EQ(config.watchdog, 0ms);
  EXPECT_EQ(config.backoff_max, 50ms);
  EXPECT_EQ(config.start_timeout, 2min);
  EXPECT_EQ(config.watch_event_timeout, 90s);
  EXPECT_EQ(config.update_timeout, 1min);
  EXPECT_THAT(parse_error({"--watchdog", "500"}),
              HasSubstr("invalid value '500' for --watchdog: expected a duration from 0 to 1d"));
}

TEST_F(Options, HelpAndVersionExitSuccessfully) {
  for (const char* option : {"-h", "-H", "--help"}) {
    const auto help = parse({option});
    ASSERT_FALSE(help.has_value());
    EXPECT_EQ(help.error().exit_code, 0);
    EXPECT_THAT(help.error().message, HasSubstr("--pid-file"));
  }
  const auto version = parse({"--version"});
  ASSERT_FALSE(version.has_value());
  EXPECT_EQ(version.error().exit_code, 0);
  EXPECT_EQ(version.error().message, "vxenstored " + std::string(vxs::version()) + "\n");
}

TEST_F(Options, ParserErrorsAreReworded) {
  EXPECT_THAT(parse_error({"--log-level"}), HasSubstr("option --log-level requires a value"));
  EXPECT_THAT(parse_error({"-z"}), HasSubstr("unknown option '-z'"));
  EXPECT_THAT(parse_error({"-z", "-h"}), HasSubstr("unknown option '-z'"));
  EXPECT_THAT(parse_error({"c.toml"}), HasSubstr("did you mean '--config c.toml'?"));
  EXPECT_THAT(parse_error({"--config", write_file("on-reboot = reset\n")}),
              HasSubstr("a string in quotes\nSee vxenstored.toml(5)."));
}

TEST_F(Options, LogLevelIgnoresCaseAndAcceptsWarn) {
  EXPECT_EQ(parse_valid({"--log-level", "DEBUG"}).log_level, LogLevel::kDebug);
  EXPECT_EQ(parse_valid({"--log-level", "warn"}).log_level, LogLevel::kWarning);
}

TEST_F(Options, DeeplyDottedKeyIsAnError) {
  std::string text;
  for (int i = 0; i < 100'000; ++i) text += "a.";
  EXPECT_THAT(parse_error({"--config", write_file(text + "a = 1")}), HasSubstr("too many dotted"));
}

}  // namespace
}  // namespace vxs::config
