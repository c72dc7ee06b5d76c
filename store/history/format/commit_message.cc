#include "store/history/format/commit_message.hh"

#include <algorithm>
#include <array>

#include "store/base/numbers.hh"
#include "store/base/text.hh"
#include "store/base/time_text.hh"
#include "store/history/format/message_parts.hh"
#include "store/history/format/placeholders.hh"

namespace vxs::store {
namespace {

constexpr std::string_view kRepeatMarker = " ×";
constexpr std::string_view kUnknownCause = "unknown";
constexpr std::string_view kDaemonDomain = "daemon";
constexpr std::string_view kMultipleDomains = "multiple";
constexpr std::string_view kMoreOverwrites = "… list may be incomplete";
/// Indexed by AttemptOutcome.
constexpr auto kOutcomeNames = std::to_array<std::string_view>(
    {"conflict", "aborted", "disconnected", "refused", "unchanged"});
static_assert(kOutcomeNames.size() == static_cast<std::size_t>(AttemptOutcome::kUnchanged) + 1);

// Parsing of fields.

/// Parses the first word of `text` as a number.
std::optional<std::uint64_t> parse_first_word(std::string_view text) noexcept {
  const auto number = consume_integer<std::uint64_t>(text);
  return text.empty() || text.front() == ' ' ? number : std::nullopt;
}

/// Parses "800..812" or "1235..1250 16".
std::optional<RecordRange> parse_range(std::string_view text, bool is_aggregate = false) noexcept {
  const auto first = consume_integer<Seq>(text);
  if (!first || !consume_prefix(text, "..")) return std::nullopt;
  const auto last = parse_integer<Seq>(consume_until(text, ' '));
  if (!last) return std::nullopt;
  return RecordRange{*first, *last, is_aggregate, parse_integer<std::uint64_t>(text)};
}

/// Parses "seq=1230 domain=0 request=READ path=/a/b".
std::optional<ConflictTrailer> parse_conflict(std::string_view text) noexcept {
  if (text.empty()) return std::nullopt;
  ConflictTrailer conflict;
  while (!text.empty()) {
    std::string_view value = consume_until(text, ' ');
    const std::string_view key = consume_until(value, '=');
    if (key == "seq" && value != kUnknownCause) {
      conflict.seq = parse_integer<Seq>(value);
      if (!conflict.seq) return std::nullopt;
    } else if (key == "domain" && value != kUnknownCause) {
      conflict.domid = parse_integer<DomId>(value);
      if (!conflict.domid) return std::nullopt;
    } else if (key == "request") {
      conflict.request = value;
    } else if (key == "path") {
      conflict.path = value;
    }
  }
  if (!conflict.seq) conflict.domid.reset();
  return conflict;
}

/// Parses "81 first=75 attempt=3".
std::optional<RetryLink> parse_retry(std::string_view text) noexcept {
  const auto previous = parse_first_word(text);
  const auto first = parse_integer<Seq>(process_field(text, "first"));
  const auto attempt = parse_integer<std::uint32_t>(process_field(text, "attempt"));
  if (!previous || !first || !attempt) return std::nullopt;
  return RetryLink{*previous, *first, *attempt};
}

std::optional<OutcomeTrailer> parse_outcome(std::string_view text) noexcept {
  const auto* const name = std::ranges::find(kOutcomeNames, consume_until(text, ' '));
  if (name == kOutcomeNames.end()) return std::nullopt;
  return OutcomeTrailer{static_cast<AttemptOutcome>(name - kOutcomeNames.begin()), text};
}

/// Parses "1234 time=1700000000.5 domain=5 connection=17 pid=812 uid=0 command=xl create". Unknown
/// and malformed fields are ignored.
RecordTrailer parse_record_trailer(std::string_view text) noexcept {
  RecordTrailer record;
  record.seq = parse_integer<Seq>(consume_until(text, ' '));
  while (!text.empty()) {
    if (consume_prefix(text, "connection=")) {  // extends to the end of the line
      record.connection = ConnectionTrailer::parse(text);
      break;
    }
    std::string_view value = consume_until(text, ' ');
    const std::string_view key = consume_until(value, '=');
    if (key == "time") {
      record.time_us = parse_seconds(value);
    } else if (key == "domain") {
      record.domain = DomainTrailer::parse(value);
    } else if (key == "incarnation") {
      record.incarnation = parse_integer<Incarnation>(value);
    } else if (key == "since") {
      record.since_us = parse_seconds(value);
    } else if (key == "transaction") {
      record.transaction = parse_integer<std::uint64_t>(value);
    } else if (key == "base") {
      record.base_seq = parse_integer<Seq>(value);
    }
  }
  return record;
}

/// Sets a field that is still absent. Returns false if it is not, or if `value` is absent.
template <typename Field>
bool set_once(Field& field, const Field& value) noexcept {
  if (field != Field{} || value == Field{}) return false;
  field = value;
  return true;
}

/// Like store_trailer(), for the trailers that describe how a transaction ran.
bool store_detail(DetailTrailers& details, const Trailer& trailer) {
  switch (trailer.key) {
    case TrailerKey::kStarted:
      return set_once(details.started_us, parse_utc_time(trailer.text));
    case TrailerKey::kRebasedTo:
      return set_once(details.rebased_to, parse_first_word(trailer.text));
    case TrailerKey::kRetryOf:
      return set_once(details.retry, parse_retry(trailer.text));
    case TrailerKey::kStep:
      details.step_lines.push_back(trailer.text);
      return true;
    case TrailerKey::kOverwrote: {
      if (trailer.text == kMoreOverwrites) return set_once(details.overwrites_incomplete, true);
      const auto change = parse_conflict(trailer.text);
      if (!change || change->path.empty()) return false;
      details.overwrites.push_back({change->seq, change->domid, change->path});
      return true;
    }
    default:
      return false;
  }
}

/// Stores one trailer in `message`. Returns false if it is unknown, malformed or repeated.
bool store_trailer(CommitMessage& message, const Trailer& trailer) {
  const std::string_view text = trailer.text;
  RecordTrailer* const record = message.records.empty() ? nullptr : &message.records.back();
  switch (trailer.key) {
    case TrailerKey::kSeq:
      return set_once(message.seq, parse_first_word(text));
    case TrailerKey::kAfterSeq:
      return set_once(message.after_seq, parse_first_word(text));
    case TrailerKey::kTime:
      return set_once(message.time_us, parse_utc_time(text));
    case TrailerKey::kDomain:
      return set_once(message.domain, DomainTrailer::parse(text));
    case TrailerKey::kIncarnation:
      return set_once(message.incarnation, parse_first_word(text));
    case TrailerKey::kConnection:
      return set_once(message.connection, ConnectionTrailer::parse(text));
    case TrailerKey::kStartedBy:
      return set_once(record != nullptr ? record->started_by : message.started_by, text);
    case TrailerKey::kTransaction:
      return set_once(message.transaction, parse_first_word(text));
    case TrailerKey::kBaseSeq:
      return set_once(message.base_seq, parse_first_word(text));
    case TrailerKey::kBaseUsed:
      return set_once(message.base_used, parse_first_word(text));
    case TrailerKey::kOutcome:
      return set_once(message.outcome, parse_outcome(text));
    case TrailerKey::kSquashed:
    case TrailerKey::kAggregated:
      return set_once(message.range, parse_range(text, trailer.key == TrailerKey::kAggregated));
    case TrailerKey::kRecord:
      message.records.push_back(parse_record_trailer(text));
      message.records.back().first_request = message.requests.size();
      return true;
    case TrailerKey::kRequest:
      message.requests.push_back(RequestTrailer::parse(text));
      return true;
    case TrailerKey::kBecameDirectory:
      message.became_directories.push_back(text);
      return true;
    case TrailerKey::kConflictsWith:
      return set_once(message.conflict, parse_conflict(text));
    case TrailerKey::kDomainEvent:
      return set_once(record != nullptr ? record->domain_event : message.domain_event, text);
    case TrailerKey::kSplit:
      return set_once(message.split, text);
    case TrailerKey::kMarker:
      return set_once(message.marker, text);
    case TrailerKey::kGap:
      return set_once(message.gap, parse_range(text));
    case TrailerKey::kMissingChanges:
      return set_once(message.missing_changes, parse_first_word(text));
    case TrailerKey::kReason:
      return set_once(message.reason, text);
    case TrailerKey::kBoot:
      return set_once(message.boot_id, text);
    default:
      return store_detail(record != nullptr ? record->details : message.details, trailer);
  }
}

CommitMessage parse_message(std::string_view text, std::string_view lines) {
  CommitMessage message;
  message.subject = consume_until(text, '\n');
  for (std::size_t position = 0; !lines.empty(); ++position) {
    const Trailer trailer = consume_trailer(lines);
    if (!store_trailer(message, trailer)) message.other_lines.push_back({position, trailer.line});
  }
  return message;
}

/// Returns the number at the start of a trailer, such as 1235 for "1235..1250 16", or 0.
std::uint64_t find_number(std::string_view message, TrailerKey key) noexcept {
  std::string_view text = find_trailer(message, key);
  return consume_integer<std::uint64_t>(text).value_or(0);
}

// Formatting of fields.

void append_field(std::string& out, std::uint64_t number) { out += std::to_string(number); }

void append_field(std::string& out, const DomainTrailer& domain) {
  if (domain.kind == DomainTrailer::Kind::kDomain) return append_field(out, domain.domid);
  out += domain.kind == DomainTrailer::Kind::kDaemon ? kDaemonDomain : kMultipleDomains;
}

void append_field(std::string& out, const ConnectionTrailer& connection) {
  if (connection.id) append_field(out, *connection.id);
  if (connection.peer.empty()) return;
  out += ' ';
  out += connection.peer;
}

bool has_path_field(const RequestTrailer& request) noexcept {
  return !request.path.empty() || !request.value.empty();
}

bool has_value_field(const RequestTrailer& request) noexcept {
  return !request.value.empty() || (request.is_listed() && request.op() != Op::kRm);
}

void append_field(std::string& out, const RequestTrailer& request) {
  out += request.verb;
  if (request.implicit) out += '+';
  if (has_path_field(request)) (out += ' ') += request.path;
  if (has_value_field(request)) (out += ' ') += request.value;
}

void append_field(std::string& out, const RecordRange& range) {
  append_field(out, range.first);
  out += "..";
  append_field(out, range.last);
  if (range.count) append_field(out += ' ', *range.count);
}

void append_other_change(std::string& out, std::optional<Seq> seq, std::optional<DomId> domid) {
  const auto or_unknown = [](const auto& number) {
    return number ? std::to_string(*number) : std::string(kUnknownCause);
  };
  out.append("seq=").append(or_unknown(seq));
  out.append(" domain=").append(or_unknown(domid));
}

void append_field(std::string& out, const OverwriteTrailer& overwrite) {
  append_other_change(out, overwrite.seq, overwrite.domid);
  out.append(" path=").append(overwrite.path);
}

void append_field(std::string& out, const RetryLink& retry) {
  append_field(out, retry.previous);
  append_field(out += " first=", retry.first);
  append_field(out += " attempt=", retry.attempt);
}

void append_field(std::string& out, const OutcomeTrailer& outcome) {
  out += outcome_name(outcome.kind);
  if (!outcome.error.empty()) (out += ' ') += outcome.error;
}

void append_field(std::string& out, const ConflictTrailer& conflict) {
  append_other_change(out, conflict.seq, conflict.domid);
  out.append(" request=").append(conflict.request);
  out.append(" path=").append(conflict.path);
}

template <typename Field>
void append_field_line(std::string& out, TrailerKey key, const Field& field) {
  begin_trailer(out, key);
  append_field(out, field);
  out += '\n';
}

template <typename Field>
void append_if_present(std::string& out, TrailerKey key, const std::optional<Field>& field) {
  if (field) append_field_line(out, key, *field);
}

void append_if_present(std::string& out, TrailerKey key, std::string_view text) {
  if (!text.empty()) append_trailer(out, key, text);
}

void append_request_lines(std::string& out, std::span<const RequestTrailer> requests) {
  for (const RequestTrailer& request : requests)
    append_field_line(out, TrailerKey::kRequest, request);
}

void append_time_line(std::string& out, TrailerKey key, std::optional<std::int64_t> time_us) {
  if (!time_us) return;
  begin_trailer(out, key);
  append_utc_time(out, *time_us);
  out += '\n';
}

void append_start_details(std::string& out, const DetailTrailers& details) {
  append_time_line(out, TrailerKey::kStarted, details.started_us);
  append_if_present(out, TrailerKey::kRebasedTo, details.rebased_to);
  append_if_present(out, TrailerKey::kRetryOf, details.retry);
}

void append_steps_and_overwrites(std::string& out, const DetailTrailers& details) {
  for (const std::string_view line : details.step_lines) {
    append_trailer(out, TrailerKey::kStep, line);
  }
  for (const OverwriteTrailer& overwrite : details.overwrites) {
    append_field_line(out, TrailerKey::kOverwrote, overwrite);
  }
  if (details.overwrites_incomplete) append_trailer(out, TrailerKey::kOverwrote, kMoreOverwrites);
}

/// Inserts `other_lines` among the trailers in `out`, which start at offset `begin`.
void insert_other_lines(std::string& out, std::size_t begin,
                        std::span<const CommitMessage::OtherLine> other_lines) {
  const std::string trailers = out.substr(begin);
  out.resize(begin);
  std::string_view rest = trailers;
  std::size_t position = 0;
  for (const CommitMessage::OtherLine& other : other_lines) {
    for (; position < other.position && !rest.empty(); ++position) {
      out.append(consume_until(rest, '\n')) += '\n';
    }
    out.append(other.text) += '\n';
    ++position;
  }
  out += rest;
}

}  // namespace

std::string_view outcome_name(AttemptOutcome outcome) noexcept {
  return kOutcomeNames[static_cast<std::size_t>(outcome)];
}

std::optional<DomainTrailer> DomainTrailer::parse(std::string_view text) noexcept {
  if (text == kDaemonDomain) return DomainTrailer{.kind = DomainTrailer::Kind::kDaemon};
  if (text == kMultipleDomains) return DomainTrailer{.kind = DomainTrailer::Kind::kMultiple};
  const auto domid = parse_integer<DomId>(consume_until(text, ' '));
  return domid ? std::optional(DomainTrailer{.domid = *domid}) : std::nullopt;
}

ConnectionTrailer ConnectionTrailer::parse(std::string_view text) noexcept {
  const auto id = parse_integer<ConnectionId>(consume_until(text, ' '));
  return {id, text};
}

std::string_view ConnectionTrailer::command() const noexcept {
  return process_field(peer, "command");
}

Seq ConnectionTrailer::first_seq() const noexcept {
  return parse_integer<Seq>(process_field(peer, "first")).value_or(0);
}

RequestTrailer RequestTrailer::parse(std::string_view text) noexcept {
  RequestTrailer request;
  request.verb = consume_until(text, ' ');
  request.implicit = request.verb.ends_with('+');
  if (request.implicit) request.verb.remove_suffix(1);
  request.path = consume_until(text, ' ');
  request.value = text;
  return request;
}

std::string RequestTrailer::format() const {
  std::string text;
  append_field(text, *this);
  return text;
}

std::size_t RequestTrailer::line_size() const noexcept {
  return trailer_name(TrailerKey::kRequest).size() + std::string_view(": \n").size() + verb.size() +
         (implicit ? 1 : 0) + (has_path_field(*this) ? 1 + path.size() : 0) +
         (has_value_field(*this) ? 1 + value.size() : 0);
}

std::uint64_t RequestTrailer::unlisted_count() const noexcept {
  return verb == kEllipsis && path == "and" ? parse_first_word(value).value_or(0) : 0;
}

ChangeKind RequestTrailer::kind() const noexcept {
  switch (op()) {
    case Op::kCreate:
      return ChangeKind::kCreate;
    case Op::kWrite:
      return ChangeKind::kWrite;
    case Op::kRm:
      return ChangeKind::kRemove;
    default:
      return ChangeKind::kSetPerms;
  }
}

std::string_view RequestTrailer::values() const noexcept {
  std::string_view text = value;
  (void)strip_repeat_count(text);
  return text;
}

std::string_view RequestTrailer::new_value() const noexcept {
  const std::string_view text = values();
  const auto old_and_new = split_once(text, kValueArrow);
  return old_and_new ? old_and_new->second : text;
}

bool RequestTrailer::repeats_value() const noexcept {
  const auto old_and_new = split_once(value, kValueArrow);
  return old_and_new && old_and_new->first == old_and_new->second && !value.ends_with(kEllipsis) &&
         value.find(kRedacted) == std::string_view::npos;
}

std::uint64_t RequestTrailer::repeat_count() const noexcept {
  std::string_view text = value;
  return strip_repeat_count(text);
}

CommitMessage CommitMessage::parse(std::string_view text) {
  return parse_message(text, trailer_lines(text));
}

CommitMessage CommitMessage::parse_strict(std::string_view text) {
  return parse_message(text, strict_trailer_lines(text));
}

std::string CommitMessage::format(std::string_view record_lines) const {
  constexpr std::size_t kTypicalTrailerBytes = 384;
  std::string out;
  out.reserve(subject.size() + record_lines.size() + kTypicalTrailerBytes);
  out.append(subject).append("\n\n");
  const std::size_t begin = out.size();
  append_if_present(out, TrailerKey::kSeq, seq);
  append_if_present(out, TrailerKey::kAfterSeq, after_seq);
  append_time_line(out, TrailerKey::kTime, time_us);
  append_if_present(out, TrailerKey::kDomain, domain);
  append_if_present(out, TrailerKey::kIncarnation, incarnation);
  if (connection != ConnectionTrailer{})
    append_field_line(out, TrailerKey::kConnection, connection);
  append_if_present(out, TrailerKey::kStartedBy, started_by);
  append_if_present(out, TrailerKey::kTransaction, transaction);
  append_if_present(out, TrailerKey::kBaseSeq, base_seq);
  append_if_present(out, TrailerKey::kBaseUsed, base_used);
  append_start_details(out, details);
  append_if_present(out, TrailerKey::kOutcome, outcome);
  if (range) {
    append_field_line(out, range->is_aggregate ? TrailerKey::kAggregated : TrailerKey::kSquashed,
                      *range);
  }
  append_request_lines(
      out, std::span(requests).first(records.empty() ? requests.size() : records[0].first_request));
  append_steps_and_overwrites(out, details);
  // After a record, this trailer would belong to that record.
  append_if_present(out, TrailerKey::kDomainEvent, domain_event);
  for (std::size_t i = 0; i < records.size(); ++i) append_record(out, records[i], requests_of(i));
  out += record_lines;
  for (const std::string_view path : became_directories) {
    append_trailer(out, TrailerKey::kBecameDirectory, path);
  }
  append_if_present(out, TrailerKey::kConflictsWith, conflict);
  append_if_present(out, TrailerKey::kSplit, split);
  append_if_present(out, TrailerKey::kMarker, marker);
  append_if_present(out, TrailerKey::kGap, gap);
  append_if_present(out, TrailerKey::kMissingChanges, missing_changes);
  append_if_present(out, TrailerKey::kReason, reason);
  append_if_present(out, TrailerKey::kBoot, boot_id);
  if (!other_lines.empty()) insert_other_lines(out, begin, other_lines);
  return out;
}

std::optional<DomId> CommitMessage::domid() const noexcept {
  if (!domain || domain->kind != DomainTrailer::Kind::kDomain) return std::nullopt;
  return domain->domid;
}

std::span<const RequestTrailer> CommitMessage::requests_of(std::size_t record) const noexcept {
  const std::size_t end =
      record + 1 < records.size() ? records[record + 1].first_request : requests.size();
  return std::span(requests).first(end).subspan(records[record].first_request);
}

bool CommitMessage::has_malformed(TrailerKey key) const noexcept {
  return std::ranges::any_of(other_lines, [key](OtherLine line) {
    const Trailer trailer = consume_trailer(line.text);
    return trailer.key == key && !trailer.text.empty();
  });
}

void append_record(std::string& out, const RecordTrailer& record,
                   std::span<const RequestTrailer> requests) {
  begin_trailer(out, TrailerKey::kRecord);
  if (record.seq) append_field(out, *record.seq);
  if (record.time_us) append_seconds(out += " time=", *record.time_us);
  if (record.domain) append_field(out += " domain=", *record.domain);
  if (record.incarnation) append_field(out += " incarnation=", *record.incarnation);
  if (record.since_us) append_seconds(out += " since=", *record.since_us);
  if (record.transaction) append_field(out += " transaction=", *record.transaction);
  if (record.base_seq) append_field(out += " base=", *record.base_seq);
  if (record.connection != ConnectionTrailer{}) {
    append_field(out += " connection=", record.connection);
  }
  out += '\n';
  append_if_present(out, TrailerKey::kStartedBy, record.started_by);
  append_if_present(out, TrailerKey::kDomainEvent, record.domain_event);
  append_start_details(out, record.details);
  append_request_lines(out, requests);
  append_steps_and_overwrites(out, record.details);
}

std::string format_unlisted(std::uint64_t count) {
  return std::string(kEllipsis) + " and " + std::to_string(count) + " more";
}

void append_repeat_count(std::string& value, std::uint64_t count) {
  if (count > 1) append_field(value += kRepeatMarker, count);
}

std::uint64_t strip_repeat_count(std::string_view& text) noexcept {
  // A " ×" inside a value is followed by the value's closing quote, not only by digits.
  std::string_view rest = text;
  while (!rest.empty() && rest.back() >= '0' && rest.back() <= '9') rest.remove_suffix(1);
  if (!rest.ends_with(kRepeatMarker)) return 1;
  const auto count = parse_integer<std::uint64_t>(text.substr(rest.size()));
  if (count) text = rest.substr(0, rest.size() - kRepeatMarker.size());
  return count.value_or(1);
}

std::string_view process_field(std::string_view process, std::string_view key) noexcept {
  while (!process.empty()) {
    const std::size_t end = std::min(process.find(' '), process.size());
    const std::size_t equals = std::min(process.find('='), end);
    const std::string_view name = process.substr(0, equals);
    const bool is_last = name == "command";
    if (name == key && equals < end) {
      return process.substr(equals + 1, is_last ? process.npos : end - equals - 1);
    }
    if (is_last) break;
    process.remove_prefix(std::min(end + 1, process.size()));
  }
  return {};
}

std::string_view tool_caller(std::string_view command, std::string_view started_by) noexcept {
  const bool is_known = !process_field(started_by, "command").empty();
  return command.starts_with("xenstore") && is_known ? started_by : std::string_view();
}

Seq newest_seq_trailer(std::string_view message) noexcept {
  const Seq seq = find_number(message, TrailerKey::kSeq);
  return seq != 0 ? seq : find_number(message, TrailerKey::kAfterSeq);
}

Seq first_seq_trailer(std::string_view message, Seq seq) noexcept {
  const Seq first = find_number(message, TrailerKey::kSquashed);
  return first == 0 ? seq : first;
}

std::optional<std::int64_t> time_trailer(std::string_view message) noexcept {
  return parse_utc_time(find_trailer(message, TrailerKey::kTime));
}

std::optional<RecordRange> aggregated_trailer(std::string_view message) noexcept {
  return parse_range(find_trailer(message, TrailerKey::kAggregated), true);
}

std::optional<RecordRange> gap_trailer(std::string_view message) noexcept {
  return parse_range(find_trailer(message, TrailerKey::kGap));
}

std::string_view boot_id_trailer(std::string_view message) noexcept {
  return find_trailer(message, TrailerKey::kBoot);
}

bool is_record_commit(std::string_view message) noexcept {
  return find_number(message, TrailerKey::kSeq) != 0;
}

bool is_squashed_commit(std::string_view message) noexcept {
  return !find_trailer(message, TrailerKey::kSquashed).empty();
}

bool is_split_commit(std::string_view message) noexcept {
  return !find_trailer(message, TrailerKey::kSplit).empty();
}

bool is_marker_commit(std::string_view message) noexcept {
  return !find_trailer(message, TrailerKey::kMarker).empty();
}

}  // namespace vxs::store
