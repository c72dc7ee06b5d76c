// HistoryWriter: redacts values from existing commits.
#include <cerrno>
#include <sstream>

#include "protocol/path_glob.hh"
#include "store/byte_size.hh"
#include "store/history/history_rewrite.hh"
#include "store/history/history_writer.hh"

namespace vxs::store {
namespace {

/// A file in vxenstored/ with one line per rule given to `vxs redact`: "pending GLOB" while the old
/// values are still in the history, and "done GLOB" afterwards.
constexpr std::string_view kRules = "redact-rules";
constexpr std::string_view kDue = "pending";
/// Bounds on the commits rewritten per step. New records wait while a step runs. Within these
/// bounds, a step rewrites twice as many commits as were added since the previous one, so that the
/// rewrite catches up.
constexpr std::uint64_t kFewestPerStep = 500;
constexpr std::uint64_t kMostPerStep = 5000;

}  // namespace

HistoryResult<void> HistoryWriter::read_rules() {
  const auto is_rewritten = finish_rewrite(files_);
  if (!is_rewritten) return tl::unexpected(is_rewritten.error());
  const auto text = files_.read_own(kRules);
  if (!text) return tl::unexpected(text.error());
  std::istringstream lines(*text);
  for (std::string state, glob; lines >> state >> glob;) {
    rules_.push_back({glob, state == kDue && !*is_rewritten});
  }
  redact(options_.redact);
  if (!*is_rewritten) return {};
  if (auto done = write_rules(); !done) return done;
  if (auto done = files_.remove("vxenstored/rewrite-state"); !done) return done;
  // Make the removal durable. If the file reappeared after a power failure, the rewrite would be
  // installed again and later commits would be lost.
  return files_.sync_directory(files_.path() + "/vxenstored");
}

HistoryResult<void> HistoryWriter::write_rules() {
  std::string text;
  for (const Rule& rule : rules_) text += (rule.due ? "pending " : "done ") + rule.glob + '\n';
  return files_.write_own(kRules, text);
}

void HistoryWriter::redact(std::vector<std::string> globs) {
  options_.redact = globs;
  for (const Rule& rule : rules_) globs.push_back(rule.glob);
  redaction_ = Redaction(std::move(globs));
}

HistoryResult<void> HistoryWriter::redact_history(const std::string& glob) {
  if (broken_) return tl::unexpected(*broken_);
  if (glob != protocol::kCredentialsRule && !protocol::is_path_glob(glob)) {
    return mismatch("invalid path pattern '" + glob +
                    "': expected an absolute path, in which * matches within a component and ** "
                    "matches any number of components");
  }
  const std::uint64_t needed = keeper_->bytes_in_use();
  const std::uint64_t free = files_.env().space(files_.path()).free;
  if (free < needed) {
    return mismatch("cannot rewrite the history: the new copy needs " + format_size(needed) +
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
  return !broken_ && !copy_ && redact_error_.empty() &&
         std::ranges::any_of(rules_, [](const Rule& rule) { return rule.due; });
}

HistoryResult<void> HistoryWriter::go_on_redacting() {
  const auto go_on = [this]() -> HistoryResult<bool> {
    if (!rewrite_) {
      std::vector<std::string> globs;
      for (const Rule& rule : rules_) {
        if (rule.due) globs.push_back(rule.glob);
      }
      rewrite_ = std::make_unique<HistoryRewrite>(files_, *objects_, *keeper_,
                                                  Redaction(std::move(globs)));
      if (auto done = rewrite_->open(); !done) return tl::unexpected(done.error());
      (void)rewrite_->made_since(stats_.commits);
    }
    const std::uint64_t came = rewrite_->made_since(stats_.commits);
    return rewrite_->step(std::clamp(2 * came, kFewestPerStep, kMostPerStep));
  };
  const auto done = go_on();
  if (!done) {
    // Abandon the rewrite so that it does not block new records. The next writer retries it.
    rewrite_.reset();
    redact_error_ = done.error().message;
    later_error_ = HistoryError{HistoryError::Kind::kDamaged, 0,
                                "cannot redact existing commits: " + redact_error_};
    // The last step may have failed after the rewrite was marked complete.
    const auto is_complete = finish_rewrite(files_);
    if (!is_complete) return tl::unexpected(is_complete.error());
    if (!*is_complete) return {};
  } else if (!*done) {
    return {};
  }
  rewrite_.reset();
  // Records added since the last publish() are replayed from the journal.
  broken_ = HistoryError{HistoryError::Kind::kIo, kWrittenAnew,
                         "the history was rewritten and must be reopened"};
  return {};
}

}  // namespace vxs::store
