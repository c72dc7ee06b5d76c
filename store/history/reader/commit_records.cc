#include "store/history/reader/commit_records.hh"

#include <algorithm>
#include <functional>

#include "store/base/time_text.hh"
#include "store/history/format/subject.hh"
#include "store/history/reader/requests.hh"

namespace vxs::store::reader {
namespace {

/// Parses a `Record:` trailer such as "1234 time=1700000000 domain=5 connection=17 pid=812 uid=0
/// command=xl create". The `connection=` field extends to the end of the line.
HistoryCommit parse_record(const HistoryCommit& enclosing, const RecordRange& range,
                           std::string_view rest) {
  HistoryCommit record;
  record.id = enclosing.id;
  record.tree = enclosing.tree;
  record.parents = enclosing.parents;
  record.time_us = enclosing.time_us;
  record.committer_time = enclosing.committer_time;
  record.enclosing_range = range;
  record.trailers.emplace_back("Seq", take_word(rest));
  while (!rest.empty()) {
    const std::string_view remaining = rest;
    const std::string_view word = take_word(rest);
    const std::size_t equals = std::min(word.find('='), word.size());
    const std::string_view key = word.substr(0, equals);
    const std::string_view value = word.substr(std::min(equals + 1, word.size()));
    if (key == "time") {
      record.time_us = parse_seconds(value).value_or(enclosing.time_us);
    } else if (key == "domain") {
      record.trailers.emplace_back("Domain", value);
    } else if (key == "incarnation") {
      record.trailers.emplace_back("Incarnation", value);
    } else if (key == "transaction") {
      record.trailers.emplace_back("Transaction", value);
    } else if (key == "base") {
      record.trailers.emplace_back("Base-Seq", value);
    } else if (key == "connection") {
      record.trailers.emplace_back("Connection", remaining.substr(equals + 1));
      break;
    }
  }
  return record;
}

/// Builds the subject that the record would have had as a separate commit, but without VM names.
std::string record_subject(const HistoryCommit& record) {
  if (const std::string_view event = record.trailer("Domain-Event"); !event.empty()) {
    return "dom" + std::string(record.trailer("Domain")) + ": " + std::string(event);
  }
  const CommitView view(record);
  // This record holds only the "… and N more" line of an aggregate commit.
  if (view.parts().changes.empty() && !view.complete()) {
    return format_actor(view.parts()) + ": " + std::string(record.trailer("Request"));
  }
  const std::string repeat_suffix =
      view.repeat_count() > 1 ? " ×" + std::to_string(view.repeat_count()) : "";
  return make_subject(view.parts()) + repeat_suffix + (view.complete() ? "" : " and more");
}

}  // namespace

std::vector<HistoryCommit> expand_records(const HistoryCommit& commit) {
  std::vector<HistoryCommit> records;
  const auto range = commit.record_range();
  if (!range) return {commit};
  for (const auto& [key, value] : commit.trailers) {
    if (key == "Record") {
      records.push_back(parse_record(commit, *range, value));
    } else if ((key == "Request" || key == "Started-By" || key == "Domain-Event") &&
               !records.empty()) {
      records.back().trailers.emplace_back(key, value);
    }
  }
  if (records.empty()) return {commit};
  for (HistoryCommit& record : records) record.subject = record_subject(record);
  std::ranges::stable_sort(records, std::ranges::greater{}, &HistoryCommit::seq);
  return records;
}

std::optional<HistoryCommit> find_record(const HistoryCommit& commit, Seq seq) {
  for (HistoryCommit& record : expand_records(commit)) {
    if (record.seq() == seq) return std::move(record);
  }
  return std::nullopt;
}

bool may_touch(const HistoryCommit& commit, std::string_view path) {
  if (path == "/" || path.empty()) return true;
  const CommitRequests requests = parse_requests(commit);
  if (!requests.complete) return true;
  const auto is_below = [](std::string_view inner, std::string_view outer) {
    return inner.starts_with(outer) && inner.size() > outer.size() && inner[outer.size()] == '/';
  };
  return std::any_of(requests.requests.begin(), requests.requests.end(),
                     [&](const CommitRequest& request) {
                       return request.path == path || is_below(request.path, path) ||
                              (request.op == "rm" && is_below(path, request.path));
                     });
}

}  // namespace vxs::store::reader
