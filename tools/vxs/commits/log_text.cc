#include "tools/vxs/commits/log_text.hh"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <span>
#include <utility>

#include "store/history/reader/revision.hh"
#include "tools/vxs/commits/entry_summary.hh"
#include "tools/vxs/commits/race_format.hh"
#include "tools/vxs/commits/transaction.hh"
#include "tools/vxs/output/display.hh"

namespace vxs::tools {
namespace {

constexpr std::size_t kDateLength = 10;       // "2026-12-19"
constexpr std::size_t kTimeOfDayLength = 12;  // "22:35:32.237"
constexpr std::size_t kAuthorWidth = 11;      // "dom0 kernel"
constexpr std::size_t kSeqColumn = kTimeOfDayLength + 1;
constexpr std::size_t kNoteIndent = 8;      // below the milliseconds
constexpr std::size_t kMinGutterWidth = 6;  // `main` and two lanes
constexpr std::size_t kMinFoldWidth = 20;
/// Limits the screen space that a guest can fill with one path or value.
constexpr std::size_t kMaxFoldedLines = 8;

std::string format_seq(const reader::HistoryCommit& commit) {
  return commit.seq() == 0 ? "-" : fmt::format("#{}", commit.seq());
}

/// Returns "#5, #6, #7 and 2 more".
std::string format_seqs(std::span<const Seq> seqs) {
  constexpr std::size_t kMaxListed = 3;
  const std::size_t listed = std::min(seqs.size(), kMaxListed);
  return fmt::format(
      "#{}{}", fmt::join(seqs.first(listed), ", #"),
      listed == seqs.size() ? "" : fmt::format(" and {} more", seqs.size() - listed));
}

Result<GraphNode::Kind> graph_kind(const reader::Repository& repository,
                                   const reader::HistoryCommit& commit) {
  using Kind = GraphNode::Kind;
  if (is_unchanged_retry(commit)) return Kind::kUnchanged;
  if (commit.is_failed_transaction()) return Kind::kFailed;
  if (commit.message.gap) return Kind::kGap;
  if (commit.enclosing_range && commit.enclosing_range->is_aggregate) return Kind::kUnordered;
  if (!commit.domain_event().empty() || !commit.message.split.empty()) return Kind::kEvent;
  return VXS_TRY(was_merged(repository, commit)) ? Kind::kMerge : Kind::kChange;
}

}  // namespace

Result<void> LogText::write(const reader::HistoryCommit& commit,
                            const std::optional<reader::Race>& race) {
  auto notes = VXS_TRY(transaction_notes(commit, labels_));
  if (race) notes.push_back(describe_race(*race, labels_));
  if (is_compact() && commit.source().has_times()) write_date(commit.time_us);
  if (style_.graph) {
    const GraphRow row = VXS_TRY(place(commit, notes));
    gutter_width_ = std::max(kMinGutterWidth, row.size() + 1);
    write_gutter(row);
  }
  if (is_compact()) {
    write_compact(commit);
  } else {
    write_one_line(commit);
  }
  write_notes(notes);
  return {};
}

void LogText::write(const WatchEntry& entry) {
  const reader::WatchChange& change = entry.change;
  const std::string seq = fmt::format("#{}", change.seq);
  const std::string no_commit = "-         ";
  if (is_compact()) write_date(change.time_us);
  if (style_.graph) {
    const auto placement = graph_.place({GraphNode::Kind::kEvent, change.seq, change.time_us});
    write_fork(placement.fork);
    gutter_width_ = std::max(kMinGutterWidth, placement.row.size() + 1);
    write_gutter(placement.row);
  }
  if (is_compact()) {
    seq_width_ = std::max(seq_width_, seq.size() + 1);
    std::size_t column = write_padded(Colour::kDim, format_time_of_day(change.time_us), 0);
    column += write_padded(Colour::kYellow, seq, seq_width_);
    if (style_.commits) column += write_padded(Colour::kDim, no_commit, 0);
    column += write_padded(Colour::kCyan, (style_.graph ? entry.client : entry.author) + ' ',
                           kAuthorWidth + 2);
    write_folded({Colour::kDim, entry.describe()}, column, kSeqColumn + 2);
  } else {
    out_.write(Colour::kYellow, style_.oneline ? seq + ' ' : fmt::format("{:>8}", change.seq));
    if (!style_.oneline) {
      out_.write(Colour::kDim,
                 fmt::format("  {}  {}  ", reader::format_local_time(change.time_us), no_commit));
    }
    out_.write(Colour::kCyan, entry.author + ':');
    out_.write(' ' + entry.describe());
  }
  write_notes({});
}

void LogText::write_patch_line(const StyledText& line) {
  start_line(0);
  // Unlike a summary, a patch is never truncated. Only a graph needs it to be folded.
  if (!style_.graph || out_.width() < gutter_width_ + kMinFoldWidth) return write_line(out_, line);
  constexpr std::size_t kIndent = 8;
  const std::size_t width = out_.width() - gutter_width_;
  bool is_first = true;
  for (std::string& part : fold_line(line.text, width, width - kIndent)) {
    if (!std::exchange(is_first, false)) start_line(kIndent);
    write_line(out_, {line.colour, std::move(part)});
  }
}

void LogText::finish() { write_fork(graph_.finish()); }

Result<GraphRow> LogText::place(const reader::HistoryCommit& commit,
                                std::vector<StyledText>& notes) {
  const store::DetailTrailers& details = commit.message.details;
  const GraphNode::Kind kind = VXS_TRY(graph_kind(labels_.repository(), commit));
  auto placement =
      graph_.place({.kind = kind,
                    .seq = commit.message.newest_seq(),
                    .time_us = commit.time_us,
                    .start_seq = commit.message.base_seq,
                    .start_us = transaction_duration_us(commit) ? details.started_us : std::nullopt,
                    .retry_of = details.retry ? details.retry->previous : 0});
  write_fork(placement.fork);
  if (placement.lacks_lane) {
    notes.push_back({Colour::kDim, fmt::format("started at #{} (too many branches to draw)",
                                               commit.message.base_seq.value_or(0))});
  }
  if (kind == GraphNode::Kind::kUnordered) {
    notes.push_back({Colour::kDim, "aggregated, so listed out of order"});
  } else {
    link_collisions(commit, notes);
  }
  return std::move(placement.row);
}

void LogText::link_collisions(const reader::HistoryCommit& commit, std::vector<StyledText>& notes) {
  const Seq seq = commit.seq();
  if (seq == 0) return;
  if (const auto found = effects_.find(seq); found != effects_.end()) {
    const auto& [failed, overwriting] = found->second;
    if (!failed.empty()) notes.push_back({Colour::kRed, "made " + format_seqs(failed) + " fail"});
    if (!overwriting.empty()) {
      notes.push_back({Colour::kMagenta, "overwritten by " + format_seqs(overwriting)});
    }
  }
  effects_.erase(effects_.lower_bound(seq), effects_.end());
  if (const auto& cause = commit.message.conflict; cause && cause->seq) {
    effects_[*cause->seq].failed.push_back(seq);
  }
  for (const store::OverwriteTrailer& overwrite : commit.message.details.overwrites) {
    if (!overwrite.seq) continue;
    std::vector<Seq>& seqs = effects_[*overwrite.seq].overwriting;
    if (seqs.empty() || seqs.back() != seq) seqs.push_back(seq);
  }
}

void LogText::write_fork(const std::optional<GraphLayout::Fork>& fork) {
  if (!fork) return;
  if (fork->label.empty()) {
    gutter_width_ = 0;
    write_gutter(fork->row);
    return out_.write("\n");
  }
  gutter_width_ = std::max(kMinGutterWidth, fork->row.size() + 1);
  const std::size_t indent = style_.oneline ? 0 : kNoteIndent;
  const std::size_t used = gutter_width_ + indent;
  const std::size_t width =
      out_.width() < used + kMinFoldWidth ? std::string::npos : out_.width() - used;
  const GraphRow* row = &fork->row;
  for (const std::string& line : fold_line(fork->label, width, width)) {
    write_gutter(*std::exchange(row, &fork->continuation));
    write_line(out_, {Colour::kDim, std::string(indent, ' ') + line});
  }
}

void LogText::write_gutter(const GraphRow& row) {
  if (!style_.graph) return;
  for (const GraphCell& cell : row) out_.write_symbols(cell.colour, cell.symbol);
  out_.write(std::string(gutter_width_ - std::min(gutter_width_, row.size()), ' '));
}

void LogText::start_line(std::size_t indent) {
  write_gutter(graph_.continuation());
  out_.write(std::string(indent, ' '));
}

void LogText::write_date(std::int64_t time_us) {
  const std::string date = format_timestamp_ms(time_us).substr(0, kDateLength);
  if (date == last_date_) return;
  if (!std::exchange(last_date_, date).empty()) start_line(0);
  write_line(out_, {Colour::kBold, date});
}

void LogText::write_one_line(const reader::HistoryCommit& commit) {
  if (style_.oneline) {
    out_.write(Colour::kYellow, format_seq(commit) + ' ');
    write_subject(out_, commit, labels_);
  } else {
    write_entry_line(out_, commit, labels_);
  }
  if (commit.is_failed_transaction() && !is_unchanged_retry(commit))
    out_.write(Colour::kRed, " (failed)");
}

std::size_t LogText::write_padded(Colour colour, const std::string& text, std::size_t width) {
  const std::size_t padded = std::max(width, display_width(text) + 1);
  out_.write(colour, text);
  out_.write(std::string(padded - display_width(text), ' '));
  return padded;
}

void LogText::write_compact(const reader::HistoryCommit& commit) {
  std::size_t column = 0;
  const auto write_column = [&](Colour colour, const std::string& text, std::size_t width) {
    column += write_padded(colour, text, width);
  };
  if (commit.source().has_times()) {
    write_column(Colour::kDim, format_time_of_day(commit.time_us), 0);
  }
  const std::string seq = format_seq(commit);
  seq_width_ = std::max(seq_width_, seq.size() + 1);
  write_column(Colour::kYellow, seq, seq_width_);
  if (style_.commits) write_column(Colour::kDim, short_commit_id(commit), 0);

  EntrySummary summary = summarise_entry(commit, labels_);
  if (summary.author.empty()) {
    write_column(Colour::kGreen, std::exchange(summary.vm, "") + ' ', kAuthorWidth + 2);
  } else {
    // A graph must tell concurrent processes with the same name apart.
    const std::string author = style_.graph ? commit_client(commit, labels_) : summary.author;
    write_column(Colour::kCyan, author + ' ', kAuthorWidth + 2);
  }
  const bool has_failed = commit.is_failed_transaction() && !is_unchanged_retry(commit);
  const Colour colour = summary.is_error ? Colour::kRed : Colour::kNone;
  if (has_failed || summary.is_error)
    write_column(Colour::kRed, has_failed ? "FAILED" : "ERROR", 0);
  const bool fits = out_.width() == 0 ||
                    gutter_width_ + column + display_width(summary.with_vm()) <= out_.width();
  if (fits || summary.keys.empty()) {
    write_folded({colour, summary.with_vm()}, column, kSeqColumn + 2);
  } else {
    summary.description = summary.heading;
    write_folded({colour, summary.with_vm()}, column, kSeqColumn + 2);
    for (const std::string& key : summary.keys) {
      start_line(kSeqColumn + 2);
      write_folded({colour, key}, kSeqColumn + 2, kSeqColumn + 4);
    }
  }
}

void LogText::write_notes(const std::vector<StyledText>& notes) {
  if (!is_compact()) {
    for (const StyledText& note : notes) {
      out_.write("; ");
      out_.write(note.colour, note.text);
    }
    return out_.write("\n");
  }
  for (const StyledText& note : notes) {
    start_line(kNoteIndent);
    out_.write_symbols(note.colour, "↳ ");
    write_folded(note, kNoteIndent + 2, kNoteIndent + 2);
  }
}

void LogText::write_folded(const StyledText& text, std::size_t column, std::size_t indent) {
  if (out_.width() < gutter_width_ + indent + kMinFoldWidth) return write_line(out_, text);
  const std::size_t width = out_.width() - gutter_width_;
  auto lines = fold_line(text.text, width - std::min(width, column), width - indent);
  if (lines.size() > kMaxFoldedLines) {
    lines.erase(lines.begin() + kMaxFoldedLines - 2, lines.end() - 2);
    lines[kMaxFoldedLines - 3] = "…";
  }
  for (std::size_t i = 0; i < lines.size(); ++i) {
    if (i > 0) start_line(indent);
    write_line(out_, {text.colour, lines[i]});
  }
}

}  // namespace vxs::tools
