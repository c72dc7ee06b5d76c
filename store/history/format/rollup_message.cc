#include "store/history/format/rollup_message.hh"

#include <algorithm>
#include <cassert>
#include <vector>

#include "store/base/numbers.hh"
#include "store/base/text.hh"
#include "store/history/format/commit_message.hh"
#include "store/history/format/message_builder.hh"
#include "store/history/format/subject.hh"
#include "store/history/format/trailer.hh"
#include "store/history/format/write_coalescer.hh"

namespace vxs::store {
namespace {

/// Returns true for the trailers that describe the records of a squashed commit.
bool describes_record(TrailerKey key) noexcept {
  return key == TrailerKey::kRecord || key == TrailerKey::kRequest ||
         key == TrailerKey::kStartedBy || key == TrailerKey::kDomainEvent;
}

/// Extracts the paths from the Request lines, for use in the subject.
std::vector<FormattedChange> parse_changes(std::string_view lines) {
  std::vector<FormattedChange> changes;
  changes.reserve(static_cast<std::size_t>(std::ranges::count(lines, '\n')));
  while (!lines.empty()) {
    const Trailer trailer = consume_trailer(lines);
    if (trailer.key != TrailerKey::kRequest) continue;
    const RequestTrailer request = RequestTrailer::parse(trailer.text);
    if (request.is_listed()) changes.emplace_back().path = request.path;
  }
  return changes;
}

/// Like boot_id_trailer(), but faster for a long message, because this trailer is always the last.
std::string_view last_boot_id(std::string_view message) noexcept {
  for (std::size_t pos = message.size(); pos > 0;) {
    pos = message.rfind('\n', pos - 1);
    if (pos == std::string_view::npos) break;
    std::string_view line = message.substr(pos + 1);
    const Trailer trailer = consume_trailer(line);
    if (trailer.key == TrailerKey::kBoot) return trailer.text;
  }
  return {};
}

/// Returns the number of records in a squashed or aggregate commit, or 0 for any other commit.
/// `domain` is the text of the Domain trailer within `message`; the count is on the next line.
std::size_t record_count(std::string_view message, std::string_view domain) noexcept {
  if (domain.empty()) return 0;
  std::string_view lines = message.substr(static_cast<std::size_t>(domain.data() - message.data()));
  consume_until(lines, '\n');
  const Trailer next = consume_trailer(lines);
  if (next.key != TrailerKey::kSquashed && next.key != TrailerKey::kAggregated) return 0;
  std::string_view count = next.text.substr(next.text.rfind(' ') + 1);  // "1235..1250 16"
  return std::max<std::size_t>(consume_integer<std::size_t>(count).value_or(0), 1);
}

}  // namespace

bool RollupMessage::is_standalone(std::string_view message) noexcept {
  return find_trailer(message, TrailerKey::kDomain).empty() ||
         find_trailer(message, TrailerKey::kSeq).empty();
}

bool RollupMessage::accepts(std::string_view message, std::int64_t time_us) const noexcept {
  assert(!empty());
  return time_us / interval_us_ == time_us_ / interval_us_ && last_boot_id(message) == boot_;
}

void RollupMessage::add(std::string_view message, std::int64_t time_us) {
  assert(empty() || accepts(message, time_us));
  const std::string_view domain = find_trailer(message, TrailerKey::kDomain);
  if (empty()) {
    first_message_ = message;
    domain_ = domain;
    boot_ = last_boot_id(message);
    first_seq_ = first_seq_trailer(message, newest_seq_trailer(message));
  } else if (domain != domain_) {
    domain_ = "multiple";
  }
  last_seq_ = newest_seq_trailer(message);
  time_us_ = time_us;
  const std::size_t squashed = record_count(message, domain);
  const std::size_t count = std::max<std::size_t>(squashed, 1);
  count_ += count;
  if (coalesces_writes_ && lines_.size() >= kMaxBytes) lines_ = coalesce_writes(lines_);
  if (lines_.size() >= kMaxBytes) {
    unlisted_ += count;
  } else if (squashed == 0) {
    add_record(message, time_us);
  } else {
    for (std::string_view lines = trailer_lines(message); !lines.empty();) {
      const Trailer trailer = consume_trailer(lines);
      if (describes_record(trailer.key)) lines_.append(trailer.line) += '\n';
    }
  }
}

void RollupMessage::add_record(std::string_view message, std::int64_t time_us) {
  // This runs for every commit, so parse only the fields of the record, and copy its requests.
  RecordTrailer record{.seq = last_seq_, .time_us = time_us};
  std::string_view lines = trailer_lines(message);
  Trailer trailer;
  while (!lines.empty() && trailer.key != TrailerKey::kRequest) {
    trailer = consume_trailer(lines);
    const std::string_view text = trailer.text;
    if (trailer.key == TrailerKey::kDomain) record.domain = DomainTrailer::parse(text);
    if (trailer.key == TrailerKey::kIncarnation)
      record.incarnation = parse_integer<Incarnation>(text);
    if (trailer.key == TrailerKey::kConnection) record.connection = ConnectionTrailer::parse(text);
    if (trailer.key == TrailerKey::kStartedBy) record.started_by = text;
    if (trailer.key == TrailerKey::kTransaction) record.transaction = parse_integer<TxId>(text);
    if (trailer.key == TrailerKey::kBaseSeq) record.base_seq = parse_integer<Seq>(text);
    if (trailer.key == TrailerKey::kDomainEvent) record.domain_event = text;
  }
  append_record(lines_, record, {});
  for (; trailer.key == TrailerKey::kRequest; trailer = consume_trailer(lines)) {
    lines_.append(trailer.line) += '\n';
  }
}

std::string RollupMessage::message() const {
  if (count_ == 1) return first_message_;
  const std::string coalesced = coalesces_writes_ ? coalesce_writes(lines_) : std::string();
  const std::string_view lines = coalesces_writes_ ? coalesced : lines_;
  std::vector<FormattedChange> changes = parse_changes(lines);
  MessageParts parts;
  parts.seq = first_seq_;
  parts.changes = changes;
  std::string actor = "multiple domains";
  if (domain_ != "multiple") actor = domain_ == "daemon" ? domain_ : "dom" + domain_;
  const std::string subject = squashed_subject(actor, count_, last_seq_, parts);
  decltype(changes)().swap(changes);
  const CommitMessage message{
      .subject = subject,
      .seq = last_seq_,
      .time_us = time_us_,
      .domain = DomainTrailer::parse(domain_).value_or(
          DomainTrailer{.kind = DomainTrailer::Kind::kMultiple}),
      .range = RecordRange{.first = first_seq_, .last = last_seq_, .count = count_},
      .boot_id = boot_};
  std::string text = message.format(lines);
  if (unlisted_ != 0) {
    // The line belongs after the records, which only the Boot trailer follows.
    std::string line;
    append_more_requests(line, unlisted_);
    text.insert(boot_.empty() ? text.size() : text.rfind('\n', text.size() - 2) + 1, line);
  }
  return text;
}

void RollupMessage::clear() {
  std::string().swap(lines_);
  first_message_.clear();
  count_ = unlisted_ = 0;
}

}  // namespace vxs::store
