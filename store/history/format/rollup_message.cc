#include "store/history/format/rollup_message.hh"

#include <algorithm>
#include <cassert>
#include <charconv>
#include <vector>

#include "store/base/time_text.hh"
#include "store/history/format/commit_message.hh"
#include "store/history/format/subject.hh"
#include "store/history/format/write_coalescer.hh"

namespace vxs::store {
namespace {

/// Calls visit(line) for each trailer. The line includes its newline.
template <typename Visit>
void for_each_trailer(std::string_view message, Visit&& visit) {
  const std::size_t begin = message.find("\n\n");
  std::string_view rest = begin == std::string_view::npos ? "" : message.substr(begin + 2);
  while (!rest.empty()) {
    const std::string_view line = rest.substr(0, rest.find('\n') + 1);
    if (line.empty()) return;
    visit(line);
    rest.remove_prefix(line.size());
  }
}

/// Returns true for the trailers that follow a Record line.
bool is_detail(std::string_view line) noexcept {
  return line.starts_with("Request: ") || line.starts_with("Started-By: ") ||
         line.starts_with("Domain-Event: ");
}

/// Extracts the paths from the Request lines, for use in the subject.
std::vector<FormattedChange> parse_changes(std::string_view lines) {
  constexpr std::string_view kRequest = "Request: ";
  std::vector<FormattedChange> changes;
  while (!lines.empty()) {
    std::string_view line = lines.substr(0, lines.find('\n'));
    lines.remove_prefix(std::min(line.size() + 1, lines.size()));
    if (!line.starts_with(kRequest)) continue;
    line.remove_prefix(kRequest.size());
    line.remove_prefix(line.find(' ') + 1);
    const std::string_view path = line.substr(0, line.find(' '));
    if (path.starts_with('/') || path.starts_with('@')) changes.emplace_back().path = path;
  }
  return changes;
}

/// Returns the value of the Boot trailer, which is always the last trailer.
std::string_view boot_trailer(std::string_view message) noexcept {
  constexpr std::string_view kBoot = "\nBoot: ";
  const std::size_t pos = message.rfind(kBoot);
  if (pos == std::string_view::npos) return {};
  const std::string_view text = message.substr(pos + kBoot.size());
  return text.substr(0, text.find('\n'));
}

/// Returns the number of records in a squashed or aggregate commit, or 0 for any other commit.
std::size_t record_count(std::string_view message) noexcept {
  const std::size_t domain = message.find("\nDomain: ");
  if (domain == std::string_view::npos) return 0;
  std::string_view next = message.substr(message.find('\n', domain + 1) + 1);
  if (!next.starts_with("Squashed: ") && !next.starts_with("Aggregated: ")) return 0;
  next = next.substr(0, next.find('\n'));  // "Squashed: 1235..1250 16"
  std::size_t count = 0;
  std::from_chars(next.data() + next.rfind(' ') + 1, next.data() + next.size(), count);
  return std::max<std::size_t>(count, 1);
}

}  // namespace

bool RollupMessage::is_standalone(std::string_view message) noexcept {
  return text_trailer(message, "Domain").empty() || text_trailer(message, "Seq").empty();
}

bool RollupMessage::accepts(std::string_view message, std::int64_t time_us) const noexcept {
  assert(!empty());
  return time_us / interval_us_ == time_us_ / interval_us_ && boot_trailer(message) == boot_;
}

void RollupMessage::add(std::string_view message, std::int64_t time_us) {
  assert(empty() || accepts(message, time_us));
  const std::string_view domain = text_trailer(message, "Domain");
  if (empty()) {
    first_message_ = message;
    domain_ = domain;
    boot_ = boot_trailer(message);
    first_seq_ = first_seq_trailer(message, newest_seq_trailer(message));
  } else if (domain != domain_) {
    domain_ = "multiple";
  }
  last_seq_ = newest_seq_trailer(message);
  time_us_ = time_us;
  const std::size_t squashed = record_count(message);
  const std::size_t count = std::max<std::size_t>(squashed, 1);
  count_ += count;
  if (coalesces_writes_ && lines_.size() >= kMaxBytes) lines_ = coalesce_writes(lines_);
  if (lines_.size() >= kMaxBytes) {
    unlisted_ += count;
  } else if (squashed == 0) {
    add_record(message, time_us);
  } else {
    for_each_trailer(message, [this](std::string_view line) {
      if (line.starts_with("Record: ") || is_detail(line)) lines_ += line;
    });
  }
}

void RollupMessage::add_record(std::string_view message, std::int64_t time_us) {
  constexpr std::string_view kRequest = "Request: ";
  // This runs for every commit, so scan the trailers only once. The Request lines are contiguous.
  const std::size_t requests = std::min(message.find("\nRequest: "), message.size() - 1) + 1;
  std::string_view incarnation, connection, transaction, base, details;
  for_each_trailer(message.substr(0, requests), [&](std::string_view line) {
    const std::size_t colon = std::min(line.find(": "), line.size() - 1);
    const std::string_view name = line.substr(0, colon);
    const std::string_view text = line.substr(colon + 1, line.size() - colon - 2);  // " 17"
    if (name == "Incarnation") incarnation = text;
    if (name == "Connection") connection = text;
    if (name == "Transaction") transaction = text;
    if (name == "Base-Seq") base = text;
    if (name == "Started-By" || name == "Domain-Event") details = line;
  });
  lines_ += "Record: " + std::to_string(last_seq_) + " time=";
  append_seconds(lines_, time_us);
  lines_.append(" domain=").append(text_trailer(message, "Domain"));
  const auto add = [this](std::string_view name, std::string_view text) {
    if (!text.empty()) lines_.append(name).append(text.substr(1));
  };
  add(" incarnation=", incarnation);
  add(" transaction=", transaction);
  add(" base=", base);
  add(" connection=", connection);
  lines_.append("\n").append(details);
  std::size_t end = requests;
  while (message.substr(end).starts_with(kRequest)) {
    end = std::min(message.find('\n', end), message.size() - 1) + 1;
  }
  lines_ += message.substr(requests, end - requests);
}

std::string RollupMessage::message() const {
  if (count_ == 1) return first_message_;
  const std::string lines = coalesces_writes_ ? coalesce_writes(lines_) : lines_;
  const std::string range = std::to_string(first_seq_) + ".." + std::to_string(last_seq_);
  const std::vector<FormattedChange> changes = parse_changes(lines);
  MessageParts parts;
  parts.seq = first_seq_;
  parts.changes = changes;
  std::string actor = "multiple domains";
  if (domain_ != "multiple") actor = domain_ == "daemon" ? domain_ : "dom" + domain_;
  std::string out = squashed_subject(actor, count_, last_seq_, parts) +
                    "\n\nSeq: " + std::to_string(last_seq_) + "\nTime: ";
  append_utc_time(out, time_us_);
  out += "\nDomain: " + domain_ + "\nSquashed: " + range + ' ' + std::to_string(count_) + '\n';
  out += lines;
  append_more_requests(out, unlisted_);
  if (!boot_.empty()) out += "Boot: " + boot_ + '\n';
  return out;
}

void RollupMessage::clear() {
  lines_.clear();
  first_message_.clear();
  count_ = unlisted_ = 0;
}

}  // namespace vxs::store
