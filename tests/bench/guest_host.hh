#pragma once
// Populates a daemon with the nodes, rings and watches of a host that runs many guests.

#include <cstdint>
#include <vector>

#include "tests/bench/connection.hh"
#include "tests/bench/ring_connection.hh"

namespace vxs::bench {

inline constexpr unsigned kWatchesPerGuest = 10;

// Creates domains 1..`domains` on `machine` and introduces them. Each guest gets 60 nodes that it
// can read (see sample_tree.hh) and registers ten watches. Throws BenchError on failure.
[[nodiscard]] std::vector<RingConnection> create_guests(fakexen::Machine& machine,
                                                        Connection& toolstack,
                                                        std::uint32_t domains);

}  // namespace vxs::bench
