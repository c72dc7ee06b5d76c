// Locates domain instances and their commits in one backward scan of the history's index (see
// store/history/reader/commit_chain.hh). Only the commits that may start or end an instance are
// read.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "protocol/ids.hh"
#include "store/base/result.hh"
#include "store/history/reader/commit.hh"
#include "store/history/reader/repository.hh"

namespace vxs::tools {

/// The number of commits to read from each end of a CommitList. A guest can make any number.
inline constexpr std::size_t kCommitsPerEnd = 250;

struct CommitRef {
  std::uint64_t age = 0;  ///< Higher for older commits.
  store::ObjectId id;
};
/// Newest first. The middle of a long list is dropped.
using CommitList = std::vector<CommitRef>;

/// Commits that may matter to the instances of any domid.
struct SharedCommits {
  /// For each domain, its events and the removals of its domain path or backend directories.
  std::map<DomId, CommitList> by_domain;
  CommitList snapshots;  ///< Including gaps and resets.
};

/// An instance starts when its domain path is created. It includes all changes to its nodes until
/// the next instance of the domid starts.
struct InstanceLocation {
  DomId domid = 0;
  Seq first_seq = 0;  ///< The first record; 0 if the history starts later.
  CommitRef first_commit{};
  Seq end_seq = ~Seq{0};                  ///< The first record of the next instance.
  std::optional<CommitRef> end_commit{};  ///< The commit that has that record.
  /// The commits that changed its nodes, by the domain whose domain path contains the nodes.
  /// Separate lists keep one guest from displacing the evidence of another.
  std::map<DomId, CommitList> commits{};
  /// For a dump, the backend directories whose frontends it may lack. If there are any, the
  /// evidence about this VM is partial.
  std::vector<std::string> unlinked_backends{};
  const SharedCommits* shared = nullptr;  ///< Valid only during the visit.
};

struct InstanceQuery {
  std::set<DomId> domids{};  ///< Default: all except dom0.
  std::string name{};        ///< If set, domids that only ever had other names are skipped.
  // Instances that ended before these bounds are skipped.
  Seq after_seq = 0;
  std::optional<std::int64_t> since_us{};
  // Instances that were created after these bounds are skipped.
  std::optional<Seq> up_to_seq{};
  std::optional<std::int64_t> until_us{};
  /// Once this many instances have been found, those that ended before them are skipped too.
  std::optional<std::size_t> max_recent{};
  /// Ends the scan after about this many commits, and skips the instances that started earlier.
  std::uint64_t max_commits = ~std::uint64_t{0};
};

/// Calls `visit` for each instance up to the commit `newest`, most recently created first, until it
/// returns false or an error. Errors: kIo, kDamaged, and those of `visit`.
[[nodiscard]] Result<void> find_instances(
    const store::reader::Repository& repository, const store::reader::CommitHead& newest,
    const InstanceQuery& query, const std::function<Result<bool>(const InstanceLocation&)>& visit);

}  // namespace vxs::tools
