#include "tools/vxs/diagnosis/live_tree.hh"

#include "store/history/format/domain_file.hh"
#include "store/history/format/placeholders.hh"
#include "store/history/reader/vm.hh"
#include "store/xen/paths.hh"
#include "tools/vxs/diagnosis/model/lifecycle.hh"

namespace vxs::tools {

namespace reader = store::reader;

Result<std::string> read_whole_value(const reader::TreeView& tree, const store::ObjectId& directory,
                                     std::string_view path) {
  const auto node = VXS_TRY(reader::TreeView(tree.repository(), directory).find(path));
  if (!node) return std::string();
  bool is_omitted = false;
  std::string value = VXS_TRY(tree.value(*node, &is_omitted));
  if (is_omitted || value.find(store::kRedacted) != std::string::npos) value.clear();
  return value;
}

Result<bool> runs_as_vm(const reader::TreeView& tree, DomId domid) {
  const auto read = [&](std::string_view key) {
    return read_whole_value(tree, tree.root(), xen::domain_path(domid, key));
  };
  if (domid == 0 || !VXS_TRY(read("target")).empty()) return false;
  // Only one side of a migration runs at a time.
  const std::string name = VXS_TRY(read("name"));
  if (diagnosis::migration_of_name(name) != diagnosis::Migration::kNone ||
      reader::vm_identity_in(tree, domid).migration != reader::VmIdentity::Migration::kNone)
    return false;
  const std::string file = VXS_TRY(tree.read_file(store::domain_file_path(domid)));
  return file.empty() ? !name.empty() : store::domain_file_value(file, "shutdown").empty();
}

}  // namespace vxs::tools
