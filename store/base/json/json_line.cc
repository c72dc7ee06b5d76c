#include "store/base/json/json_line.hh"

#include <utility>

namespace vxs {
namespace {

/// See COMPATIBILITY POLICY in vxs-json(5) for the changes that require a new version.
constexpr std::string_view kSchemaVersion = "v1";

}  // namespace

std::string serialise(const Json& json) {
  return json.dump(-1, ' ', true, Json::error_handler_t::replace);
}

std::string json_line(std::string_view kind, Json fields) {
  std::string schema(kind);
  if (kind.find('/') == std::string_view::npos) schema.append("/").append(kSchemaVersion);
  Json line{{"schema", std::move(schema)}};
  // An object copies all its values when it grows.
  line.get_ref<Json::object_t&>().reserve(1 + fields.size());
  for (const auto& field : fields.items()) line[field.key()] = std::move(field.value());
  return serialise(line) + "\n";
}

}  // namespace vxs
