// The lines of --json output: objects whose keys keep the order they were added in.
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

/// Adds bytes a client chose, without loss: `key` holds them when they are UTF-8, else `key`_base64
/// does.
void add_bytes(Json& json, const std::string& key, std::string_view bytes);

template <typename Value>
[[nodiscard]] Json or_null(const std::optional<Value>& value) {
  return value ? Json(*value) : Json();
}

/// The object with a newline, in ASCII: everything else is \u-escaped, and a byte that is no UTF-8
/// becomes U+FFFD.
[[nodiscard]] std::string json_line(const Json& json);

}  // namespace vxs::tools
