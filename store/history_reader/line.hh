// The line of commits that a history is: from a commit along its first parents, newest first, with
// each epoch that is there in the place of its minutes. Reads only the commits that a question is
// about, where the repository has an index (store/history/index_part.hh); else it makes one in
// memory as it goes, so that the answers are the same.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "store/history/index_part.hh"
#include "store/history_reader/commit.hh"
#include "store/history_reader/repository.hh"

namespace vxs::store::reader {

/// What the index knows of a commit that has one record.
struct IndexedRecord {
  ObjectId id;
  std::int64_t time_us = 0;
  std::span<const CommitKey> keys;  ///< ordered by kind, without those of values
};
/// True if that is all that the caller needs to know, so that the commit is not read.
using Skim = std::function<bool(const IndexedRecord&)>;

/// Which commits to visit. Some that do not fit are visited, too.
struct LineQuery {
  /// Those that have a key for each of these; empty: all. They are asked about all keys of some
  /// thousand commits, and again before one of these is read: a walk may lose interest.
  std::vector<KeyTest> wants{};
  Seq after_seq = 0;                       ///< Seq above this
  std::optional<Seq> up_to_seq{};          ///< with a record not above this
  std::optional<std::int64_t> since_us{};  ///< made at this time or later
  std::optional<std::int64_t> until_us{};  ///< made at this time or before
  /// Also the summaries behind `up_to_seq` and `until_us`, which tell of records before.
  bool with_summaries = false;
  /// Is asked first, in the order of the walk, about most commits of one record in the range.
  Skim skim{};
};

/// Calls `visit` for each commit, with its bytes, until it returns false. Errors: kUnreadable.
[[nodiscard]] ReadResult<void> walk_line(
    const Repository& repository, const ObjectId& newest, const LineQuery& query,
    const std::function<bool(const CommitHead& commit, const std::string& bytes)>& visit);

/// The id of a commit of a part, by its number; it may outlive the visit. Null: neither the index
/// nor the history has it.
using IdOf = std::function<ObjectId(std::size_t commit)>;

/// Calls `visit` for each part of the index, until it returns false: its commits from `first` on
/// are on the line. Ask `id_of`, not the part, for ids. Errors: kUnreadable.
[[nodiscard]] ReadResult<void> walk_parts(
    const Repository& repository, const ObjectId& newest,
    const std::function<bool(const IndexPart& part, std::size_t first, const IdOf& id_of)>& visit);

}  // namespace vxs::store::reader
