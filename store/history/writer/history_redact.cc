// HistoryWriter: redacts values from existing commits.
#include <cerrno>
#include <sstream>

#include "protocol/path_glob.hh"
#include "store/base/byte_size.hh"
#include "store/base/result.hh"
#include "store/history/redact/history_rewrite.hh"
#include "store/history/writer/history_writer.hh"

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

Result<void> HistoryWriter::read_rules() {
  const auto is_rewritten = VXS_TRY(finish_rewrite(files_));
  const auto text = VXS_TRY(files_.read_state(kRulesFile));
  std::istringstream lines(text);
  for (std::string state, glob; lines >> state >> glob;) {
    rules_.push_back({glob, state == kPending && !is_rewritten});
  }
  redact(options_.redact);
  if (!is_rewritten) return {};
  VXS_TRY(write_rules());
  VXS_TRY(files_.remove("vxenstored/rewrite-state"));
  // Make the removal durable. If the file reappeared after a power failure, the rewrite would be
  // installed again and later commits would be lost.
  return files_.sync_directory(files_.path() + "/vxenstored");
}

Result<void> HistoryWriter::write_rules() {
  std::string text;
  for (const Rule& rule : rules_) text += (rule.pending ? "pending " : "done ") + rule.glob + '\n';
  return files_.write_state(kRulesFile, text);
}

void HistoryWriter::redact(std::vector<std::string> globs) {
  options_.redact = globs;
  for (const Rule& rule : rules_) globs.push_back(rule.glob);
  redaction_ = Redaction(std::move(globs));
}

Result<void> HistoryWriter::redact_history(const std::string& glob) {
  if (fatal_error_) return tl::unexpected(*fatal_error_);
  if (glob != protocol::kCredentialsRule && !protocol::is_path_glob(glob)) {
    return rejected("invalid path pattern '" + glob +
                    "': expected an absolute path, in which * matches within a component and ** "
                    "matches any number of components");
  }
  const std::uint64_t needed = compactor_->bytes_in_use();
  const std::uint64_t free = files_.env().space(files_.path()).free;
  if (free < needed) {
    return rejected("cannot rewrite the history: the new copy needs " + format_size(needed) +
                    " of disk space, but only " + format_size(free) + " is free");
  }
  std::erase_if(rules_, [&glob](const Rule& rule) { return rule.glob == glob; });
  rules_.push_back({glob, true});
  redact(options_.redact);
  rewrite_.reset();  // Restart any running rewrite, so that it includes this rule.
  redact_error_.clear();
  return write_rules();
}

bool HistoryWriter::is_redacting() const noexcept {
  return !fatal_error_ && !copy_ && redact_error_.empty() &&
         std::ranges::any_of(rules_, [](const Rule& rule) { return rule.pending; });
}

Result<void> HistoryWriter::run_redaction_step() {
  const auto run_step = [this]() -> Result<bool> {
    if (!rewrite_) {
      std::vector<std::string> globs;
      for (const Rule& rule : rules_) {
        if (rule.pending) globs.push_back(rule.glob);
      }
      rewrite_ = std::make_unique<HistoryRewrite>(files_, *objects_, *compactor_,
                                                  Redaction(std::move(globs)));
      VXS_TRY(rewrite_->open());
      (void)rewrite_->commits_since_last_call(stats_.commits);
    }
    const std::uint64_t new_commits = rewrite_->commits_since_last_call(stats_.commits);
    return rewrite_->step(std::clamp(2 * new_commits, kMinCommitsPerStep, kMaxCommitsPerStep));
  };
  const auto result = run_step();
  if (!result) {
    // Abandon the rewrite so that it does not block new records. The next writer retries it.
    rewrite_.reset();
    redact_error_ = result.error().message;
    deferred_error_ =
        Error{Error::Kind::kDamaged, 0, "cannot redact existing commits: " + redact_error_};
    // The last step may have failed after the rewrite was marked complete.
    const auto is_complete = VXS_TRY(finish_rewrite(files_));
    if (!is_complete) return {};
  } else if (!*result) {
    return {};
  }
  rewrite_.reset();
  // Records added since the last publish() are replayed from the journal.
  fatal_error_ =
      Error{Error::Kind::kIo, kRewritten, "the history was rewritten and must be reopened"};
  return {};
}

}  // namespace vxs::store
