// Values that are removed from the history that is there.
#include <cerrno>
#include <sstream>

#include "protocol/path_glob.hh"
#include "store/byte_size.hh"
#include "store/history/history_rewrite.hh"
#include "store/history/history_writer.hh"

namespace vxs::store {
namespace {

/// In vxenstored/: a line "done GLOB" for each rule that somebody gave, or "pending GLOB" while the
/// old values are still there.
constexpr std::string_view kRules = "redact-rules";
constexpr std::string_view kDue = "pending";
/// So many commits each time, since new records wait meanwhile; and twice as many as came.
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
  // If a power cut brought it back, what comes next would go.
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
  rewrite_.reset();  // it did not know of this one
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
    // New records must not wait for that. The next writer tries again.
    rewrite_.reset();
    redact_error_ = done.error().message;
    later_error_ = HistoryError{HistoryError::Kind::kDamaged, 0,
                                "cannot redact existing commits: " + redact_error_};
    // Its last step may have failed when all was done.
    const auto is_complete = finish_rewrite(files_);
    if (!is_complete) return tl::unexpected(is_complete.error());
    if (!*is_complete) return {};
  } else if (!*done) {
    return {};
  }
  rewrite_.reset();
  // What was added since the last publish() comes again from the journal.
  broken_ = HistoryError{HistoryError::Kind::kIo, kWrittenAnew,
                         "the history was rewritten and must be reopened"};
  return {};
}

}  // namespace vxs::store
