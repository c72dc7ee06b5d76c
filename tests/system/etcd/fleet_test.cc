// Tests the mirroring of a host's own store and the `vxs fleet` commands that use the mirror, with
// real daemons and a real etcd.
#include <fmt/format.h>
#include <gmock/gmock.h>

#include <filesystem>
#include <fstream>
#include <regex>

#include "tests/support/contents.hh"
#include "tests/support/eventually.hh"
#include "tests/support/vxenstored_process.hh"
#include "tests/support/wire_client.hh"
#include "tests/system/etcd/etcd_cluster.hh"
#include "tests/system/etcd/replicate.hh"

namespace vxs::test {
namespace {

using support::eventually;
using support::zstrings;
using testing::HasSubstr;

class Fleet : public testing::Test {
 protected:
  Fleet() : host_({.parent_dir = "/dev/shm"}) {}

  void write(const std::string& path, const std::string& value) {
    support::WireClient client(host_.socket_path());
    const auto reply = client.call(support::kWrite, zstrings({path}) + value);
    ASSERT_FALSE(reply.is_error()) << reply.error();
  }
  support::ChildProcess start_mirror(const std::string& host = "host-a") {
    return start_replicate(
        etcd_.addresses(), host,
        {"mirror", "--journal", "--interval", "100ms", "--journal-dir", host_.journal_dir()},
        host_.dir() + "/mirror.log");
  }
  std::string mirror_log() const { return support::contents(host_.dir() + "/mirror.log"); }
  CompletedProcess fleet(std::vector<std::string> arguments) {
    arguments.insert(arguments.begin(), "fleet");
    return run_fleet(replicate_command(etcd_.addresses(), "host-b", arguments));
  }
  // Reads `path` from the mirror in etcd. Returns an empty string if the read fails.
  std::string read_mirror(const std::string& path, const std::string& store = "host-a") {
    return fleet({"open", store, "--", "xenstore-read", path}).out;
  }

  EtcdCluster etcd_{1};
  support::VxenstoredProcess host_;
};

TEST_F(Fleet, OpensLatestStateOfCrashedHost) {
  const auto mirror = start_mirror();
  write("/vm/web1", "running");
  const std::string large(3'000, 'x');
  for (int i = 0; i < 300; ++i) write(fmt::format("/large/{}", i), large);
  write("/vm/web1", "final contents");
  ASSERT_TRUE(eventually([&] { return read_mirror("/vm/web1") == "final contents\n"; }))
      << mirror_log();
  host_.kill9();
  EXPECT_EQ(read_mirror("/large/299"), large + "\n");
  EXPECT_THAT(fleet({"open", "host-a", "--", "vxs", "log", "-n", "1"}).out,
              HasSubstr("write /vm/web1"));
}

TEST_F(Fleet, MirrorResumesAfterRestart) {
  auto mirror = start_mirror();
  write("/a", "1");
  ASSERT_TRUE(eventually([&] { return read_mirror("/a") == "1\n"; })) << mirror_log();
  mirror.kill9();
  write("/a", "2");
  mirror = start_mirror();
  ASSERT_TRUE(eventually([&] { return read_mirror("/a") == "2\n"; })) << mirror_log();
  // Restarting the daemon changes the files in its journal directory.
  host_.kill9();
  host_.restart();
  write("/a", "3");
  ASSERT_TRUE(eventually([&] { return read_mirror("/a") == "3\n"; })) << mirror_log();
  mirror.signal(SIGTERM);
  EXPECT_EQ(mirror.wait(support::kDefaultTimeout), 0) << mirror_log();
  EXPECT_THAT(fleet({}).out, HasSubstr("stopped"));
}

TEST_F(Fleet, MirrorRecoversFromEtcdOutageAndDataLoss) {
  const auto mirror = start_mirror();
  write("/a", "1");
  ASSERT_TRUE(eventually([&] { return read_mirror("/a") == "1\n"; })) << mirror_log();
  etcd_.member(0).kill9();
  write("/a", "2");
  etcd_.restart(0);
  ASSERT_TRUE(eventually([&] { return read_mirror("/a") == "2\n"; })) << mirror_log();
  const auto client = etcd_.connect_with_retries();
  ASSERT_EQ(
      client
          ->commit(
              {.guard = "/none", .guard_revision = 0, .deleted_prefixes = {"/vxs/"}, .puts = {}})
          .outcome,
      replication::CommitResult::Outcome::kCommitted);
  ASSERT_TRUE(eventually([&] { return read_mirror("/a") == "2\n"; })) << mirror_log();
}

// Regression test: when etcd was full, each successful read cleared the write error, so the error
// was never logged.
TEST(FullEtcd, Bug_ReportsFullDatabaseAlthoughReadsSucceed) {
  EtcdCluster etcd(1, {"--quota-backend-bytes", "300000"});
  etcd.fill();
  const support::VxenstoredProcess host({.parent_dir = "/dev/shm"});
  const std::string log = host.dir() + "/mirror.log";
  const auto mirror =
      start_replicate(etcd.addresses(), "host-a",
                      {"mirror", "--journal", "--journal-dir", host.journal_dir()}, log);
  EXPECT_TRUE(eventually([&] {
    const std::string text = support::contents(log);
    return text.find("database space exceeded") != std::string::npos;
  }));
}

TEST_F(Fleet, RejectsSecondMirrorWithSameName) {
  const auto mirror = start_mirror();
  ASSERT_TRUE(eventually([&] { return fleet({}).exit_code == 0; })) << mirror_log();
  const support::VxenstoredProcess other({.parent_dir = "/dev/shm"});
  // Use a long interval, so that the second mirror sees a heartbeat from the first mirror in time.
  // After five of its own intervals without one, it would acquire the leader key instead of
  // failing.
  const CompletedProcess second = run_program(replicate_command(
      etcd_.addresses(), "host-a",
      {"mirror", "--journal", "--interval", "2s", "--journal-dir", other.journal_dir()}));
  EXPECT_EQ(second.exit_code, 1);
  EXPECT_THAT(second.err, HasSubstr("store 'host-a' is already being mirrored by host-a"));
  const CompletedProcess same_journal = run_program(replicate_command(
      etcd_.addresses(), "host-a", {"mirror", "--journal", "--journal-dir", host_.journal_dir()}));
  EXPECT_EQ(same_journal.exit_code, 3);
  EXPECT_THAT(same_journal.err, HasSubstr("is in use by pid"));
}

TEST_F(Fleet, BootstrapOverwritesOnlyWithReplace) {
  write("/a", "1");
  const std::vector<std::string> bootstrap{"bootstrap", "ha", "--journal-dir", host_.journal_dir()};
  const CompletedProcess first = fleet(bootstrap);
  ASSERT_EQ(first.exit_code, 0) << first.err;
  EXPECT_EQ(read_mirror("/a", "ha"), "1\n");
  write("/a", "2");
  const CompletedProcess second = fleet(bootstrap);
  EXPECT_EQ(second.exit_code, 1);
  EXPECT_THAT(second.err, HasSubstr("use --replace 1 to overwrite it"));
  EXPECT_EQ(read_mirror("/a", "ha"), "1\n");
  EXPECT_EQ(
      fleet({"bootstrap", "ha", "--replace", "1", "--journal-dir", host_.journal_dir()}).exit_code,
      0);
  EXPECT_EQ(read_mirror("/a", "ha"), "2\n");
  EXPECT_THAT(fleet({"--json"}).out, HasSubstr(R"("store":"ha")"));
}

TEST_F(Fleet, OpenPropagatesExitStatusAndCleansUp) {
  write("/a", "1");
  ASSERT_EQ(fleet({"bootstrap", "one", "--journal-dir", host_.journal_dir()}).exit_code, 0);
  const CompletedProcess result =
      fleet({"open", "one", "--", "sh", "-c", "echo $XENSTORED_RUNDIR; exit 7"});
  EXPECT_EQ(result.exit_code, 7);
  ASSERT_THAT(result.out, HasSubstr("/vxs-fleet."));
  EXPECT_FALSE(std::ifstream(result.out.substr(0, result.out.size() - 1) + "/log"));
  EXPECT_EQ(fleet({"open", "none"}).exit_code, 1);
}

TEST_F(Fleet, RunsAsVxsSubcommand) {
  std::ofstream(host_.dir() + "/vxs.toml")
      << "xen = \"off\"\n[replication]  # a comment\netcd = [\"" << etcd_.addresses()[0]
      << "\"]\nname = \"host-c\"\n";
  const std::string config = host_.dir() + "/vxs.toml";
  write("/a/b", "c d");
  const CompletedProcess bootstrap = run_program({"vxs", "--config", config, "fleet", "bootstrap",
                                                  "one", "--journal-dir", host_.journal_dir()});
  ASSERT_EQ(bootstrap.exit_code, 0) << bootstrap.err;
  EXPECT_EQ(run_fleet({"vxs", "--config", config, "fleet", "open", "one", "--", "xenstore-ls", "-f",
                       "/a"})
                .out,
            "/a/b = \"c d\"\n");
  EXPECT_THAT(run_fleet({"vxs", "--config", config, "--json", "fleet"}).out,
              HasSubstr(R"("host":"host-c")"));
}

// Regression test: the program aborted if reading a certificate or configuration file failed.
TEST(ReplicateOptions, Bug_ReportsFileThatOpensButCannotBeRead) {
  const CompletedProcess ca =
      run_program(replicate_command({"https://127.0.0.1:1"}, "a", {"--ca", "/etc", "fleet"}));
  EXPECT_EQ(ca.exit_code, 2);
  EXPECT_THAT(ca.err, HasSubstr("cannot read /etc: Is a directory"));
  const CompletedProcess config =
      run_program({"vxenstored-replicate", "--config", "/proc/self/mem", "fleet"});
  EXPECT_EQ(config.exit_code, 2);
  EXPECT_THAT(config.err, HasSubstr("cannot read /proc/self/mem"));
}

TEST(ReplicateOptions, ManPageDocumentsAllOptions) {
  const std::string man_page = support::contents(std::string(std::getenv("VXS_SOURCE_DIR")) +
                                                 "/tools/man/vxenstored-replicate.8");
  const std::regex option("--([a-z][a-z-]*)");
  for (const std::vector<std::string>& command : {std::vector<std::string>{},
                                                  {"mirror"},
                                                  {"serve"},
                                                  {"lock"},
                                                  {"lock", "release"},
                                                  {"lock", "attach"},
                                                  {"lock", "detach"},
                                                  {"fleet"},
                                                  {"fleet", "vms"},
                                                  {"fleet", "watch"},
                                                  {"fleet", "open"},
                                                  {"fleet", "bootstrap"},
                                                  {"fleet", "transfer"},
                                                  {"fleet", "recover"}}) {
    std::vector<std::string> args{"vxenstored-replicate"};
    args.insert(args.end(), command.begin(), command.end());
    args.emplace_back("--help");
    const std::string help = run_program(args).out;
    ASSERT_THAT(help, HasSubstr("Usage"));
    for (std::sregex_iterator match(help.begin(), help.end(), option), end; match != end; ++match) {
      if ((*match)[1] == "help") continue;
      EXPECT_THAT(man_page, HasSubstr("Fl -" + (*match)[1].str())) << help;
    }
  }
}

TEST(ReplicateOptions, ReportsUsageErrors) {
  const auto usage_error = [](std::vector<std::string> args) {
    args.insert(args.begin(), {"vxenstored-replicate", "--config", "/dev/null"});
    const CompletedProcess result = run_program(args);
    EXPECT_EQ(result.exit_code, 2);
    return result.err;
  };
  EXPECT_THAT(usage_error({"fleet"}), HasSubstr("no etcd endpoint is configured"));
  EXPECT_THAT(usage_error({"--etcd", "http://127.0.0.1", "mirror", "--no-vms"}),
              HasSubstr("nothing to mirror"));
  EXPECT_THAT(usage_error({"--etcd", "http://127.0.0.1", "fleet", "open", "a/b/c"}),
              HasSubstr("invalid name 'b/c'"));
  EXPECT_THAT(usage_error({"--etcd", "http://10.0.0.1", "fleet"}), HasSubstr("use https"));
  EXPECT_THAT(usage_error({"fleet", "vsm"}),
              HasSubstr("unknown command 'vsm': expected one of vms, watch, open, bootstrap"));
  EXPECT_THAT(usage_error({}), HasSubstr("missing command: expected one of mirror, serve, fleet"));
  EXPECT_THAT(usage_error({"fleet", "vms", "--hots"}),
              HasSubstr("unknown option '--hots'\nUsage: vxs fleet vms [OPTIONS] [PATTERN]\n"));
  EXPECT_THAT(usage_error({"fleet", "vms", "a", "b"}), HasSubstr("unexpected argument 'b'"));
  EXPECT_THAT(usage_error({"fleet", "vms", "--host"}), HasSubstr("missing value for --host"));
  EXPECT_THAT(usage_error({"fleet", "open"}),
              HasSubstr("STORE is required\nUsage: vxs fleet open "));
  EXPECT_THAT(usage_error({"serve", "--ttl", "1000"}),
              HasSubstr("--ttl: invalid value '1000': expected a duration from 500ms to 10m"));
}

TEST(ReplicateOptions, AppliesDropInsAndNamesThemInErrors) {
  const support::TempDir dir;
  std::filesystem::create_directory(dir.path() + "/main.d");
  const std::string main_file = dir.path() + "/main.toml";
  const std::string drop_in = dir.path() + "/main.d/site.toml";
  std::ofstream(main_file) << "[replication]\netcd = ['http://127.0.0.1:1']\nvms = true\n";
  const auto error_with = [&](const std::string& text) {
    std::ofstream(drop_in) << text;
    return run_program({"vxenstored-replicate", "--config", main_file, "mirror"}).err;
  };
  EXPECT_THAT(error_with("replication.vms = false\n"), HasSubstr("nothing to mirror"));
  EXPECT_THAT(error_with("[ha-store]\nttl = 1500\n"),
              HasSubstr(drop_in + ":2: ha-store.ttl: invalid value '1500': expected a duration"));
  EXPECT_THAT(error_with("ha-store.sheep = 1\n"),
              HasSubstr(drop_in + ":1: unknown key 'ha-store.sheep'"));
}

TEST(ReplicateOptions, HelpHasExamplesAndNoParserInternals) {
  using Args = std::vector<std::string>;
  for (const Args& command :
       {Args{}, Args{"mirror"}, Args{"serve"}, Args{"fleet"}, Args{"fleet", "vms"},
        Args{"fleet", "watch"}, Args{"fleet", "open"}, Args{"fleet", "bootstrap"},
        Args{"fleet", "transfer"}, Args{"fleet", "recover"}}) {
    Args args{"vxenstored-replicate", "--config", "/dev/null", "help"};
    args.insert(args.end(), command.begin(), command.end());
    const CompletedProcess help = run_program(args);
    EXPECT_EQ(help.exit_code, 0) << help.err;
    EXPECT_THAT(help.out, HasSubstr("\nExamples:\n"));
    EXPECT_FALSE(
        std::regex_search(help.out, std::regex(R"(TEXT|REQUIRED|\bU?INT\b|\{false|.{81})")))
        << help.out;
  }
  EXPECT_THAT(run_program({"vxenstored-replicate"}).out, HasSubstr("\nCommands:\n"));
}

}  // namespace
}  // namespace vxs::test
