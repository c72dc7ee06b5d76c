// The Git history writer: turns journal records into commits of a bare repository that stock git
// can read at every instant (docs/git-layout.md; docs/architecture.md, "History").
//
// Threads: one thread uses a HistoryWriter (the history thread). No other writes to the repository.
#pragma once

#include <algorithm>
#include <cstdint>
#include <limits>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <unordered_map>
#include <utility>
#include <vector>

#include "store/history/commit_message.hh"
#include "store/history/commit_window.hh"
#include "store/history/conflict_ring.hh"
#include "store/history/domain_life.hh"
#include "store/history/fold_rate.hh"
#include "store/history/guest_share.hh"
#include "store/history/index_keeper.hh"
#include "store/history/object_store.hh"
#include "store/history/open_fold.hh"
#include "store/history/pack_keeper.hh"
#include "store/history/repository_files.hh"
#include "store/history/shadow_tree.hh"
#include "store/history/summary.hh"
#include "store/history/vm_names.hh"
#include "store/tree.hh"

namespace vxs::store {

class EpochCopy;
class HistoryRewrite;
class MinuteLine;

class HistoryWriter {
 public:
  HistoryWriter(Env& env, const HistoryOptions& options);
  ~HistoryWriter();
  HistoryWriter(const HistoryWriter&) = delete;
  HistoryWriter& operator=(const HistoryWriter&) = delete;
  /// Opens the repository; to be called once, first.
  [[nodiscard]] HistoryResult<void> open();

  /// Seq of the newest record visible in the repository (main's head, a gap mark, or a
  /// conflict/start noted with it); 0 if the repository has no commit.
  [[nodiscard]] Seq durable_seq() const noexcept { return durable_seq_; }
  /// Adds a record to the open pack; visible after publish(). A Seq at or below what it already
  /// holds is ignored (replay after a crash); otherwise records come in Seq order. The same records
  /// give the same commit ids where nothing is folded; what is folded depends also on the lag, on
  /// where publish() was called and on where the writer was opened. A published commit stays. An
  /// error while a fold is open cannot be repeated: every later call fails, a new writer helps.
  [[nodiscard]] HistoryResult<void> add(const Record& record);
  /// Replaces HistoryOptions::redact for the following records. Existing commits do not change.
  void redact(std::vector<std::string> globs);
  /// Keeps the values of these paths out of what comes next, and removes those that are there: the
  /// next calls of publish() and maintain() write the history anew, piece by piece, also after a
  /// death. At its end calls fail with the code kWrittenAnew: a new writer puts the new history in
  /// the old one's place. Errors: kMismatch says why it is refused, and nothing changed; kIo.
  [[nodiscard]] HistoryResult<void> redact_history(const std::string& glob);
  static constexpr int kWrittenAnew = -1;  ///< no errno
  /// True while maintain() has that to do; it may be called between any two records then.
  [[nodiscard]] bool is_redacting() const noexcept;
  /// How far behind the records that come next are, µs: above 0.5 s they are folded.
  void note_lag(std::int64_t lag_us) noexcept { lag_us_ = lag_us; }
  /// Guests that went beyond their share since the last call. Each is named once.
  [[nodiscard]] std::vector<DomId> take_beyond_share() { return share_.take_news(); }
  /// Writes the summary of what guests beyond their share did if it is due at `time_us`: for when
  /// no record says what time it is, and (kAtTheEnd) before an orderly end. True: there is
  /// something to publish.
  static constexpr std::int64_t kAtTheEnd = std::numeric_limits<std::int64_t>::max();
  [[nodiscard]] HistoryResult<bool> sum_up(std::int64_t time_us);
  /// True if the writer before this one died with a summary that was not written. Until complete()
  /// the tree lacks it, and records are applied as well as they fit.
  [[nodiscard]] bool lacks_summary() const noexcept { return lacks_summary_; }
  /// Makes up for it: `tree` is the state after record `seq`, with these domains. Call it when the
  /// records up to there were added, and none after.
  [[nodiscard]] HistoryResult<void> complete(const Tree& tree, Seq seq, std::int64_t time_us,
                                             std::span<const DomainLife> domains = {});
  /// True when the open pack is due (some thousand commits or its bytes).
  [[nodiscard]] bool pack_is_full() const noexcept;
  /// Makes everything added visible: pack, fsync, idx, fsync, rename pack, rename idx, fsync
  /// directory, refs. No-op when nothing is open. After an error it can be tried again, but with a
  /// pack above HistoryOptions::pack_bytes only by a new writer.
  [[nodiscard]] HistoryResult<void> publish();
  /// Writes one commit that carries the whole tree: after a gap (`from`..`to` records are missing
  /// because of `reason`), or as the orphan root of a new repository (no earlier commit). `tree` is
  /// only read. `domains`: those that were introduced and not released.
  [[nodiscard]] HistoryResult<void> add_snapshot(const Tree& tree, Seq seq, std::int64_t time_us,
                                                 Seq gap_from, Seq gap_to, std::uint64_t changes,
                                                 std::string_view reason,
                                                 std::span<const DomainLife> domains = {});
  /// The state began empty with `start`, which is added by it, and the records from `from` to the
  /// one before it are missing, if there were any: writes one commit that carries the empty tree
  /// and says why. Later records go on from there.
  [[nodiscard]] HistoryResult<void> begin_empty(const StartRecord& start, Seq from);
  /// Keeps a published commit and the ten minutes before it, also when their epoch goes: with
  /// commits of its own then, as many as the pins' part of the size has room for. Errors:
  /// kMismatch says why it is refused, and nothing changed; kIo, kDamaged.
  [[nodiscard]] HistoryResult<void> pin(const std::string& name, const ObjectId& commit);
  [[nodiscard]] HistoryResult<void> unpin(const std::string& name);
  /// Consolidates small packs: one bounded step; false when there is nothing to do.
  [[nodiscard]] HistoryResult<bool> maintain();
  /// No record comes any more, and everything is published: readers need not ask for more.
  void sign_off();
  /// There is nothing to do for a while: gives memory back that the next records cost again.
  void rest() noexcept;
  [[nodiscard]] HistoryStats stats() const;

 private:
  struct Head {
    ObjectId commit;  // null: main has no commit yet
    ObjectId tree;
    Seq seq = 0;
    std::int64_t time = 0;  // of its committer, s
  };
  /// A branch commit T on a transaction's base.
  struct Branch {
    ObjectId commit;
    CommitWindow::Found base;
  };

  void sign_on();
  [[nodiscard]] bool is_stopping() const noexcept {
    return options_.stopping != nullptr && options_.stopping->load(std::memory_order_relaxed);
  }
  HistoryResult<void> read_head();
  /// The commit is what main points to. Returns the host's boot that it names.
  HistoryResult<std::string> take_head(const ObjectId& id);
  HistoryResult<void> note_newest();
  /// For what is not needed to go on: the first error is maintain()'s to report.
  template <typename T>
  void report_later(const HistoryResult<T>& done) {
    if (!done && !later_error_) later_error_ = done.error();
  }
  // Of the repository's size (history_size.cc).
  HistoryResult<void> open_minutes();
  void follow_commit(const ObjectId& commit);
  /// So many at a time, as new records wait meanwhile, and the end of the daemon.
  static constexpr std::size_t kCommitsPerStep = 4000;
  HistoryResult<void> follow_minutes(std::size_t most);
  /// True: there was something to do, and may be more.
  HistoryResult<bool> go_on_to_size();
  /// Does nothing while main has commits that are not published.
  HistoryResult<void> hold_size();
  /// If one ends before this record.
  HistoryResult<void> end_epoch_before(Seq seq);
  HistoryResult<void> end_epoch();
  HistoryResult<void> go_on_from_minutes(Seq epoch);
  HistoryResult<void> drop_epochs();
  // Of an epoch above the size, as an earlier version leaves it: its newest part is copied first.
  HistoryResult<void> read_shortened();
  HistoryResult<void> begin_to_shorten(Seq epoch, double share);
  /// What is damaged must not keep the epoch from going: all of it goes.
  HistoryResult<void> give_up_shortening(const HistoryError& error);
  /// Of the copy of an epoch's part, or of a pin.
  HistoryResult<void> go_on_copying();
  // Of values that are to go (history_redact.cc).
  HistoryResult<void> read_rules();
  HistoryResult<void> write_rules();
  HistoryResult<void> go_on_redacting();
  // Of pins (history_pins.cc).
  void pin_crash(DomId domid, Seq seq);
  HistoryResult<void> publish_crashes();
  HistoryResult<void> remove_pin(const std::string& name);
  /// Begins a copy if a pin has a part of the epoch, and no commits of its own.
  HistoryResult<void> begin_to_pin(Seq epoch);
  /// What is damaged must not keep the epoch from going.
  HistoryResult<void> give_up_pin(const HistoryError& error);
  HistoryResult<void> end_pinning(const ObjectId& end);
  [[nodiscard]] std::uint64_t bytes_of_pins(bool with_crashes) const;
  /// Lets go of copies that were not finished.
  HistoryResult<void> drop_unpinned();
  HistoryResult<void> forget_conflicts(Seq up_to);
  HistoryResult<void> drop_epoch(Seq epoch);
  HistoryResult<void> drop_unused_lines();
  HistoryResult<void> ready_shadow();
  HistoryResult<void> add_commit(const CommitRecord& record);
  HistoryResult<void> fold(const CommitRecord& record, const MessageParts& parts, unsigned most,
                           bool loosely);
  HistoryResult<void> close_fold();
  /// For what was written since the last call: one record of each, which cost so much compared with
  /// each other.
  void charge(std::span<const DomId> domains, std::span<const std::uint64_t> costs);
  void charge(DomId domid);
  // Of guests beyond their share (history_share.cc).
  HistoryResult<void> read_beyond_share();
  HistoryResult<void> note_beyond_share();
  HistoryResult<void> hold_back(const CommitRecord& record);
  /// Of all that waits, or a part of it.
  HistoryResult<void> write_summary(Summary& summary, std::int64_t time_us);
  void commit_summary(const Summary& summary, const ObjectId& tree);
  [[nodiscard]] std::string left_out_text(std::string_view path, std::string_view value);
  /// The whole tree as a tree of the repository, which the shadow is from now on.
  HistoryResult<ObjectId> take_tree(const Tree& tree, Seq seq, std::span<const DomainLife> domains);
  HistoryResult<void> add_conflict(const ConflictRecord& record);
  HistoryResult<void> add_start(const StartRecord& record);
  /// A domain was introduced, shut down, resumed or released: its file, and a commit.
  HistoryResult<void> add_state(const StateRecord& record);
  /// Records of another boot keep the host's name that the newest commit has. So a host that goes
  /// on with a shared store's history makes the commits that the host before it made.
  void begin_boot(std::string_view id);
  HistoryResult<void> add_record(const Record& record);
  HistoryResult<void> add_splits(Seq seq, std::int64_t time_us);
  /// On main, by the daemon, with a message of its own.
  void add_own(const ObjectId& tree, Seq seq, std::int64_t time_us, const std::string& message);
  HistoryResult<Branch> write_branch(const CommitWindow::Found& base,
                                     std::span<const Change> changes, MessageParts parts);
  ObjectId write_commit(const ObjectId& tree, std::span<const ObjectId> parents,
                        std::string_view author, std::int64_t time_us, std::string_view message);
  void advance(const ObjectId& commit, const ObjectId& tree, Seq seq, std::int64_t time_us,
               Seq first_seq = 0);
  /// Applies the changes to a tree and says what the message shows of them.
  HistoryResult<std::vector<ShownChange>> apply_all(ShadowTree& tree,
                                                    std::span<const Change> changes, Seq seq,
                                                    bool loosely, bool with_values);
  HistoryResult<std::string> show(std::string_view path, const StoredValue& value);
  void remember(const StoredValue& stored, std::string_view value);
  std::string author_of(const MessageParts& parts) const;
  HistoryResult<void> load_conflicts();
  HistoryResult<void> publish_conflicts();

  /// Values of these paths are kept out, and the old ones are removed if that is still due.
  struct Rule {
    std::string glob;
    bool due = false;
  };

  HistoryOptions options_;
  Redaction redaction_;
  std::vector<Rule> rules_;
  std::string redact_error_;  // why the old values stay until there is another writer
  RepositoryFiles files_;
  std::string host_;
  std::string boot_id_;
  std::string noted_;  ///< the line that the file `last-seq` has for main's head
  std::unique_ptr<ObjectStore> objects_;
  std::unique_ptr<ShadowTree> shadow_;
  std::unique_ptr<VmNames> names_;
  const std::function<std::string(DomId)> name_of_ = [this](DomId id) { return names_->of(id); };
  std::unique_ptr<CommitWindow> window_;
  std::unique_ptr<PackKeeper> keeper_;
  std::unique_ptr<IndexKeeper> index_;
  std::unique_ptr<MinuteLine> minutes_;
  std::unique_ptr<EpochCopy> copy_;  // of pinned_, or of the newest part of shortened_
  std::unique_ptr<HistoryRewrite> rewrite_;
  std::string pinned_;                                     // a pin; "": none
  Seq shortened_ = 0;                                      // an epoch
  std::vector<std::pair<std::string, ObjectId>> crashes_;  // pins that wait for publish()
  ConflictRing ring_;
  FoldRate rate_;
  OpenFold fold_;
  GuestShare share_;
  Summary summary_;
  Summary touched_;  // what the record that is being added needs of it
  bool lacks_summary_ = false;
  std::string beyond_share_;      // as the file has it
  std::uint64_t pack_bytes_ = 0;  // before the open fold, or the record that is being added
  std::int64_t lag_us_ = 0;
  std::optional<HistoryError> broken_;  // an open fold was lost: only a new writer goes on
  Head head_;
  Seq last_added_ = 0;
  Seq durable_seq_ = 0;
  std::uint64_t open_commits_ = 0;
  std::int64_t open_since_ = 0;  // when the first of them was made, s
  bool shadow_ready_ = false;
  bool main_moved_ = false;
  bool ring_loaded_ = false;
  bool ring_changed_ = false;
  std::unordered_map<ObjectId, std::string, ObjectIdHash> shown_;
  std::string scratch_;
  std::optional<HistoryError> later_error_;  // until maintain() reports it
  HistoryStats stats_;
};

/// Opens or creates the repository; removes stale locks and temporary files of our own. kDamaged
/// when the head cannot be read.
[[nodiscard]] HistoryResult<std::unique_ptr<HistoryWriter>> open_history_writer(
    Env& env, const HistoryOptions& options);

}  // namespace vxs::store
