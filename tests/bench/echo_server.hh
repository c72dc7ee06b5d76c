#pragma once
// The floor: a server that makes the system calls which any Xenstore daemon needs, but has no
// store. It acknowledges every request with a constant reply.

#include <string>
#include <string_view>

namespace vxs::bench {

// The only path whose watches fire when it is written.
inline constexpr std::string_view kFanOutPath = "/fan/out/node";

// Serves the socket, and the rings of the fake Xen machine, until the process is killed. Returns an
// exit status if it cannot start.
int run_echo_server(const std::string& socket_path, const std::string& machine_directory);

}  // namespace vxs::bench
