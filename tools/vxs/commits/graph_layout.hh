// Lays out the lanes of `vxs log --graph`, one row at a time and newest first:
//
//     ●─╮     #56, a transaction that started at #52 and was merged
//     │ │ ×   #54, a transaction that started at #52 and failed
//     ● │ │   #53, a change that was made while both were open
//     ├─┴─╯
//     ●       #52
//
// The first column is `main`. A lane passes a change if and only if that change was made while the
// lane's transaction was open. Sequence numbers decide this, so it holds for any subset of the
// history.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "protocol/ids.hh"
#include "tools/vxs/output/output.hh"

namespace vxs::tools {

/// An entry of the log. Times are in microseconds since 1970.
struct GraphNode {
  enum class Kind : std::uint8_t {
    kChange,     ///< A single request, or a transaction that overlapped no other change.
    kEvent,      ///< A watch, or a commit on `main` that changes no node.
    kMerge,      ///< A transaction that overlapped other changes and committed.
    kFailed,     ///< A transaction that was not applied.
    kUnchanged,  ///< A retry that succeeded without changes.
    kGap,        ///< Missing history, up to `seq`.
    kUnordered,  ///< A record of an aggregate commit, which is listed later than it happened.
  };
  Kind kind = Kind::kChange;
  Seq seq = 0;
  std::int64_t time_us = 0;

  // For a transaction:
  std::optional<Seq> start_seq{};  ///< Without it, the node gets no lane.
  std::optional<std::int64_t> start_us{};
  Seq retry_of = 0;
};

/// One character of the graph.
struct GraphCell {
  std::string_view symbol = " ";
  Colour colour = Colour::kNone;
};
/// The graph's part of one line, without trailing spaces.
using GraphRow = std::vector<GraphCell>;

class GraphLayout {
 public:
  static constexpr std::size_t kMaxLanes = 6;

  /// A row in which lanes end. `label` has the start revisions that the next row does not show.
  struct Fork {
    GraphRow row;
    std::string label;
    GraphRow continuation;  ///< For further lines of `label`.
  };
  struct Placement {
    std::optional<Fork> fork;  ///< Precedes `row`.
    GraphRow row;
    bool lacks_lane = false;  ///< The node is a branch, but all lanes are in use.
  };

  /// Adds the next older entry.
  [[nodiscard]] Placement place(const GraphNode& node);
  /// Returns the row for further lines of text below the last node.
  [[nodiscard]] GraphRow continuation() const;
  /// Ends the lanes that started before the last node. Returns nullopt if there are none.
  [[nodiscard]] std::optional<Fork> finish();

 private:
  /// Ends the lanes that started after `next`, or all lanes if it is null.
  [[nodiscard]] std::optional<Fork> end_lanes(const GraphNode* next);

  std::array<std::optional<GraphNode>, kMaxLanes> lanes_{};
};

}  // namespace vxs::tools
