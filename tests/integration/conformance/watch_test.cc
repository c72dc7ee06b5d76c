// Tests for WATCH, UNWATCH and RESET_WATCHES (B9 to B11). IDs in test names refer to
// docs/internals/conformance.md.
#include "tests/integration/conformance/watcher_fixture.hh"

namespace vxs::conformance {
namespace {

using namespace std::string_literals;

class Watch : public WatcherTest {};
INSTANTIATE_TEST_SUITE_P(Dom0, Watch, WatcherTest::transports(), WatcherTest::name);

TEST_P(Watch, B9_RejectsWrongArgumentCount) {
  for (const auto& payload : {""s, "/a\0"s, "/a\0t"s, "/a\0t\0001\0x\0"s}) {
    EXPECT_EQ(client_.request(kWatch, payload), "!EINVAL");
  }
}

TEST_P(Watch, B9_A19_AcceptsNonNegativeDepth) {
  EXPECT_EQ(client_.watch(test_path(), "a", "0"), kOk);
  EXPECT_EQ(client_.watch(test_path(), "b", "7"), kOk);
  EXPECT_EQ(client_.request(kWatch, {test_path(), "c", "-1"}), "!EINVAL");
  EXPECT_EQ(client_.request(kWatch, {"/bad//path", "c", "-1"}), "!EINVAL");
}

TEST_P(Watch, B9_DetectsDuplicateByCanonicalPathAndToken) {
  ASSERT_EQ(client_.watch("dup", "t"), kOk);
  EXPECT_EQ(client_.request(kWatch, {"dup", "t"}), "!EEXIST");
  EXPECT_EQ(client_.request(kWatch, {"/local/domain/0/dup", "t"}), "!EEXIST");
  EXPECT_EQ(client_.request(kWatch, {"dup", "t", "1"}), "!EEXIST");
  EXPECT_EQ(client_.watch("dup", "other"), kOk);
  Client other = connect();
  EXPECT_EQ(other.watch("dup", "t"), kOk) << "watches belong to their connection";
}

TEST_P(Watch, B9_DuplicateFiresNoInitialEvent) {
  ASSERT_EQ(client_.watch(test_path(), "t"), kOk);
  EXPECT_EQ(client_.request(kWatch, {test_path(), "t"}), "!EEXIST");
  EXPECT_THAT(client_.take_event_paths(), IsEmpty());
}

TEST_P(Watch, B9_InitialEventEchoesPathAsGiven) {
  for (const char* path : {"relative/path", "/absolute/path", "@releaseDomain", "@foo", "/"}) {
    EXPECT_EQ(client_.request(kWatch, {path, "token"}), kOk);
    EXPECT_THAT(client_.drain(), ElementsAre(Event{path, "token"}));
  }
}

TEST_P(Watch, B9_DoesNotRequireExistingNode) {
  EXPECT_EQ(client_.watch(test_path("/does/not/exist"), "t"), kOk);
  EXPECT_EQ(client_.watch("@doesNotExist", "t"), kOk);
}

TEST_P(Watch, B9_K5_TokenIsReturnedByteForByte) {
  std::string all_bytes;
  for (int byte = 1; byte < 256; ++byte) all_bytes.push_back(static_cast<char>(byte));
  for (const auto& token : {all_bytes, ""s, "TOK|0xffff|0001"s}) {
    EXPECT_EQ(client_.request(kWatch, {test_path(), token}), kOk);
    EXPECT_THAT(client_.drain(), ElementsAre(Event{test_path(), token}));
  }
}

TEST_P(Watch, B9_J9_OversizedEventsAreDroppedAndWatchSurvives) {
  const std::string token(4096 - 2 - test_path().size(), 't');
  EXPECT_EQ(client_.request(kWatch, {test_path(), token}), kOk);
  EXPECT_THAT(client_.drain(), ElementsAre(Event{test_path(), token})) << "exactly 4096 bytes";
  // The event for a longer path would exceed 4096 bytes, so it is dropped.
  EXPECT_EQ(client_.write(test_path("/x"), "v"), kOk);
  EXPECT_THAT(client_.drain(), IsEmpty());
  EXPECT_EQ(client_.write(test_path(), "v"), kOk);
  EXPECT_EQ(client_.drain().size(), 1U) << "the watch still works";
}

TEST_P(Watch, B10_UnwatchValidatesArgumentsPathAndToken) {
  ASSERT_EQ(client_.watch(test_path(), "t"), kOk);
  for (const auto& payload :
       {""s, test_path() + "\0"s, test_path() + "\0t"s, test_path() + "\0t\0001\0"s}) {
    EXPECT_EQ(client_.request(kUnwatch, payload), "!EINVAL");
  }
  EXPECT_EQ(client_.unwatch("/bad//path", "t"), "!EINVAL");
  EXPECT_EQ(client_.unwatch(test_path(), "other"), "!ENOENT");
  EXPECT_EQ(client_.unwatch(test_path("/below"), "t"), "!ENOENT");
  EXPECT_EQ(client_.unwatch(test_path(), "t"), kOk);
  EXPECT_EQ(client_.unwatch(test_path(), "t"), "!ENOENT");
  EXPECT_EQ(client_.write(test_path(), "v"), kOk);
  EXPECT_THAT(client_.take_event_paths(), IsEmpty());
}

TEST_P(Watch, B10_RelativeAndAbsolutePathsAreEquivalent) {
  ASSERT_EQ(client_.watch("relative", "t"), kOk);
  EXPECT_EQ(client_.unwatch("/local/domain/0/relative", "t"), kOk);
}

TEST_P(Watch, B10_K2_QueuedEventsStayQueued) {
  ASSERT_EQ(client_.watch(test_path(), "t"), kOk);
  client_.send_bytes(encode({kWrite, 1, 0, zstrings({test_path()}) + "v"}) +
                     encode({kUnwatch, 2, 0, zstrings({test_path(), "t"})}));
  EXPECT_EQ(client_.receive(), (Frame{kWatchEvent, 0, 0, zstrings({test_path(), "t"})}));
  EXPECT_EQ(client_.receive(), (Frame{kWrite, 1, 0, kOk}));
  EXPECT_EQ(client_.receive(), (Frame{kUnwatch, 2, 0, kOk}));
}

TEST_P(Watch, B11_K4_ResetDropsWatchesAndTransactionsForAnyPayload) {
  for (const auto& payload : {""s, "\0"s, "anything"s}) {
    ASSERT_EQ(client_.watch(test_path(), "t"), kOk);
    const std::uint32_t tx = client_.start();
    EXPECT_EQ(client_.request(kResetWatches, payload), kOk);
    EXPECT_EQ(client_.read("/", tx), "!ENOENT");
    EXPECT_EQ(client_.unwatch(test_path(), "t"), "!ENOENT");
    EXPECT_EQ(client_.write(test_path(), "v"), kOk);
    EXPECT_THAT(client_.take_event_paths(), IsEmpty());
  }
}

TEST_P(Watch, B11_J25_XSA484_ResetInsideATransactionDoesNotCrash) {
  const std::uint32_t tx = client_.start();
  ASSERT_EQ(client_.write(test_path(), "v", tx), kOk);
  ASSERT_EQ(client_.watch(test_path(), "t"), kOk);
  EXPECT_EQ(client_.request(kResetWatches, "\0"s, tx), kOk);
  EXPECT_EQ(client_.commit(tx), "!ENOENT");
  EXPECT_EQ(client_.read(test_path()), "!ENOENT");
  EXPECT_EQ(client_.commit(client_.start()), kOk);
}

TEST_P(Watch, B11_J11_ResetLeavesNoIndexEntries) {
  Client other = connect();
  const std::string before = status(other, "watches");
  for (int i = 0; i < 500; ++i) {
    ASSERT_EQ(client_.request(kWatch, {test_path("/") + std::to_string(i % 50), std::to_string(i)}),
              kOk);
  }
  EXPECT_EQ(client_.request(kResetWatches, ""), kOk);
  EXPECT_EQ(status(other, "watches"), before);
  (void)client_.drain();
  for (int i = 0; i < 50; ++i) {
    ASSERT_EQ(client_.write(test_path("/") + std::to_string(i), ""), kOk);
  }
  EXPECT_THAT(client_.take_event_paths(), IsEmpty());
}

TEST_P(Watch, B11_ResetDoesNotAffectOtherConnections) {
  Client other = connect();
  ASSERT_EQ(other.watch(test_path(), "t"), kOk);
  const std::uint32_t tx = other.start();
  EXPECT_EQ(client_.request(kResetWatches, ""), kOk);
  EXPECT_EQ(client_.write(test_path(), "v"), kOk);
  EXPECT_THAT(other.take_event_paths(), ElementsAre(test_path()));
  EXPECT_EQ(other.commit(tx), kOk);
}

TEST_P(Watch, G1_L20_SocketsHaveNoWatchLimit) {
  for (int i = 0; i < 400; ++i) {
    ASSERT_EQ(client_.request(kWatch, {test_path(), std::to_string(i)}), kOk) << i;
  }
  (void)client_.drain();
  ASSERT_EQ(client_.write(test_path(), "v"), kOk);
  EXPECT_EQ(client_.drain().size(), 400U);
}

}  // namespace
}  // namespace vxs::conformance
