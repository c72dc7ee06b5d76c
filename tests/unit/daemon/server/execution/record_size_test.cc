// Tests the bound on journal write amplification: a record takes at most twice the size of the
// requests that produced it, plus 200 bytes, for any kind of request. The replies and overwrites in
// a transaction's record are additional; transaction_recorder_test.cc tests their limits.
#include <map>
#include <random>

#include "tests/unit/daemon/server/lifecycle/lifecycle_fixture.hh"

namespace vxs::test {
namespace {

/// Returns a relative path of `depth` one-letter components.
std::string deep_path(std::size_t depth, char first = 'a') {
  std::string path(1, first);
  for (std::size_t i = 1; i < depth; ++i) path += "/a";
  return path;
}

class RecordSize : public LifecycleTest {
 protected:
  static constexpr DomId kGuest = 30'000;
  static constexpr std::uint64_t kLargeIncarnation = std::uint64_t{1}
                                                     << 34;  // realistic after years of uptime

  RecordSize() {
    core->clock.now_us = 1'800'000'000'000'000;
    dom0->set_process(dom0->peer().pid, "xenstore-write!");
    guest_ = &add_guest(kGuest);
    EXPECT_EQ(put("/local/domain/" + std::to_string(kGuest), {"n" + std::to_string(kGuest)}), "OK");
  }

  daemon::Connection& add_guest(DomId domid) {
    hypervisor.create_domain(domid, 1, kLargeIncarnation + domid);
    core->domains.apply(store::DomainDiscovered{.domid = domid,
                                                .incarnation = kLargeIncarnation + domid,
                                                .handle = {1},
                                                .unique_id = kLargeIncarnation + domid});
    EXPECT_EQ(introduce(domid), "OK");
    return *rings.rings.at(domid).connection;
  }

  /// Executes a request and checks the size of each resulting record against the bound.
  std::string checked_call(daemon::Connection& client, std::uint32_t type, std::string_view payload,
                           std::uint32_t tx_id = 0) {
    const std::size_t before = journal.frame_sizes.size();
    std::string reply = call(client, type, payload, tx_id);
    std::size_t bytes = protocol::kHeaderSize + payload.size();
    if (tx_id != 0) bytes = transaction_bytes_[tx_id] += bytes;
    for (std::size_t i = before; i < journal.frame_sizes.size(); ++i) {
      EXPECT_LE(journal.frame_sizes[i], 2 * bytes + 200) << "for " << bytes << " bytes of requests";
    }
    return reply;
  }
  std::string checked_write(daemon::Connection& client, const std::string& path,
                            const std::string& value, std::uint32_t tx_id = 0) {
    return checked_call(client, wire::kWrite, zstrings({path}) + value, tx_id);
  }
  std::uint32_t start(daemon::Connection& client) {
    const auto id = static_cast<std::uint32_t>(
        std::stoul(checked_call(client, wire::kTransactionStart, zstrings({""}))));
    transaction_bytes_[id] = protocol::kHeaderSize + 1;
    return id;
  }
  std::string end(daemon::Connection& client, std::uint32_t tx_id) {
    return checked_call(client, wire::kTransactionEnd, zstrings({"T"}), tx_id);
  }

  daemon::Connection* guest_ = nullptr;
  std::map<std::uint32_t, std::size_t> transaction_bytes_;
};

TEST_F(RecordSize, Bug_DeepPathOfNewNodes) {
  EXPECT_EQ(checked_call(*guest_, wire::kMkdir, zstrings({deep_path(900)})), "OK");
  EXPECT_EQ(checked_write(*dom0, "/" + deep_path(1500), "v"), "OK");
  EXPECT_EQ(read(*dom0, "/" + deep_path(1500)), "v");
}

TEST_F(RecordSize, Bug_TransactionWithManyWrites) {
  const std::uint32_t id = start(*dom0);
  for (char first = 'b'; first <= 'z'; ++first) {
    EXPECT_EQ(checked_write(*dom0, deep_path(100, first), "v", id), "OK");
  }
  EXPECT_EQ(end(*dom0, id), "OK");
}

// The relative path `a` expands to /local/domain/30000/a in the record.
TEST_F(RecordSize, TransactionWithShortRequests) {
  const std::uint32_t id = start(*guest_);
  for (char name = 'a'; name <= 'z'; ++name) {
    EXPECT_EQ(checked_write(*guest_, std::string(1, name), "", id), "OK");
    EXPECT_EQ(checked_write(*guest_, std::string(1, name), "1", id), "OK");
    EXPECT_EQ(checked_call(*guest_, wire::kSetPerms,
                           zstrings({std::string(1, name), "n30000", "r1"}), id),
              "OK");
    EXPECT_EQ(checked_call(*guest_, wire::kMkdir, zstrings({std::string(1, name) + "/a/b"}), id),
              "OK");
    EXPECT_EQ(checked_call(*guest_, wire::kRm, zstrings({std::string(1, name)}), id), "OK");
  }
  EXPECT_EQ(end(*guest_, id), "OK");
}

TEST_F(RecordSize, AttemptRecord) {
  EXPECT_EQ(checked_write(*guest_, "x", "1"), "OK");
  const std::uint32_t id = start(*guest_);
  EXPECT_EQ(checked_call(*guest_, wire::kRead, zstrings({"x"}), id), "1");
  EXPECT_EQ(checked_call(*guest_, wire::kMkdir, zstrings({deep_path(800)}), id), "OK");
  EXPECT_EQ(checked_write(*guest_, "x", "2"), "OK");
  EXPECT_EQ(end(*guest_, id), "EAGAIN");
}

TEST_F(RecordSize, PermissionLists) {
  for (DomId domid = 1; domid < 10; ++domid) (void)add_guest(domid);
  std::string list = zstrings({"/local", "n0"});
  while (list.size() < 4000) list += zstrings({"r" + std::to_string(1 + list.size() % 9)});
  EXPECT_EQ(checked_call(*dom0, wire::kSetPerms, list), "OK");
  EXPECT_EQ(checked_call(*guest_, wire::kMkdir, zstrings({"p"})), "OK");
  EXPECT_EQ(
      checked_call(*guest_, wire::kSetPerms, zstrings({"p", "n30000", "r1", "r2", "r3", "r4"})),
      "OK");
  EXPECT_EQ(checked_call(*guest_, wire::kMkdir, zstrings({"p/q"})), "OK");
}

// Inherited permission lists do not appear in any request, so they must not inflate the record.
TEST_F(RecordSize, Bug_ManyNodesInheritingLongPermissionLists) {
  constexpr std::size_t kLists = 40;
  for (std::size_t i = 0; i < kLists; ++i) {
    std::string list = zstrings({"/" + std::to_string(i), "n0"});
    for (DomId domid = 0; domid < 50; ++domid) {
      list += zstrings({"r" + std::to_string(1000 * (i + 1) + domid)});
    }
    EXPECT_EQ(checked_write(*dom0, "/" + std::to_string(i), ""), "OK");
    EXPECT_EQ(checked_call(*dom0, wire::kSetPerms, list), "OK");
  }
  const std::uint32_t id = start(*dom0);
  for (std::size_t i = 0; i < 25 * kLists; ++i) {
    const std::string path = "/" + std::to_string(i % kLists) + "/" + std::to_string(i);
    EXPECT_EQ(checked_call(*dom0, wire::kMkdir, zstrings({path}), id), "OK");
  }
  EXPECT_EQ(end(*dom0, id), "OK");
}

TEST_F(RecordSize, Bug_ManyNodesInheritingDistinctPermissionLists) {
  constexpr DomId kOthers = 40;
  for (DomId domid = 1; domid <= kOthers; ++domid) (void)add_guest(20'000 + domid);
  const auto directory = [](int i) {
    return std::string{static_cast<char>('A' + i / 26), static_cast<char>('a' + i % 26)};
  };
  constexpr int kLists = 400;
  for (int i = 0; i < kLists; ++i) {
    std::string list = zstrings({directory(i), "n30000"});
    for (const int other : {i % 40, i / 40, (i + 7) % 40, (i / 40 + 20) % 40}) {
      list += zstrings({"r" + std::to_string(20'001 + other)});
    }
    EXPECT_EQ(checked_write(*guest_, directory(i), ""), "OK");
    EXPECT_EQ(checked_call(*guest_, wire::kSetPerms, list), "OK");
  }
  const std::uint32_t id = start(*guest_);
  for (int i = 0; i < kLists; ++i) {
    EXPECT_EQ(checked_call(*guest_, wire::kMkdir, zstrings({directory(i) + "/x"}), id), "OK");
  }
  EXPECT_EQ(end(*guest_, id), "OK");
}

TEST_F(RecordSize, RequestsThatDoNotModifyTree) {
  EXPECT_EQ(checked_call(*guest_, wire::kWatch, zstrings({"a", "t"})), "OK");
  EXPECT_EQ(checked_call(*guest_, wire::kWatch, zstrings({deep_path(900), std::string(1000, 't')})),
            "OK");
  EXPECT_EQ(checked_call(*guest_, wire::kUnwatch, zstrings({"a", "t"})), "OK");
  EXPECT_EQ(checked_call(*guest_, wire::kResetWatches, zstrings({""})), "OK");
  hypervisor.create_domain(7, 1, kLargeIncarnation);
  EXPECT_EQ(checked_call(*dom0, wire::kIntroduce, zstrings({"7", "1", "3"})), "OK");
  EXPECT_EQ(checked_call(*dom0, wire::kSetTarget, zstrings({"7", "30000"})), "OK");
  EXPECT_EQ(checked_call(*dom0, wire::kControl, zstrings({"quota", "set", "nodes", "9"})), "OK");
  EXPECT_EQ(checked_call(*dom0, wire::kRelease, zstrings({"7"})), "OK");
}

// The clean-up records of a destroyed domain belong to no request, but a guest can cause them at
// will by rebooting.
TEST_F(RecordSize, Bug_CleanupOfDomainReferencedByDeepPath) {
  (void)add_guest(6);
  const std::string domain_path = "/local/domain/" + std::to_string(kGuest);
  EXPECT_EQ(set_perms(*guest_, domain_path, {"n30000", "r6"}), "OK");
  const std::string payload = zstrings({deep_path(900)});
  EXPECT_EQ(checked_call(*guest_, wire::kMkdir, payload), "OK");
  const std::size_t before = journal.frame_sizes.size();
  destroy_domain(6);
  EXPECT_EQ(get_perms(domain_path + "/" + deep_path(900)), "n30000");
  ASSERT_GT(journal.frame_sizes.size(), before);
  for (std::size_t i = before; i < journal.frame_sizes.size(); ++i) {
    EXPECT_LE(journal.frame_sizes[i], 2 * (protocol::kHeaderSize + payload.size()) + 200);
  }
}

// A single clean-up record for all of these paths would not fit into the smallest journal, and
// every attempt to append it would block all writes.
TEST_F(RecordSize, Bug_CleanupOfManyLongPathsIsSplitIntoSeveralRecords) {
  (void)add_guest(6);
  for (int i = 0; i < 1'200; ++i) {
    const std::string path = "/n/" + std::to_string(i) + std::string(1'900, 'n');
    EXPECT_EQ(checked_call(*dom0, wire::kMkdir, zstrings({path})), "OK");
    EXPECT_EQ(checked_call(*dom0, wire::kSetPerms, zstrings({path, "n6"})), "OK");
  }
  const std::size_t before = journal.frame_sizes.size();
  destroy_domain(6);
  ASSERT_GT(journal.frame_sizes.size(), before + 1);
  for (std::size_t i = before; i < journal.frame_sizes.size(); ++i) {
    EXPECT_LE(journal.frame_sizes[i], (1U << 20) + 4'096);
  }
}

TEST_F(RecordSize, RandomRequests) {
  std::mt19937_64 random(13);
  const auto path = [&] {
    std::string text = random() % 4 == 0 ? "/local/domain/30000/" : "";
    for (auto depth = 1 + random() % (random() % 20 == 0 ? 300 : 4); depth > 0; --depth) {
      text += static_cast<char>('a' + random() % 3);
      if (depth > 1) text += '/';
    }
    return text;
  };
  const auto request = [&](daemon::Connection& client, std::uint32_t id) {
    switch (random() % 6) {
      case 0:
        return checked_call(client, wire::kMkdir, zstrings({path()}), id);
      case 1:
        return checked_call(client, wire::kRm, zstrings({path()}), id);
      case 2:
        return checked_call(client, wire::kSetPerms, zstrings({path(), "n30000", "r1"}), id);
      case 3:
        return checked_call(client, wire::kRead, zstrings({path()}), id);
      default:
        return checked_write(client, path(), std::string(random() % 3, 'v'), id);
    }
  };
  std::size_t conflicts = 0;
  for (int round = 0; round < 300 && !HasFailure(); ++round) {
    core->clock.now_us += 1'000'000;  // let the conflict rate limit recover
    (void)server().tick();
    daemon::Connection& client = random() % 2 == 0 ? *guest_ : *dom0;
    const std::uint32_t id = start(client);
    (void)checked_call(client, wire::kRead, zstrings({"/local/domain/30000/z"}), id);
    for (auto requests = random() % 100; requests > 0; --requests) (void)request(client, id);
    (void)request(client, 0);
    if (random() % 4 == 0) (void)checked_write(*guest_, "z", std::to_string(round));
    conflicts += end(client, id) == "EAGAIN" ? 1 : 0;
  }
  EXPECT_GT(conflicts, 10U);
}

}  // namespace
}  // namespace vxs::test
