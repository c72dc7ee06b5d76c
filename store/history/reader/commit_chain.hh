// Walks the commit chain: the first parents of a commit, newest first. The walk continues across
// holes, and ends at the oldest boundary (boundary.hh).
//
// The index (store/history/index/index_part.hh) lets the walk skip commits that cannot match a
// query. Missing index parts are built in memory on demand, so results are the same with or without
// an index on disk. The repository's own files are used only if Repository::trusts_index(). If it
// uses_cache(), the parts that a walk builds are kept there.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "store/base/result.hh"
#include "store/history/index/index_part.hh"
#include "store/history/reader/commit.hh"
#include "store/history/reader/repository.hh"

namespace vxs::store::reader {

/// The index entry of a commit that contains a single record.
struct IndexedRecord {
  ObjectId id;
  std::int64_t time_us = 0;
  std::span<const CommitKey> keys;  ///< Sorted by kind. Value keys are excluded.
};
/// Handles a commit using only its index entry. Returns true if that was sufficient, in which case
/// the commit is neither read nor visited.
using IndexVisitor = std::function<bool(const IndexedRecord&)>;

/// Returns false if the raw text of a commit proves that the commit does not match.
using TextFilter = std::function<bool(std::string_view commit)>;

/// Selects the commits to visit. The selection is conservative: some commits that do not match are
/// visited too. Times are microseconds since 1970.
struct ChainQuery {
  /// A commit matches if each filter accepts at least one of its keys; an empty list matches all
  /// commits. Filters run first on all keys of an index part (thousands of commits), and again just
  /// before each commit is read, so a stateful filter can narrow the selection during the walk.
  std::vector<KeyPredicate> key_filters{};
  Seq after_seq = 0;               ///< Lower bound on the sequence number, exclusive.
  std::optional<Seq> up_to_seq{};  ///< The commit's first record must not be newer than this.
  std::optional<std::int64_t> since_us{};  ///< Earliest time, inclusive.
  std::optional<std::int64_t> until_us{};  ///< Latest time, inclusive.
  /// Also visit aggregate commits after `up_to_seq` and `until_us`, because they contain earlier
  /// records.
  bool include_aggregates = false;
  /// If set, called in walk order for most matching single-record commits before they are read.
  IndexVisitor index_visitor{};
  /// Optional. Must exclude only keys that no filter accepts. REQUIRES: no `index_visitor`.
  KeyPruner prune{};
  /// Optional. Saves the parsing of commits that the index cannot exclude.
  TextFilter text_filter{};
  /// If set, called before each index part. It may change the lower bounds, and returns false to
  /// end the walk.
  std::function<bool(const IndexPart&)> before_part{};
};

/// Calls `visit` with each selected commit and its raw bytes, starting at `newest`, until it
/// returns false. Errors: kIo.
[[nodiscard]] Result<void> walk_chain(
    const Repository& repository, const ObjectId& newest, const ChainQuery& query,
    const std::function<bool(const CommitHead& commit, const std::string& bytes)>& visit);

/// Returns the ID of the commit at the given position in an index part, or the null ID if neither
/// the index nor the repository has it. May be called after the visitor has returned.
using CommitIdLookup = std::function<ObjectId(std::size_t commit)>;

/// Calls `visit` for each index part, newest first, until it returns false. Only the commits from
/// position `first` onwards belong to the chain. Get commit IDs from `id_of`, which verifies them,
/// rather than from the part. A boundary is the only commit of its part. Errors: kIo.
[[nodiscard]] Result<void> walk_index_parts(
    const Repository& repository, const ObjectId& newest,
    const std::function<bool(const IndexPart& part, std::size_t first,
                             const CommitIdLookup& id_of)>& visit);

/// Returns the KeyPruner of a search for one kind of key.
[[nodiscard]] KeyPruner prune_other_kinds(CommitKey::Kind kind);
/// Returns all keys of one kind in `part`, and their commits.
[[nodiscard]] IndexPart::SearchResult find_keys(const IndexPart& part, CommitKey::Kind kind);

}  // namespace vxs::store::reader
