#include "tools/vxs/commits/entry_json.hh"

#include <utility>

#include "store/base/numbers.hh"
#include "tools/vxs/commits/entry.hh"
#include "tools/vxs/commits/entry_summary.hh"
#include "tools/vxs/commits/race_format.hh"
#include "tools/vxs/commits/refusal_format.hh"
#include "tools/vxs/commits/transaction.hh"
#include "tools/vxs/output/json.hh"

namespace vxs::tools {
namespace {

/// Converts the process in a Connection: or Started-By: trailer. Returns null if there is none.
Json process_json(std::string_view process) {
  if (process.empty()) return {};
  const auto number = [&](std::string_view key) {
    return or_null(parse_integer<std::uint64_t>(store::process_field(process, key)));
  };
  return {{"host", or_null(store::process_field(process, "host"))},
          {"pid", number("pid")},
          {"uid", number("uid")},
          {"login_uid", number("login")},
          {"unit", or_null(store::process_field(process, "unit"))},
          {"command", or_null(store::process_field(process, "command"))}};
}

/// Fills in "paths" and "changes", or "requests" for a record of a squashed or aggregate commit.
Result<void> add_changed_nodes(Json& json, const reader::Repository& repository,
                               const reader::HistoryCommit& commit,
                               const reader::CommitRequests& requests, bool with_changes) {
  const auto& range = commit.enclosing_range;
  const bool lists_paths = range || requests.category == store::Op::kSplit ||
                           (requests.complete && !requests.requests.empty());
  if (lists_paths) {
    for (const auto& request : requests.requests) json["paths"].push_back(request.path);
  }
  if (range) {
    // "changes" stays null, because a tree diff would cover all records of the commit.
    json[range->is_aggregate ? "aggregated" : "squashed"] = {{"first_seq", range->first},
                                                             {"last_seq", range->last}};
    json["requests"] = Json::array();
    for (const auto& request : commit.message.requests)
      json["requests"].push_back(request.format());
    return {};
  }
  if (with_changes) json["changes"] = Json::array();
  if (lists_paths && !with_changes) return {};
  return for_each_change(repository, commit, "/", [&](const reader::NodeChange& change) {
    if (!lists_paths) json["paths"].push_back(change.path);
    if (with_changes) json["changes"].push_back(change_json(change));
    return true;
  });
}

}  // namespace

Result<Json> entry_json(const reader::HistoryCommit& commit, reader::VmLabels& labels,
                        bool with_changes, const std::optional<reader::Race>& race,
                        reader::RetryOutcomes& retries) {
  const auto has_succeeded = VXS_TRY(retries.has_succeeded(commit));
  const reader::CommitRequests requests = reader::parse_requests(commit);
  const reader::CommitConnection connection = reader::connection_of(commit);
  Json transaction = VXS_TRY(transaction_json(commit, labels));
  Json conflict = VXS_TRY(conflict_json(commit, labels));
  const EntrySummary summary = summarise_entry(commit, labels);
  const auto refusal = store::parse_refusal(commit.domain_event());
  Json json{{"seq", or_null(commit.message.seq)},
            {"commit", commit.id.hex()},
            {"time", commit_time_json(commit)},
            {"author", or_null(summary.author)},
            {"client", summary.author.empty() ? Json() : Json(commit_client(commit, labels))},
            {"vm_label", or_null(summary.vm)},
            {"description", summary.description},
            {"is_error", summary.is_error},
            {"domid", or_null(reader::domain_of(commit))},
            {"connection", or_null(connection.id)},
            {"op", or_null(snake_case(requests.category_name))},
            {"paths", Json::array()},
            {"transaction", std::move(transaction)},
            {"conflicts_with", std::move(conflict)},
            {"refusal", refusal ? refusal_json(*refusal) : Json()},
            {"races", races_json(race, labels)},
            {"has_succeeded", or_null(has_succeeded)},
            {"subject", commit.subject},
            {"process", process_json(connection.peer)},
            {"started_by", process_json(commit.started_by())},
            {"squashed", nullptr},
            {"aggregated", nullptr},
            {"requests", nullptr},
            {"changes", nullptr},
            {"details", nullptr},
            {"watches", nullptr}};
  VXS_TRY(add_changed_nodes(json, labels.repository(), commit, requests, with_changes));
  return json;
}

}  // namespace vxs::tools
