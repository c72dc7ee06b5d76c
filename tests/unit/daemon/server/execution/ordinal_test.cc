// Tests which request each journal record marks as executed. After a restart, a marked request only
// has its reply sent again. Any other request is executed again.
#include "tests/unit/daemon/server/lifecycle/lifecycle_fixture.hh"

namespace vxs::test {
namespace {

using store::RequestId;
using testing::ElementsAre;

class Ordinals : public LifecycleTest {
 protected:
  /// Returns the request IDs in the records appended since the previous call.
  std::vector<RequestId> executed_requests() {
    std::vector<RequestId> ids(journal.requests.begin() + static_cast<std::ptrdiff_t>(seen_),
                               journal.requests.end());
    seen_ = journal.requests.size();
    return ids;
  }
  RequestId last_request_id(const daemon::Connection& connection) {
    return {connection.id(), connection.ordinal};
  }
  static constexpr RequestId kNoRequest{};

 private:
  std::size_t seen_ = journal.requests.size();
};

TEST_F(Ordinals, CountAllRequestsPerConnection) {
  auto& other = socket();
  EXPECT_EQ(write(*dom0, "/a", "1"), "OK");
  EXPECT_EQ(executed_requests(), (std::vector{RequestId{dom0->id(), 1}}));
  EXPECT_EQ(read(*dom0, "/a"), "1");
  EXPECT_EQ(read(other, "/none"), "ENOENT");
  EXPECT_EQ(write(*dom0, "/a", "2"), "OK");
  EXPECT_EQ(write(other, "/a", "3"), "OK");
  EXPECT_THAT(executed_requests(), ElementsAre(RequestId{dom0->id(), 3}, RequestId{other.id(), 2}));
}

TEST_F(Ordinals, CommitAndConflictRecordsReferToTransactionEnd) {
  EXPECT_EQ(write(*dom0, "/a", "1"), "OK");
  (void)executed_requests();
  for (const bool conflict : {false, true}) {
    const auto tx =
        static_cast<std::uint32_t>(std::stoul(call(*dom0, wire::kTransactionStart, {""})));
    (void)call(*dom0, wire::kRead, {"/a"}, tx);
    (void)call(*dom0, wire::kWrite, std::string_view(zstrings({"/b"}) + "x"), tx);
    if (conflict) {
      auto& other = socket();
      EXPECT_EQ(write(other, "/a", "2"), "OK");
      (void)executed_requests();
    }
    EXPECT_EQ(call(*dom0, wire::kTransactionEnd, {"T"}, tx), conflict ? "EAGAIN" : "OK");
    EXPECT_THAT(executed_requests(), ElementsAre(last_request_id(*dom0)));
  }
}

TEST_F(Ordinals, OnlyLastRecordMarksRequestAsExecuted) {
  hypervisor.create_domain(5, 1);
  EXPECT_EQ(write(*dom0, "/a", "1"), "OK");
  (void)executed_requests();
  // The first record adds the domain, and the second sets the permissions.
  EXPECT_EQ(set_perms(*dom0, "/a", {"n5"}), "OK");
  EXPECT_THAT(executed_requests(), ElementsAre(kNoRequest, last_request_id(*dom0)));
  // Two records: keep the existing domain's quota, set the global one.
  EXPECT_EQ(call(*dom0, wire::kSetQuota, {"nodes", "55"}), "OK");
  EXPECT_THAT(executed_requests(), ElementsAre(kNoRequest, last_request_id(*dom0)));
  // Two records: add the domain, introduce it.
  hypervisor.create_domain(6, 1);
  EXPECT_EQ(introduce(6), "OK");
  EXPECT_THAT(executed_requests(), ElementsAre(kNoRequest, last_request_id(*dom0)));
  // Two records: rebind the port, then reset the session.
  EXPECT_EQ(introduce(6), "OK");
  EXPECT_THAT(executed_requests(), ElementsAre(kNoRequest, last_request_id(*dom0)));
  EXPECT_EQ(introduce(5), "OK");
  (void)executed_requests();
  EXPECT_EQ(call(*dom0, wire::kSetTarget, {"6", "5"}), "OK");
  EXPECT_THAT(executed_requests(), ElementsAre(last_request_id(*dom0)));
  // Three records: remove the domain's node, clear its stub domain's target, remove the domain.
  const RequestId clean_up{core->domains.find(5)->connection, 0};
  EXPECT_EQ(release(5), "OK");
  EXPECT_THAT(executed_requests(), ElementsAre(clean_up, kNoRequest, last_request_id(*dom0)));
}

TEST_F(Ordinals, QueryThatAddsDomainIsNotMarkedAsExecuted) {
  hypervisor.create_domain(5, 1);
  EXPECT_EQ(call(*dom0, wire::kGetFeature, {"5"}), "15");
  EXPECT_THAT(executed_requests(), ElementsAre(kNoRequest));
}

TEST_F(Ordinals, RingWatchRecordsReferToTheirRequests) {
  auto& guest5 = guest(5);
  (void)executed_requests();
  EXPECT_EQ(watch(guest5, "/", "t"), "OK");
  EXPECT_THAT(executed_requests(), ElementsAre(last_request_id(guest5)));
  EXPECT_EQ(call(guest5, wire::kUnwatch, {"/", "t"}), "OK");
  EXPECT_THAT(executed_requests(), ElementsAre(last_request_id(guest5)));
  EXPECT_EQ(call(guest5, wire::kResetWatches, {""}), "OK");
  EXPECT_THAT(executed_requests(), ElementsAre(last_request_id(guest5)));
}

TEST_F(Ordinals, DaemonInitiatedRecordsHaveNoRequest) {
  auto& guest5 = guest(5);
  (void)executed_requests();
  server().disable_ring(guest5);  // Records a refusal and a reset.
  EXPECT_THAT(executed_requests(), ElementsAre(kNoRequest, kNoRequest));
  destroy_domain(5);
  EXPECT_THAT(executed_requests(), testing::Each(kNoRequest));
}

TEST_F(Ordinals, TransactionOfReleasedDomainIsRecordedBeforeTheRelease) {
  auto& guest5 = guest(5);
  EXPECT_EQ(put("/own", {"n5"}), "OK");
  const auto tx = static_cast<TxId>(std::stoul(call(guest5, wire::kTransactionStart, {""})));
  EXPECT_EQ(call(guest5, wire::kMkdir, {"/own/a"}, tx), "OK");
  const RequestId for_guest{guest5.id(), 0};  // the clean-up, and then the transaction
  (void)executed_requests();
  EXPECT_EQ(release(5), "OK");
  EXPECT_THAT(executed_requests(), ElementsAre(for_guest, for_guest, last_request_id(*dom0)));
}

TEST_F(Ordinals, DeferredResetIsRecordedBeforeNextWatch) {
  auto& guest5 = guest(5);
  (void)executed_requests();
  journal.append_errno = ENOSPC;
  server().reset_ring(guest5);
  journal.append_errno = 0;
  EXPECT_EQ(watch(guest5, "/", "t"), "OK");
  EXPECT_THAT(executed_requests(), ElementsAre(kNoRequest, last_request_id(guest5)));
}

}  // namespace
}  // namespace vxs::test
