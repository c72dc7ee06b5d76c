// Parses history commits: the header, the message and the trailers listed in
// docs/reference/git-format.md.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "protocol/ids.hh"
#include "store/base/result.hh"
#include "store/history/git/object_id.hh"

namespace vxs::store::reader {

/// The inclusive range of sequence numbers in a `Squashed:`, `Aggregated:` or `Gap:` trailer. A
/// commit need not contain every number in its range.
struct RecordRange {
  Seq first = 0, last = 0;
  bool is_aggregate = false;  ///< If set, other records in the range may have their own commits.
};

struct HistoryCommit {
  ObjectId id;
  ObjectId tree;
  std::vector<ObjectId> parents;
  std::int64_t time_us = 0;         ///< Time of the change, in microseconds since 1970.
  std::int64_t committer_time = 0;  ///< Seconds since 1970; never decreases along `main`.
  std::string subject;              ///< First line of the message.
  std::string body;                 ///< Text between the subject and the trailers.
  /// Key and value, such as {"Seq", "17"}, in message order.
  std::vector<std::pair<std::string, std::string>> trailers;

  /// Returns the value of the first trailer named `key`, or "" if there is none.
  [[nodiscard]] std::string_view trailer(std::string_view key) const;
  /// Parses a trailer as an unsigned integer, ignoring any text after a space. Returns nullopt if
  /// the trailer is missing or not a number.
  [[nodiscard]] std::optional<std::uint64_t> number(std::string_view key) const;
  /// Set if this object is a single record of a squashed or aggregate commit (see
  /// expand_records()). `id`, `tree` and `parents` are then those of the enclosing commit.
  std::optional<RecordRange> enclosing_range;

  /// Returns the range in the `Squashed:` or `Aggregated:` trailer, if there is one.
  [[nodiscard]] std::optional<RecordRange> record_range() const;
  [[nodiscard]] bool is_merge() const noexcept { return parents.size() > 1; }
  /// Returns the value of `Seq:`, or 0 if the trailer is missing.
  [[nodiscard]] Seq seq() const { return number("Seq").value_or(0); }
};

/// Parses a raw commit object. Errors: kUnreadable if it is malformed.
[[nodiscard]] Result<HistoryCommit> parse_commit(const ObjectId& id, std::string_view bytes);

/// The fields of a commit that are needed to walk the history. Cheaper to parse than HistoryCommit.
struct CommitHead {
  ObjectId id;
  ObjectId tree;
  ObjectId first_parent;            ///< Null for a root commit.
  ObjectId second_parent;           ///< Null unless this is a merge.
  std::int64_t time_us = 0;         ///< Time of the change, in microseconds since 1970.
  std::int64_t committer_time = 0;  ///< Seconds since 1970; never decreases along `main`.
  Seq seq = 0;                      ///< `Seq:` or `After-Seq:`; 0 if both are missing.
  /// True if `seq` comes from `After-Seq:`: the commit follows that record and does not contain it.
  bool is_after_seq = false;
  Seq first_seq = 0;         ///< The first record of a squashed commit; otherwise equal to `seq`.
  bool is_squashed = false;  ///< Contains several records.
  /// Changes no node: the commit splits a directory into buckets, or joins the chain to a rollup.
  bool is_structural = false;
  /// The sequence number that identifies the epoch that ended here, or 0. The ref
  /// refs/epochs/<previous_epoch> has that epoch's individual commits, which this commit's
  /// ancestors contain only in rolled-up form.
  Seq previous_epoch = 0;
  /// Set for an aggregate commit, which records earlier changes of over-quota guests.
  std::optional<RecordRange> aggregated;
  std::optional<RecordRange> gap;  ///< Records that are missing between the parent and this commit.
};
[[nodiscard]] Result<CommitHead> parse_commit_head(const ObjectId& id, std::string_view bytes);

}  // namespace vxs::store::reader
