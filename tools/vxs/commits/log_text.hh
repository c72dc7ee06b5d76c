// The text formats of `vxs log`.
//
// A terminal and --graph get the compact format: dates and notes have their own lines, and long
// lines are folded at the terminal's width.
// A pipe and --oneline get exactly one line for each entry.
#pragma once

#include <cstddef>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "store/base/result.hh"
#include "store/history/reader/races.hh"
#include "tools/vxs/commits/entry.hh"
#include "tools/vxs/commits/graph_layout.hh"
#include "tools/vxs/commits/log_style.hh"
#include "tools/vxs/commits/watch_entry.hh"

namespace vxs::tools {

class LogText {
 public:
  /// `out` and `labels` must outlive this object.
  LogText(Output& out, reader::VmLabels& labels, const LogStyle& style)
      : out_(out), labels_(labels), style_(style) {}

  /// Prints an entry. A graph requires the newest entry first. Errors: kIo, kDamaged.
  [[nodiscard]] Result<void> write(const reader::HistoryCommit& commit,
                                   const std::optional<reader::Race>& race);
  void write(const WatchEntry& entry);
  /// Prints one line of the last entry's patch.
  void write_patch_line(const StyledText& line);
  /// Ends the open lanes of a graph.
  void finish();

 private:
  /// The printed transactions that collided with one older change.
  struct Effects {
    std::vector<Seq> failed, overwriting;
  };

  /// Adds `commit` to the graph, prints the row that precedes it, and returns its own row.
  Result<GraphRow> place(const reader::HistoryCommit& commit, std::vector<StyledText>& notes);
  /// Notes the effects of `commit` on newer transactions, and remembers its own collisions.
  void link_collisions(const reader::HistoryCommit& commit, std::vector<StyledText>& notes);
  void write_fork(const std::optional<GraphLayout::Fork>& fork);
  /// Prints the graph's part of a line. Does nothing without a graph.
  void write_gutter(const GraphRow& row);
  [[nodiscard]] bool is_compact() const {
    return !style_.oneline && (style_.graph || out_.is_terminal());
  }
  void write_date(std::int64_t time_us);
  /// Pads `text` to `width`, or adds one space, and returns the width of the result.
  std::size_t write_padded(Colour colour, const std::string& text, std::size_t width);
  /// Ends an entry.
  void write_notes(const std::vector<StyledText>& notes);
  void write_one_line(const reader::HistoryCommit& commit);
  void write_compact(const reader::HistoryCommit& commit);
  /// Completes a line that has `column` characters after the gutter. Further lines get `indent`.
  void write_folded(const StyledText& text, std::size_t column, std::size_t indent);
  void start_line(std::size_t indent);

  Output& out_;
  reader::VmLabels& labels_;
  LogStyle style_;
  GraphLayout graph_;
  std::map<Seq, Effects> effects_;  ///< for the changes that the graph has not reached yet
  std::size_t gutter_width_ = 0;    ///< of the current entry
  std::size_t seq_width_ = 0;       ///< only grows, so that the columns stay aligned
  std::string last_date_;           ///< of the previous entry
};

}  // namespace vxs::tools
