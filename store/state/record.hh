// The in-memory representation of journal records. Every state change is a record, and records are
// totally ordered. docs/internals/journal-format.md and store/journal/format/record.proto define
// the on-disk format.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include "protocol/error.hh"
#include "protocol/ids.hh"
#include "protocol/permissions.hh"
#include "protocol/wire.hh"
#include "store/state/state_change.hh"
#include "store/tree/change.hh"

namespace vxs::store {

/// Identifies a request by its connection and its 1-based position among the requests started on
/// that connection. All zeros means no request.
struct RequestId {
  ConnectionId connection = 0;
  std::uint64_t ordinal = 0;
  friend bool operator==(const RequestId&, const RequestId&) = default;
};

/// The client that caused a record. All socket clients act as dom0 and are distinguished by
/// SO_PEERCRED.
struct Origin {
  DomId domid = 0;
  Incarnation incarnation = 0;
  ConnectionId connection = 0;  ///< 0 for the daemon itself
  std::int32_t pid = 0;         ///< socket clients only, otherwise 0
  std::uint32_t uid = 0;
  /// The peer's /proc/PID/comm at its first request. Untrusted: escape it before printing.
  std::string_view command{};
  /// Ordinal of the request that this record completes (see RequestId), or 0.
  std::uint64_t ordinal = 0;
  /// Describes the parent of the peer's process (daemon/process/peer_process.hh). Only set in
  /// the connection's first record after each daemon start; later records refer to that record
  /// through `first_seq`.
  std::string_view started_by{};
  Seq first_seq = 0;
  /// HA stores only: the member on which the process runs. Printable, without spaces.
  std::string_view host{};
};

/// The source of a commit.
enum class CommitKind : std::uint8_t {
  kSingle = 1,       ///< a single request outside a transaction
  kTransaction = 2,  ///< a transaction during which the head did not move
  kMerge = 3,        ///< a transaction merged into a newer head (base_seq < previous head)
  kDaemon = 4,       ///< the daemon: initial tree, domain clean-up or repair by `CONTROL check`
};

/// One request in a transaction, with its result.
struct TransactionStep {
  /// Longer data is omitted. It is never truncated, because a credential could then go unrecognised
  /// and escape masking.
  static constexpr std::size_t kMaxDataBytes = 256;

  /// READ, DIRECTORY, DIRECTORY_PART, GET_PERMS, WRITE, MKDIR, RM or SET_PERMS.
  protocol::MessageType request = protocol::MessageType::kRead;
  std::string_view path{};
  std::optional<protocol::ErrorCode> error{};
  /// The value that was read or written, or a list of NUL-terminated child names or permissions.
  /// Empty if the request failed. Untrusted, and not redacted.
  std::string_view data{};
  std::uint32_t omitted_bytes = 0;  ///< the size of the data if it was omitted, otherwise 0
  friend bool operator==(const TransactionStep&, const TransactionStep&) = default;
};

/// A lost update: another connection's change, made while a transaction was open, that the
/// transaction replaced or removed without having read it.
struct Overwrite {
  Seq seq = 0;              ///< the commit that made the change
  DomId domid = 0;          ///< that commit's author
  std::string_view path{};  ///< the node whose value, permissions or existence it had changed
  friend bool operator==(const Overwrite&, const Overwrite&) = default;
};

/// Links a transaction to its earlier attempts. The protocol has no such link, so it is inferred.
struct RetryLink {
  Seq previous = 0;           ///< the AttemptRecord of the previous attempt; 0 if this is no retry
  Seq first = 0;              ///< that of the first attempt
  std::uint32_t attempt = 0;  ///< 2 for the first retry
  friend bool operator==(const RetryLink&, const RetryLink&) = default;
};

/// Describes how a transaction ran. Only the history uses this information; recovery does not.
struct TransactionDetails {
  static constexpr std::size_t kMaxSteps = 128;
  static constexpr std::size_t kMaxStepBytes = 12 * 1024;  ///< for all paths and data together
  static constexpr std::size_t kMaxOverwrites = 16;
  static constexpr std::size_t kMaxOverwriteBytes = 4 * 1024;  ///< for all paths together

  /// The wall-clock time of TRANSACTION_START. If it is 0, no details were recorded.
  std::int64_t started_us = 0;
  /// The commit to which the daemon moved the transaction's snapshot, or 0 if it did not.
  Seq rebased_to = 0;
  RetryLink retry{};
  std::span<const TransactionStep> steps{};  ///< the first requests, in order
  std::uint32_t step_count = 0;              ///< the number of all requests
  std::span<const Overwrite> overwrites{};   ///< commits only
  /// There may be further overwrites: a limit was reached, or the daemon restarted.
  bool overwrites_incomplete = false;
};

/// A commit to the tree. Its sequence number becomes the generation of the nodes that it changes.
struct CommitRecord {
  Seq seq = 0;
  /// Wall-clock time in microseconds since the Unix epoch. Replay uses this recorded value.
  std::int64_t time_us = 0;
  Origin origin{};
  CommitKind kind = CommitKind::kSingle;
  TxId tx_id = 0;  ///< the client's transaction ID; 0 for kSingle and kDaemon
  /// Sequence number of the latest commit at TRANSACTION_START; 0 for kSingle and kDaemon.
  Seq base_seq = 0;
  std::span<const Change> changes{};
  /// A short ASCII phrase generated by the daemon, such as "initial tree", for the subject of a
  /// commit whose changes are not self-explanatory. Usually empty.
  std::string_view note{};
  TransactionDetails details{};  ///< kTransaction and kMerge only

  /// Whether the daemon removed a dead guest's nodes. `origin` is then that guest, which pays for
  /// the commit but is not its author.
  [[nodiscard]] bool is_cleanup() const noexcept {
    return kind == CommitKind::kDaemon && origin.connection != 0;
  }
};

/// The reason why a transaction ended without a commit.
enum class AttemptOutcome : std::uint8_t {
  kConflict = 0,      ///< TRANSACTION_END failed with EAGAIN
  kAborted = 1,       ///< the client aborted it, with changes pending or as a retry
  kDisconnected = 2,  ///< its connection was closed or reset, with changes pending or as a retry
  kRefused = 3,       ///< TRANSACTION_END failed because of a quota
  kUnchanged = 4,     ///< a retry succeeded without changes, which ends its chain of attempts
};

/// A transaction that ended without a commit. The history stores it on the branch `failed`.
struct AttemptRecord {
  Seq seq = 0;
  std::int64_t time_us = 0;
  Origin origin{};
  TxId tx_id = 0;
  Seq base_seq = 0;  ///< the latest commit at TRANSACTION_START
  /// The attempted changes, relative to `details.rebased_to` if that is set, otherwise `base_seq`.
  std::span<const Change> changes{};

  // These four fields apply only to kConflict.
  std::string_view path{};     ///< the path at which the conflict occurred
  Seq blocking_seq = 0;        ///< the commit that changed `path`, or 0 if unknown
  DomId blocking_domid = 0;    ///< that commit's author; kDomIdInvalid if unknown
  std::string_view request{};  ///< the request whose reply changed, e.g. "READ"

  AttemptOutcome outcome = AttemptOutcome::kConflict;
  protocol::ErrorCode error = protocol::ErrorCode::kNospc;  ///< the reply, for kRefused only
  TransactionDetails details{};
};

/// Records which part of the Git history belongs to the current state, as known to one run of the
/// daemon.
struct HistoryMark {
  bool disabled = false;  ///< this run does not write a history
  /// If `disabled` is set, the history matches this state up to this sequence number. Otherwise it
  /// matches from this sequence number onwards, and earlier commits belong to a state that was lost
  /// or replaced; 0 then means that the whole history matches.
  Seq seq = 0;
  friend bool operator==(const HistoryMark&, const HistoryMark&) = default;
};

/// Written when the daemon starts or restarts and begins appending to this journal.
struct StartRecord {
  Seq seq = 0;
  std::int64_t time_us = 0;
  std::string_view boot_id{};     ///< /proc/sys/kernel/random/boot_id
  std::uint64_t incarnation = 0;  ///< number of daemon starts on this state directory
  std::string_view version{};     ///< vxenstored's version
  HistoryMark history{};
};

/// A change to the system state: domains, rings, watches or quotas. The history has commits for the
/// introduction, shutdown and release of a domain and for refused requests, and a log of watches.
struct StateRecord {
  Seq seq = 0;
  std::int64_t time_us = 0;
  StateChange change{};
  /// The request that this record completes. Empty for changes that the daemon initiates, and for
  /// an intermediate step of a request, which is executed again after a restart.
  RequestId request{};
  /// For the history: the client of a WatchAdded, WatchRemoved or ConnectionReset. Its `connection`
  /// is 0 if the client is unknown.
  Origin watcher{};
  /// For the history, which stores no tokens: the Watch::number of a WatchAdded or WatchRemoved.
  std::uint64_t watch_number = 0;
};

using Record = std::variant<CommitRecord, AttemptRecord, StartRecord, StateRecord>;

[[nodiscard]] Seq record_seq(const Record& record) noexcept;

}  // namespace vxs::store
