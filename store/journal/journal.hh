// The journal: ONE ordered log of every state change, in append-only segments (docs/journal.md),
// with checkpoints. See docs/architecture.md, "Journal".
//
// Only the main thread calls Journal, except where said. With kDisk a thread of its own syncs the
// file. Any thread can read safe records through JournalTail (tail.hh).
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "protocol/ids.hh"
#include "store/env.hh"
#include "store/record.hh"
#include "store/system_state.hh"
#include "store/tree.hh"

#include <tl/expected.hpp>

namespace vxs::store {

enum class Durability : std::uint8_t {
  kMemory,  ///< segments are anonymous memory: nothing survives the process but checkpoints and Git
  kProcess,  ///< survives the death of the daemon (default)
  kDisk,     ///< group commit, fdatasync before release: survives a power cut
  kQuorum,   ///< survives the host: a record is safe when quorum_has() says so
};

/// Records that an earlier daemon could not write to the disk. No client was told of them, so
/// recovery skips them, even if the kernel still has them in its cache and shows them in the file.
struct LostRecords {
  /// The number of that daemon's start: 1 more than the RecoveryReport::starts that it found.
  std::uint64_t start = 0;
  Seq safe_seq = 0;  ///< the records that it appended above this Seq are lost
};

struct JournalOptions {
  std::string directory;  ///< segments and checkpoints live here (created 0700)
  Durability durability = Durability::kProcess;
  std::uint64_t segment_bytes = 16u << 20;
  std::uint64_t budget_bytes = 256u << 20;  ///< all segments together
  std::string boot_id;  ///< names the boot; segments of another boot are history, not state
  bool keep_after_reboot = true;  ///< --on-reboot restore|reset
  /// Not 0: ignore the state in the directory and begin with an empty one, as after a reboot. New
  /// records get numbers above this one, and above all that are found.
  Seq begin_above = 0;
  /// Open a damaged journal, for reads only: `tree` is the state before the damage, nothing on the
  /// disk is changed, append() always fails with EIO, and probe() returns false.
  bool accept_damage = false;
  std::optional<LostRecords> lost{};
  /// Open the journal as failing(), and do not write to the disk before the first probe(). Without
  /// effect on mapped memory, which cannot fail.
  bool begin_failing = false;
};

/// A record that was replayed, and its effect. Valid during the call only, but the trees can be
/// copied, which is cheap.
struct ReplayedRecord {
  const Record& record;       ///< a CommitRecord or a StateRecord
  const Tree& before;         ///< the tree without it
  const Tree& after;          ///< the tree with it; the same version for a StateRecord
  const SystemState& system;  ///< the state beside the tree, with it
  /// For DomainIntroduced and DomainGone: whether the domain had a ring before the record.
  bool was_introduced = false;
};

struct RecoveryReport;

/// Tells the caller of the newest records, because the last run may have died before it sent their
/// replies and watch events.
struct ReplayHook {
  /// Calls `tell` for the records above this Seq, and puts the requests that they completed into
  /// RecoveryReport::carried_out. Empty: for no records.
  ///
  /// Records that the newest checkpoint covers are not replayed, and `tell` does not see them. So a
  /// checkpoint must only cover records whose replies and events were sent. If
  /// RecoveryReport::checkpoint_seq > *from, one covers more.
  std::optional<Seq> from{};
  /// May be empty. Called once for each record, in order.
  std::function<void(const ReplayedRecord&)> tell{};
  /// May be empty. Called once, after the replay and before anything in the directory is changed.
  /// If it returns an error, open_journal() fails with that message (kIo, ECANCELED).
  std::function<tl::expected<void, std::string>(const Tree& tree, const RecoveryReport& report)>
      confirm{};
};

/// The newest request of a connection that was carried out, according to the journal.
struct CarriedOut {
  std::uint64_t ordinal = 0;
  bool conflict = false;  ///< the reply is EAGAIN, else OK
  TxId tx_id = 0;         ///< the transaction that ended with it; 0: none
  Seq seq = 0;            ///< of the record
};

/// What recovery found, for the log, `vxs status` and the first commit.
struct RecoveryReport {
  bool fresh = false;       ///< nothing was there: begin with an empty tree
  bool other_boot = false;  ///< what was found is of another boot
  Seq checkpoint_seq = 0;   ///< 0: none
  Seq last_seq = 0;         ///< last record replayed (0: none)
  std::uint64_t records_replayed = 0;
  std::uint64_t bytes_cut = 0;       ///< of a torn tail
  std::size_t segments = 0;          ///< each start adds one; it goes when checkpoints cover it
  bool half_checkpoint = false;      ///< the last run died while it wrote a checkpoint
  std::uint64_t starts = 0;          ///< number of the last start (StartRecord::incarnation)
  ConnectionId last_connection = 0;  ///< highest connection id seen
  HistoryMark history{};             ///< of the last run
  /// By connection, from records above ReplayHook::from only.
  std::map<ConnectionId, CarriedOut> carried_out;
  SystemState system;  ///< the state beside the tree, at the same Seq as the tree
  /// The guests' sessions that the last run saved at its orderly stop (CheckpointMeta::rings).
  /// Empty if it ended otherwise or in another boot, or if a start was recorded since. Append the
  /// record of this start before you change any of these sessions, so that no later start uses old
  /// ones.
  std::string rings;
  std::vector<std::string> notes;  ///< sentences for the operator
  std::string damage;              ///< accept_damage only: what is damaged; empty: nothing
};

/// Why a journal cannot be opened. kDamaged: records that were safe are damaged.
struct JournalError {
  enum class Kind : std::uint8_t { kIo, kDamaged, kUnsupportedVersion } kind = Kind::kIo;
  int code = 0;         ///< errno for kIo
  std::string message;  ///< says file, offset, what is wrong and what to do
};
/// Returns the error for a journal or checkpoint file written by an incompatible vxenstored.
[[nodiscard]] inline tl::unexpected<JournalError> unsupported_format(const std::string& path,
                                                                     const std::string& cause) {
  return tl::unexpected(JournalError{
      JournalError::Kind::kUnsupportedVersion, 0,
      "cannot read " + path + ": " + cause +
          ". The file is unchanged. Run the vxenstored version that wrote it, or save the state "
          "with that version's `vxs export`, move the journal directory away and run `vxs "
          "import`"});
}
[[nodiscard]] inline tl::unexpected<JournalError> io_error(const IoError& error) {
  return tl::unexpected(JournalError{JournalError::Kind::kIo, error.code, error.what});
}

class Journal {
 public:
  virtual ~Journal() = default;

  /// Seq of the last appended record (recovered ones included); 0 if none.
  [[nodiscard]] virtual Seq last_seq() const noexcept = 0;
  /// All records up to this one are safe, as JournalOptions::durability demands, so that replies
  /// and events that depend on them may leave. Any thread. Never falls. With kQuorum it begins at
  /// 0, because it is not yet known which of the recovered records other machines have.
  [[nodiscard]] virtual Seq safe_seq() const noexcept = 0;
  /// True if a record is safe as soon as append() returns (kMemory, and kProcess on a tmpfs). Then
  /// safe_seq() == last_seq() always, and no record can be lost.
  [[nodiscard]] virtual bool append_is_durable() const noexcept = 0;
  /// kQuorum only: all records up to `seq`, which is not above last_seq(), are kept by a majority
  /// of other machines.
  virtual void quorum_has(Seq /*seq*/) {}

  /// Appends a record, whose seq must be last_seq() + 1. If append_is_durable(), it is safe on
  /// return, and no system call is needed unless a segment is full. Otherwise it is buffered until
  /// flush(). Error (ENOSPC, also for a full budget, EIO, EROFS, …): nothing was appended, so do
  /// not change the state.
  [[nodiscard]] virtual IoResult<void> append(const Record& record) = 0;

  /// Writes all buffered records, at the end of a pass of the event loop. With kProcess they are
  /// safe on return, with kDisk when `on_safe` is called. Error, possibly of an earlier call: the
  /// records could be written neither to their segment nor to a new one. Those above safe_seq() are
  /// lost, and the journal takes no more. End the process; the next one opens the journal with
  /// JournalOptions::lost.
  [[nodiscard]] virtual IoResult<void> flush() = 0;
  /// True while append() refuses all records, without a system call. It ends when probe() succeeds.
  [[nodiscard]] virtual bool failing() const noexcept = 0;
  /// True if it is failing() for ever: the journal is damaged (JournalOptions::accept_damage), or
  /// was made by make_refusing_journal().
  [[nodiscard]] virtual bool damaged() const noexcept { return false; }
  /// Call it now and then while failing(): tries to write again. True: append() works again.
  [[nodiscard]] virtual bool probe() = 0;

  /// Call prepare() whenever wants_preparation() is true. It makes the next segment early, so that
  /// append() need not wait for slow system calls. On mapped memory the first call starts a thread
  /// that makes the segment, and the second one takes it.
  [[nodiscard]] virtual bool wants_preparation() const noexcept = 0;
  virtual void prepare() = 0;

  /// False: the file that records are written to was removed.
  [[nodiscard]] virtual bool is_in_place() const { return true; }
  /// Continues in a new segment, after somebody removed the directory and it was made again.
  /// The directory must have a checkpoint at last_seq(). REQUIRES: that record is safe. Error:
  /// records still go to the removed file.
  [[nodiscard]] virtual IoResult<void> begin_anew() { return {}; }

  /// Bytes of all segments on disk. Any thread.
  [[nodiscard]] virtual std::uint64_t bytes() const noexcept = 0;
  /// Bytes appended since the newest checkpoint.
  [[nodiscard]] virtual std::uint64_t bytes_since_checkpoint() const noexcept = 0;
  /// Raises JournalOptions::budget_bytes. A smaller value is ignored, because it could leave no
  /// room for the next segment, and then nothing would ever be freed.
  virtual void raise_budget(std::uint64_t /*bytes*/) {}
  /// A checkpoint of the state at `seq` is complete and synced.
  virtual void checkpoint_done(Seq seq) = 0;
  /// History needs no records up to `seq` any more. Removes the segments that are also covered by
  /// the checkpoint before the newest one, or by the newest one if more than half of the budget is
  /// used.
  virtual void history_done(Seq seq) = 0;
};

/// Opens or creates the journal in options.directory and recovers the state: loads the newest good
/// checkpoint and replays the records behind it, into `tree` and report.system. `tree` has to be
/// the initial tree; it stays as it is if there is nothing to recover, or if the state is of
/// another boot and keep_after_reboot is false. New records get numbers above all that are found.
///
/// - `on_safe` is called by the sync thread (kDisk) when safe_seq() rose or flush() has an error to
///   return. It should only wake the main loop.
/// - To begin with a state from elsewhere, write it with write_checkpoint() into an empty directory
///   first.
/// - If no segment can be made (disk full, read-only), the journal opens as failing(), and only the
///   state can be read.
/// - With kQuorum the directory has to be on a tmpfs; elsewhere it is an error.
/// - The caller has to hold the lock on the directory, because it is not checked here.
/// - `env`, `perms` and what `tree` needs must outlive the journal.
[[nodiscard]] tl::expected<std::unique_ptr<Journal>, JournalError> open_journal(
    Env& env, const JournalOptions& options, PermTable& perms, Tree& tree, RecoveryReport& report,
    std::function<void()> on_safe, const ReplayHook& replay = {});

/// A journal that refuses every record with `failure`, for a state that could not be written to the
/// directory. It is damaged(), its last_seq() is `last_seq`, and it does not use the disk.
[[nodiscard]] std::unique_ptr<Journal> make_refusing_journal(Env& env,
                                                             const JournalOptions& options,
                                                             Seq last_seq, IoError failure);

}  // namespace vxs::store
