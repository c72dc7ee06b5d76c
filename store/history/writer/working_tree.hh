// The tree from which the next commit on `main` is made, and the only code that appends to `main`.
//
// There are two ways to change the tree. add_to_squash() applies a record and leaves its commit
// open for further records. Everything else needs a Draft, which only begin() provides.
//
// Invariants:
//
// 1. Outside a draft, the tree is that of the head plus the open squashed commit. If a draft is
//    abandoned with changes, the head's tree is loaded again before the next use.
// 2. No squashed commit is open during a draft, because begin() closes it. Commits are therefore in
//    the order of their records, and none holds a change that its message does not describe.
// 3. Draft::append() writes every commit on `main`.
// 4. The cost of a commit is the growth of the pack during its own draft or records, without the
//    watch log, which the watchers have paid for.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <span>
#include <string>
#include <string_view>

#include "store/base/result.hh"
#include "store/history/format/domain_file.hh"
#include "store/history/format/message_parts.hh"
#include "store/history/format/redaction.hh"
#include "store/history/git/object_store.hh"
#include "store/history/git/repository_files.hh"
#include "store/history/refs/branches.hh"
#include "store/history/shadow/shadow_tree.hh"
#include "store/history/shadow/vm_names.hh"
#include "store/history/writer/change_formatter.hh"
#include "store/history/writer/history_options.hh"
#include "store/history/writer/history_quota.hh"
#include "store/history/writer/pack_meter.hh"
#include "store/history/writer/pending_squash.hh"
#include "store/history/writer/squash_policy.hh"
#include "store/history/writer/watch_log_writer.hh"
#include "store/state/record.hh"
#include "store/tree/tree.hh"

namespace vxs::store {

/// Methods that return a Result fail with kIo or kDamaged, or with kRejected if a change is
/// inconsistent with the tree. Not thread-safe.
class WorkingTree {
 public:
  class Draft;

  /// The references must outlive the WorkingTree.
  struct Dependencies {
    RepositoryFiles& files;
    ObjectStore& objects;
    Branches& branches;
    const Redaction& redaction;
    HistoryQuota& quota;
    SquashPolicy& squash_policy;
    /// Examines the store, of which this tree lacks the deferred changes.
    const HasValue& store_has_value;
    /// Called whenever the head's tree has been loaded.
    std::function<Result<void>()> on_load;
  };
  /// The changes of one record, and the fields of their commit message.
  struct Edit {
    std::span<const Change> changes;
    MessageParts parts;
    bool best_effort = false;  ///< The tree may lack nodes that the changes expect.
  };

  WorkingTree(Dependencies deps, const HistoryOptions& options);
  WorkingTree(const WorkingTree&) = delete;
  WorkingTree& operator=(const WorkingTree&) = delete;

  /// Loads the head's tree, unless it is loaded already.
  [[nodiscard]] Result<void> load();
  /// Makes the next load() read the head's tree again. REQUIRES: no squashed commit is open.
  void unload() noexcept;

  // These queries include the open squashed commit; see ShadowTree. REQUIRES: load().
  [[nodiscard]] Result<bool> contains(std::string_view path);
  [[nodiscard]] Result<bool> has_value(std::string_view path, std::string_view value) {
    return shadow_.has_value(path, value);
  }
  [[nodiscard]] Result<bool> has_recorded_value(std::string_view path) {
    return shadow_.has_recorded_value(path);
  }
  [[nodiscard]] Result<bool> is_already_omitted(std::string_view path, std::string_view value) {
    return shadow_.is_already_omitted(path, value);
  }
  [[nodiscard]] Result<std::string> read_file(std::string_view git_path) {
    return shadow_.read_file(git_path);
  }
  [[nodiscard]] std::string vm_name(DomId domid) { return vm_names_.lookup(domid); }
  /// Returns the message fields that all kinds of record have.
  [[nodiscard]] MessageParts describe(Seq seq, std::int64_t time_us, const Origin& origin) const;
  [[nodiscard]] std::string format_author(const MessageParts& parts);
  [[nodiscard]] std::string format_omitted_value(const Change& change) {
    return formatter_.format_omitted_value(change.path, change.value);
  }

  /// Closes the squashed commit, loads the tree and starts a draft.
  [[nodiscard]] Result<Draft> begin();
  /// Adds a record to the squashed commit, and closes that if it has `max_records` or is full.
  /// REQUIRES: load(), and `main` has a commit.
  [[nodiscard]] Result<void> add_to_squash(Edit edit, const Payer& payer, unsigned max_records);
  /// Writes the open squashed commit, if there is one, and charges its payers.
  [[nodiscard]] Result<void> close_squash();

  /// The time of the last record, or of a later commit by the daemon.
  [[nodiscard]] std::int64_t time_us() const noexcept { return time_us_; }
  /// Call this before each record.
  [[nodiscard]] Result<void> set_time(std::int64_t time_us);

  /// Call this if a record has failed, and may have been applied in part. The error is fatal if a
  /// squashed commit is open, because its records cannot be separated from the failed one.
  void abandon_record(const Error& error);
  /// Notes that `error` has lost changes that were already accepted, and returns it.
  [[nodiscard]] tl::unexpected<Error> make_fatal(const Error& error);
  [[nodiscard]] const std::optional<Error>& fatal_error() const noexcept { return fatal_error_; }

  [[nodiscard]] WatchLogWriter& watch_log() noexcept { return watch_log_; }
  /// Reduces the directory cache to its limit, unless a squashed commit is open.
  void trim_cache();
  void release_memory() noexcept { formatter_.release_memory(); }
  [[nodiscard]] std::size_t cache_usage() const noexcept { return shadow_.memory(); }
  /// The number of records that share a commit with others.
  [[nodiscard]] std::uint64_t squashed_records() const noexcept { return squashed_records_; }

 private:
  /// Sets the changes of `parts`, and checks their backends against the store.
  void set_changes(MessageParts& parts, std::span<const FormattedChange> changes) const;
  /// Charges a commit of `bytes` to the commit rates of `payers`, which has one entry per record,
  /// and to their history quotas in proportion to `weights`.
  void charge(std::uint64_t bytes, std::span<const Payer> payers,
              std::span<const std::uint64_t> weights);

  const Dependencies deps_;
  const std::size_t cache_bytes_;
  const bool records_watches_;
  ChangeFormatter formatter_;
  ShadowTree shadow_;
  bool is_current_ = false;  // shadow_ is the head's tree plus squash_.
  VmNames vm_names_;
  const std::function<std::string(DomId)> lookup_vm_name_ =
      std::bind_front(&VmNames::lookup, &vm_names_);
  WatchLogWriter watch_log_;
  PendingSquash squash_;
  std::uint64_t squash_bytes_ = 0;  // The bytes that the records of squash_ have added to the pack.
  std::uint64_t squashed_records_ = 0;
  std::int64_t time_us_ = 0;
  std::optional<Error> fatal_error_;
};

/// Permission to change the working tree and to append commits: change, flush() and append(). Use
/// one draft at a time, and do not keep it beyond the function that began it.
class WorkingTree::Draft {
 public:
  struct Commit {
    ObjectId tree;
    Seq seq = 0;
    std::int64_t time_us = 0;
    std::string author{};  ///< Empty for the daemon.
    std::string message;
    ObjectId merged{};  ///< The second parent, if any.
    Seq first_seq = 0;  ///< The first record of a squashed commit.
  };

  /// Gives access to the nodes, and forgets the cached names of VMs.
  [[nodiscard]] ShadowTree& edit_nodes();
  /// See ShadowTree::write_file().
  [[nodiscard]] Result<void> write_file(std::string_view git_path, std::string_view text);
  /// Empties the tree, apart from the watch log.
  [[nodiscard]] Result<void> clear();
  /// Replaces the nodes and the domains' files with the state after record `seq`. The values of
  /// over-quota guests are omitted.
  [[nodiscard]] Result<void> import_tree(const Tree& tree, Seq seq,
                                         std::span<const DomainSnapshot> domains);

  /// Writes the changes to the open pack, and returns the root.
  [[nodiscard]] Result<ObjectId> flush();
  /// Like flush(), but first adds the pending watch events. The root must then be committed.
  [[nodiscard]] Result<ObjectId> flush_with_watches();

  /// Writes a commit and makes it the head of `main`. REQUIRES: the changes have been flushed.
  void append(const Commit& commit);
  /// Appends a commit by the daemon, which also sets Branches::last_seq() and time_us().
  void append_by_daemon(const ObjectId& tree, Seq seq, std::int64_t time_us, std::string message);
  /// Applies and appends one record. If it is a transaction and `base` is not the head, the commit
  /// merges the result of write_transaction().
  [[nodiscard]] Result<void> append_record(Edit edit,
                                           const std::optional<CommitWindow::Match>& base);
  /// Splits each directory that has grown too large into buckets, with one commit per directory.
  [[nodiscard]] Result<void> append_splits(Seq seq, std::int64_t time_us);
  /// Writes a transaction's commit on its base (T in docs/reference/git-format.md), and returns its
  /// ID. Changes neither the working tree nor a branch.
  [[nodiscard]] Result<ObjectId> write_transaction(const CommitWindow::Match& base, Edit edit);

  /// The cost of the draft so far, in bytes.
  [[nodiscard]] std::uint64_t bytes() const noexcept { return meter_.bytes(); }
  /// Charges bytes() to the payer's commit rate and history quota.
  void charge(const Payer& payer);

 private:
  friend class WorkingTree;
  explicit Draft(WorkingTree& owner) noexcept : owner_(owner), meter_(owner.deps_.objects) {}
  /// Returns the shadow tree for a change, after which it no longer matches the head.
  [[nodiscard]] ShadowTree& modify() noexcept;

  WorkingTree& owner_;
  PackMeter meter_;
};

}  // namespace vxs::store
