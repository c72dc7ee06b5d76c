#include "tools/vxs/ingest/access_log.hh"

#include <algorithm>
#include <array>
#include <map>
#include <set>
#include <string>
#include <utility>

#include "store/base/numbers.hh"
#include "store/base/text.hh"
#include "store/base/time_text.hh"
#include "store/xen/paths.hh"
#include "tools/vxs/ingest/logged_steps.hh"

namespace vxs::ingest {
namespace {

/// A line from the daemon or, in a syslog, from any program.
struct Message {
  Timestamp timestamp;
  bool is_syslog = false;
  bool is_from_daemon = true;
  std::string_view body;
  std::string_view host{};  ///< Empty unless a syslog names it.
};

struct AccessRecord {
  Client client;
  TxId transaction = 0;
  /// After a conflict, the daemon replays the requests of this transaction in `transaction`.
  TxId replayed = 0;
  std::string_view operation, data;
  bool is_syslog = false;
};

void skip_spaces(std::string_view& text) {
  text.remove_prefix(std::min(text.find_first_not_of(" \t"), text.size()));
}

std::optional<Message> parse_bare_message(std::string_view text) {
  skip_spaces(text);
  const bool has_bracket = consume_prefix(text, "[");
  const auto timestamp = consume_timestamp(text);
  if (!timestamp) return std::nullopt;
  Message message{.timestamp = *timestamp, .is_syslog = !has_bracket, .body = {}};
  if (has_bracket) {
    // The daemon's other log has "|LEVEL|MODULE" before the bracket.
    message.is_from_daemon = consume_prefix(text, "]");
    if (!message.is_from_daemon && !text.starts_with('|')) return std::nullopt;
  } else {
    const std::size_t colon = text.find(": ");
    if (colon == std::string_view::npos) return std::nullopt;
    message.is_from_daemon = text.substr(0, colon).find("xenstored") != std::string_view::npos;
    std::string_view sender = trim(text.substr(0, colon));
    if (sender.find(' ') != std::string_view::npos) message.host = consume_until(sender, ' ');
    text.remove_prefix(colon + 1);
  }
  skip_spaces(text);
  message.body = text;
  return message;
}

/// Also accepts the "FILE:" that grep puts before each line.
std::optional<Message> parse_message(std::string_view text) {
  if (text.size() > kMaxRecordBytes) return std::nullopt;
  if (auto message = parse_bare_message(text)) return message;
  const std::string_view file = consume_until(text, ':');
  if (file.find_first_of(" [") != std::string_view::npos) return std::nullopt;
  return parse_bare_message(text);
}

bool is_message(std::string_view text) { return parse_message(text).has_value(); }

/// Parses "A17", "D5.3" or "r(3):D5.4", and the same with the names of xapi's oxenstored.
bool consume_client(std::string_view& text, AccessRecord& record) {
  if (consume_prefix(text, "r(")) {
    record.replayed = consume_integer<TxId>(text).value_or(0);
    if (record.replayed == 0 || !consume_prefix(text, "):")) return false;
  }
  const bool is_xapi_socket = consume_prefix(text, "DOM0 (ANON CONN #");
  if (is_xapi_socket || consume_prefix(text, "A")) {
    record.client.socket = consume_integer<std::uint32_t>(text).value_or(0);
    if (record.client.socket == 0 || (is_xapi_socket && !consume_prefix(text, ")"))) return false;
  } else {
    if (!consume_prefix(text, "DOM") && !consume_prefix(text, "D")) return false;
    const auto domid = consume_integer<DomId>(text);
    if (!domid || *domid >= kDomIdFirstReserved) return false;
    record.client.domid = *domid;
  }
  if (consume_prefix(text, ".")) {
    // The client chooses this number, and a 32-bit daemon can print it as negative.
    const auto transaction = consume_integer<std::int64_t>(text);
    if (!transaction) return false;
    record.transaction = static_cast<TxId>(*transaction);
  }
  return text.starts_with(' ');
}

std::optional<AccessRecord> parse_access_record(const Message& message) {
  std::string_view text = message.body;
  AccessRecord record;
  record.is_syslog = message.is_syslog;
  if (!message.is_from_daemon || !consume_client(text, record)) return std::nullopt;
  skip_spaces(text);
  // Some operations have two words: "w event", "t start", "is introduced", "reset watches".
  const std::size_t first = std::min(text.find(' '), text.size());
  const bool has_two_words = first == 1 || text.starts_with("is ") || text.starts_with("reset ");
  record.operation = text.substr(0, has_two_words ? text.find(' ', first + 1) : first);
  const auto is_letter = [](char c) { return (c >= 'a' && c <= 'z') || c == ' ' || c == '_'; };
  if (record.operation.empty() || !std::ranges::all_of(record.operation, is_letter)) {
    return std::nullopt;
  }
  record.data = text.substr(record.operation.size());
  skip_spaces(record.data);
  if (has_control_characters(record.data)) return std::nullopt;  // The daemon escapes them.
  return record;
}

/// Reverses OCaml's String.escaped, whose numeric escapes are decimal. Keeps invalid sequences.
std::string unescape_ocaml(std::string_view text) {
  constexpr std::string_view kLetters = "ntrb\\\"'";
  constexpr std::string_view kBytes = "\n\t\r\b\\\"'";
  std::string out;
  for (std::size_t at = text.find('\\'); at != std::string_view::npos; at = text.find('\\')) {
    out += text.substr(0, at);
    text.remove_prefix(at + 1);
    const std::size_t letter = text.empty() ? std::string_view::npos : kLetters.find(text.front());
    const auto byte = parse_integer<std::uint8_t>(text.substr(0, 3));
    if (letter != std::string_view::npos) {
      out += kBytes[letter];
      text.remove_prefix(1);
    } else if (byte && text.size() >= 3) {
      out += static_cast<char>(*byte);
      text.remove_prefix(3);
    } else {
      out += '\\';
    }
  }
  return out.append(text);
}

constexpr std::size_t kMaxClients = 8192;
constexpr const char* kTruncatedGuestPath =
    "skipped a guest's request whose path oxenstored truncated";

/// The kinds of line that a log contains. A syslog may lack those of level debug, which show
/// connections and commits, and a filter may have removed any.
class AccessLogCensus {
 public:
  explicit AccessLogCensus(LineReader lines) {
    while (const auto line = lines.next()) {
      const auto message = parse_message(line->text);
      if (const auto record = message ? parse_access_record(*message) : std::nullopt) add(*record);
      if (has_consecutive_sockets_ && has_socket_commit_ && is_unfiltered()) break;
    }
  }

  /// Requires lines that no search for a domain, path, client or operation would match together.
  [[nodiscard]] bool is_unfiltered() const {
    if (!has_socket_write_ || !has_ring_write_) return false;
    if (!has_connection_ && committers_.empty()) return has_watch_ && has_line_without_domid_;
    return has_consecutive_sockets_ && (has_socket_commit_ || !has_socket_transaction_);
  }
  [[nodiscard]] bool shows_commits(Client client) const {
    return is_unfiltered() ? has_connection_ : committers_.contains(client);
  }
  [[nodiscard]] bool shows_sockets() const { return last_socket_ != 0; }

 private:
  void add(const AccessRecord& record) {
    const std::string_view operation = record.operation;
    const std::uint32_t socket = record.client.socket;
    if (operation == "write") {
      (socket != 0 ? has_socket_write_ : has_ring_write_) = true;
      has_socket_transaction_ |= socket != 0 && record.transaction != 0;
    } else if (operation == "commit" || operation == "coalesce") {
      has_socket_commit_ |= socket != 0;
      if (committers_.size() < kMaxClients) committers_.insert(record.client);
    } else if (operation == "newconn") {
      has_connection_ = true;
      has_consecutive_sockets_ |= last_socket_ != 0 && socket == last_socket_ + 1;
      if (socket != 0) last_socket_ = socket;
    } else {
      has_watch_ |= operation == "watch";
      has_line_without_domid_ |=
          record.data.starts_with('@') ||
          (operation == "setperms" && record.data.starts_with(xen::kVmPrefix));
    }
  }

  std::set<Client> committers_;
  std::uint32_t last_socket_ = 0;
  bool has_socket_write_ = false, has_ring_write_ = false;
  bool has_socket_transaction_ = false, has_socket_commit_ = false;
  bool has_connection_ = false, has_consecutive_sockets_ = false;
  bool has_watch_ = false, has_line_without_domid_ = false;
};

/// Matches the messages with which rsyslog and journald report their rate limits.
bool reports_lost_messages(std::string_view body) {
  const auto has = [&](std::string_view text) { return body.find(text) != std::string_view::npos; };
  return has("rate-limiting") || (body.starts_with("Suppressed ") && has("xenstored"));
}

/// Returns the request that failed with `error`, given that the log omits it.
std::string_view unlogged_request(std::string_view error, TxId transaction) {
  if (error == "EQUOTA") return transaction == 0 ? "TRANSACTION_START" : "READ";
  if (error == "E2BIG") return "DIRECTORY";
  return error == "EACCES" ? "READ" : "unknown";
}

/// Returns true if `payload` starts with a complete path to which the daemon always replies EINVAL.
bool has_rejected_path(std::string_view payload) {
  constexpr std::size_t kMaxPathBytes = 1024;  // The limit on longer paths is configurable.
  const std::string_view path = payload.substr(0, payload.find(' '));
  const bool is_cut =
      path.size() == payload.size() && (path.ends_with("..") || path.ends_with('/'));
  return !is_cut && path.size() <= kMaxPathBytes && !path.starts_with('@') &&
         !absolute_path(path, 0);
}

class AccessLogParser {
 public:
  explicit AccessLogParser(LogContext& context)
      : context_(context), queue_(context), census_(context.lines) {}

  void run() {
    if (!census_.is_unfiltered()) context_.warnings.note(store::Caveat::kFiltered);
    while (const auto line = queue_.next_line()) {
      line_ = *line;
      const auto message = parse_message(line_.text);
      if (!message) {
        queue_.skip_unrecognised(line_);
      } else if (const auto record = parse_access_record(*message)) {
        queue_.begin_record(line_);
        if (!is_first_host(message->host)) continue;
        queue_.set_time(line_, message->timestamp);
        handle(*record);
      } else {
        handle_other(*message);
      }
    }
    queue_.finish();
  }

 private:
  using Kind = LogEvent::Kind;

  /// The request that a client's next error may answer.
  struct LastRequest {
    std::string name, path;
    TxId transaction = 0;
    std::int64_t time_us = 0;
    std::optional<EventQueue::Id> event;
    bool is_invalid = false;
  };
  struct ClientState {
    std::optional<LastRequest> request;
    TxId replayed = 0, replay = 0;  // The latest replay of a transaction.
    /// The event for a "t end" line, which is an abort unless a commit or conflict follows at once.
    std::optional<EventQueue::Id> end;
    std::string replayed_request, replayed_path;  // The last request of the replay.
  };

  /// A central log has several hosts, whose domids overlap. A host has no name early in its boot,
  /// and may log its name with or without the domain.
  bool is_first_host(std::string_view host) {
    if (host.find_first_not_of("0123456789.") != std::string_view::npos)
      host = host.substr(0, host.find('.'));
    if (host.empty() || host == "localhost") return true;
    if (host_.empty()) host_ = host;
    if (host == host_) return true;
    if (!std::exchange(has_other_host_, true)) {
      constexpr std::size_t kMaxName = 64;
      context_.warnings.add_first(
          line_, "read only the lines of " + host_.substr(0, kMaxName) + ", and not those of " +
                     std::string(host.substr(0, kMaxName)) + " or any other host");
      context_.warnings.note(store::Caveat::kFiltered);
      context_.warnings.note(store::Caveat::kSeveralHosts);
    }
    return false;
  }

  void handle_other(const Message& message) {
    // Other messages of the daemon can quote a guest.
    if (message.body.starts_with("=======>")) return;  // The output of the command "print".
    if (std::string_view text = message.body; message.is_from_daemon &&
                                              consume_prefix(text, "debug ") &&
                                              trim(text) == "Live update begin") {
      last_socket_ = 0;
      is_live_update_ = true;
      // The sockets keep their watches, but get new numbers.
      if (context_.clock.last_us() != 0) push(Kind::kWatchesLost, {});
    } else if (message.is_syslog && !message.is_from_daemon &&
               reports_lost_messages(message.body)) {
      queue_.push_gap(line_, "the system log dropped messages");
    } else if (message.is_from_daemon && (!message.is_syslog || message.body.starts_with("DOM") ||
                                          message.body.find_first_of("0123456789") == 1)) {
      queue_.skip_unrecognised(line_);  // A damaged record, not one of the daemon's other messages.
    }
  }

  void handle(const AccessRecord& record) {
    const std::string_view operation = record.operation;
    if (record.replayed != 0) track_replay(record);
    if (operation == "w event") {
      // The first event of a watch shows that it was registered.
      auto& request = state_of(record.client).request;
      if (request && request->name == "WATCH") {
        if (requested_path(record.data, record.client.domid) == request->path) request.reset();
      } else if (trim(record.data).starts_with("@releaseDomain")) {
        push(Kind::kNotified, record.client, 0);
      }
    } else if (operation == "error") {
      handle_error(record, trim(record.data));
    } else if (operation == "commit" || operation == "coalesce") {
      cancel_abort(record);
      push(Kind::kCommit, record.client, record.transaction);
    } else if (operation == "conflict") {
      cancel_abort(record);
      cancel_assumed_commit(record.client, record.transaction);
      state_of(record.client).replayed_path.clear();
    } else if (operation == "t start") {
      state_of(record.client).request.reset();
      push(Kind::kBegin, record.client, record.transaction);
    } else if (operation == "t end") {
      if (census_.is_unfiltered() && context_.lines.peek()) {
        state_of(record.client).end = push(Kind::kAbort, record.client, record.transaction);
      }
    } else if (operation == "newconn") {
      handle_connect(record.client);
    } else if (operation == "endconn") {
      clients_.erase(record.client);
      push(record.client.socket != 0 ? Kind::kDisconnect : Kind::kRelease, record.client);
    } else if (operation != "w notfired") {
      if (operation == "settarget" && record.client.domid == 0)
        queue_.push({.kind = Kind::kSetTarget, .line = line_, .value = std::string(record.data)});
      handle_request(record);
    }
  }

  /// The daemon numbers its socket connections from 1, which reveals restarts and missing lines.
  void handle_connect(Client client) {
    clients_.erase(client);
    if (client.socket == 0) {
      push(Kind::kIntroduce, client);
      return;
    }
    if (!is_live_update_ && (client.socket == 1 || client.socket < last_socket_)) {
      clients_.clear();
      if (client.socket != 1) queue_.confirm_order(false);
      push(Kind::kStart, {});
      last_socket_ = 0;
      if (client.socket != 1) queue_.push_gap(line_, "the start of the daemon is not in the log");
    } else if (last_socket_ != 0 && client.socket > last_socket_ + 1) {
      queue_.push_gap(line_, "the log skips from connection A" + std::to_string(last_socket_) +
                                 " to A" + std::to_string(client.socket));
    }
    queue_.confirm_order(is_live_update_ || client.socket == last_socket_ + 1);
    is_live_update_ = false;
    last_socket_ = client.socket;
    push(Kind::kDisconnect, client);  // A live update reuses the numbers.
  }

  void handle_request(const AccessRecord& record) {
    using Name = std::pair<std::string_view, std::string_view>;
    static constexpr std::array<Name, 14> kNames{{{"write", "WRITE"},
                                                  {"mkdir", "MKDIR"},
                                                  {"rm", "RM"},
                                                  {"setperms", "SET_PERMS"},
                                                  {"introduce", "INTRODUCE"},
                                                  {"release", "RELEASE"},
                                                  {"reset watches", "RESET_WATCHES"},
                                                  {"watch", "WATCH"},
                                                  {"unwatch", "UNWATCH"},
                                                  {"read", "READ"},
                                                  {"directory", "DIRECTORY"},
                                                  {"directory_part", "DIRECTORY_PART"},
                                                  {"directory_partial", "DIRECTORY_PART"},
                                                  {"getperms", "GET_PERMS"}}};
    ClientState& state = state_of(record.client);
    state.request.reset();
    state.replayed_path.clear();
    const auto* const name = std::ranges::find(kNames, record.operation, &Name::first);
    if (name == kNames.end()) return;
    LastRequest request{.name = std::string(name->second),
                        .path = {},
                        .transaction = record.transaction,
                        .time_us = context_.clock.last_us(),
                        .event = {}};
    logs_reads_ = logs_reads_ || request.name == "READ";
    if (kind_of_request(request.name) != Kind::kOtherRequest) {
      handle_path_request(record, request);
    } else if (request.name == "RESET_WATCHES") {
      push(Kind::kReset, record.client);
    } else if (const auto domid = parse_guest_domid(record.data);
               domid && record.client.domid == 0 && !line_.is_unterminated) {
      request.event =
          push(request.name == "RELEASE" ? Kind::kRelease : Kind::kIntroduce, {.domid = *domid});
    }
    if (record.replayed != 0 && !request.is_invalid) {
      state.replayed_request = request.name;
      state.replayed_path = request.path;
    }
    state.request = std::move(request);
  }

  void handle_path_request(const AccessRecord& record, LastRequest& request) {
    LogEvent event{.kind = kind_of_request(request.name),
                   .line = line_,
                   .client = record.client,
                   .transaction = record.transaction,
                   .replayed = record.replayed,
                   .request = request.name};
    const std::string payload = unescape_ocaml(record.data);
    request.path = requested_path(payload, record.client.domid);
    request.is_invalid = !parse_payload(payload, event);
    if (request.is_invalid && is_followed_by_error(record.client)) return;
    if (request.is_invalid && record.is_syslog && has_rejected_path(payload)) {
      // Errors have their own level, which a syslog may omit. The daemon's own file has them all.
      event.kind = Kind::kOtherRequest;
      event.path = request.path;
      event.error = "EINVAL";
      if (record.replayed == 0) request.event = queue_.push(std::move(event));
    } else if (event.modifies()) {
      request.event = push_modification(record.data, std::move(event));
    } else if (request.is_invalid || (line_.is_unterminated && !payload.ends_with(' '))) {
      if (event.changes_watch() && event.client.domid == 0) {
        push(Kind::kWatchesLost, {});
      } else if (event.changes_watch() && record.data.ends_with("..")) {
        context_.warnings.add_for_guest(line_, kTruncatedGuestPath);
      }
    } else if (event.changes_watch() || event.transaction != 0) {
      request.event = queue_.push(std::move(event));
    }
  }

  /// Distinguishes a request that the daemon rejected from a damaged line.
  [[nodiscard]] bool is_followed_by_error(Client client) const {
    constexpr int kMaxLines = 64;
    LineReader ahead = context_.lines;
    for (int i = 0; i < kMaxLines; ++i) {
      const auto line = ahead.next();
      if (!line) break;
      const auto message = parse_message(line->text);
      const auto record = message ? parse_access_record(*message) : std::nullopt;
      if (record && record->client == client && !record->operation.starts_with("w ")) {
        return record->operation == "error" && trim(record->data) == "EINVAL";
      }
    }
    return false;
  }

  std::optional<EventQueue::Id> push_modification(std::string_view data, LogEvent event) {
    // Each NUL becomes a space, so only a complete payload has one after its last field.
    const bool ends_with_value =
        event.kind == Kind::kWrite && trim(data).find(' ') != std::string_view::npos;
    if (line_.is_unterminated) {
      const bool is_usable = ends_with_value || (event.kind != Kind::kWrite && data.ends_with(' '));
      context_.warnings.add(line_, is_usable ? "the last line may be truncated"
                                             : "skipped the last line, which may be truncated");
      if (!is_usable) return std::nullopt;
      data = trim(data);
    }
    // The daemon ends a line with ".." if it exceeds access-log-nb-chars. A value keeps the mark.
    const bool is_shortened = data.ends_with("..");
    if (is_shortened && event.kind == Kind::kSetPerms) data = data.substr(0, data.rfind(' '));
    if (data.starts_with('@')) return std::nullopt;  // The permissions of a special node.
    if (!parse_payload(unescape_ocaml(data), event)) {
      // A guest can send any path, and must not be able to put gaps into the history.
      if (event.client.domid == 0) {
        queue_.push_gap(
            line_, is_shortened ? "oxenstored truncated the path" : "invalid path or permissions");
      } else if (is_shortened) {
        context_.warnings.add_for_guest(line_, kTruncatedGuestPath);
      }
      return std::nullopt;
    }
    // Without connection lines, only xen-init-dom0 reveals a boot.
    if (!census_.shows_sockets() && event.client.domid == 0 && event.kind == Kind::kWrite &&
        event.path == xen::domain_path(0, "domid")) {
      push(Kind::kStart, {});
    }
    if (event.transaction != 0 && !census_.shows_commits(event.client)) {
      context_.warnings.note(store::Caveat::kAssumedCommits);
      cancel_assumed_commit(event.client, event.transaction);
      event.commits = true;
    }
    return queue_.push(std::move(event));
  }

  void track_replay(const AccessRecord& record) {
    ClientState& state = state_of(record.client);
    if (state.replayed == record.replayed) return;
    state.replayed = record.replayed;
    state.replay = record.transaction;
    cancel_assumed_commit(record.client, record.replayed);
  }

  void cancel_assumed_commit(Client client, TxId transaction) {
    if (census_.shows_commits(client)) return;
    if (LogEvent* last = queue_.find_last_modification(client, transaction)) last->commits = false;
  }

  void cancel_abort(const AccessRecord& record) {
    const auto id = std::exchange(state_of(record.client).end, std::nullopt);
    LogEvent* const end = id ? queue_.find(*id) : nullptr;
    if (end != nullptr && end->transaction == record.transaction) end->kind = Kind::kOtherRequest;
  }

  void handle_conflict(const AccessRecord& record) {
    const ClientState& state = state_of(record.client);
    LogEvent end{.kind = Kind::kCommit,
                 .line = line_,
                 .client = record.client,
                 .transaction = record.transaction,
                 .request = "TRANSACTION_END",
                 .error = "EAGAIN"};
    cancel_assumed_commit(record.client, record.transaction);
    if (state.replayed == record.transaction) {
      cancel_assumed_commit(record.client, state.replay);
      push(Kind::kAbort, record.client, state.replay);
      // The replay stops at the first reply that differs.
      if (logs_reads_ && census_.is_unfiltered() && !state.replayed_path.empty()) {
        end.request = state.replayed_request;
        end.path = state.replayed_path;
      }
    }
    queue_.push(std::move(end));
  }

  /// Returns true if `error` can be the reply to `request`, rather than to one that is not logged.
  [[nodiscard]] bool can_answer(const LastRequest& request, const AccessRecord& reply,
                                std::string_view error) const {
    // The daemon replies at once, but a syslog may have only whole seconds.
    const bool is_prompt = context_.clock.last_us() - request.time_us <= kSecondUs;
    if (request.transaction != reply.transaction || !is_prompt) return false;
    if (error == "EINVAL" && request.is_invalid) return true;
    if (request.name == "UNWATCH") return error == "ENOENT";
    if (error == "EEXIST") return request.name == "WATCH";
    if (error == "EQUOTA") {
      return reply.transaction != 0 || request.name == "WRITE" || request.name == "MKDIR" ||
             request.name == "WATCH";
    }
    if (error == "E2BIG") return request.name == "WRITE" || request.name == "DIRECTORY";
    if (error == "EACCES") return request.name != "WATCH" && request.name != "RESET_WATCHES";
    // A toolstack's RELEASE, which is not logged by default, often fails like this.
    if (error == "EINVAL") {
      return reply.client.domid != 0 || !LogEvent{.kind = kind_of_request(request.name)}.is_step();
    }
    return error == "ENOENT" || error == "EIO";
  }

  void handle_error(const AccessRecord& record, std::string_view error) {
    // A guest can send a request of the type ERROR, with any text, which is logged like a reply.
    if (record.client.domid != 0 && !parse_error_name(error)) return;
    ClientState& state = state_of(record.client);
    const auto request = std::exchange(state.request, std::nullopt);
    if (!parse_error_name(error)) {
      // The text may be a part of another line, which no redaction rule would match.
      constexpr const char* kProblem = "skipped an unrecognised error";
      return context_.lines.peek() ? queue_.push_gap(line_, kProblem)
                                   : context_.warnings.add(line_, kProblem);
    }
    if (error == "EAGAIN" && record.transaction != 0) return handle_conflict(record);
    LogEvent failure{.line = line_, .client = record.client, .error = std::string(error)};
    if (request && can_answer(*request, record, error)) {
      if (LogEvent* event = request->event ? queue_.find(*request->event) : nullptr) {
        event->error = error;
        event->is_error_ambiguous =
            event->modifies() && record.replayed == 0 && (error != "EACCES" || !logs_reads_);
        if (!event->request.empty()) return;  // Otherwise it is the event of another domain.
      }
      failure.request = request->name;
      failure.path = request->path;
    } else {
      failure.request = unlogged_request(error, record.transaction);
    }
    if (record.replayed == 0) queue_.push(std::move(failure));
  }

  ClientState& state_of(Client client) {
    // Without endconn lines, closed sockets accumulate. The newest have the highest numbers.
    if (clients_.size() >= kMaxClients && !clients_.contains(client)) {
      clients_.erase(clients_.begin());
    }
    return clients_[client];
  }

  EventQueue::Id push(Kind kind, Client client, TxId transaction = 0) {
    return queue_.push({.kind = kind, .line = line_, .client = client, .transaction = transaction});
  }

  LogContext& context_;
  EventQueue queue_;
  const AccessLogCensus census_;
  std::string host_;
  bool has_other_host_ = false;
  bool logs_reads_ = false;
  bool is_live_update_ = false;
  std::uint32_t last_socket_ = 0;
  std::map<Client, ClientState> clients_;
  Line line_;
};

}  // namespace

std::optional<Timestamp> access_log_timestamp(std::string_view line) {
  const auto message = parse_message(line);
  if (!message || !parse_access_record(*message)) return std::nullopt;
  return message->timestamp;
}

LineSyntax access_log_syntax() { return {.starts_record = is_message}; }

void parse_access_log(LogContext& context) { AccessLogParser(context).run(); }

}  // namespace vxs::ingest
