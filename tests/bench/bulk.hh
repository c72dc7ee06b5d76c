#pragma once
// Pipelines requests on one connection, to populate the store quickly before a measurement.

#include <cstdint>
#include <functional>
#include <string>

#include "tests/bench/connection.hh"

namespace vxs::bench {

// Sends the requests produced by `next`, with at most `window` outstanding, and waits for all
// replies. `next` either appends one request to its argument and returns true, or returns false
// when there are no more. `on_reply` is called for each reply, but not for watch events; it
// defaults to check_reply(). Returns the number of requests sent.
std::uint64_t run_pipelined(Connection& connection, const std::function<bool(std::string&)>& next,
                            const std::function<void(const Reply&)>& on_reply = {},
                            std::uint64_t window = 128);

// Throws BenchError if `reply` is an error other than ENOENT or EEXIST.
void check_reply(const Reply& reply);

}  // namespace vxs::bench
