#include "store/tree/toolstack_nodes.hh"

#include <charconv>
#include <string>
#include <string_view>

#include "protocol/path.hh"

namespace vxs::store {
namespace {

template <typename Number>
Number parse_number(std::string_view text) noexcept {
  Number number = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), number);
  return error == std::errc() && end == text.data() + text.size() ? number : Number{0};
}

/// Parses "/vm/01234567-89ab-cdef-0123-456789abcdef", as written by libxl. Trailing text is
/// ignored.
std::optional<std::array<std::uint8_t, 16>> parse_handle(std::string_view text) noexcept {
  constexpr std::string_view kPrefix = "/vm/";
  if (!text.starts_with(kPrefix)) return std::nullopt;
  text.remove_prefix(kPrefix.size());
  std::array<std::uint8_t, 16> handle{};
  for (std::size_t i = 0; i < handle.size(); ++i) {
    if (i == 4 || i == 6 || i == 8 || i == 10) {
      if (!text.starts_with('-')) return std::nullopt;
      text.remove_prefix(1);
    }
    if (text.size() < 2) return std::nullopt;
    const auto [end, error] = std::from_chars(text.data(), text.data() + 2, handle[i], 16);
    if (error != std::errc() || end != text.data() + 2) return std::nullopt;
    text.remove_prefix(2);
  }
  return handle;
}

}  // namespace

std::string format_uuid(const std::array<std::uint8_t, 16>& handle) {
  constexpr std::string_view kHex = "0123456789abcdef";
  std::string text;
  for (std::size_t i = 0; i < handle.size(); ++i) {
    if (i == 4 || i == 6 || i == 8 || i == 10) text += '-';
    text += kHex[handle[i] >> 4U];
    text += kHex[handle[i] & 15U];
  }
  return text;
}

ToolstackNodes read_toolstack_nodes(const Tree& tree, DomId domid) {
  std::string domain_path;
  protocol::append_domain_path(domid, domain_path);
  const auto value = [&](std::string_view name) -> std::string_view {
    const Node* const node = tree.find(domain_path + std::string(name));
    return node == nullptr ? std::string_view() : node->value();
  };
  return {.handle = parse_handle(value("/vm")),
          .port = parse_number<std::uint32_t>(value("/store/port")),
          .gfn = parse_number<std::uint64_t>(value("/store/ring-ref"))};
}

}  // namespace vxs::store
