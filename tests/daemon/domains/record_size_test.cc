// Tests the bound on journal write amplification: a record takes at most twice the size of the
// requests that produced it, plus 200 bytes, for any kind of request.
#include <map>
#include <random>

#include "tests/daemon/domains/life_fixture.hh"

namespace vxs::test {
namespace {

/// Returns a relative path of `depth` one-letter components.
std::string chain(std::size_t names, char first = 'a') {
  std::string path(1, first);
  for (std::size_t i = 1; i < names; ++i) path += "/a";
  return path;
}

class RecordSize : public LifeTest {
 protected:
  static constexpr DomId kGuest = 30'000;
  static constexpr std::uint64_t kLife = std::uint64_t{1} << 34;  // realistic after years of uptime

  RecordSize() {
    run->clock.now_us = 1'800'000'000'000'000;
    dom0->set_command("xenstore-write!");
    guest_ = &live(kGuest);
    EXPECT_EQ(put("/local/domain/" + std::to_string(kGuest), {"n" + std::to_string(kGuest)}), "OK");
  }

  daemon::Connection& live(DomId domid) {
    hypervisor.make(domid, 1, kLife + domid);
    run->domains.apply(store::DomainKnown{
        .domid = domid, .incarnation = kLife + domid, .handle = {1}, .unique_id = kLife + domid});
    EXPECT_EQ(introduce(domid), "OK");
    return *rings.rings.at(domid).connection;
  }

  /// Executes a request and checks the size of each resulting record against the bound.
  std::string ask(daemon::Connection& who, std::uint32_t type, std::string_view payload,
                  std::uint32_t tx_id = 0) {
    const std::size_t before = journal.frames.size();
    std::string answer = call(who, type, payload, tx_id);
    std::size_t bytes = protocol::kHeaderSize + payload.size();
    if (tx_id != 0) bytes = asked_[tx_id] += bytes;
    for (std::size_t i = before; i < journal.frames.size(); ++i) {
      EXPECT_LE(journal.frames[i], 2 * bytes + 200) << "for " << bytes << " bytes of requests";
    }
    return answer;
  }
  std::string write_by(daemon::Connection& who, const std::string& path, const std::string& value,
                       std::uint32_t tx_id = 0) {
    return ask(who, wire::kWrite, zstrings({path}) + value, tx_id);
  }
  std::uint32_t start(daemon::Connection& who) {
    const auto id =
        static_cast<std::uint32_t>(std::stoul(ask(who, wire::kTransactionStart, zstrings({""}))));
    asked_[id] = protocol::kHeaderSize + 1;
    return id;
  }
  std::string end(daemon::Connection& who, std::uint32_t tx_id) {
    return ask(who, wire::kTransactionEnd, zstrings({"T"}), tx_id);
  }

  daemon::Connection* guest_ = nullptr;
  std::map<std::uint32_t, std::size_t> asked_;
};

TEST_F(RecordSize, Bug_DeepPathOfNewNodes) {
  EXPECT_EQ(ask(*guest_, wire::kMkdir, zstrings({chain(900)})), "OK");
  EXPECT_EQ(write_by(*dom0, "/" + chain(1500), "v"), "OK");
  EXPECT_EQ(read(*dom0, "/" + chain(1500)), "v");
}

TEST_F(RecordSize, Bug_TransactionWithManyWrites) {
  const std::uint32_t id = start(*dom0);
  for (char first = 'b'; first <= 'z'; ++first) {
    EXPECT_EQ(write_by(*dom0, chain(100, first), "v", id), "OK");
  }
  EXPECT_EQ(end(*dom0, id), "OK");
}

// The relative path `a` expands to /local/domain/30000/a in the record.
TEST_F(RecordSize, TransactionWithShortRequests) {
  const std::uint32_t id = start(*guest_);
  for (char name = 'a'; name <= 'z'; ++name) {
    EXPECT_EQ(write_by(*guest_, std::string(1, name), "", id), "OK");
    EXPECT_EQ(write_by(*guest_, std::string(1, name), "1", id), "OK");
    EXPECT_EQ(ask(*guest_, wire::kSetPerms, zstrings({std::string(1, name), "n30000", "r1"}), id),
              "OK");
    EXPECT_EQ(ask(*guest_, wire::kMkdir, zstrings({std::string(1, name) + "/a/b"}), id), "OK");
    EXPECT_EQ(ask(*guest_, wire::kRm, zstrings({std::string(1, name)}), id), "OK");
  }
  EXPECT_EQ(end(*guest_, id), "OK");
}

TEST_F(RecordSize, ConflictRecord) {
  EXPECT_EQ(write_by(*guest_, "x", "1"), "OK");
  const std::uint32_t id = start(*guest_);
  EXPECT_EQ(ask(*guest_, wire::kRead, zstrings({"x"}), id), "1");
  EXPECT_EQ(ask(*guest_, wire::kMkdir, zstrings({chain(800)}), id), "OK");
  EXPECT_EQ(write_by(*guest_, "x", "2"), "OK");
  EXPECT_EQ(end(*guest_, id), "EAGAIN");
}

TEST_F(RecordSize, PermissionLists) {
  for (DomId domid = 1; domid < 10; ++domid) (void)live(domid);
  std::string list = zstrings({"/local", "n0"});
  while (list.size() < 4000) list += zstrings({"r" + std::to_string(1 + list.size() % 9)});
  EXPECT_EQ(ask(*dom0, wire::kSetPerms, list), "OK");
  EXPECT_EQ(ask(*guest_, wire::kMkdir, zstrings({"p"})), "OK");
  EXPECT_EQ(ask(*guest_, wire::kSetPerms, zstrings({"p", "n30000", "r1", "r2", "r3", "r4"})), "OK");
  EXPECT_EQ(ask(*guest_, wire::kMkdir, zstrings({"p/q"})), "OK");
}

// Inherited permission lists do not appear in any request, so they must not inflate the record.
TEST_F(RecordSize, Bug_ManyNodesInheritingLongPermissionLists) {
  constexpr std::size_t kLists = 40;
  for (std::size_t i = 0; i < kLists; ++i) {
    std::string list = zstrings({"/" + std::to_string(i), "n0"});
    for (DomId domid = 0; domid < 50; ++domid) {
      list += zstrings({"r" + std::to_string(1000 * (i + 1) + domid)});
    }
    EXPECT_EQ(write_by(*dom0, "/" + std::to_string(i), ""), "OK");
    EXPECT_EQ(ask(*dom0, wire::kSetPerms, list), "OK");
  }
  const std::uint32_t id = start(*dom0);
  for (std::size_t i = 0; i < 25 * kLists; ++i) {
    const std::string path = "/" + std::to_string(i % kLists) + "/" + std::to_string(i);
    EXPECT_EQ(ask(*dom0, wire::kMkdir, zstrings({path}), id), "OK");
  }
  EXPECT_EQ(end(*dom0, id), "OK");
}

TEST_F(RecordSize, Bug_ManyNodesInheritingDistinctPermissionLists) {
  constexpr DomId kOthers = 40;
  for (DomId domid = 1; domid <= kOthers; ++domid) (void)live(20'000 + domid);
  const auto directory = [](int i) {
    return std::string{static_cast<char>('A' + i / 26), static_cast<char>('a' + i % 26)};
  };
  constexpr int kLists = 400;
  for (int i = 0; i < kLists; ++i) {
    std::string list = zstrings({directory(i), "n30000"});
    for (const int other : {i % 40, i / 40, (i + 7) % 40, (i / 40 + 20) % 40}) {
      list += zstrings({"r" + std::to_string(20'001 + other)});
    }
    EXPECT_EQ(write_by(*guest_, directory(i), ""), "OK");
    EXPECT_EQ(ask(*guest_, wire::kSetPerms, list), "OK");
  }
  const std::uint32_t id = start(*guest_);
  for (int i = 0; i < kLists; ++i) {
    EXPECT_EQ(ask(*guest_, wire::kMkdir, zstrings({directory(i) + "/x"}), id), "OK");
  }
  EXPECT_EQ(end(*guest_, id), "OK");
}

TEST_F(RecordSize, RequestsThatDoNotModifyTree) {
  EXPECT_EQ(ask(*guest_, wire::kWatch, zstrings({"a", "t"})), "OK");
  EXPECT_EQ(ask(*guest_, wire::kWatch, zstrings({chain(900), std::string(1000, 't')})), "OK");
  EXPECT_EQ(ask(*guest_, wire::kUnwatch, zstrings({"a", "t"})), "OK");
  EXPECT_EQ(ask(*guest_, wire::kResetWatches, zstrings({""})), "OK");
  hypervisor.make(7, 1, kLife);
  EXPECT_EQ(ask(*dom0, wire::kIntroduce, zstrings({"7", "1", "3"})), "OK");
  EXPECT_EQ(ask(*dom0, wire::kSetTarget, zstrings({"7", "30000"})), "OK");
  EXPECT_EQ(ask(*dom0, wire::kControl, zstrings({"quota", "set", "nodes", "9"})), "OK");
  EXPECT_EQ(ask(*dom0, wire::kRelease, zstrings({"7"})), "OK");
}

// These records have no request, but a guest can cause them at will by rebooting.
TEST_F(RecordSize, Bug_CleanupOfDomainReferencedByDeepPath) {
  (void)live(6);
  const std::string home = "/local/domain/" + std::to_string(kGuest);
  EXPECT_EQ(set_perms(*guest_, home, {"n30000", "r6"}), "OK");
  const std::string payload = zstrings({chain(900)});
  EXPECT_EQ(ask(*guest_, wire::kMkdir, payload), "OK");
  const std::size_t before = journal.frames.size();
  kill(6);
  EXPECT_EQ(perms_of(home + "/" + chain(900)), "n30000");
  ASSERT_GT(journal.frames.size(), before);
  for (std::size_t i = before; i < journal.frames.size(); ++i) {
    EXPECT_LE(journal.frames[i], 2 * (protocol::kHeaderSize + payload.size()) + 200);
  }
}

// A single record would not fit into the smallest journal, and every attempt to append it would
// block all writes.
TEST_F(RecordSize, Bug_CleanupOfManyLongPathsIsSplitIntoSeveralRecords) {
  (void)live(6);
  for (int i = 0; i < 1'200; ++i) {
    const std::string path = "/n/" + std::to_string(i) + std::string(1'900, 'n');
    EXPECT_EQ(ask(*dom0, wire::kMkdir, zstrings({path})), "OK");
    EXPECT_EQ(ask(*dom0, wire::kSetPerms, zstrings({path, "n6"})), "OK");
  }
  const std::size_t before = journal.frames.size();
  kill(6);
  ASSERT_GT(journal.frames.size(), before + 1);
  for (std::size_t i = before; i < journal.frames.size(); ++i) {
    EXPECT_LE(journal.frames[i], (1U << 20) + 4'096);
  }
}

TEST_F(RecordSize, RandomRequests) {
  std::mt19937_64 random(13);
  const auto path = [&] {
    std::string text = random() % 4 == 0 ? "/local/domain/30000/" : "";
    for (auto names = 1 + random() % (random() % 20 == 0 ? 300 : 4); names > 0; --names) {
      text += static_cast<char>('a' + random() % 3);
      if (names > 1) text += '/';
    }
    return text;
  };
  const auto request = [&](daemon::Connection& who, std::uint32_t id) {
    switch (random() % 6) {
      case 0:
        return ask(who, wire::kMkdir, zstrings({path()}), id);
      case 1:
        return ask(who, wire::kRm, zstrings({path()}), id);
      case 2:
        return ask(who, wire::kSetPerms, zstrings({path(), "n30000", "r1"}), id);
      case 3:
        return ask(who, wire::kRead, zstrings({path()}), id);
      default:
        return write_by(who, path(), std::string(random() % 3, 'v'), id);
    }
  };
  std::size_t conflicts = 0;
  for (int round = 0; round < 300 && !HasFailure(); ++round) {
    run->clock.now_us += 1'000'000;  // let the conflict rate limit recover
    (void)server().tick();
    daemon::Connection& who = random() % 2 == 0 ? *guest_ : *dom0;
    const std::uint32_t id = start(who);
    (void)ask(who, wire::kRead, zstrings({"/local/domain/30000/z"}), id);
    for (auto requests = random() % 100; requests > 0; --requests) (void)request(who, id);
    (void)request(who, 0);
    if (random() % 4 == 0) (void)write_by(*guest_, "z", std::to_string(round));
    conflicts += end(who, id) == "EAGAIN" ? 1 : 0;
  }
  EXPECT_GT(conflicts, 10U);
}

}  // namespace
}  // namespace vxs::test
