#include "store/xen/uuid.hh"

#include "store/base/numbers.hh"
#include "store/base/text.hh"

namespace vxs::xen {
namespace {

bool follows_dash(std::size_t byte) noexcept {
  return byte == 4 || byte == 6 || byte == 8 || byte == 10;
}

}  // namespace

std::optional<Handle> parse_uuid(std::string_view text) noexcept {
  if (text.size() != kUuidLength) return std::nullopt;
  Handle handle{};
  for (std::size_t i = 0; i < handle.size(); ++i) {
    if (follows_dash(i) && !consume_prefix(text, "-")) return std::nullopt;
    const auto byte = parse_integer<std::uint8_t>(text.substr(0, 2), 16);
    if (!byte) return std::nullopt;
    handle[i] = *byte;
    text.remove_prefix(2);
  }
  return handle;
}

std::string format_uuid(const Handle& handle) {
  constexpr std::string_view kHex = "0123456789abcdef";
  std::string text;
  for (std::size_t i = 0; i < handle.size(); ++i) {
    if (follows_dash(i)) text += '-';
    text += kHex[handle[i] >> 4U];
    text += kHex[handle[i] & 15U];
  }
  return text;
}

}  // namespace vxs::xen
