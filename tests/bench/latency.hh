#pragma once
// Measures the time that one socket client waits.

#include <map>
#include <string>
#include <vector>

#include "tests/bench/process.hh"
#include "tests/support/temp_dir.hh"

namespace vxs::bench {

// In microseconds, by operation: read, write, transaction or connect.
using Latencies = std::map<std::string, std::vector<double>>;

// Adds the latencies of `count` READs and WRITEs, and of fewer transactions, all on one
// connection. Throws BenchError on failure.
void measure_latencies(const std::string& socket_path, unsigned count, Latencies& latencies);

// Adds the latencies of `count` connections with one READ each. They are 2 ms apart, as from a
// hotplug script. Throws BenchError on failure.
void measure_connections(const std::string& socket_path, unsigned count, Latencies& latencies);

// The floor for any daemon: a process that returns each request unchanged, to one client at a time.
class EchoServer {
 public:
  // Waits until the server replies. Throws BenchError on failure.
  EchoServer();

  [[nodiscard]] const std::string& socket_path() const { return socket_path_; }
  [[nodiscard]] pid_t pid() const { return process_.pid(); }

 private:
  support::TempDir directory_;
  std::string socket_path_ = directory_.path() + "/socket";
  Process process_;
};

}  // namespace vxs::bench
