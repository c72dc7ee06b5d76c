#pragma once
// Formats the results as Markdown, JSON and SVG.

#include <span>
#include <string>

#include "tests/bench/results.hh"

namespace vxs::bench {

struct Versions {
  std::string stock;    // Of both stock daemons.
  std::string systemd;  // Such as "systemd 252" or "no systemd".
};

[[nodiscard]] std::string markdown_table(std::span<const Outcome> outcomes,
                                         const Versions& versions);
// Also contains every sample.
[[nodiscard]] std::string json_report(std::span<const Outcome> outcomes, const Samples& samples,
                                      const Versions& versions);

// The plots are empty strings if the run has no data for them.
// A bar for each row that compares CPU time with the peer.
[[nodiscard]] std::string cpu_ratio_plot(std::span<const Outcome> outcomes);
// The CPU time of a VM start, and memory, against the number of domains.
[[nodiscard]] std::string domains_plot(const Samples& samples);

}  // namespace vxs::bench
