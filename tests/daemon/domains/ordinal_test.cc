// Tests which request each journal record marks as executed. After a restart, a marked request only
// has its reply sent again. Any other request is executed again.
#include "tests/daemon/domains/life_fixture.hh"

namespace vxs::test {
namespace {

using store::RequestId;
using testing::ElementsAre;

class Ordinals : public LifeTest {
 protected:
  /// Returns the request ids in the records appended since the previous call.
  std::vector<RequestId> carried_out() {
    std::vector<RequestId> news(journal.requests.begin() + static_cast<std::ptrdiff_t>(seen_),
                                journal.requests.end());
    seen_ = journal.requests.size();
    return news;
  }
  RequestId last_of(const daemon::Connection& connection) {
    return {connection.id(), connection.ordinal};
  }
  static constexpr RequestId kNone{};

 private:
  std::size_t seen_ = journal.requests.size();
};

TEST_F(Ordinals, CountAllRequestsPerConnection) {
  auto& other = socket();
  EXPECT_EQ(write(*dom0, "/a", "1"), "OK");
  EXPECT_EQ(carried_out(), (std::vector{RequestId{dom0->id(), 1}}));
  EXPECT_EQ(read(*dom0, "/a"), "1");
  EXPECT_EQ(read(other, "/none"), "ENOENT");
  EXPECT_EQ(write(*dom0, "/a", "2"), "OK");
  EXPECT_EQ(write(other, "/a", "3"), "OK");
  EXPECT_THAT(carried_out(), ElementsAre(RequestId{dom0->id(), 3}, RequestId{other.id(), 2}));
}

TEST_F(Ordinals, CommitAndConflictRecordsReferToTransactionEnd) {
  EXPECT_EQ(write(*dom0, "/a", "1"), "OK");
  (void)carried_out();
  for (const bool conflict : {false, true}) {
    const auto tx =
        static_cast<std::uint32_t>(std::stoul(call(*dom0, wire::kTransactionStart, {""})));
    (void)call(*dom0, wire::kRead, {"/a"}, tx);
    (void)call(*dom0, wire::kWrite, std::string_view(zstrings({"/b"}) + "x"), tx);
    if (conflict) {
      auto& other = socket();
      EXPECT_EQ(write(other, "/a", "2"), "OK");
      (void)carried_out();
    }
    EXPECT_EQ(call(*dom0, wire::kTransactionEnd, {"T"}, tx), conflict ? "EAGAIN" : "OK");
    EXPECT_THAT(carried_out(), ElementsAre(last_of(*dom0)));
  }
}

TEST_F(Ordinals, OnlyLastRecordMarksRequestAsExecuted) {
  hypervisor.make(5, 1);
  EXPECT_EQ(write(*dom0, "/a", "1"), "OK");
  (void)carried_out();
  // The first record adds the domain, and the second sets the permissions.
  EXPECT_EQ(set_perms(*dom0, "/a", {"n5"}), "OK");
  EXPECT_THAT(carried_out(), ElementsAre(kNone, last_of(*dom0)));
  EXPECT_EQ(call(*dom0, wire::kSetQuota, {"nodes", "55"}), "OK");
  EXPECT_THAT(carried_out(), ElementsAre(last_of(*dom0)));
  // Three records: add the domain, copy the global quota override, introduce the domain.
  hypervisor.make(6, 1);
  EXPECT_EQ(introduce(6), "OK");
  EXPECT_THAT(carried_out(), ElementsAre(kNone, kNone, last_of(*dom0)));
  // Two records: rebind the port, then reset the session.
  EXPECT_EQ(introduce(6), "OK");
  EXPECT_THAT(carried_out(), ElementsAre(kNone, last_of(*dom0)));
  EXPECT_EQ(introduce(5), "OK");
  (void)carried_out();
  EXPECT_EQ(call(*dom0, wire::kSetTarget, {"6", "5"}), "OK");
  EXPECT_THAT(carried_out(), ElementsAre(last_of(*dom0)));
  // Three records: remove the domain's node, clear its stub domain's target, remove the domain.
  EXPECT_EQ(release(5), "OK");
  EXPECT_THAT(carried_out(), ElementsAre(kNone, kNone, last_of(*dom0)));
}

TEST_F(Ordinals, QueryThatAddsDomainIsNotMarkedAsExecuted) {
  hypervisor.make(5, 1);
  EXPECT_EQ(call(*dom0, wire::kGetFeature, {"5"}), "15");
  EXPECT_THAT(carried_out(), ElementsAre(kNone));
}

TEST_F(Ordinals, RingWatchRecordsReferToTheirRequests) {
  auto& one = guest(5);
  (void)carried_out();
  EXPECT_EQ(watch(one, "/", "t"), "OK");
  EXPECT_THAT(carried_out(), ElementsAre(last_of(one)));
  EXPECT_EQ(call(one, wire::kUnwatch, {"/", "t"}), "OK");
  EXPECT_THAT(carried_out(), ElementsAre(last_of(one)));
  EXPECT_EQ(call(one, wire::kResetWatches, {""}), "OK");
  EXPECT_THAT(carried_out(), ElementsAre(last_of(one)));
}

TEST_F(Ordinals, DaemonInitiatedRecordsHaveNoRequest) {
  auto& one = guest(5);
  (void)carried_out();
  server().freeze(one);
  EXPECT_THAT(carried_out(), ElementsAre(kNone));
  kill(5);
  EXPECT_THAT(carried_out(), testing::Each(kNone));
}

TEST_F(Ordinals, DeferredResetIsRecordedBeforeNextWatch) {
  auto& one = guest(5);
  (void)carried_out();
  journal.append_errno = ENOSPC;
  server().reset_ring(one);
  journal.append_errno = 0;
  EXPECT_EQ(watch(one, "/", "t"), "OK");
  EXPECT_THAT(carried_out(), ElementsAre(kNone, last_of(one)));
}

}  // namespace
}  // namespace vxs::test
