#pragma once
// A minimal epoll server that gives a lower bound for the cost of a round trip. It chooses each
// reply from the request type alone, with the size that a real store would send.

#include <string>

namespace vxs::bench {

// Serves `socket_path` in the calling process. Returns an exit code only if setup fails. The reply
// is transaction ID 1 for TRANSACTION_START, eight bytes for READ, an empty list for DIRECTORY and
// OK for all other requests.
int run_echo_server(const std::string& socket_path);

}  // namespace vxs::bench
