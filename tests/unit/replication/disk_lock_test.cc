// Tests the format of a disk lock, and the rules that decide who may hold it.
#include "replication/locks/disk_lock.hh"

#include <gmock/gmock.h>

#include "replication/locks/lock_store.hh"

namespace vxs::replication {
namespace {

Holder holder_on(const std::string& host, const std::string& uuid = "u1") {
  return {.host = host, .boot_id = "b", .id = host + uuid, .uuid = uuid, .since = 1, .vm = "web 1"};
}

// Returns the host whose holder prevents the claim, or "" if the claim is granted.
std::string blocker(const Holders& holders, Holder claim, bool is_receiver) {
  if (is_receiver) claim.state = Holder::State::kIncoming;
  const Holder* const conflict = find_conflict(holders, claim);
  return conflict == nullptr ? "" : conflict->host;
}

TEST(DiskLockRule, LockBelongsToOneHost) {
  EXPECT_EQ(blocker({}, holder_on("a"), false), "");
  EXPECT_EQ(blocker({holder_on("a")}, holder_on("a", "u2"), false), "");
  EXPECT_EQ(blocker({holder_on("a")}, holder_on("b", "u2"), false), "a");
}

// After a restore, one of these servers may belong to the other cluster.
TEST(DiskLockRule, AsksEveryMachineThatRunsEtcd) {
  LockView view;
  view.voters = {{.name = "voter", .urls = {"https://voter:2379"}}};
  view.machines = {{.name = "server", .address = "192.0.2.1:7000", .runs_etcd = true},
                   {.name = "client", .address = "192.0.2.2:7000"},
                   {.name = "invalid", .runs_etcd = true},
                   {.name = "simulated", .address = "127.0.0.1:7000", .runs_etcd = true}};
  std::vector<std::string> urls;
  for (const EtcdMember& server : etcd_machines(view)) urls.push_back(server.urls.at(0));
  EXPECT_THAT(urls, testing::ElementsAre("https://voter:2379", "https://192.0.2.1:2379"));
}

TEST(DiskLockRule, UnknownMachineRejoinsByHandOnlyIfAllOthersDid) {
  const PoolMachine by_hand{.name = "a"}, added{.name = "b", .is_registered_by_hand = false};
  EXPECT_TRUE(is_registered_by_hand({by_hand, added}, "a"));
  EXPECT_FALSE(is_registered_by_hand({by_hand, added}, "b"));
  EXPECT_FALSE(is_registered_by_hand({by_hand, added}, "unknown"));
  EXPECT_TRUE(is_registered_by_hand({by_hand}, "unknown"));
  EXPECT_FALSE(is_registered_by_hand({}, "unknown"));
}

TEST(DiskLockRule, SameNameAndUuidDoNotMakeAReceiver) {
  EXPECT_EQ(blocker({holder_on("a")}, holder_on("b"), false), "a");
  // Nor may the sender's host start the VM again once the receiver has joined.
  EXPECT_EQ(blocker({holder_on("a"), holder_on("b")}, holder_on("a"), false), "b");
}

TEST(DiskLockRule, ReceiverSharesOnlyWithItsSender) {
  EXPECT_EQ(blocker({holder_on("a")}, holder_on("b"), true), "");
  EXPECT_EQ(blocker({holder_on("a")}, holder_on("b", "u2"), true), "a");
  EXPECT_EQ(blocker({holder_on("a"), holder_on("a", "u2")}, holder_on("b"), true), "a");
  EXPECT_EQ(blocker({holder_on("a"), holder_on("b")}, holder_on("c"), true), "b");
}

TEST(DiskLockRule, NumberOfHoldersIsLimited) {
  EXPECT_EQ(blocker(Holders(kMaxHolders, holder_on("a")), holder_on("a"), false), "a");
}

TEST(DiskLockFormat, VmNameCannotSetAField) {
  Holder holder = holder_on("a");
  holder.vm = "x state=saved host=b vm=y";
  EXPECT_EQ(parse_holder("later=1 " + format_holder(holder)), holder);
}

TEST(DiskLockFormat, RoundTripsAndRejectsMalformedValues) {
  const Holders holders{holder_on("a"), holder_on("b")};
  EXPECT_EQ(parse_holders(format_holders(holders)), holders);
  EXPECT_EQ(parse_holders(""), Holders{});
  const std::string line = format_holder(holder_on("a"));
  for (const std::string& value :
       {std::string("garbage"), line + "\ngarbage", line + "\x1b[2J", line.substr(0, 20),
        std::string("host= boot=b id=i uuid=u since=1 state=running vm=v"),
        std::string("host=a boot=b id=i uuid=u since=9223372036854775807 state=running vm=v")}) {
    EXPECT_EQ(parse_holders(value), std::nullopt) << value;
  }
}

}  // namespace
}  // namespace vxs::replication
