#pragma once
// Builds a large store for recovery benchmarks. Each domain has 60 nodes, modelled on a VM with
// four network devices.

#include <cstdint>
#include <string>
#include <vector>

#include "tests/bench/connection.hh"

namespace vxs::bench {

inline constexpr std::uint64_t kNodesPerDomain = 60;

// Returns the paths of a domain's leaf nodes. Writing them creates all 60 nodes.
[[nodiscard]] std::vector<std::string> domain_leaves(std::uint64_t domid);

// Writes the leaves of domains 1..`domains` with pipelined requests. Returns the number of WRITEs.
// Throws BenchError if a WRITE fails.
std::uint64_t write_domains(Connection& connection, std::uint64_t domains);

// Sends `count` more WRITEs, cycling through the domains, to create a journal tail (records after
// the checkpoint). The last WRITE stores last_tail_value() at last_tail_path(), which callers can
// read to verify that no write was lost.
void write_tail(Connection& connection, std::uint64_t domains, std::uint64_t count);
[[nodiscard]] std::string last_tail_path(std::uint64_t domains, std::uint64_t count);
[[nodiscard]] std::string last_tail_value(std::uint64_t count);

}  // namespace vxs::bench
