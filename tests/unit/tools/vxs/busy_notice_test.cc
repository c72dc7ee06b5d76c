#include "tools/vxs/output/busy_notice.hh"

#include <gmock/gmock.h>
#include <pty.h>
#include <unistd.h>

#include <ctime>
#include <string>

#include "store/base/subprocess.hh"
#include "tools/vxs/output/output.hh"

namespace vxs::tools {
namespace {

/// Returns the text that arrives at `reader` from a command that writes `early` and then computes.
std::string run_busy_command(int reader, int writer, std::string_view early) {
  Output out(ColourMode::kNever, writer);
  schedule_busy_notice(writer, std::chrono::milliseconds(100));
  out.write(early);
  out.flush();
  for (const auto start = std::clock(); std::clock() - start < CLOCKS_PER_SEC / 2;) {
    // The kernel checks the timer only if a tick interrupts this process.
    for (volatile int i = 0; i < 10'000'000;) i = i + 1;
  }
  out.write("$");
  out.flush();
  std::string text;
  for (char c = 0; ::read(reader, &c, 1) == 1 && c != '$';) text += c;
  return text;
}

std::string run_busy_command_on_terminal(std::string_view early) {
  int screen = -1, terminal = -1;
  EXPECT_EQ(::openpty(&screen, &terminal, nullptr, nullptr, nullptr), 0);
  return run_busy_command(Descriptor(screen).get(), Descriptor(terminal).get(), early);
}

TEST(BusyNoticeTest, AppearsOnceOnATerminal) {
  EXPECT_EQ(run_busy_command_on_terminal(""),
            "vxs: note: still working; this can take minutes\r\n");
}

TEST(BusyNoticeTest, NeverInterruptsOutput) {
  EXPECT_EQ(run_busy_command_on_terminal("row"), "row");
}

TEST(BusyNoticeTest, IsNotWrittenToAPipe) {
  const auto pipe = make_pipe().value();
  EXPECT_EQ(run_busy_command(pipe.read_end.get(), pipe.write_end.get(), ""), "");
}

}  // namespace
}  // namespace vxs::tools
