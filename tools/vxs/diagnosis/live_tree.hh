// Reads the facts from one tree that a comparison of two live VMs needs. Errors: kIo, kDamaged.
#pragma once

#include <string>
#include <string_view>

#include "protocol/ids.hh"
#include "store/base/result.hh"
#include "store/history/reader/tree_view.hh"

namespace vxs::tools {

/// Reads `path` below `directory`, which is a tree in `tree`. Returns "" if the node is missing, or
/// the history lacks part of its value.
[[nodiscard]] Result<std::string> read_whole_value(const store::reader::TreeView& tree,
                                                   const store::ObjectId& directory,
                                                   std::string_view path);

/// Returns false for dom0 and stub domains, which act on behalf of a guest, and for a domain that
/// migrates or has shut down.
[[nodiscard]] Result<bool> runs_as_vm(const store::reader::TreeView& tree, DomId domid);

}  // namespace vxs::tools
