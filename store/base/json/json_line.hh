// The lines of --json output, which both vxs and the replicator (for `vxs pool`) print.
// docs/schema/vxs.schema.json defines every object.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include <nlohmann/json.hpp>

namespace vxs {

using Json = nlohmann::ordered_json;

/// Returns null for an empty string.
[[nodiscard]] inline Json or_null(std::string_view text) {
  return text.empty() ? Json() : Json(text);
}

template <typename Value>
[[nodiscard]] Json or_null(const std::optional<Value>& value) {
  return value ? Json(*value) : Json();
}

/// Serialises a value as one line of ASCII, without a newline. Invalid UTF-8 becomes U+FFFD.
[[nodiscard]] std::string serialise(const Json& json);

/// Returns one line of --json output, including the newline: `"schema": "<kind>/v1"`, followed by
/// `fields`. `kind` names a definition in the schema, and may end in a later version: "a/v2".
[[nodiscard]] std::string json_line(std::string_view kind, Json fields);

}  // namespace vxs
