#include "tools/vxs/output/progress.hh"

#include <gmock/gmock.h>
#include <pty.h>
#include <unistd.h>

#include <sstream>
#include <string>

#include "store/base/subprocess.hh"

namespace vxs::tools {
namespace {

using namespace std::chrono_literals;
using testing::ContainsRegex;
using testing::EndsWith;

constexpr const char* kErased = "\r\x1b[K";

class ProgressTest : public testing::Test {
 protected:
  void SetUp() override {
    ::unsetenv("TERM");
    int screen = -1, terminal = -1;
    const winsize size{.ws_row = 10, .ws_col = 40, .ws_xpixel = 0, .ws_ypixel = 0};
    ASSERT_EQ(::openpty(&screen, &terminal, nullptr, nullptr, &size), 0);
    screen_ = Descriptor(screen);
    terminal_ = Descriptor(terminal);
  }

  /// Returns what has been written to the terminal since the last call.
  std::string take_screen() {
    EXPECT_TRUE(write_fully(terminal_.get(), "$"));
    std::string text;
    for (char c = 0; ::read(screen_.get(), &c, 1) == 1 && c != '$';) text += c;
    return text;
  }

  Descriptor screen_, terminal_;
  std::ostringstream errors_;
};

TEST_F(ProgressTest, ShowsNothingBeforeTheDelay) {
  Progress(terminal_.get(), errors_, 1h).show("reading");
  EXPECT_EQ(take_screen(), "");
}

TEST_F(ProgressTest, FitsTheTerminalAndIsErasedAtTheEnd) {
  {
    Progress progress(terminal_.get(), errors_, 0s);
    progress.show(std::string(100, 'x'));
    const std::string line = take_screen();
    EXPECT_THAT(line, ContainsRegex("^\rvxs: .[0-9]+ s. xxx"));
    EXPECT_EQ(line.find('\x1b'), 40U);
  }
  EXPECT_EQ(take_screen(), kErased);
  EXPECT_EQ(errors_.tie(), nullptr);
}

TEST_F(ProgressTest, IsErasedBeforeAnError) {
  Progress progress(terminal_.get(), errors_, 0s);
  progress.show("reading");
  errors_ << "failed\n";
  EXPECT_THAT(take_screen(), EndsWith(kErased));
}

TEST_F(ProgressTest, IsErasedBeforeOutput) {
  Progress progress(terminal_.get(), errors_, 0s);
  progress.show("reading");
  progress.before_output(terminal_.get(), "row\n");
  EXPECT_THAT(take_screen(), EndsWith(kErased));
}

TEST_F(ProgressTest, NeverOverwritesAnUnfinishedLine) {
  Progress progress(terminal_.get(), errors_, 0s);
  progress.before_output(terminal_.get(), "half a ");
  progress.show("reading");
  EXPECT_EQ(take_screen(), "");
}

TEST_F(ProgressTest, LeavesTheTerminalToAPagerThatHasAScreenful) {
  const auto pipe = make_pipe().value();
  Progress progress(terminal_.get(), errors_, 0s);
  progress.before_output(pipe.write_end.get(), "one match\n");
  EXPECT_TRUE(progress.is_enabled());
  progress.before_output(pipe.write_end.get(), std::string(8, '\n'));
  EXPECT_FALSE(progress.is_enabled());
}

TEST_F(ProgressTest, NeedsATerminal) {
  const auto pipe = make_pipe().value();
  EXPECT_FALSE(Progress(pipe.write_end.get(), errors_, 0s).is_enabled());
}

}  // namespace
}  // namespace vxs::tools
