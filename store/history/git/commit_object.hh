// Serialises and parses Git commit objects. Times are in seconds since the Unix epoch.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "store/history/git/object_id.hh"

namespace vxs::store {

struct CommitFields {
  ObjectId tree;
  std::span<const ObjectId> parents;
  std::string_view author;  ///< For example, "dom5 <dom5@host>".
  std::int64_t author_time = 0;
  std::string_view committer;
  std::int64_t committer_time = 0;
  std::int64_t latest_time = 0;  ///< Written only if it is after `committer_time`.
  std::string_view message;
};
void append_commit(std::string& out, const CommitFields& commit);

/// The string views point into the text passed to parse_commit(). Dates are within 0 to 2^39.
struct ParsedCommit {
  ObjectId tree;
  std::vector<ObjectId> parents;
  std::string_view author;       ///< For example, "dom5 <dom5@host>".
  std::int64_t author_time = 0;  ///< 0 if absent.
  std::int64_t committer_time = 0;
  /// The latest date of this commit and its ancestors: the header `latest`, or `committer_time`.
  std::int64_t latest_time = 0;
  std::string_view host;  ///< Host part of the committer's address.
  std::string_view message;
};
/// Returns nullopt if `text` is not a valid commit object.
[[nodiscard]] std::optional<ParsedCommit> parse_commit(std::string_view text);

}  // namespace vxs::store
