#include "tools/vxs/commits/transaction.hh"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "store/base/plural.hh"
#include "store/history/reader/boundary.hh"
#include "store/history/reader/revision_lookup.hh"
#include "store/xen/toolstack_nodes.hh"
#include "tools/vxs/commits/entry_summary.hh"
#include "tools/vxs/output/json.hh"

namespace vxs::tools {
namespace {

/// Completes `collision` from the history.
Result<Collision> look_up_collision(Collision collision, const reader::HistoryCommit& transaction,
                                    reader::VmLabels& labels) {
  if (collision.seq) {
    auto record = reader::read_record(labels.repository(), *collision.seq);
    if (record && !record->is_boundary()) {
      collision.client = commit_client(*record, labels);
      collision.author = commit_author(*record, labels);
      collision.record = *std::move(record);
      return collision;
    }
    if (!record && record.error().kind != Error::Kind::kNotFound) {
      return tl::make_unexpected(record.error());
    }
    const auto range = VXS_TRY(reader::find_removed_record(labels.repository(), *collision.seq));
    collision.is_removed = range.has_value();
    collision.has_expired = range && range->has_expired();
  }
  if (collision.domid) collision.client = labels.label(transaction, *collision.domid);
  collision.author = collision.client;
  return collision;
}

}  // namespace

std::string Collision::describe() const {
  if (!seq) return "an unknown change" + (client.empty() ? "" : " by " + client);
  const char* const absence = is_removed ? " (missing)" : " (not recorded)";
  return fmt::format("#{}{} by {}", *seq, record ? "" : absence,
                     client.empty() ? "an unknown domain" : client);
}

Json Collision::json() const {
  return {{"seq", or_null(seq)},
          {"domid", or_null(domid)},
          {"client", or_null(client)},
          {"time", record ? commit_time_json(*record) : Json()},
          {"path", path},
          {"is_removed", is_removed},
          {"has_expired", has_expired}};
}

Result<std::optional<Collision>> find_cause(const reader::HistoryCommit& commit,
                                            reader::VmLabels& labels) {
  const auto& cause = commit.message.conflict;
  if (!cause) return std::nullopt;
  return look_up_collision({.seq = cause->seq,
                            .domid = cause->domid,
                            .path = std::string(cause->path),
                            .is_duplicate_name = cause->request == xen::kDuplicateName},
                           commit, labels);
}

Result<std::vector<Collision>> find_overwritten(const reader::HistoryCommit& commit,
                                                reader::VmLabels& labels, std::string_view path) {
  std::vector<Collision> collisions;
  for (const store::OverwriteTrailer& overwrite : commit.message.details.overwrites) {
    if (!path.empty() && overwrite.path != path) continue;
    const Collision listed{overwrite.seq, overwrite.domid, std::string(overwrite.path)};
    collisions.push_back(VXS_TRY(look_up_collision(listed, commit, labels)));
  }
  return collisions;
}

Result<bool> was_merged(const reader::Repository& repository, const reader::HistoryCommit& commit) {
  if (!commit.enclosing_range) return commit.is_merge();
  const auto start = commit.message.base_seq;
  if (!start || *start + 1 >= commit.seq()) return false;
  reader::LogFilter filter;
  filter.after_seq = *start;
  filter.up_to_seq = commit.seq() - 1;
  bool has_overlap = false;
  const auto head = VXS_TRY(repository.main_head());
  VXS_TRY(reader::walk_log(repository, head, filter, [&](const reader::HistoryCommit& other) {
    has_overlap = other.seq() > *start && !other.message.requests.empty();
    return !has_overlap;
  }));
  return has_overlap;
}

bool is_unchanged_retry(const reader::HistoryCommit& commit) {
  const auto& outcome = commit.message.outcome;
  return outcome && outcome->kind == store::AttemptOutcome::kUnchanged;
}

std::optional<std::int64_t> transaction_duration_us(const reader::HistoryCommit& commit) {
  const auto start_us = commit.message.details.started_us;
  if (!start_us || *start_us > commit.time_us) return std::nullopt;
  return commit.time_us - *start_us;
}

Result<StyledText> describe_outcome(const reader::HistoryCommit& commit, reader::VmLabels& labels) {
  if (!commit.is_failed_transaction()) return StyledText{Colour::kGreen, "committed"};
  const auto cause = VXS_TRY(find_cause(commit, labels));
  if (cause && cause->is_duplicate_name) {
    return StyledText{Colour::kRed, fmt::format("{} gave another domain the same name ({})",
                                                cause->describe(), cause->path)};
  }
  if (cause && cause->path.empty() && commit.source().is_ingested()) {
    return StyledText{Colour::kRed, "conflict (EAGAIN); the log does not show the cause"};
  }
  if (const auto& conflict = commit.message.conflict; conflict && cause) {
    return StyledText{Colour::kRed,
                      fmt::format("{} {} conflicts with {}", conflict->request,
                                  labels.path(commit, cause->path), cause->describe())};
  }
  const auto outcome = commit.message.outcome.value_or(store::OutcomeTrailer{});
  switch (outcome.kind) {
    case store::AttemptOutcome::kAborted:
      return StyledText{Colour::kRed, "aborted by the client"};
    case store::AttemptOutcome::kDisconnected:
      return StyledText{Colour::kRed, "the client disconnected before committing"};
    case store::AttemptOutcome::kRefused:
      return StyledText{Colour::kRed, fmt::format("refused with {} by a quota", outcome.error)};
    case store::AttemptOutcome::kUnchanged:
      return StyledText{Colour::kGreen, "succeeded without changes"};
    case store::AttemptOutcome::kConflict:
      break;
  }
  return StyledText{Colour::kRed, "the cause was not recorded"};
}

Result<std::vector<StyledText>> transaction_notes(const reader::HistoryCommit& commit,
                                                  reader::VmLabels& labels) {
  std::vector<StyledText> notes;
  if (commit.is_failed_transaction()) notes.push_back(VXS_TRY(describe_outcome(commit, labels)));
  auto overwritten = VXS_TRY(find_overwritten(commit, labels));
  while (!overwritten.empty()) {
    const Collision first = overwritten.front();
    const std::size_t count = std::erase_if(overwritten, [&](const Collision& other) {
      return other.seq == first.seq && other.domid == first.domid;
    });
    notes.push_back(
        {Colour::kMagenta,
         fmt::format("overwrote {}: {}{}", first.describe(), labels.path(commit, first.path),
                     count == 1 ? "" : " and " + plural(count - 1, "more node"))});
  }
  const store::DetailTrailers& details = commit.message.details;
  if (details.overwrites_incomplete) {
    notes.push_back({Colour::kMagenta, "may have overwritten changes that are not listed"});
  }
  if (details.retry) {
    notes.push_back({Colour::kDim, fmt::format("retry of #{} (attempt {}, inferred)",
                                               details.retry->previous, details.retry->attempt)});
  }
  return notes;
}

Result<Json> conflict_json(const reader::HistoryCommit& commit, reader::VmLabels& labels) {
  const auto cause = VXS_TRY(find_cause(commit, labels));
  if (!cause || !commit.message.conflict) return Json();
  Json json = cause->json();
  json["request"] = commit.message.conflict->request;
  return json;
}

Result<Json> transaction_json(const reader::HistoryCommit& commit, reader::VmLabels& labels) {
  if (!commit.message.transaction) return Json();
  const store::DetailTrailers& details = commit.message.details;
  const auto overwritten = VXS_TRY(find_overwritten(commit, labels));
  Json overwrites = details.started_us && !commit.source().is_ingested() ? Json::array() : Json();
  for (const Collision& collision : overwritten) overwrites.push_back(collision.json());
  const bool is_merge = VXS_TRY(was_merged(labels.repository(), commit));
  const auto& retry = details.retry;
  return Json{{"id", *commit.message.transaction},
              {"outcome", commit.outcome()},
              {"start_time",
               details.started_us ? Json(reader::format_utc_time(*details.started_us)) : Json()},
              {"duration_us", or_null(transaction_duration_us(commit))},
              {"start_seq", or_null(commit.message.base_seq)},
              {"rebased_to_seq", or_null(details.rebased_to)},
              {"is_merge", is_merge},
              {"retry_of_seq", retry ? Json(retry->previous) : Json()},
              {"first_attempt_seq", retry ? Json(retry->first) : Json()},
              {"attempt", retry ? Json(retry->attempt) : Json()},
              {"overwrites", std::move(overwrites)},
              {"overwrites_truncated", details.overwrites_incomplete}};
}

}  // namespace vxs::tools
