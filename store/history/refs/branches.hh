// The writer's view of `main` and `failed`: their heads, and the position in the journal that they
// have reached. Both only ever fast-forward.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <string_view>

#include "protocol/ids.hh"
#include "store/base/result.hh"
#include "store/history/format/epochs.hh"
#include "store/history/git/object_store.hh"
#include "store/history/git/repository_files.hh"
#include "store/history/refs/commit_window.hh"
#include "store/state/record.hh"

namespace vxs::store {

/// New commits go into the open pack and become visible in publish(). Not thread-safe.
class Branches {
 public:
  struct Head {
    ObjectId commit;  ///< Null if `main` has no commits yet.
    ObjectId tree;    ///< Also null if damage has destroyed the commit.
    Seq seq = 0;
    std::int64_t time = 0;         ///< Committer time, in seconds.
    std::int64_t latest_time = 0;  ///< See ParsedCommit.
  };
  using Observer = std::function<void(BranchIndex, const ObjectId& commit, std::int64_t time_us)>;

  /// `host` and `boot_id` identify the running daemon. `observer` is called with each new
  /// head. `files` and `objects` must outlive this object.
  Branches(RepositoryFiles& files, ObjectStore& objects, std::string host, std::string boot_id,
           Observer observer);

  /// Finds the position that the previous writer reached. Errors: kIo, kDamaged, kRejected (another
  /// program wrote the head).
  [[nodiscard]] Result<void> open(const Epoch& current);

  [[nodiscard]] BranchHeads heads() const noexcept { return {head_.commit, failed_}; }
  /// The head of `main`.
  [[nodiscard]] const Head& head() const noexcept { return head_; }
  /// The last record that was added. It is newer than the head if it produced no commit on `main`.
  [[nodiscard]] Seq last_seq() const noexcept { return last_added_seq_; }
  void set_last_seq(Seq seq) noexcept { last_added_seq_ = seq; }
  /// The host name and the boot ID for the next commit.
  [[nodiscard]] const std::string& host() const noexcept { return host_; }
  [[nodiscard]] const std::string& boot_id() const noexcept { return boot_id_; }
  /// Sets the boot ID for the following commits. Records from another boot keep the host name of
  /// the newest commit, so that a host that takes over an HA store produces the same commits as the
  /// previous leader.
  void set_boot_id(std::string_view id);
  /// Sets the boot ID of the running daemon for the following commits.
  void use_own_boot_id() { set_boot_id(own_boot_id_); }

  /// Adds a commit object to the open pack and returns its ID. Does not move the head.
  ObjectId write_commit(const ObjectId& tree, std::span<const ObjectId> parents,
                        std::string_view author, std::int64_t time_us, std::string_view message);
  /// Makes `commit` the head. For a squashed commit, `first_seq` is its first record.
  void advance(const ObjectId& commit, const ObjectId& tree, Seq seq, std::int64_t time_us,
               Seq first_seq = 0);
  /// Appends the commit of a failed transaction to `failed`, unless record `seq` is already there.
  void add_failed(const ObjectId& transaction, Seq seq, std::int64_t time_us);
  /// Notes on `failed` that a guest's transaction is omitted, unless a marker in this epoch already
  /// covers it. See kOmissionPeriodUs.
  void omit_failed(const AttemptRecord& record, std::string_view reason);
  /// Appends a commit without a transaction to `failed`, as its root or to replace a destroyed
  /// head.
  void add_failed_marker(std::int64_t time_us);
  /// Returns the base commit of a transaction that started after record `seq`. REQUIRES: `main` has
  /// a commit. Error: kIo.
  [[nodiscard]] Result<CommitWindow::Match> find_base(Seq seq) { return window_->find(seq); }

  [[nodiscard]] bool has_unpublished_commits() const noexcept { return heads() != published_; }
  /// Updates the refs, and saves the position if it is later than `durable_seq`. REQUIRES: the pack
  /// with the new commits has been published. Error: kIo, after which the call can be retried.
  [[nodiscard]] Result<void> publish(Seq durable_seq);
  /// Makes the head the base of all transactions that started earlier, because an epoch must not
  /// depend on the commits before it.
  void start_epoch();
  void release_memory() noexcept { std::string().swap(scratch_); }

 private:
  Result<void> load_head();
  /// Makes `commit` the head of `failed` if it is readable and newer than the current one.
  Result<void> load_failed(const ObjectId& commit);
  void advance_failed(std::span<const ObjectId> parents, std::int64_t time_us,
                      std::string_view message);

  RepositoryFiles& files_;
  ObjectStore& objects_;
  const std::string own_host_, own_boot_id_;
  const Observer observer_;
  std::string host_, boot_id_;
  Head head_;
  std::optional<CommitWindow> window_;  // Set by open().
  Seq last_added_seq_ = 0;
  std::string last_seq_line_;  // The line for the head in the `last-seq` file.
  ObjectId failed_;
  Seq failed_seq_ = 0;
  std::map<DomId, std::int64_t> omission_times_;  // The time of the last marker for each guest.
  BranchHeads published_{};
  Seq published_head_seq_ = 0;
  std::string scratch_;
};

}  // namespace vxs::store
