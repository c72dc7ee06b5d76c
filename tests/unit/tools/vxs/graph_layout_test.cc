// Tests the lanes of `vxs log --graph` and the folding of its text.
#include "tools/vxs/commits/graph_layout.hh"

#include <gmock/gmock.h>

#include <random>

namespace vxs::tools {
namespace {

std::string draw_graph(const std::vector<GraphNode>& nodes) {
  GraphLayout layout;
  std::string text = "\n";
  const auto add = [&](const GraphRow& row, const std::string& label) {
    for (const GraphCell& cell : row) text += cell.symbol;
    text += (label.empty() ? "" : " " + label) + '\n';
  };
  for (const GraphNode& node : nodes) {
    const auto placement = layout.place(node);
    if (placement.fork) add(placement.fork->row, placement.fork->label);
    add(placement.row, std::to_string(node.seq));
  }
  if (const auto fork = layout.finish()) add(fork->row, fork->label);
  return text;
}

TEST(GraphLayoutTest, LabelsStartsThatAreFilteredOrMissing) {
  using Kind = GraphNode::Kind;
  EXPECT_EQ(draw_graph({{.kind = Kind::kMerge, .seq = 30, .start_seq = 2},
                        {.kind = Kind::kMerge, .seq = 29, .start_seq = 15},
                        {.kind = Kind::kUnordered, .seq = 1},
                        {.kind = Kind::kGap, .seq = 20},
                        {.seq = 10}}),
            R"(
●─╮ 30
●─│─╮ 29
~ │ │ 1
~ │ │ 20
├─│─╯ #29 started at #15
● │ 10
├─╯ #30 started at #2
)");
}

TEST(GraphLayoutTest, OnlyEntriesThatChangeNothingAreOrderedByTime) {
  using Kind = GraphNode::Kind;
  EXPECT_EQ(
      draw_graph({{.kind = Kind::kFailed, .seq = 4, .time_us = 9, .start_seq = 1, .start_us = 8},
                  {.seq = 3, .time_us = 5},
                  {.kind = Kind::kEvent, .seq = 2, .time_us = 4}}),
      R"(
│ × 4
● │ 3
├─╯ #4 started at #1
○ 2
)");
}

TEST(GraphLayoutTest, LanesPassExactlyTheConcurrentChanges) {
  std::mt19937 random(1);  // NOLINT(cert-msc51-cpp): reproducible
  GraphLayout layout;
  std::vector<Seq> starts;
  bool has_overflowed = false;
  for (Seq seq = 5000; seq > 100; seq -= 1 + random() % 3) {
    GraphNode node{.seq = seq, .start_seq = seq - 1 - random() % 50};
    if (random() % 2 == 0) node.kind = GraphNode::Kind::kMerge;
    const auto placement = layout.place(node);
    std::erase_if(starts, [&](Seq start) { return start >= seq; });
    ASSERT_EQ(std::ranges::count(placement.row, std::string_view("│"), &GraphCell::symbol),
              std::ssize(starts));
    const bool is_merge = node.kind == GraphNode::Kind::kMerge;
    ASSERT_EQ(placement.lacks_lane, is_merge && starts.size() == GraphLayout::kMaxLanes);
    if (is_merge && !placement.lacks_lane) starts.push_back(node.start_seq.value_or(0));
    has_overflowed = has_overflowed || placement.lacks_lane;
  }
  EXPECT_TRUE(has_overflowed);
}

TEST(FoldLineTest, BreaksAtSpacesAndInsideLongWords) {
  using testing::ElementsAre;
  EXPECT_THAT(fold_line("", 0, 5), ElementsAre(""));
  EXPECT_THAT(fold_line("a 1→2 b", 5, 5), ElementsAre("a 1→2", "b"));
  EXPECT_THAT(fold_line("abcd", 2, 5), ElementsAre("", "abcd"));
  EXPECT_THAT(fold_line("a bcdefghi", 5, 5), ElementsAre("a bcd", "efghi"));
  EXPECT_THAT(fold_line("●", 8, 8), ElementsAre("\\xe2\\x97", "\\x8f"));
}

}  // namespace
}  // namespace vxs::tools
