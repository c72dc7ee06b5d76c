// Tests for client-visible transaction behaviour (B12, B13 and conformance chapter E). IDs in test
// names refer to docs/internals/conformance.md.
#include "tests/integration/conformance/fixture.hh"

namespace vxs::conformance {
namespace {

using namespace std::string_literals;

class Transaction : public Conformance {
 protected:
  Client client_ = connect();
  Client other_ = connect();
};

TEST_F(Transaction, B12_IdsCountFromOneForEachConnection) {
  EXPECT_EQ(client_.request(kTransactionStart, "\0"s), "1\0"s);
  EXPECT_EQ(client_.request(kTransactionStart, ""), "2\0"s);
  EXPECT_EQ(client_.request(kTransactionStart, "anything"), "3\0"s);
  EXPECT_EQ(other_.request(kTransactionStart, "\0"s), "1\0"s);
}

TEST_F(Transaction, B12_NestedStartIsEbusyAndUnknownIdIsEnoent) {
  const std::uint32_t tx = client_.start();
  EXPECT_EQ(client_.request(kTransactionStart, "\0"s, tx), "!EBUSY");
  EXPECT_EQ(client_.request(kTransactionStart, "\0"s, tx + 1), "!ENOENT");
  EXPECT_EQ(client_.commit(tx), kOk);
}

TEST_F(Transaction, B12_E10_SocketsHaveNoTransactionLimit) {
  for (int i = 0; i < 100; ++i) ASSERT_NE(client_.start(), 0U);
}

TEST_F(Transaction, B13_BadArgumentIsEinvalAndTheTransactionSurvives) {
  const std::uint32_t tx = client_.start();
  ASSERT_EQ(client_.write(test_path(), "v", tx), kOk);
  for (const auto& payload : {""s, "T"s, "\0"s, "X\0"s, "TT\0"s, "T\0T\0"s, "t\0"s}) {
    EXPECT_EQ(client_.request(kTransactionEnd, payload, tx), "!EINVAL");
  }
  EXPECT_EQ(client_.commit(tx), kOk);
  EXPECT_EQ(client_.read(test_path()), "v");
}

TEST_F(Transaction, B13_EndValidatesArgumentBeforeTransactionId) {
  EXPECT_EQ(client_.request(kTransactionEnd, {"X"}), "!EINVAL");
  EXPECT_EQ(client_.request(kTransactionEnd, {"T"}), "!ENOENT");
  EXPECT_EQ(client_.request(kTransactionEnd, {"F"}), "!ENOENT");
}

TEST_F(Transaction, B13_K3_IdIsInvalidAfterEnd) {
  const std::uint32_t tx = client_.start();
  ASSERT_EQ(client_.commit(tx), kOk);
  EXPECT_EQ(client_.commit(tx), "!ENOENT");
  EXPECT_EQ(client_.abort(tx), "!ENOENT");
  EXPECT_EQ(client_.read("/", tx), "!ENOENT");
}

TEST_F(Transaction, E1_ReadsFromSnapshotTakenAtStart) {
  ASSERT_EQ(client_.write(test_path("/a"), "before"), kOk);
  const std::uint32_t tx = client_.start();
  ASSERT_EQ(other_.write(test_path("/a"), "after"), kOk);
  ASSERT_EQ(other_.write(test_path("/new"), "v"), kOk);
  EXPECT_EQ(client_.read(test_path("/a"), tx), "before");
  EXPECT_EQ(client_.read(test_path("/new"), tx), "!ENOENT");
  EXPECT_EQ(client_.list(test_path(), tx), "a");
  EXPECT_EQ(client_.commit(tx), kOk) << "a read-only transaction never conflicts";
}

TEST_F(Transaction, E5_WritesArePrivateUntilCommit) {
  const std::uint32_t tx = client_.start();
  ASSERT_EQ(client_.write(test_path("/a/b"), "v", tx), kOk);
  EXPECT_EQ(client_.read(test_path("/a/b"), tx), "v");
  EXPECT_EQ(client_.list(test_path("/a"), tx), "b");
  EXPECT_EQ(client_.perms(test_path("/a"), tx), "n0");
  EXPECT_EQ(client_.read(test_path("/a/b")), "!ENOENT") << "not visible outside the transaction";
  EXPECT_EQ(other_.read(test_path("/a/b")), "!ENOENT");
  ASSERT_EQ(client_.commit(tx), kOk);
  EXPECT_EQ(other_.read(test_path("/a/b")), "v");
}

TEST_F(Transaction, E5_AbortLeavesNoTrace) {
  ASSERT_EQ(client_.write(test_path("/a"), "v"), kOk);
  const std::string before = client_.request(kDirectoryPart, {test_path(), "0"});
  const std::uint32_t tx = client_.start();
  ASSERT_EQ(client_.rm(test_path("/a"), tx), kOk);
  ASSERT_EQ(client_.write(test_path("/b"), "w", tx), kOk);
  ASSERT_EQ(client_.set_perms(test_path(), "n5", tx), kOk);
  EXPECT_EQ(client_.abort(tx), kOk);
  EXPECT_EQ(client_.request(kDirectoryPart, {test_path(), "0"}), before);
  EXPECT_EQ(client_.perms(test_path()), "n0");
}

TEST_F(Transaction, E5_E6_ReadWriteConflictIsEagainAndEndsTransaction) {
  ASSERT_EQ(client_.write(test_path("/a"), "0"), kOk);
  const std::uint32_t tx = client_.start();
  ASSERT_EQ(client_.read(test_path("/a"), tx), "0");
  ASSERT_EQ(other_.write(test_path("/a"), "1"), kOk);
  ASSERT_EQ(client_.write(test_path("/b"), "x", tx), kOk);
  EXPECT_EQ(client_.commit(tx), "!EAGAIN");
  EXPECT_EQ(client_.commit(tx), "!ENOENT");
  EXPECT_EQ(client_.read(test_path("/b")), "!ENOENT");
  const std::uint32_t retry_tx = client_.start();
  ASSERT_EQ(client_.read(test_path("/a"), retry_tx), "1");
  ASSERT_EQ(client_.write(test_path("/b"), "x", retry_tx), kOk);
  EXPECT_EQ(client_.commit(retry_tx), kOk);
}

TEST_F(Transaction, E2_E4_ConcurrentSiblingCreationDoesNotConflict) {
  ASSERT_EQ(client_.mkdir(test_path()), kOk);
  const std::uint32_t client_tx = client_.start();
  const std::uint32_t other_tx = other_.start();
  ASSERT_EQ(client_.write(test_path("/a"), "1", client_tx), kOk);
  ASSERT_EQ(other_.write(test_path("/b"), "2", other_tx), kOk);
  EXPECT_EQ(client_.commit(client_tx), kOk);
  EXPECT_EQ(other_.commit(other_tx), kOk);
  EXPECT_EQ(client_.list(test_path()), "a b");
}

TEST_F(Transaction, E3_E4_ConflictsOnlyIfReplyWouldDiffer) {
  ASSERT_EQ(client_.write(test_path("/a"), "same"), kOk);
  const std::uint32_t tx = client_.start();
  ASSERT_EQ(client_.read(test_path("/a"), tx), "same");
  ASSERT_EQ(client_.write(test_path("/b"), "x", tx), kOk);
  ASSERT_EQ(other_.write(test_path("/a"), "different"), kOk);
  ASSERT_EQ(other_.write(test_path("/a"), "same"), kOk);
  EXPECT_EQ(client_.commit(tx), kOk);
}

TEST_F(Transaction, E4_BlindWritesBothCommitAndLastWins) {
  ASSERT_EQ(client_.write(test_path("/a"), "0"), kOk);
  const std::uint32_t client_tx = client_.start();
  const std::uint32_t other_tx = other_.start();
  ASSERT_EQ(client_.write(test_path("/a"), "mine", client_tx), kOk);
  ASSERT_EQ(other_.write(test_path("/a"), "theirs", other_tx), kOk);
  EXPECT_EQ(other_.commit(other_tx), kOk);
  EXPECT_EQ(client_.commit(client_tx), kOk);
  EXPECT_EQ(client_.read(test_path("/a")), "mine");
}

TEST_F(Transaction, E4_NewChildConflictsWithDirectoryListing) {
  ASSERT_EQ(client_.mkdir(test_path()), kOk);
  const std::uint32_t tx = client_.start();
  ASSERT_EQ(client_.list(test_path(), tx), "");
  ASSERT_EQ(client_.write(test_path("/x"), "", tx), kOk);
  ASSERT_EQ(other_.write(test_path("/y"), ""), kOk);
  EXPECT_EQ(client_.commit(tx), "!EAGAIN");
}

TEST_F(Transaction, E3_FailedReadCanConflict) {
  ASSERT_EQ(client_.mkdir(test_path()), kOk);
  const std::uint32_t tx = client_.start();
  ASSERT_EQ(client_.read(test_path("/maybe"), tx), "!ENOENT");
  ASSERT_EQ(client_.write(test_path("/b"), "x", tx), kOk);
  ASSERT_EQ(other_.write(test_path("/maybe"), "now"), kOk);
  EXPECT_EQ(client_.commit(tx), "!EAGAIN");
}

TEST_F(Transaction, E7_EndPreservesWatchesAndOtherTransactions) {
  ASSERT_EQ(client_.watch(test_path(), "t"), kOk);
  const std::uint32_t first_tx = client_.start();
  const std::uint32_t second_tx = client_.start();
  ASSERT_EQ(client_.abort(first_tx), kOk);
  EXPECT_EQ(client_.write(test_path(), "v", second_tx), kOk);
  EXPECT_EQ(client_.commit(second_tx), kOk);
  EXPECT_THAT(client_.take_event_paths(), ElementsAre(test_path()));
}

TEST_F(Transaction, E8_J21_XSA421_RemovingNewlyCreatedNodesCommitsAtomically) {
  ASSERT_EQ(client_.mkdir(test_path("/keep")), kOk);
  const std::uint32_t tx = client_.start();
  ASSERT_EQ(client_.write(test_path("/new/a/b"), "v", tx), kOk);
  ASSERT_EQ(client_.write(test_path("/first"), "1", tx), kOk);
  ASSERT_EQ(client_.rm(test_path("/new/a"), tx), kOk);
  ASSERT_EQ(client_.rm(test_path("/new"), tx), kOk);
  ASSERT_EQ(client_.write(test_path("/last"), "2", tx), kOk);
  EXPECT_EQ(client_.commit(tx), kOk);
  EXPECT_EQ(client_.list(test_path()), "keep first last");
  EXPECT_EQ(client_.control({"check"}), "OK");
}

TEST_F(Transaction, E9_E10_SocketsHaveNoTransactionNodeLimit) {
  const std::uint32_t tx = client_.start();
  for (int i = 0; i < 3000; ++i) {
    ASSERT_EQ(client_.write(test_path("/") + std::to_string(i), "v", tx), kOk) << i;
  }
  EXPECT_EQ(client_.commit(tx), kOk);
  EXPECT_EQ(client_.read(test_path("/2999")), "v");
}

TEST_F(Transaction, E11_J15_FailedRequestDoesNotPoisonTransaction) {
  const std::uint32_t tx = client_.start();
  EXPECT_EQ(client_.write("/bad//path", "v", tx), "!EINVAL");
  EXPECT_EQ(client_.rm("/", tx), "!EINVAL");
  EXPECT_EQ(client_.set_perms(test_path("/missing"), "n0", tx), "!ENOENT");
  EXPECT_EQ(client_.write(test_path("/ok"), "v", tx), kOk);
  EXPECT_EQ(client_.commit(tx), kOk);
  EXPECT_EQ(client_.read(test_path("/ok")), "v");
}

TEST_F(Transaction, B23_DomainRequestsTakeEffectImmediately) {
  const std::uint32_t tx = client_.start();
  EXPECT_EQ(client_.request(kSetQuota, std::string_view(zstrings({"77", "nodes", "5"})), tx), kOk);
  EXPECT_EQ(client_.request(kGetDomainPath, std::string_view(zstrings({"5"})), tx),
            "/local/domain/5\0"s);
  ASSERT_EQ(client_.abort(tx), kOk);
  EXPECT_EQ(client_.request(kGetQuota, {"77", "nodes"}), "5\0"s);
}

TEST_F(Transaction, B6_DirectoryPartSeesUncommittedChildren) {
  ASSERT_EQ(client_.mkdir(test_path("/old")), kOk);
  const std::uint32_t tx = client_.start();
  ASSERT_EQ(client_.mkdir(test_path("/new"), tx), kOk);
  const std::string reply =
      client_.request(kDirectoryPart, std::string_view(zstrings({test_path(), "0"})), tx);
  EXPECT_TRUE(reply.ends_with("\0old\0new\0\0"s));
  EXPECT_EQ(client_.commit(tx), kOk);
}

TEST_F(Transaction, K7_L5_DomainCreationCommitsDespiteConcurrentWrites) {
  for (const char* path : {"/local/domain", "/vm", "/libxl"}) ASSERT_EQ(client_.mkdir(path), kOk);
  const std::uint32_t tx = client_.start();
  for (const char* path : {"/local/domain/21", "/vm/u21", "/libxl/21"}) {
    ASSERT_EQ(client_.rm(path, tx), kOk) << "the node is missing but its parent exists";
    ASSERT_EQ(client_.write(path, "", tx), kOk);
    ASSERT_EQ(client_.set_perms(path, "n0 r21", tx), kOk);
  }
  ASSERT_EQ(other_.write("/local/domain/22/name", "busy"), kOk);
  ASSERT_EQ(client_.write("/local/domain/21/name", "guest", tx), kOk);
  EXPECT_EQ(client_.commit(tx), kOk);
  EXPECT_EQ(client_.read("/local/domain/21/name"), "guest");
  EXPECT_EQ(client_.perms("/local/domain/21/name"), "n0 r21");
}

TEST_F(Transaction, K11_ManyTransactionsInterleavedOnOneConnection) {
  ASSERT_EQ(client_.mkdir(test_path()), kOk);
  std::vector<std::uint32_t> open;
  for (int i = 0; i < 64; ++i) open.push_back(client_.start());
  for (const std::uint32_t tx : open) {
    ASSERT_EQ(client_.write(test_path("/") + std::to_string(tx), "v", tx), kOk);
  }
  for (const std::uint32_t tx : open) EXPECT_EQ(client_.commit(tx), kOk);
  for (const std::uint32_t tx : open)
    EXPECT_EQ(client_.read(test_path("/") + std::to_string(tx)), "v");
}

}  // namespace
}  // namespace vxs::conformance
