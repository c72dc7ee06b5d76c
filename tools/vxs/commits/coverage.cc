#include "tools/vxs/commits/coverage.hh"

#include <fmt/format.h>

#include <filesystem>
#include <utility>
#include <vector>

#include "tools/vxs/context/missing.hh"

namespace vxs::tools {
namespace {

struct QueryLimits {
  std::vector<reader::MissingRange> expired;
  std::vector<reader::OmittedAttempts> omitted;
  std::vector<std::string> notes;
};

Result<QueryLimits> find_query_limits(const reader::Repository& repository,
                                      const reader::LogFilter& searched) {
  QueryLimits limits;
  const auto head = VXS_TRY(repository.main_head());
  store::ObjectId branch = head;
  if (searched.source != reader::LogSource::kApplied) {
    const auto failed = VXS_TRY(repository.failed_head());
    if (searched.source == reader::LogSource::kFailed) branch = failed;
    limits.omitted = VXS_TRY(reader::find_omitted_attempts(repository, searched));
    if (failed.is_null() && !repository.shallow().empty() && !repository.has_periods() &&
        !std::filesystem::exists(repository.path() + "/vxenstored")) {
      // `git clone --depth` copies only `main` by default.
      if (!is_report(repository)) {
        limits.notes.emplace_back(
            "this clone has no branch 'failed'; if the original has one, clone it with --mirror");
      }
    }
  }
  limits.expired = VXS_TRY(reader::find_missing(repository, branch, searched.range()));
  if (!searched.only_overwrites) return limits;

  const auto source = VXS_TRY(reader::history_source(repository));
  if (source.is_ingested()) {
    limits.omitted = VXS_TRY(reader::find_omitted_attempts(repository, searched));
    return limits;
  }
  // Reading every transaction would defeat the index, so the newest one stands for all.
  reader::LogFilter transactions = searched;
  transactions.source = reader::LogSource::kApplied;
  transactions.only_overwrites = false;
  transactions.only_transactions = true;
  VXS_TRY(reader::walk_log(repository, head, transactions, [&](const auto& commit) {
    if (!commit.message.details.started_us) {
      limits.notes.push_back(
          fmt::format("overwrites were not recorded for transactions such as #{}", commit.seq()));
    }
    return false;
  }));
  return limits;
}

}  // namespace

void note_omitted(Context& context, const reader::OmittedAttempts& omitted) {
  context.limits.add({Limit::Kind::kSearch, omitted.describe(), "", omitted});
}

Result<void> note_coverage(Context& context, const reader::Repository& repository,
                           const reader::LogFilter& searched) {
  context.out.flush();
  if (!context.out.is_open()) return {};
  const QueryLimits limits = VXS_TRY(find_query_limits(repository, searched));
  note_missing(context, limits.expired);
  for (const auto& omitted : limits.omitted) note_omitted(context, omitted);
  for (const std::string& note : limits.notes) context.limits.add({Limit::Kind::kSource, note});
  return {};
}

tl::unexpected<Error> no_entries(const reader::Repository& repository,
                                 const reader::LogFilter& searched, std::string message) {
  const QueryLimits limits = VXS_TRY(find_query_limits(repository, searched));
  append_missing(message, limits.expired);
  for (const auto& omitted : limits.omitted) message += "; " + omitted.describe();
  for (const std::string& note : limits.notes) message += "; " + note;
  if (!VXS_TRY(reader::history_source(repository)).has_times()) message += kNoPastSuffix;
  return not_found(std::move(message));
}

}  // namespace vxs::tools
