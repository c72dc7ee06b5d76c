#include "tools/vxs/output/missing_json.hh"

#include "store/history/reader/revision.hh"
#include "tools/vxs/output/json.hh"

namespace vxs::tools {

namespace reader = store::reader;

std::string missing_json_line(const reader::MissingRange& range) {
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
      {"reason", range.reason()}};
  return json_line(range.has_expired() ? "expired" : "missing", json);
}

}  // namespace vxs::tools
