// Prints the result of a history query for `vxs log`.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "store/base/result.hh"
#include "store/history/reader/change_log.hh"
#include "store/history/reader/watches.hh"
#include "tools/vxs/commits/log_style.hh"
#include "tools/vxs/context/context.hh"

namespace vxs::tools {

/// Selects the entries that pass both `filter` and `matches`.
struct LogQuery {
  reader::LogFilter filter{};
  std::function<Result<bool>(const reader::HistoryCommit&)> matches{};  ///< Optional.
  std::string no_matches = "no matching changes";  ///< The error for an empty result.
  /// A patch shows only the nodes at or below `root` that the optional `contains` accepts.
  std::string root = "/";
  std::function<bool(std::string_view path, Seq seq)> contains{};
  store::KeyPredicate may_contain{};  ///< The same for index keys. Empty if all nodes are selected.
  bool has_start = false;  ///< The user gave a start, so `follow` prints all entries since then.
  /// If set, the log includes the watches that it accepts.
  reader::WatchChanges::Predicate matches_watch{};
  bool only_watches = false;
  bool only_races = false;  ///< Only the entries with an overwrite or a race (reader/races.hh).
  /// Optional. Returns remarks on the finished search, given its range and whether it found
  /// nothing.
  std::function<Result<std::vector<std::string>>(const reader::LogFilter&, bool is_empty)> notes{};
};

/// Prints the selected entries, reports expired history and errors, and returns the exit code.
[[nodiscard]] int print_log(Context& context, const reader::Repository& repository,
                            const LogQuery& query, const LogStyle& style);

}  // namespace vxs::tools
