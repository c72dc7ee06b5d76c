#pragma once
// Computes a Measurement from CPU readings taken before and after a load.

#include "tests/bench/cpu_meter.hh"
#include "tests/bench/generator.hh"
#include "tests/bench/workload.hh"

namespace vxs::bench {

// Accumulates one or more loads on a server. Activity between finish() and the next begin() is not
// counted.
class Meter {
 public:
  Meter(const Server& server, const MeasureOptions& options);

  // Waits until the daemon is idle, then takes the initial CPU reading.
  void begin();
  // Waits until the daemon is idle again, then adds `load` and the CPU time used to the totals.
  void finish(const LoadResult& load);
  [[nodiscard]] Measurement result() const;

 private:
  pid_t pid_;
  int settle_ms_;
  CpuTimes cpu_before_;
  CpuTimes cpu_used_;
  LoadResult load_;
  // False if any wait for the daemon to become idle timed out.
  bool idle_ = true;
};

}  // namespace vxs::bench
