#include "tools/vxs/output/json.hh"

#include <algorithm>

namespace vxs::tools {
namespace {

constexpr std::string_view kBase64Digits =
    "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";

bool is_utf8(std::string_view bytes) {
  try {
    (void)Json(bytes).dump();
    return true;
  } catch (const Json::exception&) {
    return false;
  }
}

}  // namespace

std::string encode_base64(std::string_view bytes) {
  std::string text;
  for (std::size_t i = 0; i < bytes.size(); i += 3) {
    const std::size_t count = std::min<std::size_t>(3, bytes.size() - i);
    std::uint32_t group = 0;
    for (std::size_t j = 0; j < 3; ++j) {
      group = group << 8 | (j < count ? static_cast<unsigned char>(bytes[i + j]) : 0u);
    }
    for (std::size_t j = 0; j < 4; ++j) {
      text += j <= count ? kBase64Digits[group >> (18 - 6 * j) & 63] : '=';
    }
  }
  return text;
}

void add_bytes(Json& json, const std::string& key, std::optional<std::string_view> bytes) {
  if (!bytes || is_utf8(*bytes)) {
    json[key] = or_null(bytes);
  } else {
    json[key] = Json::parse(serialise(*bytes));
    json[key + std::string(kBase64Suffix)] = encode_base64(*bytes);
  }
}

std::string snake_case(std::string_view name) {
  std::string value(name);
  std::ranges::replace(value, '-', '_');
  return value;
}

}  // namespace vxs::tools
