// Kills a server that uses a session area at random times, and checks that its successor continues
// without any effect on the peers. VXS_WIRE_KILLS sets the number of kills.
#include <gtest/gtest.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include <chrono>
#include <csignal>
#include <cstdio>
#include <cstdlib>

#include "tests/daemon/session/peer.hh"
#include "tests/daemon/session/support.hh"

namespace vxs::daemon::test {
namespace {

using Clock = std::chrono::steady_clock;

constexpr std::uint64_t kConnections = 4;

class WireKill : public testing::Test {
 protected:
  void SetUp() override {
    auto area = make_area();
    area_.reset(::dup(area->fd()));
    for (std::uint64_t id = 0; id < kConnections; ++id) {
      Pair pair = make_pair();
      if (id >= 2) {  // a small send buffer forces partial sends
        const int size = 6000;
        ASSERT_EQ(::setsockopt(pair.ours.get(), SOL_SOCKET, SO_SNDBUF, &size, sizeof size), 0);
      }
      sockets_.push_back(pair.ours.get());
      ours_.push_back(std::move(pair.ours));
      peers_.emplace_back(std::move(pair.peer), id);
      ASSERT_TRUE(area->open_slot({.connection = id, .descriptor = id, .peer = {}}).has_value());
    }
  }
  pid_t start(std::uint64_t seed) {
    const pid_t child = ::fork();
    if (child != 0) return child;
    ::prctl(PR_SET_PDEATHSIG, SIGKILL);
    const std::string wrong = Echo(area_.get(), sockets_, seed).run();
    std::fprintf(stderr, "echo: %s\n", wrong.c_str());
    ::_exit(3);
  }
  /// Runs a server and kills it after `lifetime`, measured from the fork if `from_fork` is set and
  /// from the adoption of the area otherwise. If `send_requests` is false, stops as soon as all
  /// outstanding replies have arrived. Returns false on any error.
  bool live(std::uint64_t seed, Clock::duration life, bool early, bool ask) {
    const RawArea raw(area_.get());
    const std::uint64_t before = raw.header().restarts;
    const pid_t child = start(seed);
    bool good = child > 0;
    bool counting = early;
    const auto born = Clock::now();
    auto until = born + (early ? life : std::chrono::seconds(30));
    while (good && Clock::now() < until && (ask || waits())) {
      for (Peer& peer : peers_) good = good && peer.pump(random_, ask);
      if (counting || raw.header().restarts == before) continue;
      counting = true;
      until = Clock::now() + life;
    }
    ::kill(child, SIGKILL);
    int status = 0;
    ::waitpid(child, &status, 0);
    for (const Peer& peer : peers_) EXPECT_EQ(peer.problem(), "");
    EXPECT_TRUE(WIFSIGNALED(status)) << "the server detected an inconsistency";
    return good && WIFSIGNALED(status);
  }
  bool waits() const {
    for (const Peer& peer : peers_) {
      if (peer.waits()) return true;
    }
    return false;
  }
  /// Counts the kills that happened after a system call but before its result was recorded.
  void look() {
    const RawArea raw(area_.get());
    for (std::uint32_t index = 0; index < kConnections; ++index) {
      const auto& control = raw.control(index);
      int left = 0;
      socklen_t length = sizeof left;
      ::getsockopt(sockets_[control.descriptor], SOL_SOCKET, SO_PEEK_OFF, &left, &length);
      if (control.in_counter != 0 &&
          control.in_counter - static_cast<unsigned>(left) != control.in_end) {
        ++received_unnoted_;
      }
      if (control.send_at == control.out_sent && control.send.msg_len > 0) ++sent_unnoted_;
    }
  }

  process::Descriptor area_;
  std::vector<process::Descriptor> ours_;
  std::vector<int> sockets_;
  std::vector<Peer> peers_;
  std::mt19937_64 random_{20261122};
  int received_unnoted_ = 0;
  int sent_unnoted_ = 0;
};

TEST_F(WireKill, NoBytesLostDuplicatedOrReordered) {
  const char* wanted = std::getenv("VXS_WIRE_KILLS");
  const int kills = wanted != nullptr ? std::atoi(wanted) : 200;
  for (int i = 0; i < kills; ++i) {
    const auto life = std::chrono::microseconds(i % 50 == 0 ? 30'000 : random_() % 3000);
    ASSERT_TRUE(live(random_(), life, i % 8 == 0, true)) << "at kill " << i;
    look();
  }
  // The last server replies to all outstanding requests.
  ASSERT_TRUE(live(random_(), std::chrono::seconds(60), false, false));
  EXPECT_FALSE(waits());
  std::uint64_t answered = 0;
  for (const Peer& peer : peers_) answered += peer.answered();
  std::printf("%d kills, %llu requests; killed after a receive %d times, after a send %d times\n",
              kills, static_cast<unsigned long long>(answered), received_unnoted_, sent_unnoted_);
  EXPECT_GT(answered, static_cast<std::uint64_t>(kills));
}

}  // namespace
}  // namespace vxs::daemon::test
