// Helpers for --json output. tools/schema/vxs.schema.json defines every object that is printed.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include <nlohmann/json.hpp>

namespace vxs::tools {

using Json = nlohmann::ordered_json;

inline constexpr std::string_view kBase64Suffix = "_base64";

[[nodiscard]] std::string encode_base64(std::string_view bytes);
/// Ignores padding and any other character that is not a base64 digit.
[[nodiscard]] std::string decode_base64(std::string_view text);

/// Sets `key` to a client-supplied byte string, or to null. If the bytes are not valid UTF-8, `key`
/// has U+FFFD in place of the invalid bytes and `key`_base64 has the exact bytes.
void add_bytes(Json& json, const std::string& key, std::optional<std::string_view> bytes);

/// Returns null for an empty string.
[[nodiscard]] inline Json or_null(std::string_view text) {
  return text.empty() ? Json() : Json(text);
}

template <typename Value>
[[nodiscard]] Json or_null(const std::optional<Value>& value) {
  return value ? Json(*value) : Json();
}

/// Converts a hyphenated name to an enum value: "soft-reset" becomes "soft_reset".
[[nodiscard]] std::string snake_case(std::string_view name);

/// Serialises a value as one line of ASCII, without a newline. Invalid UTF-8 becomes U+FFFD.
[[nodiscard]] std::string serialise(const Json& json);

/// Returns one line of --json output, including the newline: `"schema": "<kind>/v1"`, followed by
/// `fields`. `kind` names a definition in the schema.
[[nodiscard]] std::string json_line(std::string_view kind, Json fields);

}  // namespace vxs::tools
