#include "store/history/redact/redactor.hh"

#include <algorithm>
#include <string_view>
#include <utility>

#include "protocol/credentials.hh"
#include "protocol/path_glob.hh"
#include "store/base/byte_size.hh"
#include "store/base/text.hh"

namespace vxs::store {
namespace {

/// A file in vxenstored/ with one line per rule given to `vxs redact`: "pending GLOB" while the old
/// values are still in the history, and "done GLOB" afterwards.
constexpr std::string_view kRulesFile = "redact-rules";
constexpr std::string_view kPending = "pending";
/// Bounds on the number of commits rewritten per step. New records wait while a step runs. Within
/// these bounds, a step rewrites twice as many commits as were added since the previous step, so
/// that the rewrite catches up.
constexpr std::uint64_t kMinCommitsPerStep = 500;
constexpr std::uint64_t kMaxCommitsPerStep = 5000;

}  // namespace

Redactor::Redactor(RepositoryFiles& files, DeferredError& deferred_error,
                   std::vector<std::string> globs)
    : files_(files), deferred_error_(deferred_error) {
  configure(std::move(globs));
}

Result<void> Redactor::open() {
  const auto is_rewritten = VXS_TRY(finish_rewrite(files_));
  const auto text = VXS_TRY(files_.read_state(kRulesFile));
  const auto words = split_words(text);  // pairs of a state and a glob
  for (std::size_t i = 0; i + 1 < words.size(); i += 2) {
    rules_.push_back({std::string(words[i + 1]), words[i] == kPending && !is_rewritten});
  }
  update_redaction();
  if (!is_rewritten) return {};
  VXS_TRY(write_rules());
  VXS_TRY(files_.remove("vxenstored/rewrite-state"));
  // Make the removal durable. If the file reappeared after a power failure, the rewrite would be
  // installed again and later commits would be lost.
  return files_.sync_directory(files_.path() + "/vxenstored");
}

Result<void> Redactor::write_rules() {
  std::string text;
  for (const Rule& rule : rules_) text += (rule.pending ? "pending " : "done ") + rule.glob + '\n';
  return files_.write_state(kRulesFile, text);
}

void Redactor::configure(std::vector<std::string> globs) {
  configured_globs_ = std::move(globs);
  update_redaction();
}

void Redactor::update_redaction() {
  std::vector<std::string> globs = configured_globs_;
  for (const Rule& rule : rules_) globs.push_back(rule.glob);
  redaction_ = Redaction(std::move(globs));
}

Result<void> Redactor::add_rule(const std::string& glob, std::uint64_t history_bytes) {
  if (glob != protocol::kCredentialsRule && !protocol::is_path_glob(glob)) {
    return rejected("invalid path pattern '" + glob +
                    "': expected an absolute path, in which * matches within a component and ** "
                    "matches any number of components");
  }
  const std::uint64_t free = files_.env().space(files_.path()).free;
  if (free < history_bytes) {
    return rejected("cannot rewrite the history: the new copy needs " + format_size(history_bytes) +
                    " of disk space, but only " + format_size(free) + " is free");
  }
  std::erase_if(rules_, [&glob](const Rule& rule) { return rule.glob == glob; });
  rules_.push_back({glob, true});
  update_redaction();
  rewrite_.reset();  // Restart any running rewrite, so that it includes this rule.
  halt_reason_.clear();
  return write_rules();
}

void Redactor::expire(const AgeCutoff& cutoff) {
  cutoff_ = cutoff;
  halt_reason_.clear();
}

bool Redactor::has_pending_rules() const noexcept {
  return std::ranges::any_of(rules_, &Rule::pending);
}

Result<bool> Redactor::step(ObjectStore& objects, const PackCompactor& compactor,
                            std::uint64_t total_commits) {
  const auto is_complete = continue_rewrite(objects, compactor, total_commits);
  if (is_complete && !*is_complete) return false;
  if (is_complete && cutoff_) {
    // If the clock was set back, a time in the future would cause one rewrite after another.
    oldest_time_ = std::min(rewrite_->oldest_time().value_or(cutoff_->time), cutoff_->now);
  }
  rewrite_.reset();
  if (is_complete) return true;
  // Abandon the rewrite so that it does not block new records. The next writer retries it.
  halt_reason_ = is_complete.error().message;
  const std::string task =
      has_pending_rules() ? "redact existing commits" : "delete the commits that exceed max-age";
  deferred_error_.report_damage("cannot " + task + ": " + halt_reason_);
  // The last step may have failed after the rewrite was marked complete.
  return finish_rewrite(files_);
}

Result<bool> Redactor::continue_rewrite(ObjectStore& objects, const PackCompactor& compactor,
                                        std::uint64_t total_commits) {
  if (!rewrite_) {
    std::vector<std::string> globs;
    for (const Rule& rule : rules_) {
      if (rule.pending) globs.push_back(rule.glob);
    }
    rewrite_ =
        std::make_unique<HistoryRewrite>(files_, objects, compactor, Redaction(std::move(globs)));
    if (cutoff_) rewrite_->set_cutoff(*cutoff_);
    VXS_TRY(rewrite_->open());
    commits_at_last_step_ = total_commits;
  }
  const std::uint64_t new_commits =
      total_commits - std::exchange(commits_at_last_step_, total_commits);
  return rewrite_->step(std::clamp(2 * new_commits, kMinCommitsPerStep, kMaxCommitsPerStep));
}

}  // namespace vxs::store
