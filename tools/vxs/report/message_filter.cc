#include "tools/vxs/report/message_filter.hh"

#include <fmt/format.h>

#include <algorithm>
#include <forward_list>

#include "daemon/config/quota.hh"
#include "protocol/error.hh"
#include "protocol/escape.hh"
#include "protocol/wire.hh"
#include "store/base/numbers.hh"
#include "store/base/text.hh"
#include "store/history/format/epochs.hh"
#include "store/history/format/message_builder.hh"
#include "store/history/format/placeholders.hh"
#include "store/history/format/refusal.hh"
#include "store/history/format/report_marks.hh"
#include "store/history/format/stale_paths.hh"
#include "store/history/format/subject.hh"
#include "store/history/format/transaction_steps.hh"
#include "store/history/format/watch_log.hh"
#include "store/history/reader/requests.hh"
#include "store/state/loss_cause.hh"
#include "store/xen/paths.hh"
#include "store/xen/toolstack_nodes.hh"
#include "tools/vxs/context/context.hh"
#include "tools/vxs/report/tree_filter.hh"

namespace vxs::tools {
namespace {

/// The texts of `Reason:`, `Marker:` and the daemon's subjects, apart from those in kLossInfo.
constexpr auto kPublicPhrases = std::to_array<std::string_view>(
    {store::kRebootReason, store::kRestoreReason, store::kFirstResetReason, store::kEpochMarker,
     store::kStaleMarker, reader::kBoundaryReason, "record watches", "omit failed transactions",
     "start recording failed transactions", "values were redacted", "xenstore-ls dump",
     "present tree", "a pending aggregate commit of over-quota guests was lost", "initial tree",
     "end of log", "over history quota", "above commit rate"});

std::string public_phrases(std::string_view text) {
  std::string result;
  for (std::string_view phrase : split_nonempty(text, ';')) {
    phrase = trim(phrase);
    if (std::ranges::count(kPublicPhrases, phrase) == 0) {
      const store::LossCause cause = store::cause_of_reason(phrase);
      phrase = cause == store::LossCause::kUnknown ? "withheld" : store::loss_info(cause).reason;
    }
    result.append(result.empty() ? "" : "; ").append(phrase);
  }
  return result;
}

std::string public_note(std::string_view note) {
  if (std::ranges::count(kPublicPhrases, note) != 0) return std::string(note);
  constexpr std::string_view kCleanUp = "clean up after dom";
  const auto domid = consume_prefix(note, kCleanUp) ? consume_integer<DomId>(note) : std::nullopt;
  return domid ? fmt::format("{}{}", kCleanUp, *domid) : "";
}

std::string_view public_error(std::string_view name) {
  for (int code = 0; code <= static_cast<int>(protocol::ErrorCode::kPerm); ++code) {
    if (name == protocol::error_name(static_cast<protocol::ErrorCode>(code))) return name;
  }
  return name.empty() || name == "EQUOTA" ? name : "unknown";  // oxenstored has EQUOTA.
}

std::string_view public_request(std::string_view name) {
  constexpr std::uint32_t kMessageTypes = 64;
  for (std::uint32_t type = 0; type < kMessageTypes; ++type) {
    if (name == protocol::message_name(type)) return name;
  }
  if (name == store::kRingRequest) return name;
  return name.empty() || name == xen::kDuplicateName || name == store::kOmittedRequest ? name
                                                                                       : "unknown";
}

/// The inverse of store::format_value().
struct MessageValue {
  explicit MessageValue(std::string_view text)
      : is_truncated(text.ends_with(store::kEllipsis)), is_quoted(text.starts_with('"')) {
    if (is_truncated) text.remove_suffix(store::kEllipsis.size());
    bytes = is_quoted ? unescaped_field(text.substr(1, text.size() - 2)) : std::string(text);
  }
  bool is_truncated, is_quoted;
  std::string bytes;
};

/// Returns the marker that a message has instead of a value, or "". It lacks the hash that follows
/// store::kOmitted.
std::string public_value_marker(std::string_view text) {
  if (text.starts_with(store::kOmitted)) return std::string(store::kOmitted);
  if (!consume_prefix(text, "<")) return {};
  const auto size = consume_integer<std::uint32_t>(text);
  return size ? fmt::format("<{} bytes>", *size) : std::string(store::kRedacted);
}

class MessageFilter {
 public:
  MessageFilter(const reader::HistoryCommit& commit, const MessageTrees& trees,
                const ReportScope& scope, Anonymiser& anonymiser)
      : commit_(commit),
        old_(commit.message),
        seq_(old_.newest_seq()),
        trees_(trees),
        scope_(scope),
        anonymiser_(anonymiser) {}

  FilteredMessage run() {
    // Each field is named, so that a field added to CommitMessage is dropped by default.
    new_ = {.seq = old_.seq,
            .after_seq = old_.after_seq,
            .time_us = old_.time_us,
            .domain = old_.domain,
            .incarnation = old_.incarnation,
            .connection = {old_.connection.id, process(old_.connection.peer)},
            .started_by = process(old_.started_by),
            .transaction = old_.transaction,
            .base_seq = old_.base_seq,
            .base_used = old_.base_used,
            .details = details(old_.domain, old_.details, old_.requests),
            .range = old_.range,
            .domain_event = keep(domain_event(old_.domain_event)),
            .split = path(old_.split),
            .marker = keep(public_phrases(old_.marker)),
            .gap = old_.gap,
            .missing_changes = old_.missing_changes,
            .reason = keep(public_phrases(old_.reason)),
            .boot_id = keep(boot_id())};
    if (old_.outcome) new_.outcome = {old_.outcome->kind, public_error(old_.outcome->error)};
    if (const auto& conflict = old_.conflict) {
      new_.conflict = {conflict->seq, conflict->domid, public_request(conflict->request),
                       path(conflict->path)};
    }
    if (old_.records.empty()) add_requests(old_.requests);
    for (std::size_t i = 0; i < old_.records.size(); ++i)
      add_record(old_.records[i], old_.requests_of(i));
    for (const std::string_view directory : old_.became_directories) {
      if (directory.starts_with('/') && scope_.has_node(directory, seq_))
        new_.became_directories.push_back(path(directory));
    }
    return finish();
  }

 private:
  std::string_view keep(std::string text) { return texts_.emplace_front(std::move(text)); }

  std::string_view path(std::string_view text) {
    if (text == "unknown") return text;
    return keep(store::escape_watch_field(anonymiser_.path(unescaped_field(text))));
  }

  std::string boot_id() {
    const store::HistorySource source = commit_.source();
    std::string id = source.is_ingested()
                         ? store::ingested_boot_id(source, anonymiser_.number("boot", old_.boot_id))
                         : anonymiser_.placeholder("boot", old_.boot_id);
    const bool is_whole = scope_.domains.empty() && !store::is_vm_report(old_.boot_id);
    return id.append(is_whole ? store::kReportSuffix : store::kVmReportSuffix);
  }

  /// Filters the fields of `Connection:` or `Started-By:`.
  std::string_view process(std::string_view text) {
    const auto field = [text](std::string_view key) { return store::process_field(text, key); };
    const auto number = [&](std::string_view key) {
      const auto parsed = parse_integer<std::uint64_t>(field(key));
      return parsed ? std::to_string(*parsed) : "";
    };
    std::string result;
    const auto add = [&](std::string_view key, const std::string& value) {
      if (!value.empty()) result += fmt::format("{}{}={}", result.empty() ? "" : " ", key, value);
    };
    add("host", anonymiser_.placeholder("host", unescaped_field(field("host"))));
    add("login", anonymiser_.user(field("login")));
    add("unit", anonymiser_.placeholder("unit", field("unit")));
    add("pid", number("pid"));
    add("uid", anonymiser_.user(field("uid")));
    add("first", number("first"));
    add("command", anonymiser_.command(field("command"), !field("pid").empty()));
    return keep(std::move(result));
  }

  std::string domain_event(std::string_view text) {
    if (const auto refusal = store::parse_refusal(text)) {
      const bool is_known = refusal->quota.empty() || config::quota_from_name(refusal->quota);
      store::Refusal kept;
      kept.request = public_request(refusal->request);
      kept.error = public_error(refusal->error);
      kept.path = anonymiser_.path(refusal->path);
      kept.quota = is_known ? refusal->quota : "unknown";
      kept.limit = refusal->limit;
      kept.count = refusal->count;
      return store::format_refusal(kept);
    }
    const auto event = store::DomainEvent::parse(text);
    if (event.op == store::Op::kUnknown) return "unknown";
    return store::format_domain_event(
        event.op, event.op == store::Op::kShutdown ? public_shutdown_reason(event.detail) : "");
  }

  // Values.

  /// Returns the complete form of a truncated value, if `tree` certainly has it.
  [[nodiscard]] std::optional<std::string> complete_value(const std::string& node_path,
                                                          std::string_view text,
                                                          const reader::TreeView& tree) const {
    const auto writes = std::ranges::count_if(old_.requests, [&](const auto& request) {
      return request.path == node_path && request.new_value() == text;
    });
    if (writes > 1 || !node_path.starts_with('/')) return std::nullopt;
    const auto node = tree.find(node_path).value_or(std::nullopt);
    const std::string full = node ? tree.value(*node).value_or("") : "";
    return store::format_value(full) == text ? std::optional(full) : std::nullopt;
  }

  std::string value(const std::string& node_path, std::string_view text,
                    const reader::TreeView& tree) {
    const MessageValue parsed(text);
    const auto full = parsed.is_truncated ? complete_value(node_path, text, tree) : parsed.bytes;
    std::string kept = anonymiser_.value(node_path, full.value_or(parsed.bytes), !full);
    if (kept == store::kRedacted) return kept;
    std::string result = store::format_value(kept);
    if (!full && !result.ends_with(store::kEllipsis)) result += store::kEllipsis;
    return result;
  }

  /// Filters child names or permissions.
  std::string list(store::Op op, const std::string& node_path, std::string_view text) {
    const MessageValue parsed(text);
    auto items = split_nonempty(parsed.bytes, ',');
    if (parsed.is_truncated && !items.empty()) items.pop_back();
    std::string result;
    for (const std::string_view item : items) {
      if (!result.empty()) result += ',';
      if (op == store::Op::kDirectory) {
        const std::string child =
            anonymiser_.path(fmt::format("{}/{}", node_path == "/" ? "" : node_path, item));
        result += protocol::escaped(child.substr(child.rfind('/') + 1));
      } else {
        const auto permission = store::parse_permissions(item);
        result += permission ? store::format_permissions(*permission) : "withheld";
      }
    }
    if (parsed.is_quoted) result = '"' + result + '"';
    return result.append(parsed.is_truncated ? store::kEllipsis : "");
  }

  std::string data(store::Op op, std::string_view node_path, std::string_view text,
                   const reader::TreeView& tree) {
    if (text.empty() || text.starts_with('<')) return public_value_marker(text);
    const bool is_list =
        op == store::Op::kPerms || op == store::Op::kGetPerms || op == store::Op::kDirectory;
    return is_list ? list(op, unescaped_field(node_path), text)
                   : value(unescaped_field(node_path), text, tree);
  }

  // Records.

  void add_requests(std::span<const store::RequestTrailer> requests) {
    std::uint64_t unlisted = 0;
    for (const store::RequestTrailer& request : requests) {
      const store::Op op = request.op();
      if (!request.is_listed() || op == store::Op::kUnknown ||
          !scope_.has_node(request.path, seq_)) {
        unlisted += std::max<std::uint64_t>(request.unlisted_count(), 1);
        continue;
      }
      std::string values;
      if (const auto both = split_once(request.values(), store::kValueArrow))
        values = data(op, request.path, both->first, trees_.before).append(store::kValueArrow);
      values += data(op, request.path, request.new_value(), trees_.after);
      store::append_repeat_count(values, request.repeat_count());
      new_.requests.push_back(
          {store::kOps.name(op), request.implicit, path(request.path), keep(std::move(values))});
    }
    if (unlisted != 0)
      new_.requests.push_back(store::RequestTrailer::parse(keep(store::format_unlisted(unlisted))));
  }

  store::DetailTrailers details(std::optional<store::DomainTrailer> author,
                                const store::DetailTrailers& old,
                                std::span<const store::RequestTrailer> requests) {
    store::DetailTrailers kept{.started_us = old.started_us,
                               .rebased_to = old.rebased_to,
                               .retry = old.retry,
                               .overwrites_incomplete = old.overwrites_incomplete};
    for (const store::OverwriteTrailer& overwrite : old.overwrites) {
      if (scope_.has_node(overwrite.path, seq_))
        kept.overwrites.push_back({overwrite.seq, overwrite.domid, path(overwrite.path)});
    }
    const store::CommitMessage record{.details = old,
                                      .requests = {requests.begin(), requests.end()}};
    const bool has_author = !author || scope_.has_domain(author->domid, seq_);
    store::StepList steps = store::expand_steps(record);
    for (const store::StepTrailer& step : steps.steps) {
      if (step.op() == store::Op::kUnknown) continue;
      // Any guest can put a path of its choice into a step that fails.
      if (!scope_.has_node(step.path, seq_) || (!has_author && !step.error.empty())) {
        ++steps.unlisted_count;
        continue;
      }
      std::string line = fmt::format("{} {}", store::kOps.name(step.op()), path(step.path));
      if (!step.error.empty()) line.append(" ").append(public_error(step.error));
      if (!step.value.empty())
        line += " = " + data(step.op(), step.path, step.value,
                             step.is_write() ? trees_.after : trees_.base);
      kept.step_lines.push_back(keep(std::move(line)));
    }
    if (steps.unlisted_count != 0)
      kept.step_lines.push_back(keep(store::format_unlisted(steps.unlisted_count)));
    return kept;
  }

  void add_record(const store::RecordTrailer& record,
                  std::span<const store::RequestTrailer> requests) {
    new_.records.push_back({.seq = record.seq,
                            .time_us = record.time_us,
                            .domain = record.domain,
                            .incarnation = record.incarnation,
                            .since_us = record.since_us,
                            .transaction = record.transaction,
                            .base_seq = record.base_seq,
                            .connection = {record.connection.id, process(record.connection.peer)},
                            .started_by = process(record.started_by),
                            .first_request = new_.requests.size(),
                            .details = details(record.domain, record.details, requests)});
    if (record.domain && scope_.has_domain(record.domain->domid, record.seq.value_or(seq_)))
      new_.records.back().domain_event = keep(domain_event(record.domain_event));
    add_requests(requests);
  }

  // The subject and the author.

  std::string vm_name(DomId domid) {
    if (!scope_.has_domain(domid, seq_)) return {};
    for (const reader::TreeView& tree : {trees_.after, trees_.before}) {
      const std::string name = reader::vm_name_in(tree, domid);
      if (!name.empty())
        return store::format_vm_name(value(xen::domain_path(domid, "name"), name, tree), true);
    }
    return {};
  }

  /// Returns the subject of a commit that no client or domain made.
  [[nodiscard]] std::string bookkeeping_subject() const {
    const Seq seq = new_.newest_seq();
    const store::RecordRange gap = new_.gap.value_or(store::RecordRange{});
    const store::SnapshotParts snapshot{
        seq, false, 0, gap.first, gap.last, new_.missing_changes.value_or(0), new_.reason, {}};
    const std::string message = [&] {
      if (!new_.marker.empty()) return store::make_marker_message(new_.marker, seq, 0, {});
      if (!new_.split.empty()) return store::make_split_message(new_.split, seq, 0, {});
      if (old_.is_reset()) return store::make_reset_message(snapshot);
      if (commit_.is_merge()) return store::make_failed_link_message(seq, 0, {});
      return store::make_snapshot_message(snapshot);
    }();
    return message.substr(0, message.find('\n'));
  }

  [[nodiscard]] std::string change_subject(store::MessageParts parts) const {
    if (!new_.domain_event.empty())
      return fmt::format("{}: {}", store::format_actor(parts), new_.domain_event);
    if (const auto& range = new_.range) {
      const std::string actor = new_.domid() ? store::format_actor(parts) : "multiple domains";
      if (range->is_aggregate)
        return actor + ": aggregate requests (over history quota), " +
               store::summarise_nodes(parts);
      parts.seq = range->first;
      return store::squashed_subject(actor, range->count.value_or(0), range->last, parts);
    }
    std::string note = parts.by_daemon ? public_note(store::subject_action(old_.subject)) : "";
    if (note.empty() && parts.changes.empty() && !new_.requests.empty())
      note = "update nodes outside this report";
    store::AttemptRecord attempt;
    attempt.outcome = new_.outcome.value_or(store::OutcomeTrailer{}).kind;
    parts.note = note;
    parts.tx_id = static_cast<TxId>(new_.transaction.value_or(0));
    if (commit_.is_merge()) parts.kind = store::MessageKind::kMerge;
    if (commit_.is_failed_transaction()) {
      parts.kind = store::MessageKind::kFailed;
      parts.attempt = &attempt;
    }
    return store::make_subject(parts);
  }

  FilteredMessage finish() {
    reader::HistoryCommit filtered;
    filtered.message = new_;
    const reader::CommitView view(filtered);
    const std::function<std::string(DomId)> lookup = [this](DomId domid) { return vm_name(domid); };
    store::MessageParts parts = view.parts();
    parts.lookup_vm_name = &lookup;
    if (parts.is_unconfirmed)
      parts.is_unconfirmed =
          reader::CommitView(commit_, &trees_.after.repository()).parts().is_unconfirmed;
    const bool has_actor = new_.domain && new_.marker.empty();
    new_.subject = keep(has_actor ? change_subject(parts) : bookkeeping_subject());
    return {new_.format(), has_actor && new_.domid()
                               ? store::format_identity(store::format_actor(parts),
                                                        parts.origin.domid, kReportHost)
                               : store::format_daemon_identity(kReportHost)};
  }

  const reader::HistoryCommit& commit_;
  const store::CommitMessage& old_;
  const Seq seq_;
  const MessageTrees& trees_;
  const ReportScope& scope_;
  Anonymiser& anonymiser_;
  std::forward_list<std::string> texts_;
  store::CommitMessage new_;  ///< Refers to `texts_`.
};

}  // namespace

FilteredMessage filter_message(const reader::HistoryCommit& commit, const MessageTrees& trees,
                               const ReportScope& scope, Anonymiser& anonymiser) {
  return MessageFilter(commit, trees, scope, anonymiser).run();
}

}  // namespace vxs::tools
