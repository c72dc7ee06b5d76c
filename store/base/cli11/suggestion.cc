#include "store/base/cli11/suggestion.hh"

#include <fmt/format.h>

#include <algorithm>

namespace vxs::cli11 {
namespace {

/// Counts insertions, deletions, substitutions and swaps of adjacent characters.
std::size_t typo_distance(std::string_view a, std::string_view b) {
  std::vector cost(a.size() + 1, std::vector<std::size_t>(b.size() + 1));
  for (std::size_t i = 0; i <= a.size(); ++i) {
    for (std::size_t j = 0; j <= b.size(); ++j) {
      if (i == 0 || j == 0) {
        cost[i][j] = i + j;
        continue;
      }
      cost[i][j] = std::min({cost[i - 1][j] + 1, cost[i][j - 1] + 1,
                             cost[i - 1][j - 1] + (a[i - 1] == b[j - 1] ? 0U : 1U)});
      if (i > 1 && j > 1 && a[i - 1] == b[j - 2] && a[i - 2] == b[j - 1]) {
        cost[i][j] = std::min(cost[i][j], cost[i - 2][j - 2] + 1);
      }
    }
  }
  return cost[a.size()][b.size()];
}

}  // namespace

std::string did_you_mean(const std::string& typed, const std::vector<std::string>& names,
                         std::string_view prefix) {
  std::string suggestion;
  std::size_t best = typed.size() > 4 ? 3 : 2;
  for (const std::string& name : names) {
    const bool is_abbreviation = typed.size() > 2 && name.starts_with(typed);
    const std::size_t distance = is_abbreviation ? 1 : typo_distance(typed, name);
    if (distance >= best) continue;
    best = distance;
    suggestion = fmt::format("; did you mean '{}{}'?", prefix, name);
  }
  return suggestion;
}

}  // namespace vxs::cli11
