// Tests crash safety at every instruction boundary. A child process is single-stepped through an
// operation. After each instruction, a successor adopts a copy of the area as if the child had been
// killed there, and must find the state from either before or after the operation.
#include <gtest/gtest.h>
#include <sys/ioctl.h>
#include <sys/ptrace.h>
#include <sys/wait.h>
#include <unistd.h>

#include <array>
#include <csignal>
#include <cstring>
#include <functional>
#include <ostream>
#include <utility>
#include <vector>

#include "tests/support/daemon/session_area.hh"

namespace vxs::daemon::test {
namespace {

constexpr SessionArea::Options kSingleSlot{.slots = 1, .output_limit = 65536, .log_limit = 65536};
/// The number of bytes copied from the start of each stream's region.
constexpr std::uint64_t kCopiedBytes = 48 * 1024;

/// The state of the connection as a successor sees it.
struct SlotState {
  bool open = false;
  std::string input;
  std::string sendable;
  std::string log;
  std::uint64_t in_begin = 0;
  std::uint64_t handled = 0;
  std::uint64_t sent = 0;
  std::uint64_t out_end = 0;
  std::uint64_t next_tx = 0;
  bool operator==(const SlotState&) const = default;
};

std::ostream& operator<<(std::ostream& out, const SlotState& state) {
  return out << (state.open ? "open" : "free") << ", input " << state.input.size() << " at "
             << state.in_begin << ", handled " << state.handled << ", sendable "
             << state.sendable.size() << " at " << state.sent << ", log " << state.log.size();
}

/// An area with at most one connection.
struct Fixture {
  std::unique_ptr<SessionArea> area = make_area(kSingleSlot);
  SocketPair pair = make_socket_pair();
  SessionSlot& slot() const { return *area->open_slots().front(); }
  SessionSlot::Progress progress() const { return slot().progress(); }
};
using Step = std::function<void(const Fixture&)>;

int queued_bytes(const Descriptor& socket) {
  int count = 0;
  EXPECT_EQ(::ioctl(socket.get(), FIONREAD, &count), 0);
  return count;
}

class Successor {
 public:
  explicit Successor(const Fixture& fixture) : fixture_(fixture), raw_(fixture.area->fd()) {
    const auto geometry = raw_.geometry();
    regions_ = {{.offset = 0, .length = geometry.block(1)},
                {.offset = geometry.output(0), .length = kCopiedBytes},
                {.offset = geometry.log(0), .length = kCopiedBytes},
                {.offset = geometry.input(0), .length = session_layout::kInputSize}};
  }

  /// Returns true if the area or the sockets have changed since the previous call.
  bool changed() {
    bool changed = false;
    for (Region& region : regions_) {
      const std::string_view current(raw_.at(region.offset), region.length);
      if (region.last == current) continue;
      region.last = current;
      changed = true;
    }
    int peek_offset = 0;
    socklen_t length = sizeof peek_offset;
    EXPECT_EQ(
        ::getsockopt(fixture_.pair.local.get(), SOL_SOCKET, SO_PEEK_OFF, &peek_offset, &length), 0);
    const std::array<int, 3> current = {queued_bytes(fixture_.pair.local),
                                        queued_bytes(fixture_.pair.peer), peek_offset};
    return std::exchange(sockets_, current) != current || changed;
  }

  SlotState inspect() {
    for (const Region& region : regions_) {
      std::memcpy(raw_copy_.at(region.offset), raw_.at(region.offset), region.length);
    }
    const auto area = adopt(copy_->fd());
    EXPECT_TRUE(area->corruption_messages().empty()) << area->corruption_messages().front();
    if (area->open_slots().empty()) return {};
    SessionSlot& slot = *area->open_slots().front();
    if (slot.kind() == SessionKind::kSocket) {
      EXPECT_TRUE(slot.attach(fixture_.pair.local.get()).has_value());
    }
    const auto progress = slot.progress();
    return {.open = true,
            .input = std::string(slot.input(progress.in_begin)),
            .sendable = std::string(slot.sendable()),
            .log = std::string(slot.log().view()),
            .in_begin = progress.in_begin,
            .handled = progress.handled,
            .sent = slot.sent(),
            .out_end = progress.out_end,
            .next_tx = slot.next_tx()};
  }

 private:
  struct Region {
    std::uint64_t offset;
    std::uint64_t length;
    std::string last{};
  };

  const Fixture& fixture_;
  RawArea raw_;
  std::unique_ptr<SessionArea> copy_ = make_area(kSingleSlot);
  RawArea raw_copy_{copy_->fd()};
  std::vector<Region> regions_;
  std::array<int, 3> sockets_{};
};

class SessionSingleStep : public testing::Test {
 protected:
  /// Runs `setup`, then single-steps through `steps`.
  void run(const Step& setup, const std::vector<Step>& steps) {
    // Run the steps without tracing first, to record the expected state after each one.
    std::vector<SlotState> expected;
    {
      const Fixture fixture;
      setup(fixture);
      Successor successor(fixture);
      expected.push_back(successor.inspect());
      for (const Step& step : steps) {
        step(fixture);
        expected.push_back(successor.inspect());
      }
    }
    const Fixture fixture;
    setup(fixture);
    Successor successor(fixture);
    const pid_t child = ::fork();
    ASSERT_GE(child, 0);
    if (child == 0) {
      ::ptrace(PTRACE_TRACEME, 0, nullptr, nullptr);
      ::raise(SIGSTOP);
      for (const Step& step : steps) step(fixture);
      ::raise(SIGSTOP);
      ::_exit(0);
    }
    int status = 0;
    ASSERT_EQ(::waitpid(child, &status, 0), child);
    ASSERT_TRUE(WIFSTOPPED(status) && WSTOPSIG(status) == SIGSTOP);
    std::size_t step_index = 0;
    for (;;) {
      ASSERT_EQ(::ptrace(PTRACE_SINGLESTEP, child, nullptr, nullptr), 0);
      ASSERT_EQ(::waitpid(child, &status, 0), child);
      ASSERT_TRUE(WIFSTOPPED(status)) << "the child exited unexpectedly";
      if (WSTOPSIG(status) != SIGTRAP) break;
      ++instructions_;
      if (!successor.changed()) continue;
      const SlotState state = successor.inspect();
      while (step_index + 1 < expected.size() && state != expected[step_index]) ++step_index;
      if (HasFailure() || state != expected[step_index]) {
        ADD_FAILURE() << "at instruction " << instructions_ << " a successor finds " << state;
        break;
      }
    }
    const bool completed = WSTOPSIG(status) == SIGSTOP;
    ::kill(child, SIGKILL);
    ::waitpid(child, &status, 0);
    EXPECT_TRUE(completed) << "the child was stopped by an unexpected signal";
    EXPECT_EQ(step_index, expected.size() - 1) << "the last step should change the state";
    EXPECT_EQ(successor.inspect(), expected.back());
    EXPECT_GT(instructions_, 200U);
  }
  std::size_t instructions_ = 0;
};

void open(const Fixture& fixture) {
  SessionSlot& slot = test::open_slot(*fixture.area, 1);
  ASSERT_TRUE(slot.attach(fixture.pair.local.get()).has_value());
}

void receive(const Fixture& fixture) { (void)fixture.slot().receive(fixture.pair.local.get()); }
void send(const Fixture& fixture) { (void)fixture.slot().send(fixture.pair.local.get()); }

Step append(std::string bytes) {
  return [bytes](const Fixture& fixture) { ASSERT_TRUE(fixture.slot().output().append(bytes)); };
}

void publish_output(const Fixture& fixture) {
  auto progress = fixture.progress();
  progress.out_begin = fixture.slot().sent();
  progress.out_end = fixture.slot().output().end();
  fixture.slot().publish(progress);
}

Step mark_handled(std::size_t bytes) {
  return [bytes](const Fixture& fixture) {
    auto progress = fixture.progress();
    progress.in_begin += bytes;
    ++progress.handled;
    progress.out_end = fixture.slot().output().end();
    progress.log_end = fixture.slot().log().end();
    fixture.slot().publish(progress);
  };
}

TEST_F(SessionSingleStep, ReceivingAndReplyingAreCrashSafe) {
  run(
      [](const Fixture& fixture) {
        open(fixture);
        write_all(fixture.pair.peer.get(), "request one,request two,half");
      },
      {receive,
       [](const Fixture& fixture) {
         ASSERT_TRUE(fixture.slot().output().append("reply one,"));
         ASSERT_TRUE(fixture.slot().log().append("operation"));
         mark_handled(12)(fixture);
       },
       send,
       [](const Fixture& fixture) {
         ASSERT_TRUE(fixture.slot().output().append("reply two, a longer one"));
         mark_handled(12)(fixture);
       },
       send,
       [](const Fixture& fixture) {
         auto progress = fixture.progress();
         progress.log_begin = progress.log_end;
         fixture.slot().publish(progress);
       }});
}

TEST_F(SessionSingleStep, NoByteIsDuplicatedOrLost) {
  const Fixture fixture;
  open(fixture);
  write_all(fixture.pair.peer.get(), "ping");
  Successor successor(fixture);
  const pid_t child = ::fork();
  ASSERT_GE(child, 0);
  if (child == 0) {
    ::ptrace(PTRACE_TRACEME, 0, nullptr, nullptr);
    ::raise(SIGSTOP);
    for (int i = 0; i < 3; ++i) {
      receive(fixture);
      (void)fixture.slot().output().append("pong");
      mark_handled(i == 0 ? 4 : 0)(fixture);
      send(fixture);
    }
    ::raise(SIGSTOP);
    ::_exit(0);
  }
  int status = 0;
  ASSERT_EQ(::waitpid(child, &status, 0), child);
  int transferred = 0;
  for (;;) {
    ASSERT_EQ(::ptrace(PTRACE_SINGLESTEP, child, nullptr, nullptr), 0);
    ASSERT_EQ(::waitpid(child, &status, 0), child);
    if (!WIFSTOPPED(status) || WSTOPSIG(status) != SIGTRAP) break;
    if (!successor.changed()) continue;
    const SlotState state = successor.inspect();
    const auto in_end = state.in_begin + state.input.size();
    ASSERT_EQ(in_end + static_cast<unsigned>(queued_bytes(fixture.pair.local)), 4U);
    ASSERT_EQ(state.sent, static_cast<unsigned>(queued_bytes(fixture.pair.peer)));
    transferred = std::max(transferred, static_cast<int>(in_end + state.sent));
  }
  ::kill(child, SIGKILL);
  ::waitpid(child, &status, 0);
  EXPECT_EQ(transferred, 4 + 12);
}

TEST_F(SessionSingleStep, InputCompactionIsCrashSafe) {
  run(
      [](const Fixture& fixture) {
        open(fixture);
        write_all(fixture.pair.peer.get(), pattern(1, 8000));
        while (fixture.slot().in_end() < 8000) receive(fixture);
        mark_handled(7900)(fixture);
        write_all(fixture.pair.peer.get(), pattern(2, 9000));
      },
      {receive, mark_handled(50), receive, mark_handled(9050)});
}

TEST_F(SessionSingleStep, OutgrowingSocketsInlineBufferIsCrashSafe) {
  run(
      [](const Fixture& fixture) {
        open(fixture);
        write_all(fixture.pair.peer.get(), pattern(1, 200));
        receive(fixture);
        write_all(fixture.pair.peer.get(), pattern(2, 1000));
      },
      {mark_handled(200), receive, mark_handled(100), receive, mark_handled(900)});
}

TEST_F(SessionSingleStep, PeekOffsetResetIsCrashSafe) {
  run(
      [](const Fixture& fixture) {
        open(fixture);
        const int peek_offset = 0x40000000 + 3;
        ASSERT_EQ(::setsockopt(fixture.pair.local.get(), SOL_SOCKET, SO_PEEK_OFF, &peek_offset,
                               sizeof peek_offset),
                  0);
        RawArea(fixture.area->fd()).control(0).peek_base = static_cast<unsigned>(peek_offset);
        write_all(fixture.pair.peer.get(), "request");
      },
      {receive, mark_handled(7)});
}

TEST_F(SessionSingleStep, AttachOnFirstReceiveIsCrashSafe) {
  run(
      [](const Fixture& fixture) {
        test::open_slot(*fixture.area, 1);
        write_all(fixture.pair.peer.get(), "request");
      },
      {receive, mark_handled(3)});
}

TEST_F(SessionSingleStep, OutputCompactionIsCrashSafe) {
  run(
      [](const Fixture& fixture) {
        open(fixture);
        append(pattern(1, 20'300))(fixture);
        publish_output(fixture);
        fixture.slot().begin_send(20'000);
        fixture.slot().finish_send(20'000);
        publish_output(fixture);
        append("not published yet")(fixture);
      },
      {[large = pattern(2, 5000)](const Fixture& fixture) {
         const auto front = fixture.slot().output().view().data();
         ASSERT_TRUE(fixture.slot().output().append(large));
         ASSERT_NE(fixture.slot().output().view().data(), front);
         ASSERT_TRUE(fixture.slot().output().append("more"));
         publish_output(fixture);
       },
       send,
       [](const Fixture& fixture) {
         append("replacement output")(fixture);
         publish_output(fixture);
       }});
}

TEST_F(SessionSingleStep, RewritingPublishedOutputIsAtomic) {
  run(
      [](const Fixture& fixture) {
        open(fixture);
        append(pattern(1, 1000))(fixture);
        publish_output(fixture);
        append("not published yet")(fixture);
      },
      {[](const Fixture& fixture) {
         SessionStream& output = fixture.slot().output();
         ASSERT_TRUE(output.rewrite(300, output.view(500, output.end()), 800));
       },
       [](const Fixture& fixture) {
         // This time the new content is placed in front of the old content.
         SessionStream& output = fixture.slot().output();
         ASSERT_TRUE(output.rewrite(0, output.view(100, output.end()), 700));
       },
       publish_output,
       [](const Fixture& fixture) {
         fixture.slot().log().truncate(0);
         ASSERT_TRUE(fixture.slot().log().append("log"));
         ASSERT_TRUE(fixture.slot().log().rewrite(0, "rewritten", 9));
       }});
}

TEST_F(SessionSingleStep, MovingOutputBetweenInlineBufferAndRegionIsCrashSafe) {
  const auto append_and_publish = [](std::string bytes) -> Step {
    return [bytes](const Fixture& fixture) {
      ASSERT_TRUE(fixture.slot().output().append(bytes));
      publish_output(fixture);
    };
  };
  run(
      [&](const Fixture& fixture) {
        open(fixture);
        append_and_publish(pattern(1, 500))(fixture);
      },
      {append_and_publish(pattern(2, 500)), send, append_and_publish(pattern(3, 500)),
       [](const Fixture& fixture) {
         SessionStream& output = fixture.slot().output();
         ASSERT_FALSE(output.uses_region());
         ASSERT_TRUE(output.rewrite(1100, output.view(1150, 1500), 1450));
         ASSERT_TRUE(output.uses_region());
       }});
}

TEST_F(SessionSingleStep, MovingInputBetweenInlineBufferAndRegionIsCrashSafe) {
  const auto consume = [](std::string bytes) -> Step {
    return [bytes](const Fixture& fixture) {
      bytes.copy(fixture.slot().input_buffer(bytes.size()).data(), bytes.size());
      fixture.slot().add_input(bytes.size());
    };
  };
  run([](const Fixture& fixture) { test::open_slot(*fixture.area, 1, SessionKind::kRing); },
      {consume(pattern(1, 200)), consume(pattern(2, 300)), mark_handled(500),
       consume(pattern(3, 100))});
}

TEST_F(SessionSingleStep, FreeingBurstMemoryIsCrashSafe) {
  run(
      [](const Fixture& fixture) {
        open(fixture);
        append(pattern(1, 65'000))(fixture);
        publish_output(fixture);
        fixture.slot().discard_sendable();
      },
      {[](const Fixture& fixture) {
        fixture.slot().output().reclaim_if_drained();
        append("next")(fixture);
        publish_output(fixture);
      }});
}

TEST_F(SessionSingleStep, OpeningAndClosingSlotAreAtomic) {
  run([](const Fixture&) {},
      {[](const Fixture& fixture) { test::open_slot(*fixture.area, 1); },
       [](const Fixture& fixture) { fixture.slot().set_next_tx(9); },
       [](const Fixture& fixture) {
         append("a reply")(fixture);
         publish_output(fixture);
       },
       [](const Fixture& fixture) { fixture.area->close_slot(fixture.slot()); },
       [](const Fixture& fixture) { test::open_slot(*fixture.area, 2); }});
}

}  // namespace
}  // namespace vxs::daemon::test
