#include "tools/vxs/web/xen_tables.hh"

#include <map>
#include <nlohmann/json.hpp>

#include "store/xen/device.hh"
#include "store/xen/paths.hh"
#include "store/xen/place.hh"

namespace vxs::web {

std::string xen_tables_module() {
  nlohmann::json tables;
  tables["domainsPath"] = xen::kDomainsPath;
  for (const std::string_view state : xen::kXenbusStates) tables["xenbusStates"].push_back(state);
  for (const xen::DeviceClass& row : xen::kDeviceClasses)
    tables["frontendClasses"][std::string(row.backend)] = row.frontend;
  std::map<xen::Area, std::string> paths;
  for (const xen::VmDirectory& row : xen::kVmDirectories) {
    std::string path = paths[row.parent] + std::string(row.prefix);
    if (row.naming == xen::Naming::kClassAndDomid) path += "CLASS/";
    path += row.naming == xen::Naming::kUuid ? "UUID" : "DOMID";
    tables["vmDirectories"].push_back(path);
    paths[row.area] = path;
  }
  for (const xen::DeviceDirectory& row : xen::kDeviceDirectories) {
    const std::string path = paths[row.parent] + std::string(row.prefix);
    const bool has_class = path.find("CLASS") != std::string::npos;
    tables["deviceDirectories"].push_back(path + (has_class ? "ID" : "CLASS/ID"));
  }
  return "export default " + tables.dump() + ";\n";
}

}  // namespace vxs::web
