#include "store/history/reader/requests.hh"

#include <algorithm>
#include <string_view>
#include <tuple>
#include <utility>

#include "protocol/escape.hh"
#include "store/history/format/change_description.hh"
#include "store/history/format/trailer.hh"
#include "store/history/reader/tree_view.hh"

namespace vxs::store::reader {
namespace {

/// Returns the category and its name.
std::pair<Op, std::string_view> classify_commit(const CommitMessage& message) {
  const auto named = [](Op op) { return std::pair(op, kOps.name(op)); };
  if (!message.split.empty()) return named(Op::kSplit);
  if (message.gap || message.has_malformed(TrailerKey::kGap)) return named(Op::kGap);
  if (const auto event = DomainEvent::parse(message.domain_event); event.op != Op::kNone) {
    return {event.op, event.word};
  }
  const auto first = std::ranges::find_if(message.requests, &RequestTrailer::is_listed);
  if (first == message.requests.end())
    return named(message.reason.empty() ? Op::kNone : Op::kSnapshot);
  const bool is_mixed = std::ranges::any_of(message.requests, [&](const RequestTrailer& request) {
    return request.is_listed() && request.verb != first->verb;
  });
  if (!is_mixed) return {first->op(), first->verb};
  return named(message.transaction ? Op::kTransaction : Op::kMixed);
}

}  // namespace

CommitRequests parse_requests(const HistoryCommit& commit) {
  CommitRequests result;
  for (const RequestTrailer& request : commit.message.requests) {
    if (request.is_listed()) {
      result.requests.push_back({request.op(), request.implicit, std::string(request.path),
                                 std::string(request.new_value())});
    } else {
      result.complete = false;
    }
  }
  std::tie(result.category, result.category_name) = classify_commit(commit.message);
  return result;
}

CommitView::CommitView(const HistoryCommit& commit, const Repository* repository) {
  const CommitMessage& message = commit.message;
  const std::string_view escaped_command = message.connection.command();
  command_ = protocol::unescape(escaped_command).value_or(std::string(escaped_command));
  for (const RequestTrailer& request : message.requests) {
    repeat_count_ = request.repeat_count();
    complete_ = request.is_listed();
    if (!complete_) break;
    changes_.push_back({.kind = request.kind(),
                        .implicit = request.implicit,
                        .path = request.path,
                        .value = std::string(request.values())});
  }
  parts_.by_daemon = message.domain && message.domain->kind == DomainTrailer::Kind::kDaemon;
  parts_.origin.domid = message.domid().value_or(0);
  parts_.origin.command = command_;
  parts_.origin.host = process_field(message.connection.peer, "host");
  parts_.origin.started_by = commit.started_by();
  parts_.changes = changes_;
  const auto has_value = [&](std::string_view path, std::string_view value) {
    if (repository == nullptr) return false;
    const TreeView tree(*repository, commit.tree);
    const auto node = tree.find(path);
    return node && *node && tree.value(**node).value_or("") == value;
  };
  parts_.is_unconfirmed = has_unconfirmed_backend(parts_, has_value);
}

CommitConnection connection_of(const HistoryCommit& commit) {
  const ConnectionTrailer& connection = commit.message.connection;
  return {connection.id, std::string(connection.peer), std::string(connection.command()),
          connection.first_seq()};
}

}  // namespace vxs::store::reader
