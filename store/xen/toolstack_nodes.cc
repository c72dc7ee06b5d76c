#include "store/xen/toolstack_nodes.hh"

#include <string>
#include <string_view>
#include <utility>

#include "protocol/path.hh"
#include "store/base/numbers.hh"
#include "store/base/text.hh"

namespace vxs::xen {
namespace {

/// Parses "/vm/01234567-89ab-cdef-0123-456789abcdef", as written by libxl. Trailing text is
/// ignored.
std::optional<std::array<std::uint8_t, 16>> parse_handle(std::string_view text) noexcept {
  if (!consume_prefix(text, "/vm/")) return std::nullopt;
  std::array<std::uint8_t, 16> handle{};
  for (std::size_t i = 0; i < handle.size(); ++i) {
    if (i == 4 || i == 6 || i == 8 || i == 10) {
      if (!consume_prefix(text, "-")) return std::nullopt;
    }
    if (text.size() < 2) return std::nullopt;
    const auto byte = parse_integer<std::uint8_t>(text.substr(0, 2), 16);
    if (!byte) return std::nullopt;
    handle[i] = *byte;
    text.remove_prefix(2);
  }
  return handle;
}

}  // namespace

std::optional<DomId> consume_domain_path(std::string_view& path) noexcept {
  if (!consume_prefix(path, "/local/domain/")) return std::nullopt;
  return parse_integer<DomId>(consume_until(path, '/'));
}

std::optional<DomId> frontend_owner(std::string_view path) noexcept {
  const auto domid = consume_domain_path(path);
  return consume_until(path, '/') == "device" ? domid : std::nullopt;
}

bool is_domain_name_path(std::string_view path) noexcept {
  if (!path.ends_with("/name") || !consume_prefix(path, "/local/domain/")) return false;
  const std::string_view domid = consume_until(path, '/');
  return path == "name" && parse_integer<DomId>(domid) && (domid == "0" || domid.front() != '0');
}

std::vector<std::string> find_domain_name_paths(const store::Tree& tree, std::string_view name) {
  std::vector<std::string> paths;
  const store::Node* const domains = tree.find("/local/domain");
  if (domains == nullptr) return paths;
  for (store::NodeCursor domain(*domains); domain; domain.next()) {
    const store::Node* const node = domain->find_child("name");
    if (node == nullptr || node->value() != name) continue;
    std::string path = std::string("/local/domain/").append(domain->name()).append("/name");
    if (is_domain_name_path(path)) paths.push_back(std::move(path));
  }
  return paths;
}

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

ToolstackNodes read_toolstack_nodes(const store::Tree& tree, DomId domid) {
  std::string domain_path;
  protocol::append_domain_path(domid, domain_path);
  const auto value = [&](std::string_view name) -> std::string_view {
    const store::Node* const node = tree.find(domain_path + std::string(name));
    return node == nullptr ? std::string_view() : node->value();
  };
  return {.handle = parse_handle(value("/vm")),
          .port = parse_integer<std::uint32_t>(value("/store/port")).value_or(0),
          .gfn = parse_integer<std::uint64_t>(value("/store/ring-ref")).value_or(0)};
}

}  // namespace vxs::xen
