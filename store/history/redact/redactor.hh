// Keeps the redaction rules, and redacts values from existing commits.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "store/base/result.hh"
#include "store/history/format/redaction.hh"
#include "store/history/git/object_store.hh"
#include "store/history/git/repository_files.hh"
#include "store/history/redact/history_rewrite.hh"
#include "store/history/retention/deferred_error.hh"
#include "store/history/retention/pack_compactor.hh"

namespace vxs::store {

/// Combines the configured rules with those that `vxs redact` added, which are stored in the
/// repository. An added rule is pending until the existing commits have been rewritten. Not
/// thread-safe.
class Redactor {
 public:
  /// `files` and `deferred_error` must outlive this object.
  Redactor(RepositoryFiles& files, DeferredError& deferred_error, std::vector<std::string> globs);

  /// Installs a completed rewrite, if there is one, and loads the added rules. Must be called
  /// before any object or ref is read. Errors: kIo, kDamaged.
  [[nodiscard]] Result<void> open();

  /// All rules that apply to new commits. The reference stays valid when the rules change.
  [[nodiscard]] const Redaction& redaction() const noexcept { return redaction_; }
  /// Replaces the configured rules. Existing commits do not change.
  void configure(std::vector<std::string> globs);
  /// Adds a pending rule. The rewrite needs `history_bytes` of free disk space. Errors: kRejected
  /// (nothing has changed), kIo.
  [[nodiscard]] Result<void> add_rule(const std::string& glob, std::uint64_t history_bytes);

  /// Starts a rewrite that deletes the expired commits, and also applies any pending rules.
  /// REQUIRES: !has_work().
  void expire(const AgeCutoff& cutoff);
  /// After a complete rewrite with a cutoff, returns a time that no change precedes.
  [[nodiscard]] std::optional<std::int64_t> oldest_time() const noexcept { return oldest_time_; }

  [[nodiscard]] bool has_pending_rules() const noexcept;
  /// Returns true if a rule or a cutoff is pending and the rewrite is not halted.
  [[nodiscard]] bool has_work() const noexcept {
    return halt_reason_.empty() && (cutoff_ || has_pending_rules());
  }
  /// Runs one step of the rewrite. `total_commits` counts the commits that the writer has added.
  /// Returns true once the new history is complete. The repository must then not be changed until
  /// a new Redactor has been opened. A failed rewrite is halted and reported as a deferred error.
  /// Every call must pass the same `objects` and `compactor`. REQUIRES: has_work().
  [[nodiscard]] Result<bool> step(ObjectStore& objects, const PackCompactor& compactor,
                                  std::uint64_t total_commits);
  /// The size of the new history so far.
  [[nodiscard]] std::uint64_t written_bytes() const noexcept {
    return rewrite_ ? rewrite_->bytes() : 0;
  }
  /// If not empty, why the rewrite is halted until the next writer is opened.
  [[nodiscard]] const std::string& halt_reason() const noexcept { return halt_reason_; }

 private:
  struct Rule {
    std::string glob;
    bool pending = false;
  };

  void update_redaction();
  Result<void> write_rules();
  Result<bool> continue_rewrite(ObjectStore& objects, const PackCompactor& compactor,
                                std::uint64_t total_commits);

  RepositoryFiles& files_;
  DeferredError& deferred_error_;
  std::vector<std::string> configured_globs_;
  std::vector<Rule> rules_;
  Redaction redaction_;
  std::unique_ptr<HistoryRewrite> rewrite_;
  std::uint64_t commits_at_last_step_ = 0;
  std::string halt_reason_;
  std::optional<AgeCutoff> cutoff_;
  std::optional<std::int64_t> oldest_time_;
};

}  // namespace vxs::store
