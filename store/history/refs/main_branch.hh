// The writer's view of `main`: its head, and the position in the journal that it has reached.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <span>
#include <string>
#include <string_view>

#include "protocol/ids.hh"
#include "store/base/result.hh"
#include "store/history/git/object_store.hh"
#include "store/history/git/repository_files.hh"
#include "store/history/refs/commit_window.hh"

namespace vxs::store {

/// New commits go into the open pack and become visible in publish(). Not thread-safe.
class MainBranch {
 public:
  struct Head {
    ObjectId commit;  ///< Null if `main` has no commits yet.
    ObjectId tree;
    Seq seq = 0;
    std::int64_t time = 0;  ///< Committer time, in seconds.
  };
  using Observer = std::function<void(const Head&)>;

  /// `host` and `boot_id` identify the running daemon. advance() calls `observer` with each new
  /// head. `files` and `objects` must outlive this object.
  MainBranch(RepositoryFiles& files, ObjectStore& objects, std::string host, std::string boot_id,
             Observer observer);

  /// Finds the position that the previous writer reached. Errors: kIo, kDamaged, kRejected (another
  /// program wrote the head).
  [[nodiscard]] Result<void> open();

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
  /// Returns the base commit of a transaction that started after record `seq`. REQUIRES: `main` has
  /// a commit. Error: kIo.
  [[nodiscard]] Result<CommitWindow::Match> find_base(Seq seq) { return window_->find(seq); }

  [[nodiscard]] bool has_unpublished_commits() const noexcept { return has_unpublished_commits_; }
  /// Updates the ref, and saves the position if it is later than `durable_seq`. REQUIRES: the pack
  /// with the new commits has been published. Error: kIo, after which the call can be retried.
  [[nodiscard]] Result<void> publish(Seq durable_seq);
  /// Points `main` at the published commit `tip`, which must have the tree of the head. Call
  /// save_last_seq() afterwards. Errors: kIo, kDamaged.
  [[nodiscard]] Result<void> restart_at(const ObjectId& tip);
  /// Saves the position in vxenstored/last-seq, so that the next start can read it without opening
  /// the object database. Error: kIo.
  [[nodiscard]] Result<void> save_last_seq();
  void release_memory() noexcept { std::string().swap(scratch_); }

 private:
  /// Makes commit `id` the head and returns its boot ID.
  Result<std::string> load_head(const ObjectId& id);

  RepositoryFiles& files_;
  ObjectStore& objects_;
  const std::string own_host_, own_boot_id_;
  const Observer observer_;
  std::string host_, boot_id_;
  Head head_;
  std::optional<CommitWindow> window_;  // Always set; restart_at() replaces it.
  Seq last_added_seq_ = 0;
  std::string last_seq_line_;  // The line for the head in the `last-seq` file.
  bool has_unpublished_commits_ = false;
  std::string scratch_;
};

}  // namespace vxs::store
