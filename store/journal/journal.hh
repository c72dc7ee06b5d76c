// The journal is the write-ahead log: a single ordered sequence of all state changes, stored in
// append-only segments and bounded by checkpoints. See docs/internals/journal-format.md for the
// format, and "Journal" in docs/explanation/architecture.md for the design.
//
// Journal methods must be called from the main thread unless documented otherwise. Other processes
// read durable records through a JournalTail (writer/tail.hh).
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "protocol/ids.hh"
#include "store/base/env.hh"
#include "store/base/result.hh"
#include "store/state/record.hh"
#include "store/state/system_state.hh"
#include "store/tree/tree.hh"

namespace vxs::store {

struct JournalOptions {
  /// Holds the segments and checkpoints. Created with mode 0700. It must be on a tmpfs, because
  /// segments are never synced (see daemon/process/journal_directory.hh).
  std::string directory;
  /// For the HA store: a record is durable only once Journal::set_replicated_seq() confirms it.
  bool needs_quorum = false;
  std::uint64_t segment_bytes = 16u << 20;  ///< The first segments are smaller.
  std::uint64_t budget_bytes = 256u << 20;  ///< Limit on the total size of all segments.
  /// Identifies the current boot, so that segments from another boot can be recognised.
  std::string boot_id;
  bool restore_on_reboot = true;  ///< True for --on-reboot restore, false for reset.
  /// If non-zero, ignore the state in the directory and start with an empty state, as after a
  /// reboot. New sequence numbers are greater than this value and than any found in the directory.
  Seq reset_above = 0;
  /// Open a damaged journal read-only instead of failing. The recovered tree is the state before
  /// the damage. No file is modified, append() always fails with EIO, and probe() returns false.
  bool accept_damage = false;
};

/// A replayed record and its effect. The references are valid only during the callback, but the
/// trees are cheap to copy.
struct ReplayedRecord {
  const Record& record;       ///< A CommitRecord or a StateRecord.
  const Tree& before;         ///< The tree before the record.
  const Tree& after;          ///< The tree after the record; unchanged for a StateRecord.
  const SystemState& system;  ///< The system state after the record.
  /// For DomainIntroduced and DomainRemoved: true if the domain was introduced before this record.
  bool was_introduced = false;
};

/// The most recent request of a connection that the journal records as executed.
struct ExecutedRequest {
  std::uint64_t ordinal = 0;
  std::optional<protocol::ErrorCode> error{};  ///< The reply, unless it is OK.
  TxId tx_id = 0;                              ///< The transaction that the request ended, or 0.
  Seq seq = 0;                                 ///< Sequence number of the request's record.
};

/// Result of recovery. Used for the log, `vxs status` and the first commit.
struct RecoveryReport {
  bool is_fresh = false;         ///< No state was found, so the tree starts empty.
  bool from_other_boot = false;  ///< The state was written during another boot.
  Seq checkpoint_seq = 0;        ///< The checkpoint that was loaded, or 0.
  bool is_imported = false;      ///< CheckpointMeta::is_imported of that checkpoint.
  Seq last_seq = 0;              ///< The last record that was recovered, or 0.
  std::uint64_t records_replayed = 0;
  std::uint64_t bytes_truncated = 0;  ///< Bytes discarded from a truncated copy.
  /// Number of segments replayed. Each start adds one, which remains until checkpoints cover it.
  std::size_t segments_replayed = 0;
  bool interrupted_checkpoint = false;  ///< The previous run crashed during a checkpoint.
  std::uint64_t start_count = 0;        ///< Number of the last start (StartRecord::incarnation).
  ConnectionId last_connection = 0;     ///< Highest connection ID seen.
  HistoryMark history{};                ///< History state of the previous run.
  /// Last executed request of each connection. Covers only the records after ReplayHook::from.
  std::map<ConnectionId, ExecutedRequest> executed_requests;
  SystemState system;  ///< The system state, at the same sequence number as the tree.
  /// Guest sessions that the previous run saved at a clean shutdown (CheckpointMeta::rings). Empty
  /// if the shutdown was not clean, if it happened during another boot, or if a start has been
  /// recorded since. Append this run's StartRecord before modifying any of these sessions, so that
  /// a later start cannot restore outdated ones.
  std::string rings;
  std::vector<std::string> notes;  ///< Messages for the administrator.
  /// With accept_damage, a description of the damage. Empty if the journal is intact.
  std::string damage;
};

/// Passes the most recent records to the caller during recovery, because the previous run may have
/// crashed before sending their replies and watch events.
struct ReplayHook {
  /// Records after this sequence number are passed to `on_record`, and the requests that they
  /// completed are added to RecoveryReport::executed_requests. If unset, no records are reported.
  ///
  /// Records covered by the newest checkpoint are not replayed and so are never reported. A
  /// checkpoint must therefore cover only records whose replies and events have been sent.
  /// RecoveryReport::checkpoint_seq > *from indicates that this rule was broken.
  std::optional<Seq> from{};
  /// Optional. Called once per record, in order.
  std::function<void(const ReplayedRecord&)> on_record{};
  /// Optional. Called before a record that completed a request is applied and passed to
  /// `on_record`. If it returns false, that record and all later ones are discarded.
  std::function<bool(RequestId)> may_apply{};
  /// Optional. Called once, after the replay and before the directory is modified. If it returns an
  /// error, open_journal() fails with that message (kIo, ECANCELED).
  std::function<Result<void>(const Tree& tree, const RecoveryReport& report)> confirm{};
};

/// What a reader must know to parse a segment.
struct SegmentInfo {
  std::uint64_t number = 0;  ///< Unique within the journal.
  std::uint32_t seed = 0;    ///< The seed of the segment's checksums.
  Seq last_seq = 0;          ///< The newest durable record in the segment so far.
};

/// A segment and the location of its data.
struct LocatedSegment {
  SegmentInfo info;
  std::string_view path;                ///< Valid as long as this object exists.
  std::shared_ptr<EnvMapping> mapping;  ///< Null unless this process has mapped the segment.
};

/// The writing side of an open journal. Create one with open_journal() (writer/open_journal.hh).
class Journal {
 public:
  virtual ~Journal() = default;

  /// Returns the sequence number of the last appended or recovered record, or 0 if there is none.
  [[nodiscard]] virtual Seq last_seq() const noexcept = 0;
  /// Returns the sequence number up to which all records are durable. Replies and events that
  /// depend on those records may be sent. The value never decreases. With
  /// JournalOptions::needs_quorum it starts at 0, because it is not yet known which of the
  /// recovered records have been replicated. Thread-safe.
  [[nodiscard]] virtual Seq durable_seq() const noexcept = 0;
  /// Returns true if durable_seq() always equals last_seq(), which is the case without
  /// JournalOptions::needs_quorum.
  [[nodiscard]] virtual bool append_is_durable() const noexcept = 0;
  /// Reports that a quorum of other machines has stored all records up to `seq`.
  /// REQUIRES: seq <= last_seq().
  virtual void set_replicated_seq(Seq /*seq*/) {}

  /// Appends a record, whose sequence number must be last_seq() + 1. On return, the record survives
  /// a crash of this process. No system call is made unless the segment is full.
  ///
  /// On error (such as EIO, EROFS, or ENOSPC for a full tmpfs or an exhausted budget), nothing was
  /// appended and the caller must not apply the change.
  [[nodiscard]] virtual Result<void> append(const Record& record) = 0;

  /// Returns true while append() rejects all records without attempting any I/O. A successful
  /// probe() ends this state.
  [[nodiscard]] virtual bool failing() const noexcept = 0;
  /// Returns true if the journal is permanently failing(), because it is damaged
  /// (JournalOptions::accept_damage) or was created by make_read_only_journal().
  [[nodiscard]] virtual bool damaged() const noexcept { return false; }
  /// Tries to make the journal writable again, and returns true on success. Call it periodically
  /// while failing().
  [[nodiscard]] virtual bool probe() = 0;

  /// Call prepare() whenever wants_preparation() is true. It creates the next segment in advance,
  /// so that append() does not block on slow system calls. The first call starts a thread that
  /// creates the segment, and the second call collects the result.
  [[nodiscard]] virtual bool wants_preparation() const noexcept = 0;
  virtual void prepare() = 0;

  /// Returns false if the file of the current segment has been deleted.
  [[nodiscard]] virtual bool segment_file_exists() const { return true; }
  /// Continues in a new segment, so that no existing file is modified again. On error, the current
  /// segment stays in use.
  [[nodiscard]] virtual Result<void> rotate() { return {}; }

  /// Returns the segment that holds the durable record `seq`, or nullopt if it has been removed.
  /// Thread-safe.
  [[nodiscard]] virtual std::optional<LocatedSegment> find_segment(Seq /*seq*/) const {
    return std::nullopt;
  }
  /// Returns the first sequence number at or after `from` at which the state was reset to empty, or
  /// 0. Thread-safe.
  [[nodiscard]] virtual Seq next_reset(Seq /*from*/) const { return 0; }

  /// Returns the total size of all segments. Thread-safe.
  [[nodiscard]] virtual std::uint64_t bytes() const noexcept = 0;
  /// Returns an estimate of the number of bytes appended since the newest checkpoint.
  [[nodiscard]] virtual std::uint64_t bytes_since_checkpoint() const noexcept = 0;
  /// Raises JournalOptions::budget_bytes. A smaller value is ignored, because it could leave no
  /// space for the next segment. No more records could then be appended, and no segment would ever
  /// be freed.
  virtual void raise_budget(std::uint64_t /*bytes*/) {}
  /// Reports that the checkpoint at `seq` is complete and synced.
  virtual void checkpoint_done(Seq seq) = 0;
  /// Reports that the history no longer needs the records up to `seq`. Removes their segments if
  /// the previous checkpoint also covers them. If more than half of the budget is in use, coverage
  /// by the newest checkpoint is sufficient.
  virtual void history_done(Seq seq) = 0;
};

}  // namespace vxs::store
