// Checks that vxs and the VM list follow a VM through xenopsd's changes of domid and UUID.
#include <fmt/format.h>
#include <fmt/ranges.h>
#include <gmock/gmock.h>

#include <cstdlib>
#include <filesystem>

#include <nlohmann/json.hpp>

#include "replication/vms/domain_monitor.hh"
#include "store/base/text.hh"
#include "tests/integration/xenopsd/host.hh"
#include "tests/support/run_vxs.hh"

namespace vxs::xenopsd {
namespace {

using testing::AllOf;
using testing::ElementsAre;
using testing::HasSubstr;
using testing::Not;
using testing::StartsWith;

const std::string kIncomingUuid = "3f9c1a52-7be4-4d0a-9c11-000000000001";

test::VxsResult run_on(Host& host, std::vector<std::string> arguments) {
  arguments.insert(arguments.begin(), {"--state-dir", host.vxenstored().state_dir()});
  // vxs finds the daemon through this file. Early kills can delay its creation.
  EXPECT_TRUE(support::eventually([&] {
    return std::filesystem::exists(host.vxenstored().state_dir() +
                                   "/history.git/vxenstored/socket");
  }));
  test::VxsResult result;
  // On a busy machine, vxs may warn that the history is not up to date.
  EXPECT_TRUE(support::eventually([&] {
    result = test::run_vxs(arguments);
    return result.err.find("warning") == std::string::npos;
  })) << result.err;
  return result;
}

// Summarises each row of `vxs vms` as "DOMID STATE", with any failure or orphaned nodes. All rows
// must show `vm`.
std::vector<std::string> rows(Host& host, const Vm& vm, const std::string& argument) {
  const std::string output = run_on(host, {"--json", "vms", argument}).out;
  std::vector<std::string> result;
  for (const std::string_view line : split(output, '\n')) {
    if (line.empty()) continue;
    const auto row = nlohmann::json::parse(line);
    EXPECT_EQ(row["vm"], vm.name) << line;
    EXPECT_EQ(row.value("uuid", ""), vm.uuid) << line;
    std::string text = row["domid"].dump() + ' ' + row["state_description"].get<std::string>();
    if (!row["cause"].is_null()) text += ", " + row["cause"]["kind"].get<std::string>();
    if (!row["orphaned_paths"].empty()) text += ", orphaned " + row["orphaned_paths"].dump();
    result.push_back(text);
  }
  return result;
}

// Like rows(), and checks that the name and the UUID select the same instances.
std::vector<std::string> instances(Host& host, const Vm& vm) {
  std::vector<std::string> by_name = rows(host, vm, vm.name);
  EXPECT_EQ(rows(host, vm, vm.uuid), by_name);
  return by_name;
}

// Returns the output of `vxs why` on one line, and checks its exit status.
std::string why(Host& host, const std::string& vm, int exit_code = 0) {
  const test::VxsResult result = run_on(host, {"why", vm});
  EXPECT_EQ(result.exit_code, exit_code) << vm << ": " << result.out << result.err;
  return fmt::format("{}", fmt::join(split_words(result.out), " "));
}

TEST(XenopsdIdentity, LifeCycleShowsNoFailure) {
  Host host;
  Xenopsd& xenopsd = host.xenopsd();
  xenopsd.start(kWeb);
  xenopsd.start(kDb);
  xenopsd.reboot(kWeb);
  xenopsd.suspend(kWeb);
  xenopsd.resume(kWeb);
  xenopsd.shut_down(kWeb);
  xenopsd.destroy(kDb);
  EXPECT_THAT(instances(host, kWeb), ElementsAre("4 shut down", "3 suspended", "1 rebooted"));
  EXPECT_THAT(instances(host, kDb), ElementsAre("2 destroyed by xenopsd_test"));
  EXPECT_THAT(why(host, kWeb.uuid), StartsWith("web1 (dom4) shut down; all devices had connected"));
}

TEST(XenopsdIdentity, EveryKindOfStartEndsWithActionRequestAndHasNamedOperations) {
  Host host;
  Xenopsd& xenopsd = host.xenopsd();
  int starts = 0;
  xenopsd.recorder().before_exchange = [&](const std::string& request) {
    if (!request.starts_with("RM ") || !request.ends_with("/action-request")) return;
    EXPECT_THAT(why(host, fmt::format("dom{}", ++starts), 4), HasSubstr("is starting"));
  };
  xenopsd.start(kWeb);
  xenopsd.reboot(kWeb);
  xenopsd.suspend(kWeb);
  xenopsd.resume(kWeb);
  xenopsd.migrate(kWeb, xenopsd);
  EXPECT_EQ(starts, 4);
  EXPECT_THAT(run_on(host, {"log", "--transactions", "--by", "xenopsd_test"}).out,
              AllOf(HasSubstr("add vif0 to web1 (dom4)"), HasSubstr("change UUID of web1 (dom4)"),
                    Not(HasSubstr(" nodes"))));
}

// The parameter selects whether the daemon is down during each change of handle.
class XenopsdMigration : public testing::TestWithParam<bool> {
 protected:
  void add_kills(Host& host) {
    if (!GetParam()) return;
    host.xenopsd().recorder().before_exchange = [&host](const std::string& request) {
      host.vxenstored().resume_supervisor();
      if (request.starts_with("sethandle ")) host.vxenstored().kill_and_hold();
    };
  }
};
INSTANTIATE_TEST_SUITE_P(, XenopsdMigration, testing::Bool(),
                         [](const auto& test) { return test.param ? "Killed" : "Undisturbed"; });

TEST_P(XenopsdMigration, ToSameHostDistinguishesBothDomains) {
  Host host;
  Xenopsd& xenopsd = host.xenopsd();
  add_kills(host);
  xenopsd.next_domid = 9;  // As text, the destination's domid sorts first.
  xenopsd.start(kWeb);
  const auto expect_selected = [&](const std::string& verdict, int exit_code = 0) {
    for (const std::string& vm : {kWeb.name, kWeb.uuid})
      EXPECT_THAT(why(host, vm, exit_code), StartsWith(verdict)) << vm;
  };
  const std::string waiting = "web1 (dom10) is migrating in";
  xenopsd.migrate(kWeb, xenopsd, [&](Stage stage) {
    const std::vector<std::string> listed = instances(host, kWeb);
    switch (stage) {
      case Stage::kPrepared:
        EXPECT_THAT(listed, ElementsAre("10 migrating in", "9 running"));
        expect_selected("web1 (dom9) is running; all devices connected");
        EXPECT_THAT(why(host, kIncomingUuid, 4), StartsWith(waiting));
        break;
      case Stage::kTransferred:
        EXPECT_THAT(listed, ElementsAre("10 migrating in", "9 suspended (not destroyed)"));
        break;
      case Stage::kHandedOver:
        EXPECT_THAT(listed, ElementsAre("10 migrating in", "9 migrated out (not destroyed)"));
        expect_selected(waiting, 4);
        break;
      case Stage::kRunning:
        EXPECT_THAT(listed,
                    ElementsAre("10 running (migrated in)", "9 migrated out (not destroyed)"));
        expect_selected("web1 (dom10) is running (migrated in); all devices connected");
    }
  });
  EXPECT_THAT(instances(host, kWeb), ElementsAre("10 running (migrated in)", "9 migrated out"));
  EXPECT_THAT(run_on(host, {"vms"}).out, HasSubstr("running (migrated in)"));
  EXPECT_THAT(why(host, "web1"), HasSubstr(", migrated in "));
  EXPECT_THAT(why(host, "web1/9"), AllOf(HasSubstr(", migrated out "), Not(HasSubstr("destroy"))));

  for (const std::string option : {"--by", "--vm"}) {
    const auto log = [&](const std::string& vm) { return run_on(host, {"log", option, vm}).out; };
    for (const std::string& vm : {kWeb.name, kWeb.uuid, kIncomingUuid})
      EXPECT_THAT(log(vm), AllOf(HasSubstr("web1 (dom10)"), Not(HasSubstr("(dom9)")))) << vm;
    EXPECT_THAT(log("web1/9"), AllOf(HasSubstr("web1 (dom9)"), Not(HasSubstr("(dom10)"))));
  }
  EXPECT_EQ(run_on(host, {"log", "--vm", "web1", "--op", "released"}).out, "");
}

TEST_P(XenopsdMigration, BetweenHostsShowsOneVmOnEach) {
  Host source, destination;
  add_kills(source);
  add_kills(destination);
  source.xenopsd().start(kWeb);
  destination.xenopsd().fail_to_receive(kWeb);
  for (const std::string& vm : {kWeb.name, kWeb.uuid})
    EXPECT_THAT(why(destination, vm, 1), HasSubstr("before the incoming migration completed"));

  source.xenopsd().migrate(kWeb, destination.xenopsd());
  EXPECT_THAT(instances(source, kWeb), ElementsAre("1 migrated out"));
  EXPECT_THAT(
      instances(destination, kWeb),
      ElementsAre("2 running (migrated in)", "1 incoming migration failed, migration_failed"));

  destination.xenopsd().migrate(kWeb, source.xenopsd());
  EXPECT_THAT(instances(source, kWeb), ElementsAre("2 running (migrated in)", "1 migrated out"));
  EXPECT_THAT(why(destination, kWeb.uuid),
              AllOf(StartsWith("web1 (dom2) migrated out; all devices had connected"),
                    HasSubstr(", migrated in "), HasSubstr(", migrated out ")));
}

TEST(XenopsdIdentity, VmListHasOneEntryWithTheVmsOwnUuid) {
  Host host;
  Xenopsd& xenopsd = host.xenopsd();
  xenopsd.next_domid = 32751;
  xenopsd.start(kWeb);
  xenopsd.next_domid = 1;  // Domids wrap around.
  setenv("XENSTORED_PATH", host.socket().c_str(), 1);
  replication::DomainMonitor monitor;
  replication::VmList list("a", "boot");
  list.load({});
  (void)list.next({});

  // Waits until the monitor reports `count` domains, and the list has only the VM in `domid`.
  std::map<std::string, std::string> etcd;
  const auto expect_listed = [&](std::size_t count, std::uint32_t domid) {
    const std::map<std::string, std::string> expected{
        {"/vxs/vm/a/" + kWeb.uuid,
         fmt::format(R"({{"domid":{},"name":"web1","since":"t","unique-name":false}})", domid)}};
    (void)support::eventually([&] {
      const auto domains = monitor.take_update();
      if (!domains) return false;
      list.update(*domains, "t");
      const replication::Batch batch = list.next({});
      for (const std::string& key : batch.deleted_prefixes) etcd.erase(key);
      for (const auto& put : batch.puts) etcd[put.key] = put.value;
      return domains->size() == count && etcd == expected;
    });
    EXPECT_EQ(etcd, expected);
  };
  xenopsd.migrate(kWeb, xenopsd, [&](Stage stage) {
    if (stage == Stage::kTransferred) expect_listed(2, 32751);
    if (stage == Stage::kHandedOver) expect_listed(2, 1);
  });
  expect_listed(1, 1);
}

}  // namespace
}  // namespace vxs::xenopsd
