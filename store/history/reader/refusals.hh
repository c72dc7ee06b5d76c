// Queries about refused requests (store/history/format/refusal.hh). All can fail with kIo.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "protocol/permissions.hh"
#include "store/base/result.hh"
#include "store/history/reader/commit.hh"
#include "store/history/reader/commit_chain.hh"
#include "store/history/reader/repository.hh"

namespace vxs::store::reader {

/// The omitted refusals that may concern a query.
struct RefusalOmissions {
  /// A lower bound. It is 0 if refusals were omitted shortly before the range, and maybe in it.
  std::uint64_t count = 0;
  HistoryCommit newest;  ///< The newest omission.
};

/// Sums the omissions within the bounds of `range` whose subtree overlaps `path` ("" for any), and
/// that `accept` accepts if it is set. Returns nullopt if there are none. With `looks_back`, it
/// also searches the hour before the range.
[[nodiscard]] Result<std::optional<RefusalOmissions>> find_omitted_refusals(
    const Repository& repository, const ChainQuery& range, std::string_view path,
    const std::function<bool(const HistoryCommit&)>& accept = {}, bool looks_back = true);

/// Returns true if a request for `path` or a descendant was refused. `path` may be invalid.
[[nodiscard]] Result<bool> has_refusal_within(const Repository& repository, std::string_view path);

/// The permissions that caused a denial.
struct DenyingNode {
  std::string path;  ///< The requested node or, if it did not exist, its nearest ancestor.
  std::vector<protocol::PermEntry> perms;
  /// The record that created the node or last set its permissions, unless it is missing.
  std::optional<HistoryCommit> set_by;
};

/// Returns nullopt unless `commit` is a denied request for a node that the history knows.
[[nodiscard]] Result<std::optional<DenyingNode>> find_denying_node(const Repository& repository,
                                                                   const HistoryCommit& commit);

/// If `commit` is a denied request, returns the change that granted the missing permission within
/// the next five seconds. Returns nullopt at once for any other commit.
[[nodiscard]] Result<std::optional<HistoryCommit>> find_late_grant(const Repository& repository,
                                                                   const HistoryCommit& commit);

}  // namespace vxs::store::reader
