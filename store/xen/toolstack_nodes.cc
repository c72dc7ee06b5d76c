#include "store/xen/toolstack_nodes.hh"

#include <string>
#include <string_view>
#include <utility>

#include "store/base/numbers.hh"
#include "store/base/text.hh"
#include "store/xen/paths.hh"

namespace vxs::xen {
namespace {

/// Parses the value of a domain's `vm` node. Text after the UUID is ignored.
std::optional<Handle> parse_handle(std::string_view link) noexcept {
  return consume_prefix(link, kVmPrefix) ? parse_uuid(link.substr(0, kUuidLength)) : std::nullopt;
}

}  // namespace

std::vector<std::string> find_domain_name_paths(const store::Tree& tree, std::string_view name) {
  std::vector<std::string> paths;
  const store::Node* const domains = tree.find(kDomainsPath);
  if (domains == nullptr) return paths;
  for (store::NodeCursor domain(*domains); domain; domain.next()) {
    const store::Node* const node = domain->find_child("name");
    if (node == nullptr || node->value() != name) continue;
    std::string path = std::string(kDomainPrefix).append(domain->name()).append("/name");
    if (is_domain_name_path(path)) paths.push_back(std::move(path));
  }
  return paths;
}

ToolstackNodes read_toolstack_nodes(const store::Tree& tree, DomId domid) {
  const auto value = [&](std::string_view name) -> std::string_view {
    const store::Node* const node = tree.find(domain_path(domid, name));
    return node == nullptr ? std::string_view() : node->value();
  };
  return {.handle = parse_handle(value("vm")),
          .port = parse_integer<std::uint32_t>(value("store/port")).value_or(0),
          .gfn = parse_integer<std::uint64_t>(value("store/ring-ref")).value_or(0)};
}

}  // namespace vxs::xen
