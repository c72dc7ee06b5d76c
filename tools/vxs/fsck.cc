// `vxs fsck`: checks the integrity of the journal and the history.
#include <fmt/format.h>

#include <filesystem>

#include "store/history_reader/check.hh"
#include "tools/vxs/commands.hh"
#include "tools/vxs/exit_code.hh"
#include "tools/vxs/json.hh"
#include "tools/vxs/permission.hh"
#include "tools/vxs/state_place.hh"

namespace vxs::tools {
namespace {

constexpr std::uint64_t kMaxPrinted = 100;

class Findings {
 public:
  explicit Findings(Context& context) : context_(context) {}

  void add(std::string_view part, const reader::Finding& finding) {
    if (++findings_ > kMaxPrinted) return;
    if (context_.json()) {
      context_.out.write(json_line(
          "fsck_problem",
          {{"component", part}, {"message", finding.what}, {"advice", or_null(finding.advice)}}));
    } else {
      context_.out.write(Colour::kRed, part);
      context_.out.write(": " + finding.what + "\n");
      if (!finding.advice.empty()) {
        context_.out.write(Colour::kDim, "    hint: ");
        context_.out.write(finding.advice + "\n");
      }
    }
    context_.out.end_of_item();
  }

  void note(std::string_view text) {
    if (!context_.json()) context_.out.write(std::string(text) + "\n");
  }

  [[nodiscard]] int finish(const reader::CheckCounts& counts) {
    if (context_.json()) {
      context_.out.write(json_line("fsck_summary", {{"problem_count", findings_},
                                                    {"commits", counts.commits},
                                                    {"failed_transactions", counts.failed},
                                                    {"trees", counts.trees},
                                                    {"blobs", counts.blobs}}));
    } else {
      if (findings_ > kMaxPrinted) note(fmt::format("... and {} more", findings_ - kMaxPrinted));
      note(fmt::format("history: {}, {}, {}, {}: {} found", quantity(counts.commits, "commit"),
                       quantity(counts.failed, "failed transaction"),
                       quantity(counts.trees, "tree"), quantity(counts.blobs, "value"),
                       findings_ == 0 ? "no problems" : quantity(findings_, "problem")));
    }
    return findings_ == 0 ? kExitOk : kExitFinding;
  }

 private:
  Context& context_;
  std::uint64_t findings_ = 0;
};

std::string chosen_journal(const CommonOptions& common, const Location& location,
                           const FsckOptions& options) {
  if (!options.journal_dir.empty()) return options.journal_dir;
  const auto daemon = ask_daemon(location.socket);
  return journal_directory(common, location, daemon ? &*daemon : nullptr);
}

/// Loads the journal as the daemon would at start-up, and returns whether a journal exists. A
/// permission error is returned as an error, because it is not evidence of damage.
reader::ReadResult<bool> check_journal(const std::string& directory, const Location& location,
                                       Findings& findings) {
  StateTree state(location.control_domid);
  const auto loaded = load_state(directory, state);
  if (!loaded) {
    if (is_permission_error(loaded.error().message)) return tl::make_unexpected(loaded.error());
    findings.add("journal", {loaded.error().message, ""});
    return true;
  }
  if (loaded->fresh) {
    findings.note(fmt::format(
        "journal: not found in {} (use --journal-dir to check another directory)", directory));
    return false;
  }
  for (const std::string& note : loaded->notes) findings.note("journal: " + note);
  findings.note(fmt::format("journal: {} and {} at #{} (checkpoint at #{} plus {}) in {}",
                            quantity(state.tree().node_count(), "node"),
                            quantity(loaded->system.domains.size(), "domain"), loaded->last_seq,
                            loaded->checkpoint_seq, quantity(loaded->records_replayed, "record"),
                            directory));
  return true;
}

}  // namespace

int run(Context& context, const FsckOptions& options) {
  const auto location = locate(context.common);
  if (!location) return report(context, location.error());
  Findings findings(context);
  // A clone has no journal.
  bool has_journal = false;
  if (context.common.repository.empty() || !context.common.state_dir.empty() ||
      !options.journal_dir.empty()) {
    const auto checked =
        check_journal(chosen_journal(context.common, *location, options), *location, findings);
    if (!checked) return report(context, checked.error());
    has_journal = *checked;
  }
  reader::CheckCounts counts;
  std::error_code error;
  if (has_journal && !std::filesystem::exists(location->history_dir, error) && !error) {
    findings.note("history: no repository at " + location->history_dir);
    return findings.finish(counts);
  }
  const auto repository = reader::Repository::open(location->history_dir);
  if (!repository) return report(context, repository.error());
  counts = reader::check_history(
      *repository, [&](const reader::Finding& finding) { findings.add("history", finding); });
  if (!has_journal && counts.commits == 0) {
    findings.add(
        "history",
        {"refs/heads/main does not point to a commit; if this is a copy, its refs may be missing",
         "copy the whole repository, or use git clone"});
  }
  return findings.finish(counts);
}

}  // namespace vxs::tools
