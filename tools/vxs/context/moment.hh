// Selects the moment that an answer is about, and reports if its tree may be wrong about a node.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "store/base/result.hh"
#include "store/history/format/stale_paths.hh"
#include "tools/vxs/context/context.hh"

namespace vxs::tools {

struct Moment {
  reader::Revision revision;
  store::ObjectId commit;  ///< Has the nearest tree.
  /// If the moment is within a squashed commit, the records that this tree wrongly has or lacks.
  std::vector<reader::HistoryCommit> misplaced{};
  Limit squash{};            ///< Applies if one of them matters.
  bool lacks_lines = false;  ///< The source is a log from which any change may be missing.
};

/// Resolves the value of --at; empty means the present. Errors: those of find_revision().
[[nodiscard]] Result<Moment> select_moment(const Context& context,
                                           const reader::Repository& repository,
                                           std::string_view text);

/// Adds a limit if a misplaced record has a request that `matters`, or one that is not listed.
void check_requests(const Context& context, const Moment& moment,
                    const std::function<bool(const store::RequestTrailer&)>& matters);

enum class Extent : std::uint8_t { kNode, kSubtree };

/// Adds a limit if `tree`, which is that of `moment`, may be wrong about `path`. Returns all paths
/// of the tree that may lack the changes of an over-quota guest. Errors: kIo.
[[nodiscard]] Result<store::StalePaths> check_nodes(const Context& context, const Moment& moment,
                                                    const reader::TreeView& tree,
                                                    const std::string& path, Extent extent);

/// The history has the time of a boot, but not that of the stop before it. Adds a limit if the
/// moment lies between the last change and that boot, and guests were running at that change.
[[nodiscard]] Result<void> check_host_was_up(const Context& context,
                                             const reader::Repository& repository,
                                             const Moment& moment);

}  // namespace vxs::tools
