// The commit message as a type (docs/reference/git-format.md, "Commits"). message_builder.hh
// creates the message of each kind of commit.
//
// These structs refer to text that the caller must keep alive, normally the parsed message. That
// text is as it appears in the message: paths and commands are escaped, and values have been
// through format_value(). Empty text means that a field is absent. Times are in microseconds since
// the Unix epoch.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "protocol/ids.hh"
#include "store/history/format/op.hh"
#include "store/history/format/trailer.hh"
#include "store/state/record.hh"

namespace vxs::store {

/// The author of the changes, or the subject of a domain event.
struct DomainTrailer {
  enum class Kind : std::uint8_t { kDomain, kDaemon, kMultiple } kind = Kind::kDomain;
  DomId domid = 0;  ///< For kDomain.

  /// Parses a domid, "daemon" or "multiple".
  [[nodiscard]] static std::optional<DomainTrailer> parse(std::string_view text) noexcept;

  friend bool operator==(const DomainTrailer&, const DomainTrailer&) = default;
};

/// A client's connection, such as "17 pid=812 uid=0 first=1234 command=xl".
struct ConnectionTrailer {
  std::optional<ConnectionId> id{};
  std::string_view peer{};  ///< The text after the ID (see process_field()). Empty for a ring.

  [[nodiscard]] static ConnectionTrailer parse(std::string_view text) noexcept;

  [[nodiscard]] std::string_view command() const noexcept;
  /// The record whose message has this connection's `started_by`. 0 if that is this record or none.
  [[nodiscard]] Seq first_seq() const noexcept;

  friend bool operator==(const ConnectionTrailer&, const ConnectionTrailer&) = default;
};

/// One change to a node, such as "write /a 1→9 ×118", or the "… and 12 more" that ends a truncated
/// list. Any text can be parsed, so check is_listed() before using the fields.
struct RequestTrailer {
  std::string_view verb{};  ///< The stored word, for display. See op().
  bool implicit = false;    ///< An ancestor that was created implicitly.
  std::string_view path{};
  std::string_view value{};  ///< Everything after the path: "3", "1→9 ×118" or permissions.

  [[nodiscard]] static RequestTrailer parse(std::string_view text) noexcept;
  /// Returns the trailer's text, without its name.
  [[nodiscard]] std::string format() const;
  /// Returns the size of the whole line in a message, including its newline.
  [[nodiscard]] std::size_t line_size() const noexcept;

  /// Returns false if this line does not name a node, which means that the list is incomplete.
  [[nodiscard]] bool is_listed() const noexcept {
    return path.starts_with('/') || path.starts_with('@');
  }
  /// Returns N for "… and N more", and otherwise 0.
  [[nodiscard]] std::uint64_t unlisted_count() const noexcept;
  [[nodiscard]] Op op() const noexcept { return kOps.parse(verb); }
  /// An unknown operation counts as kSetPerms.
  [[nodiscard]] ChangeKind kind() const noexcept;
  /// Returns `value` without its repeat count: "1→9".
  [[nodiscard]] std::string_view values() const noexcept;
  /// Returns the value or permissions that the request set: "9".
  [[nodiscard]] std::string_view new_value() const noexcept;
  /// Returns true if the line proves that a write left the value unchanged, as in "1→1".
  [[nodiscard]] bool repeats_value() const noexcept;
  /// Returns the number of writes that this line stands for: 118.
  [[nodiscard]] std::uint64_t repeat_count() const noexcept;

  friend bool operator==(const RequestTrailer&, const RequestTrailer&) = default;
};

/// A concurrent change that a transaction replaced, such as "seq=53 domain=0 path=/a/owner".
struct OverwriteTrailer {
  std::optional<Seq> seq{};      ///< The record that made the change, if known.
  std::optional<DomId> domid{};  ///< The author of that record, if known.
  std::string_view path{};

  friend bool operator==(const OverwriteTrailer&, const OverwriteTrailer&) = default;
};

/// Describes how a transaction ran. For a merged transaction, only the merge has these trailers.
struct DetailTrailers {
  /// The time of TRANSACTION_START. If it is absent, the other fields were not recorded.
  std::optional<std::int64_t> started_us{};
  std::optional<Seq> rebased_to{};
  std::optional<RetryLink> retry{};            ///< Always inferred.
  std::vector<std::string_view> step_lines{};  ///< Abbreviated; use expand_steps().
  std::vector<OverwriteTrailer> overwrites{};
  bool overwrites_incomplete = false;  ///< There may be more, even if `overwrites` is empty.

  friend bool operator==(const DetailTrailers&, const DetailTrailers&) = default;
};

/// The end of a transaction that made no commit, such as "aborted" or "refused ENOSPC".
struct OutcomeTrailer {
  AttemptOutcome kind = AttemptOutcome::kConflict;
  std::string_view error{};  ///< For kRefused.

  friend bool operator==(const OutcomeTrailer&, const OutcomeTrailer&) = default;
};

/// Returns "conflict", "aborted", "disconnected", "refused" or "unchanged".
[[nodiscard]] std::string_view outcome_name(AttemptOutcome outcome) noexcept;

/// A marker on `failed` that names a domain stands for the failed transactions of that guest which
/// the history omits during this period.
inline constexpr std::int64_t kOmissionPeriodUs = 3'600'000'000;

/// One record of a squashed or aggregate commit.
struct RecordTrailer {
  std::optional<Seq> seq{};
  std::optional<std::int64_t> time_us{};
  std::optional<DomainTrailer> domain{};
  std::optional<Incarnation> incarnation{};
  /// In an aggregate commit, the time of the node's first change.
  std::optional<std::int64_t> since_us{};
  std::optional<std::uint64_t> transaction{};
  std::optional<Seq> base_seq{};
  ConnectionTrailer connection{};
  std::string_view started_by{};
  /// The position of this record's first request in CommitMessage::requests. Its requests end where
  /// those of the next record start.
  std::size_t first_request = 0;
  DetailTrailers details{};
  std::string_view domain_event{};  ///< Only in the rollups of releases 0.1.0 and 0.2.0.

  friend bool operator==(const RecordTrailer&, const RecordTrailer&) = default;
};

/// An inclusive range of sequence numbers. A commit need not contain every number in its range.
struct RecordRange {
  Seq first = 0, last = 0;
  bool is_aggregate = false;  ///< If set, other records in the range may have their own commits.
  std::optional<std::uint64_t> count{};  ///< The number of records. Not set for a gap.

  friend bool operator==(const RecordRange&, const RecordRange&) = default;
};

/// The reason why a transaction failed with EAGAIN.
struct ConflictTrailer {
  std::optional<Seq> seq{};            ///< The record that changed `path`, if known.
  std::optional<DomId> domid{};        ///< The domain that changed `path`, if known.
  std::string_view request{}, path{};  ///< The request whose reply was invalidated.

  friend bool operator==(const ConflictTrailer&, const ConflictTrailer&) = default;
};

/// No trailer distinguishes a reset from a snapshot, so this start of its subject is part of the
/// format.
inline constexpr std::string_view kResetTag = "reset: ";

/// The message of any kind of commit. For every message that vxenstored writes,
/// `parse(text).format() == text`.
struct CommitMessage {
  /// A line that is not a trailer, or a trailer that is unknown, malformed or repeated.
  struct OtherLine {
    std::size_t position = 0;  ///< The number of trailer lines before it.
    std::string_view text{};

    friend bool operator==(const OtherLine&, const OtherLine&) = default;
  };

  std::string_view subject{};
  std::optional<Seq> seq{};
  /// Replaces `seq` if the commit follows that record but is not its result.
  std::optional<Seq> after_seq{};
  std::optional<std::int64_t> time_us{};

  // The origin of the change.
  std::optional<DomainTrailer> domain{};
  std::optional<Incarnation> incarnation{};
  ConnectionTrailer connection{};
  std::string_view started_by{};  ///< See process_field().
  std::optional<std::uint64_t> transaction{};
  std::optional<Seq> base_seq{};
  std::optional<Seq> base_used{};
  DetailTrailers details{};
  /// Set for a failed transaction, although a conflict may have only `conflict`.
  std::optional<OutcomeTrailer> outcome{};

  // The changes.
  std::optional<RecordRange> range{};  ///< Set for a squashed or aggregate commit.
  std::vector<RecordTrailer> records{};
  std::vector<RequestTrailer> requests{};  ///< Includes the requests of all `records`.
  /// The leaves that became directories. The last item may be "… and 3 more".
  std::vector<std::string_view> became_directories{};

  // Each of these identifies a kind of commit.
  std::optional<ConflictTrailer> conflict{};
  std::string_view domain_event{};  ///< For example, "shutdown crash".
  std::string_view split{};         ///< The directory that was split into buckets.
  std::string_view marker{};        ///< The purpose of a commit that records no change.
  std::optional<RecordRange> gap{};

  std::optional<std::uint64_t> missing_changes{};
  std::string_view reason{};
  std::string_view boot_id{};
  std::vector<OtherLine> other_lines{};  ///< In order of position.

  /// Never fails: lines that cannot be interpreted are kept in `other_lines`. If a trailer is
  /// repeated, the first valid one counts.
  [[nodiscard]] static CommitMessage parse(std::string_view text);
  /// Like parse(), but ignores everything except the subject and strict_trailer_lines().
  [[nodiscard]] static CommitMessage parse_strict(std::string_view text);

  /// `record_lines`, which is output of append_record(), is inserted after `records`. It lets a
  /// writer format each record as it arrives.
  [[nodiscard]] std::string format(std::string_view record_lines = {}) const;

  /// Returns `seq` or `after_seq`, or 0 if both are absent.
  [[nodiscard]] Seq newest_seq() const noexcept { return seq.value_or(after_seq.value_or(0)); }
  /// Returns true for the empty tree that starts a boot.
  [[nodiscard]] bool is_reset() const noexcept { return !domain && subject.starts_with(kResetTag); }
  /// Returns the domid in `domain`, if it names a single domain.
  [[nodiscard]] std::optional<DomId> domid() const noexcept;
  /// Returns the requests of `records[record]`.
  [[nodiscard]] std::span<const RequestTrailer> requests_of(std::size_t record) const noexcept;
  /// Returns true if `other_lines` has a non-empty trailer with this key.
  [[nodiscard]] bool has_malformed(TrailerKey key) const noexcept;

  friend bool operator==(const CommitMessage&, const CommitMessage&) = default;
};

/// Appends the lines of one record of a squashed or aggregate commit.
void append_record(std::string& out, const RecordTrailer& record,
                   std::span<const RequestTrailer> requests);

/// Returns "… and 12 more", the last item of a truncated list.
[[nodiscard]] std::string format_unlisted(std::uint64_t count);
/// Appends " ×118" to the value of a request. Does nothing unless `count` is greater than 1.
void append_repeat_count(std::string& value, std::uint64_t count);
/// Removes the repeat count from the end of text such as "write /a 1→9 ×118" and returns it.
/// Returns 1 if there is no count.
[[nodiscard]] std::uint64_t strip_repeat_count(std::string_view& text) noexcept;

/// Extracts a field from the description of a process, or returns "" if it is absent. For example,
/// "pid" in "unit=ssh.service pid=790 command=vif-bridge" gives "790". The `command` field is
/// always last and may contain spaces.
[[nodiscard]] std::string_view process_field(std::string_view process,
                                             std::string_view key) noexcept;
/// Tools such as xenstore-write act on behalf of their parent process. Returns `started_by` if
/// `command` is such a tool and its parent is known, and "" otherwise.
[[nodiscard]] std::string_view tool_caller(std::string_view command,
                                           std::string_view started_by) noexcept;

// The remaining functions read single fields without parsing the whole message or allocating. They
// also accept a complete commit object. Numbers are 0 if the trailer is absent.

/// Returns the newest record included in a commit on `main`. Returns 0 if vxenstored did not write
/// the commit.
[[nodiscard]] Seq newest_seq_trailer(std::string_view message) noexcept;
/// Returns the first record of a squashed commit, or `seq` for any other commit.
[[nodiscard]] Seq first_seq_trailer(std::string_view message, Seq seq) noexcept;
[[nodiscard]] std::optional<std::int64_t> time_trailer(std::string_view message) noexcept;
[[nodiscard]] std::optional<RecordRange> aggregated_trailer(std::string_view message) noexcept;
[[nodiscard]] std::optional<RecordRange> gap_trailer(std::string_view message) noexcept;
[[nodiscard]] std::string_view boot_id_trailer(std::string_view message) noexcept;

/// Returns true if the commit is the result of a record, so that it has CommitMessage::seq.
[[nodiscard]] bool is_record_commit(std::string_view message) noexcept;
[[nodiscard]] bool is_squashed_commit(std::string_view message) noexcept;
[[nodiscard]] bool is_split_commit(std::string_view message) noexcept;
[[nodiscard]] bool is_marker_commit(std::string_view message) noexcept;

}  // namespace vxs::store
