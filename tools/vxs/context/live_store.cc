#include "tools/vxs/context/live_store.hh"

#include <fmt/format.h>
#include <strings.h>

#include <utility>

#include "daemon/client/query/open_store.hh"
#include "store/history/reader/vm.hh"
#include "store/xen/paths.hh"
#include "store/xen/uuid.hh"
#include "tools/vxs/context/context.hh"

extern "C" {  // xenstore.h has no C++ linkage guard.
#include <xenstore.h>
}

namespace vxs::tools {

Result<LivePath> parse_live_path(std::string_view text) {
  const std::size_t colon = text.rfind(':');
  if (colon == std::string_view::npos) {
    return canonical_path(text).map(
        [](std::string path) { return LivePath{.path = std::move(path)}; });
  }
  const std::string vm(text.substr(0, colon));
  if (vm.empty() || vm.find_first_of("@#") != std::string::npos) {
    return invalid("invalid VM '" + vm + "': expected the name, UUID or domid of a running VM");
  }
  constexpr std::string_view kPlaceholderDomainPath = xen::kDom0Path;
  const std::string_view rest = text.substr(colon + 1);
  const bool has_slash = rest.empty() || rest.starts_with('/');
  return canonical_path(fmt::format("{}{}{}", kPlaceholderDomainPath, has_slash ? "" : "/", rest))
      .map([&](const std::string& path) {
        return LivePath{.vm = vm, .path = path.substr(kPlaceholderDomainPath.size())};
      });
}

std::string find_domain_path(xs_handle* store, const std::string& vm) {
  const std::string domains_dir(xen::kDomainsPath);
  unsigned int count = 0;
  const client::MallocPtr<char*> domids(xs_directory(store, XBT_NULL, domains_dir.c_str(), &count));
  for (unsigned int i = 0; domids && i < count; ++i) {
    const std::string domid = domids.get()[i];
    std::string domain_path = (domains_dir + '/').append(domid);
    if (vm == domid || vm == "dom" + domid) return domain_path;
    if (xen::is_uuid(vm)) {
      const auto link = client::read_node(store, domain_path + "/vm");
      if (link && *link && strcasecmp((**link).c_str(), xen::vm_path(vm).c_str()) == 0)
        return domain_path;
    }
    const auto name = client::read_node(store, domain_path + "/name");
    if (name && *name &&
        (vm == **name || vm == **name + '/' + domid ||
         vm == fmt::format("{} (dom{})", **name, domid)))
      return domain_path;
  }
  return {};
}

}  // namespace vxs::tools
