#include "tools/vxs/commits/terminal_log.hh"

#include <fmt/format.h>

#include <algorithm>

#include "tools/vxs/commits/entry_summary.hh"

namespace vxs::tools {
namespace {

constexpr std::size_t kDateLength = 10;       // "2026-12-19"
constexpr std::size_t kTimestampLength = 23;  // "2026-12-19 22:35:32.237"
constexpr std::size_t kAuthorWidth = 16;
constexpr std::size_t kVmWidth = 16;
constexpr std::size_t kKeyIndent = 23;  // keys line up with the author

}  // namespace

std::string TerminalLog::abbreviate_time(const std::string& time) {
  // Print "22:35:32.237" in full, "36.909" within the same minute, and ".474" within the same
  // second.
  constexpr std::size_t kSecondsOffset = 17;
  constexpr std::size_t kFractionOffset = 19;
  std::size_t start = kDateLength + 1;
  if (time.substr(0, kFractionOffset) == last_time_.substr(0, kFractionOffset)) {
    start = kFractionOffset;
  } else if (time.substr(0, kSecondsOffset) == last_time_.substr(0, kSecondsOffset)) {
    start = kSecondsOffset;
  }
  return fmt::format("{:>{}}", time.substr(start), kTimestampLength - kDateLength - 1);
}

void TerminalLog::write(const reader::LogEntry& entry) {
  const reader::HistoryCommit& commit = entry.commit;
  std::string time = reader::format_local_time(commit.time_us);
  time.resize(std::min(time.size(), kTimestampLength));
  if (time.size() < kTimestampLength) time += std::string(kTimestampLength - time.size(), ' ');
  const bool has_time = commit.source().has_times();
  if (has_time && time.substr(0, kDateLength) != last_time_.substr(0, kDateLength)) {
    out_.write(Colour::kBold, time.substr(0, kDateLength));
    out_.write("\n");
  }
  const EntrySummary fields = summarise_entry(commit, labels_);
  const Seq seq = commit.seq();
  TerminalLine line(out_);
  if (has_time) line.write(Colour::kDim, abbreviate_time(time) + "  ");
  line.write(Colour::kYellow, fmt::format("{:<8} ", seq == 0 ? "-" : fmt::format("#{}", seq)));
  if (show_commit_ids_) line.write(Colour::kDim, commit.id.hex().substr(0, 10) + "  ");
  line.write(Colour::kCyan, fmt::format("{:<{}} ", fields.author, kAuthorWidth));
  line.write(Colour::kGreen, fmt::format("{:<{}} ", fields.vm, kVmWidth));
  const Colour colour = fields.is_error ? Colour::kRed : Colour::kNone;
  if (fields.is_error) line.write(colour, "ERROR ");
  line.write(colour, fields.keys.empty() ? fields.description : fields.heading);
  out_.write("\n");
  for (const std::string& key : fields.keys) {
    if (fields.is_error) {  // wrap rather than truncate the message
      out_.write(colour, std::string(kKeyIndent, ' ') + key);
    } else {
      TerminalLine(out_).write(colour, std::string(kKeyIndent, ' ') + key);
    }
    out_.write("\n");
  }
  last_time_ = std::move(time);
}

}  // namespace vxs::tools
