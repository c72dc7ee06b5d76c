#include "store/history/reader/requests.hh"

#include <algorithm>
#include <charconv>
#include <string_view>

#include "protocol/escape.hh"
#include "store/history/format/write_coalescer.hh"

namespace vxs::store::reader {
namespace {

template <typename Number>
bool parse_exact(std::string_view text, Number& value) {
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), value);
  return error == std::errc{} && end == text.data() + text.size();
}

template <typename Number>
bool parse_or_unknown(std::string_view text, std::optional<Number>& value) {
  if (text == "unknown") return true;
  return parse_exact(text, value.emplace());
}

ChangeKind parse_change_kind(std::string_view op) noexcept {
  if (op.starts_with("create")) return ChangeKind::kCreate;
  if (op == "write") return ChangeKind::kWrite;
  return op == "rm" ? ChangeKind::kRemove : ChangeKind::kSetPerms;
}

std::string classify_commit(const HistoryCommit& commit,
                            const std::vector<CommitRequest>& requests) {
  if (!commit.trailer("Split").empty()) return "split";
  if (!commit.trailer("Gap").empty()) return "gap";
  if (const std::string_view event = commit.trailer("Domain-Event"); !event.empty()) {
    return std::string(event.substr(0, event.find(' ')));
  }
  if (requests.empty()) return commit.trailer("Reason").empty() ? "" : "snapshot";
  const bool all_same_op =
      std::all_of(requests.begin(), requests.end(),
                  [&](const CommitRequest& request) { return request.op == requests.front().op; });
  if (all_same_op) return requests.front().op;
  return commit.trailer("Transaction").empty() ? "mixed" : "transaction";
}

}  // namespace

std::string_view take_word(std::string_view& rest) {
  const std::size_t end = std::min(rest.find(' '), rest.size());
  const std::string_view word = rest.substr(0, end);
  rest.remove_prefix(std::min(end + 1, rest.size()));
  return word;
}

CommitRequests parse_requests(const HistoryCommit& commit) {
  CommitRequests result;
  for (const auto& [key, value] : commit.trailers) {
    if (key != "Request") continue;
    std::string_view rest = value;
    (void)strip_repeat_count(rest);
    CommitRequest request;
    std::string_view op = take_word(rest);
    if (op.ends_with('+')) {
      request.implicit = true;
      op.remove_suffix(1);
    }
    request.op = op;
    request.path = take_word(rest);
    // A write is formatted as "3→4". An arrow inside a value is escaped, so this is unambiguous.
    constexpr std::string_view kArrow = "→";
    const std::size_t arrow = rest.find(kArrow);
    request.new_value = arrow == std::string_view::npos ? rest : rest.substr(arrow + kArrow.size());
    const bool is_path = request.path.starts_with('/') || request.path.starts_with('@');
    if (is_path) {
      result.requests.push_back(std::move(request));
    } else {
      result.complete = false;  // The "… and 12 more" line.
    }
  }
  result.category = classify_commit(commit, result.requests);
  return result;
}

CommitView::CommitView(const HistoryCommit& commit) {
  const std::string escaped_command = parse_connection_trailer(commit).command;
  command_ = protocol::unescape(escaped_command).value_or(escaped_command);
  for (const auto& [key, value] : commit.trailers) {
    if (key != "Request") continue;
    std::string_view rest = value;
    repeat_count_ = strip_repeat_count(rest);
    const std::string_view op = take_word(rest);
    const std::string_view path = take_word(rest);
    complete_ = path.starts_with('/') || path.starts_with('@');
    if (!complete_) break;  // The "… and 12 more" line.
    FormattedChange& change = changes_.emplace_back();
    change.kind = parse_change_kind(op);
    change.implicit = op.ends_with('+');
    change.path = path;
    change.value = rest;
  }
  parts_.by_daemon = commit.trailer("Domain") == "daemon";
  parts_.origin.domid = static_cast<DomId>(commit.number("Domain").value_or(0));
  parts_.origin.command = command_;
  parts_.origin.started_by = commit.trailer("Started-By");
  parts_.changes = changes_;
}

std::optional<ConflictCause> conflict_cause(const HistoryCommit& commit) {
  std::string_view rest = commit.trailer("Conflicts-With");
  if (rest.empty()) return std::nullopt;
  ConflictCause cause;
  while (!rest.empty()) {
    const std::string_view word = take_word(rest);
    const std::size_t equals = std::min(word.find('='), word.size());
    const std::string_view key = word.substr(0, equals);
    const std::string_view value = word.substr(std::min(equals + 1, word.size()));
    if (key == "seq" && !parse_or_unknown(value, cause.seq)) return std::nullopt;
    if (key == "domain" && !parse_or_unknown(value, cause.domid)) return std::nullopt;
    if (key == "request") cause.request = value;
    if (key == "path") cause.path = value;
  }
  if (!cause.seq) cause.domid.reset();
  return cause;
}

CommitConnection parse_connection_trailer(const HistoryCommit& commit) {
  CommitConnection connection;
  std::string_view rest = commit.trailer("Connection");
  std::uint64_t id = 0;
  if (!rest.empty() && parse_exact(take_word(rest), id)) connection.id = id;
  connection.peer = rest;
  while (!rest.empty()) {
    // `command=` is the last field, and its value may contain spaces.
    constexpr std::string_view kCommand = "command=";
    if (rest.starts_with(kCommand)) {
      connection.command = rest.substr(kCommand.size());
      break;
    }
    const std::string_view word = take_word(rest);
    constexpr std::string_view kFirst = "first=";
    if (word.starts_with(kFirst))
      (void)parse_exact(word.substr(kFirst.size()), connection.first_seq);
  }
  return connection;
}

}  // namespace vxs::store::reader
