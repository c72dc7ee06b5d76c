#include "store/history/reader/commit_records.hh"

#include <algorithm>
#include <functional>
#include <ranges>
#include <span>

#include "protocol/path.hh"
#include "store/history/format/commit_message.hh"
#include "store/history/format/subject.hh"
#include "store/history/reader/requests.hh"

namespace vxs::store::reader {
namespace {

/// Builds the subject that the record would have had as a separate commit, but without VM names.
std::string record_subject(const HistoryCommit& record) {
  const CommitMessage& message = record.message;
  if (!message.domain_event.empty())
    return domain_event_subject({}, message.domid().value_or(0), message.domain_event);
  const CommitView view(record);
  // This record holds only the "… and N more" line of an aggregate commit.
  if (view.parts().changes.empty() && !view.complete()) {
    return format_actor(view.parts()) + ": " + message.requests.front().format();
  }
  std::string subject = make_subject(view.parts());
  append_repeat_count(subject, view.repeat_count());
  return view.complete() ? subject : subject + " and more";
}

/// Presents one record of `enclosing` as a commit.
HistoryCommit record_as_commit(const HistoryCommit& enclosing, std::size_t index) {
  const RecordTrailer& fields = enclosing.message.records[index];
  const std::span<const RequestTrailer> requests = enclosing.message.requests_of(index);
  HistoryCommit record;
  record.id = enclosing.id;
  record.tree = enclosing.tree;
  // A forged commit can have thousands of parents as well as thousands of records.
  for (const ObjectId& parent : enclosing.parents | std::views::take(2))
    record.parents.push_back(parent);
  record.time_us = fields.time_us.value_or(enclosing.time_us);
  record.committer_time = enclosing.committer_time;
  record.latest_time = enclosing.latest_time;
  record.text = enclosing.text;
  record.enclosing_range = enclosing.message.range;
  record.message = {.seq = fields.seq,
                    .domain = fields.domain,
                    .incarnation = fields.incarnation,
                    .connection = fields.connection,
                    .started_by = fields.started_by,
                    .transaction = fields.transaction,
                    .base_seq = fields.base_seq,
                    .details = fields.details,
                    .requests = std::vector(requests.begin(), requests.end()),
                    .domain_event = fields.domain_event};
  record.subject = record_subject(record);
  return record;
}

}  // namespace

std::vector<HistoryCommit> expand_records(const HistoryCommit& commit) {
  const std::size_t count = commit.message.records.size();
  if (!commit.message.range || count == 0) return {commit};
  std::vector<HistoryCommit> records;
  records.reserve(count);
  for (std::size_t i = 0; i < count; ++i) records.push_back(record_as_commit(commit, i));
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
  return std::ranges::any_of(commit.message.requests, [&](const RequestTrailer& request) {
    return !request.is_listed() || protocol::is_within(request.path, path) ||
           (request.op() == Op::kRm && protocol::is_below(path, request.path));
  });
}

}  // namespace vxs::store::reader
