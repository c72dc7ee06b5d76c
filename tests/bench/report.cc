#include "tests/bench/report.hh"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <cmath>
#include <nlohmann/json.hpp>
#include <utility>

namespace vxs::bench {

namespace {

constexpr const char* kAgainstPeer = ", against the peer";
constexpr const char* kBlue = "#0969da";
constexpr const char* kOrange = "#bc4c00";
constexpr const char* kGrey = "#59636e";

// Keeps about three significant digits.
std::string rounded(double value) {
  return fmt::format("{:.{}f}", value, value >= 100 || value == 0 ? 0 : value >= 10 ? 1 : 2);
}

std::string with_unit(const std::optional<double>& value, const std::string& unit) {
  if (!value) return "";
  return unit.empty() ? rounded(*value) : rounded(*value) + " " + unit;
}

const char* verdict(const Outcome& outcome) {
  if (!outcome.value) return "not measured";
  if (!outcome.row.target) return "";
  return outcome.is_missed() ? "missed" : "met";
}

std::string svg(double width, double height, const std::string& body) {
  return fmt::format(
      "<svg xmlns='http://www.w3.org/2000/svg' width='{}' height='{}' font-family='sans-serif' "
      "font-size='13' fill='#1f2328'>\n<rect width='100%' height='100%' fill='white'/>\n{}</svg>\n",
      width, height, body);
}

std::string text(double x, double y, const std::string& content, const char* anchor = "start",
                 const std::string& attributes = "") {
  return fmt::format("<text x='{:.0f}' y='{:.0f}' text-anchor='{}' {}>{}</text>\n", x, y, anchor,
                     attributes, content);
}

std::string line(double x1, double y1, double x2, double y2, const char* colour) {
  return fmt::format("<path d='M{:.0f} {:.0f}L{:.0f} {:.0f}' stroke='{}'/>\n", x1, y1, x2, y2,
                     colour);
}

struct Series {
  const char* server;
  const char* title;
  const char* colour;
};
constexpr std::array<Series, 3> kSeries{
    {{"c", "C xenstored", kOrange}, {"ocaml", "oxenstored", kGrey}, {"ours", "vxenstored", kBlue}}};

std::string describe_reference(const Outcome& outcome) {
  std::string description = with_unit(outcome.reference, outcome.row.unit);
  for (const Series& series : kSeries) {
    if (outcome.reference_key.find(fmt::format("/{}/", series.server)) != std::string::npos) {
      description += fmt::format(" ({})", series.title);
    }
  }
  return description;
}

std::string describe_baseline(const Outcome& outcome) {
  if (outcome.baseline_ratios.empty()) return "";
  const auto [lowest, highest] = std::ranges::minmax(outcome.baseline_ratios);
  return fmt::format("{} ({} to {}){}", rounded(median_of(outcome.baseline_ratios)),
                     rounded(lowest), rounded(highest),
                     outcome.is_regression() ? " **worse**" : "");
}

// Draws one quantity against the number of domains, on logarithmic axes. Each server has a solid
// line with xl's idle sockets, and a dashed line without them.
std::string domains_panel(const Samples& samples, double left, const std::string& title,
                          const std::string& quantity, double factor) {
  constexpr double kTop = 40, kBottom = 250, kWidth = 300;
  std::array<std::vector<std::pair<unsigned, double>>, 2 * kSeries.size()> points;
  double lowest = INFINITY, highest = -INFINITY;  // Exponents of the ends of the y axis.
  for (std::size_t i = 0; i < points.size(); ++i) {
    for (const unsigned domains : kRecordedDomains) {
      const auto value =
          median(samples,
                 fmt::format("{}-{}/{}/{}", i % 2 == 0 || domains == 0 ? "recorded" : "detached-vm",
                             domains, kSeries[i / 2].server, quantity));
      if (!value) continue;
      points[i].emplace_back(domains, *value * factor);
      lowest = std::min(lowest, std::floor(std::log10(*value * factor)));
      highest = std::max(highest, std::floor(std::log10(*value * factor)) + 1);
    }
  }
  if (lowest > highest) return "";
  const auto x = [&](unsigned domains) { return left + 12 + std::log10(domains + 1) * 138; };
  const auto y = [&](double value) {
    return kBottom - (std::log10(value) - lowest) / (highest - lowest) * (kBottom - kTop);
  };
  std::string body = text(left, 22, title, "start", "font-weight='bold'");
  for (double exponent = lowest; exponent <= highest; ++exponent) {
    const double value = std::pow(10, exponent);
    body += line(left, y(value), left + kWidth, y(value), "#d1d9e0") +
            text(left - 6, y(value) + 4, fmt::format("{:g}", value), "end");
  }
  for (const unsigned domains : kRecordedDomains) {
    body += text(x(domains), kBottom + 18, std::to_string(domains), "middle");
  }
  body += text(left + kWidth / 2, kBottom + 36, "Running domains", "middle");
  for (std::size_t i = 0; i < points.size(); ++i) {
    std::string path;
    for (const auto& [domains, value] : points[i]) {
      path += fmt::format("{:.1f},{:.1f} ", x(domains), y(value));
      body += fmt::format("<circle cx='{:.1f}' cy='{:.1f}' r='3.5' fill='{}'/>\n", x(domains),
                          y(value), kSeries[i / 2].colour);
    }
    body += fmt::format("<polyline points='{}' fill='none' stroke='{}' stroke-width='2'{}/>\n",
                        path, kSeries[i / 2].colour, i % 2 == 0 ? "" : " stroke-dasharray='5 4'");
  }
  return body;
}

}  // namespace

std::string markdown_table(std::span<const Outcome> outcomes, const Versions& versions) {
  std::string table = fmt::format(
      "C xenstored and oxenstored have version {}. vxenstored runs with {}.\n\n"
      "| Row | Description | Measured | Reference | Ratio | Target | Result "
      "| Baseline's ratio | Against the baseline |\n"
      "|---|---|--:|--:|--:|--:|---|--:|---|\n",
      versions.stock, versions.systemd);
  for (const Outcome& outcome : outcomes) {
    const Row& row = outcome.row;
    table += fmt::format("| `{}` | {} | {} | {} | {} | {} | {} | {} | {} |\n", row.name,
                         row.title.substr(0, row.title.find(kAgainstPeer)),
                         with_unit(outcome.measured, row.unit), describe_reference(outcome),
                         outcome.reference ? rounded(*outcome.value) : "",
                         row.target ? fmt::format("{:g}", *row.target) : "",
                         outcome.is_failure() ? "**missed**" : verdict(outcome),
                         with_unit(outcome.baseline_value, ""), describe_baseline(outcome));
  }
  return table;
}

std::string json_report(std::span<const Outcome> outcomes, const Samples& samples,
                        const Versions& versions) {
  const auto number = [](const std::optional<double>& value) {
    return value ? nlohmann::json(*value) : nlohmann::json();
  };
  nlohmann::json report{{"rows", nlohmann::json::array()},
                        {"samples", samples},
                        {"peer_version", versions.stock},
                        {"systemd", versions.systemd}};
  for (const Outcome& outcome : outcomes) {
    report["rows"].push_back({{"name", outcome.row.name},
                              {"title", outcome.row.title},
                              {"unit", outcome.row.unit},
                              {"measured", number(outcome.measured)},
                              {"reference", number(outcome.reference)},
                              {"value", number(outcome.value)},
                              {"target", number(outcome.row.target)},
                              {"baseline_ratios", outcome.baseline_ratios},
                              {"is_regression", outcome.is_regression()},
                              {"result", verdict(outcome)}});
  }
  return report.dump(1) + "\n";
}

std::string cpu_ratio_plot(std::span<const Outcome> outcomes) {
  constexpr double kTop = 58, kRowHeight = 22, kParity = 560, kPixelsPerDoubling = 44;
  constexpr double kMaxLeft = 200, kMaxRight = 150;  // Longer bars would cover the labels.
  std::string body;
  double y = kTop;
  for (const Outcome& outcome : outcomes) {
    const std::size_t suffix = outcome.row.title.find(kAgainstPeer);
    if (outcome.row.name.starts_with("latency-")) continue;
    if (!outcome.value || outcome.row.unit != "µs" || suffix == std::string::npos) continue;
    const double length =
        std::clamp(kPixelsPerDoubling * std::log2(*outcome.value), -kMaxLeft, kMaxRight);
    const bool is_worse = length > 0;
    body += text(12, y + 12, outcome.row.title.substr(0, suffix));
    body += fmt::format("<rect x='{:.0f}' y='{}' width='{:.0f}' height='15' fill='{}'/>\n",
                        kParity + std::min(length, 0.0), y, std::abs(length),
                        is_worse ? kOrange : kBlue);
    body += text(kParity + length + (is_worse ? 5 : -5), y + 12, rounded(*outcome.value) + "×",
                 is_worse ? "start" : "end");
    y += kRowHeight;
  }
  if (body.empty()) return "";
  body += text(12, 22,
               "CPU time relative to the faster stock daemon (all processes, history enabled, log "
               "scale)",
               "start", "font-weight='bold'");
  body += text(kParity - 8, 46, "less CPU", "end") + text(kParity + 8, 46, "more CPU");
  return svg(760, y + 10, body + line(kParity, 34, kParity, y + 2, kGrey));
}

std::string domains_plot(const Samples& samples) {
  std::string body = domains_panel(samples, 56, "CPU time of a VM start (ms)", "start-us", 1e-3) +
                     domains_panel(samples, 436, "Unpageable memory (MiB)", "memory", 1);
  if (body.empty()) return "";
  double x = 90;
  for (const Series& series : kSeries) {
    body += text(x, 312, fmt::format("● {}", series.title), "start",
                 fmt::format("fill='{}'", series.colour));
    x += 120;
  }
  body += text(x, 312, "Dashed: without xl's idle sockets");
  return svg(760, 326, body);
}

}  // namespace vxs::bench
