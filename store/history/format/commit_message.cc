#include "store/history/format/commit_message.hh"

#include <algorithm>
#include <charconv>

#include "protocol/escape.hh"
#include "store/base/plural.hh"
#include "store/base/time_text.hh"
#include "store/history/format/subject.hh"

namespace vxs::store {
namespace {

constexpr std::size_t kMaxBecameDirectoryLines = 16;
constexpr std::string_view kUnknown = "unknown";

bool is_plain(char c) noexcept {
  constexpr std::string_view kPunctuation = "_./:@%+,=-";
  return (c >= '0' && c <= '9') || (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') ||
         kPunctuation.find(c) != std::string_view::npos;
}

void append_trailer(std::string& out, std::string_view name, std::string_view text) {
  out += name;
  out += ": ";
  out += text;
  out += '\n';
}

void append_trailer(std::string& out, std::string_view name, std::uint64_t number) {
  append_trailer(out, name, std::to_string(number));
}

/// Appends the sequence number and time trailers, which come first in every commit.
void append_seq_and_time(std::string& out, std::string_view name, Seq seq, std::int64_t time_us) {
  append_trailer(out, name, seq);
  out += "Time: ";
  append_utc_time(out, time_us);
  out += '\n';
}

void append_escaped_trailer(std::string& out, std::string_view name, std::string_view text) {
  out += name;
  out += ": ";
  protocol::append_escaped(out, text);
  out += '\n';
}

std::string_view verb(const FormattedChange& change) {
  switch (change.kind) {
    case ChangeKind::kCreate:
      return change.implicit ? "create+" : "create";
    case ChangeKind::kWrite:
      return "write";
    case ChangeKind::kRemove:
      return "rm";
    case ChangeKind::kSetPerms:
      break;
  }
  return "perms";
}

// Appends a request in the form "write PATH OLD→NEW".
void append_request(std::string& out, const FormattedChange& change, std::string_view path) {
  out += verb(change);
  out += ' ';
  protocol::append_escaped(out, path);
  if (change.kind == ChangeKind::kRemove) return;
  out += ' ';
  out += change.value;
}

void append_more(std::string& out, std::string_view trailer, std::size_t count) {
  if (count == 0) return;
  append_trailer(out, trailer, std::string(kEllipsis) + " and " + std::to_string(count) + " more");
}

void append_requests(std::string& out, std::span<const FormattedChange> changes) {
  const std::size_t begin = out.size();
  std::size_t listed = 0;
  for (const FormattedChange& change : changes) {
    if (listed == kMaxRequests || out.size() - begin + change.path.size() > kMaxRequestBytes) break;
    out += "Request: ";
    append_request(out, change, change.path);
    out += '\n';
    ++listed;
  }
  append_more(out, "Request", changes.size() - listed);
}

void append_became_directory(std::string& out, std::span<const FormattedChange> changes) {
  std::size_t count = 0;
  for (const FormattedChange& change : changes) {
    if (!change.parent_became_directory || ++count > kMaxBecameDirectoryLines) continue;
    const std::size_t slash = change.path.rfind('/');
    append_escaped_trailer(out, "Became-Directory", change.path.substr(0, slash));
  }
  append_more(out, "Became-Directory", count - std::min(count, kMaxBecameDirectoryLines));
}

std::string format_connection(const Origin& origin) {
  std::string text = std::to_string(origin.connection);
  if (origin.pid == 0) return text;
  text += " pid=" + std::to_string(origin.pid) + " uid=" + std::to_string(origin.uid);
  if (origin.first_seq != 0) text += " first=" + std::to_string(origin.first_seq);
  text += " command=";
  protocol::append_escaped(text, origin.command);
  return text;
}

void append_started_by(std::string& out, const Origin& origin) {
  const std::string_view started_by = validated_started_by(origin);
  if (!started_by.empty()) append_trailer(out, "Started-By", started_by);
}

std::string format_conflict(const ConflictRecord& conflict) {
  const bool seq_known = conflict.blocking_seq != 0;
  const bool domain_known = seq_known && conflict.blocking_domid != kDomIdInvalid;
  std::string text = "seq=";
  text += seq_known ? std::to_string(conflict.blocking_seq) : std::string(kUnknown);
  text += " domain=";
  text += domain_known ? std::to_string(conflict.blocking_domid) : std::string(kUnknown);
  text += " request=";
  protocol::append_escaped(text, conflict.request);
  text += " path=";
  protocol::append_escaped(text, conflict.path);
  return text;
}

std::string format_gap(const SnapshotParts& parts) {
  return std::to_string(parts.gap_from) + ".." + std::to_string(parts.gap_to);
}

void append_snapshot_trailers(std::string& out, const SnapshotParts& parts) {
  append_seq_and_time(out, parts.has_commit ? "After-Seq" : "Seq", parts.seq, parts.time_us);
  if (parts.gap_from != 0) {
    append_trailer(out, "Gap", format_gap(parts));
    append_trailer(out, "Missing-Changes", parts.changes);
  }
  if (!parts.reason.empty()) append_escaped_trailer(out, "Reason", parts.reason);
  if (!parts.boot_id.empty()) append_trailer(out, "Boot", parts.boot_id);
}

}  // namespace

std::string make_message(const MessageParts& parts) {
  std::string out = make_subject(parts);
  out += "\n\n";
  append_seq_and_time(out, "Seq", parts.seq, parts.time_us);
  if (parts.by_daemon) {
    append_trailer(out, "Domain", "daemon");
  } else {
    append_trailer(out, "Domain", parts.origin.domid);
    if (parts.origin.incarnation != 0) append_trailer(out, "Incarnation", parts.origin.incarnation);
    append_trailer(out, "Connection", format_connection(parts.origin));
    append_started_by(out, parts.origin);
  }
  if (parts.in_transaction) {
    append_trailer(out, "Transaction", parts.tx_id);
    append_trailer(out, "Base-Seq", parts.base_seq);
  }
  if (parts.base_used != 0) append_trailer(out, "Base-Used", parts.base_used);
  if (parts.kind != MessageKind::kMerge) append_requests(out, parts.changes);
  if (parts.kind == MessageKind::kOrdinary || parts.kind == MessageKind::kMerge) {
    append_became_directory(out, parts.changes);
  }
  if (parts.conflict != nullptr)
    append_trailer(out, "Conflicts-With", format_conflict(*parts.conflict));
  if (!parts.boot_id.empty()) append_trailer(out, "Boot", parts.boot_id);
  return out;
}

void append_record_lines(std::string& out, const MessageParts& parts) {
  out += "Record: " + std::to_string(parts.seq) + " time=";
  append_seconds(out, parts.time_us);
  out += " domain=" + std::to_string(parts.origin.domid);
  const auto append_field = [&](std::string_view name, std::uint64_t value) {
    if (value == 0) return;
    out += ' ';
    out += name;
    out += '=' + std::to_string(value);
  };
  append_field("incarnation", parts.origin.incarnation);
  if (parts.since_us != 0) {
    out += " since=";
    append_seconds(out, parts.since_us);
  }
  if (parts.in_transaction) {
    append_field("transaction", parts.tx_id);
    append_field("base", parts.base_seq);
  }
  out += " connection=" + format_connection(parts.origin) + '\n';
  append_started_by(out, parts.origin);
  append_requests(out, parts.changes);
}

std::string make_squash_message(const SquashParts& parts) {
  const MessageParts& first = parts.first;
  const std::string range = std::to_string(first.seq) + ".." + std::to_string(parts.last_seq);
  const std::string actor =
      parts.single_domain ? vm_label(first, first.origin.domid) : "multiple domains";
  std::string out = squashed_subject(actor, parts.count, parts.last_seq, first) + "\n\n";
  append_seq_and_time(out, "Seq", parts.last_seq, parts.last_us);
  append_trailer(
      out, "Domain",
      parts.single_domain ? std::to_string(first.origin.domid) : std::string("multiple"));
  append_trailer(out, "Squashed", range + ' ' + std::to_string(parts.count));
  out += parts.lines;
  append_became_directory(out, first.changes);
  if (!first.boot_id.empty()) append_trailer(out, "Boot", first.boot_id);
  return out;
}

void append_more_requests(std::string& out, std::size_t count) {
  append_more(out, "Request", count);
}

std::string make_aggregate_message(const AggregateParts& parts) {
  const MessageParts& first = parts.first;
  std::string out = parts.single_domain ? vm_label(first, first.origin.domid) : "multiple domains";
  out += ": aggregate " + plural(parts.count, "request") + " (over history quota), " +
         summarise_nodes(first) + "\n\n";
  append_seq_and_time(out, "After-Seq", parts.after_seq, parts.last_us);
  append_trailer(
      out, "Domain",
      parts.single_domain ? std::to_string(first.origin.domid) : std::string("multiple"));
  append_trailer(out, "Aggregated",
                 std::to_string(parts.first_seq) + ".." + std::to_string(parts.last_seq) + ' ' +
                     std::to_string(parts.count));
  out += parts.lines;
  if (!first.boot_id.empty()) append_trailer(out, "Boot", first.boot_id);
  return out;
}

std::string make_domain_event_message(const DomainEventParts& parts) {
  std::string out = vm_label(parts.name, parts.domid) + ": ";
  out += parts.event;
  out += "\n\n";
  append_seq_and_time(out, "Seq", parts.seq, parts.time_us);
  append_trailer(out, "Domain", parts.domid);
  if (!parts.incarnation.empty() && parts.incarnation != "0") {
    append_trailer(out, "Incarnation", parts.incarnation);
  }
  if (parts.connection != 0) append_trailer(out, "Connection", parts.connection);
  append_trailer(out, "Domain-Event", parts.event);
  if (!parts.boot_id.empty()) append_trailer(out, "Boot", parts.boot_id);
  return out;
}

std::string make_split_message(std::string_view path, Seq after_seq, std::int64_t time_us,
                               std::string_view boot_id) {
  std::string out = "history: split ";
  const bool truncated = path.size() > kMaxSubjectPath;
  if (truncated) out += kEllipsis;
  protocol::append_escaped(out, truncated ? path.substr(path.size() - kMaxSubjectPath) : path);
  out += " into buckets\n\n";
  append_seq_and_time(out, "After-Seq", after_seq, time_us);
  append_escaped_trailer(out, "Split", path);
  if (!boot_id.empty()) append_trailer(out, "Boot", boot_id);
  return out;
}

std::string make_epoch_message(Seq after_seq, std::int64_t time_us, std::string_view boot_id) {
  const std::string seq = std::to_string(after_seq);
  std::string out = "history: end epoch at #" + seq + " (individual commits in refs/epochs/" + seq +
                    " until it expires)\n\n";
  append_seq_and_time(out, "After-Seq", after_seq, time_us);
  append_trailer(out, kPreviousEpoch, after_seq);
  if (!boot_id.empty()) append_trailer(out, "Boot", boot_id);
  return out;
}

std::string make_rollup_start_message(Seq after_seq, std::int64_t time_us,
                                      std::string_view boot_id) {
  std::string out = "history: start rollup/1m after #" + std::to_string(after_seq) +
                    " (older commits are hourly)\n\n";
  append_seq_and_time(out, "After-Seq", after_seq, time_us);
  append_trailer(out, kRollupStart, after_seq);
  if (!boot_id.empty()) append_trailer(out, "Boot", boot_id);
  return out;
}

bool is_boundary_commit(std::string_view message) noexcept {
  return number_trailer(message, kPreviousEpoch) != 0 || number_trailer(message, kRollupStart) != 0;
}

std::string make_snapshot_message(const SnapshotParts& parts) {
  std::string out;
  if (parts.gap_from != 0) {
    out = "gap: " + plural(parts.changes, "change") + " missing (" +
          format_seq_range(parts.gap_from, parts.gap_to) + ')';
    if (!parts.reason.empty()) out += ": " + protocol::escaped(parts.reason);
  } else {
    out = "snapshot: full tree at #" + std::to_string(parts.seq);
  }
  out += "\n\n";
  append_snapshot_trailers(out, parts);
  return out;
}

std::string make_reset_message(const SnapshotParts& parts) {
  std::string out = "reset: empty tree at #" + std::to_string(parts.seq) + ": ";
  out += protocol::escaped(parts.reason) + "\n\n";
  append_snapshot_trailers(out, parts);
  return out;
}

std::string format_value(std::string_view value) {
  const std::string_view head = value.substr(0, kMaxFormattedValueBytes);
  std::string text;
  if (!value.empty() && std::ranges::all_of(head, is_plain)) {
    text = head;
  } else {
    text = '"' + protocol::escaped(head) + '"';
  }
  if (value.size() > kMaxFormattedValueBytes) text += kEllipsis;
  return text;
}

std::string format_vm_name(std::string_view name, bool is_formatted) {
  const std::size_t first_non_digit = name.find_first_not_of("0123456789", 3);
  const bool is_id =
      name.starts_with("dom") && name.size() > 3 && first_non_digit == std::string_view::npos;
  if (name.empty() || name == "\"\"" || is_id || name == "daemon" || name.starts_with('<'))
    return {};
  return is_formatted ? std::string(name) : format_value(name);
}

std::string_view validated_started_by(const Origin& origin) noexcept {
  const auto is_printable = [](char c) { return c >= ' ' && c <= '~'; };
  return std::ranges::all_of(origin.started_by, is_printable) ? origin.started_by
                                                              : std::string_view();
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

std::string sanitise_name(std::string_view text) {
  std::string out;
  for (const char c : text.substr(0, 255)) {
    const bool allowed =
        is_plain(c) && std::string_view("/:@%+,=").find(c) == std::string_view::npos;
    if (allowed) out += c;
  }
  return out;
}

std::string_view text_trailer(std::string_view message, std::string_view name) noexcept {
  // Trailers start after the first empty line, so skip the subject.
  for (std::size_t pos = message.find("\n\n"); pos != std::string_view::npos;
       pos = message.find('\n', pos + 1)) {
    const std::string_view line = message.substr(pos + 1);
    if (!line.starts_with(name) || !line.substr(name.size()).starts_with(": ")) continue;
    const std::string_view text = line.substr(name.size() + 2);
    return text.substr(0, text.find('\n'));
  }
  return {};
}

Seq newest_seq_trailer(std::string_view message) noexcept {
  const Seq seq = number_trailer(message, "Seq");
  return seq != 0 ? seq : number_trailer(message, "After-Seq");
}

Seq first_seq_trailer(std::string_view message, Seq seq) noexcept {
  const std::uint64_t first = number_trailer(message, "Squashed");  // For example, "1235..1250 16".
  return first == 0 ? seq : first;
}

std::uint64_t number_trailer(std::string_view message, std::string_view name) noexcept {
  const std::string_view text = text_trailer(message, name);
  std::uint64_t value = 0;
  std::from_chars(text.data(), text.data() + text.size(), value);
  return value;
}

}  // namespace vxs::store
