// Helpers for --json output. docs/schema/vxs.schema.json defines every object that is printed.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "store/base/json/json_line.hh"

namespace vxs::tools {

inline constexpr std::string_view kBase64Suffix = "_base64";

[[nodiscard]] std::string encode_base64(std::string_view bytes);

/// Sets `key` to a client-supplied byte string, or to null. If the bytes are not valid UTF-8, `key`
/// has U+FFFD in place of the invalid bytes and `key`_base64 has the exact bytes.
void add_bytes(Json& json, const std::string& key, std::optional<std::string_view> bytes);

/// Converts a hyphenated name to an enum value: "soft-reset" becomes "soft_reset".
[[nodiscard]] std::string snake_case(std::string_view name);

}  // namespace vxs::tools
