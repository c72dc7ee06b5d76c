// End-to-end tests of the pool's VM list: hosts on a fake machine, their agents, a real etcd, and
// the output that administrators see.
#include <fmt/format.h>
#include <gmock/gmock.h>

#include <csignal>
#include <cstdlib>
#include <ctime>
#include <filesystem>
#include <fstream>

#include "replication/pool/leader_key.hh"
#include "replication/vms/vm_entry.hh"
#include "store/base/version.hh"
#include "tests/support/aged_store.hh"
#include "tests/support/contents.hh"
#include "tests/support/daemon_ready.hh"
#include "tests/support/eventually.hh"
#include "tests/support/fake_machine.hh"
#include "tests/support/prerequisites.hh"
#include "tests/support/replication/fake_toolstack.hh"
#include "tests/support/stock_daemon.hh"
#include "tests/system/etcd/etcd_cluster.hh"
#include "tests/system/etcd/replicate.hh"

namespace vxs::test {
namespace {

using namespace support;
using testing::HasSubstr;
using testing::Not;

constexpr const char* kWeb = "11111111-2222-3333-4444-555555555555";
constexpr const char* kDb = "99999999-2222-3333-4444-555555555555";
// Heartbeat age, in seconds, for a reachable host. It is negative, which puts the heartbeat in the
// future, because a host is considered unreachable after 10 s and a test may run for longer.
constexpr std::int64_t kReachableAge = -120;

std::string timestamp_ago(std::int64_t seconds) {
  const std::time_t time = std::time(nullptr) - seconds;
  std::tm parts{};
  gmtime_r(&time, &parts);
  char text[32];
  return {text, std::strftime(text, sizeof text, "%Y-%m-%dT%H:%M:%SZ", &parts)};
}

class PoolVms : public testing::Test {
 protected:
  CompletedProcess pool(std::vector<std::string> arguments) {
    arguments.insert(arguments.begin(), "pool");
    return run_pool(replicate_command(etcd_.addresses(), "admin", arguments));
  }
  // Starts the agent for `host`, whose Xenstore daemon listens on `socket`.
  ChildProcess start_agent(const std::string& host, const std::string& socket) {
    setenv("XENSTORED_PATH", socket.c_str(), 1);
    auto agent = start_replicate(etcd_.addresses(), host, {"agent", "--interval", "100ms"},
                                 dir_.path() + "/" + host);
    unsetenv("XENSTORED_PATH");
    return agent;
  }
  std::string read_file(const std::string& name) const {
    return support::contents(dir_.path() + "/" + name);
  }
  // Writes the keys that the host's agent would have written, with a last heartbeat
  // `heartbeat_age` seconds ago.
  void put_host(const std::string& name, std::int64_t heartbeat_age,
                const replication::VmEntry& vm) {
    const replication::LeaderKey leader_key{
        .host = name, .id = "1", .term = 1, .heartbeat = 1, .time = timestamp_ago(heartbeat_age)};
    const auto etcd = etcd_.connect_with_retries();
    const std::string boot_id = support::contents("/proc/sys/kernel/random/boot_id");
    const std::string last_boot =
        replication::last_boot_to_json({.boot_id = boot_id.substr(0, 36), .vms = {vm}});
    const std::string prefix = replication::vm_prefix(name);
    ASSERT_EQ(
        etcd->commit({.guards = {{replication::leader_key_name(name), 0}},
                      .puts = {{replication::leader_key_name(name), format_leader_key(leader_key)},
                               {prefix + vm.uuid, vm_to_json(vm)},
                               {prefix + "last-boot", last_boot}}})
            .outcome,
        replication::CommitResult::Outcome::kCommitted);
  }
  static replication::VmEntry long_running_vm(const char* uuid, const std::string& name) {
    return {.uuid = uuid, .domid = 7, .since = timestamp_ago(1'000), .name = name};
  }

  TempDir dir_;
  EtcdCluster etcd_{1};
};

TEST_F(PoolVms, ListsVmsOnVxenstoredAndStockHosts) {
  FakeMachine machine_a, machine_b;
  const AgedVxenstored host_a({.machine = machine_a.dir()});
  const StockDaemon host_b = StockDaemon::start_c(dir_.path(), "", machine_b.dir());
  WireClient toolstack_a(host_a.socket_path()), toolstack_b(host_b.socket_path());
  start_vm(machine_a.machine(), toolstack_a, 5, kWeb, "web-1");
  start_vm(machine_b.machine(), toolstack_b, 6, kDb, "db\x1b");
  auto agent_a = start_agent("host-a", host_a.socket_path());
  const auto agent_b = start_agent("host-b", host_b.socket_path());
  const auto watch =
      start_replicate(etcd_.addresses(), "admin", {"pool", "watch"}, dir_.path() + "/watch");
  ASSERT_TRUE(eventually([&] {
    return pool({"vms", "web*"}).exit_code == 0 && pool({"vms", kDb}).exit_code == 0;
  })) << read_file("host-a")
      << read_file("host-b");
  const CompletedProcess all = pool({"vms"});
  EXPECT_THAT(all.out, HasSubstr(fmt::format("web-1                    {} host-a", kWeb)));
  EXPECT_THAT(all.out, HasSubstr("db\\x1b"));
  EXPECT_THAT(pool({"vms", "--host", "host-b", "--json"}).out,
              testing::AllOf(HasSubstr(R"("vm":"db\u001b","host":"host-b","host_reachable":true)"),
                             Not(HasSubstr("web-1"))));
  EXPECT_EQ(pool({"vms", "web"}).exit_code, 1);
  EXPECT_THAT(pool({"vms", "--host", "host-c"}).err, HasSubstr("host 'host-c' not found"));
  ASSERT_TRUE(eventually([&] { return read_file("watch").find(kWeb) != std::string::npos; }));
  machine_a.destroy(5);
  ASSERT_TRUE(eventually([&] { return pool({"vms", "web*"}).exit_code == 1; }));
  ASSERT_TRUE(eventually(
      [&] { return read_file("watch").find(R"("removed":true)") != std::string::npos; }));
  EXPECT_THAT(read_file("watch"), HasSubstr(kDb));
  agent_a.signal(SIGTERM);
  EXPECT_EQ(agent_a.wait(kDefaultTimeout), 0) << read_file("host-a");
}

TEST_F(PoolVms, WarnsAboutDuplicateVmsAndUnreachableHosts) {
  put_host("host-a", kReachableAge, long_running_vm(kWeb, "web"));
  put_host("host-b", kReachableAge, long_running_vm(kWeb, "web"));
  put_host("host-c", 300, long_running_vm(kDb, "db"));
  const CompletedProcess duplicate = pool({"vms"});
  EXPECT_EQ(duplicate.exit_code, 1);
  EXPECT_THAT(duplicate.err,
              HasSubstr(fmt::format(
                  "duplicate VM {}: web (dom7) on host-a and web (dom7) on host-b", kWeb)));
  EXPECT_THAT(pool({"vms", "--json", "web"}).out, HasSubstr(R"("duplicate_hosts":["host-b"])"));
  const CompletedProcess unreachable = pool({"vms", "--host", "host-c"});
  EXPECT_EQ(unreachable.exit_code, 0);
  EXPECT_THAT(unreachable.err,
              HasSubstr("host-c has been unreachable for 5 min. Make sure it is powered off"));
  EXPECT_THAT(pool({"vms", "--host", "host-c", "--last-boot"}).out, HasSubstr(kDb));
}

// Replays the steps of `xl migrate` (tools/xl/xl_migrate.c in Xen), with start times old enough for
// the duplicate check to apply. The receiver introduces NAME--incoming once the memory has been
// transferred. Then the sender's domain is renamed to NAME--migratedaway, the receiver's domain is
// renamed to NAME, and the sender's domain is destroyed.
TEST_F(PoolVms, MigrationIsNeverReportedAsDuplicate) {
  FakeMachine machine_a, machine_b;
  const AgedVxenstored host_a({.machine = machine_a.dir()});
  const AgedVxenstored host_b({.machine = machine_b.dir()});
  WireClient sender(host_a.socket_path()), receiver(host_b.socket_path());
  start_vm(machine_a.machine(), sender, 7, kWeb, "web");
  start_vm(machine_b.machine(), receiver, 7, kWeb, "web--incoming");
  // A replicator that restarts within the same boot takes its VMs' start times from etcd.
  put_host("host-a", kReachableAge, long_running_vm(kWeb, "web"));
  put_host("host-b", kReachableAge, long_running_vm(kWeb, "web"));
  EXPECT_EQ(pool({"vms"}).exit_code, 1);  // confirms that a duplicate would be detected
  const auto agent_a = start_agent("host-a", host_a.socket_path());
  const auto agent_b = start_agent("host-b", host_b.socket_path());
  const auto wait_for_names = [&](const std::string& a, const std::string& b) {
    const auto is_listed = [&](const std::string& host, const std::string& name) {
      return pool({"vms", "--host", host, name}).out.find(kWeb) != std::string::npos;
    };
    return eventually([&] { return is_listed("host-a", a) && is_listed("host-b", b); });
  };
  const auto rename = [](WireClient& toolstack, const std::string& name) {
    ASSERT_EQ(write(toolstack, "/local/domain/7/name", name), "");
  };
  ASSERT_TRUE(wait_for_names("web", "web--incoming")) << read_file("host-a") << read_file("host-b");
  EXPECT_EQ(pool({"vms"}).err, "");
  rename(sender, "web--migratedaway");
  ASSERT_TRUE(wait_for_names("web--migratedaway", "web--incoming"));
  EXPECT_EQ(pool({"vms"}).err, "");
  rename(receiver, "web");
  ASSERT_TRUE(wait_for_names("web--migratedaway", "web"));
  EXPECT_EQ(pool({"vms"}).err, "");
  // An administrator mistakes the sender's domain for the VM and resumes it.
  rename(sender, "web");
  ASSERT_TRUE(wait_for_names("web", "web"));
  EXPECT_THAT(pool({"vms"}).err,
              HasSubstr("on host-a and web (dom7) on host-b have been running at the same time"));
  machine_a.destroy(7);
  EXPECT_TRUE(eventually([&] { return pool({"vms"}).err.empty(); }));
}

TEST_F(PoolVms, ShowsXenstoreVersionAndReachability) {
  AgedVxenstored host_a;
  const StockDaemon host_b = StockDaemon::start_c(dir_.path());
  const auto agent_a = start_agent("host-a", host_a.socket_path());
  const auto agent_b = start_agent("host-b", host_b.socket_path());
  const std::string version{vxs::version()};
  const auto wait_for_output = [&](const std::string& text) {
    return eventually([&] { return pool({}).out.find(text) != std::string::npos; });
  };
  ASSERT_TRUE(wait_for_output("  0  " + version + "\n")) << pool({}).out << read_file("host-a");
  ASSERT_TRUE(wait_for_output("  0  -\n")) << pool({}).out << read_file("host-b");
  EXPECT_THAT(pool({}).out, Not(HasSubstr("Xenstore unreachable")));
  // The daemon hangs: its connections stay open, but it sends no replies.
  host_a.stop_daemon();
  const std::string now = timestamp_ago(0);
  ASSERT_TRUE(wait_for_output("Xenstore unreachable since " + now.substr(0, 10)))
      << read_file("host-a");
  EXPECT_TRUE(eventually([&] {
    return read_file("host-a").find("no reply from the Xenstore daemon at " +
                                    host_a.socket_path()) != std::string::npos;
  })) << read_file("host-a");
  EXPECT_THAT(pool({"--json"}).out, HasSubstr(R"("xenstore_unreachable_since":"20)"));
  host_a.resume_daemon();
  EXPECT_TRUE(eventually([&] {
    return pool({}).out.find("Xenstore unreachable") == std::string::npos;
  })) << read_file("host-a");
  host_a.kill9();
  EXPECT_TRUE(wait_for_output("Xenstore unreachable since ")) << read_file("host-a");
}

TEST_F(PoolVms, WebUiListsVmsAndHostReachability) {
  support::require_package("curl", "command -v curl");
  put_host("host-a", kReachableAge, long_running_vm(kWeb, "web"));
  put_host("host-b", 300, long_running_vm(kDb, "db"));
  const AgedVxenstored local_daemon;
  ASSERT_TRUE(eventually(
      [&] { return std::filesystem::exists(local_daemon.state_dir() + "/history.git/HEAD"); }));
  const std::string config = dir_.path() + "/toml";
  std::ofstream(config) << fmt::format("[replication]\netcd = ['{}']\n", etcd_.addresses()[0]);
  const auto web_server = start_program(
      {required_env("VXS_BUILD_DIR") + "/tools/vxs", "--config", config, "--state-dir",
       local_daemon.state_dir(), "--json", "web", "--listen", "127.0.0.1:0"},
      dir_.path() + "/web-ui");
  ASSERT_TRUE(eventually([&] { return read_file("web-ui").find("token=") != std::string::npos; }))
      << read_file("web-ui");
  // The output looks like {...,"url":"http://localhost:PORT/#host=...&token=...",...
  const std::string output = read_file("web-ui");
  const std::size_t address = output.find("http://"), token = output.find("token=") + 6;
  CompletedProcess response;
  // Retry, because the web UI lists no VMs if a call to etcd times out.
  eventually([&] {
    response = run_program(
        {"curl", "--silent", "--header",
         "Authorization: Bearer " + output.substr(token, output.find('"', token) - token),
         output.substr(address, output.find('#') - address) + "api/pool"});
    return response.out.find("host-a") != std::string::npos;
  });
  EXPECT_THAT(response.out, HasSubstr(R"("vm":"web","host":"host-a","host_reachable":true)"));
  EXPECT_THAT(response.out, HasSubstr(R"("vm":"db","host":"host-b","host_reachable":false)"));
}

TEST_F(PoolVms, OutageOfEtcdIsNotAnEmptyList) {
  put_host("host-a", kReachableAge, long_running_vm(kWeb, "web"));
  auto watch =
      start_replicate(etcd_.addresses(), "admin", {"pool", "watch"}, dir_.path() + "/watch");
  const auto prints = [&](const std::string& text) {
    return eventually([&] { return read_file("watch").find(text) != std::string::npos; });
  };
  ASSERT_TRUE(prints(kWeb));
  etcd_.member(0).kill9();
  EXPECT_EQ(pool({"vms"}).exit_code, 3);
  ASSERT_TRUE(prints("vxenstored-replicate: "));
  watch.signal(SIGTERM);
  EXPECT_EQ(watch.wait(kDefaultTimeout), 0);
  EXPECT_THAT(read_file("watch"), Not(HasSubstr(R"("removed":true)")));
}

}  // namespace
}  // namespace vxs::test
