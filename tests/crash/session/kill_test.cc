// Kills a server that uses a session area at random times, and checks that its successor continues
// without any effect on the peers. VXS_SIZE sets the number of kills.
#include <gtest/gtest.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include <chrono>
#include <csignal>
#include <cstdio>
#include <cstdlib>

#include "tests/crash/session/peer.hh"
#include "tests/support/daemon/session_area.hh"
#include "tests/support/long_run.hh"

namespace vxs::daemon::test {
namespace {

using Clock = std::chrono::steady_clock;

constexpr std::uint64_t kConnections = 4;

class SessionKill : public testing::Test {
 protected:
  void SetUp() override {
    auto area = make_area();
    area_.reset(::dup(area->fd()));
    for (std::uint64_t id = 0; id < kConnections; ++id) {
      SocketPair pair = make_socket_pair();
      if (id >= 2) {  // a small send buffer forces partial sends
        const int size = 6000;
        ASSERT_EQ(::setsockopt(pair.local.get(), SOL_SOCKET, SO_SNDBUF, &size, sizeof size), 0);
      }
      sockets_.push_back(pair.local.get());
      server_sockets_.push_back(std::move(pair.local));
      peers_.emplace_back(std::move(pair.peer), id);
      ASSERT_TRUE(area->open_slot({.connection = id, .descriptor = id, .peer = {}}).has_value());
    }
  }
  pid_t start(std::uint64_t seed) {
    const pid_t child = ::fork();
    if (child != 0) return child;
    ::prctl(PR_SET_PDEATHSIG, SIGKILL);
    const std::string error = EchoServer(area_.get(), sockets_, seed).run();
    std::fprintf(stderr, "echo: %s\n", error.c_str());
    ::_exit(3);
  }
  /// Runs a server and kills it after `lifetime`, measured from the fork if `from_fork` is set and
  /// from the adoption of the area otherwise. If `send_requests` is false, stops as soon as all
  /// outstanding replies have arrived. Returns false on any error.
  bool run_server(std::uint64_t seed, Clock::duration lifetime, bool from_fork,
                  bool send_requests) {
    const RawArea raw(area_.get());
    const std::uint64_t before = raw.header().restarts;
    const pid_t child = start(seed);
    bool ok = child > 0;
    bool timer_started = from_fork;
    const auto fork_time = Clock::now();
    auto until = fork_time + (from_fork ? lifetime : std::chrono::seconds(30));
    while (ok && Clock::now() < until && (send_requests || has_pending())) {
      for (Peer& peer : peers_) ok = ok && peer.pump(random_, send_requests);
      if (timer_started || raw.header().restarts == before) continue;
      timer_started = true;
      until = Clock::now() + lifetime;
    }
    ::kill(child, SIGKILL);
    int status = 0;
    ::waitpid(child, &status, 0);
    for (const Peer& peer : peers_) EXPECT_EQ(peer.error(), "");
    EXPECT_TRUE(WIFSIGNALED(status)) << "the server detected an inconsistency";
    return ok && WIFSIGNALED(status);
  }
  bool has_pending() const {
    for (const Peer& peer : peers_) {
      if (peer.has_pending()) return true;
    }
    return false;
  }
  /// Counts the kills that happened after a system call but before its result was recorded.
  void count_unrecorded_io() {
    const RawArea raw(area_.get());
    for (std::uint32_t index = 0; index < kConnections; ++index) {
      const auto& control = raw.control(index);
      int peek_offset = 0;
      socklen_t length = sizeof peek_offset;
      ::getsockopt(sockets_[control.descriptor], SOL_SOCKET, SO_PEEK_OFF, &peek_offset, &length);
      if (control.peek_base != 0 &&
          control.peek_base - static_cast<unsigned>(peek_offset) != control.in_end) {
        ++unrecorded_receives_;
      }
      if (control.send_start == control.out_sent && control.send.msg_len > 0) ++unrecorded_sends_;
    }
  }

  Descriptor area_;
  std::vector<Descriptor> server_sockets_;
  std::vector<int> sockets_;
  std::vector<Peer> peers_;
  std::mt19937_64 random_{support::run_seed(20261122)};
  int unrecorded_receives_ = 0;
  int unrecorded_sends_ = 0;
};

TEST_F(SessionKill, NoBytesLostDuplicatedOrReordered) {
  const int kills = support::run_size(200);
  for (int i = 0; i < kills; ++i) {
    const auto lifetime = std::chrono::microseconds(i % 50 == 0 ? 30'000 : random_() % 3000);
    ASSERT_TRUE(run_server(random_(), lifetime, i % 8 == 0, true)) << "at kill " << i;
    count_unrecorded_io();
  }
  // The last server replies to all outstanding requests.
  ASSERT_TRUE(run_server(random_(), std::chrono::seconds(60), false, false));
  EXPECT_FALSE(has_pending());
  std::uint64_t replies = 0;
  for (const Peer& peer : peers_) replies += peer.reply_count();
  std::printf("%d kills, %llu requests; killed after a receive %d times, after a send %d times\n",
              kills, static_cast<unsigned long long>(replies), unrecorded_receives_,
              unrecorded_sends_);
  EXPECT_GT(replies, static_cast<std::uint64_t>(kills));
}

}  // namespace
}  // namespace vxs::daemon::test
