// Tests malformed requests, and requests at the limits of the protocol.
#include <cerrno>
#include <limits>

#include "tests/support/daemon/quota_fixture.hh"

namespace vxs::test {
namespace {

using testing::ElementsAre;
using testing::IsEmpty;

class InvalidRequests : public QuotaTest {
 protected:
  struct Case {
    std::uint32_t type;
    std::string payload;
    std::string error = "EINVAL";
  };
  void expect_errors(daemon::Connection& client, std::initializer_list<Case> cases) {
    const Seq before = journal.last_seq() - journal.refusals.size();
    for (const Case& request : cases) {
      EXPECT_EQ(call(client, request.type, request.payload), request.error)
          << request.type << ' ' << testing::PrintToString(request.payload);
    }
    EXPECT_EQ(journal.last_seq() - journal.refusals.size(), before);
  }
};

TEST_F(InvalidRequests, MalformedGuestRequestsHaveNoEffect) {
  expect_errors(guest, {{wire::kDirectoryPart, zstrings({"a"})},
                        {wire::kDirectoryPart, zstrings({"a", "0", "extra"})},
                        {wire::kDirectoryPart, zstrings({"a//b", "0"})},
                        {wire::kSetPerms, zstrings({"a//b", "n5"})},
                        {wire::kSetPerms, zstrings({"a", "n" + std::to_string(kDomIdAny)})},
                        {wire::kWatch, zstrings({"a", "t", "-1"})},
                        {wire::kUnwatch, zstrings({"a//b", "t"})},
                        {wire::kTransactionEnd, zstrings({"X"})},
                        {wire::kTransactionEnd, zstrings({"T"}), "ENOENT"}});
}

TEST_F(InvalidRequests, MalformedDomainRequestsHaveNoEffect) {
  expect_errors(dom0, {{wire::kSetTarget, zstrings({"x", "5"})},
                       {wire::kSetTarget, zstrings({"5", "x"})},
                       {wire::kIsDomainIntroduced, zstrings({"x"})},
                       {wire::kGetFeature, zstrings({"5", "6"})},
                       {wire::kGetFeature, zstrings({"x"})},
                       {wire::kSetFeature, zstrings({"5"})},
                       {wire::kSetFeature, zstrings({"x", "1"})},
                       {wire::kSetFeature, zstrings({"5", "x"})},
                       {wire::kSetFeature, zstrings({"5", "1024"})},
                       {wire::kGetQuota, "nodes"},
                       {wire::kGetQuota, zstrings({"5", "nodes", "extra"})},
                       {wire::kGetQuota, zstrings({"x", "nodes"})},
                       {wire::kGetQuota, zstrings({"65535", "nodes"}), "ENOENT"},
                       {wire::kGetQuota, zstrings({"unknown"})},
                       {wire::kSetQuota, zstrings({"nodes"})},
                       {wire::kSetQuota, zstrings({"5", "nodes", "1", "extra"})},
                       {wire::kSetQuota, zstrings({"x", "nodes", "1"})},
                       {wire::kSetQuota, zstrings({"unknown", "1"})},
                       {wire::kSetQuota, zstrings({"nodes", "x"})}});
}

TEST_F(InvalidRequests, InvalidCommitFlagLeavesTransactionOpen) {
  const auto id = start(guest);
  ASSERT_EQ(write(guest, "a", "1", id), "OK");
  EXPECT_EQ(end(guest, id, "TT"), "EINVAL");
  EXPECT_EQ(end(guest, id), "OK");
  EXPECT_EQ(read(guest, "a"), "1");
}

TEST_F(InvalidRequests, DirectoryPartListsNamesFromOffset) {
  ASSERT_EQ(mkdir(guest, "d/a"), "OK");
  ASSERT_EQ(mkdir(guest, "d/b"), "OK");
  const std::string reply = call(guest, wire::kDirectoryPart, zstrings({"d", "2"}));
  EXPECT_EQ(reply.substr(reply.find('\0') + 1), "b");
}

TEST_F(InvalidRequests, PathsStayLimitedWithoutPathQuota) {
  set_quota(5, "path-max", 0);
  EXPECT_EQ(read(guest, std::string(protocol::kGuestPathLimit, 'p')), "ENOENT");
  EXPECT_EQ(read(guest, std::string(protocol::kGuestPathLimit + 1, 'p')), "EINVAL");
}

TEST_F(InvalidRequests, TransactionIdsSkipZeroAndOpenTransactionsWhenTheyWrap) {
  constexpr TxId kLast = std::numeric_limits<TxId>::max();
  guest.next_tx = 1;
  ASSERT_EQ(start(guest), 1U);
  guest.next_tx = kLast;
  EXPECT_EQ(start(guest), kLast);
  EXPECT_EQ(start(guest), 2U);
}

TEST_F(InvalidRequests, LargeDirectoryRepliesAreOnlyForSockets) {
  server.delivery().set_large_directory_replies(true);
  for (int i = 0; i < 5; ++i) {
    ASSERT_EQ(mkdir(dom0, fmt::format("/local/domain/5/{}{}", i, std::string(999, 'n'))), "OK");
  }
  EXPECT_EQ(call(guest, wire::kDirectory, zstrings({"/local/domain/5"})), "E2BIG");
  send_request(dom0, wire::kDirectory, zstrings({"/local/domain/5"}));
  const auto reply = protocol::decode_outgoing_frame(dom0.outbox.sendable());
  EXPECT_EQ(reply.header.type, wire::kDirectory);
  EXPECT_EQ(reply.payload.size(), 5 * 1001U);
}

TEST_F(InvalidRequests, WatchRequestsHaveNoEffectWhileJournalFails) {
  ASSERT_EQ(watch(guest, "a", "t"), "OK");
  const auto id = start(guest);
  journal.append_errno = EDQUOT;
  send_request(guest, wire::kWatch, zstrings({"b", "t"}));
  EXPECT_THAT(take_output(guest), ElementsAre("ENOSPC"));
  expect_errors(guest, {{wire::kUnwatch, zstrings({"a", "t"}), "ENOSPC"},
                        {wire::kResetWatches, "", "ENOSPC"}});
  journal.append_errno = 0;
  ASSERT_EQ(write(dom0, "/local/domain/5/a", ""), "OK");
  ASSERT_EQ(write(dom0, "/local/domain/5/b", ""), "OK");
  EXPECT_THAT(take_output(guest), ElementsAre("event a t"));
  EXPECT_EQ(end(guest, id), "OK");
}

TEST_F(InvalidRequests, RemovalFiresNoWatchOnMissingDescendant) {
  ASSERT_EQ(mkdir(guest, "d/existing"), "OK");
  ASSERT_EQ(watch(guest, "d/missing", "t"), "OK");
  ASSERT_EQ(call(dom0, wire::kRm, zstrings({"/local/domain/5/d"})), "OK");
  EXPECT_THAT(take_output(guest), IsEmpty());
}

TEST_F(InvalidRequests, SpecialNodeOwnedByGuestIsNotCharged) {
  ASSERT_EQ(set_perms(dom0, "@releaseDomain", {"n5"}), "OK");
  set_quota(5, "node-size", 1);
  EXPECT_EQ(set_perms(guest, "@releaseDomain", {"r5"}), "OK");
  const auto id = start(guest);
  ASSERT_EQ(call(guest, wire::kSetPerms, zstrings({"@releaseDomain", "b5"}), id), "OK");
  ASSERT_EQ(write(dom0, "/other", ""), "OK");
  EXPECT_EQ(end(guest, id), "OK");
  check_accounting();
}

TEST_F(InvalidRequests, WatchIgnoresUnknownTransactionId) {
  EXPECT_EQ(call(guest, wire::kWatch, zstrings({"a", "t"}), 77), "OK");
}

}  // namespace
}  // namespace vxs::test
