// Reads and parses history commits.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "protocol/ids.hh"
#include "store/base/result.hh"
#include "store/history/format/commit_message.hh"
#include "store/history/format/history_source.hh"
#include "store/history/format/trailer.hh"
#include "store/history/git/object_id.hh"
#include "store/history/reader/repository.hh"

namespace vxs::store::reader {

/// The `Reason:` of the snapshot that stands for a boundary (boundary.hh). It is never stored.
inline constexpr std::string_view kBoundaryReason = "older history is missing";

/// A trailer as text, for display.
struct DisplayedTrailer {
  TrailerKey key = TrailerKey::kUnknown;
  std::string name, text;
};

struct HistoryCommit {
  ObjectId id;
  ObjectId tree;
  std::vector<ObjectId> parents;
  std::int64_t time_us = 0;         ///< Time of the change, in microseconds since 1970.
  std::int64_t committer_time = 0;  ///< Seconds since 1970.
  std::int64_t latest_time = 0;     ///< The latest `committer_time` up to this commit.
  std::string subject;              ///< First line of the message; generated for a single record.
  CommitMessage message;            ///< Refers to `text`.
  /// The text of the message. Shared by copies of this object and by the commit's records.
  std::shared_ptr<const std::string> text;
  /// Set if this object is a single record of a squashed or aggregate commit (see
  /// expand_records()). `id`, `tree`, `parents` and `text` are then those of the enclosing commit.
  std::optional<RecordRange> enclosing_range;
  /// Only the first commit of a connection describes the client's parent process. A caller that has
  /// looked up that commit may store the description here, for started_by() and trailers().
  std::string inherited_started_by;

  /// Returns the range of a squashed or aggregate commit.
  [[nodiscard]] std::optional<RecordRange> record_range() const { return message.range; }
  [[nodiscard]] bool is_merge() const noexcept { return parents.size() > 1; }
  [[nodiscard]] bool is_boundary() const noexcept { return message.reason == kBoundaryReason; }
  /// Whether the commit has a whole state instead of a list of changes, as after a takeover, an
  /// import, a gap, a reset or an expiry. Any VM can start or end in it.
  [[nodiscard]] bool is_snapshot() const noexcept {
    return !message.reason.empty() || message.gap || message.is_reset();
  }
  [[nodiscard]] bool is_failed_transaction() const noexcept {
    return message.outcome || message.conflict || message.has_malformed(TrailerKey::kOutcome) ||
           message.has_malformed(TrailerKey::kConflictsWith);
  }
  /// Returns "committed", the outcome_name() of a failed transaction, or "unknown".
  [[nodiscard]] std::string_view outcome() const noexcept;
  /// Returns the record's sequence number, or 0 if the commit is not the result of a record.
  [[nodiscard]] Seq seq() const noexcept { return message.seq.value_or(0); }

  [[nodiscard]] HistorySource source() const { return parse_history_source(message.boot_id); }

  /// Returns the kind of domain_event(), or kNone.
  [[nodiscard]] Op event() const noexcept { return DomainEvent::parse(domain_event()).op; }

  // For a squashed commit, these two return the first such field of any of its records.
  [[nodiscard]] std::string_view domain_event() const noexcept;
  [[nodiscard]] std::string_view started_by() const noexcept;

  /// Returns all trailers in message order, including unknown ones.
  [[nodiscard]] std::vector<DisplayedTrailer> trailers() const;
};

/// Parses a raw commit object. Errors: kIo if it is malformed.
[[nodiscard]] Result<HistoryCommit> parse_commit(const ObjectId& id, std::string_view bytes);

/// The fields of a commit that are needed to walk the history. Cheaper to parse than HistoryCommit.
struct CommitHead {
  ObjectId id;
  ObjectId tree;
  ObjectId first_parent;            ///< Null for a root commit.
  ObjectId second_parent;           ///< Null unless this is a merge.
  std::int64_t time_us = 0;         ///< Time of the change, in microseconds since 1970.
  std::int64_t committer_time = 0;  ///< Seconds since 1970.
  std::int64_t latest_time = 0;     ///< The latest `committer_time` up to this commit.
  Seq seq = 0;                      ///< `Seq:` or `After-Seq:`; 0 if both are missing.
  /// True if `seq` comes from `After-Seq:`: the commit follows that record and does not contain it.
  bool is_after_seq = false;
  Seq first_seq = 0;         ///< The first record of a squashed commit; otherwise equal to `seq`.
  bool is_squashed = false;  ///< Contains several records.
  /// Changes no node: the commit splits a directory into buckets, or is a marker.
  bool is_structural = false;
  bool is_marker = false;    ///< Records no change. Queries do not show it.
  bool is_boundary = false;  ///< The snapshot that stands for a boundary; see boundary.hh.
  /// Set for an aggregate commit, which records earlier changes of over-quota guests.
  std::optional<RecordRange> aggregated;
  std::optional<RecordRange> gap;  ///< Records that are missing between the parent and this commit.
};
[[nodiscard]] Result<CommitHead> parse_commit_head(const ObjectId& id, std::string_view bytes);

/// Returns a raw commit object or, for a boundary, that of its snapshot. Errors: kIo.
[[nodiscard]] Result<std::string> read_commit_text(const Repository& repository,
                                                   const ObjectId& id);
/// Reads and parses a commit. A boundary is read as a snapshot; see boundary.hh. A merge that lists
/// no requests gets those of its transaction, with the old values that `main` had. Errors: kIo.
[[nodiscard]] Result<HistoryCommit> read_commit(const Repository& repository, const ObjectId& id);
/// Like read_commit(). Following first parents visits all retained commits, even beyond a hole.
[[nodiscard]] Result<CommitHead> read_commit_head(const Repository& repository, const ObjectId& id);
/// Like read_commit_head(), but continues with the first parent of a marker.
[[nodiscard]] Result<CommitHead> skip_markers(const Repository& repository, const ObjectId& id);

}  // namespace vxs::store::reader
