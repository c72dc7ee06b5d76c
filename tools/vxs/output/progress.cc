#include "tools/vxs/output/progress.hh"

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cstdlib>
#include <string>
#include <utility>

#include "store/base/subprocess.hh"

namespace vxs::tools {
namespace {

constexpr std::chrono::milliseconds kRedrawInterval{100};
constexpr std::string_view kEraseToEnd = "\x1b[K";

winsize terminal_size(int fd) {
  winsize size{};
  if (::ioctl(fd, TIOCGWINSZ, &size) != 0 || size.ws_row == 0 || size.ws_col == 0)
    return {.ws_row = 24, .ws_col = 80, .ws_xpixel = 0, .ws_ypixel = 0};
  return size;
}

}  // namespace

Progress::Progress(int fd, std::ostream& errors, Clock::duration delay)
    : errors_(errors), delay_(delay) {
  const char* const type = std::getenv("TERM");
  if (::isatty(fd) != 1 || (type != nullptr && std::string_view(type) == "dumb")) return;
  terminal_ = Descriptor(::fcntl(fd, F_DUPFD_CLOEXEC, STDERR_FILENO + 1));
  if (terminal_) previous_tie_ = errors_.tie(&hook_);
}

Progress::~Progress() { end(); }

void Progress::show(std::string_view activity) {
  if (!terminal_ || is_mid_line_) return;
  const Clock::time_point now = Clock::now();
  if (now < next_) return;
  next_ = now + kRedrawInterval;
  if (const pid_t job = ::tcgetpgrp(terminal_.get()); job > 0 && job != ::getpgrp()) return;
  const auto seconds = std::chrono::duration_cast<std::chrono::seconds>(now - start_);
  std::string line = fmt::format("vxs: [{} s] {}", seconds.count(), activity);
  // A line that wraps could not be erased.
  line.resize(std::min<std::size_t>(line.size(), terminal_size(terminal_.get()).ws_col - 1));
  (void)write_fully(terminal_.get(), fmt::format("\r{}{}", line, kEraseToEnd));
  is_visible_ = true;
}

void Progress::before_output(int fd, std::string_view text) {
  struct stat output {};
  if (!terminal_ || text.empty() || ::fstat(fd, &output) != 0) return;
  const bool is_piped = S_ISFIFO(output.st_mode) || S_ISSOCK(output.st_mode);
  if (!is_piped && ::isatty(fd) != 1) return;
  erase();
  is_mid_line_ = !text.ends_with('\n');
  // A pager takes over the terminal once it has a screenful.
  if (is_piped) piped_lines_ += static_cast<std::size_t>(std::ranges::count(text, '\n'));
  if (piped_lines_ >= terminal_size(terminal_.get()).ws_row / 2U) end();
}

void Progress::end() {
  if (!terminal_) return;
  erase();
  errors_.tie(previous_tie_);
  terminal_.reset();
}

int Progress::sync() {
  erase();
  if (previous_tie_ != nullptr) previous_tie_->flush();
  return 0;
}

void Progress::erase() {
  next_ = std::max(next_, Clock::now() + delay_ / 4);  // Steady output needs no status line.
  if (std::exchange(is_visible_, false))
    (void)write_fully(terminal_.get(), fmt::format("\r{}", kEraseToEnd));
}

}  // namespace vxs::tools
