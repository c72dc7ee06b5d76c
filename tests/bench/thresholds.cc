#include "tests/bench/thresholds.hh"

#include <algorithm>
#include <charconv>

#include "tests/bench/error.hh"

namespace vxs::bench {

namespace {

constexpr ServerKind kServerUnderTest = ServerKind::kVxenstored;

const WorkloadResult* find_result(const std::vector<WorkloadResult>& results,
                                  const std::string& name) {
  const auto it = std::find_if(results.begin(), results.end(),
                               [&](const WorkloadResult& r) { return r.name == name; });
  return it == results.end() || !it->has(kServerUnderTest) ? nullptr : &*it;
}

void check_cpu(const std::vector<WorkloadResult>& results, double limit,
               std::vector<ThresholdCheck>& checks) {
  for (const WorkloadResult& result : results) {
    const bool applies = result.name.starts_with("read-") || result.name.starts_with("write-") ||
                         result.name.starts_with("tx-") || result.name.starts_with("ring-");
    if (!applies) continue;
    if (const auto ratio = ratio_to_c(result, kServerUnderTest, &Measurement::main_cpu_us)) {
      checks.push_back({"cpu-ratio of " + result.name, *ratio, limit});
    }
  }
}

void check_eagain(const std::vector<WorkloadResult>& results, double limit,
                  std::vector<ThresholdCheck>& checks) {
  const WorkloadResult* result = find_result(results, "siblings-8");
  if (result == nullptr) return;
  std::uint64_t max_retries = 0;
  for (const Measurement& run : result->runs.at(kServerUnderTest))
    max_retries = std::max(max_retries, run.retries);
  checks.push_back({"eagain of siblings-8", static_cast<double>(max_retries), limit});
}

void check_watches(const std::vector<WorkloadResult>& results, double limit,
                   std::vector<ThresholdCheck>& checks) {
  const WorkloadResult* without = find_result(results, "watches-0");
  const WorkloadResult* with = find_result(results, "watches-10000");
  if (without == nullptr || with == nullptr) return;
  const auto growth = median_ratio(with->runs.at(kServerUnderTest),
                                   without->runs.at(kServerUnderTest), &Measurement::main_cpu_us);
  if (growth) checks.push_back({"watch-growth of watches-10000", *growth, limit});
}

void check_scale(const std::vector<WorkloadResult>& results, double limit,
                 std::vector<ThresholdCheck>& checks) {
  for (const char* family : {"scale-start", "scale-read", "scale-write"}) {
    const WorkloadResult* few = find_result(results, std::string(family) + "-10");
    const WorkloadResult* many = find_result(results, std::string(family) + "-1000");
    if (many == nullptr) many = find_result(results, std::string(family) + "-300");
    if (few == nullptr || many == nullptr) continue;
    const auto growth = median_ratio(many->runs.at(kServerUnderTest),
                                     few->runs.at(kServerUnderTest), &Measurement::main_cpu_us);
    if (growth) checks.push_back({std::string("scale-growth of ") + family, *growth, limit});
  }
}

constexpr const char* kScaleGrowth = "scale-growth";

bool is_threshold_name(const std::string& name) {
  return name == kScaleGrowth || default_thresholds().contains(name);
}

}  // namespace

Thresholds default_thresholds() {
  return {{"cpu-ratio", 1.0}, {"eagain", 0.0}, {"watch-growth", 1.1}};
}

void parse_threshold(const std::string& text, Thresholds& thresholds) {
  const std::size_t equals = text.find('=');
  const std::string name = text.substr(0, equals);
  if (equals == std::string::npos || !is_threshold_name(name)) {
    throw BenchError(
        "invalid threshold '" + text +
        "': expected NAME=LIMIT, where NAME is cpu-ratio, eagain, watch-growth or scale-growth");
  }
  double limit = 0;
  const char* end = text.data() + text.size();
  const auto parsed = std::from_chars(text.data() + equals + 1, end, limit);
  if (parsed.ec != std::errc{} || parsed.ptr != end || limit < 0) {
    throw BenchError("invalid threshold '" + text + "': the limit must be a non-negative number");
  }
  thresholds[name] = limit;
}

std::vector<ThresholdCheck> check_thresholds(const std::vector<WorkloadResult>& results,
                                             const Thresholds& thresholds) {
  std::vector<ThresholdCheck> checks;
  for (const auto& [name, limit] : thresholds) {
    const std::size_t previous_count = checks.size();
    if (name == "cpu-ratio") check_cpu(results, limit, checks);
    if (name == "eagain") check_eagain(results, limit, checks);
    if (name == kScaleGrowth) check_scale(results, limit, checks);
    if (name == "watch-growth") check_watches(results, limit, checks);
    if (checks.size() == previous_count) {
      throw BenchError("cannot check threshold " + name + ": this run has no matching results");
    }
  }
  return checks;
}

}  // namespace vxs::bench
