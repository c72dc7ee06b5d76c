#include "tools/vxs/output/limit_json.hh"

#include <any>
#include <array>

#include "store/history/reader/attempts.hh"
#include "store/history/reader/boundary.hh"
#include "store/history/reader/revision.hh"
#include "store/history/reader/timeline.hh"
#include "tools/vxs/output/json.hh"

namespace vxs::tools {
namespace {

namespace reader = store::reader;

std::string missing_json_line(const reader::MissingRange& range, const std::string& message) {
  Json causes = Json::array();
  for (const store::LossCause cause : range.causes())
    causes.push_back(snake_case(loss_info(cause).name));
  const Json json{
      {"first_seq", range.start_us ? Json(range.first_seq) : Json()},
      {"last_seq", range.last_seq},
      {"start_time", range.start_us ? Json(reader::format_utc_time(*range.start_us)) : Json()},
      {"end_time", reader::format_utc_time(range.end_us)},
      {"is_gap", range.is_gap},
      {"causes", causes},
      {"reason", range.reason()},
      {"message", message}};
  return json_line(range.has_expired() ? "expired" : "missing", json);
}

std::string ambiguity_json_line(const reader::TimePosition& position, const std::string& message) {
  Json seqs = Json::array();
  for (const reader::CommitHead& commit : position.candidates) seqs.push_back(commit.seq);
  return json_line("ambiguous_time", {{"time", reader::format_utc_time(position.time_us)},
                                      {"candidate_seqs", seqs},
                                      {"message", message}});
}

}  // namespace

std::string limit_json_line(const reader::Limit& limit) {
  if (const auto* const range = std::any_cast<reader::MissingRange>(&limit.subject))
    return missing_json_line(*range, limit.message);
  if (const auto* const position = std::any_cast<reader::TimePosition>(&limit.subject))
    return ambiguity_json_line(*position, limit.message);
  if (const auto* const omitted = std::any_cast<reader::OmittedAttempts>(&limit.subject)) {
    return json_line("omitted_attempts",
                     {{"domid", or_null(omitted->domid)},
                      {"first_seq", omitted->domid ? Json(omitted->first_seq) : Json()},
                      {"message", limit.message}});
  }
  return limit.kind == reader::Limit::Kind::kSearch
             ? json_line("search_note", {{"message", limit.message}})
             : "";
}

std::string period_json_line(std::optional<std::int64_t> start_us,
                             std::optional<std::int64_t> end_us, std::string_view summary) {
  const auto time = [](std::optional<std::int64_t> us) {
    return us ? Json(reader::format_utc_time(*us)) : Json();
  };
  return json_line(
      "period",
      {{"start_time", time(start_us)}, {"end_time", time(end_us)}, {"summary", or_null(summary)}});
}

std::string unknown_json_line(const reader::Limit& limit, const std::string& hint) {
  constexpr std::array kCauses{"present",        "after_end",       "future",     "missing_moment",
                               "ambiguous_time", "squashed",        "over_quota", "hidden_value",
                               "partial_source", "unsearched_hosts"};
  static_assert(kCauses.size() == static_cast<std::size_t>(reader::Limit::Kind::kMissingChanges));
  return json_line("unknown", {{"cause", kCauses.at(static_cast<std::size_t>(limit.kind))},
                               {"message", limit.message},
                               {"hint", hint}});
}

}  // namespace vxs::tools
