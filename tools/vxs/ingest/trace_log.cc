#include "tools/vxs/ingest/trace_log.hh"

#include <algorithm>
#include <array>
#include <deque>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "protocol/escape.hh"
#include "store/base/numbers.hh"
#include "store/base/text.hh"
#include "store/base/time_text.hh"
#include "store/xen/paths.hh"
#include "store/xen/place.hh"
#include "tools/vxs/ingest/logged_steps.hh"

namespace vxs::ingest {
namespace {

constexpr std::size_t kMaxTracedPayload = 4096;

struct TraceRecord {
  std::string_view direction;  // "IN", "OUT", or "OUT(START)", "OUT(END)" or "OUT(ERR)"
  std::uint64_t address = 0;
  std::optional<DomId> domid;
  Timestamp timestamp;
  std::string_view rest;  // "WRITE (/a 1)"
};

std::optional<std::uint64_t> consume_address(std::string_view& text) {
  return consume_prefix(text, "0x") ? consume_integer<std::uint64_t>(text, 16) : std::nullopt;
}

std::optional<TraceRecord> parse_trace_header(std::string_view text) {
  text.remove_prefix(std::min(text.find_first_not_of(" \t"), text.size()));
  consume_prefix(text, "io: ");
  TraceRecord record;
  record.direction = consume_until(text, ' ');
  if (record.direction != "IN" && !record.direction.starts_with("OUT")) return std::nullopt;
  const auto address = consume_address(text);
  if (!address || !consume_prefix(text, " ")) return std::nullopt;
  record.address = *address;
  if (consume_prefix(text, "(d")) {
    record.domid = consume_integer<DomId>(text);
    if (!record.domid || *record.domid >= kDomIdFirstReserved || !consume_prefix(text, ") ")) {
      return std::nullopt;
    }
  }
  const auto timestamp = consume_timestamp(text);
  if (!timestamp || !consume_prefix(text, " ")) return std::nullopt;
  record.timestamp = *timestamp;
  record.rest = text;
  return record;
}

/// Returns true for the daemon's other lines that are frequent or that the parser uses.
bool is_trace_message(std::string_view text) {
  constexpr std::array<std::string_view, 16> kPrefixes{
      "wrl: ",          "obj: ",     "acc: ",     "tdb: ",
      "TDB: ",          "CREATE ",   "DESTROY ",  "***",
      "Checking store", "CONN 0x",   "orphaned ", "dropping duplicate watch ",
      "watch event ",   "Delaying ", "Stalling ", "live-update: "};
  text = trim(text);
  return std::ranges::any_of(kPrefixes,
                             [&](std::string_view prefix) { return text.starts_with(prefix); });
}

bool is_trace_line(std::string_view text) {
  return parse_trace_header(text) || is_trace_message(text);
}

/// Also accepts "**UNKNOWN**", and the types that a later daemon may add.
bool is_type_name(std::string_view text) {
  constexpr std::size_t kMaxBytes = 32;
  return !text.empty() && text.size() <= kMaxBytes && std::ranges::all_of(text, [](char c) {
    return (c >= 'A' && c <= 'Z') || c == '_' || c == '*';
  });
}

/// Linux uses the address of a watch as its token, in upper-case hexadecimal digits.
bool is_kernel_token(std::string_view token) {
  return token.size() >= 8 && token.find_first_not_of("0123456789ABCDEF") == std::string_view::npos;
}

/// Splits "/local/domain/5/data/x" into 5 and "data/x".
std::optional<std::pair<DomId, std::string_view>> split_domain_path(std::string_view path) {
  const auto domid = xen::consume_domain_path(path);
  if (!domid || *domid >= kDomIdFirstReserved || path.empty()) return std::nullopt;
  return std::pair(*domid, path);
}

class TraceLogParser {
 public:
  explicit TraceLogParser(LogContext& context) : context_(context), queue_(context) {}

  void run() {
    std::optional<Line> other_line;
    while (const auto line = queue_.next_line()) {
      line_ = *line;
      const std::string_view text = line_.text;
      if (const auto record = parse_trace_header(text)) {
        // The daemon also logs errors here. If a request was lost, its reply reveals that.
        if (other_line) context_.warnings.add(*other_line, "skipped unrecognised text");
        other_line.reset();
        queue_.begin_record(line_);
        handle_record(*record);
      } else if (is_trace_message(text)) {
        handle_message(trim(text));
      } else if (is_elision(text) || is_decoration(text) || has_control_characters(text) ||
                 line_.is_unterminated || text.find("IN 0x") != std::string_view::npos) {
        queue_.skip_unrecognised(line_);
      } else if (context_.clock.last_us() != 0 && !other_line) {
        other_line = line_;
      }
    }
    // No search for a domain, path, connection or operation would match all of these.
    if (!has_created_second_connection_ || !has_write_reply_ || !has_other_reply_) {
      context_.warnings.note(store::Caveat::kFiltered);
    }
    queue_.finish();
  }

 private:
  using Kind = LogEvent::Kind;

  /// A request whose reply has not been seen yet.
  struct Pending {
    std::string type;
    std::string path;  // As sent.
    std::optional<EventQueue::Id> event;
  };
  /// The requests that arrived while a transaction was open. Some may not belong to it, because the
  /// threads of a kernel share one ring.
  struct OpenTransaction {
    TxId id = 0;
    std::vector<EventQueue::Id> modifications{};
    bool has_empty_read = false;
  };
  struct Connection {
    Client client;
    /// False if the connection predates the log and nothing has revealed its domain yet.
    bool is_identified = true;
    bool is_synchronised = true;  // False until the first request of such a connection.
    bool has_warned = false;
    std::vector<Pending> pending{};
    std::vector<OpenTransaction> transactions{};
    /// The modifications of the transaction that ended last, and of the last one with a conflict.
    std::vector<EventQueue::Id> ended{}, conflicted{};
  };
  static constexpr std::size_t kMaxConnections = 8192;
  static constexpr std::size_t kMaxPending = 32;
  static constexpr std::size_t kMaxPendingPath = 256;
  static constexpr std::size_t kMaxOpenTransactions = 10;
  static constexpr std::size_t kMaxTrackedModifications = 128;
  static constexpr std::size_t kMaxRecentPaths = 256;
  struct RecentPath {
    DomId domid = 0;
    std::string path;  // Relative to the domain path.
    std::int64_t time_us = 0;
  };

  void handle_message(std::string_view text) {
    consume_prefix(text, "obj: ");
    if (text == "***") {
      handle_reopen();
    } else if (consume_prefix(text, "CREATE connection ")) {
      if (const auto address = consume_address(text)) handle_create(*address);
    } else if (consume_prefix(text, "DESTROY connection ")) {
      if (const auto address = consume_address(text)) handle_destroy(*address);
    } else if (consume_prefix(text, "orphaned node ") && text.ends_with(" deleted")) {
      LogEvent event{.kind = Kind::kOrphan, .line = line_};
      if (parse_payload(text, event)) queue_.push(std::move(event));
    } else if (text.starts_with("Checking store complete")) {
      is_starting_ = false;
    }
  }

  /// The daemon writes "***" whenever it opens the file, and then checks the store if it has just
  /// started.
  void handle_reopen() {
    LineReader ahead = context_.lines;
    bool has_started = false;
    while (const auto line = ahead.next()) {
      if (const auto record = parse_trace_header(line->text)) {
        if (has_started) queue_.set_time(*line, record->timestamp);
        break;
      }
      if (trim(line->text) == "***") break;
      has_started = has_started || trim(line->text).starts_with("Checking store");
    }
    if (!has_started) return;
    connections_.clear();
    recent_paths_.clear();
    is_starting_ = true;
    if (std::exchange(is_live_update_, false)) {
      // The connections keep their watches, but get new addresses.
      queue_.push({.kind = Kind::kWatchesLost, .line = line_});
      return;
    }
    queue_.push({.kind = Kind::kStart, .line = line_});
    next_ring_ = 0;
  }

  void handle_create(std::uint64_t address) {
    connections_.erase(address);
    Connection& connection = connection_at(address);
    connection.is_synchronised = true;
    has_created_second_connection_ |= connections_.size() > 1;
    // While it starts, the daemon may restore or introduce further domains.
    connection.is_identified = next_ring_ || !is_starting_;
    if (next_ring_) connection.client = {.domid = *next_ring_};
    next_ring_.reset();
  }

  void handle_destroy(std::uint64_t address) {
    const auto found = connections_.find(address);
    if (found == connections_.end()) return;
    const Client client = found->second.client;
    connections_.erase(found);
    queue_.push({.kind = client.socket != 0 ? Kind::kDisconnect : Kind::kRelease,
                 .line = line_,
                 .client = client});
  }

  /// A connection counts as a socket until the log shows otherwise.
  Connection& connection_at(std::uint64_t address) {
    if (const auto found = connections_.find(address); found != connections_.end()) {
      return found->second;
    }
    if (connections_.size() == kMaxConnections) connections_.erase(connections_.begin());
    last_socket_ = std::max(last_socket_ + 1, 1U);
    return connections_[address] = {.client = {.socket = last_socket_},
                                    .is_identified = false,
                                    .is_synchronised = false};
  }

  /// Returns the text between the parentheses, which may continue on the following lines.
  std::optional<std::string> read_payload(std::string_view first) {
    if (first.size() > kMaxTracedPayload + 1) return std::nullopt;
    std::string payload(first);
    LineReader ahead = context_.lines;
    for (std::string_view text = first; !trim(text).ends_with(')');) {
      const auto line = ahead.peek();
      if (!line || parse_trace_header(line->text)) return std::nullopt;
      text = line_.quote_size() == 0 ? line->raw : line->text;
      if (payload.size() + text.size() > kMaxTracedPayload) return std::nullopt;
      // The space after the path was at the end of its line.
      payload.append(payload.find(' ') == std::string::npos ? " \n" : "\n").append(text);
      (void)ahead.next();
    }
    context_.lines = ahead;
    payload.resize(payload.rfind(')'));
    return payload;
  }

  void handle_record(const TraceRecord& record) {
    queue_.set_time(line_, record.timestamp);
    next_ring_.reset();
    is_starting_ = false;
    const auto parts = split_once(record.rest, " (");
    const auto payload = parts ? read_payload(parts->second) : std::nullopt;
    if (!parts || !payload || !is_type_name(parts->first)) {
      if (!context_.lines.peek() || record.direction != "IN") {
        context_.warnings.add(line_, "skipped an incomplete record");
      } else {
        queue_.push_gap(line_, "skipped an incomplete request");
      }
      return;
    }
    const std::string_view type = parts->first;
    Connection& connection = connection_at(record.address);
    if (record.domid) {
      if (*record.domid != 0) connection.client = {.domid = *record.domid};
      connection.is_identified = connection.is_identified || *record.domid != 0;
      has_domids_ = true;
    }
    if (record.direction == "IN") {
      handle_request(connection, type, *payload);
    } else if (type == "WATCH_EVENT") {
      if (!connection.is_identified) identify_by_event(connection, *payload);
      if (payload->starts_with("@releaseDomain"))
        queue_.push({.kind = Kind::kNotified, .line = line_, .client = connection.client});
    } else if (record.direction != "OUT(START)") {
      handle_reply(connection, type, *payload);
    }
  }

  void handle_request(Connection& connection, std::string_view type, std::string_view payload) {
    Pending pending{
        .type = std::string(type),
        .path = std::string(payload.substr(0, std::min(payload.find(' '), kMaxPendingPath))),
        .event = {}};
    LogEvent event{.kind = kind_of_request(type),
                   .line = line_,
                   .client = connection.client,
                   .request = pending.type};
    if (!connection.transactions.empty()) event.transaction = connection.transactions.back().id;
    if (event.modifies()) {
      pending.event = push_modification(connection, payload, std::move(event));
      if (pending.event && !connection.transactions.empty()) {
        auto& modifications = connection.transactions.back().modifications;
        if (modifications.size() < kMaxTrackedModifications)
          modifications.push_back(*pending.event);
      }
    } else if (event.changes_watch() || (event.is_step() && event.transaction != 0)) {
      if (can_resolve(connection, payload) && parse_payload(payload, event)) {
        pending.event = queue_.push(std::move(event));
      }
    } else if (type == "TRANSACTION_START") {
      event.kind = Kind::kBegin;
      event.transaction = 0;  // The reply has the ID.
      pending.event = queue_.push(std::move(event));
    } else if (type == "TRANSACTION_END" && event.transaction != 0) {
      event.kind = payload.starts_with('T') ? Kind::kCommit : Kind::kAbort;
      end_transaction(connection, event.kind == Kind::kCommit);
      pending.event = queue_.push(std::move(event));
    } else if (type == "INTRODUCE" || type == "RELEASE") {
      if (const auto domid = parse_guest_domid(payload); domid && connection.client.domid == 0) {
        if (type == "INTRODUCE") next_ring_ = domid;
        pending.event = queue_.push({.kind = type == "RELEASE" ? Kind::kRelease : Kind::kIntroduce,
                                     .line = line_,
                                     .client = {.domid = *domid}});
      }
    } else if (type == "RESET_WATCHES") {
      connection.transactions.clear();
      queue_.push({.kind = Kind::kReset, .line = line_, .client = connection.client});
    } else if (type == "CONTROL") {
      is_live_update_ = is_live_update_ || payload.starts_with("live-update -s");
    }
    connection.is_synchronised = true;
    if (connection.pending.size() == kMaxPending) {
      connection.pending.erase(connection.pending.begin());
    }
    connection.pending.push_back(std::move(pending));
  }

  /// Returns false if `path` is relative to an unknown domain.
  [[nodiscard]] bool can_resolve(const Connection& connection, std::string_view path) const {
    return connection.is_identified || has_domids_ || path.starts_with('/') ||
           path.starts_with('@');
  }

  std::optional<EventQueue::Id> push_modification(Connection& connection, std::string_view payload,
                                                  LogEvent event) {
    const bool is_anonymous = !connection.is_identified && !has_domids_;
    if (is_anonymous && payload.starts_with(xen::kBackendPrefix)) {
      context_.warnings.note(store::Caveat::kAssumedDom0);
    } else if (is_anonymous && !payload.starts_with('/')) {
      if (!std::exchange(connection.has_warned, true)) {
        context_.warnings.add(line_,
                              "skipped the changes to relative paths by a connection that predates "
                              "the log, because its domain is unknown");
      }
      return std::nullopt;
    }
    // The daemon rejects an invalid request, which handle_error() reports.
    if (!parse_payload(payload, event)) return std::nullopt;
    if (const auto split = split_domain_path(event.path)) {
      if (recent_paths_.size() == kMaxRecentPaths) recent_paths_.pop_front();
      recent_paths_.push_back({split->first, std::string(split->second), context_.clock.last_us()});
    }
    return queue_.push(std::move(event));
  }

  /// Recovers the modifications that other threads made outside a transaction that fails.
  void end_transaction(Connection& connection, bool commits) {
    const bool has_empty_read = connection.transactions.back().has_empty_read;
    connection.ended = std::move(connection.transactions.back().modifications);
    connection.transactions.pop_back();
    const std::vector<LogEvent*> events = find_events(connection.ended);
    if (!commits) {
      // Linux aborts either after a failed write or, without writing, if it finds nothing to do.
      const bool has_failure =
          std::ranges::any_of(events, [](const LogEvent* event) { return !event->error.empty(); });
      if (connection.client.socket != 0 || !has_empty_read || has_failure) return;
      for (LogEvent* event : events) event->transaction = 0;
      return;
    }
    // After a conflict, the client repeats exactly the modifications that were in the transaction.
    const auto is_repeated = [&](const LogEvent* earlier) {
      return std::ranges::find(events, earlier->path, &LogEvent::path) != events.end();
    };
    const std::vector<LogEvent*> conflicted = find_events(connection.conflicted);
    if (connection.client.socket != 0 || std::ranges::none_of(conflicted, is_repeated)) return;
    for (LogEvent* event : conflicted) {
      if (!is_repeated(event)) event->transaction = 0;
    }
    connection.conflicted.clear();
  }

  std::vector<LogEvent*> find_events(const std::vector<EventQueue::Id>& ids) {
    std::vector<LogEvent*> events;
    for (const EventQueue::Id id : ids) {
      if (LogEvent* event = queue_.find(id)) events.push_back(event);
    }
    return events;
  }

  /// Each connection's replies are in the order of its requests.
  void handle_reply(Connection& connection, std::string_view type, std::string_view payload) {
    auto& pending = connection.pending;
    const auto match =
        type == "ERROR" ? pending.begin() : std::ranges::find(pending, type, &Pending::type);
    if (match == pending.end()) {
      const bool modifies = type == "WRITE" || type == "MKDIR" || type == "RM" ||
                            type == "SET_PERMS" || type == "TRANSACTION_END";
      if (modifies && connection.is_synchronised) queue_.push_gap(line_, "reply without a request");
      // Otherwise the connection's later requests would all join the transaction.
      if (type == "TRANSACTION_END" && !connection.transactions.empty()) {
        queue_.push({.kind = Kind::kCommit,
                     .line = line_,
                     .client = connection.client,
                     .transaction = connection.transactions.back().id});
        connection.transactions.pop_back();
      }
      return;
    }
    const Pending request = std::move(*match);
    pending.erase(pending.begin(), match + 1);
    (request.type == "WRITE" ? has_write_reply_ : has_other_reply_) = true;
    if (request.type == "READ" && !connection.transactions.empty() &&
        (type == "ERROR" || payload.empty())) {
      connection.transactions.back().has_empty_read = true;
    }
    LogEvent* const event = request.event ? queue_.find(*request.event) : nullptr;
    // If a reply was lost, this is the value of the next request's node, which may be a secret.
    const bool is_ambiguous = std::ranges::find(pending, type, &Pending::type) != pending.end();
    if (event != nullptr && !is_ambiguous &&
        (type == "READ" || type == "DIRECTORY" || type == "GET_PERMS")) {
      event->value = type == "READ" ? std::string(payload) : parse_list(payload);
      event->has_reply = true;
    }
    if (type == "ERROR") {
      if (trim(payload) == "EAGAIN") connection.conflicted = std::move(connection.ended);
      handle_error(connection, request, trim(payload));
    } else if (type == "TRANSACTION_START") {
      const auto id = parse_integer<TxId>(trim(payload));
      if (id && *id != 0 && connection.transactions.size() < kMaxOpenTransactions) {
        connection.transactions.push_back({.id = *id});
        if (event != nullptr) event->transaction = *id;
      }
    } else if (type == "READ" && !connection.is_identified) {
      identify_by_read(connection, request.path, payload);
    }
  }

  void handle_error(const Connection& connection, const Pending& request, std::string_view error) {
    if (!parse_error_name(error)) {
      // The text may be a part of another line, which no redaction rule would match.
      context_.warnings.add(line_, "skipped the name of an unrecognised error");
      error = "unknown";
    }
    LogEvent* const event = request.event ? queue_.find(*request.event) : nullptr;
    if (!connection.is_identified && (error == "EACCES" || error == "ENOSPC")) {
      context_.warnings.add(line_, "skipped a refused request of an unknown domain: " +
                                       protocol::escaped(request.type + ' ' + request.path) + ' ' +
                                       std::string(error));
      if (event == nullptr) return;
      if (event->kind != Kind::kCommit) {
        event->kind = Kind::kOtherRequest;
        return;
      }
    }
    if (event != nullptr) {
      event->error = error;
      if (!event->request.empty()) return;  // Otherwise it is the event of another domain.
    } else if (request.event) {
      context_.warnings.add(line_, "this error came too late to cancel its request");
    }
    if (error == "ENOENT") return;
    const bool has_path = kind_of_request(request.type) != Kind::kOtherRequest &&
                          can_resolve(connection, request.path);
    // The start of the transaction may predate the log.
    queue_.push({.kind = request.type == "TRANSACTION_END" ? Kind::kCommit : Kind::kOtherRequest,
                 .line = line_,
                 .client = connection.client,
                 .request = request.type,
                 .path = has_path ? requested_path(request.path, connection.client.domid) : "",
                 .error = std::string(error)});
  }

  /// An event for a relative path belongs to the domain in which that path has just changed.
  void identify_by_event(Connection& connection, std::string_view payload) {
    const std::string_view path = consume_until(payload, ' ');
    std::optional<DomId> domid;
    for (const auto& [candidate, changed, time_us] : recent_paths_) {
      if (context_.clock.last_us() - time_us > kSecondUs || changed != path) continue;
      if (domid && domid != candidate) return;
      domid = candidate;
    }
    if (!domid || (has_domids_ && *domid != 0)) return;
    // Programs in dom0 use relative paths too, over sockets.
    if (*domid != 0 || is_kernel_token(trim(payload))) {
      identify_ring(connection, *domid);
    } else {
      connection.is_identified = true;
    }
  }

  /// A guest reads its own domid, or the backend of one of its devices.
  void identify_by_read(Connection& connection, std::string_view path, std::string_view value) {
    std::optional<DomId> domid;
    if (path == "domid") domid = parse_guest_domid(value);
    if (path.starts_with(xen::kFrontendPrefix) && path.ends_with("/backend")) {
      domid = xen::parse(value).domid;
    }
    if (domid && *domid != 0 && *domid < kDomIdFirstReserved) identify_ring(connection, *domid);
  }

  /// Waits for the end of open transactions, whose requests are filed under the current client.
  static void identify_ring(Connection& connection, DomId domid) {
    if (!connection.transactions.empty()) return;
    connection.client = {.domid = domid};
    connection.is_identified = true;
  }

  LogContext& context_;
  EventQueue queue_;
  Line line_;
  std::map<std::uint64_t, Connection> connections_;
  std::uint32_t last_socket_ = 0;
  std::optional<DomId> next_ring_;  // The domain for which the daemon is creating a connection.
  std::deque<RecentPath> recent_paths_;
  bool has_domids_ = false;
  bool has_created_second_connection_ = false, has_write_reply_ = false, has_other_reply_ = false;
  bool is_starting_ = false;
  bool is_live_update_ = false;
};

}  // namespace

std::optional<Timestamp> trace_log_timestamp(std::string_view line) {
  const auto record = parse_trace_header(line);
  return record ? std::optional(record->timestamp) : std::nullopt;
}

LineSyntax trace_log_syntax() { return {.starts_record = is_trace_line, .is_ascii = false}; }

void parse_trace_log(LogContext& context) { TraceLogParser(context).run(); }

}  // namespace vxs::ingest
