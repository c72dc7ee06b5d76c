// Finds the nodes that toolstacks and drivers have left behind for domains that no longer exist.
#pragma once

#include <cstddef>
#include <optional>
#include <string>
#include <vector>

#include "protocol/ids.hh"
#include "store/base/result.hh"
#include "store/history/reader/tree_view.hh"

namespace vxs::tools {

/// The root of an orphaned subtree. It is named after either a domid or a UUID.
struct Orphan {
  std::string path;
  std::optional<DomId> domid{};
  std::string uuid{};
  Seq created_seq = 0;  ///< The record that created it.
};

/// Searches all of xen::kVmDirectories, including domain paths that outlived their domains. Finds
/// none in a partial dump or log, where a missing domain path proves nothing. Errors: kIo,
/// kDamaged.
[[nodiscard]] Result<std::vector<Orphan>> find_orphans(const store::reader::TreeView& tree);

/// Returns the paths of the nodes at and below `root`, up to a limit of 10,000. Errors: kIo.
[[nodiscard]] Result<std::vector<std::string>> list_subtree(const store::reader::TreeView& tree,
                                                            const std::string& root);

}  // namespace vxs::tools
