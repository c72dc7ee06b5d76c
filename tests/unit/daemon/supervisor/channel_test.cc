// Tests for the message channel between the supervisor and the daemon.
#include <gtest/gtest.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cstring>

#include "daemon/supervisor/protocol/channel.hh"

namespace vxs::supervisor {
namespace {

class ChannelTest : public ::testing::Test {
 protected:
  ChannelTest() {
    auto pair = Channel::make_pair();
    local_ = Channel(std::move(pair->first));
    peer_ = Channel(std::move(pair->second));
  }
  static int no_fd(const std::string&) { return -1; }
  Channel local_;
  Channel peer_;
  Message message_;
};

TEST_F(ChannelTest, RoundTripsAllMessageFields) {
  const Descriptor file(::memfd_create("file", MFD_CLOEXEC));
  ASSERT_EQ(::write(file.get(), "x", 1), 1);
  local_.queue(Message{.type = MessageType::kKeep,
                       .flags = 3,
                       .value = ~std::uint64_t{0},
                       .extra = 5,
                       .name = std::string(kMaxNameSize, 'n')});
  EXPECT_FALSE(local_.send_pending([&](const std::string&) { return file.get(); }));
  ASSERT_EQ(peer_.receive(message_), Channel::ReceiveResult::kMessage);
  EXPECT_EQ(message_.type, MessageType::kKeep);
  EXPECT_EQ(message_.flags, 3);
  EXPECT_EQ(message_.value, ~std::uint64_t{0});
  EXPECT_EQ(message_.extra, 5U);
  EXPECT_EQ(message_.name, std::string(kMaxNameSize, 'n'));
  char byte = 0;
  EXPECT_EQ(::pread(message_.fd.get(), &byte, 1, 0), 1);
  EXPECT_EQ(peer_.receive(message_), Channel::ReceiveResult::kWouldBlock);
}

TEST_F(ChannelTest, SkipsQueuedMessageWhoseDescriptorWasReleased) {
  local_.queue(Message{.type = MessageType::kKept, .name = "released"});
  local_.queue(Message{.type = MessageType::kStart, .value = 1});
  EXPECT_FALSE(local_.send_pending(no_fd));
  ASSERT_EQ(peer_.receive(message_), Channel::ReceiveResult::kMessage);
  EXPECT_EQ(message_.type, MessageType::kStart);
}

TEST_F(ChannelTest, QueuesMessagesInOrderWhenSocketIsFull) {
  constexpr std::uint64_t kMessageCount = 5000;
  for (std::uint64_t i = 0; i < kMessageCount; ++i) {
    local_.queue(Message{.type = MessageType::kAlive, .value = i});
  }
  ASSERT_TRUE(local_.send_pending(no_fd));
  for (std::uint64_t i = 0; i < kMessageCount; ++i) {
    if (peer_.receive(message_) == Channel::ReceiveResult::kWouldBlock) {
      (void)local_.send_pending(no_fd);
      ASSERT_EQ(peer_.receive(message_), Channel::ReceiveResult::kMessage);
    }
    ASSERT_EQ(message_.value, i);
  }
  EXPECT_FALSE(local_.has_pending());
}

// If the peer closes its socket with unread data, the kernel reports ECONNRESET before it delivers
// the messages that are still queued.
TEST_F(ChannelTest, ReceivesPendingMessagesAfterConnectionReset) {
  local_.queue(Message{.type = MessageType::kStart});
  (void)local_.send_pending(no_fd);
  peer_.queue(Message{.type = MessageType::kRelease, .name = "last"});
  (void)peer_.send_pending(no_fd);
  peer_ = Channel();
  local_.queue(Message{.type = MessageType::kStart});
  EXPECT_FALSE(local_.send_pending(no_fd));
  ASSERT_EQ(local_.receive(message_), Channel::ReceiveResult::kMessage);
  EXPECT_EQ(message_.name, "last");
  EXPECT_EQ(local_.receive(message_), Channel::ReceiveResult::kClosed);
}

TEST_F(ChannelTest, DeliversMessageWithoutDescriptorAtFdLimit) {
  const Descriptor file(::memfd_create("file", MFD_CLOEXEC));
  local_.queue(Message{.type = MessageType::kAccepted, .name = "client-1"});
  (void)local_.send_pending([&](const std::string&) { return file.get(); });
  rlimit before{};
  ::getrlimit(RLIMIT_NOFILE, &before);
  const rlimit zero_limit{0, before.rlim_max};
  ::setrlimit(RLIMIT_NOFILE, &zero_limit);
  const auto received = peer_.receive(message_);
  ::setrlimit(RLIMIT_NOFILE, &before);
  ASSERT_EQ(received, Channel::ReceiveResult::kMessage);
  EXPECT_EQ(message_.name, "client-1");
  EXPECT_FALSE(message_.fd);
}

TEST_F(ChannelTest, IgnoresExtensionsFromNewerVersion) {
  struct {
    std::uint16_t version = kProtocolVersion + 1, type = 77, flags = 0, name_size = 3;
    std::uint64_t value = 8, extra = 0;
    char name_and_extension[11] = "abc-later!";
  } packet;
  ASSERT_GT(::send(local_.fd(), &packet, sizeof(packet), 0), 0);
  ASSERT_EQ(peer_.receive(message_), Channel::ReceiveResult::kMessage);
  EXPECT_EQ(message_.type, static_cast<MessageType>(77));
  EXPECT_EQ(message_.name, "abc");
}

TEST_F(ChannelTest, RejectsMalformedMessages) {
  ASSERT_EQ(::send(local_.fd(), "short", 5, 0), 5);
  EXPECT_EQ(peer_.receive(message_), Channel::ReceiveResult::kMalformed);
  local_.queue(Message{.type = MessageType::kKept, .name = "a:b"});
  (void)local_.send_pending([](const std::string&) { return STDIN_FILENO; });
  EXPECT_EQ(peer_.receive(message_), Channel::ReceiveResult::kMalformed);
  std::uint16_t long_name[12] = {1, 19, 0, 1};
  ASSERT_GT(::send(local_.fd(), long_name, sizeof(long_name), 0), 0);
  EXPECT_EQ(peer_.receive(message_), Channel::ReceiveResult::kMalformed);
}

TEST(MessageNames, MustBeValidSystemdFdNames) {
  EXPECT_TRUE(is_valid_name("client-18446744073709551615"));
  EXPECT_TRUE(is_valid_name("wire-area.2_x"));
  for (const std::string name : {"", "a:b", "a b", "a\n", "a/b"}) {
    EXPECT_FALSE(is_valid_name(name)) << name;
  }
  EXPECT_FALSE(is_valid_name(std::string(kMaxNameSize + 1, 'n')));
}

TEST(MessageNames, EncodeClientNumber) {
  EXPECT_EQ(client_name(17), "client-17");
  EXPECT_EQ(client_number(client_name(~std::uint64_t{0})), ~std::uint64_t{0});
  for (const std::string name : {"", "listen", "client-", "client-x", "client-1x", "client--1",
                                 "client-18446744073709551616"}) {
    EXPECT_EQ(client_number(name), std::nullopt) << name;
  }
}

}  // namespace
}  // namespace vxs::supervisor
