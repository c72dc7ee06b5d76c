#include "tools/vxs/terminal_log.hh"

#include <fmt/format.h>

#include <algorithm>

#include "tools/vxs/entry_words.hh"

namespace vxs::tools {
namespace {

constexpr std::size_t kDate = 10;          // "2026-12-19"
constexpr std::size_t kMilliseconds = 23;  // "2026-12-19 22:35:32.237"
constexpr std::size_t kWho = 16;
constexpr std::size_t kVm = 16;
constexpr std::size_t kKeyIndent = 23;  // keys line up with the author

}  // namespace

std::string TerminalLog::time_text(const std::string& time) {
  // Print "22:35:32.237" in full, "36.909" within the same minute, and ".474" within the same
  // second.
  constexpr std::size_t kMinute = 17;
  constexpr std::size_t kSecond = 19;
  std::size_t from = kDate + 1;
  if (time.substr(0, kSecond) == last_time_.substr(0, kSecond)) {
    from = kSecond;
  } else if (time.substr(0, kMinute) == last_time_.substr(0, kMinute)) {
    from = kMinute;
  }
  return fmt::format("{:>{}}", time.substr(from), kMilliseconds - kDate - 1);
}

void TerminalLog::write(const reader::LogEntry& entry) {
  const reader::HistoryCommit& commit = entry.commit;
  std::string time = reader::format_local_time(commit.time_us);
  time.resize(std::min(time.size(), kMilliseconds));
  if (time.size() < kMilliseconds) time += std::string(kMilliseconds - time.size(), ' ');
  if (time.substr(0, kDate) != last_time_.substr(0, kDate)) {
    out_.write(Colour::kBold, time.substr(0, kDate));
    out_.write("\n");
  }
  const EntryWords words = entry_words(commit, labels_);
  const Seq seq = commit.seq();
  Line line(out_);
  line.write(Colour::kDim, time_text(time) + "  ");
  line.write(Colour::kYellow, fmt::format("{:<8} ", seq == 0 ? "-" : fmt::format("#{}", seq)));
  if (with_commits_) line.write(Colour::kDim, commit.id.hex().substr(0, 10) + "  ");
  line.write(Colour::kCyan, fmt::format("{:<{}} ", words.who, kWho));
  line.write(Colour::kGreen, fmt::format("{:<{}} ", words.vm, kVm));
  const Colour colour = words.is_error ? Colour::kRed : Colour::kNone;
  if (words.is_error) line.write(colour, "ERROR ");
  line.write(colour, words.keys.empty() ? words.what : words.heading);
  out_.write("\n");
  for (const std::string& key : words.keys) {
    if (words.is_error) {  // wrap rather than truncate the message
      out_.write(colour, std::string(kKeyIndent, ' ') + key);
    } else {
      Line(out_).write(colour, std::string(kKeyIndent, ' ') + key);
    }
    out_.write("\n");
  }
  last_time_ = std::move(time);
}

}  // namespace vxs::tools
