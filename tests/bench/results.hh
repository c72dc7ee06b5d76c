#pragma once
// The measurements, and the rows of the table that are computed from them.

#include <array>
#include <map>
#include <optional>
#include <string>
#include <vector>

namespace vxs::bench {

// One value for each run, by the key "SCENARIO/SERVER/QUANTITY". SERVER is ours (the daemon under
// test), baseline, c, ocaml, echo or small (ours, with fewer domains).
using Samples = std::map<std::string, std::vector<double>>;

// The numbers of running domains in the scenarios "recorded-N" and "detached-vm-N".
inline constexpr std::array<unsigned, 3> kRecordedDomains{0, 10, 100};

// The runs that fail if a row misses its target.
enum class Gate { kNone, kFullRuns, kAllRuns };

struct Row {
  std::string name;  // Selects the row on the command line.
  std::string title;
  std::string unit;  // The unit of the samples, such as "ms".
  std::string key;
  // If not empty, the row is the ratio of `key` to whichever of these has the lowest median.
  std::vector<std::string> references{};
  std::optional<double> target{};  // The highest acceptable value.
  Gate gate = Gate::kNone;

  // Returns true if the row takes so long that it is measured only on request.
  [[nodiscard]] bool is_long() const;
};

// Returns all rows, with the project's targets.
[[nodiscard]] std::vector<Row> all_rows();

struct Outcome {
  Row row;
  // These are medians, and empty if a sample is missing.
  std::optional<double> measured{};
  std::optional<double> reference{};
  std::optional<double> value{};  // The median of the ratios within each run, or `measured`.
  std::string reference_key{};
  // The ratio of `key` to the baseline's sample in each run. Empty without a baseline, and for
  // counts, which are not costs.
  std::vector<double> baseline_ratios{};
  std::optional<double> baseline_value{};  // The baseline's ratio to the same reference.

  // Returns true if the row is worse than the baseline beyond noise: by over 10% in the median, and
  // by over 5% in every run.
  [[nodiscard]] bool is_regression() const;
  [[nodiscard]] bool is_missed() const { return value && row.target && *value > *row.target; }
  // Ratios of times differ between CPUs, so they fail only at 1.5 times their target.
  [[nodiscard]] bool is_failure() const;
};

[[nodiscard]] Outcome evaluate(const Row& row, const Samples& samples);
[[nodiscard]] std::optional<double> median(const Samples& samples, const std::string& key);
// `values` must not be empty.
[[nodiscard]] double median_of(std::vector<double> values);
// Uses the nearest rank. `values` must not be empty, and `percent` is from 1 to 100.
[[nodiscard]] double percentile(std::vector<double> values, unsigned percent);

}  // namespace vxs::bench
