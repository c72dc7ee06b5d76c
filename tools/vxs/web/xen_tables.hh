// Gives the page the tables of store/xen, so that it keeps no copy of them.
#pragma once

#include <string>
#include <string_view>

namespace vxs::web {

inline constexpr std::string_view kXenTablesFile = "xen_tables.js";

/// Returns a JavaScript module whose default export holds the tables. Directories are paths with
/// the placeholders DOMID, UUID, CLASS and ID. The last DOMID is that of the VM.
[[nodiscard]] std::string xen_tables_module();

}  // namespace vxs::web
