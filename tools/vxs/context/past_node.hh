// Resolves the arguments "PATH [--at REV]" of the commands that read one tree.
#pragma once

#include <cstdint>
#include <string>

#include "store/base/result.hh"
#include "tools/vxs/context/moment.hh"

namespace vxs::tools {

/// A node that exists in `tree`, the tree of `commit`.
struct PastNode {
  store::ObjectId commit;
  reader::TreeView tree;
  std::string path;  ///< Canonical.
  reader::HistoryNode node;
  store::StalePaths stale;
};

/// The treatment of a path that names a destroyed VM, if no revision was given.
enum class IfDestroyed : std::uint8_t { kFail, kUseLastState };

/// Finds the PATH argument `path` at `revision`, or at present if that is empty. The answer depends
/// on `extent`; see check_nodes(). Errors: kNotFound, which names the last revision of a removed
/// node; those of select_moment() and resolve_path().
[[nodiscard]] Result<PastNode> find_past_node(const Context& context,
                                              const reader::Repository& repository,
                                              const std::string& path, const std::string& revision,
                                              Extent extent,
                                              IfDestroyed if_destroyed = IfDestroyed::kFail);

/// Prefers the present tree to an access log that lacks the PATH argument. See Source::require().
void require_node(const Context& context, const std::string& path);

}  // namespace vxs::tools
