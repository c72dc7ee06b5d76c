// Tests that rings survive a crash at any machine instruction. A child process serves the rings
// under ptrace, one instruction at a time. After each instruction that changes a ring page or the
// session area, a new daemon starts on a copy of the state, as if the child had crashed there, and
// the guests continue with that daemon. To save time, only every sixteenth instruction is tested
// while message data is being copied, because that data is not visible until an index is advanced.
//
// IDs such as A20 in test names refer to docs/internals/conformance.md.
#include <sys/ptrace.h>
#include <sys/wait.h>

#include <csignal>
#include <cstdio>
#include <cstring>
#include <utility>

#include "tests/support/daemon/preserved_ring_fixture.hh"
#include "tests/support/guest_page.hh"

namespace vxs::test {
namespace {

using support::RingGuest;

class SingleStepCrash : public PreservedRingTest {
 protected:
  // Single-steps `serve` in a child process. After each simulated crash, `check` runs the guests
  // against the new daemon.
  void run_steps(const std::function<void()>& serve, const std::function<void()>& check) {
    std::fflush(nullptr);
    const pid_t child = ::fork();
    ASSERT_GE(child, 0);
    if (child == 0) {
      ::ptrace(PTRACE_TRACEME, 0, nullptr, nullptr);
      ::raise(SIGSTOP);
      serve();
      ::raise(SIGSTOP);
      ::_exit(0);
    }
    int status = 0;
    ASSERT_EQ(::waitpid(child, &status, 0), child);
    int checks = 0;
    bool ok = check_after_crash(check);
    (void)state_changed();
    while (ok) {
      ASSERT_EQ(::ptrace(PTRACE_SINGLESTEP, child, nullptr, nullptr), 0);
      ASSERT_EQ(::waitpid(child, &status, 0), child);
      ASSERT_TRUE(WIFSTOPPED(status)) << "the child exited";
      if (WSTOPSIG(status) != SIGTRAP) break;
      if (!state_changed()) continue;
      ++checks;
      ok = check_after_crash(check);
    }
    EXPECT_TRUE(ok) << "after change " << checks;
    EXPECT_TRUE(!ok || WSTOPSIG(status) == SIGSTOP) << "the child was stopped by a signal";
    EXPECT_GT(checks, 10);
    std::printf("%d simulated crashes\n", checks);
    ::kill(child, SIGKILL);
    ::waitpid(child, &status, 0);
  }
  // Serves every ring, whether or not its event channel is pending.
  void serve() {
    run->rings.scan(8);
    for (int i = 0; i < 3; ++i) iterate();
  }

 private:
  // Runs `check` in a separate process on copies of all state. Returns whether it passed.
  bool check_after_crash(const std::function<void()>& check) {
    std::fflush(nullptr);
    const pid_t checker = ::fork();
    if (checker == 0) {
      restart_on_copies();
      check();
      std::fflush(nullptr);
      ::_exit(HasFailure() ? 1 : 0);
    }
    int status = 0;
    return ::waitpid(checker, &status, 0) == checker && WIFEXITED(status) &&
           WEXITSTATUS(status) == 0;
  }
  // Returns whether the last instruction changed the state in a way that needs a check. This runs
  // after every instruction, so it copies only the regions that have changed.
  bool state_changed() {
    std::size_t end = 0;
    const auto update_snapshot = [&](const void* bytes, std::size_t size) {
      const std::size_t begin = std::exchange(end, end + size);
      if (snapshot_.size() < end) snapshot_.resize(end);
      if (std::memcmp(snapshot_.data() + begin, bytes, size) == 0) return false;
      std::memcpy(snapshot_.data() + begin, bytes, size);
      return true;
    };
    const daemon::test::RawArea& raw = area();
    const auto geometry = raw.geometry();
    bool control_changed = update_snapshot(raw.at(0), 128);
    bool data_changed = false;
    for (std::uint32_t index = 0; index < raw.header().slots; ++index) {
      if (raw.state(index) == 0) continue;
      control_changed |=
          update_snapshot(raw.at(geometry.block(index)), daemon::session_layout::kBlockSize);
      data_changed |= update_snapshot(raw.at(geometry.input(index)), 1024);
      data_changed |= update_snapshot(raw.at(geometry.output(index)), 4096);
    }
    for (const DomId domid : {DomId{1}, DomId{2}}) {
      const auto& bytes = xen.at(domid).page->bytes;
      data_changed |= update_snapshot(bytes.data(), support::GuestPage::kReqCons);
      control_changed |= update_snapshot(bytes.data() + support::GuestPage::kReqCons,
                                         bytes.size() - support::GuestPage::kReqCons);
    }
    return control_changed || (data_changed && data_changes_++ % 16 == 0);
  }
  const daemon::test::RawArea& area() {
    if (!raw_) raw_ = std::make_unique<daemon::test::RawArea>(area_fd());
    return *raw_;
  }

  std::string snapshot_;
  int data_changes_ = 0;
  std::unique_ptr<daemon::test::RawArea> raw_;
};

TEST_F(SingleStepCrash, RequestIsExecutedExactlyOnce) {
  auto& guest = introduce(1);
  auto& other = introduce(2);
  ASSERT_EQ(call(2, wire::kWatch, zstrings({"/w", "t"})), "OK");
  events.clear();
  guest.write_to_ring(RingGuest::frame(wire::kWrite, zstrings({"/w/a"}) + "1", 0, 51));
  guest.write_to_ring(RingGuest::frame(wire::kRead, zstrings({"/w/a"}), 0, 52));
  run_steps([this] { serve(); },
            [&] {
              std::vector<std::uint32_t> reply_ids;
              bool got_event = false;
              for (int i = 0; i < 8; ++i) {
                iterate();
                guest.read_from_ring();
                other.read_from_ring();
                while (const auto frame = guest.next_frame()) {
                  reply_ids.push_back(frame->header.req_id);
                  EXPECT_EQ(frame->payload.substr(0, 1), frame->header.req_id == 51 ? "O" : "1");
                }
                while (other.next_frame()) got_event = true;
              }
              EXPECT_EQ(reply_ids, (std::vector<std::uint32_t>{51, 52}));
              EXPECT_TRUE(got_event);
              EXPECT_EQ(read(2, "/w/a"), "1");
            });
}

TEST_F(SingleStepCrash, LargeRequestAndReplyAreTransferredIntact) {
  auto& guest = introduce(1);
  introduce(2);
  const std::string large(1900, 'x');
  ASSERT_EQ(write(2, "/large", large), "OK");
  guest.write_to_ring(RingGuest::frame(wire::kRead, zstrings({"/large"}), 0, 51));
  const std::string large_write = RingGuest::frame(wire::kWrite, zstrings({"/b"}) + large, 0, 52);
  const std::size_t written = guest.write_to_ring(large_write);
  run_steps([this] { serve(); },
            [&] {
              std::string remainder = large_write.substr(written);
              std::vector<std::uint32_t> reply_ids;
              for (int i = 0; i < 30 && reply_ids.size() < 2; ++i) {
                remainder.erase(0, guest.write_to_ring(remainder));
                signal(1);
                iterate();
                guest.read_from_ring(400);
                while (const auto frame = guest.next_frame()) {
                  reply_ids.push_back(frame->header.req_id);
                  EXPECT_TRUE(frame->header.req_id != 51 || frame->payload == large);
                }
              }
              EXPECT_EQ(reply_ids, (std::vector<std::uint32_t>{51, 52}));
              EXPECT_TRUE(read(1, "/b") == large);
            });
}

TEST_F(SingleStepCrash, A20_ReconnectIsAtomic) {
  auto& guest = introduce(1);
  introduce(2);
  ASSERT_EQ(call(1, wire::kWatch, zstrings({"/w", "t"})), "OK");
  ASSERT_EQ(write(2, "/w", "1"), "OK");
  guest.write_to_ring(RingGuest::frame(wire::kWrite, zstrings({"/discarded"}) + "1", 0, 51));
  guest.page().set_connection(protocol::kRingReconnect);
  run_steps([this] { serve(); },
            [&] {
              for (int i = 0; i < 5; ++i) iterate();
              EXPECT_EQ(guest.page().connection(), protocol::kRingConnected);
              guest.clear_buffer();
              EXPECT_EQ(call(1, wire::kWatch, zstrings({"/w", "t"})), "OK");
              EXPECT_EQ(read(1, "/discarded"), "ENOENT");
            });
}

}  // namespace
}  // namespace vxs::test
