// Rewrites the entire history with selected values redacted, or without the expired commits. The
// new history is built next to the existing one and then replaces it (docs/reference/git-format.md,
// "Redaction").
#pragma once

#include <deque>
#include <map>
#include <optional>
#include <string>
#include <unordered_map>
#include <unordered_set>
#include <utility>
#include <vector>

#include "store/base/result.hh"
#include "store/history/format/redaction.hh"
#include "store/history/git/commit_object.hh"
#include "store/history/redact/tree_redactor.hh"
#include "store/history/retention/age_limit.hh"
#include "store/history/retention/commit_copier.hh"
#include "store/history/retention/pack_group_finder.hh"

namespace vxs::store {

/// Incrementally rewrites every commit that is reachable from a ref, parents first. Each commit
/// stays in its pack group; a commit that is in several groups is written to the one that expires
/// last. The old history is not modified until finish_rewrite(). After an error, the object must be
/// discarded.
class HistoryRewrite final : private CommitCopier::Handler {
 public:
  /// `files`, `objects` and `compactor` must outlive this object.
  HistoryRewrite(RepositoryFiles& files, ObjectStore& objects, const PackCompactor& compactor,
                 Redaction redaction);

  /// Leaves out the commits that have expired, and the refs that point to them. In each chain, the
  /// newest expired commit becomes a snapshot without a parent. Call it before the first step().
  void set_cutoff(const AgeCutoff& cutoff) noexcept { cutoff_ = cutoff; }
  /// The time of the oldest commit so far that has not expired, in seconds since the Unix epoch.
  [[nodiscard]] std::optional<std::int64_t> oldest_time() const noexcept { return oldest_time_; }

  /// Creates the staging directory for the new packs. Errors: kIo.
  [[nodiscard]] Result<void> open();
  /// Reads or writes up to `max_commits` commits. Returns true once the new history contains all
  /// published commits and is ready for finish_rewrite(). Errors: kDamaged, kIo.
  [[nodiscard]] Result<bool> step(std::size_t max_commits);
  /// Returns the number of bytes written so far.
  [[nodiscard]] std::uint64_t bytes() const noexcept { return bytes_ + pack_.bytes(); }

 private:
  struct RewrittenCommit {
    ObjectId commit, tree;  // The new commit and the original tree.
  };
  struct Ref {
    std::string name;
    ObjectId commit;
  };

  /// Rescans the refs and queues those that have not been rewritten. Returns true if there are any.
  Result<bool> scan_refs();
  /// Returns the name that a ref has in the new history, and records it in renamed_groups_.
  std::string new_ref_name(const std::string& name, std::string_view message);
  Result<CommitCopier::Selection> select(const ObjectId& id,
                                         const Result<ParsedCommit>& commit) override;
  Result<void> copy(const ObjectId& id) override;
  Result<void> write_commit(const ObjectId& id, const std::string& text, const ParsedCommit& commit,
                            std::string_view branch_message);
  /// Returns true if the ref "refs/`name`", which points to `commit`, must be left out.
  bool is_expired_ref(const std::string& name, const ParsedCommit& commit);
  Result<void> write_snapshot(const ObjectId& id, const ParsedCommit& commit);
  Result<void> choose_pack(const ObjectId& id);
  void record_rewritten(const ObjectId& id, const RewrittenCommit& rewritten);
  Result<void> flush();
  Result<void> finish();

  RepositoryFiles& files_;
  RepositoryFiles staging_files_;
  ObjectStore& objects_;
  PackGroupFinder finder_;
  Redaction redaction_;
  TreeRedactor tree_redactor_;
  AgeCutoff cutoff_;
  std::optional<std::int64_t> oldest_time_;
  PackBuilder pack_;
  std::string pack_group_;  // Pack group of pack_.
  std::vector<std::string> packs_;
  std::uint64_t bytes_ = 0;  // Total size of packs_.
  std::vector<Ref> refs_;
  // The new pack groups of the crash pins that were named after a VM whose name is now hidden.
  std::map<std::string, std::string> renamed_groups_;
  std::vector<ObjectId> tips_;  // Stack of ref tips that have not been walked yet.
  CommitCopier copier_;
  // Rewritten commits by original ID. An individual commit is evicted once it is too old to be the
  // base of a transaction, unless a ref needs it.
  std::unordered_map<ObjectId, RewrittenCommit, ObjectIdHash> rewritten_;
  std::unordered_set<ObjectId, ObjectIdHash> referenced_commits_;
  std::deque<ObjectId> eviction_order_;
  std::string scratch_, branch_;
};

/// If a completed rewrite exists, installs it and deletes every object of the old history. Must be
/// called before any other access to the repository. If it is interrupted by an error or a crash,
/// the next call resumes the work. Returns true if a rewrite was installed. Otherwise removes the
/// remains of any incomplete rewrite and returns false. Errors: kIo, kDamaged.
[[nodiscard]] Result<bool> finish_rewrite(RepositoryFiles& files);

}  // namespace vxs::store
