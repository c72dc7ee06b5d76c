#pragma once
// Workload definitions. A workload specifies how to set up a server and what to measure on it.

#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "tests/bench/server.hh"

namespace vxs::bench {

struct MeasureOptions {
  std::chrono::milliseconds warm_up{100};
  std::chrono::milliseconds duration{500};
  std::chrono::seconds timeout{600};  // Applies to the vm-* and parallel-start workloads.
  // How long vxenstored must be idle before its CPU time is read. Its history process may buffer
  // changes for up to a second before it writes a pack.
  std::chrono::milliseconds settle{1100};
};

// The result of one run of a workload on a server. Latencies are in µs, and CPU times are in µs per
// operation. An operation is a request, a committed transaction, or a VM start or stop.
struct Measurement {
  std::uint64_t operations = 0;
  std::uint64_t requests = 0;
  std::uint64_t retries = 0;
  double operations_per_second = 0;
  double requests_per_second = 0;
  double p50_us = 0;
  double p99_us = 0;
  double main_cpu_us = 0;
  double all_cpu_us = 0;
  bool idle = true;  // False if the daemon was still busy 5 s after the load ended.
};

// An instance of a workload on one server. Call prepare() once, then measure() any number of times.
class Session {
 public:
  virtual ~Session() = default;
  virtual void prepare(Server& server) = 0;
  virtual Measurement measure(Server& server, const MeasureOptions& options) = 0;
};

struct Workload {
  std::string name;        // Used by --workloads and --json, e.g. "write-16".
  std::string title;       // Used in tables, e.g. "WRITE, 16 clients".
  bool quick = false;      // Whether --quick includes this workload.
  bool by_default = true;  // If false, the workload runs only when it is selected explicitly.
  bool guests = false;     // Whether the workload needs rings, which the echo server lacks.
  std::function<std::unique_ptr<Session>()> make = nullptr;
};

// Returns all workloads in the order in which they are reported.
[[nodiscard]] std::vector<Workload> all_workloads();

}  // namespace vxs::bench
