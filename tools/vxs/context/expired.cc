#include "tools/vxs/context/expired.hh"

#include <utility>

#include "tools/vxs/output/json.hh"

namespace vxs::tools {

void note_expired(Context& context, const reader::ExpiredRange& range) {
  if (!context.json()) {
    context.out.flush();
    if (context.out.is_open()) print_error("note: " + range.describe());
    return;
  }
  const Json json{
      {"first_seq", range.start_us ? Json(range.first_seq) : Json()},
      {"last_seq", range.last_seq},
      {"start_time", range.start_us ? Json(reader::format_utc_time(*range.start_us)) : Json()},
      {"end_time", reader::format_utc_time(range.end_us)}};
  context.out.write(json_line("expired", json));
}

Result<void> note_expired(Context& context, const reader::Repository& repository,
                          const reader::ChainQuery& query) {
  if (!context.out.is_open()) return {};
  const auto head = VXS_TRY(repository.main_head());
  const auto ranges = VXS_TRY(reader::find_expired(repository, head, query));
  for (const reader::ExpiredRange& range : ranges) note_expired(context, range);
  return {};
}

tl::unexpected<Error> no_results(const reader::Repository& repository,
                                 const reader::ChainQuery& query, std::string message) {
  const auto head = VXS_TRY(repository.main_head());
  const auto ranges = VXS_TRY(reader::find_expired(repository, head, query));
  for (const reader::ExpiredRange& range : ranges) message += "; " + range.describe();
  return not_found(std::move(message));
}

}  // namespace vxs::tools
