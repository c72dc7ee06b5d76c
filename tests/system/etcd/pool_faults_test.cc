// Tests the agent and `vxs pool` with hostile guests, hostile hosts and a large pool.
#include <fmt/format.h>
#include <gmock/gmock.h>

#include <cstdlib>
#include <ctime>
#include <functional>

#include "replication/vms/pool_reader.hh"
#include "tests/support/aged_store.hh"
#include "tests/support/contents.hh"
#include "tests/support/eventually.hh"
#include "tests/support/fake_machine.hh"
#include "tests/support/long_run.hh"
#include "tests/support/replication/fake_toolstack.hh"
#include "tests/system/etcd/etcd_cluster.hh"
#include "tests/system/etcd/replicate.hh"

namespace vxs::test {
namespace {

using testing::HasSubstr;
using testing::Not;

// Passes requests on to a real client. Counts them, and calls `after_request` after each.
class ObservedEtcd final : public replication::Etcd {
 public:
  explicit ObservedEtcd(std::unique_ptr<Etcd> client) : client_(std::move(client)) {}

  Result<replication::Page> read(const replication::ReadRequest& query) override {
    auto page = client_->read(query);
    if (page) observe({*page});
    failures += page ? 0 : 1;
    return page;
  }
  Result<std::vector<replication::Page>> read_batch(
      std::span<const replication::ReadRequest> queries) override {
    auto pages = client_->read_batch(queries);
    if (pages) observe(*pages);
    failures += pages ? 0 : 1;
    return pages;
  }
  replication::CommitResult commit(const replication::Transaction& transaction) override {
    return client_->commit(transaction);
  }
  Result<replication::EtcdMembership> membership() override { return client_->membership(); }
  Result<replication::EtcdHealth> health() override { return client_->health(); }

  int requests = 0, failures = 0;
  std::size_t journal_bytes = 0;
  std::function<void()> after_request = [] {};

 private:
  void observe(const std::vector<replication::Page>& pages) {
    ++requests;
    for (const auto& page : pages) {
      for (const auto& key : page.keys)
        journal_bytes += key.key.find("/journal/") == std::string::npos ? 0 : key.value.size();
    }
    after_request();
  }
  std::unique_ptr<Etcd> client_;
};

class PoolFaults : public testing::Test {
 protected:
  using Puts = std::vector<replication::Transaction::Put>;

  static std::string uuid(int host, int vm) {
    return fmt::format("00000000-0000-0000-{:04}-{:012}", host, vm);
  }
  // Returns the keys of a host whose VMs have been running for an hour. The heartbeat is in the
  // future, so that the host stays reachable during the test. Its agent has stopped, so that `vxs
  // pool status` does not wait for the next heartbeat.
  static Puts host_keys(const std::string& host, std::vector<replication::VmEntry> vms) {
    const std::string prefix = replication::vm_prefix(host);
    const std::string boot_id = support::contents("/proc/sys/kernel/random/boot_id").substr(0, 36);
    Puts puts{{replication::leader_key_name(host),
               replication::format_leader_key(
                   {.host = host,
                    .id = "1",
                    .term = 1,
                    .state = replication::LeaderKey::State::kStopped,
                    .time = replication::format_timestamp(std::time(nullptr) + 3'600)})},
              {prefix + "last-boot", replication::last_boot_to_json({boot_id, {}})}};
    for (auto& vm : vms) {
      vm.since = replication::format_timestamp(std::time(nullptr) - 3'600);
      puts.push_back({prefix + vm.uuid, vm_to_json(vm)});
    }
    return puts;
  }
  static replication::VmEntry vm(int host, int domid, const std::string& name) {
    return {uuid(host, domid), static_cast<std::uint32_t>(domid), {}, name};
  }
  void put(Puts puts) { ASSERT_EQ(client_->commit({.puts = std::move(puts)}).error, ""); }
  CompletedProcess pool(std::vector<std::string> arguments) {
    arguments.insert(arguments.begin(), "pool");
    return run_pool(replicate_command(etcd_.addresses(), "admin", arguments));
  }
  support::ChildProcess start_agent(const std::string& host, const std::string& socket,
                                    std::vector<std::string> arguments = {}) {
    setenv("XENSTORED_PATH", socket.c_str(), 1);
    arguments.insert(arguments.begin(), {"agent", "--interval", "250ms"});
    auto agent = start_replicate(etcd_.addresses(), host, arguments, dir_.path() + "/" + host);
    unsetenv("XENSTORED_PATH");
    return agent;
  }
  std::string output(const std::string& name) const {
    return support::contents(dir_.path() + "/" + name);
  }

  support::TempDir dir_;
  EtcdCluster etcd_{1};
  std::unique_ptr<replication::Etcd> client_ = etcd_.connect_with_retries();
};

TEST_F(PoolFaults, GuestsValuesNeverReachEtcd) {
  support::FakeMachine machine;
  const support::AgedVxenstored host({.machine = machine.dir()});
  support::WireClient toolstack(host.socket_path());
  start_vm(machine.machine(), toolstack, 1, uuid(1, 1), "tenant");
  support::FakeGuest guest(machine.machine(), 1);
  for (const char* node : {"data", "control/shutdown", "attr/vif/0/ipv4/0"})
    ASSERT_EQ(support::write(guest, node, "secret"), "");
  const auto agent = start_agent("host-a", host.socket_path());
  ASSERT_TRUE(support::eventually([&] {
    return pool({"vms", "tenant"}).exit_code == 0;
  })) << output("host-a");
  const auto page = client_->read({.from = "/", .to = "0"}).value();
  for (const auto& key : page.keys) EXPECT_THAT(key.value, Not(HasSubstr("secret"))) << key.key;
}

TEST_F(PoolFaults, GarbageInOneHostsKeysIsOneUnreadableRow) {
  put(host_keys("host-a", {vm(1, 1, "web")}));
  put(host_keys("host-z", {vm(3, 1, "db")}));
  const auto watch =
      start_replicate(etcd_.addresses(), "admin", {"pool", "watch"}, dir_.path() + "/watch");
  const Puts faults{{"/vxs/store/host-b/leader", "garbage\x1b[2J" + std::string(100'000, 'x')},
                    {"/vxs/store/host-b/leader", ""},
                    {"/vxs/store/host-b/zz\x1b\xff", "x"},
                    {"/vxs/vm/host-b/" + uuid(2, 9), std::string(100'000, '[')},
                    {"/vxs/vm/host-b/xenstore", "\xff"}};
  for (const auto& fault : faults) {
    SCOPED_TRACE(fault.key);
    ASSERT_EQ(
        client_->commit({.deleted_prefixes = {"/vxs/store/host-b/", "/vxs/vm/host-b/"}, .puts = {}})
            .error,
        "");
    put(host_keys("host-b", {vm(2, 1, "web")}));
    put({fault});
    const CompletedProcess stores = pool({});
    EXPECT_EQ(stores.exit_code, 1);
    EXPECT_THAT(stores.out,
                testing::ContainsRegex("host-a +stopped.*\nhost-b +unreadable.*\nhost-z"));
    EXPECT_THAT(stores.out, HasSubstr("warning: Cannot check host-b: "));
    EXPECT_THAT(stores.out, Not(HasSubstr("\x1b")));
    EXPECT_LT(stores.out.size(), 3'000u);
    EXPECT_THAT(pool({"--json"}).out, HasSubstr(R"("state":"unreadable")"));
    const CompletedProcess vms = pool({"vms"});
    EXPECT_THAT(vms.out, testing::ContainsRegex("host-b +\\? unreadable\ndb "));
    EXPECT_THAT(vms.err, testing::StartsWith("warning: host-b is unreadable: "));
    EXPECT_THAT(vms.err, Not(HasSubstr("\x1b")));
    EXPECT_THAT(vms.err, HasSubstr("duplicate VM web"));  // the garbage does not hide it
    EXPECT_EQ(pool({"vms", "--host", "host-z"}).exit_code, 0);
    EXPECT_EQ(pool({"vms", "mail"}).exit_code, 3);
  }
  put({{"/vxs/vm/host-z/last-boot", "7"}});
  EXPECT_THAT(pool({"vms", "--last-boot"}).err, HasSubstr("host-z is unreadable"));
  EXPECT_TRUE(support::eventually(
      [&] { return output("watch").find(R"("state":"unreadable")") != std::string::npos; }));
  EXPECT_THAT(output("watch"), HasSubstr(R"("vm":"web","host":"host-a")"));
}

// VXS_SIZE sets the number of VMs per host.
TEST_F(PoolFaults, ListsThousandHostsInFewRequestsAtOneRevision) {
  constexpr int kHosts = 1'000;
  const int vm_count = support::run_size(5);
  Puts puts;
  for (int host = 0; host < kHosts; ++host) {
    std::vector<replication::VmEntry> vms;
    vms.reserve(static_cast<std::size_t>(vm_count));
    for (int i = 0; i < vm_count; ++i) vms.push_back(vm(host, i, fmt::format("vm{}-{}", host, i)));
    const std::string name = fmt::format("h{}", host);
    Puts keys = host_keys(name, vms);
    keys.push_back({replication::journal_prefix(name) + "segment-0000000001/0000000000", "data"});
    if (puts.size() + keys.size() > 128) put(std::exchange(puts, {}));
    puts.insert(puts.end(), keys.begin(), keys.end());
  }
  put(puts);
  // Stores without a VM list: before, between and after the others, and with many journal keys.
  for (const std::string name : {"a", "h1-x", "h1.x", "h5x", "ha", "hb"}) {
    puts = {host_keys(name, {}).front()};
    for (int i = 0; i < 100; ++i)
      puts.push_back({fmt::format("{}{}", replication::journal_prefix(name), i), "data"});
    put(puts);
  }
  put({{"/vxs/store/h", "x"}, {"/vxs/store/\xff/leader", "x"}, {"/vxs/vm/\x1b/xenstore", "x"}});
  for (const std::vector<std::string>& command : {std::vector<std::string>{}, {"vms"}}) {
    const auto start = std::chrono::steady_clock::now();
    const CompletedProcess result = pool(command);
    const std::chrono::duration<double> elapsed = std::chrono::steady_clock::now() - start;
    EXPECT_EQ(result.exit_code, command.empty() ? 1 : 0) << result.err;  // etcd has one member
    const std::string table = result.out.substr(0, (result.out + '\n').find("\n\n"));
    const auto rows = std::ranges::count(table, '\n');
    EXPECT_EQ(rows, command.empty() ? kHosts + 6 : kHosts * vm_count);
    fmt::print("{} rows in {:.2f} s\n", rows, elapsed.count());
  }

  // The last host changes during the listing, which must not see the change.
  Result<std::vector<replication::PoolStore>> stores;
  std::optional<ObservedEtcd> etcd;
  const Puts original = host_keys("h999", {vm(999, 0, "vm999-0")});
  ASSERT_TRUE(support::eventually([&] {
    put(original);
    etcd.emplace(etcd_.connect());
    etcd->after_request = [&] {
      if (etcd->requests == 1) put({{original.front().key, "x"}, {original.back().key, "x"}});
    };
    stores = read_pool(*etcd, replication::VmSelection::kRunning, 0);
    return stores.has_value();
  }));
  EXPECT_EQ(stores->size(), kHosts + 6u);
  for (const auto& store : *stores) EXPECT_EQ(store.error, "");
  EXPECT_EQ(etcd->journal_bytes, 0u);
  // Each timeout on a busy machine shrinks the next few requests.
  EXPECT_LE(etcd->requests, 22 + kHosts * (vm_count + 1) / 4'096 + 4 * etcd->failures);
  fmt::print("{} requests\n", etcd->requests);
}

TEST_F(PoolFaults, SlowListingDoesNotMakeHostsUnreachable) {
  // The listing starts, and the hosts send their heartbeats, a minute before it ends.
  const std::int64_t start = std::time(nullptr) - 60;
  for (const int host : {1, 2, 3}) {
    const std::string name = fmt::format("h{}", host);
    Puts keys = host_keys(name, {vm(host, 1, "web")});
    keys.front().value = replication::format_leader_key(
        {.host = name,
         .id = "1",
         .term = 1,
         .time = replication::format_timestamp(host == 3 ? start - 11 : start)});
    put(keys);
  }
  const auto stores = read_pool(*client_, replication::VmSelection::kRunning, start).value();
  EXPECT_TRUE(stores.at(1).is_reachable());
  EXPECT_FALSE(stores.at(2).is_reachable());
  EXPECT_EQ(find_duplicate_vms(stores).at(0).instances.size(), 2u);
}

TEST_F(PoolFaults, DetectsDoubleStartByNameAndByWritableDisk) {
  support::FakeMachine machine_a, machine_b;
  const support::AgedVxenstored host_a({.machine = machine_a.dir()});
  const support::AgedVxenstored host_b({.machine = machine_b.dir()});
  support::WireClient xl_a(host_a.socket_path()), xl_b(host_b.socket_path());
  // Writes the nodes of libxl's device_disk_add() that describe the disk.
  const auto attach = [](support::WireClient& xl, int domid, const std::string& params,
                         const std::string& mode) {
    const std::string device = fmt::format("/libxl/{}/device/vbd/51712/", domid);
    support::write_or_throw(xl, device + "backend",
                            fmt::format("/local/domain/0/backend/qdisk/{}/51712", domid));
    support::write_or_throw(xl, device + "params", params);
    support::write_or_throw(xl, device + "mode", mode);
  };
  const std::vector<std::pair<std::string, std::string>> names{
      {"web1", "web1"},       {"db", "db-copy"}, {"reader", "writer"},
      {"sys-net", "sys-net"}, {"xapi", "xapi"},  {"web1-dm", "web1-dm"}};
  std::vector<replication::VmEntry> vms_a, vms_b;
  for (int domid = 1; const auto& [name_a, name_b] : names) {
    vms_a.push_back(vm(1, domid, name_a));
    vms_b.push_back(vm(2, domid, name_b));
    start_vm(machine_a.machine(), xl_a, vms_a.back().domid, uuid(1, domid), name_a);
    start_vm(machine_b.machine(), xl_b, vms_b.back().domid, uuid(2, domid), name_b);
    ++domid;
  }
  attach(xl_a, 2, "aio:rbd:pool/db:key=secret", "w");
  attach(xl_a, 3, "aio:rbd:pool/iso", "r");
  attach(xl_b, 3, "aio:rbd:pool/iso", "w");
  for (support::WireClient* const xl : {&xl_a, &xl_b}) {
    attach(*xl, 4, "aio:rbd:pool/cluster", "w");
    support::write_or_throw(*xl, "/xenops/domain/5", "");
    support::write_or_throw(*xl, "/local/domain/6/target", "1");
  }
  // A guest claims the other VM's disk in the nodes that it can write.
  support::FakeGuest guest(machine_b.machine(), 3);
  ASSERT_EQ(support::write(guest, "device/vbd/1/backend", "/local/domain/3/data"), "");
  ASSERT_EQ(support::write(guest, "data/params", "aio:rbd:pool/db:key=secret"), "");
  ASSERT_EQ(support::write(guest, "data/mode", "w"), "");
  // A replicator that restarts within the same boot takes its VMs' start times from etcd.
  put(host_keys("host-a", vms_a));
  put(host_keys("host-b", vms_b));
  const auto agent_a = start_agent("host-a", host_a.socket_path(), {"--allow-duplicates", "sys-*"});
  const auto agent_b = start_agent("host-b", host_b.socket_path(), {"--allow-duplicates", "sys-*"});
  CompletedProcess result;
  const auto reports = [&](int errors) {
    return support::eventually([&] {
      result = pool({"vms"});
      return result.exit_code == 1 && std::ranges::count(result.err, '\n') == errors;
    });
  };
  ASSERT_TRUE(reports(1)) << result.err;
  EXPECT_THAT(
      result.err,
      testing::ContainsRegex(
          "duplicate VM web1: web1 .dom1. on host-a and web1 .dom1. on host-b .* same name\\."));
  attach(xl_b, 2, "aio:rbd:pool/db:key=secret", "w");  // hot-plug
  ASSERT_TRUE(reports(2)) << result.err;
  EXPECT_THAT(result.err,
              testing::ContainsRegex(
                  "db .dom2. on host-a and db-copy .dom2. on host-b .* same writable disk"));
  const CompletedProcess copy = pool({"vms", "--json", "db-copy"});
  EXPECT_EQ(copy.exit_code, 1);
  EXPECT_THAT(copy.out, HasSubstr(R"("duplicate_hosts":["host-a"])"));
  EXPECT_THAT(copy.out + copy.err, Not(HasSubstr("secret")));
}

}  // namespace
}  // namespace vxs::test
