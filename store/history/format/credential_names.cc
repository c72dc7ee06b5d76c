#include "store/history/format/credential_names.hh"

#include <string>

#include "store/base/text.hh"
#include "store/xen/nodes.hh"

namespace vxs::store {

bool is_credential_path(std::string_view path, protocol::NameUse use) {
  // Consecutive paths share most of their components, and checking a component is expensive.
  thread_local std::string harmless_path;
  thread_local protocol::NameUse harmless_use = use;
  std::string_view harmless = use == harmless_use ? harmless_path : std::string_view();
  if (path == harmless) return false;
  if (use == protocol::NameUse::kNode && xen::is_provisioning_node(path)) return true;
  for (std::string_view rest = path; !rest.empty();) {
    const std::string_view name = consume_until(rest, '/');
    if (name != consume_until(harmless, '/') && protocol::denotes_credential(name, use))
      return true;
  }
  harmless_path = path;
  harmless_use = use;
  return false;
}

}  // namespace vxs::store
