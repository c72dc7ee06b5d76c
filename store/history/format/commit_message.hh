// Builds and parses commit messages, which consist of a subject and trailers
// (docs/reference/git-format.md, "Commits"). All guest-controlled text is escaped.
//
// The structs in this file only refer to their strings and spans, which the caller must keep alive.
// Times are in microseconds since the Unix epoch.
#pragma once

#include <cstdint>
#include <functional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "store/state/record.hh"

namespace vxs::store {

/// One change, formatted for a commit message.
struct FormattedChange {
  ChangeKind kind = ChangeKind::kWrite;
  bool implicit = false;
  bool parent_became_directory = false;  ///< For kCreate: the parent was a leaf before this change.
  std::string_view path;
  std::string value;  ///< Printable text: "3", "3→4" or a permission list.
};

/// The role of a commit. kBranch is a transaction committed on its base, kMerge merges that commit
/// into `main`, and kConflict is a failed transaction.
enum class MessageKind : std::uint8_t { kOrdinary, kBranch, kMerge, kConflict };

struct MessageParts {
  MessageKind kind = MessageKind::kOrdinary;
  Seq seq = 0;
  Origin origin;
  bool by_daemon = false;
  bool in_transaction = false;
  TxId tx_id = 0;
  Seq base_seq = 0;
  /// For kBranch and kConflict: the commit used instead of the transaction's base, or 0 if the base
  /// itself was used.
  Seq base_used = 0;
  std::string_view note;
  std::span<const FormattedChange> changes;
  const ConflictRecord* conflict = nullptr;
  std::string_view boot_id;
  /// Returns a VM's formatted name, or "" if it is unknown. May be null if no names are available.
  const std::function<std::string(DomId)>* lookup_vm_name = nullptr;
  std::int64_t time_us = 0;   ///< Time of the record.
  std::int64_t since_us = 0;  ///< In an aggregate commit, the time of the node's first change.
};

/// Limits on the number and total size of the `Request:` lines for one record.
inline constexpr std::size_t kMaxRequests = 64;
inline constexpr std::size_t kMaxRequestBytes = 8192;

[[nodiscard]] std::string make_message(const MessageParts& parts);

/// Appends the lines that describe one record in a squashed commit: "Record: SEQ …" followed by its
/// "Request:" lines.
void append_record_lines(std::string& out, const MessageParts& parts);

struct SquashParts {
  const MessageParts& first;  ///< Describes the first record, but holds the changes of all records.
  Seq last_seq = 0;
  std::int64_t last_us = 0;
  std::size_t count = 0;      ///< Number of records.
  bool single_domain = true;  ///< True if all records are from first.origin.domid.
  std::string_view lines;     ///< Output of append_record_lines() for each record.
};
[[nodiscard]] std::string make_squash_message(const SquashParts& parts);

/// Appends "Request: … and 12 more". Does nothing if `count` is 0.
void append_more_requests(std::string& out, std::size_t count);

/// Input for the message of an aggregate commit, which holds the changes of over-quota guests
/// (pending_aggregate.hh).
struct AggregateParts {
  const MessageParts& first;  ///< The first guest's domid, the boot ID and the changed paths.
  Seq after_seq = 0;          ///< Newest record included in the tree.
  Seq first_seq = 0;          ///< First aggregated record.
  Seq last_seq = 0;
  std::int64_t last_us = 0;
  std::uint64_t count = 0;
  bool single_domain = true;
  /// Output of append_record_lines() for each listed node, followed by the counts of unlisted
  /// nodes.
  std::string_view lines;
};
[[nodiscard]] std::string make_aggregate_message(const AggregateParts& parts);

/// Input for the message of a domain event commit (domain_file.hh).
struct DomainEventParts {
  Seq seq = 0;
  std::int64_t time_us = 0;
  DomId domid = 0;
  std::string_view name{};       ///< From format_vm_name(); empty if unknown.
  std::string_view incarnation;  ///< Empty if unknown.
  ConnectionId connection = 0;   ///< Connection that caused the event; 0 if none.
  std::string_view event;        ///< For example, "shutdown crash".
  std::string_view boot_id;
};
[[nodiscard]] std::string make_domain_event_message(const DomainEventParts& parts);

/// Returns the message of a commit that splits the directory `path` into buckets.
[[nodiscard]] std::string make_split_message(std::string_view path, Seq after_seq,
                                             std::int64_t time_us, std::string_view boot_id);

/// Returns the message of the `rollup/1m` commit that ends an epoch and from which `main`
/// continues. The epoch's individual commits remain in refs/epochs/SEQ.
[[nodiscard]] std::string make_epoch_message(Seq after_seq, std::int64_t time_us,
                                             std::string_view boot_id);
/// The trailer that identifies an end-of-epoch commit.
inline constexpr std::string_view kPreviousEpoch = "Previous-Epoch";

/// Returns the message of the commit that attaches `rollup/1m` to `rollup/1h` after the older half
/// of `rollup/1m` has been trimmed.
[[nodiscard]] std::string make_rollup_start_message(Seq after_seq, std::int64_t time_us,
                                                    std::string_view boot_id);
/// The trailer that identifies a rollup start commit.
inline constexpr std::string_view kRollupStart = "Rollup-Start";
/// Returns true for an end-of-epoch or rollup start commit. Both have the same tree as their
/// parent.
[[nodiscard]] bool is_boundary_commit(std::string_view message) noexcept;

struct SnapshotParts {
  Seq seq = 0;
  bool has_commit = false;  ///< Record `seq` already has a commit, so use `After-Seq:`.
  std::int64_t time_us = 0;
  Seq gap_from = 0;  ///< First missing record; 0 if there is no gap.
  Seq gap_to = 0;
  std::uint64_t changes = 0;
  std::string_view reason;
  std::string_view boot_id;
};
[[nodiscard]] std::string make_snapshot_message(const SnapshotParts& parts);
/// Returns the message of a commit that resets the state to the empty tree. `gap_from` is 0 if no
/// earlier records are missing.
[[nodiscard]] std::string make_reset_message(const SnapshotParts& parts);

/// Formats a value for a subject or `Request:` line. The value is quoted and escaped if necessary
/// and truncated to 48 bytes, which is enough for the paths that link a device's frontend and
/// backend.
[[nodiscard]] std::string format_value(std::string_view value);
/// The number of bytes of a value that format_value() includes.
inline constexpr std::size_t kMaxFormattedValueBytes = 48;

/// Formats a VM name for a commit message. `is_formatted` means that `name` has already been
/// through format_value(). Returns "" for a name that could impersonate another actor ("dom7",
/// "daemon") and for placeholders such as <redacted>.
[[nodiscard]] std::string format_vm_name(std::string_view name, bool is_formatted = false);
/// Returns Origin::started_by, which should already be escaped. Returns "" if it contains
/// unprintable characters, because the journal may come from an untrusted source.
[[nodiscard]] std::string_view validated_started_by(const Origin& origin) noexcept;
/// Extracts a field from a `Connection:` or `Started-By:` trailer, or returns "" if it is absent.
/// For example, "pid" in "unit=ssh.service pid=790 command=vif-bridge" gives "790". The `command`
/// field is always last and may contain spaces.
[[nodiscard]] std::string_view process_field(std::string_view process,
                                             std::string_view key) noexcept;
/// Tools such as xenstore-write act on behalf of their parent process. Returns `started_by` if
/// `command` is such a tool and its parent is known, and "" otherwise.
[[nodiscard]] std::string_view tool_caller(std::string_view command,
                                           std::string_view started_by) noexcept;

/// Sanitises an untrusted host name or ID, keeping only letters, digits, `-`, `.` and `_`.
[[nodiscard]] std::string sanitise_name(std::string_view text);

/// Returns the value of a numeric trailer such as "Seq", or 0 if it is absent.
[[nodiscard]] std::uint64_t number_trailer(std::string_view message,
                                           std::string_view name) noexcept;
/// Returns the newest record included in a commit on `main`, from its "Seq" or "After-Seq" trailer.
/// Returns 0 if vxenstored did not write the commit.
[[nodiscard]] Seq newest_seq_trailer(std::string_view message) noexcept;
/// Returns the first record of a squashed commit, or `seq` for any other commit.
[[nodiscard]] Seq first_seq_trailer(std::string_view message, Seq seq) noexcept;
/// Returns the value of a trailer as a view into `message`, or "" if it is absent.
[[nodiscard]] std::string_view text_trailer(std::string_view message,
                                            std::string_view name) noexcept;

}  // namespace vxs::store
