#include "tools/vxs/commits/commit_details.hh"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <array>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "protocol/path.hh"
#include "store/base/plural.hh"
#include "store/history/format/transaction_steps.hh"
#include "store/history/reader/attempts.hh"
#include "tools/vxs/commits/coverage.hh"
#include "tools/vxs/commits/entry_json.hh"
#include "tools/vxs/commits/entry_summary.hh"
#include "tools/vxs/commits/matching_watches.hh"
#include "tools/vxs/commits/race_format.hh"
#include "tools/vxs/commits/refusal_format.hh"
#include "tools/vxs/commits/transaction.hh"
#include "tools/vxs/output/display.hh"
#include "tools/vxs/output/json.hh"

namespace vxs::tools {
namespace {

std::uint32_t attempt_number(const reader::HistoryCommit& commit) {
  const auto& retry = commit.message.details.retry;
  return retry ? retry->attempt : 1;
}

/// Describes the process in a Connection or Started-By trailer: "xl[656]", "uid 0" and so on.
std::vector<std::string> process_facts(std::string_view process) {
  const auto field = [&](std::string_view key) { return store::process_field(process, key); };
  std::vector<std::string> facts;
  std::string name(field("command"));
  if (!field("pid").empty()) name += fmt::format("[{}]", field("pid"));
  if (!field("host").empty()) name += fmt::format("@{}", field("host"));
  if (!name.empty()) facts.push_back(std::move(name));
  if (!field("uid").empty()) facts.push_back(fmt::format("uid {}", field("uid")));
  if (!field("unit").empty()) facts.push_back(fmt::format("unit {}", field("unit")));
  if (!field("login").empty()) facts.push_back(fmt::format("login uid {}", field("login")));
  return facts;
}

class DetailsText {
 public:
  DetailsText(Output& out, reader::VmLabels& labels, const reader::HistoryCommit& commit)
      : out_(out), labels_(labels), commit_(commit), details_(commit.message.details) {}

  Result<void> write(const reader::RetryChain& chain) {
    write_header();
    const auto explanation = VXS_TRY(explain_refusal(commit_, labels_));
    if (!explanation.empty()) out_.write("\n");
    for (const std::string& line : explanation) write_hanging(out_, {Colour::kNone, line}, 0);
    const auto race = VXS_TRY(reader::RaceFinder(labels_.repository()).find(commit_));
    if (race) {
      paragraph(describe_race(*race, labels_));
      write_other_change({.path = race->path, .record = race->other});
    }
    if (commit_.message.transaction) {
      VXS_TRY(write_course());
      VXS_TRY(write_collisions());
      VXS_TRY(write_attempts(chain));
      write_steps();
    }
    VXS_TRY(write_changes());
    return write_matching_watches(out_, labels_.repository(), commit_, labels_);
  }

 private:
  static constexpr std::size_t kFieldWidth = 16;

  /// Writes `text` after `label`, and aligns any further lines with its start.
  void item(const StyledText& label, const StyledText& text) {
    out_.write(label.colour, label.text);
    write_hanging(out_, text, display_width(label.text));
  }
  void item(const StyledText& text) { item({Colour::kNone, "    "}, text); }

  void field(std::string_view name, const std::string& value) {
    if (value.empty()) return;
    item({Colour::kDim, fmt::format("{:<{}}", fmt::format("{}: ", name), kFieldWidth)},
         {Colour::kNone, value});
  }

  void paragraph(const StyledText& text) {
    out_.write("\n");
    write_hanging(out_, text, 0);
  }

  void write_header() {
    write_line(out_, {Colour::kYellow, "commit " + commit_.id.hex()});
    if (commit_.seq() != 0) field("Seq", std::to_string(commit_.seq()));
    if (commit_.source().has_times()) field("Time", reader::format_local_time(commit_.time_us));
    const store::ConnectionTrailer& connection = commit_.message.connection;
    if (connection.id &&
        (commit_.domain_event().empty() || commit_.event() == store::Op::kRefused)) {
      auto facts = process_facts(connection.peer);
      if (facts.empty()) facts.push_back(commit_author(commit_, labels_));
      field("Client", fmt::format("{}, connection {}", fmt::join(facts, ", "), *connection.id));
      field("Started by", fmt::format("{}", fmt::join(process_facts(commit_.started_by()), ", ")));
      write_enclosing_range();
      for (const auto& line : commit_.message.other_lines) field("Other", std::string(line.text));
    } else {
      write_enclosing_range();
      write_trailers();
    }
    out_.write("\n");
    item({Colour::kBold, display_subject(commit_, labels_)});
  }

  void write_enclosing_range() {
    const auto& range = commit_.enclosing_range;
    if (!range) return;
    const std::string text = fmt::format("#{} to #{}", range->first, range->last);
    if (range->is_aggregate) {
      field("Aggregated",
            "last change to this node by " + commit_author(commit_, labels_) + " from " + text);
    } else {
      field("Squashed", "this commit contains " + text);
    }
  }

  /// Describes a commit that is not one client's change, such as a gap or a domain event.
  void write_trailers() {
    using Key = store::TrailerKey;
    constexpr std::array kShownElsewhere{Key::kSeq, Key::kTime, Key::kRequest,
                                         Key::kBecameDirectory};
    bool is_in_records = false;  // Each record of a squashed commit has its own `vxs show`.
    for (const auto& [key, name, text] : commit_.trailers()) {
      is_in_records = is_in_records || key == Key::kRecord;
      if (!is_in_records && std::ranges::count(kShownElsewhere, key) == 0) field(name, text);
    }
  }

  /// Writes when the transaction started and how it ended.
  Result<void> write_course() {
    std::string text =
        fmt::format("Transaction {} started", commit_.message.transaction.value_or(0));
    if (const auto start = commit_.message.base_seq) text += fmt::format(" at #{}", *start);
    if (details_.started_us) text += " (" + format_time_of_day(*details_.started_us) + ')';
    if (is_unchanged_retry(commit_)) {
      text += " and succeeded without changes";
    } else if (commit_.is_failed_transaction()) {
      if (transaction_duration_us(commit_)) text += " and ended";
    } else {
      const bool is_merge = VXS_TRY(was_merged(labels_.repository(), commit_));
      text += is_merge ? " and was merged" : " and committed";
    }
    if (const auto us = transaction_duration_us(commit_)) text += " after " + format_elapsed(*us);
    paragraph({Colour::kNone, text + '.'});
    if (const auto seq = details_.rebased_to) {
      write_hanging(out_,
                    {Colour::kNone,
                     fmt::format("The daemon moved its snapshot to #{} while it was open.", *seq)},
                    0);
    }
    if (!details_.started_us) {
      write_hanging(
          out_, {Colour::kDim, "Its start time, reads, retries and overwrites were not recorded."},
          0);
    } else if (commit_.source().kind == store::HistorySource::Kind::kAccessLog) {
      write_hanging(out_,
                    {Colour::kDim,
                     "It may have started earlier: by default, an access log omits the start, "
                     "reads and ENOENT. Overwrites are unknown."},
                    0);
    }
    return {};
  }

  /// Writes the time of another client's change and its effect on the contended node.
  void write_other_change(const Collision& collision) {
    if (!collision.record) return;
    const reader::HistoryCommit& record = *collision.record;
    const auto& requests = record.message.requests;
    const StyledText label{Colour::kDim, "    " + format_time_of_day(record.time_us) + "  "};
    bool is_listed = false;
    for (const store::RequestTrailer& request : requests) {
      if (request.path != collision.path) continue;
      is_listed = true;
      item(label, {Colour::kNone,
                   fmt::format("{} {}{}{}", request.verb, labels_.path(record, request.path),
                               request.value.empty() ? "" : " ", request.value)});
    }
    if (!is_listed) item(label, {Colour::kNone, summarise_entry(record, labels_).with_vm()});
  }

  /// Explains a conflict with a change that affected the contended node through an ancestor.
  Result<void> write_ancestor_change(const Collision& cause) {
    // A record in a squashed commit has no tree of its own to compare.
    if (!cause.record || cause.record->enclosing_range) return {};
    const reader::HistoryCommit& record = *cause.record;
    std::optional<reader::NodeChange> nearest;
    VXS_TRY(
        for_each_change(labels_.repository(), record, "/", [&](const reader::NodeChange& change) {
          const std::string_view shared = protocol::common_ancestor(change.path, cause.path);
          if (shared == cause.path) {  // The node itself or a descendant changed.
            nearest.reset();
            return false;
          }
          if (shared == change.path && (change.created || change.removed || change.perms_changed()))
            nearest = change;
          return true;
        }));
    if (!nearest) return {};
    const bool is_parent = nearest->path == protocol::parent_path(cause.path);
    const char* const action = nearest->created   ? "created"
                               : nearest->removed ? "removed"
                                                  : "set the permissions of";
    item({Colour::kNone,
          fmt::format("#{} did not change this node, but {} its {} {}.", record.seq(), action,
                      is_parent ? "parent" : "ancestor", labels_.path(record, nearest->path))});
    const auto& conflict = commit_.message.conflict;
    if (is_parent && nearest->created != nearest->removed && conflict &&
        conflict->request == "RM") {
      item({Colour::kNone,
            "RM of a missing node returns ENOENT only if the parent is missing too."});
    }
    return {};
  }

  Result<void> write_collisions() {
    if (commit_.is_failed_transaction() && !is_unchanged_retry(commit_)) {
      const StyledText outcome = VXS_TRY(describe_outcome(commit_, labels_));
      const auto cause = VXS_TRY(find_cause(commit_, labels_));
      paragraph({outcome.colour, "It failed: " + outcome.text + '.'});
      if (cause) {
        write_other_change(*cause);
        VXS_TRY(write_ancestor_change(*cause));
      }
    }
    const auto overwritten = VXS_TRY(find_overwritten(commit_, labels_));
    std::string previous;
    for (const Collision& collision : overwritten) {
      if (collision.describe() != previous) {
        previous = collision.describe();
        paragraph({Colour::kMagenta, "It overwrote " + previous + ", which it had not seen:"});
      }
      write_other_change(collision);
      if (!collision.record) item({Colour::kNone, labels_.path(commit_, collision.path)});
    }
    if (details_.overwrites_incomplete) {
      paragraph({Colour::kMagenta, "It may have overwritten changes that are not listed."});
    }
    return {};
  }

  /// Lists both ends of a long chain, and the attempt that is being shown.
  Result<void> write_attempts(const reader::RetryChain& chain) {
    constexpr std::size_t kAttemptsAtEachEnd = 4;
    const auto& attempts = chain.attempts;
    if (attempts.empty()) {
      if (commit_.message.conflict && details_.started_us) {
        paragraph({Colour::kNone, "No retry was recorded."});
      }
      return {};
    }
    paragraph({Colour::kBold, "Attempts (inferred):"});
    std::uint32_t next = 1;
    for (std::size_t i = 0; i < attempts.size(); ++i) {
      const reader::HistoryCommit& attempt = attempts[i];
      const bool is_shown = attempt.seq() == commit_.seq();
      if (!is_shown && i >= kAttemptsAtEachEnd && i + kAttemptsAtEachEnd < attempts.size())
        continue;
      const std::uint32_t number = attempt_number(attempt);
      if (number > next)
        item({Colour::kDim, "… " + plural(number - next, "attempt") + " not listed"});
      next = number + 1;
      const StyledText outcome = VXS_TRY(describe_outcome(attempt, labels_));
      item({Colour::kYellow,
            fmt::format("  {} {}. #{}  ", is_shown ? '>' : ' ', number, attempt.seq())},
           outcome);
    }
    if (attempts.back().message.conflict) item({Colour::kNone, "No further retry was recorded."});
    return {};
  }

  void write_steps() {
    const store::StepList list = store::expand_steps(commit_.message);
    if (list.steps.empty() && list.unlisted_count == 0) return;
    paragraph({Colour::kBold, "Requests, in order:"});
    Table verbs("{:<} ");
    for (const store::StepTrailer& step : list.steps) verbs.add(step.verb);
    for (const store::StepTrailer& step : list.steps) {
      std::string text = labels_.path(commit_, step.path);
      if (!step.value.empty()) text += fmt::format(" = {}", step.value);
      if (!step.error.empty()) text += fmt::format(" ({})", step.error);
      item({Colour::kCyan, "    " + verbs.line(step.verb)}, {path_colour(step.path), text});
    }
    if (list.unlisted_count != 0) {
      item({Colour::kDim, store::format_unlisted(list.unlisted_count) + " (not recorded)"});
    }
  }

  /// Highlights the contended nodes.
  [[nodiscard]] Colour path_colour(std::string_view path) const {
    if (const auto& cause = commit_.message.conflict; cause && cause->path == path)
      return Colour::kRed;
    const auto count =
        std::ranges::count(details_.overwrites, path, &store::OverwriteTrailer::path);
    return count == 0 ? Colour::kNone : Colour::kMagenta;
  }

  Result<void> write_changes() {
    const bool is_discarded = commit_.is_failed_transaction();
    bool is_empty = true;
    const auto write_lines = [&](const std::vector<StyledText>& lines) {
      if (std::exchange(is_empty, false)) {
        paragraph({Colour::kBold, is_discarded ? "Discarded changes:" : "Changes:"});
      }
      for (const StyledText& line : lines) write_line(out_, line);
      return out_.is_open();
    };
    if (commit_.enclosing_range) {
      write_lines(format_requests(commit_));
      return {};
    }
    VXS_TRY(for_each_change(labels_.repository(), commit_, "/", [&](const auto& change) {
      return write_lines(format_change(change));
    }));
    if (is_empty && !is_discarded && !commit_.message.requests.empty()) {
      paragraph({Colour::kNone, "The recorded values and permissions did not change."});
    }
    return {};
  }

  Output& out_;
  reader::VmLabels& labels_;
  const reader::HistoryCommit& commit_;
  const store::DetailTrailers& details_;
};

Result<Json> commit_details_json(const reader::HistoryCommit& commit,
                                 const reader::RetryChain& chain, reader::VmLabels& labels) {
  const store::StepList list = store::expand_steps(commit.message);
  Json steps = commit.message.details.started_us ? Json::array() : Json();
  for (const store::StepTrailer& step : list.steps) {
    steps.push_back({{"op", snake_case(step.verb)},
                     {"path", step.path},
                     {"value", or_null(step.value)},
                     {"error", or_null(step.error)}});
  }
  Json attempts = Json::array();
  for (const reader::HistoryCommit& attempt : chain.attempts) {
    Json cause = VXS_TRY(conflict_json(attempt, labels));
    attempts.push_back({{"seq", attempt.seq()},
                        {"attempt", attempt_number(attempt)},
                        {"outcome", attempt.outcome()},
                        {"time", commit_time_json(attempt)},
                        {"conflicts_with", std::move(cause)}});
  }
  const auto race = VXS_TRY(reader::RaceFinder(labels.repository()).find(commit));
  reader::RetryOutcomes retries(labels.repository());
  Json json = VXS_TRY(entry_json(commit, labels, /*with_changes=*/true, race, retries));
  json["details"] = {{"steps", std::move(steps)},
                     {"unlisted_step_count", list.unlisted_count},
                     {"attempts", std::move(attempts)},
                     {"attempts_truncated", !chain.is_complete}};
  json["details"]["denial"] = VXS_TRY(denial_json(commit, labels));
  json["watches"] = VXS_TRY(matching_watches_json(labels.repository(), commit, labels));
  return json;
}

/// Reports if the history may have omitted a retry of `last`, the last attempt that it has.
Result<void> note_omitted_retries(Context& context, const reader::Repository& repository,
                                  const reader::HistoryCommit& last) {
  // Retries follow at once; a minute is a generous bound.
  constexpr std::int64_t kWindowUs = 60'000'000;
  if (!last.message.conflict) return {};
  reader::LogFilter filter;
  filter.domain = reader::domain_of(last);
  filter.since_us = last.time_us;
  filter.until_us = last.time_us + kWindowUs;
  const auto periods = VXS_TRY(reader::find_omitted_attempts(repository, filter));
  for (const reader::OmittedAttempts& period : periods) note_omitted(context, period);
  return {};
}

}  // namespace

Result<void> print_commit_details(Context& context, const reader::Repository& repository,
                                  const reader::HistoryCommit& commit) {
  reader::VmLabels labels(repository);
  reader::RetryChain chain;
  if (commit.message.transaction) chain = VXS_TRY(reader::find_attempts(repository, commit));
  if (chain.attempts.size() == 1 && !commit.message.details.retry) chain.attempts.clear();
  if (context.json()) {
    Json json = VXS_TRY(commit_details_json(commit, chain, labels));
    context.out.write(json_line("commit", std::move(json)));
  } else {
    VXS_TRY(DetailsText(context.out, labels, commit).write(chain));
  }
  return note_omitted_retries(context, repository,
                              chain.attempts.empty() ? commit : chain.attempts.back());
}

}  // namespace vxs::tools
