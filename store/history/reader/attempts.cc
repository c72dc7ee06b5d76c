#include "store/history/reader/attempts.hh"

#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <utility>

#include "protocol/escape.hh"
#include "store/base/numbers.hh"
#include "store/base/time_text.hh"
#include "store/history/format/transaction_steps.hh"
#include "store/history/reader/revision_lookup.hh"

namespace vxs::store::reader {
namespace {

/// Returns the last RetryChain::kMaxRetries retries of the attempt `first`, by sequence number.
Result<std::map<Seq, HistoryCommit>> find_retries(const Repository& repository, Seq first) {
  LogFilter filter;
  filter.source = LogSource::kAll;
  filter.after_seq = first;
  filter.prune = prune_other_kinds(CommitKey::Kind::kRetry);
  filter.key_filters.emplace_back([text = std::to_string(first)](const CommitKey& key) {
    return key.kind == CommitKey::Kind::kRetry && key.text == text;
  });
  std::map<Seq, HistoryCommit> retries;
  const ObjectId head = VXS_TRY(repository.main_head());
  VXS_TRY(walk_log(repository, head, filter, [&](const HistoryCommit& commit) {
    const auto& retry = commit.message.details.retry;
    if (retry && retry->first == first) retries.emplace(commit.seq(), commit);
    return retries.size() < RetryChain::kMaxRetries;
  }));
  return retries;
}

/// Returns a time before which `filter` selects no record, if one is known.
Result<std::optional<std::int64_t>> earliest_selected_time(const Repository& repository,
                                                           const LogFilter& filter) {
  std::optional<std::int64_t> time_us = filter.since_us;
  if (filter.after_seq == 0) return time_us;
  const ObjectId head = VXS_TRY(repository.main_head());
  VXS_TRY(walk_chain(repository, head, {.up_to_seq = filter.after_seq},
                     [&](const CommitHead& commit, const std::string&) {
                       if (commit.seq > filter.after_seq) return true;
                       time_us = std::max(time_us.value_or(0), commit.time_us);
                       return false;
                     }));
  return time_us;
}

}  // namespace

Result<RetryChain> find_attempts(const Repository& repository, const HistoryCommit& transaction) {
  const DetailTrailers& details = transaction.message.details;
  if (!details.retry && !(details.started_us && transaction.message.conflict)) {
    return RetryChain{.attempts = {transaction}};
  }
  const Seq first = details.retry ? details.retry->first : transaction.seq();
  auto attempts = VXS_TRY(find_retries(repository, first));
  attempts.emplace(transaction.seq(), transaction);
  if (!attempts.contains(first)) {
    auto record = read_record(repository, first);
    if (!record && record.error().kind != Error::Kind::kNotFound) {
      return tl::make_unexpected(record.error());
    }
    if (record && record->is_failed_transaction()) attempts.emplace(first, *std::move(record));
  }
  RetryChain chain;
  Seq previous = 0;
  for (auto& [seq, attempt] : attempts) {
    if (attempt.message.details.retry.value_or(RetryLink{}).previous != previous) {
      chain.is_complete = false;
    }
    previous = seq;
    chain.attempts.push_back(std::move(attempt));
  }
  return chain;
}

Result<void> RetryOutcomes::search(Retries& retries, Seq seq) {
  if (retries.searched_from <= seq) return {};
  std::size_t count = 0;
  const auto visit = [&](const IndexPart& part, std::size_t, const CommitIdLookup& id_of) {
    if (++count <= retries.searched_parts) return true;
    const auto found = find_keys(part, CommitKey::Kind::kRetry);
    for (const auto& match : found.matches) {
      retries.newest.try_emplace(parse_integer<Seq>(found.key(match).text).value_or(0),
                                 id_of(match.commit));
    }
    retries.searched_parts = count;
    retries.searched_from = part.oldest_seq();
    return retries.searched_from > seq;
  };
  return walk_index_parts(repository_, retries.head, visit);
}

Result<std::optional<bool>> RetryOutcomes::has_succeeded(const HistoryCommit& entry) {
  const DetailTrailers& details = entry.message.details;
  const auto is_success = [](const HistoryCommit& attempt) {
    const auto& outcome = attempt.message.outcome;
    return std::optional(outcome && outcome->kind == AttemptOutcome::kUnchanged);
  };
  if (!entry.is_failed_transaction() || !details.started_us) return std::optional<bool>();
  if (!entry.message.conflict) return is_success(entry);
  if (applied_.head.is_null()) {
    failed_.head = VXS_TRY(repository_.failed_head());
    applied_.head = VXS_TRY(repository_.main_head());
  }
  const Seq first = details.retry ? details.retry->first : entry.seq();
  VXS_TRY(search(applied_, entry.seq()));
  if (applied_.newest.contains(first)) return std::optional(true);
  VXS_TRY(search(failed_, entry.seq()));
  const auto last = failed_.newest.find(first);
  if (last == failed_.newest.end()) return std::optional(false);
  const CommitHead link = VXS_TRY(read_commit_head(repository_, last->second));
  return read_commit(repository_, link.second_parent).map(is_success);
}

std::vector<std::string_view> accessed_paths(const HistoryCommit& commit) {
  std::vector<std::string_view> paths;
  const StepList list = expand_steps(commit.message);
  paths.reserve(list.steps.size() + 1);
  for (const StepTrailer& step : list.steps) paths.push_back(step.path);
  if (const auto& cause = commit.message.conflict; cause && !cause->path.empty()) {
    paths.push_back(cause->path);
  }
  return paths;
}

std::string OmittedAttempts::describe() const {
  if (!domid)
    return "ingested input does not show overwrites or the change behind a conflict, and may omit "
           "reads and aborted transactions";
  return fmt::format(
      "some failed transactions of dom{} were not recorded ({}), starting with #{} at {}", *domid,
      reason, first_seq, format_local_time(start_us));
}

Result<std::vector<OmittedAttempts>> find_omitted_attempts(const Repository& repository,
                                                           const LogFilter& filter) {
  const auto source = history_source(repository);
  if (source && source->is_ingested()) return std::vector<OmittedAttempts>(1);
  std::vector<OmittedAttempts> omissions;
  const ObjectId head = VXS_TRY(repository.failed_head());
  if (head.is_null()) return omissions;
  ChainQuery query{
      .key_filters = {[](const CommitKey& key) { return key.kind == CommitKey::Kind::kMarker; }},
      .up_to_seq = filter.up_to_seq,
      .until_us = filter.until_us,
      .prune = prune_other_kinds(CommitKey::Kind::kMarker)};
  query.since_us = VXS_TRY(earliest_selected_time(repository, filter));
  if (query.since_us) *query.since_us -= kOmissionPeriodUs;
  std::map<DomId, OmittedAttempts> oldest;
  VXS_TRY(
      walk_chain(repository, head, query, [&](const CommitHead& marker, const std::string& bytes) {
        const auto commit = parse_commit(marker.id, bytes);
        const auto domid = commit ? domain_of(*commit) : std::nullopt;
        if (domid && filter.domain.value_or(*domid) == *domid) {
          oldest[*domid] = {domid, marker.seq, marker.time_us,
                            protocol::escaped(commit->message.reason)};
        }
        return true;
      }));
  omissions.reserve(oldest.size());
  for (auto& [domid, omission] : oldest) omissions.push_back(std::move(omission));
  return omissions;
}

}  // namespace vxs::store::reader
