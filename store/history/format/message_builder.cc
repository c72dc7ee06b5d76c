#include "store/history/format/message_builder.hh"

#include <algorithm>
#include <forward_list>
#include <optional>
#include <utility>
#include <vector>

#include "protocol/escape.hh"
#include "store/base/numbers.hh"
#include "store/base/plural.hh"
#include "store/history/format/change_description.hh"
#include "store/history/format/commit_message.hh"
#include "store/history/format/history_source.hh"
#include "store/history/format/subject.hh"
#include "store/history/format/trailer.hh"
#include "store/history/format/transaction_steps.hh"

namespace vxs::store {
namespace {

constexpr std::size_t kMaxBecameDirectoryLines = 16;

std::optional<std::uint64_t> unless_zero(std::uint64_t number) noexcept {
  return number == 0 ? std::nullopt : std::optional(number);
}

/// Converts the parts of a record into the fields of a CommitMessage, and owns any text that this
/// creates. The results are valid as long as this object and the arguments.
class FieldBuilder {
 public:
  ConnectionTrailer connection(const MessageParts& parts) {
    const Origin& origin = parts.origin;
    if (origin.pid == 0 && origin.command.empty()) return {.id = origin.connection};
    if (origin.pid == 0 && parse_history_source(parts.boot_id).is_ingested()) {
      // A log identifies neither the process nor its user.
      return {.id = origin.connection,
              .peer = keep("command=" + protocol::escaped(origin.command))};
    }
    constexpr std::size_t kTypicalPeerBytes = 80;
    std::string peer;
    peer.reserve(kTypicalPeerBytes);
    if (!origin.host.empty()) {
      protocol::append_escaped(peer += "host=", origin.host);
      peer += ' ';
    }
    peer.append("pid=").append(std::to_string(origin.pid));
    peer.append(" uid=").append(std::to_string(origin.uid));
    if (origin.first_seq != 0) peer.append(" first=").append(std::to_string(origin.first_seq));
    protocol::append_escaped(peer += " command=", origin.command);
    return {.id = origin.connection, .peer = keep(std::move(peer))};
  }

  std::vector<RequestTrailer> requests(std::span<const FormattedChange> changes) {
    std::vector<RequestTrailer> requests;
    requests.reserve(std::min(changes.size(), kMaxRequests + 1));
    std::size_t bytes = 0;
    for (const FormattedChange& change : changes) {
      if (requests.size() == kMaxRequests || bytes + change.path.size() > kMaxRequestBytes) break;
      RequestTrailer& request = requests.emplace_back();
      request.verb = change_verb(change.kind);
      request.implicit = change.implicit && change.kind == ChangeKind::kCreate;
      request.path = escape(change.path);
      if (change.kind != ChangeKind::kRemove) request.value = change.value;
      bytes += request.line_size();
    }
    if (const std::size_t unlisted = changes.size() - requests.size(); unlisted != 0) {
      requests.push_back(RequestTrailer::parse(keep(format_unlisted(unlisted))));
    }
    return requests;
  }

  std::vector<std::string_view> became_directories(std::span<const FormattedChange> changes) {
    std::vector<std::string_view> paths;
    std::size_t count = 0;
    for (const FormattedChange& change : changes) {
      if (!change.parent_became_directory || ++count > kMaxBecameDirectoryLines) continue;
      paths.push_back(escape(change.path.substr(0, change.path.rfind('/'))));
    }
    if (count > paths.size()) paths.push_back(keep(format_unlisted(count - paths.size())));
    return paths;
  }

  ConflictTrailer conflict(const AttemptRecord& record) {
    ConflictTrailer conflict{.seq = unless_zero(record.blocking_seq),
                             .request = escape(record.request),
                             .path = escape(record.path)};
    if (conflict.seq && record.blocking_domid != kDomIdInvalid) {
      conflict.domid = record.blocking_domid;
    }
    return conflict;
  }

  DetailTrailers details(const MessageParts& parts, std::span<const RequestTrailer> requests) {
    const TransactionDetails& recorded = parts.details;
    if (recorded.started_us == 0 || parts.kind == MessageKind::kBranch) return {};
    DetailTrailers details{.started_us = recorded.started_us,
                           .rebased_to = unless_zero(recorded.rebased_to),
                           .overwrites_incomplete = recorded.overwrites_incomplete};
    if (recorded.retry.previous != 0) details.retry = recorded.retry;
    if (parts.redaction != nullptr) {
      for (std::string& line : format_steps(recorded, requests, *parts.redaction)) {
        details.step_lines.push_back(keep(std::move(line)));
      }
    }
    for (const Overwrite& overwrite : recorded.overwrites) {
      OverwriteTrailer trailer{.seq = unless_zero(overwrite.seq), .path = escape(overwrite.path)};
      if (trailer.seq && overwrite.domid != kDomIdInvalid) trailer.domid = overwrite.domid;
      details.overwrites.push_back(trailer);
    }
    return details;
  }

 private:
  std::string_view keep(std::string text) { return texts_.emplace_front(std::move(text)); }

  /// Does not allocate for a valid Xenstore path, which needs no escaping.
  std::string_view escape(std::string_view text) {
    const auto is_literal = [](char c) { return c >= ' ' && c <= '~' && c != '\\'; };
    return std::ranges::all_of(text, is_literal) ? text : keep(protocol::escaped(text));
  }

  std::forward_list<std::string> texts_;
};

/// A subject must not quote the value of a change that `requests` omit, because a later redaction
/// could not determine its path.
std::string make_subject_of_listed(MessageParts parts, std::span<const RequestTrailer> requests) {
  if (requests.empty() || requests.back().is_listed()) return make_subject(parts);
  const FormattedChange* const node = describe_changes(parts.changes, parts).node;
  if (node == nullptr || node < &parts.changes[requests.size() - 1]) return make_subject(parts);
  FormattedChange quoted = *node;
  quoted.value = kEllipsis;
  parts.changes = {&quoted, 1};
  return make_subject(parts);
}

DomainTrailer combined_domain(bool single_domain, const MessageParts& first) noexcept {
  if (single_domain) return {.domid = first.origin.domid};
  return {.kind = DomainTrailer::Kind::kMultiple};
}

std::string combined_actor(bool single_domain, const MessageParts& first) {
  return single_domain ? vm_label(first, first.origin.domid) : "multiple domains";
}

std::string format_snapshot(std::string_view subject, const SnapshotParts& parts) {
  const std::string reason = protocol::escaped(parts.reason);
  CommitMessage message{
      .subject = subject, .time_us = parts.time_us, .reason = reason, .boot_id = parts.boot_id};
  (parts.has_commit ? message.after_seq : message.seq) = parts.seq;
  if (parts.gap_from != 0) {
    message.gap = RecordRange{.first = parts.gap_from, .last = parts.gap_to};
    if (parts.changes != 0) message.missing_changes = parts.changes;
  }
  return message.format();
}

}  // namespace

std::string make_message(const MessageParts& parts) {
  FieldBuilder fields;
  CommitMessage message{.seq = parts.seq,
                        .time_us = parts.time_us,
                        .base_used = unless_zero(parts.base_used),
                        .boot_id = parts.boot_id};
  if (parts.by_daemon) {
    message.domain = DomainTrailer{.kind = DomainTrailer::Kind::kDaemon};
  } else {
    message.domain = DomainTrailer{.domid = parts.origin.domid};
    message.incarnation = unless_zero(parts.origin.incarnation);
    message.connection = fields.connection(parts);
    message.started_by = validated_started_by(parts.origin);
  }
  if (parts.in_transaction) {
    message.transaction = parts.tx_id;
    message.base_seq = parts.base_seq;
  }
  message.requests = fields.requests(parts.changes);
  message.details = fields.details(parts, message.requests);
  const std::string subject = make_subject_of_listed(parts, message.requests);
  message.subject = subject;
  if (parts.kind == MessageKind::kOrdinary || parts.kind == MessageKind::kMerge) {
    message.became_directories = fields.became_directories(parts.changes);
  }
  if (const AttemptRecord* const attempt = parts.attempt) {
    const bool is_refused = attempt->outcome == AttemptOutcome::kRefused;
    message.outcome = {attempt->outcome, is_refused ? protocol::error_name(attempt->error) : ""};
    if (attempt->outcome == AttemptOutcome::kConflict) message.conflict = fields.conflict(*attempt);
  }
  return message.format();
}

void append_record_lines(std::string& out, const MessageParts& parts) {
  FieldBuilder fields;
  RecordTrailer record{.seq = parts.seq,
                       .time_us = parts.time_us,
                       .domain = DomainTrailer{.domid = parts.origin.domid},
                       .incarnation = unless_zero(parts.origin.incarnation),
                       .connection = fields.connection(parts),
                       .started_by = validated_started_by(parts.origin)};
  if (parts.since_us != 0) record.since_us = parts.since_us;
  if (parts.in_transaction) {
    record.transaction = unless_zero(parts.tx_id);
    record.base_seq = unless_zero(parts.base_seq);
  }
  const std::vector<RequestTrailer> requests = fields.requests(parts.changes);
  record.details = fields.details(parts, requests);
  append_record(out, record, requests);
}

std::string make_squash_message(const SquashParts& parts) {
  const MessageParts& first = parts.first;
  const std::string subject = squashed_subject(combined_actor(parts.single_domain, first),
                                               parts.count, parts.last_seq, first);
  FieldBuilder fields;
  const CommitMessage message{
      .subject = subject,
      .seq = parts.last_seq,
      .time_us = parts.last_us,
      .domain = combined_domain(parts.single_domain, first),
      .range = RecordRange{.first = first.seq, .last = parts.last_seq, .count = parts.count},
      .became_directories = fields.became_directories(first.changes),
      .boot_id = first.boot_id};
  return message.format(parts.lines);
}

void append_more_requests(std::string& out, std::size_t count) {
  if (count != 0) append_trailer(out, TrailerKey::kRequest, format_unlisted(count));
}

std::string make_aggregate_message(const AggregateParts& parts) {
  const MessageParts& first = parts.first;
  const std::string subject = combined_actor(parts.single_domain, first) + ": aggregate " +
                              plural(parts.count, "request") + " (over history quota), " +
                              summarise_nodes(first);
  const CommitMessage message{.subject = subject,
                              .after_seq = parts.after_seq,
                              .time_us = parts.last_us,
                              .domain = combined_domain(parts.single_domain, first),
                              .range = RecordRange{.first = parts.first_seq,
                                                   .last = parts.last_seq,
                                                   .is_aggregate = true,
                                                   .count = parts.count},
                              .boot_id = first.boot_id};
  return message.format(parts.lines);
}

std::string make_domain_event_message(const DomainEventParts& parts) {
  const std::string subject = domain_event_subject(parts.name, parts.domid, parts.event);
  const CommitMessage message{
      .subject = subject,
      .seq = parts.seq,
      .time_us = parts.time_us,
      .domain = DomainTrailer{.domid = parts.domid},
      .incarnation = unless_zero(parse_integer<Incarnation>(parts.incarnation).value_or(0)),
      .connection = {.id = unless_zero(parts.connection)},
      .domain_event = parts.event,
      .boot_id = parts.boot_id};
  return message.format();
}

std::string make_refusal_message(const MessageParts& parts, std::string_view event) {
  const std::string subject = format_actor(parts).append(": ").append(event);
  FieldBuilder fields;
  const CommitMessage message{
      .subject = subject,
      .seq = parts.seq,
      .time_us = parts.time_us,
      .domain = DomainTrailer{.domid = parts.origin.domid},
      .incarnation = unless_zero(parts.origin.incarnation),
      .connection = parts.origin.connection == 0 ? ConnectionTrailer{} : fields.connection(parts),
      .started_by = validated_started_by(parts.origin),
      .domain_event = event,
      .boot_id = parts.boot_id};
  return message.format();
}

std::string make_split_message(std::string_view path, Seq after_seq, std::int64_t time_us,
                               std::string_view boot_id) {
  std::string subject = "history: split ";
  const bool truncated = path.size() > kMaxSubjectPath;
  if (truncated) subject += kEllipsis;
  protocol::append_escaped(subject, truncated ? path.substr(path.size() - kMaxSubjectPath) : path);
  subject += " into buckets";
  const std::string escaped_path = protocol::escaped(path);
  const CommitMessage message{.subject = subject,
                              .after_seq = after_seq,
                              .time_us = time_us,
                              .split = escaped_path,
                              .boot_id = boot_id};
  return message.format();
}

std::string make_marker_message(std::string_view purpose, Seq after_seq, std::int64_t time_us,
                                std::string_view boot_id) {
  const std::string subject = "history: " + std::string(purpose);
  const CommitMessage message{.subject = subject,
                              .after_seq = after_seq,
                              .time_us = time_us,
                              .marker = purpose,
                              .boot_id = boot_id};
  return message.format();
}

std::string make_failed_link_message(Seq seq, std::int64_t time_us, std::string_view boot_id) {
  const std::string subject = "history: record failed transaction #" + std::to_string(seq);
  return CommitMessage{.subject = subject, .seq = seq, .time_us = time_us, .boot_id = boot_id}
      .format();
}

std::string make_omission_message(const AttemptRecord& first, std::string_view reason,
                                  std::string_view boot_id) {
  const std::string subject =
      "history: omit failed transactions of " + domain_name(first.origin.domid);
  const CommitMessage message{.subject = subject,
                              .after_seq = first.seq,
                              .time_us = first.time_us,
                              .domain = DomainTrailer{.domid = first.origin.domid},
                              .marker = "omit failed transactions",
                              .reason = reason,
                              .boot_id = boot_id};
  return message.format();
}

std::string make_snapshot_message(const SnapshotParts& parts) {
  if (parts.gap_from == 0) {
    return format_snapshot("snapshot: full tree at #" + std::to_string(parts.seq), parts);
  }
  std::string subject =
      parts.changes == 0 ? "gap: changes may be" : "gap: " + plural(parts.changes, "change");
  subject += " missing (" + format_seq_range(parts.gap_from, parts.gap_to) + ')';
  if (!parts.reason.empty()) subject += ": " + protocol::escaped(parts.reason);
  return format_snapshot(subject, parts);
}

std::string make_reset_message(const SnapshotParts& parts) {
  return format_snapshot(std::string(kResetTag) + "empty tree at #" + std::to_string(parts.seq) +
                             (parts.gap_from == 0 ? "" : " (earlier changes may be missing)") +
                             ": " + protocol::escaped(parts.reason),
                         parts);
}

std::string format_identity(std::string_view name, DomId domid, std::string_view host) {
  std::string text;
  for (const char c : name) {
    if (c == '<' || c == '>') {
      text += c == '<' ? "\\x3c" : "\\x3e";
    } else if (c == ' ' && text.empty()) {
      text += "\\x20";
    } else {
      text += c;
    }
  }
  return text.append(" <").append(domain_name(domid)).append("@").append(host).append(">");
}

std::string format_daemon_identity(std::string_view host) {
  return "vxenstored <vxenstored@" + std::string(host) + '>';
}

}  // namespace vxs::store
