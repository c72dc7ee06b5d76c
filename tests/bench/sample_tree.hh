#pragma once
// Builds a large store without guests, for the failover test. Each domain has 60 nodes, modelled on
// a VM with four network devices.

#include <cstdint>
#include <string>
#include <vector>

#include "tests/bench/client.hh"

namespace vxs::bench {

inline constexpr std::uint64_t kNodesPerDomain = 60;

// Returns the paths of a domain's leaf nodes. Writing them creates all 60 nodes.
[[nodiscard]] std::vector<std::string> domain_leaves(std::uint64_t domid);

// Writes the leaves of domains 1..`domains`. Throws BenchError if a WRITE fails.
void write_domains(Client& client, std::uint64_t domains);

}  // namespace vxs::bench
