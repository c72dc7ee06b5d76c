// The periods of an archive (docs/reference/git-format.md, "Archives").
//
// If vxenstored-archive cannot fast-forward `main` or `failed`, it continues on `main-2`, `main-3`
// and so on. Each such branch is a *period*. Readers see one chain: the newest period is the head,
// and the first commit after a gap has the last commit of the previous period as its parent.
//
// Queries depend on increasing sequence numbers. A period whose numbers overlap those of the chain,
// as after a reinstallation, is therefore *separate*, and must be selected by its name.
#pragma once

#include <array>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "store/base/result.hh"
#include "store/history/format/epochs.hh"
#include "store/history/git/commit_object.hh"
#include "store/history/git/object_id.hh"

namespace vxs::store::reader {

struct GitRefName {
  std::string name;  ///< Full name, such as "refs/pinned/upgrade".
  ObjectId target;

  friend bool operator==(const GitRefName&, const GitRefName&) = default;
};

struct Period {
  GitRefName ref;
  std::string name;           ///< Such as "main-2".
  std::uint64_t number = 1;   ///< The suffix of the name.
  Seq seq = 0;                ///< Of the last commit.
  std::int64_t end_time = 0;  ///< The date of the last commit, in seconds since 1970.

  friend bool operator==(const Period&, const Period&) = default;
};

/// The periods of each branch, newest first.
using Periods = std::array<std::vector<Period>, kBranches.size()>;

/// Returns a raw commit object.
using ReadCommit = std::function<Result<std::string>(const ObjectId&)>;

/// Finds the periods among `refs`. Of several refs with the same last component, the first counts.
/// The result is empty if no name has a suffix. Errors: those of `read`, and kIo.
[[nodiscard]] Result<Periods> list_periods(const std::vector<GitRefName>& refs,
                                           const ReadCommit& read);

/// Returns true if changes may be missing between `commit` and its first parent.
[[nodiscard]] bool may_end_gap(const ParsedCommit& commit);

struct JoinedPeriods {
  std::string main_ref;                  ///< The newest period of the chain.
  std::map<ObjectId, ObjectId> parents;  ///< Each of these commits follows the end of a period.
  ObjectId failed_head;                  ///< Null if the chain has no failed transactions.
  std::optional<Period> separate;        ///< The head of the next older chain.

  [[nodiscard]] std::string format() const;
  /// The inverse of format(), for the same `periods`. Returns nullopt if `text` is malformed.
  [[nodiscard]] static std::optional<JoinedPeriods> parse(std::string_view text,
                                                          const Periods& periods);
};

/// Builds the chain that includes the period of `main` named `selected`, or else the newest chain.
/// Reads every commit that is newer than the oldest period. Errors: those of `read`, and kIo.
/// REQUIRES: `main` has a period.
[[nodiscard]] Result<JoinedPeriods> join_periods(const Periods& periods, std::string_view selected,
                                                 const std::set<ObjectId>& shallow,
                                                 const ReadCommit& read);

}  // namespace vxs::store::reader
