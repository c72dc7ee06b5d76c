// Tests how VmList publishes a host's VMs to etcd, and how the pool's VM list is evaluated.
#include <fmt/format.h>
#include <gmock/gmock.h>

#include "replication/vms/pool_vms.hh"
#include "replication/vms/vm_list.hh"

namespace vxs::test {
namespace {

using namespace replication;
using testing::ElementsAre;
using testing::IsEmpty;
using testing::SizeIs;

std::string uuid(int number) { return fmt::format("00000000-0000-0000-0000-{:012}", number); }
DomainNodes web(int number, std::string name = "web") {
  return {.vm = "/vm/" + uuid(number), .name = std::move(name)};
}
std::string json(const std::string& name, std::uint32_t domid, const std::string& since) {
  return fmt::format(R"({{"domid":{},"name":"{}","since":"{}"}})", domid, name, since);
}

class VmListTest : public testing::Test {
 protected:
  // Applies all pending changes of `list` to `etcd_`. Returns the number of transactions needed.
  int commit(VmList& list) {
    int transactions = 0;
    for (Batch batch = list.next({}); !batch.empty(); batch = list.next({}), ++transactions) {
      EXPECT_LE(batch.deleted_prefixes.size() + batch.puts.size(), 100u);
      for (const std::string& key : batch.deleted_prefixes) EXPECT_EQ(etcd_.erase(key), 1u);
      for (const auto& put : batch.puts) etcd_[put.key] = put.value;
    }
    return transactions;
  }
  std::vector<KeyValue> keys() const {
    std::vector<KeyValue> result;
    for (const auto& [key, value] : etcd_) result.push_back({key, value, 1});
    return result;
  }
  std::string value(const std::string& name) const {
    const auto found = etcd_.find("/vxs/vm/a/" + name);
    return found == etcd_.end() ? "none" : found->second;
  }

  std::map<std::string, std::string> etcd_;
  VmList list_{"a", "boot1"};
};

TEST_F(VmListTest, PublishesAddedRenamedAndRemovedVms) {
  list_.load({});
  list_.update({{5, web(1)}, {6, web(2, "db")}}, "t1");
  commit(list_);
  EXPECT_EQ(value(uuid(1)), json("web", 5, "t1"));
  list_.update({{5, web(1, "www")}, {6, web(2, "db")}}, "t2");
  const Batch renamed = list_.next({});
  EXPECT_THAT(renamed.deleted_prefixes, IsEmpty());
  ASSERT_THAT(renamed.puts, SizeIs(1));
  EXPECT_EQ(renamed.puts[0].key, "/vxs/vm/a/" + uuid(1));
  EXPECT_EQ(renamed.puts[0].value, json("www", 5, "t1"));
  list_.update({{6, web(2, "db")}}, "t3");
  EXPECT_EQ(commit(list_), 1);
  EXPECT_EQ(value(uuid(1)), "none");
  EXPECT_EQ(commit(list_), 0);
}

TEST_F(VmListTest, UuidChangeReplacesEntryAndKeepsStartTime) {
  list_.load({});
  list_.update({{5, web(1)}}, "t1");
  commit(list_);
  list_.update({{5, web(2)}}, "t2");
  commit(list_);
  EXPECT_EQ(value(uuid(1)), "none");
  EXPECT_EQ(value(uuid(2)), json("web", 5, "t1"));
}

TEST_F(VmListTest, RestartResetsStartTimeAndNonVmDomainsAreIgnored) {
  list_.load({});
  list_.update({{5, web(1)}}, "t1");
  // The old and new domains exist together briefly.
  list_.update({{5, web(1)}, {7, web(1)}, {8, {.vm = "/vm/x", .name = {}}}, {9, {}}}, "t2");
  list_.update({{7, web(1)}}, "t3");
  commit(list_);
  EXPECT_EQ(value(uuid(1)), R"({"domid":7,"first-since":"t1","name":"web","since":"t2"})");
  EXPECT_THAT(etcd_, SizeIs(2));
}

TEST_F(VmListTest, ReplicatorRestartKeepsEntriesOfRunningVms) {
  list_.load({});
  list_.update({{5, web(1)}, {6, web(2)}}, "t1");
  commit(list_);
  VmList restarted("a", "boot1");
  restarted.load(keys());
  EXPECT_EQ(commit(restarted), 0);  // the domains have not been read yet
  restarted.update({{5, web(1)}}, "t2");
  commit(restarted);
  EXPECT_EQ(value(uuid(1)), json("web", 5, "t1"));
  EXPECT_EQ(value(uuid(2)), "none");
}

TEST_F(VmListTest, RebootMovesPreviousVmsToLastBootKey) {
  list_.load({});
  list_.update({{5, web(1)}, {6, web(2, "db")}}, "t1");
  commit(list_);
  VmList restarted("a", "boot2");
  restarted.load(keys());
  EXPECT_EQ(commit(restarted), 1);
  const auto last_boot = parse_last_boot(value("last-boot"));
  ASSERT_TRUE(last_boot);
  EXPECT_EQ(last_boot->boot_id, "boot2");
  ASSERT_THAT(last_boot->vms, SizeIs(2));
  EXPECT_EQ(last_boot->vms[1].name, "db");
  EXPECT_EQ(last_boot->vms[1].since, "t1");
  EXPECT_THAT(etcd_, SizeIs(1));
  const std::string list = value("last-boot");
  VmList third("a", "boot2");
  third.load(keys());
  third.update({{1, web(2, "db")}}, "t5");
  commit(third);
  EXPECT_EQ(value("last-boot"), list);
}

TEST_F(VmListTest, RepeatedRebootsKeepLastNonEmptyList) {
  const auto boot = [this](const std::string& id, const Domains& domains) {
    VmList list("a", id);
    list.load(keys());
    list.update(domains, "t");
    commit(list);
    std::vector<std::string> names;
    const LastBoot last_boot = parse_last_boot(value("last-boot")).value();
    for (const VmEntry& vm : last_boot.vms) names.push_back(vm.name);
    return names;
  };
  EXPECT_THAT(boot("1", {{5, web(1)}, {6, web(2, "db")}}), IsEmpty());
  EXPECT_THAT(boot("2", {}), ElementsAre("web", "db"));
  EXPECT_THAT(boot("3", {}), ElementsAre("web", "db"));
  EXPECT_THAT(boot("4", {{1, web(3, "mail")}}), ElementsAre("web", "db"));
  EXPECT_THAT(boot("5", {}), ElementsAre("mail"));
}

TEST_F(VmListTest, RebootingGuestKeepsFirstStartTime) {
  list_.load({});
  const auto first_since = [this](const Domains& domains, std::int64_t time) {
    list_.update(domains, format_timestamp(time));
    commit(list_);
    return parse_vm(uuid(1), value(uuid(1))).value_or(VmEntry{}).first_since;
  };
  EXPECT_EQ(first_since({{5, web(1)}}, 0), "");
  EXPECT_EQ(first_since({{6, web(1)}}, 50), format_timestamp(0));
  first_since({}, 100);
  EXPECT_EQ(first_since({{7, web(1)}}, 105), format_timestamp(0));
  first_since({}, 150);
  EXPECT_EQ(first_since({{8, web(1)}}, 200), "");
}

TEST_F(VmListTest, PublishesXenstoreStatusOnlyWhenChanged) {
  list_.load({});
  const XenstoreStatus unreachable{.version = "0.1.0", .unreachable_since = "t1"};
  list_.update(unreachable);
  commit(list_);
  EXPECT_EQ(parse_xenstore_status(value("xenstore")), unreachable);
  list_.update(unreachable);
  EXPECT_EQ(commit(list_), 0);
  VmList restarted("a", "boot1");
  restarted.load(keys());
  restarted.update(XenstoreStatus{});
  EXPECT_EQ(commit(restarted), 1);
  EXPECT_EQ(parse_xenstore_status(value("xenstore")), XenstoreStatus{});
  EXPECT_EQ(parse_xenstore_status("[7]"), std::nullopt);
}

TEST_F(VmListTest, RepublishesInBatchesAfterEtcdIsWiped) {
  list_.load({});
  Domains domains;
  for (int i = 1; i <= 250; ++i) domains[static_cast<std::uint32_t>(i)] = web(i);
  list_.update(domains, "t1");
  EXPECT_EQ(commit(list_), 3);
  const auto before = std::exchange(etcd_, {});
  EXPECT_THAT(before, SizeIs(251));
  list_.load({});
  EXPECT_EQ(commit(list_), 3);
  EXPECT_EQ(etcd_, before);
  list_.update({}, "t2");
  EXPECT_EQ(commit(list_), 3);
  EXPECT_THAT(etcd_, SizeIs(1));
}

TEST_F(VmListTest, ToleratesUnknownAndMalformedKeys) {
  etcd_ = {{"/vxs/vm/a/" + uuid(1), "not JSON"},
           {"/vxs/vm/a/" + uuid(2), "[1]"},
           {"/vxs/vm/a/last-boot", "{}"},
           {"/vxs/vm/a/unknown-future-key", "x"}};
  list_.load(keys());
  list_.update({{5, web(2)}}, "t1");
  commit(list_);
  EXPECT_EQ(value(uuid(1)), "none");
  EXPECT_EQ(value(uuid(2)), json("web", 5, "t1"));
  EXPECT_EQ(value("unknown-future-key"), "x");
}

TEST_F(VmListTest, DropsGuestValuesOfOlderVersion) {
  const std::string old = R"({"data/key":"secret","domid":5,"name":"web","since":"t1"})";
  for (const char* boot : {"boot1", "boot2"}) {
    etcd_ = {{"/vxs/vm/a/" + uuid(1), old},
             {"/vxs/vm/a/last-boot",
              fmt::format(R"({{"boot":"boot1","vms":{{"{}":{}}}}})", uuid(2), old)}};
    VmList list("a", boot);
    list.load(keys());
    commit(list);
    for (const auto& [key, text] : etcd_) {
      EXPECT_THAT(text, testing::HasSubstr(json("web", 5, "t1"))) << key;
    }
  }
}

TEST_F(VmListTest, RebootLoopsNeitherFillEtcdNorHideOtherVms) {
  list_.load({});
  Domains domains;
  std::size_t bytes = 0;
  int last_update = 0;
  std::uint32_t domid = 0;
  for (int second = 0; second < 600; ++second) {  // the time for which etcd keeps old values
    const Time now = std::chrono::seconds(second);
    ASSERT_LE(second - last_update, 10);
    if (!list_.accepts_domains(now)) continue;
    last_update = second;
    domains.clear();
    for (int i = 0; i < 20; ++i) (domains[++domid] = web(i)).disks = {std::string(3'000, 'd')};
    list_.update(domains, format_timestamp(second));
    const Batch batch = list_.next(now);
    ASSERT_GE(batch.puts.size(), domains.size());
    for (const auto& put : batch.puts) bytes += put.key.size() + put.value.size();
  }
  EXPECT_LT(bytes, 6u << 20);
}

TEST_F(VmListTest, EscapesNamesAndLimitsLastBootSize) {
  VmEntry vm{.uuid = uuid(1), .domid = 5, .since = "t1", .name = {}};
  vm.name = "a\"},\xff\x1b[31m\n";
  vm.pool_disks = {"d"};
  const auto parsed = parse_vm(vm.uuid, vm_to_json(vm));
  ASSERT_TRUE(parsed);
  EXPECT_EQ(parsed->pool_disks, vm.pool_disks);
  EXPECT_EQ(parsed->domid, 5u);
  EXPECT_EQ(parsed->name, "a\"},\xEF\xBF\xBD\x1b[31m\n");
  EXPECT_EQ(vm_to_json(vm).find('\n'), std::string::npos);
  LastBoot last_boot{.boot_id = "b", .vms = std::vector<VmEntry>(5'000, vm)};
  for (int i = 0; i < 5'000; ++i) last_boot.vms[static_cast<std::size_t>(i)].uuid = uuid(i);
  const std::string text = last_boot_to_json(last_boot);
  EXPECT_LT(text.size(), 600'000u);
  EXPECT_GT(parse_last_boot(text)->vms.size(), 2'000u);
}

PoolStore host(std::string name, std::int64_t heartbeat_age, std::vector<VmEntry> vms) {
  LeaderKey leader;
  leader.time = "2026-12-20T11:10:00Z";
  return {.name = std::move(name),
          .leader = leader,
          .vms = std::move(vms),
          .read_at = parse_timestamp(leader.time).value() + heartbeat_age};
}
VmEntry vm(int number, std::string name, std::string since) {
  return {.uuid = uuid(number), .domid = 5, .since = std::move(since), .name = std::move(name)};
}

TEST(PoolVms, FindsDuplicateOnReachableHostsUnlessMigrating) {
  const VmEntry old = vm(1, "web", "2026-12-20T11:00:00Z");
  const VmEntry other = vm(1, "web", "2026-12-20T11:08:00Z");
  const std::vector<PoolStore> hosts{host("a", 1, {old, vm(2, "db", old.since)}),
                                     host("b", 2, {other}), host("c", 3, {})};
  const auto duplicates = find_duplicate_vms(hosts);
  ASSERT_THAT(duplicates, SizeIs(1));
  EXPECT_TRUE(duplicates[0].has_same_uuid);
  ASSERT_THAT(duplicates[0].instances, SizeIs(2));
  EXPECT_EQ(duplicates[0].instances[0].vm->uuid, uuid(1));
  EXPECT_EQ(duplicates[0].instances[0].host->name, "a");
  EXPECT_EQ(duplicates[0].instances[1].host->name, "b");
  EXPECT_EQ(duplicates[0].seconds, 120);
  const auto has_no_duplicates = [&](const PoolStore& second) {
    return find_duplicate_vms({host("a", 1, {old}), second}).empty();
  };
  EXPECT_TRUE(has_no_duplicates(host("b", 60, {other})));  // host b is unreachable
  EXPECT_TRUE(has_no_duplicates(host("b", 1, {vm(1, "web", "2026-12-20T11:09:30Z")})));
  EXPECT_TRUE(has_no_duplicates(host("b", 1, {vm(1, "web--incoming", other.since)})));
  EXPECT_TRUE(has_no_duplicates(host("b", 1, {vm(1, "web--migratedaway", other.since)})));
  EXPECT_FALSE(has_no_duplicates(host("b", 1, {other})));
}

TEST(PoolVms, FindsDuplicateByNameOrDisk) {
  const auto with_disk = [](int number, const std::string& name, const std::string& disk) {
    VmEntry entry = vm(number, name, "2026-12-20T11:00:00Z");
    entry.disks = {disk};
    return entry;
  };
  const VmEntry web = with_disk(1, "web", "dm:1");
  const auto count = [&web](const VmEntry& second) {
    return find_duplicate_vms({host("a", 1, {web}), host("b", 1, {second})}).size();
  };
  EXPECT_EQ(count(with_disk(2, "web", "dm:1")), 1u);
  EXPECT_EQ(count(with_disk(2, "web", "dm:2")), 1u);
  EXPECT_EQ(count(with_disk(2, "db", "dm:1")), 1u);
  EXPECT_EQ(count(with_disk(2, "db", "dm:2")), 0u);
  EXPECT_EQ(count(with_disk(1, "web--incoming", "dm:1")), 0u);
  // Xen's block script already checks the disks within one host.
  EXPECT_THAT(find_duplicate_vms({host("a", 1, {web, with_disk(2, "db", "dm:1")})}), IsEmpty());
  // A guest cannot hide by rebooting more than once a minute.
  VmEntry rebooted = vm(2, "web", "2026-12-20T11:09:55Z");
  EXPECT_EQ(count(rebooted), 0u);
  rebooted.first_since = web.since;
  EXPECT_EQ(count(rebooted), 1u);
}

TEST(PoolVms, PatternMatchesNameOrUuid) {
  const VmEntry entry = vm(1, "web-1", "");
  for (const std::string pattern : {"", "web-1", "web*", "*1", "00000000-*"}) {
    EXPECT_TRUE(matches_pattern(entry, pattern)) << pattern;
  }
  EXPECT_FALSE(matches_pattern(entry, "web"));
}

}  // namespace
}  // namespace vxs::test
