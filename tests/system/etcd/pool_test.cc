// Tests the mirroring of a host's own store and the `vxs pool` commands that use the mirror, with
// real daemons and a real etcd.
#include <fmt/format.h>
#include <gmock/gmock.h>

#include <filesystem>
#include <fstream>
#include <regex>
#include <set>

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

class Pool : public testing::Test {
 protected:
  Pool() : host_({.parent_dir = "/dev/shm"}) {}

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
  CompletedProcess pool(std::vector<std::string> arguments) {
    arguments.insert(arguments.begin(), "pool");
    return run_pool(replicate_command(etcd_.addresses(), "host-b", arguments));
  }
  // Reads `path` from the mirror in etcd. Returns an empty string if the read fails.
  std::string read_mirror(const std::string& path, const std::string& store = "host-a") {
    return pool({"open", store, "--", "xenstore-read", path}).out;
  }

  EtcdCluster etcd_{1};
  support::VxenstoredProcess host_;
};

TEST_F(Pool, OpensLatestStateOfCrashedHost) {
  const auto mirror = start_mirror();
  write("/vm/web1", "running");
  const std::string large(3'000, 'x');
  for (int i = 0; i < 300; ++i) write(fmt::format("/large/{}", i), large);
  write("/vm/web1", "final contents");
  ASSERT_TRUE(eventually([&] { return read_mirror("/vm/web1") == "final contents\n"; }))
      << mirror_log();
  host_.kill9();
  EXPECT_EQ(read_mirror("/large/299"), large + "\n");
  EXPECT_THAT(pool({"open", "host-a", "--", "vxs", "log", "-n", "1"}).out,
              HasSubstr("write /vm/web1"));
}

TEST_F(Pool, MirrorResumesAfterRestart) {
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
  EXPECT_THAT(pool({}).out, HasSubstr("stopped"));
}

TEST_F(Pool, MirrorRecoversFromEtcdOutageAndDataLoss) {
  const auto mirror = start_mirror();
  write("/a", "1");
  ASSERT_TRUE(eventually([&] { return read_mirror("/a") == "1\n"; })) << mirror_log();
  etcd_.member(0).kill9();
  write("/a", "2");
  etcd_.restart(0);
  ASSERT_TRUE(eventually([&] { return read_mirror("/a") == "2\n"; })) << mirror_log();
  const auto client = etcd_.connect_with_retries();
  ASSERT_EQ(client->commit({.deleted_prefixes = {"/vxs/"}, .puts = {}}).outcome,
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

TEST_F(Pool, RejectsSecondMirrorWithSameName) {
  const auto mirror = start_mirror();
  ASSERT_TRUE(eventually([&] { return pool({}).out.find(" mirroring ") != std::string::npos; }))
      << mirror_log();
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

TEST_F(Pool, BootstrapOverwritesOnlyWithReplace) {
  write("/a", "1");
  const std::vector<std::string> bootstrap{"bootstrap", "ha", "--journal-dir", host_.journal_dir()};
  const CompletedProcess first = pool(bootstrap);
  ASSERT_EQ(first.exit_code, 0) << first.err;
  EXPECT_EQ(read_mirror("/a", "ha"), "1\n");
  write("/a", "2");
  const CompletedProcess second = pool(bootstrap);
  EXPECT_EQ(second.exit_code, 1);
  EXPECT_THAT(second.err, HasSubstr("use --replace 1 to overwrite it"));
  EXPECT_EQ(read_mirror("/a", "ha"), "1\n");
  EXPECT_EQ(
      pool({"bootstrap", "ha", "--replace", "1", "--journal-dir", host_.journal_dir()}).exit_code,
      0);
  EXPECT_EQ(read_mirror("/a", "ha"), "2\n");
  EXPECT_THAT(pool({"--json"}).out, HasSubstr(R"("store":"ha")"));
}

TEST_F(Pool, OpenPropagatesExitStatusAndCleansUp) {
  write("/a", "1");
  ASSERT_EQ(pool({"bootstrap", "one", "--journal-dir", host_.journal_dir()}).exit_code, 0);
  const CompletedProcess result =
      pool({"open", "one", "--", "sh", "-c", "echo $XENSTORED_RUNDIR; exit 7"});
  EXPECT_EQ(result.exit_code, 7);
  ASSERT_THAT(result.out, HasSubstr("/vxs-pool."));
  EXPECT_FALSE(std::ifstream(result.out.substr(0, result.out.size() - 1) + "/log"));
  EXPECT_EQ(pool({"open", "none"}).exit_code, 1);
}

TEST_F(Pool, RunsAsVxsSubcommand) {
  std::ofstream(host_.dir() + "/vxs.toml")
      << "xen = \"off\"\n[replication]  # a comment\netcd = [\"" << etcd_.addresses()[0]
      << "\"]\nname = \"host-c\"\n";
  const std::string config = host_.dir() + "/vxs.toml";
  write("/a/b", "c d");
  const CompletedProcess bootstrap = run_program({"vxs", "--config", config, "pool", "bootstrap",
                                                  "one", "--journal-dir", host_.journal_dir()});
  ASSERT_EQ(bootstrap.exit_code, 0) << bootstrap.err;
  EXPECT_EQ(
      run_pool({"vxs", "--config", config, "pool", "open", "one", "--", "xenstore-ls", "-f", "/a"})
          .out,
      "/a/b = \"c d\"\n");
  EXPECT_THAT(run_pool({"vxs", "--config", config, "--json", "pool"}).out,
              HasSubstr(R"("host":"host-c")"));
  // An invalid setting does not prevent a query.
  std::ofstream(config, std::ios::app) << "intervall = \"1s\"\n";
  const CompletedProcess query = run_pool({"vxs", "--config", config, "--json", "pool"});
  EXPECT_THAT(query.out, HasSubstr(R"("host":"host-c")"));
  EXPECT_THAT(query.err, HasSubstr("intervall"));
}

// Regression test: the program aborted if reading a certificate or configuration file failed.
TEST(ReplicateOptions, Bug_ReportsFileThatOpensButCannotBeRead) {
  const CompletedProcess ca =
      run_program(replicate_command({"https://127.0.0.1:1"}, "a", {"--ca", "/etc", "pool"}));
  EXPECT_EQ(ca.exit_code, 2);
  EXPECT_THAT(ca.err, HasSubstr("cannot read /etc: Is a directory"));
  const CompletedProcess config =
      run_program({"vxenstored-replicate", "--config", "/proc/self/mem", "pool"});
  EXPECT_EQ(config.exit_code, 2);
  EXPECT_THAT(config.err, HasSubstr("cannot read /proc/self/mem"));
}

// Returns the commands that `help` lists.
std::set<std::string> listed_commands(const std::string& help) {
  const std::string text = help.substr(0, help.find("\nExamples:"));
  const std::regex row("\n  ([a-z]+) ");
  return {std::sregex_token_iterator(text.begin(), text.end(), row, 1),
          std::sregex_token_iterator()};
}

// Checks the help of `command` and of all its subcommands against the man pages.
void check_help(std::vector<std::string> command, const std::string& manual) {
  SCOPED_TRACE(command.back());
  command.emplace_back("--help");
  const CompletedProcess help = run_program(command);
  ASSERT_EQ(help.exit_code, 0) << help.err;
  EXPECT_THAT(help.out, testing::ContainsRegex("[Uu]sage: [-a-z ]*" + command.end()[-2]));
  EXPECT_THAT(help.out,
              testing::Not(testing::ContainsRegex("TEXT|REQUIRED| U?INT |\\{false|[^\n]{81}")));
  const std::regex option("--([a-z][a-z-]*)");
  for (std::sregex_iterator it(help.out.begin(), help.out.end(), option), end; it != end; ++it) {
    EXPECT_NE(manual.find("Fl -" + it->str(1)), std::string::npos) << it->str();
  }
  if (help.out.find("--dry-run") != std::string::npos) return;  // pool-setup has its own format
  EXPECT_THAT(help.out, HasSubstr("\nExamples:\n"));
  for (const std::string& name : listed_commands(help.out)) {
    command.back() = name;
    check_help(command, manual);
  }
}

TEST(ReplicateOptions, EveryCommandHasHelpThatMatchesTheManPages) {
  std::string manual;
  for (const char* page : {"vxenstored-replicate.8", "vxs-pool.1", "vxs-pool-setup.8"}) {
    manual += support::contents(std::string(std::getenv("VXS_SOURCE_DIR")) + "/docs/man/" + page);
  }
  check_help({"vxenstored-replicate"}, manual);
  EXPECT_THAT(run_program({"vxenstored-replicate"}).out, HasSubstr("\nCommands:\n"));
  const auto commands = listed_commands(run_program({"vxenstored-replicate", "help", "pool"}).out);
  EXPECT_THAT(commands, testing::IsSupersetOf({"status", "release", "create"}));
  EXPECT_EQ(listed_commands(run_program({"vxs", "pool", "--help"}).out), commands);
}

TEST(ReplicateOptions, AcceptsEveryKeyOfTheExampleFile) {
  const support::TempDir dir;
  std::string example = support::contents(std::string(std::getenv("VXS_SOURCE_DIR")) +
                                          "/docs/vxenstored.toml.example");
  example.erase(0, example.find("\n[replication]"));
  std::ofstream(dir.path() + "/toml")
      << std::regex_replace(example, std::regex("\n#([a-z])"), "\n$1");
  // The CA is read after the whole configuration, and before any connection is made.
  EXPECT_THAT(run_program({"vxs", "--config", dir.path() + "/toml", "pool", "status", "--etcd",
                           "https://127.0.0.1:1", "--ca", "/etc"})
                  .err,
              HasSubstr("cannot read /etc: Is a directory"));
}

TEST(ReplicateOptions, ReportsUsageErrors) {
  const auto usage_error = [](std::vector<std::string> args) {
    args.insert(args.begin(), {"vxenstored-replicate", "--config", "/dev/null"});
    const CompletedProcess result = run_program(args);
    EXPECT_EQ(result.exit_code, 2);
    return result.err;
  };
  EXPECT_THAT(usage_error({"pool"}), HasSubstr("no etcd endpoint is configured"));
  EXPECT_THAT(usage_error({"pool", "release", "a", "--disk", ""}), HasSubstr("invalid disk ''"));
  EXPECT_THAT(usage_error({"--name", "a", "pool", "create", "127.0.0.1"}),
              HasSubstr("unexpected option before 'create'"));
  EXPECT_THAT(usage_error({"--etcd", "http://127.0.0.1", "pool", "open", "a/b/c"}),
              HasSubstr("invalid name 'a/b/c'"));
  EXPECT_THAT(usage_error({"--etcd", "http://10.0.0.1", "pool"}), HasSubstr("use https"));
  EXPECT_THAT(usage_error({"pool", "vsm"}),
              HasSubstr("unknown command 'vsm': expected one of status, vms, watch, open"));
  EXPECT_THAT(usage_error({}), HasSubstr("missing command: expected one of mirror, serve, pool"));
  EXPECT_THAT(usage_error({"pool", "vms", "--hots"}),
              HasSubstr("unknown option '--hots'\nUsage: vxs pool vms [OPTIONS] [PATTERN]\n"));
  EXPECT_THAT(usage_error({"pool", "vms", "a", "b"}), HasSubstr("unexpected argument 'b'"));
  EXPECT_THAT(usage_error({"pool", "vms", "--host"}), HasSubstr("missing value for --host"));
  EXPECT_THAT(usage_error({"pool", "open"}), HasSubstr("STORE is required\nUsage: vxs pool open "));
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
  EXPECT_THAT(error_with("replication.etcd = []\n"), HasSubstr("this host is not in a pool"));
  EXPECT_THAT(error_with("replication.already-fenced = true\n"), HasSubstr("unknown key"));
  EXPECT_THAT(error_with("[ha-store]\nttl = 1500\n"),
              HasSubstr(drop_in + ":2: ha-store.ttl: invalid value '1500': expected a duration"));
  EXPECT_THAT(error_with("ha-store.sheep = 1\n"),
              HasSubstr(drop_in + ":1: unknown key 'ha-store.sheep'"));
}

}  // namespace
}  // namespace vxs::test
