// Unit tests for the components of the soak test.
#include <gtest/gtest.h>
#include <sys/socket.h>

#include <string>

#include "tests/crash/preserved/link.hh"
#include "tests/crash/preserved/pause_recorder.hh"
#include "tests/crash/preserved/request_tracker.hh"
#include "tests/crash/preserved/resources.hh"
#include "tests/crash/preserved/shared_state.hh"

namespace vxs::test::preserved {
namespace {

using std::chrono::milliseconds;
using support::encode;
using support::Frame;
using support::zstrings;

const std::string kOk("OK\0", 3);

class RequestTrackerTest : public testing::Test {
 protected:
  void queue_request(std::uint32_t type, const std::string& expected) {
    tracker_.queue_request(type, zstrings({"/a"}), 0, [expected](const Frame& reply) {
      return reply.payload == expected ? std::string() : "expected " + expected;
    });
  }
  void send_all() { tracker_.on_sent(tracker_.sendable_bytes(at(0)).size(), at(0)); }
  void reply(std::uint32_t type, const std::string& payload, std::uint32_t req_id = 0) {
    tracker_.on_received(encode({type, req_id, 0, payload}), at(5));
  }
  static Time at(int ms) { return Time{} + milliseconds(ms); }

  std::vector<support::Event> events_;
  RequestTracker tracker_{
      false, [this](const support::Event& event) { events_.push_back(event); }, {}};
};

TEST_F(RequestTrackerTest, AcceptsOrderedRepliesWithInterleavedEvents) {
  queue_request(support::kRead, "1");
  queue_request(support::kWrite, kOk);
  send_all();
  reply(support::kRead, "1");
  tracker_.on_received(encode({support::kWatchEvent, 0, 0, zstrings({"/a", "t"})}), at(5));
  EXPECT_EQ(tracker_.pending_count(), 1U);
  reply(support::kWrite, kOk);
  EXPECT_EQ(tracker_.pending_count(), 0U);
  EXPECT_EQ(events_, (std::vector<support::Event>{{"/a", "t"}}));
}

TEST_F(RequestTrackerTest, DetectsReorderingByPayloadWhenRequestIdIsZero) {
  queue_request(support::kRead, "1");
  queue_request(support::kRead, "2");
  send_all();
  EXPECT_THROW(reply(support::kRead, "2"), Violation);
}

TEST_F(RequestTrackerTest, DetectsUnsolicitedReply) {
  queue_request(support::kRead, "1");
  send_all();
  reply(support::kRead, "1");
  EXPECT_THROW(reply(support::kRead, "1"), Violation);
}

TEST_F(RequestTrackerTest, DetectsReplyToPartiallySentRequest) {
  tracker_.split_next(17, at(100));
  queue_request(support::kRead, "1");
  EXPECT_EQ(tracker_.sendable_bytes(at(0)).size(), 17U);
  send_all();
  EXPECT_FALSE(tracker_.waiting_since().has_value());
  EXPECT_TRUE(tracker_.sendable_bytes(at(99)).empty());
  EXPECT_EQ(tracker_.sendable_bytes(at(100)).size(), 2U);
  EXPECT_THROW(reply(support::kRead, "1"), Violation);
}

TEST_F(RequestTrackerTest, SendsRemainderOfSplitRequest) {
  tracker_.split_next(3, at(100));
  queue_request(support::kRead, "1");
  queue_request(support::kRead, "2");
  std::string sent(tracker_.sendable_bytes(at(0)));
  tracker_.on_sent(sent.size(), at(0));
  EXPECT_EQ(sent.size(), 3U);
  const std::string remainder(tracker_.sendable_bytes(at(100)));
  tracker_.on_sent(remainder.size(), at(100));
  const std::string request = encode({support::kRead, 0, 0, zstrings({"/a"})});
  EXPECT_EQ(sent + remainder, request + request);
  reply(support::kRead, "1");
  reply(support::kRead, "2");
  EXPECT_EQ(tracker_.pending_count(), 0U);
}

TEST_F(RequestTrackerTest, DetectsMismatchedTypeRequestIdOrTransactionId) {
  queue_request(support::kRead, "1");
  send_all();
  EXPECT_THROW(reply(support::kDirectory, "1"), Violation);
  EXPECT_THROW(reply(support::kRead, "1", 9), Violation);
  EXPECT_THROW(tracker_.on_received(encode({support::kRead, 0, 3, "1"}), at(1)), Violation);
}

TEST_F(RequestTrackerTest, DetectsMalformedFramesAndEvents) {
  EXPECT_THROW(tracker_.on_received(std::string(16, 'x'), at(0)), Violation);
  RequestTracker other(false, [](const support::Event&) {}, {});
  EXPECT_THROW(other.on_received(encode({support::kWatchEvent, 0, 0, "/a"}), at(0)), Violation);
}

TEST_F(RequestTrackerTest, TranscriptShowsRecentMessagesAndPendingRequests) {
  queue_request(support::kRead, "1");
  queue_request(support::kMkdir, "1");
  send_all();
  reply(support::kRead, "1");
  tracker_.add_note("killed 1", at(6));
  const std::string transcript = tracker_.transcript();
  EXPECT_NE(transcript.find("> READ"), std::string::npos) << transcript;
  EXPECT_NE(transcript.find("< READ"), std::string::npos) << transcript;
  EXPECT_NE(transcript.find("- killed 1"), std::string::npos) << transcript;
  EXPECT_NE(transcript.find("unanswered: MKDIR"), std::string::npos) << transcript;
}

TEST(CounterPairTest, CountsSuccessfulCommitsOnceAndIgnoresEagain) {
  CounterPair pair;
  for (int n = 0; n < 3; ++n) pair.on_commit_sent();
  EXPECT_EQ(pair.check_value("3", 0), "");
  EXPECT_NE(pair.check_value("4", 0), "");
  pair.on_committed(1);
  pair.on_rejected();
  EXPECT_EQ(pair.check_value("2", 1), "");
  EXPECT_NE(pair.check_value("0", 1), "");
  EXPECT_NE(pair.check_value("3", 1), "");
  EXPECT_NE(pair.check_value("one", 0), "");
  EXPECT_THROW(pair.on_committed(1), Violation);
}

TEST(CounterPairTest, AllowsEitherValueWhenOutcomeIsUnknown) {
  CounterPair pair;
  pair.on_commit_sent();
  pair.on_outcome_unknown();
  EXPECT_EQ(pair.check_value("0", 0), "");
  EXPECT_EQ(pair.check_value("1", 0), "");
  EXPECT_NE(pair.check_value("2", 0), "");
}

TEST(HeartbeatTest, AdvancesOnlyAfterAllWatchersObserveValue) {
  const Time zero{};
  Heartbeat heartbeat;
  EXPECT_TRUE(heartbeat.can_advance());
  heartbeat.add_watcher("w1.1", zero);
  EXPECT_FALSE(heartbeat.can_advance());
  EXPECT_EQ(heartbeat.check_overdue(zero, zero + milliseconds(5), milliseconds(10)), "");
  EXPECT_NE(heartbeat.check_overdue(zero, zero + milliseconds(11), milliseconds(10)), "");
  heartbeat.record_observed("w1.1", 0);
  EXPECT_EQ(heartbeat.check_overdue(zero, zero + milliseconds(11), milliseconds(10)), "");
  EXPECT_TRUE(heartbeat.can_advance());
  EXPECT_EQ(heartbeat.advance(), 1U);
  EXPECT_FALSE(heartbeat.can_advance());
  heartbeat.on_acknowledged(zero + milliseconds(20));
  EXPECT_FALSE(heartbeat.can_advance());
  EXPECT_NE(heartbeat.check_overdue(zero, zero + milliseconds(31), milliseconds(10)), "");
  // Time during which the daemon was down does not count.
  EXPECT_EQ(
      heartbeat.check_overdue(zero + milliseconds(21), zero + milliseconds(31), milliseconds(10)),
      "");
  heartbeat.record_observed("w1.1", 1);
  EXPECT_TRUE(heartbeat.can_advance());
  EXPECT_EQ(heartbeat.check_overdue(zero, zero + milliseconds(31), milliseconds(10)), "");
}

TEST(PauseRecorderTest, RecordsLongestWaitAndRecoveryTimePerKill) {
  const auto at = [](int ms) { return Time{} + milliseconds(ms); };
  PauseRecorder pauses;
  pauses.on_reply(at(0), at(90));  // Ignored: there has been no kill.
  pauses.on_killed(at(100));
  pauses.on_reply(at(99), at(103));
  pauses.on_killed(at(104));  // A kill during recovery extends the same pause.
  pauses.on_reply(at(50), at(108));
  pauses.on_recovered(at(107));
  pauses.on_reply(at(109), at(150));  // Ignored: sent after the daemon recovered.
  pauses.on_killed(at(200));
  pauses.on_recovered(at(202));
  pauses.finish();
  EXPECT_EQ(pauses.max_waits(), (std::vector<double>{8, 0}));
  EXPECT_EQ(pauses.recovery_times(), (std::vector<double>{7, 2}));
}

// Otherwise, a client that got its last reply just before a kill would still count as connected.
TEST(SocketLinkTest, ReportsACloseThatFollowsData) {
  int fds[2];
  ASSERT_EQ(socketpair(AF_UNIX, SOCK_STREAM, 0, fds), 0);
  const auto link = make_socket_link(fds[0]);
  ASSERT_EQ(make_socket_link(fds[1])->send("reply"), 5);
  std::string bytes;
  EXPECT_FALSE(link->receive(bytes));
  EXPECT_EQ(bytes, "reply");
}

TEST(LeakDetectorTest, DetectsGrowthBeyondSlack) {
  LeakDetector detector("process", {.descriptors = 2, .mappings = 10, .resident_kb = 100});
  EXPECT_EQ(detector.add({10, 50, 1000}, 4), "");
  EXPECT_EQ(detector.add({16, 60, 1100}, 8), "");
  EXPECT_NE(detector.add({16, 50, 1000}, 4), "");
  EXPECT_NE(detector.add({10, 61, 1000}, 4), "");
  EXPECT_NE(detector.add({10, 50, 1101}, 4), "");
  ASSERT_TRUE(read_resource_usage(getpid()));
  EXPECT_GT(read_resource_usage(getpid())->descriptors, 2);
  EXPECT_GT(read_resource_usage(getpid())->mappings, 5);
  EXPECT_GT(read_resource_usage(getpid())->resident_kb, 500);
}

}  // namespace
}  // namespace vxs::test::preserved
