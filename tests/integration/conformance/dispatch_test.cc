// Tests for the rules that apply to all message types (conformance section B0). IDs in test names
// refer to docs/internals/conformance.md.
#include "tests/integration/conformance/fixture.hh"

namespace vxs::conformance {
namespace {

using namespace std::string_literals;

class Dispatch : public Conformance {};

/// Returns each message type that has a handler, with a well-formed payload.
std::vector<std::pair<Type, std::string>> sample_requests() {
  return {{kControl, zstrings({"help"})},
          {kDirectory, zstrings({"/"})},
          {kRead, zstrings({"/"})},
          {kGetPerms, zstrings({"/"})},
          {kTransactionStart, zstrings({""})},
          {kTransactionEnd, zstrings({"T"})},
          {kIntroduce, zstrings({"5", "1", "1"})},
          {kRelease, zstrings({"5"})},
          {kGetDomainPath, zstrings({"5"})},
          {kWrite, zstrings({"/dispatch"})},
          {kMkdir, zstrings({"/dispatch"})},
          {kRm, zstrings({"/dispatch"})},
          {kSetPerms, zstrings({"/", "n0"})},
          {kIsDomainIntroduced, zstrings({"0"})},
          {kResume, zstrings({"5"})},
          {kSetTarget, zstrings({"5", "6"})},
          {kResetWatches, zstrings({""})},
          {kDirectoryPart, zstrings({"/", "0"})},
          {kGetFeature, ""},
          {kSetFeature, zstrings({"5", "0"})},
          {kGetQuota, ""},
          {kSetQuota, zstrings({"5", "nodes", "1000"})}};
}

TEST_F(Dispatch, B0_1_UnhandledTypesAreEnosys) {
  Client client = connect();
  for (const std::uint32_t type : {15U, 16U, 20U, 27U, 28U, 65535U, 0xffffffffU}) {
    EXPECT_EQ(client.request(type, ""), "!ENOSYS") << type;
    EXPECT_EQ(client.request(type, zstrings({"/"}), 99), "!ENOSYS")
        << type << ": the type is checked first";
  }
}

TEST_F(Dispatch, B0_1_B0_2_UnknownTransactionIsEnoentForAllTypes) {
  Client client = connect();
  for (const auto& [type, payload] : sample_requests()) {
    EXPECT_EQ(client.request(type, payload, 4711), "!ENOENT") << type_name(type);
    EXPECT_EQ(client.request(type, "", 4711), "!ENOENT")
        << type_name(type) << ": tx_id is checked first";
  }
}

TEST_F(Dispatch, B0_1_WatchAndUnwatchIgnoreButEchoTransactionId) {
  Client client = connect();
  EXPECT_EQ(client.request(kWatch, {test_path(), "t"}, 4711), kOk);
  EXPECT_EQ(client.request(kUnwatch, {test_path(), "t"}, 4711), kOk);
}

TEST_F(Dispatch, B0_1_TransactionsOfOtherConnectionsAreUnknown) {
  Client owner = connect();
  Client other = connect();
  const std::uint32_t tx = owner.start();
  EXPECT_EQ(other.read("/", tx), "!ENOENT");
  EXPECT_EQ(other.commit(tx), "!ENOENT");
  EXPECT_EQ(owner.commit(tx), kOk);
}

TEST_F(Dispatch, B0_3_A4_SocketsMayUseEveryPrivilegedType) {
  Client client = connect();
  for (const auto& [type, payload] : sample_requests()) {
    EXPECT_NE(client.request(type, payload), "!EACCES") << type_name(type);
    EXPECT_NE(client.request(type, ""), "!EACCES") << type_name(type);
  }
}

TEST_F(Dispatch, B0_4_ErrorPayloadIsNulTerminatedName) {
  Client client = connect();
  const Frame frame = client.call(kRead, zstrings({test_path()}));
  EXPECT_EQ(frame.type, static_cast<std::uint32_t>(kError));
  EXPECT_EQ(frame.payload, "ENOENT\0"s);
}

TEST_F(Dispatch, B0_5_SuccessWithoutDataIsOk) {
  Client client = connect();
  EXPECT_EQ(client.write(test_path(), ""), "OK\0"s);
  EXPECT_EQ(client.read(test_path()), "");
  EXPECT_EQ(client.request(kDirectory, {test_path()}), "");
}

TEST_F(Dispatch, B0_6_J2_ReplyOver4096IsE2big) {
  Client client = connect();
  // 63 names of 64 bytes plus their NULs take 4095 bytes. One more name exceeds the limit.
  for (int i = 0; i < 63; ++i) {
    ASSERT_EQ(client.mkdir(test_path("/") + std::string(62, 'n') + std::to_string(10 + i)), kOk);
  }
  EXPECT_EQ(client.request(kDirectory, {test_path()}).size(), 63U * 65U);
  ASSERT_EQ(client.mkdir(test_path("/") + std::string(62, 'n') + std::to_string(10 + 63)), kOk);
  EXPECT_EQ(client.request(kDirectory, {test_path()}), "!E2BIG");
}

TEST_F(Dispatch, B0_7_SingleArgumentRequiresExactlyOneTrailingNul) {
  Client client = connect();
  for (const Type type : {kRead, kDirectory, kGetPerms, kMkdir, kRm}) {
    for (const auto& payload : {""s, "/tool"s, "/tool\0\0"s, "/tool\0x"s, "/to\0ol\0"s}) {
      EXPECT_EQ(client.request(type, payload), "!EINVAL") << type_name(type);
    }
  }
  for (const Type type :
       {kTransactionEnd, kRelease, kResume, kIsDomainIntroduced, kGetDomainPath}) {
    for (const auto& payload : {""s, "5"s, "5\0\0"s, "5\0x"s}) {
      EXPECT_EQ(client.request(type, payload), "!EINVAL") << type_name(type);
    }
  }
}

TEST_F(Dispatch, B0_8_RequestEventsPrecedeReply) {
  Client client = connect();
  ASSERT_EQ(client.watch(test_path(), "t"), kOk);
  const auto expect_event_then_reply = [&](Type type, const std::string& payload) {
    client.send({type, 77, 0, payload});
    EXPECT_EQ(client.receive(), (Frame{kWatchEvent, 0, 0, zstrings({test_path(), "t"})}))
        << type_name(type);
    EXPECT_EQ(client.receive(), (Frame{type, 77, 0, kOk})) << type_name(type);
  };
  expect_event_then_reply(kMkdir, zstrings({test_path()}));
  expect_event_then_reply(kWrite, zstrings({test_path()}) + "v");
  expect_event_then_reply(kSetPerms, zstrings({test_path(), "n0"}));
  expect_event_then_reply(kRm, zstrings({test_path()}));
}

TEST_F(Dispatch, B0_8_CommitEventsPrecedeReply) {
  Client client = connect();
  ASSERT_EQ(client.watch(test_path(), "t"), kOk);
  const std::uint32_t tx = client.start();
  ASSERT_EQ(client.write(test_path(), "x", tx), kOk);
  client.send({kTransactionEnd, 5, tx, zstrings({"T"})});
  EXPECT_EQ(client.receive(), (Frame{kWatchEvent, 0, 0, zstrings({test_path(), "t"})}));
  EXPECT_EQ(client.receive(), (Frame{kTransactionEnd, 5, tx, kOk}));
}

TEST_F(Dispatch, B0_8_WatchReplyPrecedesInitialEvent) {
  Client client = connect();
  client.send({kWatch, 1, 0, zstrings({test_path(), "t"})});
  EXPECT_EQ(client.receive(), (Frame{kWatch, 1, 0, kOk}));
  EXPECT_EQ(client.receive(), (Frame{kWatchEvent, 0, 0, zstrings({test_path(), "t"})}));
}

TEST_F(Dispatch, B0_10_FailedRequestHasNoEffect) {
  Client client = connect();
  ASSERT_EQ(client.mkdir(test_path()), kOk);
  const std::string before = client.request(kDirectoryPart, {test_path(), "0"});
  EXPECT_EQ(client.write(test_path("/new//bad"), "x"), "!EINVAL");
  EXPECT_EQ(client.rm(test_path("/missing/child")), "!ENOENT");
  EXPECT_EQ(client.set_perms(test_path("/missing"), "n0"), "!ENOENT");
  EXPECT_EQ(client.set_perms(test_path(), "n0 q1"), "!EINVAL");
  EXPECT_EQ(client.request(kDirectoryPart, {test_path(), "0"}), before);
}

}  // namespace
}  // namespace vxs::conformance
