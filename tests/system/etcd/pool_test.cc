// Tests a host's heartbeat, `vxs pool bootstrap` and the command line, with a real etcd.
#include <fmt/format.h>
#include <gmock/gmock.h>

#include <filesystem>
#include <fstream>
#include <regex>
#include <set>

#include "replication/pool/leader_key.hh"
#include "tests/support/aged_store.hh"
#include "tests/support/contents.hh"
#include "tests/support/eventually.hh"
#include "tests/support/wire_client.hh"
#include "tests/system/etcd/etcd_cluster.hh"
#include "tests/system/etcd/ha_host.hh"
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
  support::ChildProcess start_agent(const std::string& host = "host-a") {
    return start_replicate(etcd_.addresses(), host, {"agent", "--interval", "100ms"},
                           host_.dir() + "/agent.log");
  }
  std::string agent_log() const { return support::contents(host_.dir() + "/agent.log"); }
  CompletedProcess pool(std::vector<std::string> arguments) {
    arguments.insert(arguments.begin(), "pool");
    return run_pool(replicate_command(etcd_.addresses(), "host-b", arguments));
  }
  // Reads `path` from the HA store, which a new host serves for the duration of the call.
  std::string read_ha_store(const std::string& path) {
    HaHost host(etcd_, "reader");
    CompletedProcess read;
    EXPECT_TRUE(eventually([&] {
      read = run_program({"env", "XENSTORED_PATH=" + host.socket(), "xenstore-read", path});
      return read.exit_code == 0;
    })) << host.log();
    host.replicator().signal(SIGTERM);
    EXPECT_EQ(host.replicator().wait(support::kDefaultTimeout), 0);
    return read.out;
  }
  // Returns a key with term 0 if the store does not exist.
  replication::LeaderKey leader_key(const std::string& store = "host-a") {
    Result<replication::Page> page;
    EXPECT_TRUE(eventually([&] {  // etcd may be restarting
      page = etcd_.connect()->read(replication::leader_request(store));
      return page.has_value();
    }));
    return replication::parse_leader_reply(store, page.value())
        .value()
        .value_or(replication::LeaderKey());
  }
  bool reaches_term(std::uint64_t term) {
    return eventually([&] {
      const replication::LeaderKey key = leader_key();
      return key.term >= term && key.heartbeat > 1;
    });
  }

  EtcdCluster etcd_{1};
  support::AgedVxenstored host_;
};

TEST_F(Pool, AgentResumesAfterRestart) {
  auto agent = start_agent();
  ASSERT_TRUE(reaches_term(1)) << agent_log();
  agent.kill9();
  agent = start_agent();
  ASSERT_TRUE(reaches_term(2)) << agent_log();
  agent.signal(SIGTERM);
  EXPECT_EQ(agent.wait(support::kDefaultTimeout), 0) << agent_log();
  EXPECT_THAT(pool({}).out, HasSubstr("stopped"));
}

TEST_F(Pool, AgentRecoversFromEtcdOutageAndDataLoss) {
  const auto agent = start_agent();
  ASSERT_TRUE(reaches_term(1)) << agent_log();
  etcd_.member(0).kill9();
  etcd_.restart(0);
  const replication::LeaderKey before = leader_key();
  ASSERT_TRUE(eventually([&] { return leader_key() != before; })) << agent_log();
  const auto client = etcd_.connect_with_retries();
  ASSERT_EQ(client->commit({.deleted_prefixes = {"/vxs/"}, .puts = {}}).outcome,
            replication::CommitResult::Outcome::kCommitted);
  ASSERT_TRUE(reaches_term(2)) << agent_log();
}

// Regression test: when etcd was full, each successful read cleared the write error, so the error
// was never logged.
TEST(FullEtcd, Bug_ReportsFullDatabaseAlthoughReadsSucceed) {
  EtcdCluster etcd(1, {"--quota-backend-bytes", "300000"});
  etcd.fill();
  const support::AgedVxenstored host({.parent_dir = "/dev/shm"});
  const std::string log = host.dir() + "/agent.log";
  const auto agent = start_replicate(etcd.addresses(), "host-a", {"agent"}, log);
  EXPECT_TRUE(eventually([&] {
    const std::string text = support::contents(log);
    return text.find("database space exceeded") != std::string::npos;
  }));
}

TEST_F(Pool, RejectsSecondAgentWithSameName) {
  const auto agent = start_agent();
  ASSERT_TRUE(eventually([&] { return pool({}).out.find(" up ") != std::string::npos; }))
      << agent_log();
  // Use a long interval, so that the second agent sees a heartbeat from the first agent in time.
  // After five of its own intervals without one, it would acquire the leader key instead of
  // failing.
  const CompletedProcess second =
      run_program(replicate_command(etcd_.addresses(), "host-a", {"agent", "--interval", "2s"}));
  EXPECT_EQ(second.exit_code, 1);
  EXPECT_THAT(second.err, HasSubstr("the name 'host-a' is in use by another agent"));
}

TEST_F(Pool, BootstrapOverwritesOnlyWithReplace) {
  write("/a", "1");
  const std::vector<std::string> bootstrap{"bootstrap", "ha", "--journal-dir", host_.journal_dir()};
  const CompletedProcess first = pool(bootstrap);
  ASSERT_EQ(first.exit_code, 0) << first.err;
  write("/a", "2");
  const CompletedProcess second = pool(bootstrap);
  EXPECT_EQ(second.exit_code, 1);
  EXPECT_THAT(second.err, HasSubstr("use --replace 1 to overwrite it"));
  EXPECT_EQ(read_ha_store("/a"), "1\n");
  EXPECT_EQ(pool({"bootstrap", "ha", "--replace", std::to_string(leader_key("ha").term),
                  "--journal-dir", host_.journal_dir()})
                .exit_code,
            0);
  EXPECT_EQ(read_ha_store("/a"), "2\n");
  EXPECT_THAT(pool({"--json"}).out, HasSubstr(R"("store":"ha")"));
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
  EXPECT_THAT(run_pool({"vxs", "--config", config, "pool", "vms", "--host", "none"}).err,
              HasSubstr("run 'vxs --config " + config + " pool' to list"));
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
  EXPECT_THAT(commands, testing::IsSupersetOf({"status", "release"}));
  const auto with_setup = listed_commands(run_program({"vxs", "pool", "--help"}).out);
  EXPECT_THAT(with_setup, testing::IsSupersetOf(commands));
  EXPECT_THAT(with_setup, testing::Contains("create"));
  for (const std::string& name : with_setup) check_help({"vxs", "pool", name}, manual);
}

TEST(ReplicateOptions, AcceptsEveryKeyOfTheExampleFile) {
  const support::TempDir dir;
  std::string example = support::contents(std::string(std::getenv("VXS_SOURCE_DIR")) +
                                          "/docs/vxenstored.toml.example");
  example.erase(0, example.find("\n[replication]"));
  // The files of the certificates must exist.
  example = std::regex_replace(example, std::regex("/etc/vxenstored/[a-z-]+\\.(pem|key)"),
                               dir.path() + "/toml");
  std::ofstream(dir.path() + "/toml")
      << std::regex_replace(example, std::regex("\n#([a-z])"), "\n$1");
  const CompletedProcess check =
      run_program({"vxenstored", "--check-config", "--config", dir.path() + "/toml"});
  EXPECT_EQ(check.exit_code, 0) << check.err;
  EXPECT_THAT(check.out + check.err, testing::Not(HasSubstr("warning")));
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
  EXPECT_THAT(usage_error({"pool", "release", "a", "--disk", ""}),
              HasSubstr("invalid value '' for --disk"));
  EXPECT_THAT(run_program({"vxs", "--config", "/dev/null", "pool", "renew", "--dry-run"}).err,
              HasSubstr("unrecognized arguments: --config"));
  EXPECT_THAT(usage_error({"--etcd", "http://127.0.0.1", "pool", "bootstrap", "a/b/c"}),
              HasSubstr("invalid value 'a/b/c' for STORE"));
  EXPECT_THAT(usage_error({"--etcd", "http://10.0.0.1", "pool"}), HasSubstr("use https"));
  EXPECT_THAT(usage_error({"pool", "vsm"}),
              HasSubstr("unknown command 'pool vsm'; did you mean 'vxs pool vms'?"));
  EXPECT_THAT(usage_error({}), HasSubstr("missing command"));
  EXPECT_THAT(usage_error({"pool", "vms", "--hots"}),
              HasSubstr("unknown option '--hots'; did you mean '--host'?\nUsage: vxs pool vms "
                        "[OPTIONS] [PATTERN]\n"));
  EXPECT_THAT(usage_error({"pool", "vms", "a", "b"}), HasSubstr("unexpected argument 'b'"));
  EXPECT_THAT(usage_error({"pool", "vms", "--host"}), HasSubstr("option --host requires a value"));
  EXPECT_THAT(usage_error({"pool", "bootstrap"}),
              HasSubstr("missing argument STORE\nUsage: vxs pool bootstrap "));
  EXPECT_THAT(usage_error({"serve", "--ttl", "1000"}),
              HasSubstr("invalid value '1000' for --ttl: expected a duration from 500ms to 10m"));
}

TEST(ReplicateOptions, AppliesDropInsAndNamesThemInErrors) {
  const support::TempDir dir;
  std::filesystem::create_directory(dir.path() + "/main.d");
  const std::string main_file = dir.path() + "/main.toml";
  const std::string drop_in = dir.path() + "/main.d/site.toml";
  std::ofstream(main_file) << "[replication]\netcd = ['http://127.0.0.1:1']\nvms = true\n";
  const auto error_with = [&](const std::string& text) {
    std::ofstream(drop_in) << text;
    return run_program({"vxenstored-replicate", "--config", main_file, "agent"}).err;
  };
  EXPECT_THAT(error_with("replication.etcd = []\n"), HasSubstr("this host is not in a pool"));
  EXPECT_THAT(error_with("[replication]\netcd = []\nbudget = 1\n"),
              testing::ContainsRegex("^vxenstored-replicate: this host is not in a pool"));
  EXPECT_THAT(error_with("replication.already-fenced = true\n"), HasSubstr("unknown key"));
  EXPECT_THAT(
      error_with("[ha-store]\nttl = 1500\n"),
      HasSubstr(drop_in + ":2: invalid value '1500' for 'ha-store.ttl': expected a duration"));
  EXPECT_THAT(error_with("ha-store.sheep = 1\n"),
              HasSubstr(drop_in + ":1: unknown key 'ha-store.sheep'"));
}

}  // namespace
}  // namespace vxs::test
