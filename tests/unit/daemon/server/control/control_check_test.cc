// Tests that CONTROL check detects inconsistencies (conformance H2). Each test injects one kind of
// mismatch through public interfaces. The tree's internal counters are not covered, because they
// cannot be corrupted from outside.
//
// IDs such as H2 in test names refer to docs/internals/conformance.md.
#include "tests/support/daemon/quota_fixture.hh"

namespace vxs::test {
namespace {

using testing::ElementsAre;
using testing::HasSubstr;

class ControlCheck : public QuotaTest {
 protected:
  ControlCheck() {
    EXPECT_EQ(watch(guest, "/local/domain/5", "t"), "OK");
    check_accounting();
  }
  /// Expects `finding` in both the reply and the error log.
  void expect_finding(const std::string& finding) {
    observer.errors.clear();
    EXPECT_EQ(control({"check"}), finding + "\n");
    EXPECT_THAT(observer.errors, ElementsAre("control check: " + finding));
  }
};

TEST_F(ControlCheck, H2_ReportsGenerationAboveLatestSeq) {
  ASSERT_EQ(write(dom0, "/new", "1"), "OK");
  ASSERT_EQ(write(dom0, "/new", "2"), "OK");
  const Seq newest = head.seq();
  ASSERT_TRUE(head.commit({}, newest - 1, 0));
  expect_finding(fmt::format("/new: generation {} is greater than the latest sequence number {}",
                             newest, newest - 1));
  ASSERT_TRUE(head.commit({}, newest, 0));
  check_accounting();
}

TEST_F(ControlCheck, H2_ReportsNodeAccountingMismatch) {
  guest.account->add_nodes(1, 30);
  observer.errors.clear();
  EXPECT_THAT(control({"check"}), HasSubstr("domain 5: node accounting mismatch: recorded 2 ("));
  EXPECT_THAT(observer.errors,
              ElementsAre(HasSubstr("domain 5: node accounting mismatch: recorded 2 (")));
  guest.account->add_nodes(-1, -30);
  check_accounting();
}

TEST_F(ControlCheck, H2_ReportsWatchAccountingMismatch) {
  guest.account->add_watches(1, 10);
  expect_finding(
      "domain 5: accounting mismatch: recorded watches 2 (26 bytes), transactions 0 (0 bytes), "
      "queue 0 bytes; actual 1 (16 bytes), 0 (0 bytes), 0 bytes");
  guest.account->add_watches(-1, -10);
  check_accounting();
}

TEST_F(ControlCheck, H2_ReportsTransactionAccountingMismatch) {
  guest.account->add_transactions(1, 100);
  expect_finding(
      "domain 5: accounting mismatch: recorded watches 1 (16 bytes), transactions 1 (100 bytes), "
      "queue 0 bytes; actual 1 (16 bytes), 0 (0 bytes), 0 bytes");
  guest.account->add_transactions(-1, -100);
  check_accounting();
}

TEST_F(ControlCheck, H2_ReportsQueueAccountingMismatch) {
  guest.account->add_queued(10);
  expect_finding(
      "domain 5: accounting mismatch: recorded watches 1 (16 bytes), transactions 0 (0 bytes), "
      "queue 10 bytes; actual 1 (16 bytes), 0 (0 bytes), 0 bytes");
  guest.account->add_queued(-10);
  check_accounting();
}

TEST_F(ControlCheck, H2_ReportsWrongCountsEvenIfTheBytesAgree) {
  guest.account->add_watches(1, 0);
  EXPECT_THAT(control({"check"}), HasSubstr("recorded watches 2 (16 bytes)"));
  guest.account->add_watches(-1, 0);
  guest.account->add_transactions(1, 0);
  EXPECT_THAT(control({"check"}), HasSubstr("transactions 1 (0 bytes)"));
  guest.account->add_transactions(-1, 0);
  for (const auto& [nodes, bytes] : {std::pair(1, 0), {0, 1}}) {
    guest.account->add_nodes(nodes, bytes);
    EXPECT_THAT(control({"check"}), HasSubstr("node accounting mismatch"));
    guest.account->add_nodes(-nodes, -bytes);
  }
}

TEST_F(ControlCheck, H2_ReportsNodesOfAnOwnerWithoutAnAccount) {
  ASSERT_EQ(mkdir(dom0, "/a"), "OK");
  head.set_ledger(nullptr);
  ASSERT_EQ(set_perms(dom0, "/a", {"n9"}), "OK");
  EXPECT_THAT(control({"check"}),
              HasSubstr("domain 9: node accounting mismatch: recorded 0 (0 bytes)"));
}

TEST_F(ControlCheck, H2_ManyFindingsAreLimitedAndFitIntoTheReply) {
  for (int i = 0; i < 30; ++i) ASSERT_EQ(mkdir(dom0, fmt::format("/{:x<300}", i)), "OK");
  ASSERT_TRUE(head.commit({}, 1, 0));
  EXPECT_GT(control({"check"}).size(), protocol::kMaxPayload - 10);
  EXPECT_EQ(observer.errors.size(), 20U);
}

}  // namespace
}  // namespace vxs::test
