#include "tools/vxs/commits/graph_layout.hh"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <functional>
#include <map>

namespace vxs::tools {
namespace {

constexpr std::size_t lane_column(std::size_t lane) { return 2 * (lane + 1); }

bool is_off_main(const GraphNode& node) {
  return node.kind == GraphNode::Kind::kFailed || node.kind == GraphNode::Kind::kUnchanged;
}

Colour lane_colour(const GraphNode& node) {
  return node.kind == GraphNode::Kind::kFailed ? Colour::kRed : Colour::kGreen;
}

GraphCell node_cell(const GraphNode& node) {
  switch (node.kind) {
    case GraphNode::Kind::kMerge:
      return {"●", Colour::kGreen};
    case GraphNode::Kind::kFailed:
      return {"×", Colour::kRed};
    case GraphNode::Kind::kEvent:
    case GraphNode::Kind::kUnchanged:
      return {"○"};
    case GraphNode::Kind::kGap:
    case GraphNode::Kind::kUnordered:
      return {"~", Colour::kYellow};
    case GraphNode::Kind::kChange:
      break;
  }
  return {"●"};
}

/// Whether the history shows that `transaction` started after `node`.
bool started_after(const GraphNode& transaction, const GraphNode& node) {
  if (node.kind == GraphNode::Kind::kUnordered) return false;
  if (node.seq <= std::max(transaction.start_seq.value_or(0), transaction.retry_of)) return true;
  // Only a change can be a start revision, so other entries are ordered by their times.
  const bool is_change = !is_off_main(node) && node.kind != GraphNode::Kind::kEvent;
  return !is_change && transaction.start_us > node.time_us;
}

void put_cell(GraphRow& row, std::size_t column, const GraphCell& cell) {
  row.resize(std::max(row.size(), column + 1));
  row[column] = cell;
}

/// Draws a line from `main` to `corner`. It passes behind other lanes.
void connect_to_main(GraphRow& row, std::size_t column, const GraphCell& corner) {
  put_cell(row, column, corner);
  for (std::size_t i = 1; i < column; ++i) {
    if (row[i].symbol == " ") row[i] = {"─", corner.colour};
    if (row[i].symbol == "╯") row[i].symbol = "┴";
  }
}

}  // namespace

GraphRow GraphLayout::continuation() const {
  GraphRow row{GraphCell{"│"}};
  for (std::size_t i = 0; i < kMaxLanes; ++i) {
    if (const auto& lane = lanes_[i]) put_cell(row, lane_column(i), {"│", lane_colour(*lane)});
  }
  return row;
}

std::optional<GraphLayout::Fork> GraphLayout::end_lanes(const GraphNode* next) {
  Fork fork{continuation(), "", {}};
  std::map<Seq, std::vector<Seq>, std::greater<>> ended;  // by start revision
  for (std::size_t i = 0; i < kMaxLanes; ++i) {
    auto& lane = lanes_[i];
    if (!lane || (next != nullptr && !started_after(*lane, *next))) continue;
    connect_to_main(fork.row, lane_column(i), {"╯", lane_colour(*lane)});
    ended[lane->start_seq.value_or(0)].push_back(lane->seq);
    lane.reset();
  }
  if (ended.empty()) return std::nullopt;
  fork.row.front().symbol = "├";
  fork.continuation = continuation();
  for (const auto& [start, seqs] : ended) {
    if (next != nullptr && start == next->seq) continue;
    fork.label += fmt::format("{}#{} started at #{}", fork.label.empty() ? "" : "; ",
                              fmt::join(seqs, ", #"), start);
  }
  return fork;
}

GraphLayout::Placement GraphLayout::place(const GraphNode& node) {
  Placement placement;
  placement.fork = end_lanes(&node);
  placement.row = continuation();
  const auto lane = static_cast<std::size_t>(
      std::ranges::find_if(lanes_, [](const auto& used) { return !used; }) - lanes_.begin());
  put_cell(placement.row, is_off_main(node) ? lane_column(lane) : 0, node_cell(node));

  const bool is_merge = node.kind == GraphNode::Kind::kMerge;
  if (!node.start_seq || (!is_merge && !is_off_main(node))) return placement;
  placement.lacks_lane = lane == kMaxLanes;
  if (placement.lacks_lane) return placement;
  lanes_[lane] = node;
  if (is_merge) connect_to_main(placement.row, lane_column(lane), {"╮", lane_colour(node)});
  return placement;
}

std::optional<GraphLayout::Fork> GraphLayout::finish() { return end_lanes(nullptr); }

}  // namespace vxs::tools
